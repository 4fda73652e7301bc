//! Counts the instances that have not ended by task hub and name, in memory only.
//!
//! The counts begin with those in the index of waiting work, and follow all changes from then on. Without an index, a new leader reads
//! all active instances in the order of their keys. Each instance is then counted when this walk passes it, and changes are followed
//! for the keys that it has passed.

use std::sync::Arc;

use foldhash::HashMap;
use longhaul_engine::key::InstanceKey;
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
    /// Their name; `None` for instances that a new leader has not read yet, and for names beyond the first 1,000.
    pub name: Option<Arc<str>>,
    /// Their number.
    pub count: u64,
}

/// The number of instances that have not ended, by task hub and name.
#[derive(Default)]
pub(super) struct RunningNames {
    walked: Walked,
    hubs: HashMap<HubId, Names>,
}

/// The keys whose instances are counted.
#[derive(Default)]
enum Walked {
    #[default]
    Nothing,
    Through(InstanceKey),
    All,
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
    pub(super) fn name_of(&self, key: &InstanceKey, record: Option<&Record>) -> Option<Arc<str>> {
        let instance = record?.as_instance()?;
        (!instance.status.is_terminal() && self.covers(key)).then(|| instance.name.clone())
    }

    /// Returns whether the walk has passed a key.
    pub(super) fn covers(&self, key: &InstanceKey) -> bool {
        match &self.walked {
            Walked::Nothing => false,
            Walked::Through(last) => key <= last,
            Walked::All => true,
        }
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
        if !is_complete || matches!(self.counters.names.walked, Walked::All) {
            return Ok(());
        }
        self.counters.end_change(&self.residents);
        let view = self.rows.view()?;
        let mut names = RunningNames {
            walked: Walked::All,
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
        for place in self.residents.unwritten().to_vec() {
            let (key, record) = self.residents.change(place);
            let before = names.name_of(key, read_record(&*view, key)?.as_ref());
            names.replace(key.hub, before, names.name_of(key, record));
        }
        self.counters.names = names;
        Ok(())
    }

    /// Counts the instances of a page of active keys that follows `after`, if the page continues the walk. Its caller has just
    /// read the same records.
    ///
    /// # Errors
    /// [`TableFault`] if a record cannot be read.
    pub fn count_running(
        &mut self,
        after: Option<&InstanceKey>,
        page: &[InstanceKey],
        is_last: bool,
    ) -> Result<(), TableFault> {
        let names = &self.counters.names;
        if matches!(names.walked, Walked::All) || after.is_some_and(|key| !names.covers(key)) {
            return Ok(());
        }
        self.counters.end_change(&self.residents);
        for key in page {
            if self.counters.names.covers(key) {
                continue;
            }
            let place = match key.id.is_entity() {
                true => None,
                false => self.locate(key)?,
            };
            let names = &mut self.counters.names;
            names.walked = Walked::Through(key.clone());
            let name = names.name_of(key, place.and_then(|place| self.residents.get(place)));
            names.replace(key.hub, None, name);
        }
        if is_last {
            self.counters.names.walked = Walked::All;
        }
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
        assert_eq!(names.counts["0"], 1, "it has kept its place");
        for name in ["0", "late", "late"] {
            names.remove(name);
        }
        assert_eq!((names.others, names.counts.len()), (0, NAMES_MAX - 1));
        names.add("late".into(), 1);
        assert_eq!(names.counts["late"], 1);
    }
}
