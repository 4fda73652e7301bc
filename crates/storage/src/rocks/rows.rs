//! Rows of one partition replica: one column family.

use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::tables::TableFault;
use rocksdb::{BoundColumnFamily, ReadOptions, ReadTier, WriteBatch, WriteOptions};

use super::blob_files::BlobFiles;
use super::view::RocksView;
use super::{Database, Incarnation};
use crate::keys;
use crate::rows::{Operation, Row, RowBatch, Rows, RowsView};

/// Overhead of a RocksDB batch besides keys and values: a header, and for each operation its kind, its column family
/// and two lengths.
const HEADER_BYTES: usize = 12;
const OPERATION_BYTES: usize = 16;

/// The rows of one incarnation of a partition.
pub struct RocksRows {
    pub(super) database: Arc<Database>,
    pub(super) family: String,
}

impl RocksRows {
    pub(super) fn new(database: Arc<Database>, copy: Incarnation) -> Self {
        Self {
            database,
            family: copy.name(),
        }
    }

    pub(super) fn open(database: Arc<Database>, copy: Incarnation) -> Result<Self, TableFault> {
        let rows = Self::new(database, copy);
        rows.family()?;
        Ok(rows)
    }

    /// Looks up the column family. This happens on every call and takes about 50 ns, because a handle cannot be stored
    /// next to the database from which it borrows.
    pub(super) fn family(&self) -> Result<Arc<BoundColumnFamily<'_>>, TableFault> {
        self.database.family(&self.family)
    }

    pub(super) fn broken(&self, error: rocksdb::Error) -> TableFault {
        self.database.read_failed(&self.family, &error)
    }
}

impl Rows for RocksRows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        let found = self.database.db.get_cf(&self.family()?, key);
        Ok(found.map_err(|error| self.broken(error))?.map(Bytes::from))
    }

    fn get_durable(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        let mut options = ReadOptions::default();
        // Because RocksDB's log is not used, this tier ignores rows that are only in memory.
        options.set_read_tier(ReadTier::Persisted);
        let found = self.database.db.get_cf_opt(&self.family()?, key, &options);
        Ok(found.map_err(|error| self.broken(error))?.map(Bytes::from))
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Row>, TableFault> {
        let mut options = ReadOptions::default();
        if let Some(end) = keys::end_of(prefix) {
            options.set_iterate_upper_bound(end);
        }
        let family = self.family()?;
        let mut rows = self.database.db.raw_iterator_cf_opt(&family, options);
        match after {
            Some(after) if after >= prefix => {
                rows.seek(after);
                if rows.key() == Some(after) {
                    rows.next();
                }
            }
            _ => rows.seek(prefix),
        }
        let mut found = Vec::new();
        while found.len() < limit {
            let Some((key, value)) = rows.item() else {
                break;
            };
            found.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            rows.next();
        }
        rows.status().map_err(|error| self.broken(error))?;
        Ok(found)
    }

    fn view(&self) -> Result<Box<dyn RowsView>, TableFault> {
        Ok(Box::new(RocksView::open(self)?))
    }

    fn write(&self, batch: RowBatch) -> Result<(), TableFault> {
        let family = self.family()?;
        let mut unlogged = WriteOptions::new();
        unlogged.disable_wal(true);
        // With a smaller capacity, the whole batch would be copied once more.
        let capacity = HEADER_BYTES + batch.len() * OPERATION_BYTES + batch.bytes();
        let write = || {
            let mut writes = WriteBatch::with_capacity_bytes(capacity);
            for operation in batch.operations() {
                match operation {
                    Operation::Put { key, value } => writes.put_cf(&family, key, value),
                    Operation::Delete { key } => writes.delete_cf(&family, key),
                    Operation::DeleteRange { from, to } => {
                        writes.delete_range_cf(&family, from, to);
                    }
                }
            }
            self.database.db.write_opt(writes, &unlogged)
        };
        self.database.observe_stall();
        if self.database.tuning.has_automatic_blob_gc() {
            BlobFiles::of(&self.database, family.clone()).adjust_automatic_gc(&self.family);
        }
        let written = self.database.room.attempt(write);
        written.map_err(|error| self.database.write_failed(&self.family, &error))
    }

    fn flush(&self) -> Result<(), TableFault> {
        let family = self.family()?;
        let flush = || self.database.db.flush_cf(&family);
        let flushed = self.database.room.attempt(flush);
        flushed.map_err(|error| self.database.write_failed(&self.family, &error))
    }

    fn is_damaged(&self) -> bool {
        self.database.marks.has(&self.family)
    }
}
