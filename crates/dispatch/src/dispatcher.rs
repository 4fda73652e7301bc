//! Queues the ready work items of one partition, leases them to worker streams, and offers them again after a failure.
//!
//! ```text
//!   ready ──► queued ──claim──► leased ──committed──► removed (ready again if there is new work)
//!               ▲                 │
//!               ├── stream lost ──┤  at once, at the front
//!               └─ delayed ◄──────┘  abandoned: after 1, 2, 4 … 60 s; parked after too many times in a row
//! ```
//!
//! An abandoned item is delayed only for the streams that have abandoned it. Any other stream may claim it at once,
//! also one that opens later. So two versions of an application can run side by side, each refusing the other's
//! instances.
//!
//! An item is in one of these states, or the dispatcher does not know it. A queue entry only identifies the item. The
//! work itself is read from the partition's state when the item is claimed. Items beyond the `windows` wait only on disk.

mod claim;
mod early;
mod entity_failures;
mod extended_sessions;
mod inspect;
mod load_item;
mod memory;
mod overdue;
mod redelivery;
mod slow_workers;
mod stored_work;
mod stuck;
mod takeover;
mod task_queues;
mod tokenless;
mod waiting;
mod windows;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use foldhash::{HashMap, HashSet};
use longhaul_engine::InstanceKey;
use longhaul_engine::batch::BatchContext;
use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::turn::Answer;
use longhaul_limiter::Priority;
use longhaul_types::{HashRange, HubId, PartitionId, Timestamp};
use longhaul_waiting::{Index, Windows};

use super::backlogs::{Backlogs, LedPartition};
use super::batch_limits::BatchLimits;
use super::eligibility::{Work, check_leases};
use super::fair_queue::Class;
use super::history_fetch::HistoryFetch;
use super::late_answers::LateAnswers;
use super::lease::{ActivityOut, Body, Lease};
use super::recent_work::WorkerTimes;
use super::redelivery_policy::RedeliveryPolicy;
use super::tracker::{ItemState, ItemTracker};
use super::{Blocked, DispatchStats, Item, LeaseId, ReadyCounts, StreamState, Tokens, WorkKind};

pub use claim::{ClaimRequest, Served};
use early::EarlyMessage;
pub use extended_sessions::{Asked, Continued};
pub use inspect::{Backlog, HeldWork, ItemLocation, ItemStatus, StreamAddress};
pub use memory::ClassCounts;
pub(crate) use memory::STREAM_LEASES_MIN;
pub use overdue::OverdueClass;
pub use redelivery::Overlong;
use slow_workers::Stalled;
pub use stored_work::Activities;
pub use stuck::{Source, StuckWork};
pub use takeover::RECONNECT_MAX;
pub use takeover::Takeover;
use task_queues::TaskQueues;
pub use task_queues::{Failure, HubGate, ignored_priority, instant};
pub use task_queues::{FailureCause, Holders, Orphans, QueueFigures, RunningItem, TenantFigures};
use tokenless::Ballot;
pub use tokenless::{Attribution, TokenlessAnswer};
use waiting::Waiting;
pub use windows::{UnreadSource, UnreadTenants};

/// The work items of one partition, at its leader.
#[derive(Debug)]
pub struct Dispatcher {
    partition: PartitionId,
    /// The partition that had the instances before any split. Tokens name it, so that they stay valid.
    first_partition: PartitionId,
    tokens: Tokens,
    redelivery: RedeliveryPolicy,
    tracker: ItemTracker,
    queues: HashMap<(HubId, WorkKind), Waiting>,
    ready: ReadyCounts,
    led: LedPartition,
    leases: HashMap<u64, Lease>,
    by_stream: HashMap<u64, HashSet<u64>>,
    /// The last number that was given to a lease or a ticket.
    last_number: u64,
    /// Classes of the work that has become ready since the last [`Dispatcher::take_woken`].
    woken: Vec<(HubId, WorkKind, Class)>,
    /// Instances and entities that may have work to offer since the last [`Dispatcher::take_released`].
    released: Vec<InstanceKey>,
    /// Delayed items by ticket.
    delays: HashMap<u64, Delay>,
    /// Messages that begin early turns and are not applied yet.
    early: HashMap<InstanceKey, EarlyMessage>,
    /// Task hubs with workers that do not echo completion tokens.
    without_tokens: HashSet<HubId>,
    late: LateAnswers,
    /// Turns whose answers without a token have to be confirmed.
    ballots: HashMap<InstanceKey, Ballot>,
    /// Items that were too large for the worker that claimed them, since the last [`Dispatcher::take_overlong`].
    overlong: Overlong,
    /// The latest time that was passed to [`Dispatcher::time_is`].
    pub now: Timestamp,
    /// See [`Dispatcher::ready_since`].
    ready_since: Option<Timestamp>,
    /// Counters and latencies since they were last collected.
    pub stats: DispatchStats,
    worker_times: WorkerTimes,
    /// Sizes of the next batches of entities whose batches were lost.
    pub batch_limits: BatchLimits,
    /// Number of times that an instance was created or changed its status, by hub.
    changes: HashMap<HubId, u64>,
    /// Streams from which a turn was taken over, and which get no new items for a while.
    stalled: Vec<Stalled>,
    task_queues: TaskQueues,
    /// `None` while all waiting work has to stay in memory.
    index: Option<Arc<dyn Index>>,
    windows: Windows,
    is_memory_full: bool,
    /// Items that were ready by this time may have been leased by an earlier leader.
    led_since: Timestamp,
}

/// A delayed item, as the dashboard and the CLI show it.
#[derive(Debug)]
struct Delay {
    hub: HubId,
    kind: WorkKind,
    class: Class,
    until: Timestamp,
    parked: bool,
    /// The item's instance, if the item has come back several times in a row.
    repeated_in: Option<longhaul_types::InstanceId>,
}

#[derive(Debug)]
pub struct Queued {
    item: Item,
    /// Must match the ticket in the item's [`ItemState`]. If it does not, the entry is outdated.
    ticket: u64,
    /// The second in which it was queued.
    since: i64,
    priority: Priority,
    /// For an entity at a gate, the number of operations that were ready when it got there; otherwise 1.
    operations: u16,
}

/// An item on its way into a queue.
#[derive(Debug)]
struct Entry {
    item: Item,
    class: Class,
    ticket: u64,
    /// Since when it has been ready.
    since: Timestamp,
    end: End,
}

impl Entry {
    fn into_queued(self) -> (Class, Queued) {
        let queued = Queued {
            item: self.item,
            ticket: self.ticket,
            since: self.since.seconds,
            priority: self.class.priority,
            operations: 1,
        };
        (self.class, queued)
    }
}

/// The end of the queue at which an item is added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Front,
    Back,
}

/// A delayed item, which [`Dispatcher::offer_delayed`] queues again.
#[derive(Debug)]
pub struct Offer {
    item: Item,
    class: Class,
    /// Must match the ticket in the item's [`ItemState::Delayed`]. If it does not, the item is no longer delayed.
    ticket: u64,
}

/// A delayed item, and for how long it is delayed.
pub type Delayed = (Offer, Duration);

/// A leased turn whose completion has begun.
#[derive(Debug)]
pub struct BegunTurn {
    /// Its lease.
    pub id: LeaseId,
    /// The turn that was leased.
    pub context: Arc<TurnContext>,
    /// The earlier parts of the completion, merged into one.
    pub earlier: Option<Answer>,
    /// Whether its worker has received the history.
    pub history: HistoryFetch,
}

/// The outcome of a completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    /// It was committed, or it came too late. The lease ends.
    Over,
    /// It is unknown whether it had an effect. The lease stays.
    Unknown,
}

impl Dispatcher {
    /// Creates the dispatcher of a replica that begins to lead. `leader` is a random number that distinguishes its
    /// leases from those of earlier leaders.
    pub fn new(
        partition: PartitionId,
        ready: ReadyCounts,
        tokens: Tokens,
        redelivery: RedeliveryPolicy,
        leader: u64,
    ) -> Self {
        ready.clear();
        Self {
            partition,
            first_partition: partition,
            tokens,
            redelivery,
            tracker: ItemTracker::default(),
            queues: HashMap::default(),
            ready,
            led: Backlogs::default().lead(HashRange::around(0, 0)),
            leases: HashMap::default(),
            by_stream: HashMap::default(),
            last_number: leader << LeaseId::COUNTER_BITS,
            woken: Vec::new(),
            released: Vec::new(),
            delays: HashMap::default(),
            early: HashMap::default(),
            without_tokens: HashSet::default(),
            late: LateAnswers::default(),
            ballots: HashMap::default(),
            overlong: Overlong::default(),
            now: Timestamp::EPOCH,
            ready_since: None,
            stats: DispatchStats::default(),
            worker_times: WorkerTimes::default(),
            batch_limits: BatchLimits::default(),
            changes: HashMap::default(),
            stalled: Vec::new(),
            task_queues: TaskQueues::default(),
            index: None,
            windows: Windows::default(),
            is_memory_full: false,
            led_since: Timestamp::MAX,
        }
    }

    /// Sets the partition that had the instances before any split.
    pub fn descending_from(self, first_partition: PartitionId) -> Self {
        Self {
            first_partition,
            ..self
        }
    }

    /// Counts the partition's first work together with that of the others that its node leads.
    pub fn among(self, led: LedPartition) -> Self {
        Self { led, ..self }
    }

    /// Sets the time at which the leadership has begun, which is also the time for the calls that follow.
    pub fn begin_at(&mut self, now: Timestamp) {
        self.time_is(now);
        self.led_since = now;
    }

    /// Sets the time for the calls that follow. It never goes backwards.
    pub fn time_is(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
    }

    /// Sets since when the items are ready that are offered next. `None` stands for the present time. A new leader knows
    /// it from the stored state.
    pub fn ready_since(&mut self, since: Option<Timestamp>) {
        self.ready_since = since;
    }

    /// Returns the number of items that need no permit and wait for a worker, in memory or on disk.
    pub fn queued(&self) -> usize {
        let unread = self.unread_work().filter(|it| it.need.is_none());
        let queued = self.queues.values().map(|waiting| waiting.queue.len());
        queued.chain(unread.map(|it| it.items as usize)).sum()
    }

    /// Returns whether an item of this hub and kind is queued whose class `admit` accepts.
    pub(crate) fn has_queued(
        &self,
        hub: HubId,
        kind: WorkKind,
        admit: impl Fn(&Class) -> bool,
    ) -> bool {
        self.offered(hub, kind)
            .any(|(class, _)| !class.is_given_back() && admit(class))
    }

    /// Returns the classes of a hub and kind for which streams should ask, each with a number of items.
    fn offered(&self, hub: HubId, kind: WorkKind) -> impl Iterator<Item = (&Class, usize)> {
        let waiting = self
            .queues
            .get(&(hub, kind))
            .filter(|_| !self.task_queues.is_paused(hub))
            .into_iter();
        let classes =
            waiting.flat_map(|waiting| waiting.given_back.classes().chain(waiting.queue.classes()));
        classes
            .map(|(class, items, _)| (class, items))
            .chain(self.task_queues.offered(hub, kind))
    }

    /// Returns the classes of all items that streams may claim, each with the number of its items.
    pub fn claimable(&self) -> Vec<(HubId, WorkKind, Class, usize)> {
        let gated = self
            .task_queues
            .gates()
            .flat_map(|(hub, _)| WorkKind::ALL.map(|kind| (hub, kind)));
        // Sorted, so that a simulation wakes the streams in the same order in every run.
        let all: BTreeSet<(HubId, WorkKind)> = self.queues.keys().copied().chain(gated).collect();
        let classes = all.into_iter().flat_map(|(hub, kind)| {
            self.offered(hub, kind)
                .map(move |(class, items)| (hub, kind, class.clone(), items))
        });
        classes.collect()
    }

    /// Returns the first priority of the items that a stream accepts.
    pub(crate) fn first_priority(&self, kind: WorkKind, stream: &StreamState) -> Option<Priority> {
        let classes = self.offered(stream.spec.hub, kind).map(|(class, _)| class);
        classes
            .filter(|class| stream.admits(kind, class))
            .map(|class| class.priority)
            .min()
    }

    /// Returns whether a stream may take an item whose permit passes.
    pub(crate) fn has_passing(&self, kind: WorkKind, stream: &StreamState) -> bool {
        let mut lanes = self
            .task_queues
            .gate(stream.spec.hub)
            .into_iter()
            .flat_map(HubGate::passing);
        lanes.any(|(lane, _)| lane.class.0 == kind && stream.can_take(kind, &lane.class.1))
    }

    /// Returns whether there are items that suit a stream's profile, but that only other streams may claim.
    pub(crate) fn has_refused(&self, kind: WorkKind, stream: &StreamState) -> bool {
        self.offered(stream.spec.hub, kind).any(|(class, _)| {
            let checked = Work::for_any_fit(kind, class).check_claim(stream);
            let checked =
                checked.and_then(|()| check_leases(stream, kind, || self.is_full_of_leases()));
            checked.is_err_and(|it| it != Blocked::FilterMismatch)
        })
    }

    /// Returns the class under which an instance has work with the name and version of `like` in the ordinary queue.
    pub(crate) fn queued_class(
        &self,
        key: &InstanceKey,
        kind: WorkKind,
        like: &Class,
    ) -> Option<&Class> {
        let mut classes = self.queues.get(&(key.hub, kind))?.queue.classes_of(key);
        classes.find(|it| (&it.name, &it.version) == (&like.name, &like.version))
    }

    /// Returns the number of parked items by kind.
    pub fn parked(&self) -> [u64; 3] {
        self.tracker.parked()
    }

    /// Returns the classes of the work that has become ready since the last call. Streams that accept it have to be
    /// woken.
    pub fn take_woken(&mut self) -> Vec<(HubId, WorkKind, Class)> {
        std::mem::take(&mut self.woken)
    }

    /// Queues the turn of an instance, unless it is known already.
    pub fn offer_turn(&mut self, key: InstanceKey, class: Class) {
        self.offer(Item::Turn(key), class);
    }

    /// Queues the batch of an entity, unless it is known already.
    pub fn offer_batch(&mut self, key: InstanceKey) {
        let class = Class::of_entity(&key);
        self.offer(Item::Batch(key), class);
    }

    /// Queues an activity, unless it is known already.
    pub fn offer_activity(&mut self, key: InstanceKey, seq: u64, class: Class) {
        self.offer(Item::Activity(key, seq), class);
    }

    fn offer(&mut self, item: Item, mut class: Class) {
        match self.tracker.place(&item) {
            None => self.queue(item, class, None, End::Back),
            Some(ItemState::Leased { lease }) => self.wake_keeper(lease),
            // The new message may terminate the instance, which needs no worker. The next claim finds out: see
            // [`Dispatcher::hold`].
            Some(ItemState::Delayed { ticket, lost }) if self.tracker.overlong(&item).is_some() => {
                if let Some(delay) = self.delays.remove(&ticket) {
                    class.suspicion = delay.class.suspicion;
                }
                self.purge(item.key(), item.kind(), |it| it == ticket);
                self.queue(item, class, lost, End::Back);
            }
            Some(ItemState::Queued { .. } | ItemState::Delayed { .. }) => {}
        }
    }

    fn queue(&mut self, item: Item, class: Class, lost: Option<u64>, end: End) {
        let ticket = self.next_number();
        let place = ItemState::Queued { ticket, lost };
        let since = self.ready_since.unwrap_or(self.now);
        let tracked = self.tracker.put(&item, place, since);
        if self.ready_since.is_some_and(|it| it <= self.led_since) {
            tracked.inherit();
        }
        self.task_queues.note_item(&item);
        let class = class.for_all_streams();
        self.enqueue(Entry {
            item,
            class,
            ticket,
            since,
            end,
        });
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Adds a lease, and takes a slot of its stream if it has one.
    fn add_lease(&mut self, lease: Lease) {
        let number = lease.id.number;
        let place = ItemState::Leased { lease: number };
        self.tracker.put(&lease.item, place, self.now);
        if let Some(stream) = &lease.stream {
            let kind = lease.item.kind();
            stream.take_slot(kind);
            stream.suspects.add(kind, lease.class.suspicion);
            let numbers = self.by_stream.entry(stream.id).or_default();
            numbers.insert(number);
        }
        self.task_queues.note_lease(&lease);
        self.leases.insert(number, lease);
    }

    /// Removes a stream. Returns the numbers of its leases, newest first: if items are added to the front of the queue
    /// in this order, the oldest ends up first.
    fn remove_stream(&mut self, stream: u64) -> Vec<u64> {
        self.task_queues.end_stream(stream);
        let numbers = self.by_stream.remove(&stream).into_iter().flatten();
        let mut numbers: Vec<u64> = numbers.collect();
        numbers.sort_unstable_by(|a, b| b.cmp(a));
        numbers
    }

    /// Returns the lease that has this id, unless it has ended.
    pub fn lease_mut(&mut self, id: LeaseId) -> Option<&mut Lease> {
        self.leases
            .get_mut(&id.number)
            .filter(|lease| lease.id.nonce == id.nonce)
    }

    /// Begins the completion of the turn that is leased under `id`. It lasts until [`Dispatcher::settle`].
    pub fn begin_turn(&mut self, id: LeaseId) -> Option<BegunTurn> {
        let lease = self.lease_mut(id)?;
        let Body::Turn(context) = &lease.body else {
            return None;
        };
        let (context, earlier) = (context.clone(), lease.parts.whole());
        let history = match lease.history {
            HistoryFetch::Sent if lease.stream.is_none() => HistoryFetch::Incomplete,
            history => history,
        };
        lease.committing += 1;
        lease.owes_answer = false;
        Some(BegunTurn {
            id,
            context,
            earlier,
            history,
        })
    }

    /// Records that the whole history was sent to the worker that has the instance's turn.
    pub fn note_history_sent(&mut self, key: &InstanceKey) {
        if let Some(lease) = self.leased_turn(key).and_then(|id| self.lease_mut(id))
            && lease.history == HistoryFetch::Incomplete
        {
            lease.history = HistoryFetch::Sent;
        }
    }

    /// Begins the completion of the activity that is leased under `id`. It lasts until [`Dispatcher::settle`].
    pub fn begin_activity(&mut self, id: LeaseId) -> Option<ActivityOut> {
        let is_own = self.is_own(id);
        self.note_late_answer(id);
        let lease = self.leases.get_mut(&id.number).filter(|it| it.id == id)?;
        let (Body::Activity { execution, task_id }, Item::Activity(key, seq)) =
            (&lease.body, &lease.item)
        else {
            return None;
        };
        let found = ActivityOut {
            leased_at: is_own.then_some(lease.since),
            is_redelivered: self.tracker.is_redelivered(&lease.item),
            name: lease.class.name.clone(),
            version: lease.class.version.clone(),
            queue: lease.class.queue.clone(),
            key: key.clone(),
            execution: execution.clone(),
            seq: *seq,
            task_id: *task_id,
        };
        lease.committing += 1;
        lease.owes_answer = false;
        self.task_queues.end_lease(id.number);
        Some(found)
    }

    /// Begins the completion of the batch that is leased under `id`. It lasts until [`Dispatcher::settle`].
    pub fn begin_batch(&mut self, id: LeaseId) -> Option<Arc<BatchContext>> {
        let lease = self.lease_mut(id)?;
        let Body::Batch(context) = &lease.body else {
            return None;
        };
        let context = context.clone();
        lease.committing += 1;
        lease.owes_answer = false;
        self.task_queues.end_lease(id.number);
        Some(context)
    }

    /// Returns the number of the entity's operations that are leased.
    pub fn operations_out(&self, key: &InstanceKey) -> usize {
        let place = self.tracker.place(&Item::Batch(key.clone()));
        let lease = match place {
            Some(ItemState::Leased { lease }) => self.leases.get(&lease),
            Some(ItemState::Queued { .. } | ItemState::Delayed { .. }) | None => None,
        };
        match lease.map(|lease| &lease.body) {
            Some(Body::Batch(context)) => context.operations.len(),
            _ => 0,
        }
    }

    /// Counts a completion that reports that the worker could not run the entity's batch. Returns how many there were
    /// in a row.
    pub fn count_failure(&mut self, key: &InstanceKey) -> u32 {
        let entry = self.tracker.get_mut(&Item::Batch(key.clone()));
        entry.map_or(1, |entry| entry.count_failure())
    }

    /// Follows the commit of an instance's turn or an entity's batch: its lease ends, unless its client keeps it.
    pub(crate) fn commit(&mut self, key: &InstanceKey) {
        if self.keep(key) {
            return;
        }
        let answered = self.end(&Item::main_of(key));
        self.count_answer(answered);
    }

    /// Follows the commit of an activity's result: removes the activity, and ends its lease.
    pub(crate) fn end_activity(&mut self, key: &InstanceKey, seq: u64) {
        let answered = self.end(&Item::Activity(key.clone(), seq));
        self.count_answer(answered);
    }

    /// Removes the instance's turn or the entity's batch, which is no longer wanted, and ends its lease.
    pub fn void_turn(&mut self, key: &InstanceKey) {
        self.end(&Item::main_of(key));
        self.task_queues.note_voided_turn(key);
        self.ballots.remove(key);
        self.late.note_free_id(key);
    }

    /// Removes an item. Returns its lease if it had one, which ends with it.
    fn end(&mut self, item: &Item) -> Option<Lease> {
        let place = self.tracker.remove(item)?;
        match place {
            ItemState::Queued { ticket, .. } | ItemState::Delayed { ticket, .. } => {
                self.delays.remove(&ticket);
                self.purge(item.key(), item.kind(), |it| it == ticket);
            }
            ItemState::Leased { .. } => {}
        }
        self.remove_lease(place.delivery()?)
    }

    fn count_answer(&mut self, answered: Option<Lease>) {
        if let Some(lease) = answered {
            if let Some(stream) = &lease.stream {
                stream
                    .answered_at
                    .store(self.now.seconds, Ordering::Relaxed);
                if lease.is_of_fan_out {
                    let took = self.now.since(lease.since);
                    stream
                        .short_activities
                        .lock()
                        .record(&lease.class.name, took);
                }
            }
            let item = &lease.item;
            let work = self.stats.work(item.key().hub, item.kind());
            work.answered.record(self.now.since(lease.since));
            self.worker_times
                .record(lease.work(), lease.since, self.now);
            if item.kind() == WorkKind::Activity {
                self.stats.activity_ended(item.key().hub, &lease.class.name);
            }
        }
    }

    /// Removes the instance's activities, which are no longer wanted, and ends their leases.
    pub fn void_activities(&mut self, key: &InstanceKey) {
        let places = self.tracker.remove_activities(key);
        if places
            .iter()
            .any(|place| matches!(place, ItemState::Queued { .. } | ItemState::Delayed { .. }))
        {
            self.purge(key, WorkKind::Activity, |_| true);
        }
        for place in places {
            if let ItemState::Delayed { ticket, .. } = place {
                self.delays.remove(&ticket);
            }
            if let Some(lease) = place.delivery().and_then(|it| self.take_lease(it)) {
                self.task_queues.void_lease(&lease);
            }
        }
    }

    /// Forgets that an item can still be completed under a lease whose stream was lost. The item stays queued or
    /// delayed.
    fn forget_lost(&mut self, over: &Lease) {
        let number = Some(over.id.number);
        let place = match self.tracker.place(&over.item) {
            Some(ItemState::Queued { ticket, lost }) if lost == number => {
                ItemState::Queued { ticket, lost: None }
            }
            Some(ItemState::Delayed { ticket, lost }) if lost == number => {
                ItemState::Delayed { ticket, lost: None }
            }
            _ => return,
        };
        self.tracker.correct(&over.item, place);
    }

    fn remove_lease(&mut self, number: u64) -> Option<Lease> {
        self.task_queues.end_lease(number);
        self.take_lease(number)
    }

    /// Removes a lease, which still counts in its task queue.
    fn take_lease(&mut self, number: u64) -> Option<Lease> {
        self.withdraw_offer(number);
        let lease = self.leases.remove(&number)?;
        self.late.note_ended(&lease);
        self.close_ballot(&lease.item);
        self.task_queues.note_item(&lease.item);
        if let Some(stream) = &lease.stream {
            self.release_suspect(stream, &lease);
            self.forget_stream(stream.id, number);
            stream.end_lease(lease.item.kind(), number, !lease.owes_answer);
        }
        Some(lease)
    }

    /// Lets a stream take further suspects when one of them has ended.
    fn release_suspect(&mut self, stream: &StreamState, lease: &Lease) {
        let kind = lease.item.kind();
        if stream.suspects.remove(kind, lease.class.suspicion) {
            self.woken
                .push((stream.spec.hub, kind, lease.class.clone().for_all_streams()));
        }
    }

    fn forget_stream(&mut self, stream: u64, number: u64) {
        if let Some(numbers) = self.by_stream.get_mut(&stream) {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.by_stream.remove(&stream);
            }
        }
    }

    /// Ends a completion that began with [`Dispatcher::begin_turn`], [`Dispatcher::begin_activity`] or
    /// [`Dispatcher::begin_batch`]. If the lease of a turn or a batch has ended without a commit, returns the instance
    /// or entity, which may have work to offer again.
    pub fn settle(&mut self, id: LeaseId, settled: Settled) -> Option<InstanceKey> {
        let lease = self.lease_mut(id)?;
        lease.committing = lease.committing.saturating_sub(1);
        if lease.committing == 0 {
            // Wakes the call that waits for the next work under this lease. It could get none while a completion was
            // being committed.
            lease.waiter = None;
        }
        let has_no_worker =
            lease.committing == 0 && lease.stream.is_none() && lease.reconnects_until.is_none();
        let leased = Some(ItemState::Leased { lease: id.number });
        match settled {
            Settled::Over => {
                let lease = self.remove_lease(id.number)?;
                if self.tracker.place(&lease.item) != leased {
                    self.forget_lost(&lease);
                    return None;
                }
                self.tracker.remove(&lease.item);
                match lease.item {
                    Item::Turn(key) | Item::Batch(key) => Some(key),
                    Item::Activity(..) => None,
                }
            }
            Settled::Unknown if has_no_worker => {
                let item = &self.leases.get(&id.number)?.item;
                if self.tracker.place(item) == leased {
                    let lease = self.leases.remove(&id.number)?;
                    self.task_queues.reserve_place(&lease.item);
                    self.queue(lease.item, lease.class, None, End::Front);
                }
                None
            }
            Settled::Unknown => None,
        }
    }

    /// Returns the items that have been leased for longer than `max` allows for their kind, and that are not being
    /// committed. A maximum of zero means no limit.
    pub fn overdue(
        &self,
        now: Timestamp,
        max: impl Fn(WorkKind) -> Duration,
    ) -> Vec<(LeaseId, Item)> {
        let overdue = self.leases.values().filter(|lease| {
            let max = max(lease.item.kind());
            !max.is_zero()
                && !matches!(lease.body, Body::Kept)
                && now.since(lease.since) > max
                && lease.committing == 0
                && lease.stream.is_some()
        });
        let mut overdue: Vec<(LeaseId, Item)> = overdue
            .map(|lease| (lease.id, lease.item.clone()))
            .collect();
        overdue.sort_unstable_by_key(|(id, _)| id.number);
        overdue
    }
}

#[cfg(test)]
mod tests;
