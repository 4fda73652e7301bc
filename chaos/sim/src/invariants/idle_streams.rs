//! Work does not wait beside an idle stream that accepts it, and a limit that has room is used.
//!
//! A stream is *owed* an item while all of this holds. After [`WAIT_MAX`] of that, it or another stream must have got an
//! item of that name.
//!
//! - Its worker has no item at all, and was not slower than the timeout for turns within [`STALL`].
//! - An item that it accepts waits at a leader, or was given back by other streams only.
//! - No fault has begun or ended within [`SETTLING`], no leader has changed within [`TAKEOVER`], and neither of the two
//!   nodes has a stalled disk. A link that stays cut is no excuse, because the plans leave a way through a third node.
//! - The item's task queue is not paused, and its limits have room by the count of the workers. The limiter can work:
//!   all partitions have leaders, no disk is slow, and no change of a task queue is under way. A rate adds the time of one item.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Invariant;
use super::situation::{InHand, Rule, SETTLING, Situation, checked, queue_of};
use crate::orchestrations::ORCHESTRATIONS;
use crate::trace_event::{AtWorker, InjectedFault, TraceEvent, Waiting};

const WAIT_MAX: Duration = Duration::from_secs(2);

/// A turn that a worker has for this long may be taken from it: the timeout, less the time in transit.
const SLOW_TURN: Duration = Duration::from_millis(9_500);

/// For how long its stream may then get nothing: 40 s, which leaders check every 5 s.
const STALL: Duration = Duration::from_secs(45);

/// Time in which a new leader asks for leases, twice, and opens its session with the limiter.
pub(super) const TAKEOVER: Duration = Duration::from_secs(3);

/// With syncs of this many milliseconds, the sessions with a limiter may take seconds to open.
const SLOW_MILLIS: u64 = 500;

pub(super) fn all() -> [Box<dyn Invariant>; 2] {
    [false, true].map(|of_task_queues| {
        checked(IdleStreams {
            of_task_queues,
            ..IdleStreams::default()
        })
    })
}

#[derive(Default)]
struct IdleStreams {
    /// Whether this judges the work in task queues, or the other work.
    of_task_queues: bool,
    streams: BTreeMap<u64, Stream>,
    waiting: Vec<Waiting>,
    has_leaders: bool,
    /// The items that workers have got, by instance and task id.
    items: BTreeMap<(String, Option<i32>), Item>,
    /// The instances that may have a slot, each with its task queue.
    slots: BTreeMap<String, &'static str>,
    calm_from: Duration,
    /// Since when each stream is owed an item of a name.
    owed: BTreeMap<(u64, String), Duration>,
}

struct Stream {
    host: u64,
    names: Option<Vec<&'static str>>,
    stalled_until: Duration,
}

#[derive(Default)]
struct Item {
    name: String,
    latest_delivery: u64,
    is_given_back: bool,
    /// The streams that have had it.
    streams: BTreeSet<u64>,
}

impl IdleStreams {
    /// Returns the names of the items that a stream is owed now.
    fn owed_to(&self, situation: &Situation, number: u64, stream: &Stream) -> Vec<&str> {
        let is_busy = situation
            .in_hand
            .values()
            .any(|it| it.item.stream == number);
        if is_busy
            || situation.now < self.calm_from.max(stream.stalled_until)
            || situation.is_stalled(stream.host)
        {
            return vec![];
        }
        let waiting = self.waiting.iter();
        let waiting = waiting.filter(|it| !situation.is_stalled(it.host));
        let given_back = self.items.values().filter(|it| {
            it.is_given_back && !it.streams.contains(&number) && !situation.is_disturbed()
        });
        let all = (waiting.map(|it| (it.name.as_str(), it.is_held)))
            .chain(given_back.map(|it| (it.name.as_str(), true)));
        all.filter(|(name, _)| stream.names.as_ref().is_none_or(|it| it.contains(name)))
            .filter(|(name, is_held)| self.may_go(situation, name, *is_held))
            .map(|(name, _)| name)
            .collect()
    }

    /// Returns whether nothing but the lack of a worker may hold an item back. `is_held` says whether it needs a permit.
    fn may_go(&self, situation: &Situation, name: &str, is_held: bool) -> bool {
        let queue = queue_of(name);
        let Some(definition) = situation.definitions(queue).last() else {
            return !self.of_task_queues;
        };
        let limiter_works = self.has_leaders
            && !situation.has_change_under_way()
            && situation.slow_disks.values().all(|it| *it < SLOW_MILLIS);
        let (limit, used) = if ORCHESTRATIONS.contains(&name) {
            let slots = self.slots.values().filter(|it| **it == queue);
            (definition.limits.instances, slots.count())
        } else {
            let running = situation.activities(queue);
            (definition.limits.concurrency, running.count())
        };
        let has_room = !is_held || limit.is_none_or(|limit| used < limit as usize);
        self.of_task_queues && limiter_works && definition.pause.is_none() && has_room
    }

    fn release(&mut self, now: Duration, in_hand: &InHand, is_given_back: bool) {
        let InHand { item, since, .. } = in_hand;
        if let Some(stream) = self.streams.get_mut(&item.stream)
            && item.task.is_none()
            && now - *since >= SLOW_TURN
        {
            stream.stalled_until = now + STALL;
        }
        if let Some(known) = self.items.get_mut(&(item.instance.clone(), item.task))
            && is_given_back
            && known.latest_delivery == item.delivery
        {
            known.is_given_back = true;
            if item.is_first_turn {
                self.slots.remove(&item.instance);
            }
        }
    }

    fn excuse(&mut self, until: Duration) {
        self.calm_from = self.calm_from.max(until);
    }
}

impl Rule for IdleStreams {
    fn name(&self) -> &'static str {
        if self.of_task_queues {
            "a limit that has room is used"
        } else {
            "an idle stream gets the work that it accepts"
        }
    }

    fn judge(&mut self, situation: &Situation, moment: &TraceEvent) -> Result<(), String> {
        let now = situation.now;
        match moment {
            TraceEvent::AtWorker(AtWorker::Opens {
                stream,
                host,
                names,
                ..
            }) => {
                let opened = Stream {
                    host: *host,
                    names: names.clone(),
                    stalled_until: now,
                };
                self.streams.insert(*stream, opened);
            }
            TraceEvent::AtWorker(AtWorker::Gets(item)) => {
                self.owed.retain(|(_, name), _| *name != item.name);
                let known = self.items.entry((item.instance.clone(), item.task));
                let known = known.or_default();
                known.name.clone_from(&item.name);
                (known.latest_delivery, known.is_given_back) = (item.delivery, false);
                known.streams.insert(item.stream);
                if item.task.is_none() {
                    let queue = queue_of(&item.name);
                    self.slots.insert(item.instance.clone(), queue);
                }
            }
            TraceEvent::AtWorker(AtWorker::Releases {
                delivery,
                is_given_back,
            }) => self.release(now, &situation.in_hand[delivery], *is_given_back),
            TraceEvent::TurnDone {
                instance,
                ends: true,
                ..
            } => drop(self.slots.remove(instance)),
            TraceEvent::Waits { work, has_leaders } => {
                self.waiting.clone_from(work);
                self.has_leaders = *has_leaders;
            }
            TraceEvent::Leads { .. } | TraceEvent::InjectedFault(InjectedFault::Split(..)) => {
                self.excuse(now + TAKEOVER);
            }
            TraceEvent::InjectedFault(InjectedFault::Ends(host, _)) => {
                self.streams.retain(|_, it| it.host != *host);
                self.excuse(now + SETTLING);
            }
            TraceEvent::InjectedFault(
                InjectedFault::Starts(_)
                | InjectedFault::Cut(_)
                | InjectedFault::Mended(_)
                | InjectedFault::SlowDisk(_, 0 | SLOW_MILLIS..),
            ) => self.excuse(now + SETTLING),
            _ => {}
        }
        Ok(())
    }

    fn pass_time(&mut self, situation: &Situation) -> Result<(), String> {
        let mut owed = BTreeMap::new();
        for (number, stream) in &self.streams {
            for name in self.owed_to(situation, *number, stream) {
                let key = (*number, name.to_owned());
                let since = self.owed.get(&key).copied().unwrap_or(situation.now);
                let interval = situation.interval(queue_of(name)).unwrap_or_default();
                if situation.now - since > WAIT_MAX + interval {
                    let (host, waiting) = (stream.host, &self.waiting);
                    return Err(format!(
                        "stream {number} of host {host} is owed {name} since {since:?}: {waiting:?}"
                    ));
                }
                owed.insert(key, since);
            }
        }
        self.owed = owed;
        Ok(())
    }
}
