//! Frees the memory of empty slots. After a peak load, most slots are empty.

use super::{CacheSlot, RecordCache};

/// Minimum number of slots for compaction.
const SLOTS_MIN: usize = 4096;

/// Slots are compacted if at most one in this many has a record.
const SPARSE: usize = 4;

impl RecordCache {
    /// Moves the records into consecutive slots if most slots are empty. Must only be called while nothing is frozen.
    pub(super) fn compact(&mut self) {
        let filled = self.by_key.len();
        if self.slots.len() < SLOTS_MIN || filled > self.slots.len() / SPARSE {
            return;
        }
        // The slots of the other lists are never empty.
        self.decoded
            .retain(|slot_id| self.slots[slot_id.0 as usize].is_some());
        let mut moved = vec![CacheSlot(0); self.slots.len()];
        let mut slots = Vec::with_capacity(filled);
        for (before, slot) in std::mem::take(&mut self.slots).into_iter().enumerate() {
            if slot.is_some() {
                moved[before] = CacheSlot(u32::try_from(slots.len()).expect("no more than before"));
                slots.push(slot);
            }
        }
        self.slots = slots;
        let lists = [&mut self.dirty, &mut self.unseen, &mut self.decoded];
        let slot_ids = self.by_key.values_mut();
        for slot_id in slot_ids.chain(lists.into_iter().flatten()) {
            *slot_id = moved[slot_id.0 as usize];
        }
        self.by_key.shrink_to_fit();
        self.dirty.shrink_to_fit();
        self.unseen.shrink_to_fit();
        self.decoded.shrink_to_fit();
        self.free = Vec::new();
        self.unwritten = None;
        self.hand = 0;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use longhaul_engine::{Entity, InstanceKey};
    use longhaul_types::{HubId, InstanceId, Timestamp};

    use super::*;
    use crate::tables::cache::WrittenRecord;
    use crate::tables::record::Record;

    fn key(number: usize) -> InstanceKey {
        InstanceKey {
            hub: HubId(1),
            id: InstanceId::trusted(number.to_string()),
        }
    }

    fn put(record_cache: &mut RecordCache, number: usize) {
        let entity = Entity::new(Timestamp::EPOCH);
        record_cache.put(None, key(number), Record::Entity(Arc::new(entity)));
    }

    fn remove(record_cache: &mut RecordCache, number: usize) {
        let slot_id = record_cache.find(&key(number)).expect("in memory");
        record_cache.remove(slot_id);
    }

    /// Writes everything that changed, and applies `meanwhile` before the checkpoint is completed.
    fn checkpoint(record_cache: &mut RecordCache, meanwhile: impl FnOnce(&mut RecordCache)) {
        let (generation, frozen) = record_cache.freeze();
        meanwhile(record_cache);
        let written = frozen.into_iter().map(|frozen| WrittenRecord {
            slot_id: frozen.slot_id,
            stored: frozen.record.map(|record| (Bytes::new(), record)),
        });
        record_cache.complete(generation, written.collect());
    }

    #[test]
    fn removed_records_leave_no_slots_and_the_others_are_found() {
        let mut record_cache = RecordCache::new(usize::MAX, false);
        (0..SLOTS_MIN).for_each(|number| put(&mut record_cache, number));
        // Removed records keep their slots until the removal is written.
        (0..SLOTS_MIN).for_each(|number| remove(&mut record_cache, number));
        assert_eq!(record_cache.slots.len(), SLOTS_MIN);
        checkpoint(&mut record_cache, |record_cache| {
            put(record_cache, SLOTS_MIN)
        });
        assert_eq!((record_cache.slots.len(), record_cache.free.len()), (1, 0));
        let slot_id = record_cache.find(&key(SLOTS_MIN)).expect("changed since");
        assert_eq!(record_cache.key(slot_id), &key(SLOTS_MIN));
        remove(&mut record_cache, SLOTS_MIN);
        checkpoint(&mut record_cache, |_| {});
        assert_eq!(record_cache.find(&key(SLOTS_MIN)), None);
    }
}
