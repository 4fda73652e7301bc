//! Statistics of a partition since they were last collected: rates, latencies, and the names that fail.
//!
//! They are plain numbers under the partition's lock, and start from zero after each collection. Numbers that were not
//! collected before a leadership ends are kept for the next collection, unless the replica stops.

use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use foldhash::HashMap;
use longhaul_engine::entity::Failures;
use longhaul_engine::{Instance, InstanceKey, Status};
use longhaul_limiter::QueueName;
use longhaul_types::{HubId, InstanceId, Timestamp};

use crate::{FailureCause, NameStats, WorkKind};

/// Maximum number of names whose failures are counted between two collections.
const FAILING_NAMES_MAX: usize = 100;
/// Maximum number of names whose activities are counted between two collections.
const ACTIVITY_NAMES_MAX: usize = 500;
/// Maximum number of names whose ended instances are counted separately between two collections.
const ENDED_NAMES_MAX: usize = 2_000;
/// Maximum size of the failure details that are kept with a name, in bytes.
const DETAILS_BYTES_MAX: usize = 4 << 10;

/// Statistics since the last collection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DispatchStats {
    /// By task hub.
    pub hubs: HashMap<HubId, HubStats>,
    /// Failures by the name of the orchestration, activity or entity.
    pub failing: HashMap<(HubId, WorkKind, Arc<str>), FailureSample>,
    /// Failures of activities by the name of their worker.
    pub failing_workers: HashMap<(HubId, WorkKind, Arc<str>), FailureSample>,
    /// Activities that workers have run, by name, whether they failed or not.
    pub activities: HashMap<(HubId, Arc<str>), u64>,
    /// Instances that have ended, by name. `None` stands for the names beyond the limit.
    pub ended: HashMap<(HubId, Option<Arc<str>>), NameStats>,
    /// By task queue.
    pub queues: HashMap<(HubId, QueueName), QueueStats>,
}

/// Statistics of a task queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueStats {
    /// Time from ready to leased.
    pub dispatched: LatencyHistogram,
    /// Activities that have failed by its timeout.
    pub timed_out: u64,
    /// Activities that have failed because they were delivered too often.
    pub undelivered: u64,
    /// Items that wait now.
    pub waiting: u64,
    /// Activities and batches that are at workers now.
    pub running: u64,
}

impl QueueStats {
    /// Counts an activity that the server has failed.
    pub fn count_failure(&mut self, cause: FailureCause) {
        match cause {
            FailureCause::Timeout(_) | FailureCause::HeartbeatTimeout(_) => self.timed_out += 1,
            FailureCause::Deliveries(_) => self.undelivered += 1,
        }
    }
}

/// Statistics of a task hub.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HubStats {
    /// Instances created.
    pub created: u64,
    /// Instances that ended, by final status.
    pub ended: TerminalCounts,
    /// Work items by [`WorkKind`].
    pub work: [WorkStats; 3],
    /// Time from when timers were due until they had fired.
    pub timers: LatencyHistogram,
    /// Work items that wait for a worker now.
    pub queued: u64,
    /// Work items that are parked now.
    pub parked: u64,
}

/// Numbers of instances that have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TerminalCounts {
    /// Their orchestrator returned.
    pub completed: u64,
    /// Their orchestrator failed.
    pub failed: u64,
    /// They were terminated or canceled.
    pub terminated: u64,
}

/// Statistics of the work items of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkStats {
    /// Time from ready to leased.
    pub dispatched: LatencyHistogram,
    /// Time from leased to completed.
    pub turnaround: LatencyHistogram,
    /// Abandoned by workers, or leased for too long.
    pub abandoned: u64,
    /// Lost with their streams.
    pub lost: u64,
    /// Completions that came too late.
    pub stale: u64,
}

/// The failures of one name, with details of the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureSample {
    /// Number of failures.
    pub count: u64,
    /// Time of the last one.
    pub at: Timestamp,
    /// Instance of the last one.
    pub instance: InstanceId,
    /// Encoded `TaskFailureDetails` of the last one, unless they are too long.
    pub details: Option<Bytes>,
    /// Number of dropped signals among the failures of an entity.
    pub dropped: u64,
}

/// A histogram of durations. Two buckets cover a factor of two.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LatencyHistogram([u32; BUCKETS]);

/// Number of buckets. They cover 64 µs to more than two hours.
const BUCKETS: usize = 56;
/// Durations below 2^6 µs are in the first bucket.
const SMALLEST_BITS: u32 = 6;

impl Default for LatencyHistogram {
    fn default() -> Self {
        Self([0; BUCKETS])
    }
}

impl LatencyHistogram {
    /// Adds a duration.
    pub fn record(&mut self, duration: Duration) {
        let count = &mut self.0[bucket(duration)];
        *count = count.saturating_add(1);
    }

    /// Removes a duration, unless it has been collected already.
    pub(crate) fn retract(&mut self, duration: Duration) {
        let count = &mut self.0[bucket(duration)];
        *count = count.saturating_sub(1);
    }

    /// Adds the durations of another histogram.
    pub fn merge(&mut self, other: &Self) {
        for (count, more) in self.0.iter_mut().zip(other.0) {
            *count = count.saturating_add(more);
        }
    }

    /// Returns the number of durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.0.iter().copied().map(u64::from).sum()
    }

    /// Returns the approximate duration that this share of the durations (0 to 1) does not exceed, or `None` if there
    /// are none.
    #[must_use]
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss
    )]
    pub fn quantile(&self, share: f64) -> Option<Duration> {
        let wanted = share * self.count() as f64;
        let mut before = 0.0;
        for (bucket, count) in self
            .0
            .iter()
            .copied()
            .enumerate()
            .filter(|(_, count)| *count > 0)
        {
            let count = f64::from(count);
            if before + count >= wanted {
                let (from, to) = (floor_us(bucket) as f64, floor_us(bucket + 1) as f64);
                let into = ((wanted - before) / count).clamp(0.0, 1.0);
                return Some(Duration::from_micros((from + into * (to - from)) as u64));
            }
            before += count;
        }
        None
    }

    /// Returns the middle of each bucket that is not empty, and the number of durations in it.
    pub fn buckets(&self) -> impl Iterator<Item = (Duration, u32)> {
        let all = self.0.iter().copied().enumerate();
        all.filter(|(_, count)| *count > 0).map(|(bucket, count)| {
            let middle = u64::midpoint(floor_us(bucket), floor_us(bucket + 1));
            (Duration::from_micros(middle), count)
        })
    }

    /// Returns the numbers of all buckets, shortest durations first, without zeros at the end.
    #[must_use]
    pub fn counts(&self) -> &[u32] {
        let last = self.0.iter().rposition(|count| *count > 0);
        &self.0[..last.map_or(0, |last| last + 1)]
    }

    /// Creates a histogram from its [`LatencyHistogram::counts`]. Numbers for which there is no bucket are ignored.
    #[must_use]
    pub fn of_counts(counts: &[u32]) -> Self {
        let mut latencies = Self::default();
        for (bucket, count) in latencies.0.iter_mut().zip(counts) {
            *bucket = *count;
        }
        latencies
    }
}

fn bucket(duration: Duration) -> usize {
    let us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
    let bits = us.max(1).ilog2();
    let Some(octave) = bits.checked_sub(SMALLEST_BITS) else {
        return 0;
    };
    let upper_half = us >> (bits - 1) & 1;
    let bucket = octave as usize * 2 + usize::from(upper_half == 1);
    bucket.min(BUCKETS - 1)
}

/// Returns the lower bound of a bucket in microseconds.
fn floor_us(bucket: usize) -> u64 {
    if bucket == 0 {
        return 0;
    }
    let octave = 1 << (SMALLEST_BITS as usize + bucket / 2);
    octave + octave / 2 * (bucket as u64 % 2)
}

impl DispatchStats {
    /// Returns the counters of a task queue.
    pub fn queue(&mut self, hub: HubId, queue: &QueueName) -> &mut QueueStats {
        self.queues.entry((hub, queue.clone())).or_default()
    }

    /// Adds the statistics of another partition.
    pub fn merge(&mut self, other: Self) {
        let Self {
            hubs,
            failing,
            failing_workers,
            activities,
            ended,
            queues,
        } = other;
        for (hub, more) in hubs {
            self.hubs.entry(hub).or_default().merge(&more);
        }
        for (name, failing) in failing {
            self.fail(name, failing);
        }
        for (worker, failing) in failing_workers {
            add_failure(&mut self.failing_workers, worker, failing);
        }
        for (name, count) in activities {
            *self.activities.entry(name).or_default() += count;
        }
        for ((hub, name), more) in ended {
            self.ended_of(hub, name).merge(&more);
        }
        for (
            queue,
            QueueStats {
                dispatched,
                timed_out,
                undelivered,
                waiting,
                running,
            },
        ) in queues
        {
            let sum = self.queues.entry(queue).or_default();
            sum.dispatched.merge(&dispatched);
            sum.timed_out += timed_out;
            sum.undelivered += undelivered;
            sum.waiting += waiting;
            sum.running += running;
        }
    }

    /// Returns the counters of one kind of work in a task hub.
    pub fn work(&mut self, hub: HubId, kind: WorkKind) -> &mut WorkStats {
        &mut self.hubs.entry(hub).or_default().work[kind as usize]
    }

    fn ended_of(&mut self, hub: HubId, name: Option<Arc<str>>) -> &mut NameStats {
        let mut key = (hub, name);
        if self.ended.len() >= ENDED_NAMES_MAX && !self.ended.contains_key(&key) {
            key.1 = None;
        }
        self.ended.entry(key).or_default()
    }

    /// Counts an instance that was created or has ended. Ignores other changes of its status.
    pub(crate) fn status_changed(&mut self, key: &InstanceKey, instance: &Instance) {
        let at = instance.completed_at.unwrap_or(instance.updated_at);
        if instance.status.is_terminal() {
            let of_name = self.ended_of(key.hub, Some(instance.name.clone()));
            of_name.record(instance.status, at.since(instance.created_at));
        }
        let hub = self.hubs.entry(key.hub).or_default();
        match instance.status {
            // It was suspended or resumed before its first turn.
            Status::Pending if instance.queued_suspension().is_some() => {}
            Status::Pending => hub.created += 1,
            Status::Completed => hub.ended.completed += 1,
            Status::Terminated | Status::Canceled => hub.ended.terminated += 1,
            Status::Failed => {
                hub.ended.failed += 1;
                let name = (key.hub, WorkKind::Orchestration, instance.name.clone());
                self.fail(
                    name,
                    FailureSample::once(at, key, instance.failure.as_ref()),
                );
            }
            Status::Running | Status::Suspended => {}
        }
    }

    pub(crate) fn activity_ended(&mut self, hub: HubId, name: &Arc<str>) {
        let name = (hub, name.clone());
        if let Some(count) = self.activities.get_mut(&name) {
            *count += 1;
        } else if self.activities.len() < ACTIVITY_NAMES_MAX {
            self.activities.insert(name, 1);
        }
    }

    /// Counts the failure of an activity, and keeps a sample of it.
    pub fn activity_failed(
        &mut self,
        name: Arc<str>,
        worker: Option<Arc<str>>,
        at: Timestamp,
        key: &InstanceKey,
        details: &Bytes,
    ) {
        let sample = FailureSample::once(at, key, Some(details));
        if let Some(worker) = worker {
            add_failure(
                &mut self.failing_workers,
                (key.hub, WorkKind::Activity, worker),
                sample.clone(),
            );
        }
        self.fail((key.hub, WorkKind::Activity, name), sample);
    }

    /// Counts the failures of a batch. Returns whether they are the first of this name.
    pub(crate) fn operations_failed(&mut self, key: &InstanceKey, failures: &Failures) -> bool {
        let name: Arc<str> = key.id.entity_name().unwrap_or_default().into();
        let names = self.failing.len();
        for (counted, is_dropped) in [(&failures.failed, false), (&failures.dropped, true)] {
            if let Some(it) = counted {
                let sample = FailureSample {
                    count: it.count,
                    dropped: if is_dropped { it.count } else { 0 },
                    ..FailureSample::once(it.at, key, Some(&it.details))
                };
                self.fail((key.hub, WorkKind::Entity, name.clone()), sample);
            }
        }
        self.failing.len() > names
    }

    fn fail(&mut self, name: (HubId, WorkKind, Arc<str>), failing: FailureSample) {
        add_failure(&mut self.failing, name, failing);
    }
}

fn add_failure<K: Eq + Hash>(all: &mut HashMap<K, FailureSample>, name: K, failing: FailureSample) {
    if let Some(known) = all.get_mut(&name) {
        known.merge(failing);
    } else if all.len() < FAILING_NAMES_MAX {
        all.insert(name, failing);
    }
}

impl FailureSample {
    /// Adds further failures of the same name.
    pub fn merge(&mut self, mut other: Self) {
        if self.at <= other.at {
            std::mem::swap(self, &mut other);
        }
        self.count += other.count;
        self.dropped += other.dropped;
    }

    fn once(at: Timestamp, key: &InstanceKey, details: Option<&Bytes>) -> Self {
        let details = details.filter(|details| details.len() <= DETAILS_BYTES_MAX);
        Self {
            count: 1,
            at,
            instance: key.id.clone(),
            // A copy, because a slice would keep the whole log entry in memory.
            details: details.map(|details| Bytes::copy_from_slice(details)),
            dropped: 0,
        }
    }
}

impl HubStats {
    /// Adds the statistics of another partition.
    pub fn merge(&mut self, other: &Self) {
        self.created += other.created;
        self.ended.completed += other.ended.completed;
        self.ended.failed += other.ended.failed;
        self.ended.terminated += other.ended.terminated;
        for (work, more) in self.work.iter_mut().zip(&other.work) {
            work.dispatched.merge(&more.dispatched);
            work.turnaround.merge(&more.turnaround);
            work.abandoned += more.abandoned;
            work.lost += more.lost;
            work.stale += more.stale;
        }
        self.timers.merge(&other.timers);
        self.queued += other.queued;
        self.parked += other.parked;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn us(us: u64) -> Duration {
        Duration::from_micros(us)
    }

    #[test]
    fn buckets_adjoin_and_hold_what_is_in_them() {
        for number in 0..BUCKETS {
            let (from, to) = (floor_us(number), floor_us(number + 1));
            assert!(from < to, "{number}");
            assert_eq!(bucket(us(from)), number, "from {from}");
            assert_eq!(bucket(us(to - 1)), number, "to {to}");
        }
        assert_eq!(bucket(Duration::MAX), BUCKETS - 1);
    }

    #[test]
    fn quantiles_are_near() {
        let mut latencies = LatencyHistogram::default();
        assert_eq!(latencies.quantile(0.5), None);
        (1..=1_000).for_each(|ms| latencies.record(Duration::from_millis(ms)));
        assert_eq!(latencies.count(), 1_000);
        for (share, expected) in [(0.5, 500.0), (0.9, 900.0), (0.99, 990.0)] {
            let found = latencies.quantile(share).expect("there are some");
            let found = found.as_secs_f64() * 1_000.0;
            assert!((found / expected - 1.0).abs() < 0.2, "{share}: {found}");
        }
        assert_eq!(LatencyHistogram::of_counts(latencies.counts()), latencies);
        let of_buckets: u64 = latencies.buckets().map(|(_, count)| u64::from(count)).sum();
        assert_eq!(of_buckets, 1_000);
    }

    #[test]
    fn ended_instances_of_names_beyond_the_limit_are_counted_together() {
        let mut stats = DispatchStats::default();
        for number in 0..ENDED_NAMES_MAX + 7 {
            let of_name = stats.ended_of(HubId(1), Some(number.to_string().into()));
            of_name.record(Status::Completed, us(5));
        }
        assert_eq!(stats.ended.len(), ENDED_NAMES_MAX + 1);
        assert_eq!(stats.ended[&(HubId(1), None)].count(), 7);
    }

    #[test]
    fn the_last_failure_of_a_name_is_kept_and_all_are_counted() {
        let key = |id: &str| InstanceKey::new(HubId(1), InstanceId::trusted(id));
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        let details = Bytes::from_static(b"why");
        let mut stats = DispatchStats::default();
        stats.activity_failed("A".into(), None, at(2), &key("late"), &details);
        let mut other = DispatchStats::default();
        other.activity_failed("A".into(), None, at(1), &key("early"), &details);
        stats.merge(other);
        let (_, failing) = stats.failing.iter().next().expect("one");
        assert_eq!((failing.count, failing.instance.as_str()), (2, "late"));
        for number in 0..2 * FAILING_NAMES_MAX {
            stats.activity_failed(number.to_string().into(), None, at(1), &key("i"), &details);
        }
        assert_eq!(stats.failing.len(), FAILING_NAMES_MAX);
    }
}
