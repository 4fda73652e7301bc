//! The tables' part in the [index of waiting work](crate::waiting): its inputs, and the work that it does not have yet.

use std::collections::BTreeSet;
use std::sync::Arc;

use longhaul_engine::InstanceKey;
use longhaul_engine::lists::List;
use longhaul_engine::tables::TableFault;
use longhaul_types::Timestamp;
use longhaul_waiting::{AlarmKind, Definitions, Entry, Index, IndexState};

use super::PartitionTables;
use super::cache::FrozenRecord;
use super::lists::ListChanges;
use super::record::{Derived, Record};
use crate::waiting::{Changes, LISTS, StoredIndex, read_record};

/// Work of an instance or entity that may be missing in the index. The record decides whether it exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unindexed {
    /// A work item, by its number in [`longhaul_waiting::ItemId`].
    Item(u64),
    /// An alarm, by its kind and its [number](longhaul_waiting::Alarm::number).
    Alarm(AlarmKind, u64),
}

impl PartitionTables {
    /// Returns the index of waiting work and its state as of the last completed checkpoint; `None` if the rows have none.
    #[must_use]
    pub fn index(&self) -> Option<(Arc<dyn Index>, IndexState)> {
        let state = self.indexer.state()?;
        Some((Arc::new(StoredIndex(Arc::clone(&self.rows))), state))
    }

    /// Sets the real time and the task queues by which the next checkpoint updates the index. `None` says that the task queues are
    /// unknown. Returns whether that checkpoint has something to do even without changed records. Does nothing while a checkpoint is
    /// being written.
    pub fn prepare_index(&mut self, now: Timestamp, definitions: Option<Arc<Definitions>>) -> bool {
        if self.checkpointing {
            return false;
        }
        self.indexer.prepare(now, definitions);
        self.has_upkeep()
    }

    /// Sets for how many unchanged rows a checkpoint builds or regroups each index.
    pub fn limit_index_upkeep(&mut self, rows: usize) {
        self.index_slice = rows.max(1);
    }

    /// Returns the instances and entities with changes that no completed checkpoint has.
    pub fn unwritten_keys(&mut self) -> BTreeSet<InstanceKey> {
        let slot_ids = self.record_cache.unwritten().to_vec();
        let records = slot_ids.into_iter().map(|it| self.record_cache.key(it));
        let lists = self
            .lists
            .changed()
            .filter(|(_, list)| LISTS.contains(list));
        records.chain(lists.map(|(key, _)| key)).cloned().collect()
    }

    /// Returns the work that these changes have given an instance or entity. Work that a checkpoint has written meanwhile is left out:
    /// no later one would report it, so it would stay in the leader's memory.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn unindexed(&mut self, key: &InstanceKey) -> Result<Vec<Unindexed>, TableFault> {
        let Some(new) = self.record(key)?.filter(|it| it.is_active()).cloned() else {
            return Ok(Vec::new());
        };
        let entries = if self.record_cache.is_unwritten(key) {
            let old = read_record(&*self.rows.view()?, key)?;
            new.as_owner()
                .entries(key, old.as_ref().map(Record::as_owner))
        } else {
            Vec::new()
        };
        let mut all = BTreeSet::from_iter(entries.into_iter().filter_map(|entry| {
            match entry {
                Entry::Alarm(alarm) => Some(Unindexed::Alarm(alarm.kind, alarm.number)),
                Entry::Class(entry) => entry
                    .class
                    .work_kind()
                    .map(|_| Unindexed::Item(entry.number)),
            }
        }));
        for list in LISTS {
            all.extend(self.lists.added(key, list).map(|number| match list {
                List::Timers => Unindexed::Alarm(AlarmKind::Fire, number),
                List::Scheduled => Unindexed::Alarm(AlarmKind::Release, number),
                _ => Unindexed::Item(number),
            }));
        }
        Ok(Vec::from_iter(all))
    }
}

/// Returns the frozen changes that may change the index.
pub(super) fn changes<'a>(records: &'a [FrozenRecord], lists: &'a ListChanges) -> Changes<'a> {
    let mut changes = Changes::new();
    for ((key, list), change) in lists.iter().filter(|((_, list), _)| LISTS.contains(list)) {
        changes
            .entry(key.clone())
            .or_default()
            .lists
            .insert(*list, change);
    }
    for frozen in records {
        let mut versions = frozen.before.into_iter().chain(frozen.after);
        if versions.any(Derived::is_active) || changes.contains_key(&frozen.key) {
            let changed = changes.entry(frozen.key.clone()).or_default();
            changed.record = Some(frozen.record.as_ref());
            changed.is_new = frozen.before.is_none();
            changed.previous = frozen.previous.as_ref();
        }
    }
    changes
}
