//! Writes a frozen generation of changes to the rows.

use std::sync::Arc;

use longhaul_engine::tables::TableFault;
use longhaul_waiting::Report;

use super::cache::{FrozenRecord, WrittenRecord};
use super::history_segments::{self, RunChanges};
use super::lists::{self, ListChanges};
use super::outbox::{self, LaneChanges};
use super::query_snapshot::Version;
use super::record::{Derived, Record};
use super::reindexing::Reindexing;
use super::{PartitionTables, SearchIndex, waiting};
use crate::division::ChangeLog;
use crate::keys;
use crate::records::{self, PartitionRow, Position};
use crate::rows::{RowBatch, Rows};
use crate::waiting::{Indexer, Slice};

/// All changes of one generation, as of one log entry. Must be written, unless the replica stops.
#[must_use = "nothing is written until `write` is called"]
pub struct Checkpoint {
    rows: Arc<dyn Rows>,
    changes: ChangeLog,
    generation: u64,
    row: PartitionRow,
    /// A record that the changes depend on could not be read.
    unread: Option<TableFault>,
    records: Vec<FrozenRecord>,
    runs: Arc<RunChanges>,
    lists: Arc<ListChanges>,
    lanes: Vec<LaneChanges>,
    indexer: Indexer,
    search_index: SearchIndex,
    index_slice: usize,
}

/// A checkpoint that was written. Must be passed to [`PartitionTables::complete`].
#[must_use = "it must be passed to `PartitionTables::complete`"]
pub struct Written {
    generation: u64,
    applied: Option<Position>,
    records: Vec<WrittenRecord>,
    indexer: Indexer,
    search_index: SearchIndex,
    report: Option<Report>,
}

/// Memory that is no longer needed after a checkpoint.
pub struct Replaced {
    _records: (Vec<Record>, Option<Arc<Version>>),
    _runs: Arc<RunChanges>,
    _lists: Arc<ListChanges>,
}

/// Initial capacity of the batch for the keys of a record and of its derived rows, in bytes.
const RECORD_BYTES_GUESS: usize = 256;

impl PartitionTables {
    /// Freezes all changes since the last checkpoint, so that they can be written. Returns `None` if there are none and
    /// no index needs upkeep, or if the last checkpoint is not completed yet.
    ///
    /// Must be called between two log entries, after [`PartitionTables::set_applied`]. Before the checkpoint is
    /// written, the caller must make sure that the log holds the applied entry durably, because the rows must never be
    /// ahead of the log.
    #[must_use = "nothing is written until the checkpoint is"]
    pub fn freeze(&mut self) -> Option<Checkpoint> {
        if self.checkpointing || !(self.changed || self.has_upkeep()) {
            return None;
        }
        self.checkpointing = true;
        self.changed = false;
        self.reindexing = Reindexing::default();
        let row = PartitionRow {
            instance_counts: Some(self.counts().clone()),
            ..self.row.clone()
        };
        let (generation, records) = self.record_cache.freeze();
        Some(Checkpoint {
            rows: Arc::clone(&self.rows),
            changes: self.changes.clone(),
            generation,
            row,
            unread: self.unread.clone(),
            records,
            runs: self.runs.freeze(),
            lists: self.lists.freeze(),
            lanes: self.outbox.freeze(),
            indexer: self.indexer.clone(),
            search_index: self.search_index.clone(),
            index_slice: self.index_slice,
        })
    }

    /// Returns whether a build of the search index has begun and needs more checkpoints.
    #[must_use]
    pub fn is_building_search_index(&self) -> bool {
        self.search_index.is_partly_built()
    }

    /// Returns whether an index needs a checkpoint even without changed records.
    pub(super) fn has_upkeep(&self) -> bool {
        let level = self.row.state.level;
        self.indexer.has_upkeep(level) || self.search_index.has_upkeep(level)
    }

    /// Completes a checkpoint that was written. Records that have not changed since may now be evicted, and are if the
    /// memory limit is exceeded.
    ///
    /// The returned value may be dropped immediately. But freeing so much memory takes a while, so it is better dropped
    /// on the thread that wrote the checkpoint.
    pub fn complete(&mut self, written: Written) -> Replaced {
        self.checkpointing = false;
        self.counters.end_change(&self.record_cache);
        self.outbox.complete();
        let Written {
            generation,
            records,
            indexer,
            search_index,
            ..
        } = written;
        self.indexer = indexer;
        self.search_index = search_index;
        Replaced {
            _runs: self.runs.complete(),
            _lists: self.lists.complete(),
            _records: self.record_cache.complete(generation, records),
        }
    }

    /// Writes all changes immediately. They are not durable yet.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn write_through(&mut self) -> Result<(), TableFault> {
        if let Some(checkpoint) = self.freeze() {
            let written = checkpoint.write()?;
            self.complete(written);
        }
        Ok(())
    }
}

impl Checkpoint {
    /// Returns the log entry whose state the rows will have.
    #[must_use]
    pub fn applied(&self) -> Option<Position> {
        self.row.applied
    }

    /// Returns the number of changed instances and entities.
    #[must_use]
    pub fn records(&self) -> usize {
        self.records.len()
    }

    /// Encodes and writes everything in one atomic batch, in which the rows of each kind are sorted by key. Blocks, so
    /// it is meant for a thread of its own.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken. Then nothing was written, and the replica must stop.
    pub fn write(mut self) -> Result<Written, TableFault> {
        if let Some(fault) = self.unread {
            return Err(fault);
        }
        self.records.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        let mut batch = RowBatch::with_capacity(self.records.len() * RECORD_BYTES_GUESS);
        batch.put_with(keys::PARTITION, |out| {
            records::put_partition_row(&self.row, out)
        });
        history_segments::put_changes(&self.runs, &mut batch);
        let written = self
            .records
            .iter()
            .map(|frozen| put_record(frozen, &mut batch));
        let written = written.collect::<Result<_, _>>()?;
        put_derived(&self.records, &mut batch);
        for lane in &self.lanes {
            outbox::put_changes(lane, &mut batch);
        }
        lists::put_changes(&self.lists, &mut batch);
        let slice = Slice {
            rows: self.index_slice,
            uncopied_rows: self.changes.noted_keys(),
        };
        let has_index = self.row.state.level >= Indexer::LEVEL_MIN;
        let report = has_index.then(|| {
            let changes = waiting::changes(&self.records, &self.lists);
            self.indexer
                .update(&*self.rows, (changes, slice), &mut batch)
        });
        let report = report.transpose()?;
        if self.row.state.level >= SearchIndex::LEVEL_MIN {
            self.search_index
                .update(&*self.rows, &self.records, slice, &mut batch)?;
        }
        self.changes.write(&*self.rows, batch)?;
        Ok(Written {
            generation: self.generation,
            applied: self.row.applied,
            records: written,
            indexer: self.indexer,
            search_index: self.search_index,
            report,
        })
    }
}

impl Written {
    /// Takes the changes of the index of waiting work; `None` if the partition has no index yet.
    pub fn take_report(&mut self) -> Option<Report> {
        self.report.take()
    }

    /// Returns the log entry whose state the rows have.
    #[must_use]
    pub fn applied(&self) -> Option<Position> {
        self.applied
    }
}

/// Adds a changed record to the batch, and decodes it again.
///
/// The record in memory consists of slices of log entries, and a slice of a few bytes keeps a whole entry in memory.
/// The decoded record consists of slices of its own encoding only. Decoding also detects an unreadable record before it
/// replaces a readable one.
fn put_record(frozen: &FrozenRecord, batch: &mut RowBatch) -> Result<WrittenRecord, TableFault> {
    let Some(record) = &frozen.record else {
        if frozen.before.is_some() {
            batch.delete(&keys::instance::record(&frozen.key));
        }
        return Ok(WrittenRecord {
            slot_id: frozen.slot_id,
            stored: None,
        });
    };
    let key = keys::instance::record(&frozen.key);
    if let (Record::Instance(_), Some(previous)) = (record, &frozen.previous)
        && !frozen.is_previous_outline
    {
        batch.note_previous(&key, previous.clone());
    }
    let encoded = record.encode();
    batch.put_shared(&key, encoded.clone());
    let decoded = Record::decode(&frozen.key, encoded.clone())?;
    debug_assert_eq!(
        *record, decoded,
        "the decoded record equals the encoded one"
    );
    Ok(WrittenRecord {
        slot_id: frozen.slot_id,
        stored: Some((encoded, decoded)),
    })
}

/// Updates the rows that are derived from the changed records.
fn put_derived(records: &[FrozenRecord], batch: &mut RowBatch) {
    let mut removed = Vec::new();
    let mut added = Vec::new();
    for frozen in records {
        if frozen.before != frozen.after {
            let derived = |of: Option<Derived>| -> Vec<Vec<u8>> {
                of.map(|of| of.rows(&frozen.key).collect())
                    .unwrap_or_default()
            };
            let (before, after) = (derived(frozen.before), derived(frozen.after));
            removed.extend(before.iter().filter(|row| !after.contains(row)).cloned());
            added.extend(after.into_iter().filter(|row| !before.contains(row)));
        }
    }
    removed.sort_unstable();
    added.sort_unstable();
    removed.iter().for_each(|row| batch.delete(row));
    added.iter().for_each(|row| batch.put(row, &[]));
}
