//! The window on one class: its known rows, its open lines, and the lap over its groups.
//!
//! A **line** is the rows of one group. Lines stay open while all groups fit. Otherwise the class is **crowded**: each line gets one
//! fill, and closes when that is used up, so that the lap can open the next one. The exception is a **blocked** class, most of whose
//! tenants are at their own limits. There the idle lines close, and the others compete with no closed one, so they are filled again.
//!
//! A tenant with a **vacancy** does not wait for the lap. It gets an extra line, for as many items as its limit allows. If it still has a
//! line, whose items may already have their permits, it gets one more fill after that has closed.
//!
//! `class_size` is always the maximum number of the class's queued items.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::BuildHasher;

use foldhash::HashSet;
use foldhash::quality::FixedState;
use longhaul_engine::TableFault;

use super::set_aside::SetAside;
use crate::class::{ClassId, RowClass};
use crate::index::Index;
use crate::position::{Group, Position};

/// Maximum number of open lines in a class that does not fit, and the number of items for which each has room at least.
pub(super) const LINES_MAX: usize = 1_024;
pub(super) const LINE_SIZE_MIN: usize = 8;

/// Maximum number of vacancies of each kind that wait for an extra line. The lap finds the rows of any further ones.
const VACANCIES_MAX: usize = 4_096;

/// The room that a tenant's limits have for further items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// Whether the tenant has just been at its limit. Otherwise it only gets one fill.
    pub was_full: bool,
    /// Number of items.
    pub items: u32,
}

#[derive(Debug)]
pub(super) struct Window {
    pub(super) class: RowClass,
    /// Number of its rows as of the last report.
    pub(super) rows: u64,
    known: HashSet<Position>,
    /// The hashes of further known rows, whose items are or were held. There can be very many of them.
    held: HashSet<u64>,
    /// Boxed, because most classes have one line, and a B-tree allocates room for eleven.
    lines: BTreeMap<Group, Box<Line>>,
    /// The extra lines among them, by [`Room::was_full`].
    extra: [ExtraLines; 2],
    /// Number of the queued items in all lines.
    queued: usize,
    /// The lines that have unread rows and room for them.
    low: BTreeSet<Group>,
    /// Where the lap continues; `None` between laps.
    lap: Option<Position>,
    /// Whether a group that the lap has passed may have unread rows and no open line.
    needs_lap: bool,
    /// Whether the lap waits for a line to close.
    is_crowded: bool,
    /// Whether at least half of the lines were idle at the last tick.
    is_blocked: bool,
    pub(super) set_aside: SetAside,
}

/// The lines for one kind of vacancy. Each kind has room for as many items as the lap, so that none can starve another.
#[derive(Debug, Default)]
struct ExtraLines {
    open: usize,
    /// The sum of their [`Line::reserved`].
    reserved: usize,
    /// The groups that wait for one, each with its room.
    waiting: VecDeque<(Group, u32)>,
}

#[derive(Debug)]
struct Line {
    queued: BTreeSet<Position>,
    /// The rows before it are known; `None` if all are.
    cursor: Option<Position>,
    /// For an extra line: how many more items it may queue.
    allowance: Option<Room>,
    /// For an extra line: the number of items that it counts for. A line for one instance is often left waiting, because another
    /// partition has an older one, so many of them have to fit.
    reserved: usize,
    /// The room of a vacancy that has to wait until this line has closed.
    next_room: Option<u32>,
    /// Whether it has had no queued item since it was opened.
    is_new: bool,
    /// Whether it was opened since the last tick, and whether an item has left it since then.
    is_young: bool,
    has_moved: bool,
}

impl Window {
    /// Creates the window on a class without rows.
    pub(super) fn new(class: RowClass) -> Self {
        Self {
            class,
            rows: 0,
            known: HashSet::default(),
            held: HashSet::default(),
            lines: BTreeMap::new(),
            extra: Default::default(),
            queued: 0,
            low: BTreeSet::new(),
            lap: None,
            needs_lap: false,
            is_crowded: false,
            is_blocked: false,
            set_aside: SetAside::default(),
        }
    }

    /// Creates the window on a class whose rows are all unread.
    pub(super) fn unread(class: RowClass, rows: u64) -> Self {
        Self {
            rows,
            needs_lap: true,
            ..Self::new(class)
        }
    }

    pub(super) fn unread_rows(&self) -> u64 {
        // Rows can be known shortly before they are reported.
        let known = self.known.len() + self.held.len();
        self.rows.saturating_sub(known as u64)
    }

    /// Returns whether lines have rows left to read.
    fn has_rows_for_lines(&self) -> bool {
        self.unread_rows() > self.set_aside.len() as u64
    }

    pub(super) fn known(&self) -> impl Iterator<Item = &Position> {
        self.known.iter()
    }

    pub(super) fn is_known(&self, row: &Position) -> bool {
        self.known.contains(row) || (!self.held.is_empty() && self.held.contains(&hash(row)))
    }

    pub(super) fn is_queued(&self, row: &Position) -> bool {
        let line = self.lines.get(&row.group);
        line.is_some_and(|it| it.queued.contains(row))
    }

    pub(super) fn is_crowded(&self) -> bool {
        self.is_crowded
    }

    pub(super) fn is_dry(&self) -> bool {
        self.queued == 0 && self.has_lines_to_read() && self.has_rows_for_lines()
    }

    pub(super) fn wants_to_read(&self, class_size: usize) -> bool {
        self.has_lines_to_read() || self.set_aside.wants_to_read(class_size)
    }

    fn has_lines_to_read(&self) -> bool {
        !self.low.is_empty() || (self.has_closed_lines() && !self.is_crowded)
    }

    /// Returns whether groups without an open line may have unread rows.
    fn has_closed_lines(&self) -> bool {
        self.lap.is_some() || self.needs_lap
    }

    /// Returns the number of open lines, without the extra ones.
    fn ordinary_lines(&self) -> usize {
        self.lines.len() - self.extra.iter().map(|it| it.open).sum::<usize>()
    }

    fn fits(&self, class_size: usize) -> bool {
        self.rows <= class_size as u64
    }

    fn lines_max(&self, class_size: usize) -> usize {
        if self.fits(class_size) {
            return usize::MAX;
        }
        (class_size / LINE_SIZE_MIN).clamp(1, LINES_MAX)
    }

    fn line_size(&self, class_size: usize) -> usize {
        if self.fits(class_size) {
            return usize::MAX;
        }
        let most = if self.is_crowded {
            LINE_SIZE_MIN
        } else {
            usize::MAX
        };
        (class_size / self.lines.len().max(1)).clamp(1, most)
    }

    /// Opens a line unless it is open, or there is no room for it. Returns it.
    fn open(&mut self, group: &Group, class_size: usize) -> Option<&mut Line> {
        if !self.lines.contains_key(group) && self.ordinary_lines() < self.lines_max(class_size) {
            self.insert_line(group, None);
        }
        self.lines.get_mut(group).map(Box::as_mut)
    }

    /// Lets a group whose tenant has room go before the lap.
    pub(super) fn note_vacancy(&mut self, group: &Group, room: Room, class_size: usize) {
        if room.was_full {
            self.set_aside.prefer(group);
        }
        self.queue_vacancy(group, room);
        self.open_extra_lines(class_size);
    }

    fn queue_vacancy(&mut self, group: &Group, room: Room) {
        let waiting = &mut self.extra[usize::from(room.was_full)].waiting;
        if let Some(line) = self.lines.get_mut(group) {
            line.next_room = Some(room.items);
        } else if waiting.len() < VACANCIES_MAX {
            waiting.push_back((group.clone(), room.items));
        }
    }

    /// Gives a group an extra line for one item, unless it has a line.
    pub(super) fn open_for_one(&mut self, group: &Group) {
        if !self.lines.contains_key(group) {
            let (was_full, items) = (true, 1);
            self.insert_line(group, Some(Room { was_full, items }));
        }
    }

    pub(super) fn open_extra_lines(&mut self, class_size: usize) {
        for (was_full, items_max) in [(true, u32::MAX), (false, LINE_SIZE_MIN as u32)] {
            let kind = usize::from(was_full);
            while self.extra[kind].reserved / LINE_SIZE_MIN < self.lines_max(class_size)
                && let Some((group, items)) = self.extra[kind].waiting.pop_front()
            {
                if self.has_closed_lines() && !self.lines.contains_key(&group) {
                    let items = items.min(items_max);
                    self.insert_line(&group, Some(Room { was_full, items }));
                }
            }
        }
    }

    fn insert_line(&mut self, group: &Group, allowance: Option<Room>) {
        let reserved = match allowance {
            Some(room) if room.was_full => LINE_SIZE_MIN.min(room.items as usize),
            _ => LINE_SIZE_MIN,
        };
        if let Some(room) = allowance {
            let extra = &mut self.extra[usize::from(room.was_full)];
            extra.open += 1;
            extra.reserved += reserved;
        }
        let cursor = self
            .has_closed_lines()
            .then(|| Position::before(group.clone()));
        self.low.extend(cursor.is_some().then(|| group.clone()));
        let line = Line {
            queued: BTreeSet::new(),
            cursor,
            allowance,
            reserved,
            next_room: None,
            is_new: true,
            is_young: true,
            has_moved: false,
        };
        self.lines.insert(group.clone(), Box::new(line));
    }

    /// Closes a line. Returns the rows of its queued items, which become unread.
    fn close(&mut self, group: &Group) -> BTreeSet<Position> {
        let Some(line) = self.lines.remove(group) else {
            return BTreeSet::new();
        };
        self.low.remove(group);
        match line.allowance {
            Some(room) => {
                let extra = &mut self.extra[usize::from(room.was_full)];
                extra.open -= 1;
                extra.reserved -= line.reserved;
            }
            None => self.is_crowded = false,
        }
        let has_rows = line.cursor.is_some() || !line.queued.is_empty();
        self.needs_lap |= has_rows;
        if let Some(items) = line.next_room.filter(|_| has_rows) {
            // The items of this line may have used the room, so it must not delay the vacancies that are certain.
            let was_full = false;
            self.queue_vacancy(group, Room { was_full, items });
        }
        self.queued -= line.queued.len();
        for row in &line.queued {
            self.known.remove(row);
        }
        line.queued
    }

    /// Follows a change of a line: closes it if it is used up, and otherwise decides whether to fill it.
    fn review(&mut self, group: &Group, class_size: usize) {
        let half = self.line_size(class_size) / 2;
        let Some(line) = self.lines.get(group) else {
            return;
        };
        let may_fill = match line.allowance {
            Some(room) => room.items > 0,
            None => line.is_new || self.is_blocked || !self.has_closed_lines(),
        };
        if may_fill && line.cursor.is_some() && line.queued.len() <= half {
            self.low.insert(group.clone());
        } else if line.queued.is_empty() {
            self.close(group);
            self.open_extra_lines(class_size);
        } else {
            self.low.remove(group);
        }
    }

    /// Returns whether the item of a new row may stay queued, because it overtakes no unread one of its line.
    pub(super) fn is_next(&mut self, row: &Position, class_size: usize) -> bool {
        let fits = self.fits(class_size);
        let line = self.open(&row.group, class_size);
        line.is_some_and(|line| fits || line.cursor.as_ref().is_none_or(|it| row < it))
    }

    pub(super) fn note_known(&mut self, row: &Position) {
        self.set_aside.remove(row);
        self.forget_held(row);
        self.known.insert(row.clone());
    }

    pub(super) fn note_held(&mut self, row: &Position) {
        self.release(row);
        self.held.insert(hash(row));
    }

    fn forget_held(&mut self, row: &Position) {
        if !self.held.is_empty() && self.held.remove(&hash(row)) && self.held.is_empty() {
            self.held.shrink_to_fit();
        }
    }

    /// Adds the item of a known row to its line.
    pub(super) fn note_queued(&mut self, row: &Position) {
        if !self.lines.contains_key(&row.group) {
            self.insert_line(&row.group, None);
        }
        let line = self.lines.get_mut(&row.group).expect("just made sure");
        line.is_new = false;
        if let Some(room) = &mut line.allowance {
            room.items = room.items.saturating_sub(1);
        }
        self.queued += usize::from(line.queued.insert(row.clone()));
    }

    /// Makes sure that a cursor or a lap gets to a row that is not known.
    pub(super) fn note_unread(&mut self, row: &Position, class_size: usize) {
        match self.open(&row.group, class_size) {
            Some(line) => line.rewind(row),
            None => self.needs_lap = true,
        }
    }

    /// Stops knowing a row. Returns whether it was known.
    pub(super) fn release(&mut self, row: &Position) -> bool {
        self.dequeue(row);
        self.set_aside.remove(row);
        self.forget_held(row);
        self.known.remove(row)
    }

    fn dequeue(&mut self, row: &Position) -> bool {
        self.set_aside.vacate(row);
        let line = self.lines.get_mut(&row.group);
        let was_queued = line.is_some_and(|it| it.queued.remove(row));
        self.queued -= usize::from(was_queued);
        was_queued
    }

    /// Frees the room of an item that is no longer queued. Its row stays known.
    pub(super) fn vacate(&mut self, row: &Position, class_size: usize) {
        if self.dequeue(row) {
            self.lines.get_mut(&row.group).expect("just seen").has_moved = true;
            self.review(&row.group, class_size);
        }
    }

    /// Reads the class again from its beginning if the cursors have missed a row.
    pub(super) fn restart_if_passed(&mut self, class_size: usize) {
        if self.has_rows_for_lines()
            && !self.has_closed_lines()
            && self.lines.values().all(|it| it.cursor.is_none())
        {
            self.needs_lap = true;
            for (group, line) in &mut self.lines {
                line.cursor = Some(Position::before(group.clone()));
            }
            self.review_all(class_size);
        }
    }

    fn review_all(&mut self, class_size: usize) {
        for group in Vec::from_iter(self.lines.keys().cloned()) {
            self.review(&group, class_size);
        }
    }

    /// Ends a report: makes the newest rows unread if too many items are queued, and returns them.
    pub(super) fn trim(&mut self, class_size: usize) -> Vec<Position> {
        let mut evicted = Vec::new();
        if self.queued > class_size {
            while self.ordinary_lines() > self.lines_max(class_size) {
                let mut lines = self.lines.iter();
                let last = lines.rfind(|(_, it)| it.allowance.is_none());
                let (last, _) = last.expect("there are ordinary lines");
                evicted.extend(self.close(&last.clone()));
            }
            let line_size = self.line_size(class_size);
            for line in self.lines.values_mut() {
                while line.queued.len() > line_size
                    && let Some(row) = line.queued.pop_last()
                {
                    line.rewind(&row);
                    self.known.remove(&row);
                    self.queued -= 1;
                    evicted.push(row);
                }
            }
        }
        self.is_crowded &= self.ordinary_lines() >= self.lines_max(class_size);
        self.review_all(class_size);
        evicted
    }

    /// Closes the lines that have not moved for a whole tick, if limits of their tenants may hold them back and other lines wait. Returns
    /// the rows of their items, which become unread.
    pub(super) fn close_idle_lines(&mut self, is_limited: bool) -> Vec<Position> {
        self.is_blocked = false;
        if !is_limited {
            return Vec::new();
        }
        let (mut idle, mut moved) = (Vec::new(), 0);
        for (group, line) in &mut self.lines {
            moved += usize::from(line.has_moved);
            idle.extend((!line.has_moved && !line.is_young).then(|| group.clone()));
            (line.is_young, line.has_moved) = (false, false);
        }
        self.is_blocked = 2 * moved <= self.lines.len();
        idle.iter().flat_map(|group| self.close(group)).collect()
    }

    /// Opens the next lines while there is room for them, with at most `limit` reads. Returns the number of reads.
    pub(super) fn continue_lap(
        &mut self,
        index: &dyn Index,
        id: ClassId,
        class_size: usize,
        limit: usize,
    ) -> Result<usize, TableFault> {
        let mut reads = 0;
        while reads < limit && self.has_closed_lines() && !self.is_crowded {
            let from = self.lap.take().unwrap_or_else(|| {
                self.needs_lap = false;
                Position::first()
            });
            reads += 1;
            let Some(first) = index.rows(id, &from, None, 1)?.pop() else {
                continue;
            };
            self.lap = Some(Position::after(first.group.clone()));
            if self.lines.contains_key(&first.group) {
                continue;
            }
            match self.open(&first.group, class_size) {
                Some(line) => line.cursor = Some(first),
                None => (self.lap, self.is_crowded) = (Some(Position::before(first.group)), true),
            }
        }
        Ok(reads)
    }

    /// Returns the cursor of a line that has to be filled, and its room.
    pub(super) fn next_to_fill(&mut self, class_size: usize) -> Option<(Position, usize)> {
        let line_size = self.line_size(class_size);
        loop {
            let line = &self.lines[&self.low.pop_first()?];
            let room = line_size.saturating_sub(line.queued.len());
            let room = line
                .allowance
                .map_or(room, |it| room.min(it.items as usize));
            if let Some(cursor) = line.cursor.as_ref().filter(|_| room > 0) {
                return Some((cursor.clone(), room));
            }
        }
    }

    /// Ends the fill of a line.
    pub(super) fn move_cursor(&mut self, group: &Group, to: Option<Position>, class_size: usize) {
        if let Some(line) = self.lines.get_mut(group) {
            line.cursor = to;
        }
        self.review(group, class_size);
    }
}

fn hash(row: &Position) -> u64 {
    FixedState::default().hash_one(row)
}

impl Line {
    fn rewind(&mut self, row: &Position) {
        if self.cursor.as_ref().is_none_or(|it| row < it) {
            self.cursor = Some(row.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the size of the smallest allocation that a B-tree with these entries makes.
    const fn leaf<T>() -> usize {
        16 + 11 * size_of::<T>()
    }

    fn leaf_of<K, V>(_field: fn(&Window) -> &BTreeMap<K, V>) -> usize {
        leaf::<(K, V)>()
    }

    #[test]
    fn the_size_estimate_covers_a_class_with_one_item() {
        let lines = leaf_of(|it| &it.lines) + size_of::<Line>() + leaf::<Position>();
        let (known, low) = (4 * size_of::<Position>(), leaf::<Group>());
        let bytes = size_of::<Window>() + lines + known + low;
        // The margin is for names and allocator overhead.
        assert!(bytes + bytes / 5 <= crate::CLASS_BYTES, "{bytes}");
    }
}
