//! This node's requests to another node, and the responses to them, over one link at a time. A link that breaks is
//! replaced.

use std::{
    collections::BTreeMap,
    fmt,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use longhaul_peer::{Class, Link, LinkReceiver, LinkSender, Links, OpenError};
use longhaul_wal::GroupId;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot, watch},
    time::{self, Instant},
};

use super::{RemoteConfig, failure_detector::PeerLiveness, round_robin_queue::RoundRobinQueue};
use crate::{
    codec::wire::{self, answer, request},
    types::NodeId,
};

/// Maximum number of one group's requests without entries that are pending: heartbeats, votes and transfers of
/// leadership. They have a window of their own, so that a slow disk on the other node does not make this node look
/// dead.
const CONTROL_WINDOW: usize = 16;

/// The window of its group that a request counts against.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Window {
    /// For requests with this many bytes of entries.
    Entries(usize),
    /// For requests without entries.
    Control,
}

/// The connection to one node, which uses one link after another.
pub(super) struct PeerConnection {
    state: watch::Sender<State>,
    /// Notified when a link is needed.
    wanted: Notify,
    windows: WindowSizes,
}

#[derive(Clone)]
enum State {
    Up(Arc<RpcSession>),
    Down {
        reason: String,
        /// Distinguishes one failure from the next.
        failures: u64,
    },
}

#[derive(Debug, Clone, Copy)]
struct WindowSizes {
    bytes: u32,
    /// The size that a request counts for at least, so that the number of small requests is bounded, too.
    least: u32,
}

impl PeerConnection {
    pub(super) fn new(config: &RemoteConfig) -> Self {
        let bytes = u32::try_from(config.window_bytes)
            .unwrap_or(u32::MAX >> 4)
            .max(1);
        let requests = u32::try_from(config.window_requests)
            .unwrap_or(u32::MAX)
            .max(1);
        Self {
            state: watch::Sender::new(State::Down {
                reason: "no link has been opened yet".to_owned(),
                failures: 0,
            }),
            wanted: Notify::new(),
            windows: WindowSizes {
                bytes,
                least: (bytes / requests).max(1),
            },
        }
    }

    /// Returns the session on the current link, or waits for the next link.
    ///
    /// # Errors
    /// The reason why no link was opened before the deadline.
    pub(super) async fn session(&self, deadline: Instant) -> Result<Arc<RpcSession>, String> {
        let mut state = self.state.subscribe();
        let seen = match &*state.borrow_and_update() {
            State::Up(session) => return Ok(session.clone()),
            State::Down { failures, .. } => *failures,
        };
        self.wanted.notify_one();
        let changed = state.wait_for(|state| match state {
            State::Up(_) => true,
            State::Down { failures, .. } => *failures != seen,
        });
        // The channel stays open, because its sender is in `self`. Only the deadline ends the wait early.
        drop(time::timeout_at(deadline, changed).await);
        match &*state.borrow() {
            State::Up(session) => Ok(session.clone()),
            State::Down { reason, .. } => Err(reason.clone()),
        }
    }

    /// Tells the node that this one is alive. Has a link opened if there is none.
    pub(super) fn ping(&self) {
        match &*self.state.borrow() {
            State::Up(session) => session.ping(),
            State::Down { .. } => self.wanted.notify_one(),
        }
    }

    fn up(&self, session: &Arc<RpcSession>) {
        self.state.send_replace(State::Up(session.clone()));
    }

    fn down(&self, reason: String, failures: u64) {
        self.state.send_replace(State::Down { reason, failures });
    }
}

/// Opens the links of a connection, until the task is aborted: at once after a link has broken, otherwise when one is
/// needed. Calls `ended` each time it learns that the node's process has ended.
pub(super) async fn keep(
    dialogue: Arc<PeerConnection>,
    links: Arc<dyn Links>,
    to: NodeId,
    liveness: Arc<PeerLiveness>,
    ended: impl Fn() + Send,
) {
    let mut broken = false;
    for failures in 1..=u64::MAX {
        if !broken {
            dialogue.wanted.notified().await;
        }
        match links.open(to, Class::Raft).await {
            Ok(link) => {
                if liveness.observe_incarnation(link.incarnation) {
                    ended();
                }
                let session = Arc::new(RpcSession::new(dialogue.windows));
                dialogue.up(&session);
                let reason = session.run(link, &liveness).await;
                dialogue.down(reason.clone(), failures);
                session.end(&reason);
                broken = true;
            }
            Err(error) => {
                if matches!(error, OpenError::Absent { .. }) {
                    ended();
                }
                dialogue.down(error.to_string(), failures);
                broken = false;
            }
        }
    }
}

/// The requests and responses of one link.
pub(super) struct RpcSession {
    exchange: Mutex<Exchange>,
    /// Number of the next request.
    next: AtomicU64,
    /// Notified when there is something to send.
    more: Notify,
    windows: Mutex<BTreeMap<GroupId, Windows>>,
    sizes: WindowSizes,
}

#[derive(Default)]
struct Exchange {
    outbox: RoundRobinQueue<(u64, Bytes)>,
    open: BTreeMap<u64, Open>,
    /// Whether a request was sent since the last heartbeat tick.
    said: bool,
    /// Whether the other node must be told that this one is alive.
    heartbeat_due: bool,
    /// The reason why the session has ended.
    over: Option<Lost>,
}

/// A request that has no response yet.
struct Open {
    reply: oneshot::Sender<Result<answer::Body, Lost>>,
    /// Its slot in the window. Kept even if the caller has given up, because the other node still works on the
    /// request.
    _slot: OwnedSemaphorePermit,
}

#[derive(Clone)]
struct Windows {
    entries: Arc<Semaphore>,
    control: Arc<Semaphore>,
}

/// The error of a request that gets no response, because its link broke.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Lost(Arc<str>);

impl fmt::Display for Lost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The response to a request, once it arrives.
pub(super) struct Reply(oneshot::Receiver<Result<answer::Body, Lost>>);

impl Future for Reply {
    type Output = Result<answer::Body, Lost>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let received = ready!(Pin::new(&mut self.0).poll(context));
        Poll::Ready(received.unwrap_or_else(|_| Err(Lost("the link is closed".into()))))
    }
}

impl RpcSession {
    fn new(sizes: WindowSizes) -> Self {
        Self {
            exchange: Mutex::default(),
            next: AtomicU64::new(0),
            more: Notify::new(),
            windows: Mutex::default(),
            sizes,
        }
    }

    /// Waits for a slot in the group's window, then queues the request. Requests of one task are sent in order.
    ///
    /// # Errors
    /// The link is closed.
    pub(super) async fn send(
        &self,
        group: GroupId,
        lane: Window,
        body: request::Body,
    ) -> Result<Reply, Lost> {
        let slot = self.slot(group, lane).await?;
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let frame = wire::encode_request(group, number, body);
        let (reply, response) = oneshot::channel();
        let open = Open { reply, _slot: slot };
        let mut exchange = self.exchange.lock();
        if let Some(lost) = &exchange.over {
            return Err(lost.clone());
        }
        exchange.open.insert(number, open);
        exchange.outbox.push(group, (number, frame));
        drop(exchange);
        self.more.notify_one();
        Ok(Reply(response))
    }

    /// Sends a ping if no request was sent since the last call. Must be called at every heartbeat tick.
    fn ping(&self) {
        let mut exchange = self.exchange.lock();
        // Requests, too, show that this node is alive.
        exchange.heartbeat_due = !std::mem::take(&mut exchange.said);
        let due = exchange.heartbeat_due;
        drop(exchange);
        if due {
            self.more.notify_one();
        }
    }

    async fn slot(&self, group: GroupId, lane: Window) -> Result<OwnedSemaphorePermit, Lost> {
        let windows = self.windows_of(group);
        let (window, size) = match lane {
            Window::Control => (windows.control, 1),
            Window::Entries(bytes) => {
                let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
                // A request that is larger than the window waits until it is alone.
                let size = bytes.clamp(self.sizes.least, self.sizes.bytes);
                (windows.entries, size)
            }
        };
        let slot = window.acquire_many_owned(size).await;
        slot.map_err(|_| self.lost())
    }

    fn windows_of(&self, group: GroupId) -> Windows {
        let over = self.exchange.lock().over.is_some();
        let mut windows = self.windows.lock();
        let sizes = self.sizes;
        let windows = windows.entry(group).or_insert_with(|| Windows {
            entries: Arc::new(Semaphore::new(sizes.bytes as usize)),
            control: Arc::new(Semaphore::new(CONTROL_WINDOW)),
        });
        if over {
            windows.close();
        }
        windows.clone()
    }

    fn lost(&self) -> Lost {
        let over = self.exchange.lock().over.clone();
        over.unwrap_or_else(|| Lost("the link is closed".into()))
    }

    /// Sends and receives until the link breaks. Returns the reason.
    async fn run(&self, link: Link, liveness: &PeerLiveness) -> String {
        let Link {
            sender, receiver, ..
        } = link;
        tokio::select! {
            reason = self.write(&sender) => reason,
            reason = self.read(receiver, liveness) => reason,
        }
    }

    async fn write(&self, sender: &LinkSender) -> String {
        loop {
            // Wait for room on the link first. A frame that was taken from the queue too early would delay other
            // groups.
            let room = match sender.room().await {
                Ok(room) => room,
                Err(broken) => return broken.to_string(),
            };
            let frame = self.next_frame().await;
            if let Err(broken) = room.send(frame) {
                return broken.to_string();
            }
        }
    }

    async fn next_frame(&self) -> Bytes {
        loop {
            if let Some(frame) = self.exchange.lock().next_frame() {
                return frame;
            }
            self.more.notified().await;
        }
    }

    async fn read(&self, mut receiver: LinkReceiver, liveness: &PeerLiveness) -> String {
        loop {
            let frame = match receiver.next().await {
                Ok(Some(frame)) => frame,
                Ok(None) => return "the other node has ended the link".to_owned(),
                Err(broken) => return broken.to_string(),
            };
            liveness.record_activity();
            match wire::decode_response(frame) {
                Ok((number, body)) => self.complete(number, body),
                Err(fault) => return fault.to_string(),
            }
        }
    }

    fn complete(&self, number: u64, body: answer::Body) {
        let open = self.exchange.lock().open.remove(&number);
        if let Some(open) = open {
            // An error means that the caller has given up.
            drop(open.reply.send(Ok(body)));
        }
    }

    /// Fails every open request, and all later ones.
    fn end(&self, reason: &str) {
        let lost = Lost(reason.into());
        let open = {
            let mut exchange = self.exchange.lock();
            exchange.over = Some(lost.clone());
            exchange.outbox.clear();
            std::mem::take(&mut exchange.open)
        };
        for window in self.windows.lock().values() {
            window.close();
        }
        for open in open.into_values() {
            drop(open.reply.send(Err(lost.clone())));
        }
    }
}

impl Windows {
    fn close(&self) {
        self.entries.close();
        self.control.close();
    }
}

impl Exchange {
    /// Returns the next frame to send. Requests whose callers have given up are skipped.
    fn next_frame(&mut self) -> Option<Bytes> {
        let due = std::mem::take(&mut self.heartbeat_due);
        if let Some(request) = self.next_request() {
            self.said = true;
            return Some(request);
        }
        due.then(wire::encode_heartbeat)
    }

    fn next_request(&mut self) -> Option<Bytes> {
        while let Some((number, frame)) = self.outbox.pop() {
            let given_up = |open: &Open| open.reply.is_closed();
            if !self.open.get(&number).is_none_or(given_up) {
                return Some(frame);
            }
            self.open.remove(&number);
        }
        None
    }
}
