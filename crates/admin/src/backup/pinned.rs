//! A consistent view of the rows of a partition.

use std::collections::BTreeMap;

use longhaul_engine::outbox;
use longhaul_node::backup::rows::read_chunk;
use longhaul_proto::admin::v1 as wire;
use longhaul_storage::RowsView;
use longhaul_storage::keys;
use longhaul_storage::records::{Corrupt, PartitionRow, decode_partition_row};
use longhaul_types::PartitionId;

/// Size of a chunk of rows: large enough to be efficient, small enough not to delay other messages on the link.
const CHUNK_BYTES: usize = 1 << 20;

/// A key that is greater than all others.
const END: [u8; 1] = [u8::MAX];

/// A pinned view, with its description.
pub(super) struct Pinned {
    view: Box<dyn RowsView>,
    copy: wire::PartitionCopy,
}

/// The reason why a view cannot be pinned.
#[derive(Debug, thiserror::Error)]
pub(super) enum PinFailure {
    /// The store failed.
    #[error(transparent)]
    Broken(#[from] longhaul_engine::TableFault),
    /// A row is invalid.
    #[error("the state of the partition is corrupt: {0}")]
    Corrupt(#[from] Corrupt),
    /// The replica has not applied any log entry.
    #[error("the partition has no state yet")]
    Empty,
}

impl Pinned {
    pub(super) fn new(view: Box<dyn RowsView>) -> Result<Self, PinFailure> {
        let row = view.get(keys::PARTITION)?.ok_or(PinFailure::Empty)?;
        let row = decode_partition_row(row)?;
        let copy = describe(&*view, &row)?;
        Ok(Self { view, copy })
    }

    pub(super) fn copy(&self) -> &wire::PartitionCopy {
        &self.copy
    }

    /// Returns the next chunk of rows after the key `after`; no rows at the end.
    pub(super) fn read(&self, after: &[u8]) -> Result<wire::RowsRead, PinFailure> {
        let chunk = read_chunk(&*self.view, after, CHUNK_BYTES)?;
        Ok(wire::RowsRead {
            rows: chunk.rows.into(),
            count: chunk.count,
            last: chunk.last.into(),
        })
    }
}

fn describe(view: &dyn RowsView, row: &PartitionRow) -> Result<wire::PartitionCopy, PinFailure> {
    let applied = row.applied.ok_or(PinFailure::Empty)?;
    let mut exchanged: BTreeMap<PartitionId, wire::Exchanged> = BTreeMap::new();
    for (partition, received) in &row.state.received {
        with(&mut exchanged, *partition).received = *received;
    }
    let mut inherited = Vec::new();
    for (&target, &sent) in &row.state.sent {
        let removed = first_in_outbox(view, target)?.map_or(sent, |first| first - 1);
        for part in outbox::parts(&row.state, target) {
            let acknowledged = part.count_through(removed);
            if part.source == row.state.id {
                let out = with(&mut exchanged, target);
                (out.sent, out.acknowledged) = (part.count_through(sent), acknowledged);
            } else {
                inherited.push(wire::InheritedMessages {
                    source: part.source.0.into(),
                    target: target.0.into(),
                    acknowledged,
                });
            }
        }
    }
    Ok(wire::PartitionCopy {
        known_partitions: row.state.map.count().into(),
        inherited,
        id: row.state.id.0.into(),
        term: applied.term,
        index: applied.index,
        exchanged: exchanged.into_values().collect(),
    })
}

pub(super) fn with(
    exchanged: &mut BTreeMap<PartitionId, wire::Exchanged>,
    partition: PartitionId,
) -> &mut wire::Exchanged {
    exchanged.entry(partition).or_insert(wire::Exchanged {
        partition: partition.0.into(),
        ..wire::Exchanged::default()
    })
}

/// Returns the number of the first message in the outbox for the partition `target`.
fn first_in_outbox(view: &dyn RowsView, target: PartitionId) -> Result<Option<u64>, PinFailure> {
    let lane = keys::outbox::lane(target);
    let end = keys::end_of(&lane).unwrap_or_else(|| END.to_vec());
    let cursor = view.walk(lane.to_vec()..end)?;
    let first = cursor.row().map(|(key, _)| keys::outbox::decode(key));
    Ok(first.transpose()?.map(|(_, number)| number))
}
