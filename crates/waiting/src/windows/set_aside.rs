//! The rows of a class whose items workers have given back, and for which the leader has had no room.
//!
//! Only a hash of each row stays in memory. Lines pass over these rows, so they hide no other work. A **sweep** walks the class and
//! offers their items again. The pauses between sweeps grow like the delays of an item in memory.

use std::hash::BuildHasher;

use foldhash::HashSet;
use foldhash::quality::FixedState;

use crate::position::Position;

/// The longest pause between two sweeps, in ticks.
const PAUSE_MAX: u32 = 60;

/// Estimated size of a hash in its table, in bytes.
const ROW_BYTES: usize = 20;

#[derive(Debug, Default)]
pub(super) struct SetAside {
    /// The hashes of the rows for this sweep, and for the next one. If those of two rows collide, one of them just becomes unread.
    due: HashSet<u64>,
    later: HashSet<u64>,
    /// Where the sweep continues; `None` between sweeps.
    cursor: Option<Position>,
    /// The rows whose items it has queued, until these leave their queue.
    queued: HashSet<Position>,
    /// Length of the present pause, and how much of it has passed, in ticks.
    pause: u32,
    paused_for: u32,
}

fn hash(row: &Position) -> u64 {
    FixedState::default().hash_one(row)
}

impl SetAside {
    pub(super) fn len(&self) -> usize {
        self.due.len() + self.later.len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.len() * ROW_BYTES
    }

    pub(super) fn insert(&mut self, row: &Position) {
        self.later.insert(hash(row));
    }

    pub(super) fn contains(&self, row: &Position) -> bool {
        self.len() > 0 && (self.is_due(row) || self.later.contains(&hash(row)))
    }

    pub(super) fn is_due(&self, row: &Position) -> bool {
        self.due.contains(&hash(row))
    }

    pub(super) fn remove(&mut self, row: &Position) {
        if self.len() > 0 {
            self.due.remove(&hash(row));
            self.later.remove(&hash(row));
        }
    }

    pub(super) fn note_queued(&mut self, row: &Position) {
        self.queued.insert(row.clone());
    }

    pub(super) fn vacate(&mut self, row: &Position) {
        if !self.queued.is_empty() {
            self.queued.remove(row);
        }
    }

    /// Returns where the sweep continues and how many items it may queue, if at least half of its room is free.
    pub(super) fn next_to_sweep(&self, class_size: usize) -> Option<(&Position, usize)> {
        let size = class_size.div_ceil(4);
        let cursor = self.cursor.as_ref()?;
        (self.queued.len() <= size / 2).then(|| (cursor, size - self.queued.len()))
    }

    /// Continues the sweep at a row, or ends it after the last one that is due.
    pub(super) fn move_cursor(&mut self, to: Option<Position>) {
        self.cursor = to.filter(|_| !self.due.is_empty());
        if self.cursor.is_none() {
            self.due = HashSet::default();
        }
    }

    /// Begins a sweep if the pause has ended.
    pub(super) fn tick(&mut self) {
        if self.cursor.is_some() {
            return;
        }
        self.paused_for += 1;
        if self.later.is_empty() && self.queued.is_empty() && self.paused_for > self.pause {
            (self.pause, self.paused_for) = (0, 0);
        } else if !self.later.is_empty() && self.paused_for > self.pause {
            (self.pause, self.paused_for) = ((2 * self.pause).clamp(2, PAUSE_MAX), 0);
            self.due = std::mem::take(&mut self.later);
            self.cursor = Some(Position::first());
        }
    }
}
