//! A worker stream as the dispatcher sees it: its filters, its slots, and how it is woken.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering};

use bytes::Bytes;
use futures::task::AtomicWaker;
use longhaul_engine::InstanceKey;
use longhaul_limiter::{Priority, WorkerPool};
use longhaul_types::{HubId, NodeId, Timestamp};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::eligibility::{Capacity, Work};
use super::fan_out::{FanOutShare, ShortActivities};
use super::filters::worker_pool;
use super::idle_check::Idleness;
use super::occupied::Occupancy;
use super::pacing::{Ends, Pace};
use super::waits::Waits;
use super::worker_streams::Worker;
use super::{Extensions, Filters, RunTimes, WorkKind};
use crate::lease::suspicion::{Suspects, Suspicion};
use crate::queue::fair_queue::Class;
use crate::queue::tiers::Tier;

/// Identifies the worker stream that holds a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamAddress {
    /// The node to which the worker is connected.
    pub node: NodeId,
    /// Number of the stream on that node.
    pub stream: u64,
}

/// The settings with which a worker opens a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamSpec {
    /// Its task hub.
    pub hub: HubId,
    /// The name that the worker gives itself.
    pub worker_id: Option<String>,
    /// Maximum number of leased items, by [`WorkKind`].
    pub limits: [u32; 3],
    /// The work that the worker accepts; `None` for all work.
    pub filters: Option<Filters>,
    /// The worker's capabilities.
    pub capabilities: Capabilities,
}

/// Information about the client that has opened a stream. It is only displayed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Introduction {
    /// The SDK and its version.
    pub sdk: Option<String>,
    /// Network address of the client.
    pub address: Option<SocketAddr>,
    /// The identity with which the worker has signed in; `None` if it need not.
    pub subject: Option<String>,
    /// When the stream was opened.
    pub at: Timestamp,
}

/// The capabilities of a worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// It fetches long histories separately.
    pub history_streaming: bool,
    /// It is a client that computes turns, including history and messages, instead of a worker that only returns
    /// decisions.
    pub computes_turns: bool,
    /// Maximum size of a message that it can receive, in bytes; `None` for no limit.
    pub message_bytes_max: Option<u32>,
    /// Its SDK may echo no tokens, and does not show task ids to activities. So it can get a number that names the activity instead.
    pub accepts_task_aliases: bool,
    /// The optional features of its SDK that it has enabled.
    pub extensions: Extensions,
}

/// The share of the ready items that a stream may take at once.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    /// Number of the stream's free slots.
    pub(crate) free: u32,
    /// Number of streams that share the ready items, including this one.
    pub(crate) streams: u32,
    /// Its share of long [fan-outs](crate::fan_out), with which the claim ends; `None` if no other stream shares these.
    pub(crate) fan_out: Option<FanOutShare>,
    /// Items of other tiers are left, because the stream takes the tiers of all partitions one after the other.
    pub(crate) tier: Tier,
    /// Items with a later priority are left, because other partitions may have some with an earlier one.
    pub(crate) last_priority: Priority,
}

impl Share {
    pub(crate) fn new(free: u32, streams: u32) -> Self {
        Self {
            free,
            streams,
            fan_out: None,
            tier: Tier::All,
            last_priority: Priority::LAST,
        }
    }

    /// Returns how many of `ready` items the stream may take.
    pub(crate) fn of(self, ready: usize) -> u32 {
        let share = ready.div_ceil(self.streams as usize);
        self.free.min(u32::try_from(share).unwrap_or(u32::MAX))
    }
}

/// Selects the streams of a worker that asks to be drained.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerName {
    /// The name that it has given itself.
    Given(String),
    /// Its connection to this node, if it has no name.
    Connection(u64),
}

/// A slot that is free again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FreedSlot {
    pub(crate) kind: WorkKind,
    /// Number of the lease that has ended; `None` if another leader may take it over.
    pub(crate) ended: Option<u64>,
    /// Whether the worker has responded. If not, it may still be busy with the item.
    pub(crate) has_response: bool,
}

/// Called when a slot is free again, instead of waking the stream.
type Freed = Box<dyn Fn(FreedSlot) + Send + Sync>;

/// The origin of a stream that is open on another node.
pub(crate) struct Foreign {
    /// The node, and the stream's number there.
    pub(crate) of: (NodeId, u64),
    pub(crate) tell: Freed,
}

/// The state of a stream that partitions use.
pub struct StreamState {
    pub(crate) id: u64,
    /// The settings with which it was opened.
    pub spec: StreamSpec,
    /// The pools to which its worker belongs, by kind.
    pub(crate) pools: [WorkerPool; 3],
    pub(crate) waker: AtomicWaker,
    /// Whether it has polled for work since it was last woken, so that it has to be woken again.
    looking: AtomicBool,
    /// Whether it has not polled although it was woken, because its client does not read the connection. Also true for
    /// a new stream.
    late: AtomicBool,
    out: [AtomicU32; 3],
    /// Number of items that it may have now, by kind: its limits, unless it is [paced](crate::pacing).
    windows: [AtomicU32; 3],
    pub(crate) pace: OnceLock<Mutex<Pace>>,
    pub(crate) occupancy: Occupancy,
    pub(super) suspects: Suspects,
    /// The second in which its worker last responded on this node: with a completion that was committed, or too late.
    pub(super) responded_at: AtomicI64,
    /// Number of its turns that other streams have just taken over, while it completed nothing. It gets
    /// no new items meanwhile.
    pub(super) stalls: AtomicU32,
    /// The second of the last such takeover. A response since then ends all stalls.
    pub(super) stalled_at: AtomicI64,
    /// Whether its worker is known to send completion tokens back.
    echoes_tokens: AtomicBool,
    /// Whether its worker has closed it, and may still complete its items.
    pub(crate) is_closed: AtomicBool,
    /// Whether it was closed for another reason than the stop of its node. Its worker is then shutting down, and may not reconnect.
    pub(crate) is_finishing: AtomicBool,
    /// Whether its node is stopping, so that its worker connects to another one.
    pub(crate) node_stops: AtomicBool,
    /// Its worker, if it is open on this node.
    pub(crate) worker: OnceLock<Worker>,
    /// Those of this node.
    pub(crate) run_times: RunTimes,
    pub(crate) waits: Mutex<Waits>,
    pub(crate) idleness: Idleness,
    pub(crate) short_activities: Mutex<ShortActivities>,
    /// Items that arrive from other nodes.
    pub(crate) inbox: Inbox,
    pub(crate) introduction: OnceLock<Introduction>,
    /// The node of the stream and its number there, if it is open on another node.
    pub(crate) origin: Option<(NodeId, u64)>,
    /// Whether items that other nodes have pushed may be waiting for the stream.
    pub(crate) has_pushed: AtomicBool,
    /// Set for a stream that is open on another node.
    freed: Option<Freed>,
    /// Whether its worker is about to disconnect. It gets no new items, and completes those that it has.
    draining: AtomicBool,
    /// The connection on which it was opened, if that is known.
    pub(crate) connection: OnceLock<u64>,
    /// Number of the call that has opened it, if that has a credential.
    pub(crate) call: OnceLock<u64>,
    /// Whether its worker does not respond to pings. It gets no new items until the worker does.
    pub(crate) unresponsive: AtomicBool,
    /// Whether the credential of its worker has expired. It gets no new items until that is renewed.
    pub(crate) expired: AtomicBool,
}

impl std::fmt::Debug for StreamState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "worker stream {}", self.id)
    }
}

impl StreamState {
    /// Creates the state of a new stream. `foreign` is set if the stream is open on another node.
    pub(crate) fn new(id: u64, spec: StreamSpec, foreign: Option<Foreign>) -> Self {
        Self {
            id,
            pools: WorkKind::ALL.map(|kind| worker_pool(spec.filters.as_ref(), kind)),
            waker: AtomicWaker::new(),
            looking: AtomicBool::new(false),
            late: AtomicBool::new(true),
            out: Default::default(),
            windows: spec.limits.map(AtomicU32::new),
            pace: OnceLock::new(),
            occupancy: Occupancy::default(),
            suspects: Suspects::default(),
            responded_at: AtomicI64::new(0),
            stalls: AtomicU32::new(0),
            stalled_at: AtomicI64::new(0),
            echoes_tokens: AtomicBool::new(spec.capabilities.computes_turns),
            is_closed: AtomicBool::new(false),
            is_finishing: AtomicBool::new(false),
            node_stops: AtomicBool::new(false),
            worker: OnceLock::new(),
            run_times: RunTimes::default(),
            waits: Mutex::default(),
            idleness: Idleness::default(),
            short_activities: Mutex::default(),
            inbox: Inbox::default(),
            has_pushed: AtomicBool::new(false),
            introduction: OnceLock::new(),
            origin: foreign.as_ref().map(|foreign| foreign.of),
            freed: foreign.map(|foreign| foreign.tell),
            draining: AtomicBool::new(false),
            connection: OnceLock::new(),
            call: OnceLock::new(),
            unresponsive: AtomicBool::new(false),
            expired: AtomicBool::new(false),
            spec,
        }
    }

    /// Returns the node on which it is open, and its number there. `here` is this node.
    pub(crate) fn address(&self, here: NodeId) -> StreamAddress {
        let (node, stream) = self.origin.unwrap_or((here, self.id));
        StreamAddress { node, stream }
    }

    /// Returns the number of leased items, by [`WorkKind`].
    pub(crate) fn leased(&self) -> [u32; 3] {
        WorkKind::ALL.map(|kind| self.out[kind as usize].load(Ordering::Relaxed))
    }

    /// Returns the number of items that it may have now, by [`WorkKind`].
    pub(crate) fn windows(&self) -> [u32; 3] {
        WorkKind::ALL.map(|kind| self.windows[kind as usize].load(Ordering::Relaxed))
    }

    /// Sets the windows of a stream whose worker runs this number of activities.
    pub(crate) fn set_windows(&self, pace: &Pace, activities: u32, now: Instant) {
        for (window, size) in self.windows.iter().zip(pace.windows(activities, now)) {
            window.store(size, Ordering::Relaxed);
        }
    }

    /// Updates the windows after the number of [occupied](crate::occupied) slots has changed.
    pub(crate) fn follow_occupancy(&self) {
        let (occupied, activity) = (self.occupancy.slots(), WorkKind::Activity as usize);
        if let Some(pace) = self.pace.get() {
            let (mut pace, now) = (pace.lock(), Instant::now());
            pace.set_occupied(occupied, now);
            self.set_windows(&pace, 0, now);
        } else {
            let window = self.spec.limits[activity].saturating_sub(occupied);
            self.windows[activity].store(window, Ordering::Relaxed);
        }
    }

    pub(crate) fn capacity(&self, kind: WorkKind) -> Capacity {
        // Read before the window, because that shrinks before a slot is freed.
        let used = self.out[kind as usize].load(Ordering::Acquire);
        Capacity {
            is_draining: self.is_draining(),
            is_expired: self.expired.load(Ordering::Relaxed),
            is_unresponsive: self.unresponsive.load(Ordering::Relaxed),
            is_stalled: self.is_stalled(),
            used,
            window: self.windows[kind as usize].load(Ordering::Relaxed),
            slots: self.spec.limits[kind as usize],
        }
    }

    /// Returns the number of further items that it may take.
    pub(crate) fn free(&self, kind: WorkKind) -> u32 {
        self.capacity(kind).free_slots().unwrap_or(0)
    }

    /// Returns by how many slots the stream exceeds its window; `u32::MAX` while it takes no new items.
    pub(crate) fn excess(&self, kind: WorkKind) -> u32 {
        let capacity = self.capacity(kind);
        match capacity.check_connection() {
            Ok(()) => capacity.used.saturating_sub(capacity.window),
            Err(_) => u32::MAX,
        }
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.stalls.load(Ordering::Relaxed) > 0
            && self.responded_at.load(Ordering::Relaxed) < self.stalled_at.load(Ordering::Relaxed)
    }

    /// Records that its worker has sent a completion token back.
    pub(super) fn note_token(&self) {
        if !self.echoes_tokens() {
            self.echoes_tokens.store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn echoes_tokens(&self) -> bool {
        self.echoes_tokens.load(Ordering::Relaxed)
    }

    /// Returns whether the results of its activities may have to be recognised by their task ids.
    pub(super) fn needs_task_aliases(&self) -> bool {
        self.spec.capabilities.accepts_task_aliases && !self.echoes_tokens()
    }

    pub(crate) fn set_connection(&self, connection: u64) {
        // Only the first call has an effect.
        self.connection.get_or_init(|| connection);
    }

    pub(crate) fn is_of(&self, worker: &WorkerName) -> bool {
        match (worker, &self.spec.worker_id) {
            (WorkerName::Given(name), Some(worker_id)) => name == worker_id,
            (WorkerName::Connection(number), None) => self.connection.get() == Some(number),
            (WorkerName::Given(_), None) | (WorkerName::Connection(_), Some(_)) => false,
        }
    }

    /// Marks the stream as draining, because its worker is about to disconnect.
    pub(crate) fn drain(&self) {
        self.draining.store(true, Ordering::SeqCst);
    }

    /// Returns whether its worker is about to disconnect.
    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::SeqCst)
    }

    /// Returns the number of leased items of all kinds.
    pub(crate) fn out(&self) -> u32 {
        self.out.iter().map(|out| out.load(Ordering::Acquire)).sum()
    }

    /// Takes a slot. Claims cannot exceed the limit, because only the stream itself claims. Leases that a new leader
    /// takes over can exceed it.
    pub(crate) fn take_slot(&self, kind: WorkKind) {
        self.take_slots(kind, 1);
    }

    pub(crate) fn take_slots(&self, kind: WorkKind, slots: u32) {
        self.out[kind as usize].fetch_add(slots, Ordering::AcqRel);
    }

    /// Frees a slot, and lets the stream poll for more work. The worker may still be busy with its item.
    pub(crate) fn free_slot(&self, kind: WorkKind) {
        self.free_one(FreedSlot {
            kind,
            ended: None,
            has_response: false,
        });
    }

    /// Frees a slot like [`StreamState::free_slot`], because a lease has ended.
    pub(crate) fn end_lease(&self, kind: WorkKind, number: u64, has_response: bool) {
        self.free_one(FreedSlot {
            kind,
            ended: Some(number),
            has_response,
        });
    }

    fn free_one(&self, slot: FreedSlot) {
        if let Some(freed) = &self.freed {
            self.out[slot.kind as usize].fetch_sub(1, Ordering::AcqRel);
            freed(slot);
        } else {
            self.end_items(slot.kind, Ends::of(1, (!slot.has_response).into()));
        }
    }

    /// Frees the slots of items that a stream of this node has had.
    pub(crate) fn end_items(&self, kind: WorkKind, ends: Ends) {
        // Locked until the slots are free, so that no round of probes begins in between and counts the items as running.
        let pace = self.note_ends(kind, ends);
        self.free_slots(kind, ends.all());
        drop(pace);
    }

    fn note_ends(&self, kind: WorkKind, ends: Ends) -> Option<MutexGuard<'_, Pace>> {
        let (mut pace, now) = (self.pace.get()?.lock(), Instant::now());
        pace.note_ends(kind, ends, now);
        // The stream is woken, and finds out whether its worker still has no thread for turns.
        self.set_windows(&pace, 0, now);
        Some(pace)
    }

    /// Frees slots of a stream of this node.
    pub(crate) fn free_slots(&self, kind: WorkKind, slots: u32) {
        if slots > 0 {
            self.out[kind as usize].fetch_sub(slots, Ordering::AcqRel);
            self.waker.wake();
        }
    }

    /// Hands the stream items with the nodes that they are from, for which slots were taken.
    pub(crate) fn hand(&self, items: Vec<(NodeId, EncodedItem)>) {
        if !items.is_empty() {
            self.inbox.put(items);
            self.waker.wake();
        }
    }

    /// Makes the stream take the items that other nodes have pushed.
    pub(crate) fn announce_push(&self) {
        self.has_pushed.store(true, Ordering::SeqCst);
        self.waker.wake();
    }

    /// Announces a poll for work. Must be called before the poll, so that work that becomes ready later wakes the
    /// stream.
    pub(crate) fn announce_poll(&self) {
        self.looking.store(true, Ordering::SeqCst);
        self.late.store(false, Ordering::Relaxed);
    }

    /// Updates whether the stream is late. Called when it has had enough time to poll since it was woken.
    pub(crate) fn note_if_late(&self) {
        let late = !self.looking.load(Ordering::SeqCst);
        self.late.store(late, Ordering::Relaxed);
    }

    /// Returns whether the stream is expected to take an item of this class that has just become ready.
    pub(crate) fn is_about_to_take(&self, kind: WorkKind, class: &Class) -> bool {
        !self.late.load(Ordering::Relaxed) && self.can_take(kind, class)
    }

    /// Returns whether the stream gets an item of this class if it claims one, regardless of the other streams.
    pub(crate) fn can_take(&self, kind: WorkKind, class: &Class) -> bool {
        Work::for_best_fit(kind, class).check(self).is_ok()
    }

    /// Wakes the stream if it waits for work. Returns whether it does.
    pub(crate) fn wake_if_looking(&self) -> bool {
        let is_looking = self.looking.swap(false, Ordering::SeqCst);
        if is_looking {
            self.waker.wake();
        }
        is_looking
    }

    pub(crate) fn admits(&self, kind: WorkKind, class: &Class) -> bool {
        self.spec
            .filters
            .as_ref()
            .is_none_or(|filters| filters.admit(kind, class))
    }
}

/// A work item from a partition that another node leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedItem {
    /// The kind of work. Each kind has its own limit per stream.
    pub kind: WorkKind,
    /// Completion token.
    pub token: String,
    /// The instance or entity of the item.
    pub key: InstanceKey,
    /// The encoded `WorkItem`, as the worker receives it.
    pub bytes: Bytes,
    /// For an activity, whether it was lost with a worker.
    pub suspicion: Suspicion,
}

/// Items from other nodes that the stream has not taken yet.
#[derive(Default)]
pub(crate) struct Inbox {
    items: Mutex<VecDeque<(NodeId, EncodedItem)>>,
    /// Whether there are any. Saves the lock on nodes that get no items from others.
    any: AtomicBool,
}

impl Inbox {
    fn put(&self, items: impl IntoIterator<Item = (NodeId, EncodedItem)>) {
        let mut waiting = self.items.lock();
        waiting.extend(items);
        self.any.store(!waiting.is_empty(), Ordering::SeqCst);
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.any.load(Ordering::SeqCst)
    }

    pub(crate) fn take(&self) -> Option<(NodeId, EncodedItem)> {
        if self.is_empty() {
            return None;
        }
        let mut waiting = self.items.lock();
        let item = waiting.pop_front();
        self.any.store(!waiting.is_empty(), Ordering::SeqCst);
        item
    }
}
