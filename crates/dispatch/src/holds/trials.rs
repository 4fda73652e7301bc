//! Limits how fast a stream tries held items, so that a worker with bad code keeps its time for the work that it can do.
//!
//! A stream gets ten trials per second, which partitions divide by their share of the instances. Its first trial of each name is free, and
//! each success earns two more for that name. So a worker with good code starts at once, and reaches full speed in a few round trips.

use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use longhaul_types::{HashRange, Timestamp};

use crate::WorkKind;

/// The time between two paced trials of a stream, in all partitions together.
const INTERVAL: Duration = Duration::from_millis(100);

/// For how long a paced trial waits behind fresh work.
const YIELD_MAX: Duration = Duration::from_secs(5);

/// Maximum number of earned trials, for each name.
const EARNED_MAX: u32 = 64;

/// How long after its next trial was due a stream is forgotten. It has probably been closed.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// When a stream may try a held item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TrialTurn {
    /// Like any other item.
    Now,
    /// If it finds no other work.
    AfterFreshWork,
    /// Not yet.
    Later,
}

/// The trials of all streams in one partition.
#[derive(Debug)]
pub(crate) struct Trials {
    interval: Duration,
    streams: HashMap<u64, Pace>,
}

#[derive(Debug)]
struct Pace {
    due: Timestamp,
    /// The names that the stream has tried or rejected, each with its earned trials.
    earned: HashMap<(WorkKind, Arc<str>), u32>,
}

impl Trials {
    pub(super) fn new(range: HashRange) -> Self {
        Self {
            interval: INTERVAL * (1 << range.bits().min(12)),
            streams: HashMap::default(),
        }
    }

    pub(crate) fn turn(
        &self,
        stream: u64,
        (kind, name): (WorkKind, &Arc<str>),
        now: Timestamp,
    ) -> TrialTurn {
        let Some(pace) = self.streams.get(&stream) else {
            return TrialTurn::Now;
        };
        if pace.earned.get(&(kind, name.clone())) != Some(&0) || pace.due + YIELD_MAX <= now {
            TrialTurn::Now
        } else if pace.due <= now {
            TrialTurn::AfterFreshWork
        } else {
            TrialTurn::Later
        }
    }

    /// Records that a stream has got a held item.
    pub(crate) fn begin(&mut self, stream: u64, work: (WorkKind, &Arc<str>), now: Timestamp) {
        let interval = self.interval;
        let (due, earned) = self.entry(stream, work, now);
        match earned.checked_sub(1) {
            Some(rest) => *earned = rest,
            None => *due = now + interval,
        }
    }

    /// Records that a stream has completed one.
    pub(crate) fn succeed(&mut self, stream: u64, work: (WorkKind, &Arc<str>), now: Timestamp) {
        let (due, earned) = self.entry(stream, work, now);
        *earned = (*earned + 2).min(EARNED_MAX);
        *due = now.max(*due);
    }

    /// Records that a stream has reported a mismatch, so that it gets no free trial of this name.
    pub(crate) fn reject(&mut self, stream: u64, work: (WorkKind, &Arc<str>), now: Timestamp) {
        self.entry(stream, work, now);
    }

    pub(crate) fn forget_idle(&mut self, now: Timestamp) {
        self.streams.retain(|_, it| now < it.due + IDLE_MAX);
    }

    fn entry(
        &mut self,
        stream: u64,
        (kind, name): (WorkKind, &Arc<str>),
        now: Timestamp,
    ) -> (&mut Timestamp, &mut u32) {
        let pace = self.streams.entry(stream).or_insert_with(|| Pace {
            due: now + self.interval,
            earned: HashMap::default(),
        });
        let earned = pace.earned.entry((kind, name.clone())).or_default();
        (&mut pace.due, earned)
    }
}
