//! The worker streams of this node. Each one takes work from the partitions that are led here, and from other nodes.
//!
//! ```text
//!   stream.rs   one stream: claims work while it has free slots
//!   mod.rs      all streams: opens, drains and closes them
//!   wake.rs     wakes one stream for each work item that becomes ready
//!   repeat.rs   wakes them again while work stays queued
//!   claim.rs    takes a stream's share of the ready items, the oldest first
//!   blocked.rs  reports why streams get none of the waiting work
//!   pacer.rs    gives a stream no more items than its worker has threads for
//!   hung.rs     frees occupied slots, and stops the streams that an operator releases
//!   hosted_partition.rs  the partitions of this node, as streams see them
//!   reconnection.rs  returns their leases to workers whose node has stopped
//!   remote.rs   the subscriptions of other nodes
//!   arrivals.rs callers that wait for work without taking it, such as autoscalers
//!   departures.rs  the work that streams accepted that have ended
//! ```

mod arrivals;
mod blocked;
mod claim;
mod departures;
mod hosted_partition;
mod hung;
mod pacer;
mod reconnection;
mod remote;
mod remote_suspects;
mod repeat;
mod stream;
mod wake;

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use longhaul_types::{HubId, NodeId};
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

use self::arrivals::AwaitedWork;
pub(crate) use self::claim::first_priority;
use self::departures::Departures;
pub use self::hosted_partition::HostedPartition;
pub use self::pacer::Probe;
pub use self::reconnection::Reconnects;
pub(crate) use self::reconnection::Worker;
use self::remote_suspects::RemoteSuspects;
pub(crate) use self::repeat::WaitingWork;
pub use self::stream::WorkerStream;
pub use self::wake::Reminder;
use self::wake::Rotation;
use crate::claims::{Client, LeasesRequest, Subscription};
use crate::eligibility::Work;
use crate::fan_out::FanOutShares;
use crate::idle_check::CheckState;
use crate::occupied::{Occupants, OccupiedSlots};
use crate::{
    Backlogs, Capabilities, Class, Extensions, Foreign, Introduction, LeaseHolder, Profile,
    RunTimes, StreamAddress, StreamLeases, StreamSpec, StreamState, WorkKind, WorkerName,
};

/// The worker streams of this node. Cheap to clone.
#[derive(Clone, Default)]
pub struct WorkerStreams(Arc<Registry>);

/// A weak reference for partitions. Streams refer to partitions, so that a strong one would keep both alive.
#[derive(Clone)]
pub struct WeakWorkerStreams(Weak<Registry>);

impl WeakWorkerStreams {
    /// Returns the worker streams, unless they were dropped.
    pub fn upgrade(&self) -> Option<WorkerStreams> {
        self.0.upgrade().map(WorkerStreams)
    }
}

#[derive(Default)]
struct Registry {
    by_hub: RwLock<HashMap<HubId, HubStreams>>,
    partitions: RwLock<Arc<[Arc<dyn HostedPartition>]>>,
    /// The streams of other nodes that have claimed work here. Closed ones are removed when the next one is added.
    foreign: Mutex<Vec<Weak<StreamState>>>,
    /// Whether any worker with a store for large payloads has connected. Most claims need not search for one.
    has_seen_payload_store: AtomicBool,
    last_id: AtomicU64,
    draining: AtomicBool,
    /// See [`WorkerStreams::set_undisturbed`].
    are_undisturbed: AtomicBool,
    /// Claims work of other nodes; not set on a single node.
    client: OnceLock<Client>,
    leases: StreamLeases,
    run_times: RunTimes,
    backlogs: Backlogs,
    occupants: Occupants,
    departures: Mutex<Departures>,
    check: CheckState,
    /// Notified when work has become ready about which other nodes were not told, because a stream here is about to
    /// take it.
    kept_here: Notify,
    /// Notified when any work has become ready.
    new_work: Arc<Notify>,
}

/// The streams that take work of one hub.
#[derive(Default)]
struct HubStreams {
    streams: Vec<Arc<StreamState>>,
    /// Subscriptions for streams of other nodes.
    subscriptions: Vec<Arc<Subscription>>,
    fan_outs: Mutex<FanOutShares>,
    /// Work for which callers of [`WorkerStreams::arrival`] wait.
    awaited: Vec<Arc<AwaitedWork>>,
    /// The stream and the subscription that are woken next, by kind.
    next_stream: [Rotation; 3],
    next_subscription: [Rotation; 3],
}

impl HubStreams {
    /// Wakes the streams of the other kind when a stream with the capabilities `left` takes no more work. They may now
    /// get instances that were left to that stream because they cannot replay them.
    fn wake_streams_of_other_kind(&self, left: Capabilities) {
        let others = |it: Capabilities| it.computes_turns != left.computes_turns;
        let streams = self.streams.iter();
        for state in streams.filter(|it| others(it.spec.capabilities)) {
            state.wake_if_looking();
        }
        let subscriptions = self.subscriptions.iter();
        for subscription in subscriptions.filter(|it| others(it.profile.capabilities)) {
            subscription.wake_if_looking(WorkKind::Orchestration);
        }
    }

    fn is_empty(&self) -> bool {
        self.streams.is_empty() && self.subscriptions.is_empty() && self.awaited.is_empty()
    }
}

/// A worker stream of this node, for the dashboard and the CLI.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamView {
    /// Number of the stream on this node.
    pub number: u64,
    /// The settings with which it was opened.
    pub spec: StreamSpec,
    /// Information about its client.
    pub introduction: Option<Introduction>,
    /// Numbers of leased items, by [`WorkKind`].
    pub out: [u32; 3],
    /// Numbers of items that it may have now. They are below its limits while its worker has too few threads.
    pub windows: [u32; 3],
    /// Whether it gets no new items, because its worker is about to disconnect or has an expired credential.
    pub draining: bool,
    /// Whether its worker has an expired credential, and is not about to disconnect.
    pub expired: bool,
    /// Whether its worker does not respond to pings.
    pub unresponsive: bool,
    /// For how long its client is known not to have read it, while work has waited.
    pub unread_for: Option<Duration>,
    /// The slots of activities that its worker still runs without a lease.
    pub occupied: OccupiedSlots,
}

impl StreamView {
    fn of(state: &StreamState) -> Self {
        let is_expired = state.expired.load(Ordering::Relaxed);
        Self {
            number: state.id,
            spec: state.spec.clone(),
            introduction: state.introduction.get().cloned(),
            out: state.leased(),
            occupied: state.occupied_slots(),
            windows: state.windows(),
            draining: state.is_draining() || is_expired,
            expired: is_expired && !state.is_draining(),
            unresponsive: state.unresponsive.load(Ordering::Relaxed),
            unread_for: state.idleness.unread_for(tokio::time::Instant::now()),
        }
    }
}

impl std::fmt::Debug for WorkerStreams {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("WorkerStreams")
    }
}

impl WorkerStreams {
    /// Returns a weak reference.
    pub fn downgrade(&self) -> WeakWorkerStreams {
        WeakWorkerStreams(Arc::downgrade(&self.0))
    }

    /// Sets the partitions that have a replica here. Called whenever they change.
    pub fn set_partitions(&self, partitions: impl Iterator<Item = impl HostedPartition>) {
        *self.0.partitions.write() = partitions.map(|it| Arc::new(it) as _).collect();
    }

    pub(crate) fn partitions(&self) -> Arc<[Arc<dyn HostedPartition>]> {
        self.0.partitions.read().clone()
    }

    /// Returns the first work that waits in the partitions that this node leads.
    pub fn backlogs(&self) -> &Backlogs {
        &self.0.backlogs
    }

    /// Opens a stream.
    #[must_use]
    pub fn open(&self, spec: StreamSpec) -> WorkerStream {
        let state = self.new_state(spec, None);
        self.0.occupants.open(&state);
        let mut by_hub = self.0.by_hub.write();
        let of_hub = by_hub.entry(state.spec.hub).or_default();
        of_hub.streams.push(state.clone());
        drop(by_hub);
        WorkerStream {
            remote_poller: self.0.client.get().map(|client| client.open(&state)),
            state,
            worker_streams: self.clone(),
            claimed: VecDeque::new(),
            pause: None,
            remote_suspects: RemoteSuspects::default(),
            fan_out_pause: None,
            pacer: None,
        }
    }

    pub(crate) fn new_state(&self, spec: StreamSpec, foreign: Option<Foreign>) -> Arc<StreamState> {
        let id = self.0.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        self.note_capabilities(spec.capabilities);
        let mut state = StreamState::new(id, spec, foreign);
        state.run_times = self.0.run_times.clone();
        let state = Arc::new(state);
        if state.origin.is_some() {
            let mut foreign = self.0.foreign.lock();
            foreign.retain(|it| it.strong_count() > 0);
            foreign.push(Arc::downgrade(&state));
        }
        state
    }

    fn note_capabilities(&self, worker: Capabilities) {
        let seen = &self.0.has_seen_payload_store;
        seen.fetch_or(worker.extensions.large_payloads, Ordering::Relaxed);
    }

    /// Must be called before the stream stops taking work.
    fn record_departure(&self, spec: &StreamSpec) {
        self.0.departures.lock().record(Profile::of(spec));
    }

    fn remove(&self, hub: HubId, remove: impl FnOnce(&mut HubStreams)) {
        let mut by_hub = self.0.by_hub.write();
        if let Some(of_hub) = by_hub.get_mut(&hub) {
            remove(of_hub);
            if of_hub.is_empty() {
                by_hub.remove(&hub);
            }
        }
    }

    /// Returns the leases that streams here hold and that no leader here knows.
    #[must_use]
    pub fn leases(&self) -> &StreamLeases {
        &self.0.leases
    }

    /// Returns whether there may be leases that a new leader on this node does not know.
    pub fn may_hold_leases(&self) -> bool {
        self.0.client.get().is_some() || !self.0.leases.is_empty()
    }

    /// Asks all nodes to report the leases of their streams in a partition that this node leads in `term`, and takes over
    /// those of streams on this node.
    pub async fn report_leases(&self, partition: &dyn HostedPartition, term: u64) {
        if let Some(client) = self.0.client.get() {
            let request = LeasesRequest {
                partition: partition.id(),
                range: partition.range(),
                term,
            };
            client.request_leases(request).await;
        }
        for lease in self.0.leases.in_range(partition.range()) {
            let LeaseHolder::Stream(number) = lease.holder else {
                // It also stays here, because the leader does not know the identity of its worker.
                partition.take_over(&lease, None);
                continue;
            };
            let Some(stream) = self.stream(number) else {
                self.0.leases.end([lease.id.number]);
                continue;
            };
            // Until the leader counts it, because a closed stream ends as soon as it seems to have no items.
            stream.take_slot(lease.kind());
            self.0.leases.end([lease.id.number]);
            partition.take_over(&lease, Some(&stream));
            stream.free_slots(lease.kind(), 1);
            if self.stream(number).is_none() {
                // It has ended meanwhile.
                partition.stream_lost(number);
            }
        }
    }

    pub(crate) fn client(&self) -> Option<&Client> {
        self.0.client.get()
    }

    pub(crate) fn check_state(&self) -> &CheckState {
        &self.0.check
    }

    /// Returns the streams that are open on this node, in no particular order.
    pub(crate) fn states(&self) -> Vec<Arc<StreamState>> {
        let by_hub = self.0.by_hub.read();
        let streams = by_hub.values().flat_map(|of_hub| &of_hub.streams);
        streams.cloned().collect()
    }

    /// Returns those, and the streams of other nodes that have claimed work here.
    pub(crate) fn all_states(&self) -> Vec<Arc<StreamState>> {
        let mut states = self.states();
        states.extend(self.0.foreign.lock().iter().filter_map(Weak::upgrade));
        states
    }

    /// Returns the streams of all nodes that get no work from this one, because others have just taken over their turns.
    #[must_use]
    pub fn stalled(&self, here: NodeId) -> Vec<StreamAddress> {
        let partitions = self.partitions();
        let stalled = partitions
            .iter()
            .filter_map(|it| it.read(|it| it.stalls.streams(here)));
        stalled.flatten().collect()
    }

    pub(crate) fn stream(&self, number: u64) -> Option<Arc<StreamState>> {
        let by_hub = self.0.by_hub.read();
        let mut streams = by_hub.values().flat_map(|of_hub| &of_hub.streams);
        streams.find(|stream| stream.id == number).cloned()
    }

    pub(crate) fn close(&self, state: &Arc<StreamState>) {
        let reconnects = self.ends_with_node(state);
        if reconnects {
            self.await_reconnection(state);
        }
        self.0.leases.end_stream(state.id);
        self.record_departure(&state.spec);
        self.0.occupants.close(state);
        self.remove(state.spec.hub, |of_hub| {
            of_hub.streams.retain(|other| other.id != state.id);
            of_hub.wake_streams_of_other_kind(state.spec.capabilities);
        });
        for partition in self.partitions().iter() {
            match reconnects {
                true => partition.stream_reconnects(state.id),
                false => partition.stream_lost(state.id),
            }
        }
    }

    /// Leases no more work to any stream. Each stream ends when none of its items is leased.
    pub fn drain(&self) {
        self.find_ambiguous_workers();
        self.0.draining.store(true, Ordering::Release);
        let by_hub = self.0.by_hub.read();
        for state in by_hub.values().flat_map(|of_hub| &of_hub.streams) {
            state.node_stops.store(true, Ordering::Relaxed);
            state.waker.wake();
        }
    }

    /// Returns whether [`WorkerStreams::drain`] was called.
    #[must_use]
    pub fn is_draining(&self) -> bool {
        self.0.draining.load(Ordering::Acquire)
    }

    /// Returns the streams that workers of a hub, or of all hubs, have opened on this node.
    #[must_use]
    pub fn streams(&self, hub: Option<HubId>) -> Vec<StreamView> {
        let by_hub = self.0.by_hub.read();
        let of_hub = by_hub
            .iter()
            .filter(|(of, _)| hub.is_none_or(|hub| hub == **of));
        let streams = of_hub.flat_map(|(_, of_hub)| &of_hub.streams);
        let mut views: Vec<StreamView> = streams.map(|state| StreamView::of(state)).collect();
        views.sort_unstable_by_key(|view| view.number);
        views
    }

    /// Returns the number of leased items on all streams.
    #[must_use]
    pub fn out(&self) -> u64 {
        let by_hub = self.0.by_hub.read();
        let streams = by_hub.values().flat_map(|of_hub| &of_hub.streams);
        streams.map(|state| u64::from(state.out())).sum()
    }

    /// Returns whether a stream that takes work now, here or on another node, accepts the class and can replay its
    /// histories.
    pub fn has_native(&self, hub: HubId, kind: WorkKind, class: &Class) -> bool {
        self.has_worker(hub, kind, class, Extensions::NONE)
    }

    /// Returns whether there is such a stream with certain extensions. One with a payload store still counts for a while after it has ended.
    pub fn has_worker(
        &self,
        hub: HubId,
        kind: WorkKind,
        class: &Class,
        needed: Extensions,
    ) -> bool {
        if needed.large_payloads && !self.0.has_seen_payload_store.load(Ordering::Relaxed) {
            return false;
        }
        let work = Work::for_native_fit(kind, class);
        let fits = |filters: &Option<_>, worker: Capabilities| {
            worker.extensions.include(needed)
                && work.check_profile(filters.as_ref(), worker).is_ok()
        };
        let is_connected = self.0.by_hub.read().get(&hub).is_some_and(|of_hub| {
            let mut streams = of_hub.streams.iter().filter(|it| !it.is_draining());
            let mut profiles = of_hub.subscriptions.iter().map(|it| &it.profile);
            streams.any(|it| fits(&it.spec.filters, it.spec.capabilities))
                || profiles.any(|it| fits(&it.filters, it.capabilities))
        });
        is_connected
            || (needed.large_payloads && self.0.departures.lock().awaits_payload_store(hub, fits))
    }

    /// Returns for how long there has been no such stream; `None` if there is one.
    pub fn lacks_native_for(&self, hub: HubId, kind: WorkKind, class: &Class) -> Option<Duration> {
        let is_lacking = !self.has_native(hub, kind, class);
        is_lacking.then(|| self.0.departures.lock().since_last(hub, kind, class))
    }

    /// Gives no new items to the streams of a worker. They stay open, and their items stay leased. Returns whether
    /// there are such streams.
    #[must_use]
    pub fn drain_worker(&self, hub: HubId, worker: &WorkerName) -> bool {
        self.drain_streams(hub, |stream| stream.is_of(worker))
    }

    /// Ends the wait for the completions of a worker's closed streams, because it has opened another one. So it has not
    /// stopped, and may have lost items with the old stream.
    fn end_closed_streams(&self, of: &StreamState) {
        if let Some(connection) = of.connection.get() {
            self.each(
                |state| state.connection.get() == Some(connection),
                |state| {
                    let is_of_worker = (state.spec.hub, &state.spec.worker_id)
                        == (of.spec.hub, &of.spec.worker_id);
                    if is_of_worker && state.is_closed.swap(false, Ordering::SeqCst) {
                        state.waker.wake();
                    }
                },
            );
        }
    }

    fn drain_streams(&self, hub: HubId, is_meant: impl Fn(&StreamState) -> bool) -> bool {
        let by_hub = self.0.by_hub.read();
        let Some(of_hub) = by_hub.get(&hub) else {
            return false;
        };
        let streams = of_hub.streams.iter().filter(|it| is_meant(it));
        let streams: Vec<Arc<StreamState>> = streams.cloned().collect();
        for state in &streams {
            self.record_departure(&state.spec);
            state.drain();
            state.waker.wake();
            of_hub.wake_streams_of_other_kind(state.spec.capabilities);
        }
        drop(by_hub);
        if let Some(client) = self.0.client.get() {
            for state in &streams {
                client.drain(state.id);
            }
        }
        !streams.is_empty()
    }

    /// Sets whether the worker on a connection responds to pings. While it does not, its streams get no new items.
    pub fn set_responsive(&self, connection: u64, responsive: bool) {
        self.each(|state| state.connection.get() == Some(&connection), |state| {
            state.unresponsive.store(!responsive, Ordering::Relaxed);
            if responsive {
                state.waker.wake();
            } else {
                tracing::info!(
                    worker = state.spec.worker_id,
                    out = state.out(),
                    "a worker does not answer pings, because it is busy or stuck; it gets no new work until it does"
                );
            }
        });
    }

    /// Sets whether the credential of the call that has opened a stream has expired. While it has, the stream gets no new
    /// items. Other streams on its connection are not affected, because a proxy may have opened them for other workers.
    pub fn set_expired(&self, call: u64, expired: bool) {
        self.each(
            |state| state.call.get() == Some(&call),
            |state| {
                state.expired.store(expired, Ordering::Relaxed);
                if !expired {
                    state.waker.wake();
                }
            },
        );
    }

    /// Returns the number of leased items on the stream that a call has opened.
    #[must_use]
    pub fn leased_to(&self, call: u64) -> u64 {
        let mut leased = 0;
        self.each(
            |state| state.call.get() == Some(&call),
            |state| leased += u64::from(state.out()),
        );
        leased
    }

    fn each(&self, is_wanted: impl Fn(&StreamState) -> bool, mut visit: impl FnMut(&StreamState)) {
        let by_hub = self.0.by_hub.read();
        let streams = by_hub.values().flat_map(|of_hub| &of_hub.streams);
        for state in streams.filter(|state| is_wanted(state)) {
            visit(state);
        }
    }

    /// Drains streams of other nodes like [`WorkerStreams::drain_worker`]. Each is identified by its node and its
    /// number there. Extended sessions on them end with the next completion.
    pub fn drain_foreign(&self, streams: &BTreeSet<(NodeId, u64)>) {
        if streams.is_empty() {
            return;
        }
        for partition in self.partitions().iter() {
            partition.drain_foreign(streams);
        }
    }

    /// Returns the names of the workers that have a stream of the hub on this node, and the number of streams without a
    /// name.
    #[must_use]
    pub fn workers(&self, hub: HubId) -> (BTreeSet<String>, u32) {
        let by_hub = self.0.by_hub.read();
        let (mut named, mut nameless) = (BTreeSet::new(), 0);
        for state in by_hub.get(&hub).iter().flat_map(|of_hub| &of_hub.streams) {
            match &state.spec.worker_id {
                Some(name) => drop(named.insert(name.clone())),
                None => nameless += 1,
            }
        }
        (named, nameless)
    }
}
