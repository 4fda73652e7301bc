//! The column family `node` with metadata of the node. Every write to it is flushed immediately.
//!
//! | key | value |
//! |---|---|
//! | `f`, any bytes | what the caller stores |
//! | `p`, partition u16 | `CurrentIncarnation` |
//! | `z`, repeated | none: it is only ever deleted, see [`super::manifest`] |

use bytes::Bytes;
use longhaul_engine::tables::TableFault;
use longhaul_types::PartitionId;
use rocksdb::{Direction, IteratorMode, WriteBatch, WriteOptions};

use super::{Database, Incarnation};
use crate::fault::fault;
use crate::records::{decode_incarnation, encode_incarnation};

pub(super) const FAMILY: &str = "node";

/// Returns the key of a caller's fact.
pub(super) fn key(name: &[u8]) -> Vec<u8> {
    [b"f", name].concat()
}

fn incarnation_key(partition: PartitionId) -> [u8; 3] {
    let [high, low] = partition.0.to_be_bytes();
    [b'p', high, low]
}

impl Database {
    /// Creates the column family if the database is new.
    pub(super) fn prepare_facts(&self) -> Result<(), TableFault> {
        if self.db.cf_handle(FAMILY).is_some() {
            return Ok(());
        }
        self.db
            .create_cf(FAMILY, &self.tuning.facts())
            .map_err(|error| fault(FAMILY, error))
    }

    pub(super) fn fact(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        let found = self.db.get_cf(&self.family(FAMILY)?, key);
        Ok(found
            .map_err(|error| self.read_failed(FAMILY, &error))?
            .map(Bytes::from))
    }

    pub(super) fn put_fact(&self, key: &[u8], value: &[u8]) -> Result<(), TableFault> {
        let mut batch = WriteBatch::new();
        batch.put_cf(&self.family(FAMILY)?, key, value);
        self.write_facts(batch)
    }

    /// Writes a file whose first and last key has `key_bytes` bytes, and compacts it away. No fact changes.
    pub(super) fn write_and_drop_long_key(&self, key_bytes: usize) -> Result<(), TableFault> {
        let (mut batch, family) = (WriteBatch::new(), self.family(FAMILY)?);
        batch.delete_cf(&family, vec![b'z'; key_bytes]);
        self.write_facts(batch)?;
        self.compact(&family);
        Ok(())
    }

    fn write_facts(&self, batch: WriteBatch) -> Result<(), TableFault> {
        let family = self.family(FAMILY)?;
        let mut unlogged = WriteOptions::new();
        unlogged.disable_wal(true);
        let write = || {
            self.db.write_opt(batch, &unlogged)?;
            self.db.flush_cf(&family)
        };
        let written = self.room.attempt(write);
        written.map_err(|error| self.write_failed(FAMILY, &error))
    }

    /// Returns the incarnation of a partition that is in use.
    pub(super) fn current(
        &self,
        partition: PartitionId,
    ) -> Result<Option<Incarnation>, TableFault> {
        let Some(record) = self.fact(&incarnation_key(partition))? else {
            return Ok(None);
        };
        let number = decode_incarnation(record).map_err(|corrupt| fault(FAMILY, corrupt))?;
        Ok(Some(Incarnation { partition, number }))
    }

    /// Durably makes these the incarnations in use.
    pub(super) fn make_current(&self, copies: &[Incarnation]) -> Result<(), TableFault> {
        let (mut batch, family) = (WriteBatch::new(), self.family(FAMILY)?);
        for copy in copies {
            batch.put_cf(
                &family,
                incarnation_key(copy.partition),
                encode_incarnation(copy.number),
            );
        }
        self.write_facts(batch)
    }

    /// Durably records that the partition has no rows.
    pub(super) fn make_none_current(&self, partition: PartitionId) -> Result<(), TableFault> {
        let mut batch = WriteBatch::new();
        batch.delete_cf(&self.family(FAMILY)?, incarnation_key(partition));
        self.write_facts(batch)
    }

    /// Returns the partitions that have an incarnation in use, in ascending order.
    pub(super) fn all_current(&self) -> Result<Vec<PartitionId>, TableFault> {
        let family = self.family(FAMILY)?;
        let prefix = b"p";
        let found = self
            .db
            .iterator_cf(&family, IteratorMode::From(prefix, Direction::Forward));
        let mut partitions = Vec::new();
        for item in found {
            let (key, _) = item.map_err(|error| self.read_failed(FAMILY, &error))?;
            match key[..] {
                [b'p', high, low] => partitions.push(PartitionId(u16::from_be_bytes([high, low]))),
                _ => break,
            }
        }
        Ok(partitions)
    }
}
