//! The engine's tables of one partition: memory first, rows behind it.
//!
//! ```text
//!   apply ──► current generation ──freeze──► frozen generation ──write──► rows ──flush──► durable
//!                    │                             │                        │
//!   reads look here first ───────── then here ───────────────── then here ──┘
//! ```
//!
//! Changes stay in memory until a checkpoint. Between two log entries the caller freezes them, which costs a pointer
//! per changed row; a thread of the caller's encodes and writes them in one atomic batch together with the applied
//! position, while applying continues; then the caller completes the checkpoint, which frees memory. After a
//! crash the rows are those of the last checkpoint that was flushed, and the log is applied from there.
//!
//! Freezing, writing and completing after every entry is write-through. It results in the same rows, so tests compare
//! with it.

mod active;
mod cache;
mod checkpoint;
mod counters;
mod digest;
mod history_segments;
mod indexes;
mod lists;
mod outbox;
mod outline;
mod prefetch;
mod query_snapshot;
mod reading;
mod record;
mod reindexing;
mod running;
mod search_index;
#[cfg(test)]
mod tests;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
pub use checkpoint::{Checkpoint, Replaced, Written};
use longhaul_engine::key::InstanceKey;
use longhaul_engine::lists::{List, ListRow};
use longhaul_engine::message::Message;
use longhaul_engine::tables::{PartitionState, TableFault, Tables};
use longhaul_engine::{Entity, Instance};
use longhaul_types::{ExecutionId, PartitionId};
pub use prefetch::{Prefetch, Prefetched};
pub use query_snapshot::{
    ActivityGap, OpenActivities, OpenGroup, OpenInstances, QuerySnapshot, SpilledChanges,
};
pub use reading::Reading;
pub use running::Running;
pub use waiting::Unindexed;

use crate::damage::says_damaged;
use crate::division::{ChangeLog, Whole};
use crate::fault::fault;
use crate::keys;
use crate::records::{self, InstanceCounts, PartitionRow, Position};
use crate::rows::Rows;
use crate::waiting::{Indexer, SLICE_ROWS};
use cache::{CacheSlot, RecordCache};
use counters::Counters;
use history_segments::Runs;
pub(crate) use lists::ListChange;
use lists::Lists;
use outbox::Outbox;
use outline::Outline;
pub(crate) use record::Record;
use reindexing::Reindexing;
pub(crate) use search_index::SearchIndex;

/// The tables of one partition.
pub struct PartitionTables {
    rows: Arc<dyn Rows>,
    changes: ChangeLog,
    /// The partition's row as of the last log entry, without the counts of `counters`.
    row: PartitionRow,
    record_cache: RecordCache,
    /// Rows that were read for the next log entry. In a full cache, they would evict each other.
    prefetched: BTreeMap<InstanceKey, Bytes>,
    /// The same for records that were read without their payloads.
    prefetched_outlines: BTreeMap<InstanceKey, Bytes>,
    /// The last outline that the current log entry has read.
    outline: Option<Outline>,
    counters: Counters,
    runs: Runs,
    lists: Lists,
    outbox: Outbox,
    indexer: Indexer,
    search_index: SearchIndex,
    reindexing: Reindexing,
    /// See [`PartitionTables::limit_index_upkeep`].
    index_slice: usize,
    /// See [`PartitionTables::removed_bytes`].
    removed_bytes: u64,
    /// The bytes of records that were read from rows. Lists and histories count their own.
    read_bytes: u64,
    /// Whether there is anything to freeze.
    changed: bool,
    /// Whether there is a frozen checkpoint that is not completed.
    checkpointing: bool,
    /// The last key that was found neither in memory nor in the rows. The creation of an instance looks up its key
    /// several times, and this avoids repeated reads.
    absent: Option<InstanceKey>,
    /// The first error of a read whose caller could not return it. The next checkpoint fails with it.
    unread: Option<TableFault>,
    /// See [`PartitionTables::skipping_damage`].
    skips_damage: bool,
    /// See [`Tables::pass_over`].
    passed_over: BTreeSet<InstanceKey>,
}

/// Number and size of the records in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Instances and entities in memory.
    pub cached_records: usize,
    /// Estimated size of these records, in bytes. A record that has changed since it was last written counts with its
    /// size at that time.
    pub cached_bytes: usize,
    /// Instances and entities that changed since the last checkpoint was frozen.
    pub dirty_instances: usize,
}

/// A handle that makes written checkpoints durable and tells how far they are. Can be used on any thread.
#[derive(Clone)]
pub struct Durability {
    rows: Arc<dyn Rows>,
}

impl PartitionTables {
    /// Opens the tables over `rows`. If there are no rows yet, the state of the partition is `new`.
    ///
    /// `cache_bytes_max` limits the size of the instances and entities that remain in memory after a checkpoint. If
    /// the rows have indexes of another version, these are rebuilt first, which takes a while. So does counting the
    /// instances if the rows were written by a release that did not count them.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read or are another partition's.
    pub fn open(
        rows: Arc<dyn Rows>,
        new: PartitionState,
        cache_bytes_max: usize,
    ) -> Result<Self, TableFault> {
        let stored = rows.get(keys::PARTITION)?;
        let is_new = stored.is_none();
        let mut row = match stored {
            Some(record) => decode_partition(record)?,
            None => PartitionRow {
                applied: None,
                membership: None,
                state: new.clone(),
                indexes_version: keys::index::VERSION,
                instance_counts: Some(InstanceCounts::default()),
            },
        };
        if (row.state.id, row.state.map.first()) != (new.id, new.map.first()) {
            let found = format!("{} of {}", row.state.id, row.state.map.first().get());
            let expected = format!("{} of {}", new.id, new.map.first().get());
            return Err(fault(
                "partition row",
                format!("the rows are of partition {found}, not of partition {expected}"),
            ));
        }
        let mut counts = row.instance_counts.take();
        if row.indexes_version != keys::index::VERSION {
            row.indexes_version = keys::index::VERSION;
            counts = Some(indexes::rebuild(&*rows, &row, indexes::BATCH_BYTES)?);
        }
        Ok(Self {
            counters: Counters::open(&*rows, counts)?,
            record_cache: RecordCache::new(cache_bytes_max, is_new),
            prefetched: BTreeMap::new(),
            prefetched_outlines: BTreeMap::new(),
            outline: None,
            runs: Runs::default(),
            lists: Lists::default(),
            removed_bytes: 0,
            read_bytes: 0,
            outbox: Outbox::open(&*rows, &row.state)?,
            indexer: Indexer::open(&*rows)?,
            search_index: SearchIndex::from_state(rows.get(keys::search::STATE)?),
            reindexing: Reindexing::default(),
            index_slice: SLICE_ROWS,
            rows,
            changes: ChangeLog::default(),
            row,
            changed: false,
            checkpointing: false,
            absent: None,
            unread: None,
            skips_damage: false,
            passed_over: BTreeSet::new(),
        })
    }

    /// Opens the tables of the same partition over other rows, with the same limits. Used after
    /// [`crate::Arrived::install`] has replaced the rows by those of another replica.
    ///
    /// # Errors
    /// As [`PartitionTables::open`].
    pub fn reopen(&self, rows: Arc<dyn Rows>) -> Result<Self, TableFault> {
        let new = PartitionState::new(self.row.state.id, self.row.state.map.clone());
        let mut tables = Self::open(rows, new, self.record_cache.bytes_max())?;
        tables.index_slice = self.index_slice;
        Ok(tables)
    }

    /// Changes the `cache_bytes_max` of [`PartitionTables::open`].
    pub fn limit_cache(&mut self, bytes_max: usize) {
        self.record_cache.set_bytes_max(bytes_max);
    }

    /// Returns the position of the last applied entry; `None` before the first.
    #[must_use]
    pub fn applied(&self) -> Option<Position> {
        self.row.applied
    }

    /// Records that all log entries up to this one have been applied. Must be called after each entry, before anything
    /// is frozen.
    pub fn set_applied(&mut self, position: Position) {
        debug_assert!(
            self.row.applied < Some(position),
            "entries are applied in order"
        );
        self.row.applied = Some(position);
        self.prefetched.clear();
        self.prefetched_outlines.clear();
        self.runs.prefetched.clear();
        self.outline = None;
        self.reindexing.end_entry(&self.record_cache);
        self.changed = true;
    }

    /// Returns the group's membership as of the last applied entry. It is opaque here.
    #[must_use]
    pub fn membership(&self) -> Option<&Bytes> {
        self.row.membership.as_ref()
    }

    /// Sets the group's membership, which an entry has changed. Must be called before [`PartitionTables::set_applied`]
    /// with that entry.
    pub fn set_membership(&mut self, membership: &[u8]) {
        // A copy: a slice would keep the whole log entry in memory.
        self.row.membership = Some(Bytes::copy_from_slice(membership));
        self.changed = true;
    }

    /// Returns the size of the records that have changed since the last checkpoint, as it was before the changes.
    /// Records count as a whole, because the next checkpoint rewrites all of a record even after a small change.
    /// Includes the memory that it needs to update the index for their spilled lists.
    #[must_use]
    pub fn changed_bytes(&self) -> u64 {
        self.record_cache.dirty_bytes() as u64 + self.reindexing.bytes()
    }

    /// Returns about how many bytes of records and rows were removed since the tables were opened.
    #[must_use]
    pub fn removed_bytes(&self) -> u64 {
        self.removed_bytes
    }

    /// Returns the number and size of the records in memory.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        self.record_cache.statistics()
    }

    /// Returns whether there is a frozen checkpoint that is not completed. Until it is, no other one can be frozen.
    #[must_use]
    pub fn is_checkpointing(&self) -> bool {
        self.checkpointing
    }

    /// Returns the rows behind the tables. They have the state as of the last written checkpoint.
    #[must_use]
    pub fn rows(&self) -> &Arc<dyn Rows> {
        &self.rows
    }

    /// Returns the rows for a [`crate::Division`].
    #[must_use]
    pub fn whole(&self) -> Whole {
        Whole {
            rows: Arc::clone(&self.rows),
            changes: self.changes.clone(),
        }
    }

    /// Returns a handle that makes written checkpoints durable.
    #[must_use]
    pub fn durability(&self) -> Durability {
        Durability {
            rows: Arc::clone(&self.rows),
        }
    }

    /// Runs `read`, to which damaged records look absent. So a leader passes over them when it looks for work. Must not be used
    /// to apply commands, or for reads whose result goes into a command or to a client.
    pub fn skipping_damage<R>(&mut self, read: impl FnOnce(&mut Self) -> R) -> R {
        let before = std::mem::replace(&mut self.skips_damage, true);
        let result = read(self);
        self.skips_damage = before;
        result
    }

    /// Returns whether the leader [passes over](Tables::pass_over) an instance or entity.
    #[must_use]
    pub fn is_passed_over(&self, key: &InstanceKey) -> bool {
        self.passed_over.contains(key)
    }

    /// Finds a record in memory, or reads it into memory.
    fn locate(&mut self, key: &InstanceKey) -> Result<Option<CacheSlot>, TableFault> {
        let known = self.record_cache.find_again(key);
        if known.is_some() || self.record_cache.has_all() || self.absent.as_ref() == Some(key) {
            return Ok(known);
        }
        self.discard_outline(key);
        let record = if let Some(record) = self.prefetched.remove(key) {
            record
        } else if let Some(record) = self.rows.get(&keys::instance::record(key))? {
            self.read_bytes += record.len() as u64;
            record
        } else {
            self.absent = Some(key.clone());
            return Ok(None);
        };
        let decoded = Record::decode(key, record.clone())?;
        Ok(Some(self.record_cache.load(key.clone(), record, decoded)))
    }

    fn record(&mut self, key: &InstanceKey) -> Result<Option<&Record>, TableFault> {
        if self.skips_damage && self.is_passed_over(key) {
            return Ok(None);
        }
        let slot_id = match self.locate(key) {
            Err(fault) if self.skips_damage && says_damaged(&fault.reason) => None,
            located => located?,
        };
        Ok(slot_id.and_then(|slot_id| self.record_cache.get(slot_id)))
    }

    fn record_mut(&mut self, key: &InstanceKey) -> Result<Option<&mut Record>, TableFault> {
        let Some(slot_id) = self.locate(key)? else {
            return Ok(None);
        };
        self.changed = true;
        self.counters.begin_change(slot_id, &mut self.record_cache);
        let record = self.record_cache.get_mut(slot_id);
        Ok(record.inspect(|it| self.reindexing.begin_change(key, it)))
    }

    fn put_record(&mut self, key: InstanceKey, record: Record) {
        debug_assert_eq!(
            key.id.is_entity(),
            record.as_entity().is_some(),
            "the id of {key:?} fits the kind of its record"
        );
        let slot_id = self.locate_replaced(&key);
        let before = slot_id.and_then(|slot_id| self.record_cache.status(slot_id));
        self.counters.replace(key.hub, before, record.status());
        let before =
            slot_id.and_then(|slot_id| self.counters.name_at(slot_id, &mut self.record_cache));
        let after = self.counters.names.name_of(Some(&record));
        self.counters.names.replace(key.hub, before, after);
        self.changed = true;
        self.absent.take_if(|absent| *absent == key);
        self.record_cache.put(slot_id, key, record);
    }

    fn remove_record(&mut self, key: &InstanceKey) {
        self.passed_over.remove(key);
        self.load_outline_for_removal(key);
        if let Some(slot_id) = self.locate_replaced(key) {
            let before = self.record_cache.status(slot_id);
            self.counters.replace(key.hub, before, None);
            let before = self.counters.name_at(slot_id, &mut self.record_cache);
            self.counters.names.replace(key.hub, before, None);
            self.changed = true;
            self.removed_bytes += self
                .record_cache
                .get(slot_id)
                .map_or(0, Record::stored_bytes);
            self.record_cache.remove(slot_id);
        }
    }

    /// Finds the record that is about to be replaced or removed. The counters and the rows derived from it depend on it,
    /// so it is read if it is not in memory. The engine usually has looked it up before.
    fn locate_replaced(&mut self, key: &InstanceKey) -> Option<CacheSlot> {
        self.counters.end_change(&self.record_cache);
        self.locate(key).unwrap_or_else(|fault| {
            self.unread.get_or_insert(fault);
            None
        })
    }
}

impl Tables for PartitionTables {
    fn partition(&self) -> &PartitionState {
        &self.row.state
    }

    fn partition_mut(&mut self) -> &mut PartitionState {
        self.changed = true;
        &mut self.row.state
    }

    fn instance(&mut self, key: &InstanceKey) -> Result<Option<&Instance>, TableFault> {
        if key.id.is_entity() {
            return Ok(None);
        }
        Ok(self.record(key)?.and_then(Record::as_instance))
    }

    fn instance_outline(&mut self, key: &InstanceKey) -> Result<Option<&Instance>, TableFault> {
        if key.id.is_entity() {
            return Ok(None);
        }
        Ok(self.record_outline(key)?.and_then(Record::as_instance))
    }

    fn instance_mut(&mut self, key: &InstanceKey) -> Result<Option<&mut Instance>, TableFault> {
        if key.id.is_entity() {
            return Ok(None);
        }
        Ok(self.record_mut(key)?.and_then(Record::as_instance_mut))
    }

    fn put_instance(&mut self, key: InstanceKey, instance: Instance) {
        self.put_record(key, Record::Instance(Arc::new(instance)));
    }

    fn remove_instance(&mut self, key: &InstanceKey) {
        if !key.id.is_entity() {
            self.remove_record(key);
        }
    }

    fn entity(&mut self, key: &InstanceKey) -> Result<Option<&Entity>, TableFault> {
        if !key.id.is_entity() {
            return Ok(None);
        }
        Ok(self.record(key)?.and_then(Record::as_entity))
    }

    fn entity_mut(&mut self, key: &InstanceKey) -> Result<Option<&mut Entity>, TableFault> {
        if !key.id.is_entity() {
            return Ok(None);
        }
        Ok(self.record_mut(key)?.and_then(Record::as_entity_mut))
    }

    fn put_entity(&mut self, key: InstanceKey, entity: Entity) {
        self.put_record(key, Record::Entity(Arc::new(entity)));
    }

    fn remove_entity(&mut self, key: &InstanceKey) {
        if key.id.is_entity() {
            self.remove_record(key);
        }
    }

    fn active(
        &mut self,
        after: Option<&InstanceKey>,
        limit: usize,
    ) -> Result<Vec<InstanceKey>, TableFault> {
        active::page(&*self.rows, &mut self.record_cache, after, limit)
    }

    fn read_bytes(&self) -> u64 {
        self.read_bytes + self.lists.read_bytes + self.runs.read_bytes
    }

    fn pass_over(&mut self, key: &InstanceKey, fault: TableFault) -> Result<(), TableFault> {
        if !self.skips_damage || !says_damaged(&fault.reason) {
            return Err(fault);
        }
        self.passed_over.insert(key.clone());
        Ok(())
    }

    fn put_history(
        &mut self,
        key: &InstanceKey,
        execution: &ExecutionId,
        number: u32,
        framed: Bytes,
    ) {
        self.changed = true;
        self.runs.put(key, execution, number, framed);
    }

    fn history(
        &mut self,
        key: &InstanceKey,
        execution: &ExecutionId,
        number: u32,
    ) -> Result<Bytes, TableFault> {
        self.runs.get(&*self.rows, key, execution, number)
    }

    fn remove_history(&mut self, key: &InstanceKey, execution: &ExecutionId, count: u32) {
        self.changed |= count > 0;
        self.runs.remove(key, execution, count);
    }

    fn list_row(
        &mut self,
        key: &InstanceKey,
        list: List,
        number: u64,
    ) -> Result<Option<ListRow>, TableFault> {
        self.lists.get(&*self.rows, key, list, number)
    }

    fn list_page(
        &mut self,
        key: &InstanceKey,
        list: List,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Vec<(u64, ListRow)>, TableFault> {
        self.lists.page(&*self.rows, key, list, after, limit)
    }

    fn list_add(&mut self, key: &InstanceKey, list: List, number: u64, row: ListRow) {
        self.changed = true;
        self.lists.add(key, list, number, row);
    }

    fn list_remove(&mut self, key: &InstanceKey, list: List, number: u64) {
        self.changed = true;
        self.lists.remove(key, list, number);
    }

    fn list_clear(&mut self, key: &InstanceKey, list: List) {
        self.changed = true;
        self.lists.clear(key, list);
    }

    fn put_outbox(&mut self, target: PartitionId, number: u64, message: Message) {
        self.changed = true;
        self.outbox.put(target, number, message);
    }

    fn outbox(
        &mut self,
        target: PartitionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<(u64, Message)>, TableFault> {
        self.outbox.read(&*self.rows, target, after, limit)
    }

    fn remove_outbox(&mut self, target: PartitionId, through: u64) {
        self.changed = true;
        self.outbox.remove(target, through);
    }
}

impl Durability {
    /// Makes all written checkpoints durable. Returns the applied position that a crash now would leave.
    ///
    /// This is slow, because it syncs files.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn flush(&self) -> Result<Option<Position>, TableFault> {
        self.rows.flush()?;
        self.applied()
    }

    /// Returns the applied position that a crash now would leave. The log must keep all later entries.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn applied(&self) -> Result<Option<Position>, TableFault> {
        match self.rows.get_durable(keys::PARTITION)? {
            Some(record) => Ok(decode_partition(record)?.applied),
            None => Ok(None),
        }
    }
}

fn decode_partition(record: Bytes) -> Result<PartitionRow, TableFault> {
    records::decode_partition_row(record).map_err(|corrupt| fault("partition row", corrupt))
}
