//! Rebuilds the index entries of rows whose indexes have another version, or that have none.

use bytes::Bytes;
use longhaul_engine::tables::TableFault;

use super::record::{Derived, Record};
use crate::fault::fault;
use crate::keys::{self, Kind};
use crate::records::{self, InstanceCounts, PartitionRow};
use crate::rows::{RowBatch, Rows};

/// Size at which a batch is written, in bytes.
pub(super) const BATCH_BYTES: usize = 1 << 20;

/// Replaces all index entries by those derived from the instances, and then the partition's row by `row` with the number
/// of instances. Returns this number.
///
/// A crash before the end leaves the old row with the old version, so the indexes are rebuilt again at the next start.
pub(super) fn rebuild(
    rows: &dyn Rows,
    row: &PartitionRow,
    batch_bytes: usize,
) -> Result<InstanceCounts, TableFault> {
    let mut batch = RowBatch::default();
    for kind in [Kind::Finished, Kind::Created] {
        if !rows.scan(&kind.prefix(), None, 1)?.is_empty() {
            let entries = kind.range();
            batch.delete_range(&entries.start, &entries.end);
        }
    }
    let mut counts = InstanceCounts::default();
    let view = rows.view()?;
    let mut instances = view.walk(Kind::Instance.range())?;
    while let Some((key, record)) = instances.row() {
        let key = keys::instance::decode(Kind::Instance, key)
            .map_err(|corrupt| fault("instance", corrupt))?;
        let record = Record::decode(&key, Bytes::copy_from_slice(record))?;
        if let Some(status) = record.status() {
            counts.add(key.hub, status, 1);
        }
        for entry in Derived::of(&record).index_entries(&key) {
            batch.put(&entry, &[]);
        }
        if batch.bytes() > batch_bytes {
            rows.write(std::mem::take(&mut batch))?;
        }
        instances.advance()?;
    }
    let row = PartitionRow {
        instance_counts: Some(counts.clone()),
        ..row.clone()
    };
    batch.put_with(keys::PARTITION, |out| records::put_partition_row(&row, out));
    rows.write(batch)?;
    Ok(counts)
}
