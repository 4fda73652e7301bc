//! Work items whose partition and worker stream are on different nodes.
//!
//! ```text
//!   the stream's node                                               the leader's node
//!   WorkerStream ─► RemotePoller::look ─ reserves slots ── claim ──► RemoteStream::claim ─► Partition
//!     ▲ wakes, EncodedItem ◄─ StreamHandle::hand ◄──── items ───────┘    │ holds the leases
//!     ├─ frees slots ◄─ StreamHandle::release ◄──── a lease ended ◄──────┘
//!     └─ wakes ◄─ StreamHandle::wake ◄──── WorkListener::ready ◄─ WorkSubscription, when work becomes ready
//! ```
//!
//! This file has both ends. The messages between the nodes belong to the implementations of [`RemoteWork`] and
//! [`WorkListener`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use longhaul_limiter::Priority;
use longhaul_types::{HashRange, HubId, NodeId, PartitionId};

use super::WorkerStreams;
use super::accepted_work::AcceptedWork;
use super::claim::first_priority;
use crate::{
    AbandonDelay, Capabilities, Claimed, Class, EncodedItem, Filters, Foreign, Share, StreamLease,
    StreamLeases, StreamSpec, StreamState, Takeover, Tokens, Urgency, WorkKind,
};

/// How long streams here have to take new work before other nodes are told about it. The delay is noticed only if the
/// clients of these streams do not read their connections.
const FIRST_HERE: Duration = Duration::from_millis(10);

/// Work in partitions that other nodes lead.
pub trait RemoteWork: Send + Sync + 'static {
    /// Called when a stream opens. The poller that it returns lives as long as the stream.
    fn open(&self, stream: StreamHandle) -> Box<dyn RemotePoller>;

    /// Called when a stream drains. It takes no new items and keeps those that are leased, so no instance elsewhere has
    /// to wait for it. Must not block.
    fn drain(&self, stream: u64);

    /// Asks other nodes to report the leases of their streams in a partition that this node leads from now on. Returns
    /// when they have responded, or after a timeout.
    fn report_leases(&self, partition: PartitionId, range: HashRange) -> BoxFuture<'static, ()>;
}

/// Gets work of other nodes for one stream. It is dropped when the stream ends. Items that are leased to the stream
/// must then be given back.
pub trait RemotePoller: Send + Sync + 'static {
    /// Polls other nodes for work that is at least this urgent, by kind. Called before the stream polls this node, and
    /// again for any work if it has free slots left. The stream waits for work already, so [`StreamHandle::wake`] makes it poll
    /// again. Must not block.
    fn look(&mut self, urgencies_min: [Urgency; 3]);

    /// Hands the stream the items that other nodes have pushed, as far as it has slots. Called after
    /// [`StreamHandle::announce_push`]. Returns whether items are left.
    fn take_pushed(&mut self) -> bool;
}

/// A stream of this node, for the component that gets work of other nodes for it.
#[derive(Clone, Debug)]
pub struct StreamHandle(Arc<StreamState>, StreamLeases);

impl StreamHandle {
    pub(super) fn new(state: &Arc<StreamState>, leases: StreamLeases) -> Self {
        Self(state.clone(), leases)
    }

    /// Returns the number of the stream on this node. It is not used again while the process runs.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.0.id
    }

    /// Returns the settings with which the stream was opened.
    #[must_use]
    pub fn spec(&self) -> &StreamSpec {
        &self.0.spec
    }

    /// Returns the number of free slots.
    #[must_use]
    pub fn free(&self, kind: WorkKind) -> u32 {
        self.0.free(kind)
    }

    /// Returns by how many slots the stream exceeds its limit; `u32::MAX` while it takes no new items.
    #[must_use]
    pub fn excess(&self, kind: WorkKind) -> u32 {
        self.0.excess(kind)
    }

    /// Makes the stream call [`RemotePoller::take_pushed`].
    pub fn announce_push(&self) {
        self.0.has_pushed.store(true, Ordering::SeqCst);
        self.0.waker.wake();
    }

    /// Takes slots for items that may arrive. Unless this is called from [`RemotePoller::look`], the stream may take the same
    /// slots at the same time: see [`StreamHandle::excess`].
    pub fn reserve(&self, kind: WorkKind, slots: u32) {
        self.0.take_slots(kind, slots);
    }

    /// Frees slots that were reserved or whose items have ended, and lets the stream poll for more work.
    pub fn release(&self, kind: WorkKind, slots: u32) {
        if slots > 0 {
            self.0.free_slots(kind, slots);
        }
    }

    /// Hands the stream items for which slots were reserved.
    pub fn hand(&self, items: impl IntoIterator<Item = EncodedItem>) {
        self.0.inbox.put(items);
        self.0.waker.wake();
    }

    /// Records the leases of items that are handed to the stream. Only for leaders that report when a lease ends.
    pub fn lease(&self, items: &[EncodedItem]) {
        self.1.add_items(self.0.id, items);
    }

    /// Removes the leases of the stream, because it has ended.
    pub fn end_leases(&self) {
        self.1.end_stream(self.0.id);
    }

    /// Lets the stream poll again if it waits for work and has a free slot for this kind. Returns whether that is so.
    pub fn wake(&self, kind: WorkKind) -> bool {
        self.0.free(kind) > 0 && self.0.wake_if_looking()
    }
}

/// Gets notices about work for streams of other nodes. Must not block, because a partition may be locked.
pub trait WorkListener: Send + Sync + 'static {
    /// Called when work has become ready that a [`WorkSubscription`] has polled for in vain. Not called again before
    /// the next poll, except for work with an earlier priority.
    fn ready(&self, kind: WorkKind, poll: PollSeq, priority: Priority);
}

/// Numbers the polls and notices of one [`WorkSubscription`]. If a poll and a notice disagree about whether there is
/// work, the one with the larger number is right.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PollSeq(pub u64);

/// A subscription for work that streams of another node accept. It ends when it is dropped.
#[derive(Debug)]
pub struct WorkSubscription {
    state: Arc<SubscriptionState>,
    worker_streams: WorkerStreams,
}

pub(super) struct SubscriptionState {
    pub(super) accepted: AcceptedWork,
    listener: Box<dyn WorkListener>,
    /// Whether the listener has to be notified, by kind.
    looking: [AtomicBool; 3],
    /// Whether the last claim got fewer items than it asked for, by kind.
    hungry: [AtomicBool; 3],
    /// Number of the node's streams that had a free slot at the last claim, by kind.
    streams: [AtomicU32; 3],
    /// The number of the first priority here, as far as the node was told, by kind.
    priorities: [AtomicU32; 3],
    polls: AtomicU64,
}

impl std::fmt::Debug for SubscriptionState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "work subscription of hub {}", self.accepted.hub.0)
    }
}

impl SubscriptionState {
    /// Returns the number of the node's streams that share the ready items: none if its last claim was filled.
    pub(super) fn hungry_streams(&self, kind: WorkKind) -> u32 {
        match self.hungry[kind as usize].load(Ordering::Relaxed) {
            true => self.streams[kind as usize].load(Ordering::Relaxed),
            false => 0,
        }
    }

    /// Notifies the listener of new work if it waits for work of this class. Returns whether it waits, and its streams can replay
    /// the history.
    pub(super) fn wake(&self, kind: WorkKind, class: &Class) -> bool {
        if !self.accepted.admits(kind, class) {
            return false;
        }
        let is_looking = self.looking[kind as usize].swap(false, Ordering::SeqCst);
        let has_news = is_looking || class.priority < self.priority(kind);
        if has_news {
            self.set_priority(kind, class.priority);
            self.notify(kind);
        }
        has_news && class.is_spoken_by(self.accepted.capabilities)
    }

    fn priority(&self, kind: WorkKind) -> Priority {
        Priority::new(self.priorities[kind as usize].load(Ordering::Relaxed)).unwrap_or_default()
    }

    fn set_priority(&self, kind: WorkKind, priority: Priority) {
        self.priorities[kind as usize].store(priority.number(), Ordering::Relaxed);
    }

    fn notify(&self, kind: WorkKind) {
        self.listener
            .ready(kind, self.next_poll(), self.priority(kind));
    }

    pub(super) fn is_looking(&self, kind: WorkKind) -> bool {
        self.looking[kind as usize].load(Ordering::SeqCst)
    }

    pub(super) fn wake_if_looking(&self, kind: WorkKind) -> bool {
        let is_looking = self.looking[kind as usize].swap(false, Ordering::SeqCst);
        if is_looking {
            self.notify(kind);
        }
        is_looking
    }

    /// Announces a poll. Must be called before the poll, so that the listener is notified of work that becomes ready
    /// later.
    ///
    /// The number is drawn before the poll is announced. So a poll with a smaller number than a notice may have missed
    /// the work of that notice, and a poll with a larger number has seen it.
    fn announce_poll(&self, kind: WorkKind) -> PollSeq {
        let poll = self.next_poll();
        self.looking[kind as usize].store(true, Ordering::SeqCst);
        self.hungry[kind as usize].store(true, Ordering::Relaxed);
        poll
    }

    fn next_poll(&self) -> PollSeq {
        PollSeq(self.polls.fetch_add(1, Ordering::SeqCst) + 1)
    }
}

impl WorkSubscription {
    /// Notifies the listener, whether it waits for work or not.
    pub fn notify(&self, kind: WorkKind) {
        self.state.looking[kind as usize].store(false, Ordering::SeqCst);
        self.state.notify(kind);
    }
}

impl Drop for WorkSubscription {
    fn drop(&mut self) {
        self.worker_streams.unwatch(&self.state);
    }
}

/// A stream that is open on another node. When it is dropped, the stream is lost, and its items are offered again.
#[derive(Debug)]
pub struct RemoteStream {
    state: Arc<StreamState>,
    worker_streams: WorkerStreams,
    /// Whether its node is stopping, so that its worker connects to another one.
    reconnects: AtomicBool,
}

/// The result of a claim.
#[derive(Debug)]
pub struct ClaimResult {
    /// Number of the poll: see [`PollSeq`].
    pub look: PollSeq,
    /// The items, at most as many as were asked for.
    pub items: VecDeque<Claimed>,
    /// Whether there may be more items, because the claim was limited by its slots or by the share of the stream.
    pub more: bool,
    /// Whether there are items that this stream has abandoned and that other streams may take.
    pub refused: bool,
    /// For how long the items have waited for their turn; see [`Wait`](crate::Wait).
    pub waited: Duration,
    /// The first priority of the items that are left.
    pub priority: Priority,
}

impl RemoteStream {
    /// Records how many streams of its node have a free slot. Returns this stream's share of all work that is ready here.
    #[must_use]
    pub fn share(&self, watch: &WorkSubscription, kind: WorkKind, streams: u32) -> u32 {
        watch.state.streams[kind as usize].store(streams.max(1), Ordering::Relaxed);
        watch.state.hungry[kind as usize].store(true, Ordering::Relaxed);
        let partitions = self.worker_streams.partitions();
        let ready = partitions.iter().map(|it| it.ready().count(kind)).sum();
        let (free, takers) = (
            u32::MAX,
            self.worker_streams.takers(&self.state, kind, ready),
        );
        Share::new(free, takers).of(ready)
    }

    /// Leases to this stream its share of the work that is ready here, at most `slots` items. The stream must be one of
    /// those for which `watch` was created.
    #[must_use]
    pub fn claim(&self, watch: &WorkSubscription, kind: WorkKind, slots: u32) -> ClaimResult {
        let (look, mut items) = (watch.state.announce_poll(kind), VecDeque::new());
        let partitions = self.worker_streams.partitions();
        let served = self
            .worker_streams
            .claim(&self.state, (kind, slots), &partitions, &mut items);
        let priority = first_priority(&self.state, kind, &partitions).unwrap_or_default();
        watch.state.set_priority(kind, priority);
        let mut found = ClaimResult {
            priority,
            look,
            items,
            more: served.left_to_others,
            refused: false,
            waited: served.waited,
        };
        if found.items.len() >= slots as usize {
            found.more = true;
            watch.state.hungry[kind as usize].store(false, Ordering::Relaxed);
        } else {
            let mut partitions = partitions.iter();
            found.refused = partitions.any(|it| it.has_refused(kind, &self.state));
        }
        found
    }

    /// Takes over the stream's leases in a partition that this node leads now. Returns the numbers of those that have
    /// ended.
    #[must_use]
    pub fn take_over(&self, id: PartitionId, leases: &[StreamLease]) -> Vec<u64> {
        self.worker_streams.take_over(id, leases, Some(&self.state))
    }

    /// Records that the stream's node is about to stop. When the stream is lost, its worker connects to another node.
    pub fn expect_reconnection(&self) {
        self.reconnects.store(true, Ordering::Relaxed);
    }

    /// Abandons an item that cannot be delivered. It is offered again after a delay.
    pub fn give_back(&self, claimed: &Claimed) {
        self.abandon(claimed.token(), AbandonDelay::Backoff);
    }

    /// Queues items again that have not reached the worker, in the same order.
    pub fn put_back(&self, tokens: &[String]) {
        for token in tokens.iter().rev() {
            self.abandon(token, AbandonDelay::None);
        }
    }

    /// The token is not checked, because it comes from this node, or from one that this node has given it to.
    fn abandon(&self, token: &str, delay: AbandonDelay) {
        let (hub, partitions) = (self.state.spec.hub, self.worker_streams.partitions());
        let Some((id, lease)) = Tokens::instance(token).zip(Tokens::named_lease(token)) else {
            return;
        };
        let hash = HashRange::of(hub, &id);
        // A replica that is behind still covers the halves that were split off since.
        for partition in partitions.iter().filter(|it| it.range().covers(hash)) {
            partition.abandon(lease, delay);
        }
    }
}

impl Drop for RemoteStream {
    fn drop(&mut self) {
        let reconnects = self.reconnects.load(Ordering::Relaxed);
        for partition in self.worker_streams.partitions().iter() {
            match reconnects {
                true => partition.stream_reconnects(self.state.id),
                false => partition.stream_lost(self.state.id),
            }
        }
    }
}

impl WorkerStreams {
    /// Sets the source of remote work for streams that open from now on. Must be called only once.
    pub fn set_remote_work(&self, remote_work: Arc<dyn RemoteWork>) {
        let first = self.set_remote_work_once(remote_work);
        assert!(first, "the source of remote work is set only once");
    }

    /// Tells other nodes about work that streams here were expected to take but have not. Never returns.
    pub async fn share_what_is_left(self) {
        loop {
            self.kept_something().await;
            tokio::time::sleep(FIRST_HERE).await;
            for hub in self.watched_hubs() {
                for kind in WorkKind::ALL {
                    self.offer_elsewhere(hub, kind);
                }
            }
        }
    }

    /// Notifies the subscriptions of other nodes for which work is queued here.
    pub(super) fn offer_elsewhere(&self, hub: HubId, kind: WorkKind) {
        let partitions = self.partitions();
        for watch in self.watches(hub, kind) {
            let admit = |class: &Class| watch.accepted.admits(kind, class);
            if partitions.iter().any(|it| it.has_queued(hub, kind, admit)) {
                watch.wake_if_looking(kind);
            }
        }
    }

    /// Takes over leases whose workers reconnect, in a partition that is led here now.
    pub fn take_over_reconnecting(&self, id: PartitionId, leases: &[StreamLease]) {
        // No stream has to know which of them have ended.
        let _ = self.take_over(id, leases, None);
    }

    fn take_over(
        &self,
        id: PartitionId,
        leases: &[StreamLease],
        stream: Option<&Arc<StreamState>>,
    ) -> Vec<u64> {
        let partitions = self.partitions();
        let partition = partitions.iter().find(|it| it.id() == id);
        let mut ended = Vec::new();
        for lease in leases {
            let takeover = partition.map_or(Takeover::Declined, |it| it.take_over(lease, stream));
            match (takeover, stream) {
                (Takeover::Ended, _) => ended.push(lease.id.parts().0),
                (Takeover::Declined, Some(stream)) => {
                    // The stream's node has reserved a slot for the report, and frees it when it gets the notice.
                    stream.take_slot(WorkKind::Activity);
                    stream.free_slot(WorkKind::Activity);
                }
                (Takeover::Declined, None) | (Takeover::Taken, _) => {}
            }
        }
        ended
    }

    /// Lets a stream take work from here that is open on another node. `of` is that node and the stream's number there.
    /// `freed` is called for each slot that is free again, with the number of the lease that has ended, unless another
    /// leader may know the lease. It must not block, because a partition may be locked.
    #[must_use]
    pub fn open_remote_stream(
        &self,
        of: (NodeId, u64),
        spec: StreamSpec,
        freed: impl Fn(WorkKind, Option<u64>) + Send + Sync + 'static,
    ) -> RemoteStream {
        let foreign = Foreign {
            of,
            tell: Box::new(freed),
        };
        RemoteStream {
            state: self.new_state(spec, Some(foreign)),
            worker_streams: self.clone(),
            reconnects: AtomicBool::new(false),
        }
    }

    /// Subscribes to work that streams of another node accept. `listener` is notified when there is some.
    #[must_use]
    pub fn watch(
        &self,
        hub: HubId,
        filters: Option<Filters>,
        capabilities: Capabilities,
        listener: impl WorkListener,
    ) -> WorkSubscription {
        let state = Arc::new(SubscriptionState {
            accepted: AcceptedWork {
                hub,
                filters,
                capabilities,
            },
            listener: Box::new(listener),
            looking: Default::default(),
            hungry: Default::default(),
            streams: [1; 3].map(AtomicU32::new),
            priorities: [Priority::DEFAULT.number(); 3].map(AtomicU32::new),
            polls: AtomicU64::new(0),
        });
        self.add_watch(state.clone());
        WorkSubscription {
            state,
            worker_streams: self.clone(),
        }
    }
}
