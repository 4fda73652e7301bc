//! The cache of instances and entities.
//!
//! Each record has a slot, whose index is its [`CacheSlot`]. Lists of changed records are therefore lists of numbers. A
//! decoded record takes several times the memory of its encoding, so records that are not in use stay in memory only as
//! they are in their rows.
//! Results never depend on the order of the hash map, only on keys and on the order in which slots were filled.

mod compact;

use std::sync::Arc;

use bytes::Bytes;
use foldhash::HashMap;
use longhaul_engine::Status;
use longhaul_engine::key::InstanceKey;
use longhaul_engine::tables::TableFault;

use super::Statistics;
use super::query_snapshot::{Change, Unwritten, Version};
use super::record::{Derived, Record};

/// Index of a record's slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CacheSlot(u32);

/// The records in memory.
pub(super) struct RecordCache {
    by_key: HashMap<InstanceKey, CacheSlot>,
    slots: Vec<Option<Slot>>,
    free: Vec<CacheSlot>,
    /// The last result of [`RecordCache::find_again`]. The slot may have been vacated or reused since.
    last_found: CacheSlot,
    /// Counts checkpoints, from 1.
    generation: u64,
    /// Slots changed in this generation, each once, in order of their first change.
    dirty: Vec<CacheSlot>,
    /// Size of their records before the changes.
    dirty_bytes: usize,
    /// Slots that are frozen and not written yet.
    frozen: Vec<CacheSlot>,
    /// Slots changed since they were last written, sorted by key. Built on demand; `None` after a change.
    unwritten: Option<Vec<CacheSlot>>,
    /// The unwritten changes in the last query snapshot.
    seen: Unwritten,
    /// Slots changed in this generation since the last query snapshot, each once.
    unseen: Vec<CacheSlot>,
    /// Slots whose records are decoded although their rows are up to date.
    decoded: Vec<CacheSlot>,
    bytes: usize,
    bytes_max: usize,
    /// Index of the slot from which the search for records to evict continues, as in the CLOCK algorithm.
    hand: usize,
    /// Whether all records are in memory. If so, there is no record for a key without a slot.
    has_all: bool,
}

struct Slot {
    key: InstanceKey,
    /// `None` if the record is only `encoded`, or was removed. After a removal the slot remains until the row is removed,
    /// too.
    record: Option<Record>,
    /// The content of the record's row, which was decoded at least once. After a change, it is the previous version. `None` if
    /// there is no row, or while a checkpoint is replacing it.
    encoded: Option<Bytes>,
    /// Whether `encoded` may lack its payloads, because the record was loaded only to be removed.
    is_outline: bool,
    /// Generation of the last change, or [`WRITTEN`].
    changed: u64,
    /// Whether it is in [`RecordCache::unseen`].
    is_unseen: bool,
    /// Determines the derived rows that the key has as soon as the frozen changes are written; `None` if it has no rows.
    stored: Option<Derived>,
    /// Estimated size in memory.
    bytes: usize,
    /// Whether it was used since [`RecordCache::hand`] last passed it.
    recent: bool,
    /// Whether it was used since the last checkpoint was completed.
    in_use: bool,
}

/// A record as it is in memory; cheap to clone.
#[derive(Clone)]
pub(super) enum CachedRecord {
    Decoded(Record),
    Encoded(Bytes),
}

/// A changed record as of the freeze.
pub(super) struct FrozenRecord {
    pub(super) slot_id: CacheSlot,
    pub(super) key: InstanceKey,
    /// `None` if it was removed.
    pub(super) record: Option<Record>,
    /// The encoded record that this checkpoint replaces; `None` if the key has no rows.
    pub(super) previous: Option<Bytes>,
    /// Whether `previous` may lack its payloads.
    pub(super) is_previous_outline: bool,
    /// Determines the derived rows to be replaced; `None` if the key has no rows.
    pub(super) before: Option<Derived>,
    /// Determines the derived rows to replace them with.
    pub(super) after: Option<Derived>,
}

/// A record that was written as a row.
pub(super) struct WrittenRecord {
    pub(super) slot_id: CacheSlot,
    /// The content of the row, and the record decoded from it; `None` if it was removed.
    pub(super) stored: Option<(Bytes, Record)>,
}

/// The value of [`Slot::changed`] if the row is up to date.
const WRITTEN: u64 = 0;

/// Memory that a record takes besides its payload and its structure: slot, map entry and allocations.
const OVERHEAD_BYTES: usize =
    size_of::<Option<Slot>>() + size_of::<(InstanceKey, CacheSlot)>() + 128;

/// If the memory limit is exceeded, one part in this many of it is freed, so that not every checkpoint has to evict
/// records.
const FREED_PART: usize = 8;

/// Instances that have just ended stay in memory only while the cache is below this size, however high its limit is.
const KEEP_ENDED_BELOW: usize = 8 << 20;

impl CachedRecord {
    /// Returns the record, decoded if necessary.
    pub(super) fn into_record(self, key: &InstanceKey) -> Result<Record, TableFault> {
        match self {
            Self::Decoded(record) => Ok(record),
            Self::Encoded(encoded) => Record::decode(key, encoded),
        }
    }
}

impl Slot {
    /// Returns an unwritten change. Such records are always decoded.
    fn change(&self) -> Change {
        (self.key.clone(), self.record.clone())
    }

    /// Returns the content of the row, unless the record has changed since.
    fn current_encoding(&self) -> Option<&Bytes> {
        self.encoded.as_ref().filter(|_| self.changed == WRITTEN)
    }

    fn cached(&self) -> Option<CachedRecord> {
        let decoded = self.record.clone().map(CachedRecord::Decoded);
        decoded.or_else(|| self.current_encoding().cloned().map(CachedRecord::Encoded))
    }
}

impl RecordCache {
    pub(super) fn new(bytes_max: usize, has_all: bool) -> Self {
        Self {
            by_key: HashMap::default(),
            slots: Vec::new(),
            free: Vec::new(),
            last_found: CacheSlot(0),
            generation: WRITTEN + 1,
            dirty: Vec::new(),
            dirty_bytes: 0,
            frozen: Vec::new(),
            unwritten: None,
            seen: Unwritten::default(),
            unseen: Vec::new(),
            decoded: Vec::new(),
            bytes: 0,
            bytes_max,
            hand: 0,
            has_all,
        }
    }

    pub(super) fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    pub(super) fn set_bytes_max(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
    }

    pub(super) fn statistics(&self) -> Statistics {
        Statistics {
            cached_records: self.by_key.len(),
            cached_bytes: self.bytes,
            dirty_instances: self.dirty.len(),
        }
    }

    /// Returns the size that the records changed since the last freeze had before.
    pub(super) fn dirty_bytes(&self) -> usize {
        self.dirty_bytes
    }

    /// Returns whether all records are in memory, so that there is no record for a key without a slot.
    pub(super) fn has_all(&self) -> bool {
        self.has_all
    }

    pub(super) fn find(&self, key: &InstanceKey) -> Option<CacheSlot> {
        self.by_key.get(key).copied()
    }

    /// Does the same without hashing if the key is that of the last call. A command asks for the same record many times.
    pub(super) fn find_again(&mut self, key: &InstanceKey) -> Option<CacheSlot> {
        let last = self.slots.get(self.last_found.0 as usize);
        if !matches!(last, Some(Some(slot)) if slot.key == *key) {
            self.last_found = self.find(key)?;
        }
        Some(self.last_found)
    }

    pub(super) fn get(&mut self, slot_id: CacheSlot) -> Option<&Record> {
        self.decode(slot_id);
        let slot = self.slot(slot_id);
        slot.recent = true;
        slot.in_use = true;
        slot.record.as_ref()
    }

    /// Returns a record that may be changed. If a checkpoint or a query snapshot shares it, it is copied first.
    pub(super) fn get_mut(&mut self, slot_id: CacheSlot) -> Option<&mut Record> {
        self.decode(slot_id);
        self.slot(slot_id).record.as_ref()?;
        self.touch(slot_id);
        self.slot(slot_id).record.as_mut()
    }

    /// Puts a record in the slot of its key, or in a new one if neither memory nor the rows have a record.
    pub(super) fn put(&mut self, slot_id: Option<CacheSlot>, key: InstanceKey, record: Record) {
        let slot_id = match slot_id {
            Some(slot_id) => slot_id,
            None => self.fill(Slot {
                bytes: OVERHEAD_BYTES + record.structure_bytes() + key.id.as_str().len(),
                key,
                record: None,
                encoded: None,
                is_outline: false,
                changed: WRITTEN,
                is_unseen: false,
                stored: None,
                recent: true,
                in_use: true,
            }),
        };
        self.touch(slot_id);
        self.slot(slot_id).record = Some(record);
    }

    pub(super) fn remove(&mut self, slot_id: CacheSlot) {
        self.touch(slot_id);
        self.slot(slot_id).record = None;
    }

    /// Adds a record that was decoded from its row.
    pub(super) fn load(&mut self, key: InstanceKey, encoded: Bytes, record: Record) -> CacheSlot {
        self.make_room();
        let slot_id = self.fill(Slot {
            key,
            changed: WRITTEN,
            is_unseen: false,
            stored: Some(Derived::of(&record)),
            bytes: OVERHEAD_BYTES + record.structure_bytes() + encoded.len(),
            record: Some(record),
            encoded: Some(encoded),
            is_outline: false,
            recent: true,
            in_use: true,
        });
        self.decoded.push(slot_id);
        slot_id
    }

    /// Adds a record that may lack its payloads. The caller must remove it immediately.
    pub(super) fn load_outline(&mut self, key: InstanceKey, encoded: Bytes, record: Record) {
        let slot_id = self.load(key, encoded, record);
        self.slot(slot_id).is_outline = true;
    }

    /// Returns everything that changed in this generation, and begins the next one.
    pub(super) fn freeze(&mut self) -> (u64, Vec<FrozenRecord>) {
        self.seen.frozen = self.seen.current.take().map(|seen| {
            let changes = self.take_unseen();
            Version::new(Some(seen), changes)
        });
        let generation = self.generation;
        self.generation += 1;
        self.unseen.clear();
        let slot_ids = std::mem::take(&mut self.dirty);
        self.dirty_bytes = 0;
        self.frozen.clone_from(&slot_ids);
        let frozen = slot_ids.into_iter().map(|slot_id| {
            let slot = self.slot(slot_id);
            slot.is_unseen = false;
            let after = slot.record.as_ref().map(Derived::of);
            FrozenRecord {
                slot_id,
                key: slot.key.clone(),
                record: slot.record.clone(),
                previous: slot.encoded.take(),
                is_previous_outline: std::mem::take(&mut slot.is_outline),
                before: std::mem::replace(&mut slot.stored, after),
                after,
            }
        });
        (generation, frozen.collect())
    }

    /// Records that the frozen changes are written, so that records without later changes may be evicted. Returns
    /// memory that is no longer needed, which the caller may free on another thread.
    pub(super) fn complete(
        &mut self,
        generation: u64,
        written: Vec<WrittenRecord>,
    ) -> (Vec<Record>, Option<Arc<Version>>) {
        self.unwritten = None;
        self.frozen.clear();
        let mut replaced = self.drop_unused();
        let mut ended = Vec::new();
        for WrittenRecord { slot_id, stored } in written {
            let slot = self.slot(slot_id);
            let bytes_before = slot.bytes;
            slot.bytes = OVERHEAD_BYTES;
            let is_current = slot.changed == generation;
            if let Some((encoded, record)) = &stored {
                // A record that has changed again does not share its payloads with the new encoding.
                let copies = if is_current { 1 } else { 2 };
                slot.bytes += copies * encoded.len() + record.structure_bytes();
            }
            let bytes_now = slot.bytes;
            let is_removed = is_current && stored.is_none();
            let (encoded, record) = stored.unzip();
            slot.encoded = encoded;
            if is_current {
                // The new record consists of slices of its encoding, the old one of slices of log entries.
                slot.changed = WRITTEN;
                replaced.extend(std::mem::replace(&mut slot.record, record));
                slot.in_use = false;
                let status = slot.stored.and_then(Derived::status);
                if status.is_some_and(Status::is_terminal) {
                    ended.push(slot_id);
                }
                self.decoded.push(slot_id);
            }
            self.bytes = self.bytes - bytes_before + bytes_now;
            if is_removed {
                self.vacate(slot_id);
            }
        }
        self.let_go(&ended);
        self.make_room();
        self.compact();
        (replaced, self.seen.frozen.take())
    }

    /// Decodes a record of which only the encoding is in memory.
    #[inline]
    fn decode(&mut self, slot_id: CacheSlot) {
        if self.filled(slot_id).record.is_none() {
            self.decode_row(slot_id);
        }
    }

    #[cold]
    fn decode_row(&mut self, slot_id: CacheSlot) {
        let slot = self.slot(slot_id);
        let Some(encoded) = slot.current_encoding() else {
            return;
        };
        let record = Record::decode(&slot.key, encoded.clone());
        let record = record.expect("the same bytes were decoded before");
        let bytes = record.structure_bytes();
        slot.record = Some(record);
        slot.bytes += bytes;
        self.bytes += bytes;
        self.decoded.push(slot_id);
        if self.bytes > self.bytes_max {
            self.drop_decoded(|other, _| other != slot_id);
        }
    }

    /// Keeps only the encoding of written records that were not used since the last checkpoint was completed. Returns the
    /// decoded records.
    fn drop_unused(&mut self) -> Vec<Record> {
        self.drop_decoded(|_, slot| !std::mem::take(&mut slot.in_use))
    }

    /// Keeps only the encoding of the written records that `chosen` picks. Returns the decoded records.
    fn drop_decoded(
        &mut self,
        mut chosen: impl FnMut(CacheSlot, &mut Slot) -> bool,
    ) -> Vec<Record> {
        let mut dropped = Vec::new();
        let (slots, bytes) = (&mut self.slots, &mut self.bytes);
        self.decoded.retain(|slot_id| {
            // The slot may have been vacated since, or changed.
            let slot = slots[slot_id.0 as usize].as_mut();
            let Some(slot) = slot.filter(|slot| slot.current_encoding().is_some()) else {
                return false;
            };
            if !chosen(*slot_id, slot) {
                return true;
            }
            if let Some(record) = slot.record.take() {
                slot.bytes -= record.structure_bytes();
                *bytes -= record.structure_bytes();
                dropped.push(record);
            }
            false
        });
        dropped
    }

    /// Returns whether a record has changed since it was last written.
    pub(super) fn is_unwritten(&self, key: &InstanceKey) -> bool {
        self.find(key)
            .is_some_and(|it| self.filled(it).changed != WRITTEN)
    }

    /// Returns the slots of all records that have changed since they were last written, sorted by key.
    pub(super) fn unwritten(&mut self) -> &[CacheSlot] {
        if self.unwritten.is_none() {
            let mut slot_ids = [&self.frozen[..], &self.dirty[..]].concat();
            slot_ids.sort_unstable_by(|a, b| self.key(*a).cmp(self.key(*b)));
            slot_ids.dedup();
            self.unwritten = Some(slot_ids);
        }
        self.unwritten.as_deref().unwrap_or_default()
    }

    /// Returns all changes that are not written yet, for a query snapshot.
    pub(super) fn look(&mut self) -> Unwritten {
        if self.seen.frozen.is_none() && !self.frozen.is_empty() {
            let frozen = self.frozen.iter().map(|slot_id| self.filled(*slot_id));
            let unchanged = frozen.filter(|slot| slot.changed != self.generation);
            let changes = unchanged.map(Slot::change).collect();
            self.seen.frozen = Some(Version::new(None, changes));
        }
        if !self.unseen.is_empty() {
            let before = self.seen.current.take().filter(|seen| seen.may_go_on());
            if before.is_none() {
                self.unseen.clone_from(&self.dirty);
            }
            let changes = self.take_unseen();
            self.seen.current = Some(Version::new(before, changes));
        }
        self.seen.clone()
    }

    fn take_unseen(&mut self) -> Vec<Change> {
        let slot_ids = std::mem::take(&mut self.unseen);
        let changes = slot_ids.into_iter().map(|slot_id| {
            let slot = self.slot(slot_id);
            slot.is_unseen = false;
            slot.change()
        });
        changes.collect()
    }

    /// Returns the key of a slot.
    pub(super) fn key(&self, slot_id: CacheSlot) -> &InstanceKey {
        &self.filled(slot_id).key
    }

    /// Returns key and record of an unwritten change; `None` if the record was removed.
    pub(super) fn change(&self, slot_id: CacheSlot) -> (&InstanceKey, Option<&Record>) {
        let slot = self.filled(slot_id);
        (&slot.key, slot.record.as_ref())
    }

    /// Returns the record of a slot without counting this as a use; `None` if it was removed.
    pub(super) fn peek(&self, slot_id: CacheSlot) -> Option<CachedRecord> {
        self.filled(slot_id).cached()
    }

    /// Returns the status of an instance that clients see; `None` if it was removed, and for entities.
    pub(super) fn status(&self, slot_id: CacheSlot) -> Option<Status> {
        let slot = self.filled(slot_id);
        match &slot.record {
            Some(record) => record.status(),
            None => slot.current_encoding().and(slot.stored)?.status(),
        }
    }

    /// Returns a record if it is decoded, as all are that have changed since the last checkpoint.
    pub(super) fn decoded(&self, slot_id: CacheSlot) -> Option<&Record> {
        self.filled(slot_id).record.as_ref()
    }

    /// Returns all records in memory, in no particular order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&InstanceKey, Option<CachedRecord>)> {
        let slots = self.slots.iter().flatten();
        slots.map(|slot| (&slot.key, slot.cached()))
    }

    fn filled(&self, slot_id: CacheSlot) -> &Slot {
        self.slots[slot_id.0 as usize]
            .as_ref()
            .expect("the slot is filled")
    }

    fn slot(&mut self, slot_id: CacheSlot) -> &mut Slot {
        self.slots[slot_id.0 as usize]
            .as_mut()
            .expect("the slot is filled")
    }

    /// Marks a slot as used and changed.
    fn touch(&mut self, slot_id: CacheSlot) {
        let generation = self.generation;
        let slot = self.slot(slot_id);
        slot.recent = true;
        slot.in_use = true;
        let is_unseen = std::mem::replace(&mut slot.is_unseen, true);
        let changed = std::mem::replace(&mut slot.changed, generation);
        let bytes = slot.bytes;
        if !is_unseen {
            self.unseen.push(slot_id);
        }
        if changed != generation {
            self.dirty.push(slot_id);
            self.dirty_bytes += bytes;
            self.unwritten = None;
        }
    }

    fn fill(&mut self, slot: Slot) -> CacheSlot {
        let key = slot.key.clone();
        self.bytes += slot.bytes;
        let slot_id = match self.free.pop() {
            Some(slot_id) => {
                self.slots[slot_id.0 as usize] = Some(slot);
                slot_id
            }
            None => {
                let next = u32::try_from(self.slots.len()).expect("memory ends long before");
                self.slots.push(Some(slot));
                CacheSlot(next)
            }
        };
        self.by_key.insert(key, slot_id);
        slot_id
    }

    fn vacate(&mut self, slot_id: CacheSlot) {
        let slot = self.slots[slot_id.0 as usize]
            .take()
            .expect("the slot is filled");
        self.bytes -= slot.bytes;
        self.by_key.remove(&slot.key);
        self.free.push(slot_id);
    }

    /// Evicts instances that have just ended and been written unless the cache is small, because they are rarely needed
    /// again. Live instances then stay in memory, and new ones reuse memory that is still in the processor's cache.
    fn let_go(&mut self, ended: &[CacheSlot]) {
        for slot_id in ended {
            if self.bytes <= self.goal().min(KEEP_ENDED_BELOW) {
                return;
            }
            self.vacate(*slot_id);
            self.has_all = false;
        }
    }

    /// Returns the size to which the cache is reduced once it exceeds its limit.
    fn goal(&self) -> usize {
        self.bytes_max - self.bytes_max / FREED_PART
    }

    /// If the limit is exceeded, evicts written records until the goal is reached: first inactive ones that were not
    /// used recently, then all that were not used recently, then any.
    fn make_room(&mut self) {
        if self.bytes <= self.bytes_max {
            return;
        }
        self.drop_decoded(|_, slot| !slot.in_use);
        let goal = self.goal();
        let is_idle = |slot: &Slot| slot.stored.is_some_and(|stored| !stored.is_active());
        self.sweep(goal, |slot| {
            is_idle(slot) && !std::mem::take(&mut slot.recent)
        });
        self.sweep(goal, |slot| !std::mem::take(&mut slot.recent));
        self.sweep(goal, |_| true);
    }

    /// Passes over all slots once, evicting the written ones that `chosen` picks, until the goal is reached.
    fn sweep(&mut self, goal: usize, mut chosen: impl FnMut(&mut Slot) -> bool) {
        for _ in 0..self.slots.len() {
            if self.bytes <= goal {
                return;
            }
            self.hand = (self.hand + 1) % self.slots.len();
            let Some(slot) = &mut self.slots[self.hand] else {
                continue;
            };
            if slot.changed == WRITTEN && chosen(slot) {
                let slot_id =
                    CacheSlot(u32::try_from(self.hand).expect("slot indexes are 32 bits"));
                self.vacate(slot_id);
                self.has_all = false;
            }
        }
    }
}
