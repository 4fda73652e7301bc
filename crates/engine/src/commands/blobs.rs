//! Makes and resolves tombstones of blobs: see [`crate::blobs`].

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::{HubId, InstanceId};

use super::context::Context;
use crate::blobs::{self, BlobChange, Disposition, References, Sharer, Tombstone};
use crate::effects::Reply;
use crate::history::read::{Stored, read};
use crate::instance::InboxMessage;
use crate::key::InstanceKey;
use crate::lists::{List, ListRow, queue};
use crate::tables::TableFault;

/// How long the blob of a payload stays that was replaced and not purged. A client may have read the reference just before.
const REPLACED_DELAY: Duration = Duration::from_secs(600);

/// Applies a change of a task hub's tombstones.
pub(crate) fn change(
    context: &mut Context<'_>,
    hub: HubId,
    change: BlobChange,
) -> Result<Reply, TableFault> {
    if context.legacy().ignores_blobs() {
        return Ok(Reply::Rejected);
    }
    let ledger = blobs::ledger(hub);
    match change {
        BlobChange::Enable(true) => drop(context.tables.partition_mut().purges_blobs.insert(hub)),
        BlobChange::Enable(false) => drop(context.tables.partition_mut().purges_blobs.remove(&hub)),
        BlobChange::Keep(reference) => keep(context, hub, reference)?,
        BlobChange::Resolve(outcomes) => {
            for (number, disposition) in outcomes {
                resolve(context, hub, number, disposition)?;
            }
        }
        BlobChange::Forget => {
            context.tables.partition_mut().purges_blobs.remove(&hub);
            context.tables.list_clear(&ledger, List::Tombstones);
            context.tables.list_clear(&ledger, List::KeptBlobs);
        }
    }
    Ok(Reply::Done)
}

/// Applies the outcome of a tombstone. A repeated report finds none, because a postponed one gets a new number.
fn resolve(
    context: &mut Context<'_>,
    hub: HubId,
    number: u64,
    disposition: Disposition,
) -> Result<(), TableFault> {
    let ledger = blobs::ledger(hub);
    let Some(ListRow::Blob(mut tombstone)) =
        context.tables.list_row(&ledger, List::Tombstones, number)?
    else {
        return Ok(());
    };
    context
        .tables
        .list_remove(&ledger, List::Tombstones, number);
    match disposition {
        Disposition::Done => {}
        Disposition::Retry => {
            let delay = blobs::backoff(tombstone.attempts);
            tombstone.attempts = tombstone.attempts.saturating_add(1);
            add(context, hub, tombstone, delay);
        }
        Disposition::Quarantined => keep(context, hub, tombstone.reference)?,
        Disposition::Unshared => {
            tombstone.sharers.clear();
            add(context, hub, tombstone, Duration::ZERO);
        }
    }
    Ok(())
}

/// Keeps the blobs of an event for another orchestration, whose history will not say who sent it.
pub(crate) fn keep_sent(
    context: &mut Context<'_>,
    hub: HubId,
    event: &Bytes,
) -> Result<(), TableFault> {
    if context.legacy().ignores_blobs() {
        return Ok(());
    }
    for reference in blobs::in_event(event) {
        keep(context, hub, reference.into())?;
    }
    Ok(())
}

fn keep(context: &mut Context<'_>, hub: HubId, reference: Arc<str>) -> Result<(), TableFault> {
    if !blobs::is_kept(context.tables, hub, &reference)? {
        let number = blobs::kept_number(&reference);
        let kept = ListRow::Blob(Tombstone {
            reference,
            sharers: Vec::new(),
            attempts: 0,
        });
        context
            .tables
            .list_add(&blobs::ledger(hub), List::KeptBlobs, number, kept);
    }
    Ok(())
}

/// Makes tombstones for an instance that is about to be deleted.
pub(crate) fn bury_all(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    if purges_blobs(context, key) {
        let references = blobs::in_history_and_rewinds(context.tables, key)?;
        bury(context, key, references, Duration::ZERO);
    }
    bury_inbox(context, key, &[])
}

/// Makes tombstones for a generation that is about to be replaced.
pub(crate) fn bury_history(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    if purges_blobs(context, key) {
        let references = blobs::in_history(context.tables, key)?;
        bury(context, key, references, REPLACED_DELAY);
    }
    Ok(())
}

/// Makes tombstones for events that a rewind has removed, and that are not kept any longer.
pub(crate) fn bury_removed(
    context: &mut Context<'_>,
    key: &InstanceKey,
    events: &[Bytes],
) -> Result<(), TableFault> {
    if purges_blobs(context, key) {
        let instance = context.tables.instance(key)?;
        let parent = instance.and_then(|it| Some(it.parent.as_ref()?.instance.clone()));
        let mut references = References::new();
        blobs::add_events(&mut references, parent.as_ref(), events.iter().cloned());
        bury(context, key, references, REPLACED_DELAY);
    }
    Ok(())
}

/// Makes tombstones for the messages of an inbox that is about to be cleared, except for those that are `kept`. Payloads that
/// are shared with the parent or a child are left to these.
pub(crate) fn bury_inbox(
    context: &mut Context<'_>,
    key: &InstanceKey,
    kept: &[InboxMessage],
) -> Result<(), TableFault> {
    bury_from_inbox(context, key, kept, |_| true)
}

/// Does the same for those messages that `goes` accepts.
pub(crate) fn bury_from_inbox(
    context: &mut Context<'_>,
    key: &InstanceKey,
    kept: &[InboxMessage],
    goes: impl Fn(&InboxMessage) -> bool,
) -> Result<(), TableFault> {
    if !purges_blobs(context, key) {
        return Ok(());
    }
    let mut references = References::new();
    queue::visit(context.tables, key, |message: &InboxMessage| {
        if matches!(
            read(&message.event),
            Stored::Raised(_) | Stored::TaskCompleted(_) | Stored::OperationCompleted(_)
        ) && goes(message)
        {
            let found = blobs::in_event(&message.event).into_iter();
            references.extend(found.map(|it| (it.into(), BTreeSet::new())));
        }
        ControlFlow::Continue(())
    })?;
    for reference in kept.iter().flat_map(|it| blobs::in_event(&it.event)) {
        references.remove(reference);
    }
    bury(context, key, references, Duration::ZERO);
    Ok(())
}

/// Makes a tombstone for an earlier state of an entity, or an earlier custom status.
pub(crate) fn bury_state(context: &mut Context<'_>, key: &InstanceKey, state: Option<&Bytes>) {
    if let Some(reference) = state.and_then(|state| blobs::reference(state))
        && purges_blobs(context, key)
    {
        let references = References::from([(reference.into(), BTreeSet::new())]);
        bury(context, key, references, REPLACED_DELAY);
    }
}

pub(crate) fn purges_blobs(context: &Context<'_>, key: &InstanceKey) -> bool {
    context.tables.partition().purges_blobs.contains(&key.hub)
}

/// Makes tombstones. The record itself is a sharer of each, because a restart or a new generation may use the reference.
fn bury(context: &mut Context<'_>, key: &InstanceKey, references: References, delay: Duration) {
    for (reference, mut others) in references {
        others.insert(key.id.clone());
        let partition = context.tables.partition();
        let sharer = |id: InstanceId| Sharer {
            sent: partition
                .sent
                .get(&partition.map.partition_of(key.hub, &id))
                .copied()
                .unwrap_or(0),
            id,
        };
        let tombstone = Tombstone {
            reference,
            sharers: others.into_iter().map(sharer).collect(),
            attempts: 0,
        };
        add(context, key.hub, tombstone, delay);
    }
}

fn add(context: &mut Context<'_>, hub: HubId, tombstone: Tombstone, delay: Duration) {
    let partition = context.tables.partition_mut();
    partition.tombstones += 1;
    let number = blobs::number(context.real + delay, partition.tombstones);
    context.tables.list_add(
        &blobs::ledger(hub),
        List::Tombstones,
        number,
        ListRow::Blob(tombstone),
    );
}
