//! Rows of lists. Only changes that are not written yet are kept in memory.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::key::InstanceKey;
use longhaul_engine::lists::{List, ListRow};
use longhaul_engine::tables::TableFault;

use crate::fault::fault;
use crate::rows::{RowBatch, Rows};
use crate::{keys, records};

/// The changes of one generation.
pub(super) type ListChanges = BTreeMap<(InstanceKey, List), ListChange>;

/// The changes of one list.
#[derive(Default)]
pub(crate) struct ListChange {
    /// Whether all earlier rows were removed.
    is_cleared: bool,
    rows: BTreeMap<u64, Change>,
}

enum Change {
    /// There is no earlier row with its number. So if it is removed before the checkpoint, nothing is written.
    Added(ListRow),
    Replaced(ListRow),
    Removed,
}

#[derive(Default)]
pub(super) struct Lists {
    current: ListChanges,
    frozen: Arc<ListChanges>,
    /// The bytes that were read from rows.
    pub(super) read_bytes: u64,
}

impl Change {
    fn row(&self) -> Option<&ListRow> {
        match self {
            Self::Added(row) | Self::Replaced(row) => Some(row),
            Self::Removed => None,
        }
    }
}

impl ListChange {
    pub(crate) fn is_cleared(&self) -> bool {
        self.is_cleared
    }

    /// Returns the numbers of the earlier rows that were replaced or removed singly.
    pub(crate) fn replaced(&self) -> impl Iterator<Item = u64> {
        let rows = self.rows.iter();
        rows.filter_map(|(number, it)| (!matches!(it, Change::Added(_))).then_some(*number))
    }

    /// Returns the new rows with their numbers.
    pub(crate) fn added(&self) -> impl Iterator<Item = (u64, &ListRow)> {
        let rows = self.rows.iter();
        rows.filter_map(|(number, change)| Some((*number, change.row()?)))
    }

    /// Returns whether an earlier row with this number no longer counts.
    pub(crate) fn hides(&self, number: u64) -> bool {
        self.is_cleared || self.rows.contains_key(&number)
    }
}

impl Lists {
    pub(super) fn add(&mut self, key: &InstanceKey, list: List, number: u64, row: ListRow) {
        match self.changes(key, list).rows.entry(number) {
            Entry::Vacant(entry) => drop(entry.insert(Change::Added(row))),
            Entry::Occupied(mut removed) => drop(removed.insert(Change::Replaced(row))),
        }
    }

    pub(super) fn remove(&mut self, key: &InstanceKey, list: List, number: u64) {
        let rows = &mut self.changes(key, list).rows;
        if let Some(Change::Added(_)) = rows.insert(number, Change::Removed) {
            rows.remove(&number);
        }
    }

    pub(super) fn clear(&mut self, key: &InstanceKey, list: List) {
        *self.changes(key, list) = ListChange {
            is_cleared: true,
            rows: BTreeMap::new(),
        };
    }

    fn changes(&mut self, key: &InstanceKey, list: List) -> &mut ListChange {
        self.current.entry((key.clone(), list)).or_default()
    }

    /// Returns the unwritten changes of a list, the newest first.
    fn layers(
        &self,
        key: &InstanceKey,
        list: List,
    ) -> impl Iterator<Item = &ListChange> + Clone + use<'_> {
        let name = (key.clone(), list);
        [self.current.get(&name), self.frozen.get(&name)]
            .into_iter()
            .flatten()
    }

    pub(super) fn get(
        &mut self,
        rows: &dyn Rows,
        key: &InstanceKey,
        list: List,
        number: u64,
    ) -> Result<Option<ListRow>, TableFault> {
        if let Some(layer) = self.layers(key, list).find(|layer| layer.hides(number)) {
            return Ok(layer.rows.get(&number).and_then(Change::row).cloned());
        }
        let record = rows.get(&keys::list::encode(key, list, number))?;
        self.read_bytes += record.as_ref().map_or(0, Bytes::len) as u64;
        record
            .map(|record| decode(key, list, number, record))
            .transpose()
    }

    /// Returns up to `limit` rows after the number `after`: the first ones of each layer and of the written rows, merged.
    pub(super) fn page(
        &mut self,
        rows: &dyn Rows,
        key: &InstanceKey,
        list: List,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Vec<(u64, ListRow)>, TableFault> {
        let layers = self.layers(key, list);
        let range = (
            after.map_or(Bound::Unbounded, Bound::Excluded),
            Bound::Unbounded,
        );
        let mut found = Vec::new();
        for (depth, layer) in layers.clone().enumerate() {
            let is_hidden =
                |number: u64| layers.clone().take(depth).any(|newer| newer.hides(number));
            let shown = layer
                .rows
                .range(range)
                .filter(|(number, _)| !is_hidden(**number));
            found.extend(
                shown
                    .filter_map(|(number, change)| Some((*number, change.row()?.clone())))
                    .take(limit),
            );
        }
        let prefix = keys::list::prefix(key, list);
        let mut after = after.map(|number| keys::list::encode(key, list, number));
        let enough = found.len().saturating_add(limit);
        let mut has_more = !layers.clone().any(|layer| layer.is_cleared);
        let mut read_bytes = 0;
        while has_more && found.len() < enough {
            let page = rows.scan(&prefix, after.as_deref(), limit)?;
            has_more = page.len() == limit;
            after = page.last().map(|(last, _)| last.to_vec());
            for (row_key, record) in page {
                read_bytes += record.len() as u64;
                let (.., number) =
                    keys::list::decode(&row_key).map_err(|corrupt| fault("list", corrupt))?;
                if !layers.clone().any(|layer| layer.hides(number)) {
                    found.push((number, decode(key, list, number, record)?));
                }
            }
        }
        drop(layers);
        self.read_bytes += read_bytes;
        found.sort_unstable_by_key(|(number, _)| *number);
        found.truncate(limit);
        Ok(found)
    }

    /// Returns the numbers of the rows that were added to a list and are not written. Some may have been removed again.
    pub(super) fn added(
        &self,
        key: &InstanceKey,
        list: List,
    ) -> impl Iterator<Item = u64> + use<'_> {
        let rows = self.layers(key, list).flat_map(ListChange::added);
        rows.map(|(number, _)| number)
    }

    /// Returns the lists that have unwritten changes.
    pub(super) fn changed(&self) -> impl Iterator<Item = &(InstanceKey, List)> {
        self.current.keys().chain(self.frozen.keys())
    }

    /// Returns all unwritten changes, those of the frozen generation first.
    pub(super) fn oldest_first(&self) -> impl Iterator<Item = (&(InstanceKey, List), &ListChange)> {
        self.frozen.iter().chain(&self.current)
    }

    pub(super) fn freeze(&mut self) -> Arc<ListChanges> {
        self.frozen = Arc::new(std::mem::take(&mut self.current));
        Arc::clone(&self.frozen)
    }

    /// Removes the frozen changes, which are written, and returns them.
    pub(super) fn complete(&mut self) -> Arc<ListChanges> {
        std::mem::take(&mut self.frozen)
    }
}

fn decode(
    key: &InstanceKey,
    list: List,
    number: u64,
    record: Bytes,
) -> Result<ListRow, TableFault> {
    records::decode_list_row(record)
        .map_err(|corrupt| fault(format!("{list:?} {key:?} {number}"), corrupt))
}

/// Adds the changes to a batch.
pub(super) fn put_changes(lists: &ListChanges, batch: &mut RowBatch) {
    for ((key, list), changes) in lists {
        if changes.is_cleared {
            let prefix = keys::list::prefix(key, *list);
            let end = keys::end_of(&prefix).expect("the prefix begins with a letter");
            batch.delete_range(&prefix, &end);
        }
        for (number, change) in &changes.rows {
            let key = keys::list::encode(key, *list, *number);
            match change.row() {
                Some(row) => drop(batch.put_with(&key, |out| records::put_list_row(row, out))),
                None => batch.delete(&key),
            }
        }
    }
}
