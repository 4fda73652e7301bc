//! Turns that begin with a message that is not committed yet.
//!
//! Replaying an orchestrator has no effects, so a worker can do that before the log has stored the message. Its response is
//! proposed behind the message, and carries the message's [`Digest`]. If the inbox does not begin with that message when the
//! response is applied, the response is stale. [`may_reach`] predicts this, so that such turns are not handed out.

use longhaul_types::limits;
use xxhash_rust::xxh3::xxh3_64;

use crate::command::{Command, Outgoing};
use crate::instance::{Activity, Dialect, InboxMessage, Instance, Status};
use crate::key::InstanceKey;
use crate::lists::map;
use crate::tables::{TableFault, Tables};

/// Identifies a message by its event, which includes the time at which it arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest(pub u64);

impl Digest {
    /// Returns the digest of a message.
    #[must_use]
    pub fn of(message: &InboxMessage) -> Self {
        Self(xxh3_64(&message.event))
    }
}

/// Returns the message that the command is expected to put into an inbox, if that instance takes early turns.
///
/// # Errors
/// [`TableFault`] if the instance cannot be read.
pub fn expected_message<'a>(
    tables: &mut dyn Tables,
    command: &'a Command,
) -> Result<Option<(&'a InstanceKey, InboxMessage)>, TableFault> {
    let (key, message) = match command {
        Command::CompleteActivity {
            key,
            execution,
            seq,
            event,
        } => {
            let activity = map::get::<Activity>(tables, key, *seq)?;
            // The result of an activity that has outlived a rewind may get another action id.
            let is_plain =
                |it: &Activity| it.execution == *execution && it.awaited_by == *execution;
            let Some(activity) = activity.filter(is_plain) else {
                return Ok(None);
            };
            (
                key,
                InboxMessage::result(activity.awaited_by, event.clone()),
            )
        }
        Command::RaiseEvent { key, event } => (key, InboxMessage::event(event.clone())),
        Command::Once { request, command } if !tables.partition().requests.contains(*request) => {
            return expected_message(tables, command);
        }
        _ => return Ok(None),
    };
    let receives = tables.instance(key)?.is_some_and(|instance| {
        let execution = message.execution.as_ref();
        takes_early_turns(instance) && execution.is_none_or(|it| *it == instance.execution)
    });
    Ok(receives.then_some((key, message)))
}

/// Returns whether the instance only waits for messages, and its next turn may begin before they are committed.
///
/// Clients that compute turns are excluded, because they keep the state of an execution between turns. Long histories
/// are excluded, because repeating such a turn costs more than waiting.
#[must_use]
pub fn takes_early_turns(instance: &Instance) -> bool {
    instance.status == Status::Running
        && instance.inbox.is_empty()
        && !instance.replay_pending
        && !instance.waits_for_entities()
        && instance.cancellation.is_none()
        && instance.dialect == Dialect::Portable
        && instance.history.bytes <= limits::INLINE_HISTORY_BYTES_MAX as u64
}

/// Returns whether applying the command may send a message to this instance, or end it. It may return true for a command
/// that does not.
#[must_use]
pub fn may_reach(command: &Command, key: &InstanceKey, instance: &Instance) -> bool {
    // Ends of children, terminations of parents and granted locks follow from commands that name other instances.
    let is_linked =
        instance.parent.is_some() || !instance.children.is_empty() || !instance.locks.is_empty();
    match command {
        Command::Once { command, .. } | Command::By { command, .. } => {
            may_reach(command, key, instance)
        }
        Command::RaiseEvent { key: named, .. }
        | Command::CompleteActivity { key: named, .. }
        | Command::FireEarly { key: named, .. }
        | Command::ForceTurn { key: named }
        | Command::Suspend { key: named, .. }
        | Command::Resume { key: named, .. } => named == key,
        Command::FireTimers(timers) => timers.iter().any(|it| it.key == *key),
        Command::CreateInstance(create) => is_linked || create.key == *key,
        Command::Terminate { key: named, .. }
        | Command::Cancel { key: named, .. }
        | Command::ForceTerminate { key: named, .. }
        | Command::Restart { key: named, .. }
        | Command::Rewind { key: named, .. }
        | Command::RewindWith { key: named, .. } => is_linked || named == key,
        Command::AdvanceCancellation(advance) => is_linked || advance.key == *key,
        Command::EndTerminating(keys) => is_linked || keys.contains(key),
        Command::Send(message) => is_linked || message.target == *key,
        Command::Deliver { messages, .. } => {
            is_linked || messages.iter().any(|it| it.target == *key)
        }
        Command::CompleteTurn(turn) => {
            let names = |outgoing: &Outgoing| match outgoing {
                Outgoing::Child { key: named, .. } => named == key,
                Outgoing::Message(message) => message.target == *key,
                Outgoing::Lock(_) | Outgoing::Unlock { .. } | Outgoing::Parent(_) => false,
            };
            is_linked || turn.key == *key || turn.messages.iter().any(names)
        }
        // An instance does not record which entities it has called.
        Command::CompleteBatch(_)
        | Command::ExpireEntities(_)
        | Command::Purge { .. }
        | Command::Remove { .. } => true,
        Command::SignalEntity { .. }
        | Command::ReleaseOperations(_)
        | Command::AckOutbox { .. }
        | Command::AckOutboxes(_)
        | Command::RaiseFeatureLevel(_)
        | Command::NoteUpload(_)
        | Command::AdvanceHorizon { .. }
        | Command::Seal(_)
        | Command::Route(_)
        | Command::Split { .. }
        | Command::Blobs { .. } => false,
    }
}
