//! Counts the activities that have no result yet by name and version: those in the classes of the index of waiting work, corrected by
//! the unwritten changes. The count does not depend on the dispatcher, so it is exact even right after an election.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_engine::Instance;
use longhaul_engine::key::InstanceKey;
use longhaul_engine::lists::{List, ListRow};
use longhaul_engine::tables::TableFault;
use longhaul_types::{HubId, InstanceId};

use super::open::{OpenInstances, Versioned, versioned};
use crate::rows::RowsView;
use crate::tables::PartitionTables;
use crate::waiting::{read_list_row, visit_list};

/// The activities of a task hub that are queued or running. Their instances may have finished.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenActivities {
    /// Their numbers, by the name and version with which they select a worker.
    pub counts: BTreeMap<Versioned, u64>,
    /// Why activities may be missing.
    pub gap: Option<ActivityGap>,
}

/// A reason why a count of activities is incomplete. The last one that applies is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ActivityGap {
    /// There are more than [`OpenInstances::GROUPS_MAX`] names and versions.
    Cut,
    /// The index is not built yet.
    Unindexed,
}

/// The unwritten changes to the activities that have spilled from their records, which a query snapshot lacks.
#[derive(Debug, Default)]
pub struct SpilledChanges(BTreeMap<InstanceId, SpilledChange>);

#[derive(Debug, Default)]
struct SpilledChange {
    /// Whether all written rows were removed.
    is_cleared: bool,
    /// The changed activities by number; `None` for those that were removed.
    rows: BTreeMap<u64, Option<Versioned>>,
}

/// A count in progress.
pub(super) struct ActivityCounter<'a> {
    rows: &'a dyn RowsView,
    spilled: &'a SpilledChanges,
    /// Returns whether the activities of an orchestration with this name are counted.
    is_wanted: &'a dyn Fn(&str) -> bool,
    counts: BTreeMap<Versioned, i64>,
}

impl OpenActivities {
    /// Adds the activities of another partition.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.gap = self.gap.max(other.gap);
        for (key, count) in other.counts {
            if self.counts.len() < OpenInstances::GROUPS_MAX || self.counts.contains_key(&key) {
                *self.counts.entry(key).or_default() += count;
            } else {
                self.gap = self.gap.max(Some(ActivityGap::Cut));
            }
        }
        self
    }
}

impl PartitionTables {
    /// Returns the unwritten changes to the spilled activities of a task hub. Call it under the same lock as
    /// [`Self::query_snapshot`]. It copies no payloads.
    #[must_use]
    pub fn spilled_changes(&self, hub: HubId) -> SpilledChanges {
        let mut changes = BTreeMap::<_, SpilledChange>::new();
        for ((key, list), change) in self.lists.oldest_first() {
            if key.hub != hub || *list != List::Activities {
                continue;
            }
            let known = changes.entry(key.id.clone()).or_default();
            if change.is_cleared() {
                known.is_cleared = true;
                known.rows.clear();
            }
            known.rows.extend(change.replaced().map(|it| (it, None)));
            let added = change.added().map(|(number, row)| (number, key_of(row)));
            known.rows.extend(added);
        }
        SpilledChanges(changes)
    }
}

impl<'a> ActivityCounter<'a> {
    pub(super) fn new(
        rows: &'a dyn RowsView,
        spilled: &'a SpilledChanges,
        is_wanted: &'a dyn Fn(&str) -> bool,
    ) -> Self {
        Self {
            rows,
            spilled,
            is_wanted,
            counts: BTreeMap::new(),
        }
    }

    /// Changes the number of some activities that the orchestration `caller` has scheduled.
    pub(super) fn add(&mut self, caller: Option<&Arc<str>>, key: Versioned, change: i64) {
        if caller.is_some_and(|it| (self.is_wanted)(it)) {
            *self.counts.entry(key).or_default() += change;
        }
    }

    /// Replaces the activities of an instance's written record, which the index has, by those of its new record.
    pub(super) fn replace(
        &mut self,
        key: &InstanceKey,
        old: Option<&Instance>,
        new: Option<&Instance>,
    ) -> Result<(), TableFault> {
        let (old_name, new_name) = (old.map(|it| &it.name), new.map(|it| &it.name));
        for (instance, change) in [(old, -1), (new, 1)] {
            for activity in instance.iter().flat_map(|it| it.activities.inline.values()) {
                let activity = versioned(&activity.name, activity.version.as_ref());
                self.add(instance.map(|it| &it.name), activity, change);
            }
        }
        let (rows, unchanged) = (self.rows, SpilledChange::default());
        let change = self.spilled.0.get(&key.id).unwrap_or(&unchanged);
        for activity in change.rows.values().flatten() {
            self.add(new_name, activity.clone(), 1);
        }
        if old.is_none_or(|it| it.activities.spilled == 0) {
            return Ok(());
        }
        if !change.is_cleared && old_name == new_name {
            for number in change.rows.keys() {
                let row = read_list_row(rows, key, List::Activities, *number)?;
                if let Some(activity) = row.as_ref().and_then(key_of) {
                    self.add(old_name, activity, -1);
                }
            }
            return Ok(());
        }
        visit_list(rows, key, List::Activities, &mut |number, row| {
            if let Some(activity) = key_of(&row) {
                if !change.is_cleared && !change.rows.contains_key(&number) {
                    self.add(new_name, activity.clone(), 1);
                }
                self.add(old_name, activity, -1);
            }
            Ok(())
        })
    }

    /// Returns the result. If the index is still being built, it may lack activities that were subtracted.
    pub(super) fn finish(self, gap: Option<ActivityGap>) -> OpenActivities {
        let counts = self.counts.into_iter().filter(|(_, count)| *count > 0);
        let counts = counts
            .map(|(key, count)| (key, count.unsigned_abs()))
            .collect();
        OpenActivities::default().and(OpenActivities { counts, gap })
    }
}

fn key_of(row: &ListRow) -> Option<Versioned> {
    let ListRow::Activity(activity) = row else {
        return None;
    };
    Some(versioned(&activity.name, activity.version.as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_reports_its_own_gap_or_that_of_a_part() {
        let named = |name: usize| OpenActivities {
            counts: [((name.to_string().into(), None), 2)].into(),
            gap: None,
        };
        let all = (0..OpenInstances::GROUPS_MAX).chain([0]).map(named);
        let full = all.fold(OpenActivities::default(), OpenActivities::and);
        assert_eq!((full.counts[&("0".into(), None)], full.gap), (4, None));
        let cut = full.and(named(OpenInstances::GROUPS_MAX));
        assert_eq!(
            (cut.counts.len(), cut.gap),
            (OpenInstances::GROUPS_MAX, Some(ActivityGap::Cut))
        );
        let unindexed = OpenActivities {
            gap: Some(ActivityGap::Unindexed),
            ..OpenActivities::default()
        };
        assert_eq!(cut.and(unindexed).gap, Some(ActivityGap::Unindexed));
    }
}
