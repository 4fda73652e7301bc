//! Entries in order, of which those beyond the [`InlineLimit`] are rows.
//!
//! Rows have consecutive numbers, with gaps where entries were removed from the middle. A row has one entry, unless others
//! were inserted beside it. Entries that commands have to find, such as lock requests, are in an index.

use std::collections::{BTreeSet, VecDeque};
use std::ops::{ControlFlow, Range};

use super::{InlineLimit, List, ListRow, damaged};
use crate::key::InstanceKey;
use crate::tables::{TableFault, Tables};

/// Number of the first row of a queue. There is room before it for entries that leave the head.
const MIDDLE: u64 = 1 << 62;

/// The part of a queue that is in its record. The functions of this module cover the rows, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queue<T> {
    /// The first entries. It is empty only if the whole queue is.
    pub head: VecDeque<T>,
    /// The entries after them, if there are any.
    pub spilled: Option<Box<Spilled>>,
}

/// The rows of a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spilled {
    /// Their numbers.
    pub rows: Range<u64>,
    /// Their entries.
    pub counts: Counts,
}

/// Numbers of entries by kind, so that questions about a queue need no rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// All entries.
    pub all: u64,
    /// Events of clients and of other orchestrations.
    pub events: u64,
    /// Messages for one execution, such as results.
    pub results: u64,
    /// Suspensions.
    pub suspensions: u64,
    /// Resumptions.
    pub resumptions: u64,
    /// Terminations.
    pub terminations: u64,
    /// Lock requests.
    pub locks: u64,
}

/// The entry of a [`Queue`]. Its type determines the record and the lists.
pub trait Entry: Clone {
    /// The list of its rows.
    const LIST: List;
    /// The list of its index, if it has one.
    const INDEX: Option<List>;

    /// Returns the queue of a record.
    ///
    /// # Errors
    /// [`TableFault`] if the record cannot be read.
    fn queue<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a Queue<Self>>, TableFault>;

    /// Returns the queue of a record to change it.
    ///
    /// # Errors
    /// [`TableFault`] if the record cannot be read.
    fn queue_mut<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a mut Queue<Self>>, TableFault>;

    /// Converts entries into a row.
    fn into_row(entries: Vec<Self>) -> ListRow;

    /// Converts a row; `None` if that is of another list.
    fn from_row(row: ListRow) -> Option<Vec<Self>>;

    /// Returns the size of its payload.
    fn bytes(&self) -> usize;

    /// Returns the count to which it belongs besides [`Counts::all`].
    fn count<'a>(&self, counts: &'a mut Counts) -> Option<&'a mut u64>;

    /// Returns the hash under which it is in the index, if it is.
    fn indexed_as(&self) -> Option<u64>;
}

impl<T> Queue<T> {
    /// Returns the number of all entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.head.len() + self.spilled_counts().all as usize
    }

    /// Returns whether there are no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.head.is_empty()
    }

    /// Returns the first entry.
    #[must_use]
    pub fn front(&self) -> Option<&T> {
        self.head.front()
    }

    /// Returns the counts of the entries in rows.
    #[must_use]
    pub fn spilled_counts(&self) -> Counts {
        self.spilled
            .as_ref()
            .map(|it| it.counts)
            .unwrap_or_default()
    }

    fn rows(&self) -> Range<u64> {
        self.spilled.as_ref().map_or(0..0, |it| it.rows.clone())
    }

    fn spilled_mut(&mut self) -> &mut Spilled {
        self.spilled.get_or_insert_with(|| {
            Box::new(Spilled {
                rows: MIDDLE..MIDDLE,
                counts: Counts::default(),
            })
        })
    }
}

impl<T: Entry> Queue<T> {
    /// Returns the counts of all entries.
    #[must_use]
    pub fn counts(&self) -> Counts {
        let mut counts = self.spilled_counts();
        counts.change(&self.head, |count| *count += 1);
        counts
    }
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        VecDeque::new().into()
    }
}

impl<T> From<VecDeque<T>> for Queue<T> {
    fn from(head: VecDeque<T>) -> Self {
        Self {
            head,
            spilled: None,
        }
    }
}

impl Counts {
    fn change<'a, T: Entry + 'a>(
        &mut self,
        entries: impl IntoIterator<Item = &'a T>,
        change: fn(&mut u64),
    ) {
        for entry in entries {
            change(&mut self.all);
            entry.count(self).into_iter().for_each(change);
        }
    }
}

/// Passes the entries to `visitor` in order, until it breaks.
///
/// # Errors
/// [`TableFault`] if a row cannot be read.
pub fn visit<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    mut visitor: impl FnMut(&T) -> ControlFlow<()>,
) -> Result<(), TableFault> {
    let Some(queue) = T::queue(tables, key)? else {
        return Ok(());
    };
    if queue.head.iter().try_for_each(&mut visitor).is_break() {
        return Ok(());
    }
    for number in queue.rows() {
        if read(tables, key, number)?
            .iter()
            .try_for_each(&mut visitor)
            .is_break()
        {
            break;
        }
    }
    Ok(())
}

/// Returns the last entry that `is_meant` accepts. Reads all rows after it, so ask the counts first whether there is one.
///
/// # Errors
/// [`TableFault`] if a row cannot be read.
pub fn find_last<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    is_meant: impl Fn(&T) -> bool,
) -> Result<Option<T>, TableFault> {
    let rows = T::queue(tables, key)?.map_or(0..0, Queue::rows);
    for number in rows.rev() {
        if let Some(found) = read(tables, key, number)?.into_iter().rfind(&is_meant) {
            return Ok(Some(found));
        }
    }
    let queue = T::queue(tables, key)?;
    Ok(queue.and_then(|queue| queue.head.iter().rfind(|it| is_meant(it)).cloned()))
}

/// Appends an entry to the queue of a record that exists.
pub(crate) fn push_back<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    entry: T,
) -> Result<(), TableFault> {
    let queue = existing::<T>(tables, key)?;
    match &mut queue.spilled {
        None => {
            queue.head.push_back(entry);
            if queue.head.len() == 1 {
                return Ok(());
            }
        }
        Some(spilled) => {
            let number = spilled.rows.end;
            spilled.rows.end += 1;
            put(tables, key, number, vec![entry])?;
        }
    }
    rebalance::<T>(tables, key)
}

/// Puts entries before all others.
pub(crate) fn prepend<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    entries: Vec<T>,
) -> Result<(), TableFault> {
    let head = &mut existing::<T>(tables, key)?.head;
    for entry in entries.into_iter().rev() {
        head.push_front(entry);
    }
    rebalance::<T>(tables, key)
}

/// Removes the first `count` entries, or all if there are fewer, and returns them.
pub(crate) fn take_front<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    count: usize,
) -> Result<Vec<T>, TableFault> {
    let mut taken = Vec::new();
    loop {
        let queue = existing::<T>(tables, key)?;
        let from_head = queue.head.len().min(count - taken.len());
        taken.extend(queue.head.drain(..from_head));
        if !queue.head.is_empty() || queue.spilled.is_none() {
            return Ok(taken);
        }
        refill::<T>(tables, key)?;
    }
}

/// Removes all entries without reading them.
pub(crate) fn clear<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    if T::queue_mut(tables, key)?.is_some_and(|queue| std::mem::take(queue).spilled.is_some()) {
        for list in [T::LIST].into_iter().chain(T::INDEX) {
            tables.list_clear(key, list);
        }
    }
    Ok(())
}

/// Removes the entries that `goes` accepts. `left` returns from the counts how many of them are in rows. The search begins
/// at the end, so that it costs little if they are recent.
pub(crate) fn remove_where<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    goes: impl Fn(&T) -> bool,
    left: impl Fn(Counts) -> u64,
) -> Result<(), TableFault> {
    let queue = existing::<T>(tables, key)?;
    queue.head.retain(|entry| !goes(entry));
    for number in queue.rows().rev() {
        if left(existing::<T>(tables, key)?.spilled_counts()) == 0 {
            break;
        }
        if read(tables, key, number)?.iter().any(&goes) {
            let mut entries = take(tables, key, number)?;
            entries.retain(|entry| !goes(entry));
            put(tables, key, number, entries)?;
        }
    }
    rebalance::<T>(tables, key)
}

/// Keeps only the entries that `stays` accepts, which sees all of them in order, and moves them out of the head. Entries that the
/// caller then puts into the head come before them. The caller has to [`rebalance`] the queue.
pub(crate) fn retain_in_rows<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    mut stays: impl FnMut(&T) -> bool,
) -> Result<(), TableFault> {
    let queue = existing::<T>(tables, key)?;
    queue.head.retain(&mut stays);
    for number in queue.rows() {
        let mut entries = read(tables, key, number)?;
        let count = entries.len();
        entries.retain(&mut stays);
        if entries.len() < count {
            take::<T>(tables, key, number)?;
            put(tables, key, number, entries)?;
        }
    }
    spill::<T>(tables, key, 0)
}

/// Passes the parts of the queue that may have an entry with this [`Entry::indexed_as`] to `edit`, in order, until it
/// breaks. It may change them in any way. Returns whether it has broken.
pub(crate) fn edit_indexed<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    indexed_as: u64,
    mut edit: impl FnMut(&mut VecDeque<T>) -> ControlFlow<()>,
) -> Result<bool, TableFault> {
    let queue = existing::<T>(tables, key)?;
    let mut flow = edit(&mut queue.head);
    if flow.is_continue() && queue.spilled.is_some() {
        for number in index_entry::<T>(tables, key, indexed_as)? {
            let mut entries = VecDeque::from(take(tables, key, number)?);
            flow = edit(&mut entries);
            put(tables, key, number, entries.into())?;
            if flow.is_break() {
                break;
            }
        }
    }
    rebalance::<T>(tables, key)?;
    Ok(flow.is_break())
}

/// Restores the rules for the head: it is empty only if the queue is, and it is within the limit.
pub(crate) fn rebalance<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
) -> Result<(), TableFault> {
    refill::<T>(tables, key)?;
    let Some(limit) = InlineLimit::of(tables) else {
        return Ok(());
    };
    let head = &existing::<T>(tables, key)?.head;
    let fitting = limit.fitting(head.iter().map(T::bytes));
    spill::<T>(tables, key, fitting)
}

/// Moves all but the first `staying` entries of the head into rows.
fn spill<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    staying: usize,
) -> Result<(), TableFault> {
    let head = &mut existing::<T>(tables, key)?.head;
    if staying >= head.len() {
        return Ok(());
    }
    for entry in head.split_off(staying).into_iter().rev() {
        let rows = &mut existing::<T>(tables, key)?.spilled_mut().rows;
        rows.start -= 1;
        let number = rows.start;
        put(tables, key, number, vec![entry])?;
    }
    Ok(())
}

/// Moves the first row into the head if that is empty, and forgets the range if no rows are left.
fn refill<T: Entry>(tables: &mut dyn Tables, key: &InstanceKey) -> Result<(), TableFault> {
    loop {
        let queue = existing::<T>(tables, key)?;
        queue.spilled.take_if(|spilled| spilled.counts.all == 0);
        let Some(spilled) = queue.spilled.as_mut().filter(|_| queue.head.is_empty()) else {
            return Ok(());
        };
        let number = spilled.rows.next();
        let number = number.ok_or_else(|| damaged(key, T::LIST, spilled.rows.end))?;
        let entries = take(tables, key, number)?;
        existing::<T>(tables, key)?.head.extend(entries);
    }
}

fn existing<'a, T: Entry>(
    tables: &'a mut dyn Tables,
    key: &InstanceKey,
) -> Result<&'a mut Queue<T>, TableFault> {
    Ok(T::queue_mut(tables, key)?.expect("the record of a queue that is changed exists"))
}

/// Returns the entries of a row; none for a gap.
fn read<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    number: u64,
) -> Result<Vec<T>, TableFault> {
    match tables.list_row(key, T::LIST, number)? {
        Some(row) => T::from_row(row).ok_or_else(|| damaged(key, T::LIST, number)),
        None => Ok(Vec::new()),
    }
}

/// Adds a row, with its counts and its entries in the index. Leaves a gap if there are no entries.
fn put<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    number: u64,
    entries: Vec<T>,
) -> Result<(), TableFault> {
    if entries.is_empty() {
        return Ok(());
    }
    let counts = &mut existing::<T>(tables, key)?.spilled_mut().counts;
    counts.change(&entries, |count| *count += 1);
    update_index(tables, key, &entries, |numbers| numbers.insert(number))?;
    tables.list_add(key, T::LIST, number, T::into_row(entries));
    Ok(())
}

/// Undoes [`put`], and returns the entries.
fn take<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    number: u64,
) -> Result<Vec<T>, TableFault> {
    let entries = read(tables, key, number)?;
    if !entries.is_empty() {
        let counts = &mut existing::<T>(tables, key)?.spilled_mut().counts;
        counts.change(&entries, |count| *count -= 1);
        update_index(tables, key, &entries, |numbers| numbers.remove(&number))?;
        tables.list_remove(key, T::LIST, number);
    }
    Ok(entries)
}

fn index_entry<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    hash: u64,
) -> Result<BTreeSet<u64>, TableFault> {
    let Some(index) = T::INDEX else {
        return Ok(BTreeSet::new());
    };
    match tables.list_row(key, index, hash)? {
        Some(ListRow::Numbers(numbers)) => Ok(numbers.into_iter().collect()),
        Some(_) => Err(damaged(key, index, hash)),
        None => Ok(BTreeSet::new()),
    }
}

/// Changes the numbers of rows that the index has for each of the entries. `change` returns whether it did.
fn update_index<T: Entry>(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    entries: &[T],
    change: impl Fn(&mut BTreeSet<u64>) -> bool,
) -> Result<(), TableFault> {
    let Some(index) = T::INDEX else {
        return Ok(());
    };
    for hash in entries.iter().filter_map(T::indexed_as) {
        let mut numbers = index_entry::<T>(tables, key, hash)?;
        let existed = !numbers.is_empty();
        if !change(&mut numbers) {
            continue;
        }
        if existed {
            tables.list_remove(key, index, hash);
        }
        if !numbers.is_empty() {
            tables.list_add(
                key,
                index,
                hash,
                ListRow::Numbers(numbers.into_iter().collect()),
            );
        }
    }
    Ok(())
}
