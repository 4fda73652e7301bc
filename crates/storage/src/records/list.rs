//! Encoding of the rows of lists, and of what their records know about them.

use std::collections::VecDeque;

use bytes::{BufMut, Bytes};
use longhaul_engine::lists::queue::{Counts, Spilled};
use longhaul_engine::lists::{ListRow, Queue};
use longhaul_proto::storage::v1 as wire;
use wire::list_row::{self as l, Row};

use super::blobs::{tombstone, tombstone_to_wire};
use super::values::{inbox, inbox_message_to_wire, required};
use super::{Corrupt, entity, envelope, instance, lineage};

/// Appends the record of a row.
pub fn put_list_row(row: &ListRow, out: &mut impl BufMut) {
    let row = match row {
        ListRow::Messages(messages) => Row::Messages(l::Messages {
            messages: messages.iter().map(inbox_message_to_wire).collect(),
        }),
        ListRow::Queued(entries) => Row::Queued(l::Queue {
            entries: entries.iter().map(entity::queued_to_wire).collect(),
        }),
        ListRow::Numbers(numbers) => Row::Numbers(l::Numbers {
            numbers: numbers.clone(),
        }),
        ListRow::Activity(activity) => Row::Activity(instance::activity_to_wire((&0, activity))),
        ListRow::Timer(timer) => Row::Timer(instance::timer_to_wire((&0, timer))),
        ListRow::Child(child) => Row::Child(instance::child_to_wire((&0, child))),
        ListRow::Detached(child) => Row::Detached(lineage::detached_to_wire((&0, child))),
        ListRow::Scheduled(scheduled) => Row::Scheduled(entity::scheduled_to_wire((&0, scheduled))),
        ListRow::Blob(tombstone) => Row::Blob(tombstone_to_wire(tombstone)),
    };
    envelope::put(&wire::ListRow { row: Some(row) }, out);
}

/// Decodes the record of a row.
///
/// # Errors
/// [`Corrupt`] says what is wrong with the record.
pub fn decode_list_row(record: Bytes) -> Result<ListRow, Corrupt> {
    Ok(
        match required(envelope::open::<wire::ListRow>(record)?.row, "row")? {
            Row::Messages(row) => ListRow::Messages(inbox(row.messages)?.into()),
            Row::Queued(row) => ListRow::Queued(
                row.entries
                    .into_iter()
                    .map(entity::queued)
                    .collect::<Result<_, _>>()?,
            ),
            Row::Numbers(row) => ListRow::Numbers(row.numbers),
            Row::Activity(row) => ListRow::Activity(instance::activity(row)?.1),
            Row::Timer(row) => ListRow::Timer(instance::timer(row)?.1),
            Row::Child(row) => ListRow::Child(instance::child(row)?.1),
            Row::Detached(row) => ListRow::Detached(lineage::detached(row)?.1),
            Row::Scheduled(row) => ListRow::Scheduled(entity::scheduled(row)?.1),
            Row::Blob(row) => ListRow::Blob(tombstone(row)?),
        },
    )
}

pub(super) fn spilled_to_wire<T>(queue: &Queue<T>) -> Option<wire::SpilledQueue> {
    let Spilled { rows, counts } = queue.spilled.as_deref()?;
    Some(wire::SpilledQueue {
        first: rows.start,
        end: rows.end,
        all: counts.all,
        events: counts.events,
        results: counts.results,
        suspensions: counts.suspensions,
        resumptions: counts.resumptions,
        terminations: counts.terminations,
        locks: counts.locks,
    })
}

pub(super) fn queue<T>(head: VecDeque<T>, spilled: Option<wire::SpilledQueue>) -> Queue<T> {
    let spilled = spilled.map(|it| Spilled {
        rows: it.first..it.end,
        counts: Counts {
            all: it.all,
            events: it.events,
            results: it.results,
            suspensions: it.suspensions,
            resumptions: it.resumptions,
            terminations: it.terminations,
            locks: it.locks,
        },
    });
    Queue {
        head,
        spilled: spilled.map(Box::new),
    }
}
