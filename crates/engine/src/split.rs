//! The rules by which a partition is split, and by which the others follow.
//!
//! | what | rule |
//! |---|---|
//! | commands | One for a key outside the range gets [`Reply::Moved`], and has no effect. |
//! | request ids, clock, horizon, settings | Both halves get them. |
//! | messages from the parent | Both halves deliver those in the outbox: see [`crate::outbox`]. |
//! | messages to the parent | Both halves go on from the numbers received. They reject deliveries for the whole range. The sender then copies its lane for the child, with the same numbers. Each half counts all messages, and takes its own. |
//!
//! So the messages between two instances stay one sequence, and none is forwarded. Storage divides the rows.

use longhaul_types::{HashRange, PartitionId, PartitionMap, limits};

use crate::commands::context::Context;
use crate::outbox::Inherited;
use crate::tables::{PartitionState, TableFault, Tables};
use crate::upload::UploadMark;
use crate::{Command, Effect, InstanceKey, Reply};

/// Returns the states of the parent and the child, if `map` is the partition's own map with one more split, of this partition.
///
/// # Errors
/// [`TableFault`] if the outbox cannot be read.
pub fn halves(
    tables: &mut dyn Tables,
    map: &PartitionMap,
) -> Result<Option<[PartitionState; 2]>, TableFault> {
    let whole = tables.partition();
    if whole.map.split(whole.id).as_ref() != Some(map) {
        return Ok(None);
    }
    let parent = PartitionState {
        map: map.clone(),
        ..whole.clone()
    };
    let mut child = PartitionState {
        id: PartitionId(map.count() - 1),
        upload: parent.upload.as_ref().map(UploadMark::of_child),
        ..parent.clone()
    };
    for (&target, &through) in &parent.sent {
        if tables.outbox(target, 0, 1)?.is_empty() {
            child.sent.remove(&target);
            child.inherited.remove(&target);
        } else {
            child.inherited.entry(target).or_default().push(Inherited {
                source: parent.id,
                through,
            });
        }
    }
    Ok(Some([parent, child]))
}

/// Follows the splits of other partitions that are new in `map`.
pub(crate) fn route(context: &mut Context<'_>, map: &PartitionMap) -> Result<Reply, TableFault> {
    let (id, known) = (
        context.tables.partition().id,
        context.tables.partition().map.clone(),
    );
    let new = Vec::from_iter(map.splits().skip(known.parents().len()));
    if new.is_empty() {
        return Ok(Reply::Done);
    }
    if map.with_only(known.count()) != known || new.iter().any(|(parent, _)| *parent == id) {
        return Ok(Reply::Rejected);
    }
    for (parent, child) in new {
        copy_lane(context, parent, child)?;
    }
    context.tables.partition_mut().map = map.clone();
    Ok(Reply::Done)
}

fn copy_lane(
    context: &mut Context<'_>,
    from: PartitionId,
    to: PartitionId,
) -> Result<(), TableFault> {
    let state = context.tables.partition_mut();
    let (sent, inherited) = (
        state.sent.get(&from).copied(),
        state.inherited.get(&from).cloned(),
    );
    state.sent.extend(sent.map(|sent| (to, sent)));
    state
        .inherited
        .extend(inherited.map(|inherited| (to, inherited)));
    let mut after = 0;
    loop {
        let rows = context
            .tables
            .outbox(from, after, limits::DELIVERY_MESSAGES_MAX)?;
        let Some(&(last, _)) = rows.last() else { break };
        after = last;
        for (number, message) in rows {
            context.tables.put_outbox(to, number, message);
        }
    }
    context
        .effects
        .extend((after > 0).then_some(Effect::OutboxGrew { target: to }));
    Ok(())
}

/// Returns whether a command was meant for the partition's range before a split, and cannot be applied to this half.
pub(crate) fn has_moved(state: &PartitionState, command: &Command) -> bool {
    match command {
        Command::Deliver { halvings, .. } => *halvings != state.map.halvings(state.id),
        _ => {
            state.map.halvings(state.id) > 0
                && range_of(command).is_some_and(|it| !state.range().covers(it))
        }
    }
}

/// Returns whether a message is for the other half of an earlier split.
pub(crate) fn is_for_other_half(state: &PartitionState, target: &InstanceKey) -> bool {
    state.map.halvings(state.id) > 0 && !state.range().covers(target.hashed())
}

/// Returns the smallest range with all keys that a command must reach. Returns `None` if it has no keys, or if a leader has
/// found them in its own state: the leader of the other half finds them again.
#[must_use]
pub fn range_of(command: &Command) -> Option<HashRange> {
    match command {
        Command::Once { command, .. } | Command::By { command, .. } => range_of(command),
        Command::Purge { targets } => targets
            .iter()
            .map(|it| it.key.hashed())
            .reduce(HashRange::and),
        command => key_of(command).map(InstanceKey::hashed),
    }
}

/// Returns the instance or entity of a command that is addressed to a single one.
#[must_use]
pub fn key_of(command: &Command) -> Option<&InstanceKey> {
    let key = match command {
        Command::Once { command, .. } | Command::By { command, .. } => return key_of(command),
        Command::CreateInstance(create) => &create.key,
        Command::CompleteTurn(turn) => &turn.key,
        Command::CompleteBatch(batch) => &batch.key,
        Command::AdvanceCancellation(advance) => &advance.key,
        Command::Send(message) => &message.target,
        Command::RaiseEvent { key, .. }
        | Command::Suspend { key, .. }
        | Command::Resume { key, .. }
        | Command::Terminate { key, .. }
        | Command::CompleteActivity { key, .. }
        | Command::Rewind { key, .. }
        | Command::RewindWith { key, .. }
        | Command::Restart { key, .. }
        | Command::FireEarly { key, .. }
        | Command::ForceTurn { key }
        | Command::Cancel { key, .. }
        | Command::ForceTerminate { key, .. }
        | Command::SignalEntity { key, .. } => key,
        Command::Purge { .. }
        | Command::Remove { .. }
        | Command::ReleaseOperations(_)
        | Command::ExpireEntities(_)
        | Command::FireTimers(_)
        | Command::EndTerminating(_)
        | Command::Deliver { .. }
        | Command::AckOutbox { .. }
        | Command::AckOutboxes(_)
        | Command::RaiseFeatureLevel(_)
        | Command::Blobs { .. }
        | Command::NoteUpload(_)
        | Command::AdvanceHorizon { .. }
        | Command::Seal(_)
        | Command::Route(_)
        | Command::Split { .. } => return None,
    };
    Some(key)
}
