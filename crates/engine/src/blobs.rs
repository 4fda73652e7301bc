//! Blobs in which the SDKs store large payloads, and tombstones by which workers delete them.
//!
//! The server has only references, and no access to the storage. In task hubs that ask for it, a payload that is deleted
//! here leaves a tombstone. A worker fetches the tombstones that are due, deletes the blobs, and reports the outcome.
//!
//! The same reference may be in several records: a child's input is in its parent's history, too. So a tombstone names the
//! records that may share it, and is handed out only if none of them has it any more. Where the other record cannot be
//! named, as with an event to another orchestration, the blob is kept for good.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::{HubId, InstanceId, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

use crate::entity::{Operation, Queued, Scheduled};
use crate::history::Frames;
use crate::history::fields::Fields;
use crate::history::read::{Stored, read, signal_target};
use crate::instance::{Activity, InboxMessage};
use crate::key::InstanceKey;
use crate::lists::{List, ListRow, damaged, map, queue};
use crate::tables::{TableFault, Tables};

/// The beginning of a reference that names its storage account. Source: earlier references do not, so the SDKs do not
/// delete their blobs.
const PREFIX: &str = "blob:v2:";

/// Bits of a tombstone's number that tell it from others with the same due time. The bits above are that time in seconds.
const COUNTER_BITS: u32 = 24;

/// A blob that is to be deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tombstone {
    /// The reference, as the SDK wrote it.
    pub reference: Arc<str>,
    /// The records that may still have the reference.
    pub sharers: Vec<Sharer>,
    /// How often it was postponed.
    pub attempts: u32,
}

/// An instance or entity that may have the reference of a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharer {
    /// Its id.
    pub id: InstanceId,
    /// Number of the last message for its partition when the tombstone was made. Until that has arrived, the reference may
    /// be on its way.
    pub sent: u64,
}

/// A change of a task hub's tombstones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BlobChange {
    /// Sets whether deletions leave tombstones. Those that exist stay.
    Enable(bool),
    /// Keeps the blob with this reference for good, because it is about to be used by an unrelated instance.
    Keep(Arc<str>),
    /// Applies the outcomes of tombstones, by their numbers.
    Resolve(Vec<(u64, Disposition)>),
    /// Removes everything, because the task hub was deleted.
    Forget,
}

/// The outcome of a tombstone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disposition {
    /// The tombstone is removed.
    Done,
    /// It is due again after a minute, then after twice as long each time, at most after a day.
    Retry,
    /// The blob cannot be deleted. Its reference is kept, and not handed out again.
    Quarantined,
    /// None of its sharers has the reference any more. It forgets them, and its due time becomes the present.
    Unshared,
}

/// References with the ids of the other records that may have them.
pub(crate) type References = BTreeMap<Arc<str>, BTreeSet<InstanceId>>;

/// Returns the payload as a reference, if it is one.
#[must_use]
pub fn reference(payload: &[u8]) -> Option<&str> {
    let payload = Some(payload).filter(|it| it.starts_with(PREFIX.as_bytes()))?;
    std::str::from_utf8(payload).ok()
}

/// Returns whether encoded data may contain a reference of any version.
#[must_use]
pub fn may_have_reference(encoded: &[u8]) -> bool {
    memchr::memmem::find(encoded, b"blob:v").is_some()
}

/// Returns the references among the payloads of an event. A payload that only mentions one does not count.
pub(crate) fn in_event(event: &[u8]) -> Vec<&str> {
    if memchr::memmem::find(event, PREFIX.as_bytes()).is_none() {
        return Vec::new();
    }
    // An event has a body, whose payloads are wrapped in messages of one field.
    let contents = |message| {
        Fields::of(message)
            .map_while(Result::ok)
            .map(|field| field.content())
    };
    let wrapped = contents(event).flat_map(contents).filter_map(|wrapper| {
        let field = Fields::of(wrapper).next()?.ok()?;
        (field.number == 1 && field.whole.len() == wrapper.len()).then(|| field.content())
    });
    wrapped.filter_map(reference).collect()
}

/// Returns the key under which the lists of a task hub are stored. No instance has it, because ids are never empty.
pub(crate) fn ledger(hub: HubId) -> InstanceKey {
    InstanceKey::new(hub, InstanceId::trusted(""))
}

/// Returns the number of a tombstone that is due at `due`.
pub(crate) fn number(due: Timestamp, counter: u64) -> u64 {
    (u64::try_from(due.seconds).unwrap_or(0) << COUNTER_BITS) | (counter % (1 << COUNTER_BITS))
}

/// Returns the number of a tombstone that is moved to another partition, where it gets this `counter`.
#[must_use]
pub fn renumbered(number: u64, counter: u64) -> u64 {
    (number >> COUNTER_BITS << COUNTER_BITS) | (counter % (1 << COUNTER_BITS))
}

/// Returns the number of a reference in [`List::KeptBlobs`]. If two have the same, both blobs are kept.
pub(crate) fn kept_number(reference: &str) -> u64 {
    xxh3_64(reference.as_bytes())
}

/// Returns how long a tombstone waits after it was postponed this often before.
pub(crate) fn backoff(attempts: u32) -> Duration {
    Duration::from_secs(60 << attempts.min(11)).min(Duration::from_secs(24 * 60 * 60))
}

/// Returns whether a task hub has left anything in this partition that [`BlobChange::Forget`] removes.
///
/// # Errors
/// [`TableFault`] if rows cannot be read.
pub fn has_ledger(tables: &mut dyn Tables, hub: HubId) -> Result<bool, TableFault> {
    let mut found = tables.partition().purges_blobs.contains(&hub);
    for list in [List::Tombstones, List::KeptBlobs] {
        found |= !tables.list_page(&ledger(hub), list, None, 1)?.is_empty();
    }
    Ok(found)
}

/// Returns up to `limit` tombstones that are due at `now`, with their numbers, oldest first. Returns none unless the task
/// hub purges blobs. Leaves out those whose reference may still be in the outbox.
///
/// # Errors
/// [`TableFault`] if rows cannot be read.
pub fn due(
    tables: &mut dyn Tables,
    hub: HubId,
    now: Timestamp,
    limit: usize,
) -> Result<Vec<(u64, Tombstone)>, TableFault> {
    if !tables.partition().purges_blobs.contains(&hub) {
        return Ok(Vec::new());
    }
    let key = ledger(hub);
    let last = number(now, u64::MAX);
    let mut due = Vec::new();
    for (number, row) in tables.list_page(&key, List::Tombstones, None, limit)? {
        let ListRow::Blob(tombstone) = row else {
            return Err(damaged(&key, List::Tombstones, number));
        };
        if number <= last && has_arrived(tables, hub, &tombstone)? {
            due.push((number, tombstone));
        }
    }
    Ok(due)
}

fn has_arrived(
    tables: &mut dyn Tables,
    hub: HubId,
    tombstone: &Tombstone,
) -> Result<bool, TableFault> {
    for sharer in tombstone.sharers.iter().filter(|it| it.sent > 0) {
        let home = tables.partition().map.partition_of(hub, &sharer.id);
        if tables
            .outbox(home, 0, 1)?
            .iter()
            .any(|(oldest, _)| *oldest <= sharer.sent)
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns whether this partition keeps a blob for good.
///
/// # Errors
/// [`TableFault`] if the row cannot be read.
pub fn is_kept(tables: &mut dyn Tables, hub: HubId, reference: &str) -> Result<bool, TableFault> {
    let row = tables.list_row(&ledger(hub), List::KeptBlobs, kept_number(reference))?;
    Ok(row.is_some())
}

/// Returns all references that an instance or entity has. Reads its history and its lists.
///
/// # Errors
/// [`TableFault`] if rows cannot be read.
pub fn in_use(
    tables: &mut dyn Tables,
    key: &InstanceKey,
) -> Result<BTreeSet<Arc<str>>, TableFault> {
    let mut found: BTreeSet<Arc<str>> = in_history_and_rewinds(tables, key)?.into_keys().collect();
    let state = tables
        .entity(key)?
        .and_then(|entity| entity.state.as_deref());
    found.extend(state.and_then(reference).map(Arc::from));
    let mut add = |event: &Bytes| {
        found.extend(in_event(event).into_iter().map(Arc::from));
        ControlFlow::Continue(())
    };
    queue::visit(tables, key, |message: &InboxMessage| add(&message.event))?;
    map::visit(tables, key, |_, activity: &Activity| add(&activity.event))?;
    map::visit(tables, key, |_, scheduled: &Scheduled| {
        add(&scheduled.operation.event)
    })?;
    queue::visit(tables, key, |operation: &Operation| add(&operation.event))?;
    queue::visit(tables, key, |queued: &Queued| {
        queued
            .operation()
            .map_or(ControlFlow::Continue(()), |it| add(&it.event))
    })?;
    Ok(found)
}

/// Returns the references in an instance's history, input, output and custom status.
pub(crate) fn in_history(
    tables: &mut dyn Tables,
    key: &InstanceKey,
) -> Result<References, TableFault> {
    let Some(instance) = tables.instance(key)? else {
        return Ok(References::new());
    };
    let parent = instance.parent.as_ref().map(|it| it.instance.clone());
    let mut found = References::new();
    for payload in [&instance.input, &instance.output, &instance.custom_status] {
        if let Some(reference) = payload.as_deref().and_then(reference) {
            found
                .entry(reference.into())
                .or_default()
                .extend(parent.clone());
        }
    }
    let (rows, history) = (instance.history_rows().clone(), instance.history.clone());
    // One run at a time, because the whole history may not fit into memory.
    let mut fault = None;
    let sealed = (0..history.sealed).map_while(|number| {
        let run = tables.history(key, &rows, number);
        run.map_err(|it| fault = Some(it)).ok()
    });
    let events = sealed.chain(history.tail).flat_map(Frames::new);
    add_events(&mut found, parent.as_ref(), events.map_while(Result::ok));
    fault.map_or(Ok(found), Err)
}

/// Returns the references of [`in_history`], and those in the events that rewinds have removed.
pub(crate) fn in_history_and_rewinds(
    tables: &mut dyn Tables,
    key: &InstanceKey,
) -> Result<References, TableFault> {
    let mut found = in_history(tables, key)?;
    if let Some(instance) = tables.instance(key)?
        && let Some(rewinds) = instance.rewinds.clone()
    {
        let parent = instance.parent.as_ref().map(|it| it.instance.clone());
        for record in &rewinds.kept {
            add_events(&mut found, parent.as_ref(), record.read(tables, key)?);
        }
    }
    Ok(found)
}

/// Adds the references in the events of one execution, each with the records that may share it.
pub(crate) fn add_events(
    found: &mut References,
    parent: Option<&InstanceId>,
    events: impl IntoIterator<Item = Bytes>,
) {
    let mut children = BTreeMap::new();
    for event in events {
        let sharer = match read(&event) {
            Stored::Started { .. } | Stored::Completed => parent.cloned(),
            Stored::ChildCreated(child) => {
                children.insert(child.id, child.instance.clone());
                Some(child.instance)
            }
            Stored::ChildCompleted(id) => children.get(&id).cloned(),
            Stored::OperationCalled { target, .. } => InstanceId::parse_entity(&target).ok(),
            Stored::OperationSignaled => {
                signal_target(&event).and_then(|it| InstanceId::parse_entity(&it).ok())
            }
            _ => None,
        };
        for reference in in_event(&event) {
            found
                .entry(reference.into())
                .or_default()
                .extend(sharer.clone());
        }
    }
}
