//! The reasons for attention that the records of instances show: a suspension, a step that keeps failing, an ignored event,
//! a cancellation, a wait for an entity.
//!
//! A commit only glances at the last turns. If they suggest a problem, it marks the instance, and its history is examined later.
//! Instances for which there is no room are skipped. Their symptoms are read when they are asked for, or when there is room again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use bytes::Bytes;
use longhaul_dispatch::Thresholds;
use longhaul_engine::attention::{Flag, Reason};
use longhaul_engine::cancel::Phase;
use longhaul_engine::history::progress::{Progress, may_need_attention};
use longhaul_engine::history::retries::RUNS_MAX;
use longhaul_engine::{Dialect, Instance, InstanceKey, ReadBudget, TableFault, Tables};
use longhaul_waiting::{is_suspended, shows_symptoms};

use super::entity_waits::EntityWaits;

/// Bytes of history that are examined at a time, and the least that one instance counts for.
const PAGE_BYTES: usize = 256 << 10;
const INSTANCE_BYTES_MIN: usize = 2 << 10;

/// Estimated sizes of a flag or mark, and of the waits of an instance for entities, in bytes.
const FLAG_BYTES: usize = 160;
const ENTITY_WAIT_BYTES: usize = 600;

/// The flags that follow from records, including those that are not raised yet.
#[derive(Debug, Default)]
pub(crate) struct Symptoms {
    flags: BTreeMap<InstanceKey, Flag>,
    pub(super) entity_waits: EntityWaits,
    /// Instances whose histories have to be examined.
    marked: BTreeSet<InstanceKey>,
    /// The last one that was examined in this round. Instances that are marked again wait for the next round.
    examined: Option<InstanceKey>,
    /// `None` for no limit.
    bytes_max: Option<usize>,
    has_skipped: bool,
}

impl Symptoms {
    pub(super) fn get(&self, key: &InstanceKey) -> Option<&Flag> {
        self.flags.get(key)
    }

    /// Returns their estimated size in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        (self.flags.len() + self.marked.len()) * FLAG_BYTES
            + self.entity_waits.len() * ENTITY_WAIT_BYTES
    }

    /// Skips further instances above this size. The index of waiting work must have their marks.
    pub(crate) fn limit(&mut self, bytes_max: usize) {
        self.bytes_max = Some(bytes_max);
    }

    /// Returns whether instances may be read from the index. That leaves room for those that commits mark meanwhile.
    pub(crate) fn has_spare_room(&self) -> bool {
        self.bytes_max
            .is_none_or(|max| self.memory_bytes() <= max - max / 4)
    }

    pub(crate) fn has_skipped(&self) -> bool {
        self.has_skipped
    }

    /// Returns whether instances were skipped for which there is room now. The caller has to follow all marked instances again.
    pub(crate) fn take_skipped(&mut self) -> bool {
        self.has_spare_room() && std::mem::take(&mut self.has_skipped)
    }

    fn knows(&self, key: &InstanceKey) -> bool {
        self.flags.contains_key(key) || self.entity_waits.contains(key) || self.marked.contains(key)
    }

    /// Examines those of some instances that may have been skipped, regardless of the limit. Returns them for [`Symptoms::forget`].
    pub(super) fn add_skipped(
        &mut self,
        tables: &mut dyn Tables,
        keys: &[InstanceKey],
        thresholds: Thresholds,
    ) -> Result<Vec<InstanceKey>, TableFault> {
        let added = Vec::from_iter(keys.iter().filter(|it| !self.knows(it)).cloned());
        let bytes_max = self.bytes_max.take();
        for key in &added {
            self.follow(key, tables.instance(key)?);
        }
        self.bytes_max = bytes_max;
        for key in keys {
            if self.marked.remove(key) {
                self.examine(tables, key, thresholds)?;
            }
        }
        Ok(added)
    }

    pub(super) fn forget(&mut self, key: &InstanceKey) {
        self.flags.remove(key);
        self.entity_waits.set(key, BTreeMap::new());
        self.marked.remove(key);
    }

    /// Returns the instances with a flag after a key, in order.
    pub(super) fn after(&self, key: Option<&InstanceKey>) -> impl Iterator<Item = &InstanceKey> {
        self.flags
            .range::<InstanceKey, _>((key.map_or(Unbounded, Excluded), Unbounded))
            .map(|(key, _)| key)
    }

    /// Follows a committed turn or a change of status, or reads an instance for a new leader. Reads no history from storage.
    pub(crate) fn follow(&mut self, key: &InstanceKey, instance: Option<&Instance>) {
        let Some(instance) = instance.filter(|it| !it.status.is_terminal()) else {
            return self.forget(key);
        };
        if self.bytes_max.is_some_and(|max| self.memory_bytes() >= max) && !self.knows(key) {
            self.has_skipped |= shows_symptoms(instance);
            return;
        }
        if is_suspended(instance) {
            let flag = Flag {
                reason: Reason::Suspended,
                since: instance.updated_at,
                name: instance.name.clone(),
            };
            return self.set(key, Some(flag));
        }
        let known = self.flags.get(key).map(|flag| flag.reason);
        // A step that keeps failing stays flagged from turn to turn, until the history shows otherwise.
        if known.is_some_and(|it| it != Reason::Retrying) {
            self.flags.remove(key);
        }
        let is_known = known.is_some() || self.entity_waits.contains(key);
        if is_known || shows_symptoms(instance) {
            self.marked.insert(key.clone());
        }
    }

    pub(super) fn are_examined(&self) -> bool {
        self.marked.is_empty()
    }

    pub(crate) fn begin_round(&mut self) {
        self.examined = None;
    }

    /// Examines the next marked histories. Returns false at the end of a round.
    pub(crate) fn examine_page(
        &mut self,
        tables: &mut dyn Tables,
        thresholds: Thresholds,
    ) -> Result<bool, TableFault> {
        let (mut bytes, budget) = (0, ReadBudget::begin(tables));
        if self.next_marked().is_none() {
            self.begin_round();
        }
        while bytes < PAGE_BYTES && !budget.is_spent(tables) {
            self.examined = self.next_marked();
            let Some(key) = self.examined.clone() else {
                return Ok(false);
            };
            self.marked.remove(&key);
            bytes += self
                .examine(tables, &key, thresholds)?
                .max(INSTANCE_BYTES_MIN);
        }
        Ok(self.next_marked().is_some())
    }

    fn next_marked(&self) -> Option<InstanceKey> {
        let range = (
            self.examined.as_ref().map_or(Unbounded, Excluded),
            Unbounded,
        );
        self.marked.range::<InstanceKey, _>(range).next().cloned()
    }

    /// Sets the flag of an instance from its history. Returns the number of bytes that it has read.
    fn examine(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        thresholds: Thresholds,
    ) -> Result<usize, TableFault> {
        let Some(instance) = tables.instance(key)?.filter(|it| !is_suspended(it)) else {
            return Ok(0);
        };
        // This dialect gets the results of entities as external events.
        let has_own_events = instance.dialect != Dialect::ClassicFramework;
        let canceled = cancellation_flag(instance);
        let is_idle = instance.activities.is_empty() && instance.children.is_empty();
        let (rows, sealed) = (instance.history_rows().clone(), instance.history.sealed);
        let mut runs = instance.history.tail.clone();
        let is_known = self.flags.contains_key(key) || self.entity_waits.contains(key);
        for number in (sealed.saturating_sub(RUNS_MAX)..sealed).rev() {
            match tables.history(key, &rows, number) {
                Ok(run) => runs.insert(0, run),
                Err(fault) => return tables.pass_over(key, fault).map(|()| 0),
            }
            if number + 1 == sealed && !is_known && !may_need_attention(&runs) {
                break;
            }
        }
        let bytes = runs.iter().map(Bytes::len).sum();
        let progress = Progress::of(runs);
        self.entity_waits.set(key, progress.awaited_entities);
        let retrying = progress.retries.into_iter().filter_map(|(step, _)| {
            let since = *step
                .failures
                .get(thresholds.attempts.saturating_sub(1) as usize)?;
            Some(Flag {
                reason: Reason::Retrying,
                since,
                name: step.call.name,
            })
        });
        let ignored = progress
            .ignored_event
            .filter(|_| has_own_events && is_idle && canceled.is_none());
        let ignored = ignored.map(|(name, since)| Flag {
            reason: Reason::IgnoredEvent,
            since,
            name,
        });
        self.set(key, retrying.chain(ignored).chain(canceled).min());
        Ok(bytes)
    }

    /// Replaces the flag of an instance. A problem that goes on keeps its time.
    fn set(&mut self, key: &InstanceKey, flag: Option<Flag>) {
        let Some(flag) = flag else {
            self.flags.remove(key);
            return;
        };
        if self
            .flags
            .get(key)
            .is_none_or(|it| (it.reason, &it.name) != (flag.reason, &flag.name))
        {
            self.flags.insert(key.clone(), flag);
        }
    }
}

/// Returns the flag of a canceled instance that has not finished.
fn cancellation_flag(instance: &Instance) -> Option<Flag> {
    let cancellation = instance.cancellation.as_deref();
    let cancellation = cancellation.filter(|_| !instance.status.is_terminal())?;
    Some(Flag {
        reason: match cancellation.phase {
            Phase::Ignored => Reason::CancelIgnored,
            Phase::Deferred => Reason::CancelDeferred,
            _ => Reason::CancelOverdue,
        },
        since: cancellation.requested_at,
        name: instance.name.clone(),
    })
}
