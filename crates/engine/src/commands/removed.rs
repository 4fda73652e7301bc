//! Stores and deletes the events that rewinds remove: see [`crate::removed`].

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use longhaul_types::{ExecutionId, limits};

use super::blobs;
use super::context::Context;
use crate::dispatch::committed_history;
use crate::history::read::{Stored, read};
use crate::history::{Frames, frame, framed_len};
use crate::instance::Status;
use crate::key::InstanceKey;
use crate::removed::{RewindRecord, Rewinds};
use crate::tables::TableFault;

/// The events that a rewind has removed, in order.
#[derive(Default)]
pub(crate) struct Removed {
    /// The earlier ones, which exceed the size limit.
    pub(crate) dropped: Vec<Bytes>,
    pub(crate) recorded: Vec<Bytes>,
}

impl Removed {
    /// Returns those of `old_events` that are missing from the new history, which is already written.
    pub(crate) fn by_comparison(
        context: &mut Context<'_>,
        key: &InstanceKey,
        old_events: &[Bytes],
    ) -> Result<Self, TableFault> {
        let history = committed_history(context.tables, key)?.expect("being rewound");
        let (recorded, dropped) = split_at_limit(missing_from(history, old_events));
        Ok(Self { dropped, recorded })
    }
}

/// Records a rewind of `execution`, which had ended in `status`.
///
/// Drops the oldest rewinds until the instance is within the limits.
pub(crate) fn record(
    context: &mut Context<'_>,
    key: &InstanceKey,
    (execution, status): (&ExecutionId, Status),
    removed: Removed,
) -> Result<(), TableFault> {
    if context.legacy().forgets_removed_events() {
        return Ok(());
    }
    let (events, too_large) = (removed.recorded, removed.dropped);
    blobs::bury_removed(context, key, &too_large)?;

    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    let mut rewinds = Arc::unwrap_or_clone(instance.rewinds.take().unwrap_or_default());
    rewinds.count = rewinds.count.saturating_add(1);
    let runs = into_runs(&events);
    let record = RewindRecord {
        number: rewinds.count,
        at: context.real,
        execution: execution.clone(),
        status,
        runs: u32::try_from(runs.len()).expect("the size is limited"),
        events: events.len() as u64,
        bytes: runs.iter().map(|run| run.len() as u64).sum(),
        dropped_events: too_large.len() as u64,
    };
    let rows = record.rows();
    for (number, run) in (0..).zip(runs) {
        context.tables.put_history(key, &rows, number, run);
    }
    rewinds.kept.push(record);
    while rewinds.kept.len() > limits::RECORDED_REWINDS_MAX
        || rewinds.bytes() > limits::REMOVED_BYTES_MAX
    {
        discard(context, key, &rewinds.kept.remove(0))?;
    }
    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    instance.rewinds = Some(Arc::new(rewinds));
    Ok(())
}

/// Drops the rewind whose rows the history of `execution` would overwrite. Clients that write histories choose their own ids.
pub(crate) fn make_way(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: &ExecutionId,
) -> Result<(), TableFault> {
    let instance = context.tables.instance_mut(key)?.expect("just changed");
    if let Some(rewinds) = &mut instance.rewinds
        && let Some(index) = rewinds.kept.iter().position(|it| it.rows() == *execution)
    {
        let record = Arc::make_mut(rewinds).kept.remove(index);
        discard(context, key, &record)?;
    }
    Ok(())
}

/// Deletes the rows of an instance that is being deleted.
pub(crate) fn delete(context: &mut Context<'_>, key: &InstanceKey, rewinds: Option<&Rewinds>) {
    for record in rewinds.into_iter().flat_map(|it| &it.kept) {
        context
            .tables
            .remove_history(key, &record.rows(), record.runs);
    }
}

/// Deletes the rows of one rewind, and makes tombstones for their blobs.
fn discard(
    context: &mut Context<'_>,
    key: &InstanceKey,
    record: &RewindRecord,
) -> Result<(), TableFault> {
    if blobs::purges_blobs(context, key) {
        let events = record.read(context.tables, key)?;
        blobs::bury_removed(context, key, &events)?;
    }
    context
        .tables
        .remove_history(key, &record.rows(), record.runs);
    Ok(())
}

/// Returns the old events that a framed history lacks. ExecutionStarted does not count, because a rewind only rewrites it.
fn missing_from(history: Vec<Bytes>, old_events: &[Bytes]) -> Vec<Bytes> {
    let events = history.into_iter().flat_map(Frames::new);
    let mut remaining = BTreeMap::<Bytes, usize>::new();
    for event in events.map_while(Result::ok) {
        *remaining.entry(event).or_default() += 1;
    }
    let is_missing = |event: &&Bytes| match remaining.get_mut(*event) {
        Some(count) if *count > 0 => {
            *count -= 1;
            false
        }
        _ => !matches!(read(event), Stored::Started { .. }),
    };
    old_events.iter().filter(is_missing).cloned().collect()
}

/// Returns the latest events that fit into the size limit, which include the old output or failure, and the earlier ones.
fn split_at_limit(mut events: Vec<Bytes>) -> (Vec<Bytes>, Vec<Bytes>) {
    let mut bytes = 0;
    let last_dropped = events.iter().rposition(|event| {
        bytes += framed_len(event.len()) as u64;
        bytes > limits::REMOVED_BYTES_MAX
    });
    let kept = events.split_off(last_dropped.map_or(0, |index| index + 1));
    (kept, events)
}

fn into_runs(events: &[Bytes]) -> Vec<Bytes> {
    let (mut runs, mut run) = (Vec::new(), BytesMut::new());
    for event in events {
        frame(&mut run, event);
        if run.len() >= limits::HISTORY_SEAL_BYTES {
            runs.push(std::mem::take(&mut run).freeze());
        }
    }
    runs.extend((!run.is_empty()).then(|| run.freeze()));
    runs
}
