//! Loads records into memory before a command deletes them, so that the disk is not read under the partition's lock.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::{InstanceKey, ReadBudget, TableFault};
use longhaul_types::HubId;

use super::PartitionTables;
use super::record::Record;
use crate::keys;
use crate::keys::history::RunKey;
use crate::records::Position;
use crate::rows::Rows;

/// Size of one history after which its further runs are left to the command, which reads them one at a time, in bytes.
const HISTORY_BYTES_MAX: usize = 16 << 20;

/// A pending read of rows that are not in memory.
#[must_use = "nothing is read until `read` is called"]
pub struct Prefetch {
    rows: Arc<dyn Rows>,
    applied: Option<Position>,
    needed: Vec<(InstanceKey, Needed)>,
}

/// The part of an instance or entity that must be read.
enum Needed {
    Outline,
    Record,
    RecordAndHistory,
    /// Sealed history of a record that is already in memory.
    History(Vec<RunKey>),
}

/// The rows that a [`Prefetch`] has read.
#[must_use = "it must be passed to `PartitionTables::load`"]
#[derive(Default)]
pub struct Prefetched {
    applied: Option<Position>,
    records: BTreeMap<InstanceKey, Bytes>,
    outlines: BTreeMap<InstanceKey, Bytes>,
    runs: BTreeMap<RunKey, Bytes>,
}

impl PartitionTables {
    /// Prepares a read of the rows that it takes to remove or purge these records. The read can run on any thread. Returns `None` if
    /// the rows are all in memory.
    pub fn prefetch<'a>(
        &mut self,
        removed: impl IntoIterator<Item = &'a InstanceKey>,
        purged: impl IntoIterator<Item = &'a InstanceKey>,
    ) -> Option<Prefetch> {
        let removed = removed.into_iter().map(|key| (key, true));
        let purged = purged.into_iter().map(|key| (key, key.id.is_entity()));
        let needed = Vec::from_iter(removed.chain(purged).filter_map(|(key, needs_payloads)| {
            Some((key.clone(), self.needed_to_delete(key, needs_payloads)?))
        }));
        (!needed.is_empty()).then(|| Prefetch {
            rows: Arc::clone(&self.rows),
            applied: self.applied(),
            needed,
        })
    }

    fn needed_to_delete(&mut self, key: &InstanceKey, needs_payloads: bool) -> Option<Needed> {
        let needs_history = self.purge_reads_payloads(key.hub);
        match self.record_cache.find(key) {
            Some(slot_id) if needs_history => {
                let mut runs = sealed_runs(key, self.record_cache.get(slot_id)?);
                // The stored version of a changed run is stale.
                runs.retain(|run| !self.runs.is_changed(run));
                (!runs.is_empty()).then_some(Needed::History(runs))
            }
            Some(_) => None,
            None if self.record_cache.has_all() => None,
            None if needs_history => Some(Needed::RecordAndHistory),
            None if needs_payloads => Some(Needed::Record),
            None => Some(Needed::Outline),
        }
    }

    /// Returns whether purging an instance of this task hub searches its payloads for references to blobs.
    #[must_use]
    pub fn purge_reads_payloads(&self, hub: HubId) -> bool {
        self.row.state.purges_blobs.contains(&hub)
    }

    /// Keeps prefetched records for the next log entry. Discards them if an entry has been applied in the meantime, because they
    /// may be stale.
    pub fn load(&mut self, prefetched: Prefetched) {
        if prefetched.applied == self.applied() {
            self.prefetched = prefetched.records;
            self.prefetched_outlines = prefetched.outlines;
            self.runs.prefetched = prefetched.runs;
        }
    }
}

impl Prefetch {
    /// Reads the records in order, until they exceed [`ReadBudget::BYTES`]. Blocks.
    ///
    /// # Errors
    /// [`TableFault`] if a row cannot be read.
    pub fn read(self) -> Result<Prefetched, TableFault> {
        let mut found = Prefetched {
            applied: self.applied,
            ..Prefetched::default()
        };
        let mut bytes = 0;
        for (key, needed) in self.needed {
            if bytes as u64 >= ReadBudget::BYTES {
                break;
            }
            bytes += found.read(&*self.rows, key, needed)?;
        }
        Ok(found)
    }
}

impl Prefetched {
    /// Adds the rows of one record, and returns their size.
    fn read(
        &mut self,
        rows: &dyn Rows,
        key: InstanceKey,
        needed: Needed,
    ) -> Result<usize, TableFault> {
        let row = keys::instance::record(&key);
        let (encoded, found) = match needed {
            Needed::Outline => (rows.get_outline(&row)?, &mut self.outlines),
            Needed::Record | Needed::RecordAndHistory => (rows.get(&row)?, &mut self.records),
            Needed::History(runs) => return self.read_runs(rows, runs),
        };
        let Some(encoded) = encoded else {
            return Ok(0);
        };
        let runs = match needed {
            Needed::RecordAndHistory => sealed_runs(&key, &Record::decode(&key, encoded.clone())?),
            _ => Vec::new(),
        };
        let bytes = encoded.len();
        found.insert(key, encoded);
        Ok(bytes + self.read_runs(rows, runs)?)
    }

    fn read_runs(&mut self, rows: &dyn Rows, runs: Vec<RunKey>) -> Result<usize, TableFault> {
        let mut bytes = 0;
        for run in runs {
            if bytes >= HISTORY_BYTES_MAX {
                break;
            }
            if let Some(encoded) = rows.get(&run.encode())? {
                bytes += encoded.len();
                self.runs.insert(run, encoded);
            }
        }
        Ok(bytes)
    }
}

fn sealed_runs(key: &InstanceKey, record: &Record) -> Vec<RunKey> {
    record.as_instance().map_or_else(Vec::new, |instance| {
        let rewinds = instance.rewinds.iter().flat_map(|it| &it.kept);
        let mut histories = vec![(instance.history_rows().clone(), instance.history.sealed)];
        histories.extend(rewinds.map(|it| (it.rows(), it.runs)));
        let runs = histories.iter().flat_map(|(execution, count)| {
            (0..*count).map(move |number| RunKey::new(key, execution, number))
        });
        runs.collect()
    })
}
