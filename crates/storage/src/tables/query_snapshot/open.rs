//! Counts the instances that have not ended by name and version: those in the classes of the index of waiting work, corrected by the
//! unwritten changes. The cost depends on the numbers of classes and of changes, and not on that of the instances.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::HashMap;
use longhaul_engine::Instance;
use longhaul_engine::key::InstanceKey;
use longhaul_engine::tables::TableFault;
use longhaul_types::{HubId, InstanceId, Timestamp, WorkKind};
use longhaul_waiting::ClassKind;

use super::activities::{ActivityCounter, ActivityGap, OpenActivities, SpilledChanges};
use super::{QuerySnapshot, Record};
use crate::keys;
use crate::waiting::{classes_of_hub, find_row, read_record, read_state};

/// The name and the version of an orchestration or activity. A version is never empty.
pub(super) type Versioned = (Arc<str>, Option<Arc<str>>);

/// The instances of a task hub that have not ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenInstances {
    /// By name and version.
    pub groups: BTreeMap<Versioned, OpenGroup>,
    /// Whether instances may be missing, because the index is not built yet.
    pub is_unindexed: bool,
    /// Whether instances may be missing, because there are more than [`OpenInstances::GROUPS_MAX`] groups.
    pub is_cut: bool,
    /// The queued and running activities, including those of instances that have ended.
    pub activities: OpenActivities,
}

/// The open instances with one name and version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenGroup {
    /// Their number.
    pub count: u64,
    /// When the oldest was created.
    pub oldest: Timestamp,
}

impl OpenInstances {
    /// Maximum number of groups, because clients choose names and versions.
    pub const GROUPS_MAX: usize = 1_000;

    /// Adds the instances of another partition.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.is_unindexed |= other.is_unindexed;
        self.is_cut |= other.is_cut;
        self.activities = self.activities.and(other.activities);
        for (key, group) in other.groups {
            self.add(key, group);
        }
        self
    }

    fn has_room_for(&self, key: &Versioned) -> bool {
        self.groups.len() < Self::GROUPS_MAX || self.groups.contains_key(key)
    }

    fn add(&mut self, key: Versioned, more: OpenGroup) {
        if !self.has_room_for(&key) {
            self.is_cut = true;
            return;
        }
        let group = self
            .groups
            .entry(key)
            .or_insert(OpenGroup { count: 0, ..more });
        group.count += more.count;
        group.oldest = group.oldest.min(more.oldest);
    }
}

impl QuerySnapshot {
    /// Counts the open instances and activities of a task hub. With a name, it counts the instances of that orchestration and the
    /// activities that they have scheduled. The name's case is ignored, as in the filters of workers.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn count_open(
        &self,
        hub: HubId,
        name: Option<&str>,
        spilled: &SpilledChanges,
    ) -> Result<OpenInstances, TableFault> {
        let name = name.map(str::to_lowercase);
        let is_wanted = |other: &str| name.as_ref().is_none_or(|it| *it == other.to_lowercase());
        let (rows, changes) = (&*self.rows, self.changed_instances(hub));
        let index = read_state(rows.get(keys::waiting::STATE)?)?;
        let mut open = OpenInstances {
            is_unindexed: index.is_none_or(|it| it.unbuilt_from.is_some()),
            ..OpenInstances::default()
        };
        let mut activities = ActivityCounter::new(rows, spilled, &is_wanted);
        for (class, count) in classes_of_hub(rows, hub)? {
            if class.kind == ClassKind::Work(WorkKind::Activity) {
                let key = versioned(&class.name, class.version.as_ref());
                activities.add(class.caller.as_ref(), key, count.cast_signed());
            }
            if class.kind != ClassKind::Open || !is_wanted(&class.name) {
                continue;
            }
            let key = versioned(&class.name, class.version.as_ref());
            let unchanged = match open.has_room_for(&key) {
                true => find_row(rows, class.id(), |it| !changes.contains_key(&it.id))?,
                false => None,
            };
            let oldest = unchanged.map_or(Timestamp::MAX, |it| it.since);
            open.add(key, OpenGroup { count, oldest });
        }
        for (&id, &new) in &changes {
            let key = InstanceKey::new(hub, id.clone());
            let old = read_record(rows, &key)?;
            let old = old.as_ref().and_then(Record::as_instance);
            activities.replace(&key, old, new)?;
            if let Some(old) = old.filter(|it| !it.status.is_terminal())
                && let Some(group) = open
                    .groups
                    .get_mut(&versioned(&old.name, old.version.as_ref()))
            {
                // An index that is being built may lack the instance.
                group.count = group.count.saturating_sub(1);
            }
        }
        open.activities = activities.finish(open.is_unindexed.then_some(ActivityGap::Unindexed));
        open.groups.retain(|_, group| group.count > 0);
        for new in changes
            .into_values()
            .flatten()
            .filter(|it| !it.status.is_terminal() && is_wanted(&it.name))
        {
            let (count, oldest) = (1, new.created_at);
            open.add(
                versioned(&new.name, new.version.as_ref()),
                OpenGroup { count, oldest },
            );
        }
        Ok(open)
    }

    /// Returns the instances with unwritten changes, each with its record unless that was removed.
    fn changed_instances(&self, hub: HubId) -> HashMap<&InstanceId, Option<&Instance>> {
        // The newer layer comes last, so its records replace those of the older one.
        let changes = self.layers().iter().flat_map(|it| it.records.values());
        let instances = changes.filter(|(key, _)| key.hub == hub && !key.id.is_entity());
        instances
            .map(|(key, record)| (&key.id, record.as_ref().and_then(Record::as_instance)))
            .collect()
    }
}

pub(super) fn versioned(name: &Arc<str>, version: Option<&Arc<str>>) -> Versioned {
    (
        Arc::clone(name),
        version.filter(|it| !it.is_empty()).cloned(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_says_that_it_lacks_groups_or_that_a_part_did() {
        let group = OpenGroup {
            count: 1,
            oldest: Timestamp::EPOCH,
        };
        let named = |name: usize| OpenInstances {
            groups: [((name.to_string().into(), None), group)].into(),
            is_unindexed: name == 7,
            ..OpenInstances::default()
        };
        let all = (0..OpenInstances::GROUPS_MAX).chain([0]).map(named);
        let full = all.fold(OpenInstances::default(), OpenInstances::and);
        assert!(full.is_unindexed && !full.is_cut);
        assert_eq!(full.groups[&("0".into(), None)].count, 2);
        let cut = full.and(named(OpenInstances::GROUPS_MAX));
        assert_eq!(cut.groups.len(), OpenInstances::GROUPS_MAX);
        assert!(OpenInstances::default().and(cut).is_cut);
    }
}
