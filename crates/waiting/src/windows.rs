//! Decides which ready items a leader keeps in memory, and reads the others from the index in time.
//!
//! ```text
//!   class ─► open lines:  tenant a   ■ ■ ■ ■ │ □ □ □ □ …      ■ queued in memory
//!                         tenant b   ■ ■     │                □ only a row
//!            closed:      tenant c           │ □ □            │ the line's cursor
//!                                  ▲ the lap opens them in the order of their keys
//! ```
//!
//! A row is **known** if its item is in memory or has ended. All other rows are **unread**, so their number is exact: the rows of the
//! class less the known ones. A class is read for as long as it has unread rows. Cursors and laps only decide in which order, and a
//! class whose cursors have missed a row is read again within a second.
//!
//! While all rows fit, all are known, and nothing is evicted.

mod read;
mod set_aside;
#[cfg(test)]
mod tests;
mod window;

use std::collections::{BTreeMap, VecDeque};

use foldhash::HashMap;
use longhaul_engine::TableFault;
use longhaul_types::HubId;

use self::read::Read;
pub use self::window::Room;
use self::window::{LINE_SIZE_MIN, Window};
use crate::class::{ClassId, RowClass};
use crate::index::{ClassChange, Index, Report};
use crate::position::{Group, ItemId, Position};

/// Estimated size of a class here, in bytes. Most of it is the unused room of its maps.
pub const CLASS_BYTES: usize = 2_500;

/// Estimated size of a known row, in bytes.
const ROW_BYTES: usize = 350;

/// The search for a group's oldest waiting item ends after a page of this many rows, because very many may be set aside.
const LOOKUP_PAGE_MAX: usize = 2_048;

/// The queues of a leader, as far as windows use them.
pub trait Queues {
    /// Returns the state of an item.
    fn presence(&self, item: &ItemId) -> Presence;

    /// Queues an item if its record has it and it is [absent](Presence::Absent).
    ///
    /// # Errors
    /// [`TableFault`] if the record cannot be read.
    fn load(&mut self, item: &ItemId) -> Result<(), TableFault>;

    /// Does the same for an item that was [set aside](Windows::set_aside), so that it goes after other work. Returns whether it has
    /// queued the item.
    ///
    /// # Errors
    /// As [`Queues::load`].
    fn load_given_back(&mut self, item: &ItemId) -> Result<bool, TableFault>;

    /// Removes such an item again, unless it has to stay in memory. Returns whether it has.
    fn evict_given_back(&mut self, item: &ItemId) -> bool;

    /// Returns whether the leader could keep many more items in memory that workers keep giving back.
    fn has_room_for_given_back(&self) -> bool;

    /// Returns whether this step has read enough records.
    fn is_budget_spent(&self) -> bool;

    /// Asks for a call of [`Windows::vacate`] when a queued item changes its state or ends.
    fn watch(&mut self, item: &ItemId);

    /// Removes queued items.
    fn evict(&mut self, items: Vec<ItemId>);
}

/// The state of an item at the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It is not in memory.
    Absent,
    /// It waits, and the leader knows nothing about it that its record lacks.
    Queued,
    /// It has to stay in memory, for example because it is leased.
    Pinned,
    /// The leader keeps a compact record of it, and offers it again by itself.
    Held,
}

/// A class with items that wait only on disk.
#[derive(Clone, Copy, Debug)]
pub struct Unread<'a> {
    /// Its id.
    pub id: ClassId,
    /// The class.
    pub class: &'a RowClass,
    /// Number of these items, as of the last checkpoint.
    pub items: u64,
}

/// The windows of one leader on the classes of its ready work.
#[derive(Debug, Default)]
pub struct Windows {
    /// Maximum number of queued items, in all classes together and in one.
    size: usize,
    class_size: usize,
    /// Boxed, because up to half of the slots in a B-tree are empty.
    classes: BTreeMap<ClassId, Box<Window>>,
    /// The newest known row of each item.
    rows: HashMap<ItemId, (ClassId, Position)>,
    /// The classes that may have rows to read, those without a queued item first. A class may stand twice.
    to_read: VecDeque<ClassId>,
    /// The memory for the rows that were set aside. It falls only in [`Windows::wake`].
    set_aside_bytes: usize,
}

impl Windows {
    /// Creates the windows of a leader that has read none of these rows. They hold about `size` items.
    #[must_use]
    pub fn open(classes: Vec<(RowClass, u64)>, size: usize) -> Self {
        let of_work = classes
            .into_iter()
            .filter(|(it, _)| it.work_kind().is_some());
        let classes =
            of_work.map(|(class, rows)| (class.id(), Box::new(Window::unread(class, rows))));
        let mut windows = Self {
            size,
            classes: classes.collect(),
            ..Self::default()
        };
        windows.divide_size();
        windows.wake();
        windows
    }

    /// Returns the number of items that they hold.
    #[must_use]
    pub fn size(&self) -> usize {
        self.size
    }

    /// Follows a checkpoint, and evicts the items beyond `size`.
    pub fn follow(&mut self, report: &Report, size: usize, queues: &mut dyn Queues) {
        let changes = report.classes.iter();
        let changes = changes.filter(|it| it.class.work_kind().is_some());
        let changes = Vec::from_iter(changes.map(|it| (it.class.id(), it)));
        for (id, change) in &changes {
            self.remove_rows(*id, change);
        }
        self.size = size;
        self.divide_size();
        let mut evicted = Vec::new();
        for (id, change) in changes {
            let mut present = Vec::from_iter(&change.present);
            present.sort_unstable();
            for row in present {
                self.admit(id, row, queues, &mut evicted);
            }
        }
        for (id, window) in &mut self.classes {
            for row in window.trim(self.class_size) {
                self.rows.remove(&row.item(id.hub));
                evicted.push(row.item(id.hub));
            }
        }
        queues.evict(evicted);
        self.wake();
    }

    fn remove_rows(&mut self, id: ClassId, change: &ClassChange) {
        let window = self.classes.entry(id);
        let window = window.or_insert_with(|| Box::new(Window::new(change.class.clone())));
        window.rows = change.rows;
        for row in &change.removed {
            let item = row.item(id.hub);
            if window.release(row)
                && self
                    .rows
                    .get(&item)
                    .is_some_and(|it| (it.0, &it.1) == (id, row))
            {
                self.rows.remove(&item);
            }
        }
        if change.rows == 0 {
            self.classes.remove(&id);
        }
    }

    /// Lets classes with few rows keep all of them, and divides the rest of the size among the others.
    fn divide_size(&mut self) {
        let rows = || self.classes.values().map(|it| it.rows as usize);
        let share = self.size / self.classes.len().max(1);
        let of_small: usize = rows().filter(|it| *it <= share).sum();
        let large = rows().filter(|it| *it > share).count();
        self.class_size = match large {
            _ if rows().sum::<usize>() <= self.size => usize::MAX,
            large => ((self.size - of_small) / large).max(1),
        };
    }

    /// Decides whether the item of a reported row stays in memory.
    fn admit(
        &mut self,
        id: ClassId,
        row: &Position,
        queues: &mut dyn Queues,
        evicted: &mut Vec<ItemId>,
    ) {
        let (item, class_size) = (row.item(id.hub), self.class_size);
        let Some(window) = self.classes.get_mut(&id).filter(|it| !it.is_queued(row)) else {
            return;
        };
        let presence = queues.presence(&item);
        let stays = match presence {
            Presence::Absent => false,
            Presence::Queued => window.is_next(row, class_size),
            Presence::Pinned | Presence::Held => true,
        };
        if stays {
            return self.note_known(id, row, queues);
        }
        window.release(row);
        window.note_unread(row, class_size);
        self.detach(&item);
        evicted.extend((presence == Presence::Queued).then_some(item));
    }

    /// Records that the item of a row is in memory or has ended.
    fn note_known(&mut self, id: ClassId, row: &Position, queues: &mut dyn Queues) {
        let item = row.item(id.hub);
        self.detach(&item);
        let presence = queues.presence(&item);
        if let Some(window) = self.classes.get_mut(&id) {
            if presence == Presence::Held {
                return window.note_held(row);
            }
            window.note_known(row);
            if presence == Presence::Queued {
                window.note_queued(row);
                queues.watch(&item);
            }
            self.rows.insert(item, (id, row.clone()));
        }
    }

    /// Takes an item out of the line of its earlier row, which a checkpoint is about to remove.
    fn detach(&mut self, item: &ItemId) {
        self.vacate(item);
        self.rows.remove(item);
    }

    /// Frees the room of a [watched](Queues::watch) item. Returns whether its class has unread rows and no queued item any more.
    pub fn vacate(&mut self, item: &ItemId) -> bool {
        let Some((id, row)) = self.rows.get(item) else {
            return false;
        };
        let Some(window) = self.classes.get_mut(id) else {
            return false;
        };
        let was_reading = window.wants_to_read(self.class_size);
        window.vacate(row, self.class_size);
        let is_dry = window.is_dry();
        if is_dry {
            self.to_read.push_front(*id);
        } else if !was_reading && window.wants_to_read(self.class_size) {
            self.to_read.push_back(*id);
        }
        is_dry
    }

    /// Makes the row of an item unread that a worker has given back, so that the leader can forget the item. It is loaded again
    /// after a pause. Returns false if the item has no row.
    pub fn set_aside(&mut self, item: &ItemId) -> bool {
        let Some((id, row)) = self.rows.remove(item) else {
            return false;
        };
        let Some(window) = self.classes.get_mut(&id) else {
            return false;
        };
        window.release(&row);
        let before = window.set_aside.memory_bytes();
        window.set_aside.insert(&row);
        self.set_aside_bytes += window.set_aside.memory_bytes() - before;
        true
    }

    /// Keeps only a hash of the row of an item that has become [held](Presence::Held). The row stays known.
    pub fn note_held(&mut self, item: &ItemId) {
        self.vacate(item);
        if let Some((id, row)) = self.rows.remove(item)
            && let Some(window) = self.classes.get_mut(&id)
        {
            window.note_held(&row);
        }
    }

    /// Returns whether rows are set aside, or were until a moment ago.
    #[must_use]
    pub fn has_set_aside(&self) -> bool {
        self.set_aside_bytes > 0
    }

    /// Reads rows of a group before those of other closed groups, because its tenant's limits have room for them.
    pub fn note_vacancy(&mut self, id: ClassId, group: &Group, room: Room) {
        let Some(window) = self.classes.get_mut(&id) else {
            return;
        };
        let was_reading = window.wants_to_read(self.class_size);
        window.note_vacancy(group, room, self.class_size);
        if !was_reading && window.wants_to_read(self.class_size) {
            self.to_read.push_back(id);
        }
    }

    /// Makes sure that the oldest waiting item of a group is queued, however many lines are open.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn load_oldest(
        &mut self,
        index: &dyn Index,
        (id, group): (ClassId, &Group),
        queues: &mut dyn Queues,
    ) -> Result<(), TableFault> {
        let Some(window) = self.classes.get_mut(&id) else {
            return Ok(());
        };
        let (mut from, mut page) = (Position::before(group.clone()), LINE_SIZE_MIN);
        let oldest = loop {
            let rows = index.rows(id, &from, Some(group), page)?;
            let mut waiting = rows.iter().filter(|it| !window.set_aside.contains(it));
            let oldest = waiting.find(|it| window.is_queued(it) || !window.is_known(it));
            if oldest.is_some() || rows.len() < page || page >= LOOKUP_PAGE_MAX {
                break oldest.cloned();
            }
            (from, page) = (rows[page - 1].next(), 4 * page);
        };
        if let Some(row) = oldest.as_ref().filter(|it| !window.is_known(it)) {
            window.open_for_one(group);
            queues.load(&row.item(id.hub))?;
            self.note_known(id, row, queues);
            self.to_read.push_back(id);
        }
        Ok(())
    }

    /// Returns whether [`Windows::read`] may have something to do.
    #[must_use]
    pub fn wants_to_read(&self) -> bool {
        !self.to_read.is_empty()
    }

    /// Looks at all classes again, also at those that [`Windows::read`] has passed over.
    pub fn wake(&mut self) {
        let reading = self
            .classes
            .iter()
            .filter(|(_, it)| it.wants_to_read(self.class_size));
        self.to_read = reading.map(|(id, _)| *id).collect();
        self.set_aside_bytes = self
            .classes
            .values()
            .map(|it| it.set_aside.memory_bytes())
            .sum();
    }

    /// Reads up to `limit` rows of the classes that `is_wanted` accepts, and queues their items.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn read(
        &mut self,
        index: &dyn Index,
        mut limit: usize,
        is_wanted: impl Fn(&RowClass) -> bool,
        queues: &mut dyn Queues,
    ) -> Result<(), TableFault> {
        while limit > 0
            && !queues.is_budget_spent()
            && let Some(id) = self.to_read.pop_front()
        {
            let Some(window) = self.classes.get_mut(&id).filter(|it| is_wanted(&it.class)) else {
                continue;
            };
            limit -= window.continue_lap(index, id, self.class_size, limit)?;
            while limit > 0
                && !queues.is_budget_spent()
                && let Some(window) = self.classes.get_mut(&id)
                && let Some((from, room)) = window.next_to_fill(self.class_size)
            {
                limit -= self.fill(index, (id, from), room, limit, queues)?;
            }
            while limit > 0
                && !queues.is_budget_spent()
                && let Some(window) = self.classes.get_mut(&id)
                && let Some(read) = window.set_aside.next_read(self.class_size)
            {
                limit -= self.sweep(index, (id, &read), limit, queues)?;
            }
            if self
                .classes
                .get(&id)
                .is_some_and(|it| it.wants_to_read(self.class_size))
            {
                self.to_read.push_back(id);
            }
        }
        Ok(())
    }

    /// Queues up to `room` items of a line from its cursor on. Returns how much of `limit` that has used: at least one.
    fn fill(
        &mut self,
        index: &dyn Index,
        (id, from): (ClassId, Position),
        room: usize,
        limit: usize,
        queues: &mut dyn Queues,
    ) -> Result<usize, TableFault> {
        let rows = room.max(LINE_SIZE_MIN);
        let read = Read { from, rows, room };
        let (used, next) = read.walk((index, id), limit, queues, |row, queues| {
            let window = &self.classes[&id];
            let is_unread = !window.is_known(row) && !window.set_aside.contains(row);
            if is_unread {
                queues.load(&row.item(id.hub))?;
                self.note_known(id, row, queues);
            }
            Ok(is_unread)
        })?;
        let window = self.classes.get_mut(&id).expect("its line is reading");
        window.move_cursor(&read.from.group, next, self.class_size);
        Ok(used)
    }

    /// Does the same for the items of a group that were set aside and are due.
    fn sweep(
        &mut self,
        index: &dyn Index,
        (id, read): (ClassId, &Read),
        limit: usize,
        queues: &mut dyn Queues,
    ) -> Result<usize, TableFault> {
        let mut queued = Vec::new();
        let (used, next) = read.walk((index, id), limit, queues, |row, queues| {
            if !self.classes[&id].set_aside.is_due(row) {
                return Ok(false);
            }
            let item = row.item(id.hub);
            let is_queued = queues.load_given_back(&item)?;
            self.note_known(id, row, queues);
            if is_queued {
                queues.watch(&item);
                queued.push(row.clone());
            }
            Ok(is_queued)
        })?;
        let window = self.classes.get_mut(&id).expect("its sweep is reading");
        window.set_aside.end_read(&read.from.group, queued, next);
        Ok(used)
    }

    /// Must be called about once a second while there are [unread](Windows::unread) rows or rows that were
    /// [set aside](Windows::has_set_aside). Ends the pauses of the latter. In the classes for which `is_limited` says that the limits of
    /// tenants may hold their items back, it also replaces the groups in memory by others, whose tenants may be within their limits.
    pub fn tick(&mut self, is_limited: impl Fn(&RowClass) -> bool, queues: &mut dyn Queues) {
        let (mut evicted, has_room) = (Vec::new(), queues.has_room_for_given_back());
        for (id, window) in &mut self.classes {
            let needs_turns = window.is_crowded() || !window.set_aside.is_empty();
            let is_limited = needs_turns && is_limited(&window.class);
            let closed = window.close_idle_lines(window.is_crowded() && is_limited);
            evicted.extend(closed.iter().map(|row| row.item(id.hub)));
            window.open_extra_lines(self.class_size);
            window.set_aside.tick(has_room);
            if is_limited {
                for row in window.set_aside.rotate() {
                    if queues.evict_given_back(&row.item(id.hub)) {
                        self.rows.remove(&row.item(id.hub));
                        window.release(&row);
                        window.set_aside.put_back(&row);
                    }
                }
            }
            window.restart_if_passed(self.class_size);
        }
        for item in &evicted {
            self.rows.remove(item);
        }
        queues.evict(evicted);
        self.wake();
    }

    /// Returns the classes with items that wait only on disk.
    pub fn unread(&self) -> impl Iterator<Item = Unread<'_>> {
        let all = self.classes.iter().map(|(id, window)| Unread {
            id: *id,
            class: &window.class,
            items: window.unread_rows(),
        });
        all.filter(|it| it.items > 0)
    }

    /// Returns whether the item of a row is in memory or has ended.
    #[must_use]
    pub fn is_known(&self, class: ClassId, row: &Position) -> bool {
        self.classes.get(&class).is_some_and(|it| it.is_known(row))
    }

    /// Returns the number of classes.
    #[must_use]
    pub fn class_count(&self) -> usize {
        self.classes.len()
    }

    /// Returns the classes of a task hub.
    pub fn classes_of(&self, hub: HubId) -> impl Iterator<Item = &RowClass> {
        let first = ClassId {
            hub,
            ..ClassId::FIRST
        };
        let classes = self.classes.range(first..).map(|(_, it)| &it.class);
        classes.take_while(move |it| it.hub == hub)
    }

    /// Returns whether an item has the only row of its class.
    #[must_use]
    pub fn is_last_of_class(&self, item: &ItemId) -> bool {
        let window = self.rows.get(item).and_then(|(id, _)| self.classes.get(id));
        window.is_some_and(|it| it.rows == 1)
    }

    /// Returns whether an item has a known row.
    #[must_use]
    pub fn has_item(&self, item: &ItemId) -> bool {
        self.rows.contains_key(item)
    }

    /// Returns the numbers of the known rows of a class by group.
    #[must_use]
    pub fn known_by_group(&self, class: ClassId) -> BTreeMap<Group, u64> {
        let mut counts = BTreeMap::new();
        for row in self
            .classes
            .get(&class)
            .into_iter()
            .flat_map(|it| it.known())
        {
            *counts.entry(row.group.clone()).or_default() += 1;
        }
        counts
    }

    /// Returns their estimated size in bytes, without the items.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.classes.len() * CLASS_BYTES + self.rows.len() * ROW_BYTES + self.set_aside_bytes
    }
}
