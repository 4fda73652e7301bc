//! Estimates the memory that a checkpoint needs to remove or move the index entries of spilled list rows.
//!
//! Deleting or ending an instance changes one record, but the checkpoint then visits each of its activities and timers.

use std::collections::BTreeMap;

use longhaul_engine::{InstanceKey, Status};

use super::cache::RecordCache;
use super::record::Record;

/// Approximate memory that a checkpoint needs for one such row.
pub(super) const ROW_BYTES: u64 = 256;

/// The spilled rows whose index entries the next checkpoint has to change.
#[derive(Default)]
pub(super) struct Reindexing {
    /// The records with spilled rows that the current log entry has changed, as they were before it.
    changing: BTreeMap<InstanceKey, Spilled>,
    rows: u64,
}

#[derive(Clone, Copy, Default)]
struct Spilled {
    rows: u64,
    has_ended: bool,
}

impl Spilled {
    fn of(record: &Record) -> Self {
        Self {
            rows: record.indexed_rows(),
            has_ended: record.status().is_some_and(Status::is_terminal),
        }
    }

    fn rows_changed_by(self, after: Self) -> u64 {
        if self.has_ended == after.has_ended {
            self.rows.saturating_sub(after.rows)
        } else {
            self.rows
        }
    }
}

impl Reindexing {
    /// Remembers a record that is about to change.
    pub(super) fn begin_change(&mut self, key: &InstanceKey, record: &Record) {
        if record.indexed_rows() > 0 && !self.changing.contains_key(key) {
            self.changing.insert(key.clone(), Spilled::of(record));
        }
    }

    /// Counts the changes of a log entry.
    pub(super) fn end_entry(&mut self, record_cache: &RecordCache) {
        while let Some((key, before)) = self.changing.pop_first() {
            let after = record_cache
                .find(&key)
                .and_then(|it| record_cache.decoded(it));
            self.rows += before.rows_changed_by(after.map(Spilled::of).unwrap_or_default());
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.rows * ROW_BYTES
    }
}
