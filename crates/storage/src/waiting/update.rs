//! Replaces the entries of old records and list rows by those of the new ones.
//!
//! An old entry may be stored under any grouping of its class, as an alarm if it is a scheduled start, or not yet. So it is looked
//! up, and counts stay exact. To build or regroup the index, a record is replaced by itself.

use std::collections::{BTreeMap, BTreeSet, btree_map};

use bytes::Bytes;
use longhaul_engine::InstanceKey;
use longhaul_engine::lists::{List, ListRow};
use longhaul_engine::tables::TableFault;
use longhaul_types::Timestamp;
use longhaul_waiting::{
    Alarm, AlarmChange, ClassChange, ClassEntry, ClassId, ClassKind, Definitions, Entry, Owner,
    Position, Report, RowClass,
};

use super::{damaged, reader};
use crate::keys::{self, Kind, waiting};
use crate::records;
use crate::rows::{RowBatch, RowsView};
use crate::tables::{ListChange, Record};

/// The lists whose rows have entries.
pub(crate) const LISTS: [List; 3] = [List::Activities, List::Timers, List::Scheduled];

/// The instances and entities whose entries a checkpoint derives.
pub(crate) type Changes<'a> = BTreeMap<InstanceKey, Changed<'a>>;

/// The parts of an instance or entity whose entries a checkpoint derives.
#[derive(Default)]
pub(crate) struct Changed<'a> {
    /// The new record if it has changed; `Some(None)` if it was removed.
    pub(crate) record: Option<Option<&'a Record>>,
    /// Whether the rows are known to have no record.
    pub(crate) is_new: bool,
    /// The record in the rows, if it is known without reading them.
    pub(crate) previous: Option<&'a Bytes>,
    pub(crate) lists: BTreeMap<List, &'a ListChange>,
    /// Whether the entries of the record are derived that have not changed, and the list rows for which that is done.
    pub(super) is_refreshed: bool,
    pub(super) refreshed_rows: BTreeSet<(List, u64)>,
}

/// A row of the index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Row {
    Alarm(Alarm),
    OfClass(ClassId, Position),
}

/// The classes that differ only in their grouping.
struct Groupings {
    stored: Vec<ClassId>,
    /// The one that gets new rows.
    wanted: ClassId,
}

/// The changes of the index in one checkpoint.
pub(super) struct Update<'a> {
    /// The rows before the checkpoint.
    view: &'a dyn RowsView,
    now: Timestamp,
    definitions: Option<&'a Definitions>,
    /// By the id of the class without a grouping.
    groupings: BTreeMap<ClassId, Groupings>,
    /// Each class of `groupings`, and the number of its rows before.
    classes: BTreeMap<ClassId, (ClassChange, u64)>,
    alarms: Vec<AlarmChange>,
    removed_alarms: u64,
    removed: Vec<Vec<u8>>,
    added: Vec<Vec<u8>>,
}

impl Row {
    fn key(&self) -> Vec<u8> {
        match self {
            Self::Alarm(alarm) => waiting::alarm(alarm),
            Self::OfClass(id, position) => waiting::row(*id, position),
        }
    }
}

impl<'a> Update<'a> {
    pub(super) fn new(
        view: &'a dyn RowsView,
        now: Timestamp,
        definitions: Option<&'a Definitions>,
    ) -> Self {
        Self {
            view,
            now,
            definitions,
            groupings: BTreeMap::new(),
            classes: BTreeMap::new(),
            alarms: Vec::new(),
            removed_alarms: 0,
            removed: Vec::new(),
            added: Vec::new(),
        }
    }

    /// Follows the changes of one instance or entity.
    pub(super) fn follow(
        &mut self,
        key: &InstanceKey,
        changed: &Changed<'_>,
    ) -> Result<(), TableFault> {
        let old = if changed.is_new {
            None
        } else if let Some(previous) = changed.previous {
            Some(Record::decode(key, previous.clone())?)
        } else {
            read_record(self.view, key)?
        };
        let new = changed.record.unwrap_or(old.as_ref()).map(Record::as_owner);
        let old = old.as_ref().map(Record::as_owner);
        let (mut stored, mut wanted) = (BTreeSet::new(), BTreeSet::new());
        if changed.record.is_some() || changed.is_refreshed {
            let entries = |of: Option<_>, other: Option<_>| {
                let other = other.filter(|_| !changed.is_refreshed);
                of.map_or_else(Vec::new, |it| Owner::entries(it, key, other))
            };
            for entry in entries(old, new) {
                stored.extend(self.find(&entry)?);
            }
            for entry in entries(new, old) {
                wanted.insert(self.row_for(entry)?);
            }
        }
        let view = self.view;
        let moves_activities = old
            .zip(new)
            .is_some_and(|(old, new)| old.moves_spilled_activities(new));
        for list in LISTS {
            let change = changed.lists.get(&list).copied();
            let mut follow_row = |number, row: ListRow| {
                if let Some(entry) = old.and_then(|it| it.spilled_entry(key, number, &row)) {
                    stored.extend(self.find(&entry)?);
                }
                let staying = new.filter(|_| change.is_none_or(|it| !it.hides(number)));
                if let Some(entry) = staying.and_then(|it| it.spilled_entry(key, number, &row)) {
                    wanted.insert(self.row_for(entry)?);
                }
                Ok(())
            };
            if change.is_some_and(ListChange::is_cleared)
                || (list == List::Activities && moves_activities)
            {
                visit_list(view, key, list, &mut follow_row)?;
            } else {
                let refreshed = changed.refreshed_rows.range((list, 0)..=(list, u64::MAX));
                let replaced = change.into_iter().flat_map(ListChange::replaced);
                for number in BTreeSet::from_iter(refreshed.map(|it| it.1).chain(replaced)) {
                    if let Some(record) = view.get(&keys::list::encode(key, list, number))? {
                        follow_row(number, records::decode_list_row(record).map_err(damaged)?)?;
                    }
                }
            }
            for (number, row) in change.into_iter().flat_map(ListChange::added) {
                if let Some(entry) = new.and_then(|it| it.spilled_entry(key, number, row)) {
                    wanted.insert(self.row_for(entry)?);
                }
            }
        }
        self.replace(stored, wanted);
        Ok(())
    }

    fn replace(&mut self, mut stored: BTreeSet<Row>, wanted: BTreeSet<Row>) {
        for row in wanted {
            let is_added = !stored.remove(&row);
            self.added.extend(is_added.then(|| row.key()));
            match row {
                Row::Alarm(alarm) => self.alarms.push(AlarmChange { alarm, is_added }),
                Row::OfClass(id, position) => {
                    let change = self.change_of(id);
                    change.rows += u64::from(is_added);
                    if change.class.kind != ClassKind::Open {
                        change.present.push(position);
                    }
                }
            }
        }
        for row in stored {
            self.removed.push(row.key());
            match row {
                Row::Alarm(_) => self.removed_alarms += 1,
                Row::OfClass(id, position) => {
                    let change = self.change_of(id);
                    change.rows = change.rows.saturating_sub(1);
                    if change.class.work_kind().is_some() {
                        change.removed.push(position);
                    }
                }
            }
        }
    }

    fn change_of(&mut self, id: ClassId) -> &mut ClassChange {
        &mut self
            .classes
            .get_mut(&id)
            .expect("the class of a row was read")
            .0
    }

    /// Returns the row as which an entry is stored, if it is.
    pub(super) fn find(&mut self, entry: &Entry<'_>) -> Result<Option<Row>, TableFault> {
        let candidates = match entry {
            Entry::Alarm(alarm) => vec![Row::Alarm(alarm.clone())],
            Entry::Class(entry) => {
                let stored = self.groupings_of(&entry.class)?.stored.clone();
                let rows = stored.into_iter().map(|id| self.row_in(id, entry));
                rows.chain(entry.start().map(Row::Alarm)).collect()
            }
        };
        for row in candidates {
            if self.view.get(&row.key())?.is_some() {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }

    /// Returns the row as which an entry has to be stored.
    fn row_for(&mut self, entry: Entry<'_>) -> Result<Row, TableFault> {
        Ok(match entry {
            Entry::Alarm(alarm) => Row::Alarm(alarm),
            Entry::Class(entry) => match entry.start().filter(|it| it.at > self.now) {
                Some(start) => Row::Alarm(start),
                None => {
                    let id = self.groupings_of(&entry.class)?.wanted;
                    self.row_in(id, &entry)
                }
            },
        })
    }

    fn row_in(&self, id: ClassId, entry: &ClassEntry<'_>) -> Row {
        let tenant_key = self.classes[&id].0.class.tenant_key.as_ref();
        Row::OfClass(id, entry.position(tenant_key))
    }

    /// Returns the groupings of a class without a tenant key. Reads them at the first call.
    fn groupings_of(&mut self, class: &RowClass) -> Result<&Groupings, TableFault> {
        let vacant = match self.groupings.entry(class.id()) {
            btree_map::Entry::Occupied(known) => return Ok(known.into_mut()),
            btree_map::Entry::Vacant(vacant) => vacant,
        };
        let stored = reader::groupings(self.view, *vacant.key())?;
        let tenant_key = match self.definitions {
            Some(definitions) => class.wanted_tenant_key(definitions),
            None => stored.first().and_then(|(it, _)| it.tenant_key.clone()),
        };
        let wanted = RowClass {
            tenant_key,
            ..class.clone()
        };
        let groupings = Groupings {
            stored: stored.iter().map(|(it, _)| it.id()).collect(),
            wanted: wanted.id(),
        };
        for (class, rows) in [(wanted, 0)].into_iter().chain(stored) {
            let change = ClassChange {
                class,
                rows,
                removed: Vec::new(),
                present: Vec::new(),
            };
            self.classes.insert(change.class.id(), (change, rows));
        }
        Ok(vacant.insert(groupings))
    }

    /// Adds the changes to a batch and to the number of alarms. The report lacks the state of the index.
    pub(super) fn finish(mut self, alarms: &mut u64, batch: &mut RowBatch) -> Report {
        let added_alarms = self.alarms.iter().filter(|it| it.is_added).count() as u64;
        *alarms = (*alarms + added_alarms).saturating_sub(self.removed_alarms);
        for (id, (change, rows_before)) in &self.classes {
            let key = waiting::class(Kind::Class, *id);
            match change.rows {
                rows if rows == *rows_before => {}
                0 => batch.delete(&key),
                rows => {
                    batch.put_with(&key, |out| records::put_class(&change.class, rows, out));
                }
            }
        }
        self.removed.sort_unstable();
        self.added.sort_unstable();
        self.removed.iter().for_each(|key| batch.delete(key));
        self.added.iter().for_each(|key| batch.put(key, &[]));
        let classes = self.classes.into_values().map(|(change, _)| change);
        Report {
            classes: classes
                .filter(|it| !it.removed.is_empty() || !it.present.is_empty())
                .collect(),
            alarms: self.alarms,
            ..Report::default()
        }
    }
}

/// Reads the record of an instance or entity.
pub(crate) fn read_record(
    view: &dyn RowsView,
    key: &InstanceKey,
) -> Result<Option<Record>, TableFault> {
    let record = view.get(&keys::instance::record(key))?;
    record.map(|it| Record::decode(key, it)).transpose()
}

/// Reads one row of a list.
pub(crate) fn read_list_row(
    view: &dyn RowsView,
    key: &InstanceKey,
    list: List,
    number: u64,
) -> Result<Option<ListRow>, TableFault> {
    let row = view.get(&keys::list::encode(key, list, number))?;
    row.map(records::decode_list_row)
        .transpose()
        .map_err(damaged)
}

/// Calls `visit` for each row of a list.
pub(crate) fn visit_list(
    view: &dyn RowsView,
    key: &InstanceKey,
    list: List,
    visit: &mut dyn FnMut(u64, ListRow) -> Result<(), TableFault>,
) -> Result<(), TableFault> {
    reader::visit_all(view, &keys::list::prefix(key, list), |key, value| {
        let (.., number) = keys::list::decode(key).map_err(damaged)?;
        let row = records::decode_list_row(Bytes::copy_from_slice(value));
        visit(number, row.map_err(damaged)?)
    })
    .map(drop)
}
