//! Counts the instances that have not ended by task hub and name, in memory only.
//!
//! The counts begin with those in the index of waiting work, and follow all changes from then on.

use std::sync::Arc;

use foldhash::HashMap;
use longhaul_engine::tables::TableFault;
use longhaul_types::HubId;
use longhaul_waiting::{ClassId, ClassKind};

use super::PartitionTables;
use super::record::Record;
use crate::waiting::{classes, read_record};

/// Maximum number of names that are counted in a task hub, because clients choose the names.
const NAMES_MAX: usize = 1_000;

/// A number of instances that have not ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Running {
    /// Their task hub.
    pub hub: HubId,
    /// Their name; `None` while the index of waiting work is being built, and for names beyond the first 1,000.
    pub name: Option<Arc<str>>,
    /// Their number.
    pub count: u64,
}

/// The number of instances that have not ended, by task hub and name.
#[derive(Default)]
pub(super) struct RunningNames {
    /// Whether the counts were taken from the index. Nothing is counted before that.
    is_counting: bool,
    hubs: HashMap<HubId, Names>,
}

#[derive(Default)]
struct Names {
    counts: HashMap<Arc<str>, u64>,
    /// Number of instances whose names are not in `counts`. While there are any, no name enters or leaves `counts`, because an
    /// instance must be subtracted where it was added.
    others: u64,
}

impl RunningNames {
    /// Returns the name under which a record is counted; `None` if it is not counted.
    pub(super) fn name_of(&self, record: Option<&Record>) -> Option<Arc<str>> {
        let instance = record?.as_instance()?;
        (!instance.status.is_terminal() && self.is_counting).then(|| instance.name.clone())
    }

    pub(super) fn is_counting(&self) -> bool {
        self.is_counting
    }

    /// Counts an instance under another name than before. Both are results of [`RunningNames::name_of`].
    pub(super) fn replace(
        &mut self,
        hub: HubId,
        before: Option<Arc<str>>,
        after: Option<Arc<str>>,
    ) {
        if before == after {
            return;
        }
        let names = self.hubs.entry(hub).or_default();
        if let Some(name) = before {
            names.remove(&name);
        }
        if let Some(name) = after {
            names.add(name, 1);
        }
    }
}

impl Names {
    fn add(&mut self, name: Arc<str>, instances: u64) {
        if let Some(count) = self.counts.get_mut(&name) {
            *count += instances;
        } else if self.others == 0 && self.counts.len() < NAMES_MAX {
            self.counts.insert(name, instances);
        } else {
            self.others += instances;
        }
    }

    fn remove(&mut self, name: &str) {
        match self.counts.get_mut(name) {
            Some(1) if self.others == 0 => drop(self.counts.remove(name)),
            Some(count) => *count = count.saturating_sub(1),
            None => {
                debug_assert!(self.others > 0, "the instance was counted");
                self.others = self.others.saturating_sub(1);
                if self.others == 0 {
                    self.counts.retain(|_, count| *count > 0);
                }
            }
        }
    }
}

impl PartitionTables {
    /// Returns the number of instances that have not ended, by task hub and name, in no particular order. Reads no records.
    pub fn running(&mut self) -> Vec<Running> {
        let totals = Vec::from_iter(self.counts().not_ended());
        let hubs = &mut self.counters.names.hubs;
        hubs.retain(|_, names| !names.counts.is_empty());
        let mut running = Vec::new();
        for (hub, mut rest) in totals {
            for (name, count) in hubs.get(&hub).into_iter().flat_map(|it| &it.counts) {
                rest = rest.saturating_sub(*count);
                running.push(Running {
                    hub,
                    name: Some(name.clone()),
                    count: *count,
                });
            }
            running.push(Running {
                hub,
                name: None,
                count: rest,
            });
        }
        running.retain(|it| it.count > 0);
        running
    }

    /// Takes the counts from the index of waiting work, if that is complete and they are not. Reads the old rows of changed records.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn count_running_by_index(&mut self) -> Result<(), TableFault> {
        let is_complete = self.indexer.state().is_some_and(|it| it.is_complete);
        if !is_complete || self.counters.names.is_counting {
            return Ok(());
        }
        self.counters.end_change(&self.record_cache);
        let view = self.rows.view()?;
        let mut names = RunningNames {
            is_counting: true,
            hubs: HashMap::default(),
        };
        for (class, rows) in classes(&*view, ClassId::FIRST, usize::MAX)? {
            if class.kind == ClassKind::Open {
                names
                    .hubs
                    .entry(class.hub)
                    .or_default()
                    .add(class.name, rows);
            }
        }
        for slot_id in self.record_cache.unwritten().to_vec() {
            let (key, record) = self.record_cache.change(slot_id);
            let before = names.name_of(read_record(&*view, key)?.as_ref());
            names.replace(key.hub, before, names.name_of(record));
        }
        self.counters.names = names;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_beyond_the_limit_are_subtracted_where_they_were_added() {
        let mut names = Names::default();
        (0..NAMES_MAX).for_each(|number| names.add(number.to_string().into(), 1));
        names.add("late".into(), 1);
        names.remove("0");
        names.add("late".into(), 1);
        assert_eq!((names.others, names.counts.get("late")), (2, None));
        names.add("0".into(), 1);
        assert_eq!(names.counts["0"], 1, "it has kept its slot");
        for name in ["0", "late", "late"] {
            names.remove(name);
        }
        assert_eq!((names.others, names.counts.len()), (0, NAMES_MAX - 1));
        names.add("late".into(), 1);
        assert_eq!(names.counts["late"], 1);
    }
}
