//! The rows of a class whose items workers have given back, and for which the leader has had no room.
//!
//! Only a hash of each row stays in memory. Lines pass over these rows, so they hide no other work. Each group offers its items again in
//! **rounds**, and the pauses between its rounds grow like the delays of an item in memory. During a round, a **sweep** walks the rows of
//! the group and keeps a few of their items queued. Groups take turns if there are more of them than sweeps.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::ops::Bound::{Excluded, Unbounded};

use foldhash::HashSet;
use foldhash::quality::FixedState;

use super::read::Read;
use super::window::{LINE_SIZE_MIN, LINES_MAX};
use crate::position::{Group, Position};

/// The longest pause between two rounds, in ticks.
const PAUSE_MAX: u8 = 60;

/// Maximum number of the queued items of one sweep. A sweep keeps its size when further groups need a share of the room.
const SWEEP_SIZE_MAX: usize = 64;

/// Estimated sizes of a hash in its table and of a group, in bytes.
const ROW_BYTES: usize = 20;
const GROUP_BYTES: usize = 130;

#[derive(Debug, Default)]
pub(super) struct SetAside {
    /// The hash of each row together with the [parity](Rounds::parity) of the round that will offer it.
    rows: HashSet<u64>,
    groups: BTreeMap<Group, Rounds>,
    sweeps: BTreeMap<Group, Box<Sweep>>,
    /// The sweeps that have rows to read and room for them.
    low: BTreeSet<Group>,
    waiting: Turns,
}

/// The rounds of one group.
#[derive(Debug, Default)]
struct Rounds {
    /// Number of its rows for the rounds of each parity.
    rows: [u32; 2],
    /// The parity of the present or last round, 0 or 1. It changes with each round, so that all rows become due at once.
    parity: u8,
    is_running: bool,
    /// Length of the present pause, and how much of it has passed, in ticks.
    pause: u8,
    paused_for: u8,
}

#[derive(Debug)]
struct Sweep {
    /// Where it continues; `None` after the last row.
    cursor: Option<Position>,
    /// The rows whose items it has queued, until these leave their queue.
    queued: HashSet<Position>,
    /// Maximum number of these.
    size: usize,
    /// Number of rows to read next. It grows while none of them are due.
    page: usize,
    /// Whether it has had queued items at a tick.
    has_had_turn: bool,
}

/// The groups whose round is running, and that wait for a sweep.
#[derive(Debug, Default)]
struct Turns {
    groups: BTreeSet<Group>,
    /// Those among them whose tenant has a vacancy. They get every second sweep.
    preferred: BTreeSet<Group>,
    was_preferred: bool,
    /// The last of the others that got a sweep.
    last: Option<Group>,
}

impl Turns {
    fn take_next(&mut self) -> Option<Group> {
        self.was_preferred = !self.was_preferred && !self.preferred.is_empty();
        let group = if self.was_preferred {
            self.preferred.first()?.clone()
        } else {
            let after = self.last.as_ref().map_or(Unbounded, Excluded);
            let later = self.groups.range::<Group, _>((after, Unbounded)).next();
            self.last
                .insert(later.or(self.groups.first())?.clone())
                .clone()
        };
        self.groups.remove(&group);
        self.preferred.remove(&group);
        Some(group)
    }
}

fn hash(row: &Position, parity: u8) -> u64 {
    FixedState::default().hash_one((row, parity))
}

/// Returns the number of queued items that all sweeps of a class share.
fn room(class_size: usize) -> usize {
    class_size.div_ceil(4).max(1)
}

fn sweeps_max(class_size: usize) -> usize {
    (room(class_size) / LINE_SIZE_MIN).clamp(1, LINES_MAX)
}

impl SetAside {
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.len() * ROW_BYTES + self.groups.len() * GROUP_BYTES
    }

    /// Adds a row for the next round of its group.
    pub(super) fn insert(&mut self, row: &Position) {
        let rounds = self.groups.entry(row.group.clone()).or_default();
        let next = 1 - rounds.parity;
        rounds.rows[usize::from(next)] += u32::from(self.rows.insert(hash(row, next)));
    }

    /// Adds a row again whose item was queued, but has reached no worker. It stays part of the present round.
    pub(super) fn put_back(&mut self, row: &Position) {
        if let Some(rounds) = self.groups.get_mut(&row.group) {
            let is_new = self.rows.insert(hash(row, rounds.parity));
            rounds.rows[usize::from(rounds.parity)] += u32::from(is_new);
        }
    }

    pub(super) fn contains(&self, row: &Position) -> bool {
        !self.is_empty() && (0..2).any(|parity| self.rows.contains(&hash(row, parity)))
    }

    pub(super) fn is_due(&self, row: &Position) -> bool {
        let rounds = self.groups.get(&row.group);
        rounds.is_some_and(|it| self.rows.contains(&hash(row, it.parity)))
    }

    pub(super) fn remove(&mut self, row: &Position) {
        let Some(rounds) = self.groups.get_mut(&row.group) else {
            return;
        };
        for (parity, rows) in (0..).zip(&mut rounds.rows) {
            *rows = rows.saturating_sub(self.rows.remove(&hash(row, parity)).into());
        }
    }

    /// Returns whether groups wait for a sweep.
    fn is_crowded(&self) -> bool {
        !self.waiting.groups.is_empty()
    }

    /// Lets a group go before others that wait for a sweep.
    pub(super) fn prefer(&mut self, group: &Group) {
        if self.waiting.groups.contains(group) {
            self.waiting.preferred.insert(group.clone());
        }
    }

    pub(super) fn wants_to_read(&self, class_size: usize) -> bool {
        !self.low.is_empty() || (self.is_crowded() && self.sweeps.len() < sweeps_max(class_size))
    }

    /// Returns the next read, which the caller must end with [`SetAside::end_read`].
    pub(super) fn next_read(&mut self, class_size: usize) -> Option<Read> {
        let share = room(class_size) / self.groups.len().max(1);
        let size = share
            .clamp(LINE_SIZE_MIN, SWEEP_SIZE_MAX)
            .min(room(class_size));
        while self.sweeps.len() < sweeps_max(class_size)
            && let Some(group) = self.waiting.take_next()
        {
            let sweep = Sweep {
                cursor: Some(Position::before(group.clone())),
                queued: HashSet::default(),
                size,
                page: size,
                has_had_turn: false,
            };
            self.sweeps.insert(group.clone(), Box::new(sweep));
            self.low.insert(group);
        }
        let sweep = &self.sweeps[&self.low.pop_first()?];
        Some(Read {
            from: sweep.cursor.clone()?,
            rows: sweep.page,
            room: sweep.size - sweep.queued.len(),
        })
    }

    /// Records the rows whose items a read has queued, and the row at which the sweep continues.
    pub(super) fn end_read(&mut self, group: &Group, queued: Vec<Position>, to: Option<Position>) {
        let (Some(sweep), Some(rounds)) = (self.sweeps.get_mut(group), self.groups.get(group))
        else {
            return;
        };
        sweep.page = match queued.is_empty() {
            true => sweep.page.saturating_mul(2),
            false => sweep.size,
        };
        sweep.queued.extend(queued);
        sweep.cursor = to.filter(|_| rounds.rows[usize::from(rounds.parity)] > 0);
        self.review(group);
    }

    /// Frees the room of an item that is no longer queued.
    pub(super) fn vacate(&mut self, row: &Position) {
        let sweep = self.sweeps.get_mut(&row.group);
        if sweep.is_some_and(|it| it.queued.remove(row)) {
            self.review(&row.group);
        }
    }

    /// Follows a change of a sweep: ends its round if it is used up, and otherwise decides whether it reads on.
    fn review(&mut self, group: &Group) {
        let sweep = &self.sweeps[group];
        if sweep.cursor.is_some() && sweep.queued.len() <= sweep.size / 2 {
            self.low.insert(group.clone());
        } else if sweep.queued.is_empty() {
            self.sweeps.remove(group);
            self.low.remove(group);
            let rounds = self.groups.get_mut(group).expect("its round is running");
            rounds.is_running = false;
        }
    }

    /// Ends the sweeps that have had their turn, if other groups wait for one. Returns the rows of their queued items.
    pub(super) fn rotate(&mut self) -> Vec<Position> {
        let (mut rows, mut wanted) = (Vec::new(), self.waiting.groups.len());
        self.sweeps.retain(|group, sweep| {
            let ends = sweep.has_had_turn && wanted > 0;
            sweep.has_had_turn |= !sweep.queued.is_empty();
            if ends {
                wanted -= 1;
                rows.extend(sweep.queued.drain());
                self.low.remove(group);
                self.waiting.groups.insert(group.clone());
            }
            !ends
        });
        rows
    }

    /// Begins the rounds whose pause has ended, or all of them if the leader `has_room` for items that workers give back.
    pub(super) fn tick(&mut self, has_room: bool) {
        if self.rows.len() < self.rows.capacity() / 4 {
            self.rows.shrink_to_fit();
        }
        self.groups.retain(|group, rounds| {
            if rounds.is_running {
                return true;
            }
            rounds.paused_for += 1;
            let (has_paused, has_rows) = (rounds.paused_for > rounds.pause, rounds.rows != [0, 0]);
            if has_rows && (has_paused || has_room) {
                if !has_room {
                    rounds.pause = (2 * rounds.pause).clamp(2, PAUSE_MAX);
                }
                (rounds.parity, rounds.is_running) = (1 - rounds.parity, true);
                rounds.paused_for = 0;
                self.waiting.groups.insert(group.clone());
            }
            has_rows || !has_paused
        });
    }
}
