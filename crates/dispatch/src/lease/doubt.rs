//! Leases that have returned to their worker after a node has stopped, or that began just before the worker closed its stream.
//!
//! Most SDKs drop a result that they cannot send, and an item that arrives while they stop. No SDK reports which items it is running. So
//! such a lease is *in doubt*: its worker may still run the item, or may never respond. It ends once the item has taken implausibly long.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use longhaul_types::{HubId, Timestamp};
use parking_lot::Mutex;

use super::{Body, Lease};
use crate::{RECONNECT_MAX, WorkKind};

/// How long a lease stays in doubt at most after a restart, if its worker has a name.
pub(crate) const NAMED_DOUBT_MAX: Duration = Duration::from_secs(60 * 60);

/// The same for an item that was on its way when its worker closed the stream. The end of the connection usually comes first.
pub(crate) const CLOSED_DOUBT_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// How long a stopping node waits at least for running items. So an item that is in doubt after a restart has taken longer.
pub const STOP_WAIT_MIN: Duration = Duration::from_secs(3);

/// How many shorter runs say as much about such an item as one run that was as long.
const SHORT_RUNS_PER_LONG: u32 = 100;

/// How many times longer than the longest recorded run an item in doubt may take.
const MARGIN: u32 = 4;

/// How long an item may take from its leader to the SDK's queue of work.
const TRANSIT_MAX: Duration = Duration::from_secs(2);

/// Maximum number of names whose runs are recorded.
const NAMES_MAX: usize = 4_096;

/// The doubt about one lease.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Doubt {
    /// When the lease returned, or was last confirmed.
    pub(crate) since: Timestamp,
    /// How long it lasts at most from then on.
    pub(crate) max: Duration,
}

/// The task hub, the kind and the name of activities, or of an entity's operations.
pub type RunName = (HubId, WorkKind, Arc<str>);

/// The recorded runs of one name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Runs {
    /// The number of the successful ones.
    pub count: u32,
    /// How many of these took at least [`STOP_WAIT_MIN`].
    pub long_count: u32,
    /// The duration of the longest one.
    pub longest: Duration,
}

impl Runs {
    /// Returns how long another run may plausibly take, up to `max`. A few runs prove little, so each similar one only halves the limit.
    fn limit(self, has_outlasted_stop: bool, max: Duration) -> Duration {
        let similar = match has_outlasted_stop {
            true => self.long_count.max(self.count / SHORT_RUNS_PER_LONG),
            false => self.count,
        };
        let unproven = max / 2_u32.saturating_pow(similar);
        let proven = self.longest.saturating_mul(MARGIN).max(RECONNECT_MAX);
        proven.max(unproven).min(max)
    }
}

/// The runs that the leaders on this node have seen. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct RunTimes(Arc<Mutex<BTreeMap<RunName, Runs>>>);

impl RunTimes {
    /// Adds runs to those of a name.
    pub fn add(&self, name: RunName, more: Runs) {
        let mut names = self.0.lock();
        if names.len() < NAMES_MAX || names.contains_key(&name) {
            let runs = names.entry(name).or_default();
            runs.count = runs.count.saturating_add(more.count);
            runs.long_count = runs.long_count.saturating_add(more.long_count);
            runs.longest = runs.longest.max(more.longest);
        }
    }

    /// Returns the runs of all names.
    #[must_use]
    pub fn all(&self) -> BTreeMap<RunName, Runs> {
        self.0.lock().clone()
    }

    /// Records the run of an activity or a batch, or the part of it that has passed.
    pub(super) fn record(&self, lease: &Lease, longest: Duration, has_succeeded: bool) {
        // A failure may have cut the run short, and one under a lease of an earlier leader has taken longer than this leader knows.
        let is_counted = has_succeeded && lease.delivery.waited.is_some();
        let run = Runs {
            count: is_counted.into(),
            long_count: (is_counted && longest >= STOP_WAIT_MIN).into(),
            longest,
        };
        for name in lease.run_names() {
            self.add(name, run);
        }
    }

    /// Returns how long the item of a lease may plausibly take, up to `max`.
    pub(super) fn limit(&self, lease: &Lease, max: Duration) -> Duration {
        let doubt = lease.doubt.as_ref();
        let has_outlasted_stop = doubt.is_none_or(|it| it.max != CLOSED_DOUBT_MAX);
        let names = self.0.lock();
        let runs = |name: RunName| names.get(&name).copied().unwrap_or_default();
        let limit = |name| runs(name).limit(has_outlasted_stop, max);
        lease.run_names().map(limit).max().unwrap_or(max)
    }
}

impl Lease {
    /// Returns the names under which its run is recorded. A batch has one for each kind of operation, because short reads say nothing
    /// about the other operations of their entity.
    fn run_names(&self) -> impl Iterator<Item = RunName> {
        let (hub, kind, name) = self.work();
        let (activity, operations): (_, BTreeSet<&String>) = match &self.body {
            Body::Batch(batch) => (None, batch.names.iter().collect()),
            _ => (Some(name.clone()), BTreeSet::new()),
        };
        let qualified = move |operation: &String| Arc::<str>::from(format!("{name}.{operation}"));
        let operations = operations.into_iter().map(qualified);
        let names = activity.into_iter().chain(operations);
        names.map(move |it| (hub, kind, it))
    }

    /// Records how long its item has run so far, because its stream or its leader goes away. Otherwise, only the shorter runs of its
    /// name would limit its doubt.
    pub(crate) fn record_unfinished_run(&self, now: Timestamp) {
        if let Some(stream) = self.stream().filter(|_| self.has_effects()) {
            stream.run_times.record(self, now.since(self.since), false);
        }
    }

    /// Returns whether this leader has handed out its item so recently that the worker may not have accepted it yet.
    pub(crate) fn may_be_in_transit(&self, now: Timestamp) -> bool {
        self.delivery.waited.is_some() && now.since(self.since) <= TRANSIT_MAX
    }

    /// Returns whether it has been in doubt for so long that its worker has probably dropped the item or its result.
    pub(crate) fn has_outlasted_doubt(&self, now: Timestamp) -> bool {
        let (Some(doubt), Some(stream)) = (&self.doubt, self.stream()) else {
            return false;
        };
        let limit = stream.run_times.limit(self, doubt.max);
        self.is_running() && now.since(doubt.since) >= limit
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::InstanceKey;
    use longhaul_engine::batch::BatchContext;
    use longhaul_types::{ExecutionId, InstanceId};

    use super::*;
    use crate::lease::Holder;
    use crate::{Class, Item, LeaseId};

    fn batch(operations: &[&str]) -> Lease {
        let key = InstanceKey::new(HubId(1), InstanceId::trusted("@account@a"));
        let body = Body::Batch(Arc::new(BatchContext {
            key: key.clone(),
            batch: 0,
            execution: ExecutionId::new("batch"),
            operations: Vec::new(),
            names: operations.iter().map(|it| (*it).to_owned()).collect(),
        }));
        let class = Class::of_entity(&key);
        let work = (Item::Batch(key), class, body);
        let since = Timestamp {
            seconds: 100,
            nanos: 0,
        };
        let mut lease = Lease::new(LeaseId::from_parts(1, 0), work, Holder::Lost, since);
        lease.delivery.waited = Some(Duration::ZERO);
        lease
    }

    #[test]
    fn short_operations_do_not_limit_the_other_operations_of_their_entity() {
        let (run_times, max) = (RunTimes::default(), RECONNECT_MAX * 30);
        for _ in 0..5 {
            run_times.record(&batch(&["get", "add"]), STOP_WAIT_MIN, true);
        }
        let limit = |operations: &[&str]| run_times.limit(&batch(operations), max);
        assert_eq!(limit(&["add"]), RECONNECT_MAX);
        assert_eq!(limit(&["import"]), max);
        assert_eq!(limit(&["get", "import"]), max);
    }
}
