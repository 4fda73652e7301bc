//! Entries by number, of which those beyond the [`InlineLimit`] are rows.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use super::{InlineLimit, List, ListRow, damaged};
use crate::key::InstanceKey;
use crate::tables::{TableFault, Tables};

/// Rows that are read at once. Each may have a payload of a megabyte.
const PAGE_ROWS: usize = 32;

/// The part of a map that is in its record. The functions of this module cover the rows, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Map<T> {
    /// The entries in the record. New ones are added here, and spill when their command ends.
    pub inline: BTreeMap<u64, T>,
    /// Number of further entries, each in a row.
    pub spilled: u64,
}

/// The entry of a [`Map`]. Its type determines the record and the list.
pub trait Entry: Clone {
    /// The list of its rows.
    const LIST: List;

    /// Returns the map of a record.
    ///
    /// # Errors
    /// [`TableFault`] if the record cannot be read.
    fn map<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a Map<Self>>, TableFault>;

    /// Returns the map of a record to change it.
    ///
    /// # Errors
    /// [`TableFault`] if the record cannot be read.
    fn map_mut<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a mut Map<Self>>, TableFault>;

    /// Converts it into a row.
    fn into_row(self) -> ListRow;

    /// Converts a row; `None` if that is of another list.
    fn from_row(row: ListRow) -> Option<Self>;

    /// Returns the size of its payload.
    fn bytes(&self) -> usize {
        0
    }

    /// Returns whether it may leave the record.
    fn may_spill(&self) -> bool {
        true
    }
}

impl<T> Map<T> {
    /// Returns the number of all entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.inline.len() + self.spilled as usize
    }

    /// Returns whether there are no entries, in the record or in rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl<T> Default for Map<T> {
    fn default() -> Self {
        BTreeMap::new().into()
    }
}

impl<T> From<BTreeMap<u64, T>> for Map<T> {
    fn from(inline: BTreeMap<u64, T>) -> Self {
        Self { inline, spilled: 0 }
    }
}

/// Returns the entry with this number.
///
/// # Errors
/// [`TableFault`] if a row cannot be read.
pub fn get<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    number: u64,
) -> Result<Option<T>, TableFault> {
    let Some(map) = T::map(tables, key)? else {
        return Ok(None);
    };
    match map.inline.get(&number) {
        None if map.spilled > 0 => read(tables, key, number),
        inline => Ok(inline.cloned()),
    }
}

/// Passes the entries to `visitor` in the order of their numbers, until it breaks.
///
/// # Errors
/// [`TableFault`] if a row cannot be read.
pub fn visit<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    visitor: impl FnMut(u64, &T) -> ControlFlow<()>,
) -> Result<(), TableFault> {
    visit_from(tables, key, 0, visitor)
}

fn visit_from<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    start: u64,
    mut visitor: impl FnMut(u64, &T) -> ControlFlow<()>,
) -> Result<(), TableFault> {
    let Some(map) = T::map(tables, key)? else {
        return Ok(());
    };
    if map.spilled == 0 {
        let _ = map
            .inline
            .range(start..)
            .try_for_each(|(number, entry)| visitor(*number, entry));
        return Ok(());
    }
    let mut inline = map.inline.clone().split_off(&start).into_iter().peekable();
    let mut after = start.checked_sub(1);
    loop {
        let page = tables.list_page(key, T::LIST, after, PAGE_ROWS)?;
        let is_last = page.len() < PAGE_ROWS;
        for (number, row) in page {
            after = Some(number);
            let entry = T::from_row(row).ok_or_else(|| damaged(key, T::LIST, number))?;
            let earlier = std::iter::from_fn(|| inline.next_if(|(other, _)| *other < number));
            let mut entries = earlier.chain([(number, entry)]);
            if entries
                .try_for_each(|(number, entry)| visitor(number, &entry))
                .is_break()
            {
                return Ok(());
            }
        }
        if is_last {
            let _ = inline.try_for_each(|(number, entry)| visitor(number, &entry));
            return Ok(());
        }
    }
}

/// Returns the first entries, at most `limit`, in the order of their numbers.
///
/// # Errors
/// [`TableFault`] if a row cannot be read.
pub fn first<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    limit: usize,
) -> Result<Vec<(u64, T)>, TableFault> {
    let mut entries = Vec::new();
    visit(tables, key, |number, entry: &T| {
        if entries.len() == limit {
            return ControlFlow::Break(());
        }
        entries.push((number, entry.clone()));
        ControlFlow::Continue(())
    })?;
    Ok(entries)
}

/// Returns the entries whose numbers are in a range, in order.
pub(crate) fn range<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    numbers: Range<u64>,
) -> Result<Vec<(u64, T)>, TableFault> {
    let mut entries = Vec::new();
    visit_from(tables, key, numbers.start, |number, entry: &T| {
        if number >= numbers.end {
            return ControlFlow::Break(());
        }
        entries.push((number, entry.clone()));
        ControlFlow::Continue(())
    })?;
    Ok(entries)
}

/// Removes the entry with this number if `is_meant` accepts it, and returns it.
pub(crate) fn remove_if<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    number: u64,
    is_meant: impl FnOnce(&T) -> bool,
) -> Result<Option<T>, TableFault> {
    let Some(map) = T::map_mut(tables, key)? else {
        return Ok(None);
    };
    match map.inline.get(&number) {
        Some(entry) => {
            return Ok(is_meant(entry)
                .then(|| map.inline.remove(&number))
                .flatten());
        }
        None if map.spilled == 0 => return Ok(None),
        None => {}
    }
    let entry = read(tables, key, number)?.filter(is_meant);
    if entry.is_some() {
        tables.list_remove(key, T::LIST, number);
        T::map_mut(tables, key)?.expect("just seen").spilled -= 1;
    }
    Ok(entry)
}

/// Removes all entries without reading them.
pub(crate) fn clear<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    if T::map_mut(tables, key)?.is_some_and(|map| std::mem::take(map).spilled > 0) {
        tables.list_clear(key, T::LIST);
    }
    Ok(())
}

/// Moves all entries into the record, so that they can be changed together.
pub(crate) fn load<T: Entry>(tables: &mut dyn Tables, key: &InstanceKey) -> Result<(), TableFault> {
    if T::map(tables, key)?.is_some_and(|map| map.spilled > 0) {
        let all = first::<T>(tables, key, usize::MAX)?;
        clear::<T>(tables, key)?;
        T::map_mut(tables, key)?
            .expect("just seen")
            .inline
            .extend(all);
    }
    Ok(())
}

/// Moves the entries beyond the limit into rows.
pub(crate) fn spill<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    let Some(limit) = InlineLimit::of(tables) else {
        return Ok(());
    };
    let Some(map) = T::map_mut(tables, key)? else {
        return Ok(());
    };
    let fitting = limit.fitting(map.inline.values().map(T::bytes));
    let Some(&first_beyond) = map.inline.keys().nth(fitting) else {
        return Ok(());
    };
    let beyond = map.inline.split_off(&first_beyond).into_iter();
    let (leaving, staying): (Vec<_>, Vec<_>) = beyond.partition(|(_, entry)| entry.may_spill());
    map.inline.extend(staying);
    map.spilled += leaving.len() as u64;
    for (number, entry) in leaving {
        tables.list_add(key, T::LIST, number, entry.into_row());
    }
    Ok(())
}

fn read<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    number: u64,
) -> Result<Option<T>, TableFault> {
    let row = tables.list_row(key, T::LIST, number)?;
    row.map(|row| T::from_row(row).ok_or_else(|| damaged(key, T::LIST, number)))
        .transpose()
}
