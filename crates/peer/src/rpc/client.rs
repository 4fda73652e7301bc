//! Sends requests to one node: over one link at a time, which is opened again for as long as it is kept.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use longhaul_proto::peer::v1 as proto;
use longhaul_types::NodeId;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot},
    task::{coop, yield_now},
    time::Instant,
};

use super::{
    ConnectionEvents, Contact, RpcError,
    message::{self, BODY_BYTES_MAX, Content},
};
use crate::link::{Class, Link, LinkReceiver, LinkSender, Links};

/// Limit for the size of all pending requests to one node, in bytes. Further requests wait.
pub(super) const WINDOW_BYTES: usize = 64 << 20;

/// A link is busy if it has more pending requests than this.
const QUIET_REQUESTS_MAX: usize = 4;

/// The connection with one node. It uses one link after another.
pub(super) struct PeerChannel {
    to: NodeId,
    state: Mutex<State>,
}

struct State {
    since: Instant,
    /// The protocol version of the last link; `None` before the first one.
    version: Option<u32>,
    /// The session of the current link, or the reason why there is no link.
    session: Result<Arc<Session>, String>,
}

impl PeerChannel {
    pub(super) fn new(to: NodeId) -> Self {
        Self {
            to,
            state: Mutex::new(State {
                since: Instant::now(),
                version: None,
                session: Err("no link has been opened yet".to_owned()),
            }),
        }
    }

    pub(super) fn contact(&self) -> Contact {
        let state = self.state.lock();
        let since = state.since.elapsed();
        match state.session {
            Ok(_) => Contact::Up(since),
            Err(_) => Contact::Down(since),
        }
    }

    pub(super) fn version(&self) -> Option<u32> {
        self.state.lock().version
    }

    /// Returns the session of the current link.
    ///
    /// # Errors
    /// The reason why there is no link.
    pub(super) fn session(&self) -> Result<Arc<Session>, String> {
        self.state.lock().session.clone()
    }

    /// Records a failed attempt. Keeps the time since which there is no link.
    fn not_opened(&self, reason: String) {
        self.state.lock().session = Err(reason);
    }

    fn opened(&self, session: Arc<Session>, version: u32) {
        *self.state.lock() = State {
            since: Instant::now(),
            version: Some(version),
            session: Ok(session),
        };
    }

    fn lost(&self, reason: String) {
        let mut state = self.state.lock();
        state.since = Instant::now();
        state.session = Err(reason);
    }
}

/// Opens one link after another, and serves each until it breaks. Never returns.
pub(super) async fn keep(
    channel: Arc<PeerChannel>,
    links: Arc<dyn Links>,
    class: Class,
    events: Arc<dyn ConnectionEvents>,
) {
    loop {
        match links.open(channel.to, class).await {
            Ok(link) => {
                let mut open = Open::begin(&channel, &*events, link.version);
                open.reason = open
                    .session
                    .run(link, &mut |notice| {
                        events.on_notice(channel.to, notice);
                    })
                    .await;
                tracing::debug!(
                    node = %channel.to,
                    %class,
                    reason = open.reason,
                    "lost a link with a node; opening another one"
                );
            }
            Err(error) => channel.not_opened(error.to_string()),
        }
    }
}

/// A link in use. When it is dropped for any reason, its requests fail and the loss is reported.
struct Open<'a> {
    channel: &'a PeerChannel,
    events: &'a dyn ConnectionEvents,
    session: Arc<Session>,
    reason: String,
}

impl<'a> Open<'a> {
    fn begin(channel: &'a PeerChannel, events: &'a dyn ConnectionEvents, version: u32) -> Self {
        let session = Arc::new(Session::new());
        channel.opened(session.clone(), version);
        events.opened(channel.to);
        Self {
            channel,
            events,
            session,
            reason: "this node has closed the link".to_owned(),
        }
    }
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        self.channel.lost(self.reason.clone());
        self.session.end(&self.reason);
        self.events.lost(self.channel.to);
    }
}

/// The requests and responses of one link.
pub(super) struct Session {
    talk: Mutex<Talk>,
    /// Notified when there is something to send.
    more: Notify,
    window: Arc<Semaphore>,
}

#[derive(Default)]
struct Talk {
    /// Number of the last request.
    last: u64,
    open: BTreeMap<u64, Question>,
    /// Bodies of the open requests that have not been sent.
    unsent: BTreeMap<u64, Bytes>,
    /// Requests that were sent and whose callers have stopped waiting.
    cancelled: VecDeque<u64>,
    /// The reason why no more requests are taken.
    over: Option<String>,
}

type CallResult = Result<Bytes, RpcError>;

/// A request without a response.
struct Question {
    reply: oneshot::Sender<CallResult>,
    _slot: OwnedSemaphorePermit,
}

/// A caller that waits for a response. When it is dropped, its request is cancelled.
struct Waiting<'a> {
    session: &'a Session,
    number: u64,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.session.take_back(self.number);
    }
}

impl Session {
    fn new() -> Self {
        Self {
            talk: Mutex::default(),
            more: Notify::new(),
            window: Arc::new(Semaphore::new(WINDOW_BYTES)),
        }
    }

    pub(super) async fn call(&self, request: Bytes) -> Result<Bytes, RpcError> {
        if request.len() > BODY_BYTES_MAX {
            let reason = format!(
                "the request has {} bytes, the limit is {BODY_BYTES_MAX}",
                request.len()
            );
            return Err(RpcError::NotSent(reason));
        }
        // A request that is larger than the window waits until no other request is open.
        let weight = message::weight(request.len()).min(WINDOW_BYTES);
        let weight = u32::try_from(weight).unwrap_or(u32::MAX);
        let slot = self.window.clone().acquire_many_owned(weight);
        // Without the limits of tokio's cooperative scheduling, a request cannot lose its position to a later one.
        let slot = coop::unconstrained(slot).await;
        let slot = slot.map_err(|_| RpcError::NotSent(self.reason()))?;
        let (waiting, response) = self.begin(request, slot)?;
        let response = response.await;
        drop(waiting);
        response.unwrap_or_else(|_| Err(RpcError::Unknown(self.reason())))
    }

    fn begin(
        &self,
        request: Bytes,
        slot: OwnedSemaphorePermit,
    ) -> Result<(Waiting<'_>, oneshot::Receiver<CallResult>), RpcError> {
        let (reply, response) = oneshot::channel();
        let mut talk = self.talk.lock();
        if let Some(reason) = &talk.over {
            return Err(RpcError::NotSent(reason.clone()));
        }
        talk.last += 1;
        let number = talk.last;
        let question = Question { reply, _slot: slot };
        talk.open.insert(number, question);
        talk.unsent.insert(number, request);
        drop(talk);
        self.more.notify_one();
        let session = self;
        Ok((Waiting { session, number }, response))
    }

    fn take_back(&self, number: u64) {
        let mut talk = self.talk.lock();
        if talk.open.remove(&number).is_some() && talk.unsent.remove(&number).is_none() {
            talk.cancelled.push_back(number);
            drop(talk);
            self.more.notify_one();
        }
    }

    pub(super) fn has_open_requests(&self) -> bool {
        !self.talk.lock().open.is_empty()
    }

    fn reason(&self) -> String {
        let over = self.talk.lock().over.clone();
        over.unwrap_or_else(|| "the link is gone".to_owned())
    }

    /// Sends and receives until the link breaks. Returns the reason.
    async fn run(&self, link: Link, told: &mut (dyn FnMut(Bytes) + Send)) -> String {
        tokio::select! {
            reason = self.write(&link.sender) => reason,
            reason = self.read(link.receiver, told) => reason,
        }
    }

    async fn write(&self, sender: &LinkSender) -> String {
        loop {
            // Waits for room first, because a message that was taken from the queue counts as seen by the other node.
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
            {
                let mut talk = self.talk.lock();
                if let Some(frame) = message::frame(|| talk.next()) {
                    return frame;
                }
            }
            self.more.notified().await;
            // tokio runs this task right after the first caller. The others get the chance to share its frame.
            if self.talk.lock().expects_more() {
                yield_now().await;
            }
        }
    }

    async fn read(
        &self,
        mut receiver: LinkReceiver,
        told: &mut (dyn FnMut(Bytes) + Send),
    ) -> String {
        loop {
            let frame = match receiver.next().await {
                Ok(Some(frame)) => frame,
                Ok(None) => return "the other node has ended the link".to_owned(),
                Err(broken) => return broken.to_string(),
            };
            let messages = match message::messages(frame) {
                Ok(messages) => messages,
                Err(reason) => return reason,
            };
            for content in messages {
                match content {
                    Content::Answer(response) => self.complete(response.number, Ok(response.body)),
                    Content::Unanswered(proto::Unanswered { number, reason }) => {
                        self.complete(number, Err(RpcError::Unknown(reason)));
                    }
                    Content::Notice(notice) => told(notice),
                    Content::Request(_) | Content::Cancelled(_) => {
                        return message::misplaced(&content);
                    }
                }
            }
        }
    }

    fn complete(&self, number: u64, response: Result<Bytes, RpcError>) {
        let question = self.talk.lock().open.remove(&number);
        if let Some(question) = question {
            // The caller may have stopped waiting.
            drop(question.reply.send(response));
        }
    }

    /// Fails all open and all later requests.
    fn end(&self, reason: &str) {
        let (open, unsent) = {
            let mut talk = self.talk.lock();
            talk.over = Some(reason.to_owned());
            talk.cancelled.clear();
            (
                std::mem::take(&mut talk.open),
                std::mem::take(&mut talk.unsent),
            )
        };
        self.window.close();
        for (number, question) in open {
            let reason = reason.to_owned();
            let error = if unsent.contains_key(&number) {
                RpcError::NotSent(reason)
            } else {
                RpcError::Unknown(reason)
            };
            drop(question.reply.send(Err(error)));
        }
    }
}

impl Talk {
    fn expects_more(&self) -> bool {
        !self.unsent.is_empty() && self.open.len() > QUIET_REQUESTS_MAX
    }

    /// Returns the next message to send. Cancellations go first, so that the other node never works on more than the
    /// window holds.
    fn next(&mut self) -> Option<Content> {
        if let Some(number) = self.cancelled.pop_front() {
            return Some(Content::Cancelled(number));
        }
        let (number, body) = self.unsent.pop_first()?;
        Some(Content::Request(proto::Request { number, body }))
    }
}
