//! Gives a worker no more items than it can begin, if its SDK would put the others into a queue of its own.
//!
//! Python's SDK asks for 100 activities per core and has a few threads, and Java's runs one at a time. Timeouts, pauses, priorities
//! and other workers cannot reach an item that waits inside the SDK. So in a task hub with task queues, such a stream has a
//! *window*, which replaces its limit:
//!
//! ```text
//!   window = the worker's threads + spare items, while its work is short
//! ```
//!
//! No SDK says how many threads it has, and results do not show it before the first long activity has ended. So the stream's node
//! counts them with [probes](probing). Only that node paces: leaders just see claims for fewer items.

mod probing;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::time::Duration;

use longhaul_limiter::HubQueues;
use tokio::time::Instant;

use self::probing::{Count, PROBES_MAX, Probing};
use crate::WorkKind;

/// Spare items are those that the worker would begin within this time, at its recent rate. They also make turns wait, so that a turn
/// takes many results of a fan-out at once. Without them, a busy worker replays the orchestration for every few results.
const SPARE_TIME: Duration = Duration::from_millis(500);

/// Maximum number of spare items in a task hub with task queues. They go before urgent work and other tenants.
const FEW_SPARE: u32 = 16;

/// The threads on which an SDK runs its activities, in the order of their arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThreadPool {
    /// Number of threads with the SDK's defaults.
    pub assumed: u32,
    /// Whether they also run the batches of entities.
    pub runs_batches: bool,
}

/// How many items of a task hub may wait inside a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Spare {
    /// None, because the wait would count towards a timeout. Even short work can be followed by long work.
    None,
    /// Up to [`FEW_SPARE`].
    Few,
    /// Any number, because the task hub has no task queues. Its streams have no windows and get no probes: programs can notice
    /// these, and an orchestration is replayed more often if its turns do not wait behind its activities.
    Any,
}

impl Spare {
    pub(crate) fn of(queues: &HubQueues) -> Self {
        if queues.all().any(|it| it.definition.times_out()) {
            Self::None
        } else if queues.all().len() > 0 {
            Self::Few
        } else {
            Self::Any
        }
    }

    fn items_max(self) -> u32 {
        match self {
            Self::None => 0,
            Self::Few => FEW_SPARE,
            Self::Any => u32::MAX,
        }
    }
}

/// Numbers of a stream's leases that have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ends {
    /// Those whose worker has responded.
    pub(crate) responded: u32,
    /// Those whose worker may still run the item: after a timeout, a termination, or the loss of a leader.
    pub(crate) without_response: u32,
}

impl Ends {
    /// Divides `all` leases, of which up to `without_response` have had no response.
    pub(crate) fn of(all: u32, without_response: u32) -> Self {
        Self {
            responded: all.saturating_sub(without_response),
            without_response: all.min(without_response),
        }
    }

    pub(crate) fn all(self) -> u32 {
        self.responded + self.without_response
    }
}

/// Decides the windows of one stream, and when it gets probes.
#[derive(Debug)]
pub(crate) struct Pace {
    pool: ThreadPool,
    limits: [u32; 3],
    spare: Spare,
    /// Number of leased items that the worker is known to run at once, by kind.
    threads: [u32; 3],
    /// The highest count so far. While a round finds fewer, some threads are still occupied.
    most_threads: u32,
    /// Number of [occupied](crate::occupied) slots. Their threads are not among `threads`.
    occupied: u32,
    /// The lowest such number since the last round of probes began.
    occupied_in_round: u32,
    responses: [RecentResponses; 3],
    probing: Probing,
}

impl Pace {
    /// Creates the pace of a new stream. Its rounds of probes have the numbers after `last_round`.
    pub(crate) fn new(pool: ThreadPool, limits: [u32; 3], last_round: u64, now: Instant) -> Self {
        Self {
            pool,
            limits,
            spare: Spare::None,
            threads: [0; 3],
            most_threads: 0,
            occupied: 0,
            occupied_in_round: 0,
            responses: [RecentResponses::new(now); 3],
            probing: Probing::new(last_round, now),
        }
    }

    /// Follows the task queues of the stream's hub.
    pub(crate) fn set_spare(&mut self, spare: Spare, now: Instant) {
        if std::mem::replace(&mut self.spare, spare) != spare {
            self.probing.hurry(now);
        }
    }

    /// Sets the number of activities that the worker still runs without a lease.
    pub(crate) fn set_occupied(&mut self, occupied: u32, now: Instant) {
        self.occupied_in_round = self.occupied_in_round.min(occupied);
        if std::mem::replace(&mut self.occupied, occupied) > occupied {
            self.probing.hurry(now);
        }
    }

    /// Returns the number of slots that are not occupied.
    fn slots(&self, kind: WorkKind) -> u32 {
        let limit = self.limits[kind as usize];
        match kind {
            WorkKind::Activity => limit.saturating_sub(self.occupied),
            WorkKind::Orchestration | WorkKind::Entity => limit,
        }
    }

    /// Returns whether the number of items of this kind follows the threads. Turns are short and have no effects.
    fn paces(&self, kind: WorkKind) -> bool {
        match kind {
            WorkKind::Orchestration => false,
            WorkKind::Activity => true,
            WorkKind::Entity => self.pool.runs_batches,
        }
    }

    fn has_windows(&self) -> bool {
        // Probes need slots for activities. If the threads can fill all of these, no further thread may ever be found.
        let activity = WorkKind::Activity;
        let can_probe = self.usable_threads(activity) < self.slots(activity);
        self.spare != Spare::Any && !self.probing.is_ignored() && can_probe
    }

    /// Returns how many items of each kind the stream may have while it has these `activities`. If long ones occupy all threads, it
    /// gets no turns or batches. These would wait inside the worker, although another one may be idle.
    pub(crate) fn windows(&self, activities: u32, now: Instant) -> [u32; 3] {
        let is_occupied = self.is_occupied(activities, now);
        WorkKind::ALL.map(|kind| match kind {
            WorkKind::Orchestration if is_occupied => 0,
            WorkKind::Entity if is_occupied && self.pool.runs_batches => 0,
            _ => self.window(kind, now),
        })
    }

    fn is_occupied(&self, activities: u32, now: Instant) -> bool {
        let activity = WorkKind::Activity;
        // Until it responds to a probe, the worker may not be the SDK for which it is taken, and its threads may never be counted.
        let threads = match self.probing.has_response() {
            true => self.usable_threads(activity),
            false => self.pool.assumed.saturating_sub(self.occupied),
        };
        // Without a slot for probes, further threads would not be found.
        let occupying = threads..self.slots(activity);
        self.has_windows()
            && occupying.contains(&activities)
            && self.responses[activity as usize].count(now) == 0
    }

    /// Returns how many items of a kind the worker has threads for: at most its limit, and at least one unless slots are occupied.
    fn window(&self, kind: WorkKind, now: Instant) -> u32 {
        let limit = self.slots(kind);
        if !self.paces(kind) || !self.has_windows() {
            return limit;
        }
        let threads = self.usable_threads(kind);
        if threads == 0 {
            return 0;
        }
        // Long items may end together, too. Only short ones end more often than there are threads.
        let spare = self.responses[kind as usize]
            .count(now)
            .saturating_sub(threads);
        limit.min(threads.saturating_add(spare.min(self.spare.items_max())))
    }

    /// A program may have fewer threads than the default, so timeouts rely only on those that were counted.
    fn usable_threads(&self, kind: WorkKind) -> u32 {
        let least = match self.spare {
            Spare::None => 1,
            Spare::Few | Spare::Any => self.pool.assumed,
        };
        self.threads[kind as usize].max(least.saturating_sub(self.occupied))
    }

    /// Records that leases have ended. A thread whose item has had no response is not used again until a probe has found it free.
    pub(crate) fn note_ends(&mut self, kind: WorkKind, ends: Ends, now: Instant) {
        self.responses[kind as usize].add(ends.responded, now);
        self.probing.note_ends(kind, ends, now);
        if ends.without_response > 0 && self.paces(kind) {
            let threads = &mut self.threads[kind as usize];
            *threads = threads.saturating_sub(ends.without_response);
            self.probing.hurry(now);
        }
    }

    /// Records that the call with a probe's result is open. Returns until when it has to stay so; `None` if it may end. Has to be
    /// called again at that time.
    pub(crate) fn hold(&mut self, round: u64, index: u32, now: Instant) -> Option<Instant> {
        self.probing.hold(round, index, now)
    }

    /// Lets time pass, and takes the result of a round that is over. Returns the number of occupied slots in which its probes have
    /// run. The worker has dropped the results of so many activities.
    pub(crate) fn advance(&mut self, now: Instant) -> u32 {
        let Some(Count {
            threads: counted,
            is_inexact,
        }) = self.probing.finish(now)
        else {
            return 0;
        };
        for kind in WorkKind::ALL {
            if self.paces(kind) && counted[kind as usize] > self.usable_threads(kind) {
                self.probing.hurry(now);
            }
            self.threads[kind as usize] = self.threads[kind as usize].max(counted[kind as usize]);
        }
        let paced = WorkKind::ALL.into_iter().filter(|it| self.paces(*it));
        let found = paced.map(|it| counted[it as usize]).fold(0, u32::max);
        if found >= self.most_threads && !is_inexact {
            self.probing.confirm(found >= self.pool.assumed, now);
        }
        self.most_threads = self.most_threads.max(found);
        let activity = WorkKind::Activity as usize;
        (counted[activity] + self.occupied_in_round)
            .saturating_sub(self.limits[activity])
            .min(self.occupied_in_round)
    }

    /// Returns when [`Pace::advance`] or [`Pace::begin_round`] has something to do, while the stream has `leased` items.
    pub(crate) fn next_step(&self, leased: [u32; 3], now: Instant) -> Option<Instant> {
        self.probing
            .next_step(self.probes_wanted(leased, now) > 0, now)
    }

    /// Begins a round of probes if one is due. `sent` has the numbers of the leased items that the worker has been sent. Returns the
    /// number of the round and the indexes of its probes.
    pub(crate) fn begin_round(
        &mut self,
        sent: [u32; 3],
        now: Instant,
    ) -> Option<(u64, Range<u32>)> {
        let probes = self.probes_wanted(sent, now);
        let round = (probes > 0).then(|| self.probing.begin(sent, now))??;
        self.occupied_in_round = self.occupied;
        Some((round, 0..probes))
    }

    /// Only a stream that a window or its occupied slots hold back needs probes. They keep within its limit for activities.
    fn probes_wanted(&self, leased: [u32; 3], now: Instant) -> u32 {
        let activity = WorkKind::Activity;
        let activities = leased[activity as usize];
        let may_probe = self.spare != Spare::Any && !self.probing.is_ignored();
        if may_probe && self.occupied > 0 && activities >= self.slots(activity) {
            // The SDK keeps to its own limit, so these wait for as long as it really runs the activities of the occupied slots.
            let room = self.limits[activity as usize].saturating_sub(activities);
            return room.min(PROBES_MAX);
        }
        let is_held_back = |kind: &WorkKind| {
            (self.window(*kind, now)..self.slots(*kind)).contains(&leased[*kind as usize])
        };
        let threads = WorkKind::ALL.into_iter().filter(is_held_back);
        let threads = threads.map(|kind| self.threads[kind as usize].max(self.pool.assumed));
        let room = self.slots(activity).saturating_sub(activities);
        threads
            .max()
            .map_or(0, |it| it.saturating_mul(2).min(PROBES_MAX).min(room))
    }
}

/// Counts responses in periods of [`SPARE_TIME`].
#[derive(Clone, Copy, Debug)]
struct RecentResponses {
    since: Instant,
    present: u32,
    previous: u32,
}

impl RecentResponses {
    fn new(since: Instant) -> Self {
        Self {
            since,
            present: 0,
            previous: 0,
        }
    }

    fn at(self, now: Instant) -> Self {
        let age = now.saturating_duration_since(self.since);
        if age < SPARE_TIME {
            self
        } else if age < 2 * SPARE_TIME {
            Self {
                previous: self.present,
                ..Self::new(self.since + SPARE_TIME)
            }
        } else {
            Self::new(now)
        }
    }

    fn add(&mut self, responses: u32, now: Instant) {
        *self = self.at(now);
        self.present = self.present.saturating_add(responses);
    }

    /// Returns the larger number of the present and the previous period.
    fn count(self, now: Instant) -> u32 {
        let recent = self.at(now);
        recent.present.max(recent.previous)
    }
}
