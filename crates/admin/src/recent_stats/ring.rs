//! A ring buffer of the newest steps of one length.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::{DispatchStats, HubStats, LatencyHistogram, StreamView};
use longhaul_proto::admin::v1::{QueueStep, Step as WireStep};
use longhaul_types::{HubId, Timestamp};

/// Maximum number of hubs that a step counts separately; all others are counted together.
const SINGLE_HUBS_MAX: usize = 100;

/// Maximum number of task queues that a step counts, in all hubs together.
const QUEUES_MAX: usize = 200;
/// The id under which the other hubs are counted together. No hub has this id.
const OTHERS: HubId = HubId(0);

/// The newest steps of one length.
pub(super) struct Ring {
    step_seconds: u32,
    steps_max: usize,
    steps: VecDeque<Step>,
}

struct Step {
    number: u64,
    hubs: BTreeMap<HubId, StepStats>,
    /// Only those that had work.
    queues: BTreeMap<(HubId, Arc<str>), QueueStep>,
}

/// The events in a hub during a step, and its state at the end of the step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct StepStats {
    created: u64,
    completed: u64,
    failed: u64,
    terminated: u64,
    dispatched: Box<[u32]>,
    turnaround: Box<[u32]>,
    queued: u64,
    parked: u64,
    workers: Workers,
}

/// The workers of a hub: open streams, and the work items that are leased to them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Workers {
    streams: u64,
    out: u64,
}

/// Returns the workers of each hub.
pub(super) fn workers(streams: &[StreamView]) -> Vec<(HubId, Workers)> {
    let mut hubs: BTreeMap<HubId, Workers> = BTreeMap::new();
    for stream in streams {
        let workers = hubs.entry(stream.spec.hub).or_default();
        workers.streams += 1;
        workers.out += stream.out.iter().copied().map(u64::from).sum::<u64>();
    }
    hubs.into_iter().collect()
}

impl Ring {
    pub(super) fn new(step_seconds: u32, steps_max: usize) -> Self {
        Self {
            step_seconds,
            steps_max,
            steps: VecDeque::new(),
        }
    }

    pub(super) fn step_seconds(&self) -> u32 {
        self.step_seconds
    }

    /// Returns the time that the ring can cover.
    pub(super) fn window(&self) -> Duration {
        Duration::from_secs(u64::from(self.step_seconds) * self.steps_max as u64)
    }

    fn number(&self, at: Timestamp) -> u64 {
        u64::try_from(at.seconds).unwrap_or(0) / u64::from(self.step_seconds)
    }

    /// Adds events to the step that contains `now`, and replaces its state.
    pub(super) fn record(
        &mut self,
        now: Timestamp,
        stats: &DispatchStats,
        workers: &[(HubId, Workers)],
    ) {
        let number = self.number(now);
        let is_new = self.steps.back().is_none_or(|last| last.number < number);
        if is_new {
            self.steps.push_back(Step {
                number,
                hubs: BTreeMap::new(),
                queues: BTreeMap::new(),
            });
            if self.steps.len() > self.steps_max {
                self.steps.pop_front();
            }
        }
        // If the clock was set back, the events count for the last step.
        let step = self.steps.back_mut().expect("just made sure");
        step.hubs.values_mut().for_each(StepStats::forget_moment);
        for (hub, stats) in &stats.hubs {
            step.of(*hub).add(stats);
        }
        step.record_queues(stats);
        for (hub, workers) in workers {
            let known = &mut step.of(*hub).workers;
            known.streams += workers.streams;
            known.out += workers.out;
        }
    }

    /// Returns up to `steps` steps of one hub, or of all hubs together. The last one is the step before the one that
    /// contains `now`.
    pub(super) fn newest(&self, steps: usize, now: Timestamp, hub: Option<HubId>) -> Vec<WireStep> {
        self.before(steps, now)
            .map(|step| step.to_wire(hub))
            .collect()
    }

    /// Returns the same steps as [`Ring::newest`], with nothing but the task queues of a hub.
    pub(super) fn newest_of_queues(
        &self,
        steps: usize,
        now: Timestamp,
        hub: HubId,
    ) -> Vec<WireStep> {
        let steps = self.before(steps, now).map(|step| {
            let queues = step.queues.iter().filter(|((of, _), _)| *of == hub);
            WireStep {
                number: step.number,
                queues: queues
                    .map(|((_, name), it)| (name.to_string(), *it))
                    .collect(),
                ..WireStep::default()
            }
        });
        steps.collect()
    }

    fn before(&self, steps: usize, now: Timestamp) -> impl Iterator<Item = &Step> {
        let end = self.number(now);
        let from = end.saturating_sub(steps as u64);
        self.steps
            .iter()
            .filter(move |step| (from..end).contains(&step.number))
    }
}

impl Step {
    fn record_queues(&mut self, stats: &DispatchStats) {
        for known in self.queues.values_mut() {
            (known.waiting, known.running) = (0, 0);
        }
        for (name, stats) in &stats.queues {
            let more = QueueStep {
                dispatched: stats.dispatched.count(),
                waiting: stats.waiting,
                running: stats.running,
            };
            if more != QueueStep::default()
                && (self.queues.len() < QUEUES_MAX || self.queues.contains_key(name))
            {
                add_queue(self.queues.entry(name.clone()).or_default(), more);
            }
        }
    }

    fn of(&mut self, hub: HubId) -> &mut StepStats {
        let has_room = self.hubs.len() < SINGLE_HUBS_MAX || self.hubs.contains_key(&hub);
        let hub = if has_room { hub } else { OTHERS };
        self.hubs.entry(hub).or_default()
    }

    fn to_wire(&self, hub: Option<HubId>) -> WireStep {
        let mut to_wire = WireStep {
            number: self.number,
            ..WireStep::default()
        };
        for (of, stats) in &self.hubs {
            if hub.is_none_or(|hub| hub == *of) {
                add(&mut to_wire, stats.to_wire());
            }
        }
        to_wire
    }
}

impl StepStats {
    /// Resets the state, which is recorded anew with every addition to a step.
    fn forget_moment(&mut self) {
        (self.queued, self.parked) = (0, 0);
        self.workers = Workers::default();
    }

    fn add(&mut self, stats: &HubStats) {
        self.created += stats.created;
        self.completed += stats.ended.completed;
        self.failed += stats.ended.failed;
        self.terminated += stats.ended.terminated;
        for work in &stats.work {
            put_over(&mut self.dispatched, &work.dispatched);
            put_over(&mut self.turnaround, &work.turnaround);
        }
        self.queued += stats.queued;
        self.parked += stats.parked;
    }

    fn to_wire(&self) -> WireStep {
        WireStep {
            number: 0,
            created: self.created,
            completed: self.completed,
            failed: self.failed,
            terminated: self.terminated,
            dispatched: self.dispatched.to_vec(),
            answered: self.turnaround.to_vec(),
            queued: self.queued,
            out: self.workers.out,
            parked: self.parked,
            streams: self.workers.streams,
            ..WireStep::default()
        }
    }
}

fn put_over(counts: &mut Box<[u32]>, more: &LatencyHistogram) {
    if more.counts().is_empty() {
        return;
    }
    let mut sum = LatencyHistogram::of_counts(counts);
    sum.merge(more);
    *counts = sum.counts().into();
}

/// Merges the steps of several nodes: adds up those with the same number.
pub(crate) fn merge(all_series: impl IntoIterator<Item = Vec<WireStep>>) -> Vec<WireStep> {
    let mut steps: BTreeMap<u64, WireStep> = BTreeMap::new();
    for step in all_series.into_iter().flatten() {
        let number = step.number;
        let known = steps.entry(number).or_default();
        add(known, step);
        known.number = number;
    }
    steps.into_values().collect()
}

fn add_queue(sum: &mut QueueStep, more: QueueStep) {
    sum.dispatched += more.dispatched;
    sum.waiting += more.waiting;
    sum.running += more.running;
}

fn add(sum: &mut WireStep, more: WireStep) {
    for (name, queue) in more.queues {
        add_queue(sum.queues.entry(name).or_default(), queue);
    }
    sum.created += more.created;
    sum.completed += more.completed;
    sum.failed += more.failed;
    sum.terminated += more.terminated;
    sum.queued += more.queued;
    sum.out += more.out;
    sum.parked += more.parked;
    sum.streams += more.streams;
    for (counts, more) in [
        (&mut sum.dispatched, more.dispatched),
        (&mut sum.answered, more.answered),
    ] {
        counts.resize(counts.len().max(more.len()), 0);
        for (count, more) in counts.iter_mut().zip(more) {
            *count = count.saturating_add(more);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp { seconds, nanos: 0 }
    }

    fn stats(hub: u32, created: u64) -> DispatchStats {
        let mut of_hub = HubStats {
            created,
            queued: created,
            ..HubStats::default()
        };
        of_hub.work[0].turnaround.record(Duration::from_millis(1));
        let mut stats = DispatchStats::default();
        stats.hubs.insert(HubId(hub), of_hub);
        stats
    }

    fn to_wire(ring: &Ring, now: i64, hub: Option<u32>) -> Vec<(u64, u64, u64)> {
        let steps = ring.newest(10, at(now), hub.map(HubId)).into_iter();
        steps
            .map(|step| (step.number, step.created, step.queued))
            .collect()
    }

    #[test]
    fn steps_have_their_events_and_their_final_state() {
        let mut ring = Ring::new(10, 3);
        ring.record(at(101), &stats(1, 5), &[]);
        ring.record(at(105), &stats(1, 2), &[]);
        ring.record(at(111), &stats(2, 1), &[]);
        assert_eq!(
            to_wire(&ring, 119, None),
            [(10, 7, 2)],
            "the last step is not complete"
        );
        assert_eq!(to_wire(&ring, 120, None), [(10, 7, 2), (11, 1, 1)]);
        assert_eq!(to_wire(&ring, 120, Some(2)), [(10, 0, 0), (11, 1, 1)]);
        assert_eq!(to_wire(&ring, 300, None), [], "long ago");
        for second in [121, 131, 141] {
            ring.record(at(second), &DispatchStats::default(), &[]);
        }
        assert_eq!(
            to_wire(&ring, 150, None),
            [(12, 0, 0), (13, 0, 0), (14, 0, 0)]
        );
    }

    #[test]
    fn hubs_beyond_the_limit_are_counted_together() {
        let mut ring = Ring::new(10, 3);
        for hub in 1..=300 {
            ring.record(at(1), &stats(hub, 1), &[]);
        }
        assert_eq!(ring.steps[0].hubs.len(), SINGLE_HUBS_MAX + 1);
        assert_eq!(to_wire(&ring, 10, None)[0].1, 300);
    }

    #[test]
    fn nodes_are_added_up() {
        let of_node = |created: &[(i64, u64)]| {
            let mut ring = Ring::new(10, 10);
            for (second, created) in created {
                ring.record(at(*second), &stats(1, *created), &[]);
            }
            ring.newest(10, at(100), None)
        };
        let merged = merge([of_node(&[(10, 1), (20, 2)]), of_node(&[(20, 4), (30, 8)])]);
        let steps: Vec<(u64, u64)> = merged.iter().map(|it| (it.number, it.created)).collect();
        assert_eq!(steps, [(1, 1), (2, 6), (3, 8)]);
        assert_eq!(LatencyHistogram::of_counts(&merged[1].answered).count(), 2);
    }
}
