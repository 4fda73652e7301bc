//! Keeps the leases of workers whose node stops, and returns them when the workers open a stream on any node.
//!
//! ```text
//!   the node stops ─► tells all others, and stores the same in its data directory
//!   the worker's next stream opens ─► its node reports the leases to their leaders, in doubt
//! ```
//!
//! Only the nodes of streams know identities. A leader just moves a lease to the stream that is reported for it.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use super::{WorkerStream, WorkerStreams};
use crate::lease::doubt::{CLOSED_DOUBT_MAX, NAMED_DOUBT_MAX};
use crate::{
    LeaseHolder, RECONNECT_MAX, RunTimes, StreamLease, StreamState, Takeover, UNSEEN_MAX,
    WorkerIdentity,
};

/// How long a lease stays [in doubt](crate::lease::doubt) at most, if its worker sends no earlier results once it has reconnected. A
/// result that it has sent meanwhile may still be on its way.
const IDLE_DOUBT_MAX: Duration = Duration::from_secs(5);

/// When an SDK opens a new stream after its stream has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reconnects {
    /// After a backoff, while its items keep running.
    WhileRunning,
    /// After its last item, because it runs them on the thread that reads the stream.
    WhenIdle,
    /// After a backoff, but it can no longer send the results of its items.
    WithoutResults,
}

/// The worker of a stream on this node.
#[derive(Debug)]
pub(crate) struct Worker {
    identity: WorkerIdentity,
    reconnects: Reconnects,
    /// Whether it has no name, and another stream had its identity when the node began to stop.
    is_ambiguous: AtomicBool,
}

impl StreamState {
    /// Returns the holder of its leases after its node has stopped.
    fn holder_after_stop(&self) -> LeaseHolder {
        let is_finishing = self.is_finishing.load(Ordering::SeqCst);
        let (worker, wait) = match self.worker.get() {
            // The next stream without a name would be that of the worker's replacement.
            worker if is_finishing => {
                let named = worker.filter(|_| self.spec.worker_id.is_some());
                (named.map(|it| it.identity), UNSEEN_MAX)
            }
            None => (None, RECONNECT_MAX),
            Some(it) if it.reconnects == Reconnects::WithoutResults => {
                (Some(it.identity), RECONNECT_MAX)
            }
            Some(it) if it.is_ambiguous.load(Ordering::Relaxed) => (None, UNSEEN_MAX),
            Some(it) if it.reconnects == Reconnects::WhenIdle => (Some(it.identity), UNSEEN_MAX),
            Some(it) => (Some(it.identity), RECONNECT_MAX),
        };
        let until = Instant::now() + wait;
        LeaseHolder::Reconnecting { until, worker }
    }
}

impl WorkerStream {
    /// Sets the worker of the stream, and gives the stream the leases that wait for that worker. Must be called before the first poll.
    pub fn identify(&self, identity: WorkerIdentity, reconnects: Reconnects) {
        self.state.worker.get_or_init(|| Worker {
            identity,
            reconnects,
            is_ambiguous: AtomicBool::new(false),
        });
        self.worker_streams.return_leases(&self.state);
    }
}

impl WorkerStreams {
    /// Returns how long activities and batches have taken.
    #[must_use]
    pub fn run_times(&self) -> &RunTimes {
        &self.0.run_times
    }

    /// Sets whether a node that drains leaves the streams and connections of busy workers alone. If one ends meanwhile, its worker has
    /// stopped, too.
    pub fn set_undisturbed(&self, are_undisturbed: bool) {
        self.0
            .are_undisturbed
            .store(are_undisturbed, Ordering::SeqCst);
    }

    /// Returns the numbers of the connections on which workers have streams.
    #[must_use]
    pub fn connections(&self) -> HashSet<u64> {
        let states = self.states();
        HashSet::from_iter(states.iter().filter_map(|it| it.connection.get().copied()))
    }

    /// Returns whether the stop of this node may be the reason why a stream ends now.
    pub(super) fn ends_with_node(&self, state: &StreamState) -> bool {
        let is_undisturbed = self.0.are_undisturbed.load(Ordering::SeqCst) && state.out() > 0;
        self.is_draining() && !is_undisturbed
    }

    /// Marks the nameless workers that cannot be told apart, so that none of them gets the leases of another.
    pub(super) fn find_ambiguous_workers(&self) {
        let states = self.states();
        let nameless = states
            .iter()
            .filter(|it| it.spec.worker_id.is_none() && !it.is_finishing.load(Ordering::SeqCst));
        let mut first = HashMap::new();
        for worker in nameless.filter_map(|it| it.worker.get()) {
            if let Some(other) = first.insert(worker.identity, worker) {
                other.is_ambiguous.store(true, Ordering::Relaxed);
                worker.is_ambiguous.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Keeps the leases of a stream that ends with its node.
    pub(super) fn await_reconnection(&self, state: &StreamState) {
        for partition in self.partitions().iter() {
            let leases = partition.read(|it| it.leases.held_by(state.id));
            self.0.leases.add(leases.unwrap_or_default());
        }
        let holder = state.holder_after_stop();
        self.0.leases.reconnect_stream(state.id, holder);
    }

    /// Returns the leases that may be unknown after this node has stopped. Their workers are marked as reconnecting.
    #[must_use]
    pub fn leases_at_stop(&self) -> Vec<StreamLease> {
        let mut leases = self.0.leases.all();
        for partition in self.partitions().iter() {
            let of_leader = partition.read(|it| it.leases.known_only_here());
            leases.extend(of_leader.unwrap_or_default());
        }
        let states = self.states();
        let holders: HashMap<u64, LeaseHolder> =
            HashMap::from_iter(states.iter().map(|it| (it.id, it.holder_after_stop())));
        leases.retain_mut(|lease| {
            if let LeaseHolder::Stream(stream) = lease.holder
                && let Some(holder) = holders.get(&stream)
            {
                lease.holder = *holder;
            }
            matches!(lease.holder, LeaseHolder::Reconnecting { until, .. } if until > Instant::now())
        });
        leases.sort_by_key(|it| it.id.number);
        leases
    }

    /// Keeps the leases that a stopping node has announced. A worker with a name may be connected here already. A nameless one that is
    /// connected is another process.
    pub(crate) fn expect_workers(&self, leases: Vec<StreamLease>) {
        let workers: HashSet<_> = leases.iter().filter_map(StreamLease::awaited).collect();
        self.0.leases.add(leases);
        for state in self.states() {
            let is_awaited = |it: &Worker| workers.contains(&it.identity);
            if state.spec.worker_id.is_some() && state.worker.get().is_some_and(is_awaited) {
                self.return_leases(&state);
            }
        }
    }

    /// Gives a stream the leases that wait for its worker, and tells their leaders.
    fn return_leases(&self, state: &Arc<StreamState>) {
        let is_open = !self.is_draining() && !state.is_draining();
        let Some(worker) = state.worker.get().filter(|_| is_open) else {
            return;
        };
        let doubt_max = match (worker.reconnects, &state.spec.worker_id) {
            (Reconnects::WithoutResults, _) | (Reconnects::WhenIdle, Some(_)) => IDLE_DOUBT_MAX,
            (Reconnects::WhileRunning, Some(_)) => NAMED_DOUBT_MAX,
            // The stream may be that of another process, while the worker still runs its items.
            (_, None) => UNSEEN_MAX,
        };
        let known = &self.0.leases;
        let mut leases = known.resume(worker.identity, state.id, doubt_max);
        leases.retain(|lease| {
            // Removed first, because a leader that steps down adds its leases again.
            known.note_response(lease.id);
            let is_elsewhere = self.take_over_anywhere(lease, Some(state)) == Takeover::Declined;
            if is_elsewhere {
                known.add([lease.clone()]);
            }
            is_elsewhere
        });
        if self.stream(state.id).is_none() {
            // It has ended meanwhile.
            known.end_stream(state.id);
            for partition in self.partitions().iter() {
                partition.stream_lost(state.id);
            }
        } else if let Some(client) = self.client().filter(|_| !leases.is_empty()) {
            client.report_in_doubt(state.clone(), leases);
        }
    }

    /// Reports the leases of a stream that its worker has closed. Their leaders doubt those that began a moment ago.
    pub(super) fn doubt_last_items(&self, state: &Arc<StreamState>) {
        let doubted = |leases: Vec<StreamLease>| {
            let undoubted = leases.into_iter().filter(|it| it.doubt_max.is_none());
            Vec::from_iter(undoubted.map(|lease| StreamLease {
                doubt_max: Some(CLOSED_DOUBT_MAX),
                ..lease
            }))
        };
        for partition in self.partitions().iter() {
            let leases = partition.read(|it| it.leases.held_by(state.id));
            for lease in doubted(leases.unwrap_or_default()) {
                partition.take_over(&lease, Some(state));
            }
        }
        let elsewhere = doubted(self.0.leases.of_stream(state.id));
        if let Some(client) = self.client().filter(|_| !elsewhere.is_empty()) {
            client.report_in_doubt(state.clone(), elsewhere);
        }
    }

    /// Reports a lease to the replicas here that own its instance. One that is behind still covers the halves that were split off.
    pub(super) fn take_over_anywhere(
        &self,
        lease: &StreamLease,
        stream: Option<&Arc<StreamState>>,
    ) -> Takeover {
        let (partitions, hash) = (self.partitions(), lease.key.hashed());
        let mut owners = Vec::from_iter(partitions.iter().filter(|it| it.range().covers(hash)));
        owners.sort_by_key(|it| std::cmp::Reverse(it.range().bits()));
        let mut outcomes = owners.into_iter().map(|it| it.take_over(lease, stream));
        let decided = outcomes.find(|it| *it != Takeover::Declined);
        decided.unwrap_or(Takeover::Declined)
    }
}
