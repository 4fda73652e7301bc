//! Loads records into memory before a command needs them, so that the disk is not read under the partition's lock.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::{InstanceKey, ReadBudget, TableFault};

use super::PartitionTables;
use crate::keys;
use crate::records::Position;
use crate::rows::Rows;

/// A pending read of records that are not in memory.
#[must_use = "nothing is read until `read` is called"]
pub struct Prefetch {
    rows: Arc<dyn Rows>,
    applied: Option<Position>,
    keys: Vec<InstanceKey>,
}

/// The records that a [`Prefetch`] has read.
#[must_use = "it must be passed to `PartitionTables::load`"]
pub struct Prefetched {
    applied: Option<Position>,
    records: BTreeMap<InstanceKey, Bytes>,
}

impl PartitionTables {
    /// Prepares a read of these records, which can run on any thread. Returns `None` if they are all in memory.
    pub fn prefetch<'a>(
        &self,
        keys: impl IntoIterator<Item = &'a InstanceKey>,
    ) -> Option<Prefetch> {
        if self.residents.has_all() {
            return None;
        }
        let missing = keys
            .into_iter()
            .filter(|key| self.residents.find(key).is_none());
        let keys = Vec::from_iter(missing.cloned());
        (!keys.is_empty()).then(|| Prefetch {
            rows: Arc::clone(&self.rows),
            applied: self.applied(),
            keys,
        })
    }

    /// Keeps prefetched records for the next log entry. Discards them if an entry has been applied in the meantime, because they
    /// may be stale.
    pub fn load(&mut self, prefetched: Prefetched) {
        if prefetched.applied == self.applied() {
            self.prefetched = prefetched.records;
        }
    }
}

impl Prefetch {
    /// Reads the records in order, until they exceed [`ReadBudget::BYTES`]. Blocks.
    ///
    /// # Errors
    /// [`TableFault`] if a row cannot be read.
    pub fn read(self) -> Result<Prefetched, TableFault> {
        let (mut records, mut bytes) = (BTreeMap::new(), 0);
        for key in self.keys {
            if bytes >= ReadBudget::BYTES {
                break;
            }
            if let Some(encoded) = self.rows.get(&keys::instance::record(&key))? {
                bytes += encoded.len() as u64;
                records.insert(key, encoded);
            }
        }
        Ok(Prefetched {
            applied: self.applied,
            records,
        })
    }
}
