//! Handles the requests of other nodes, on the links that they open.
//!
//! Handlers are called in the order in which requests arrive, and each response is sent as soon as it is ready.
//! Handlers are not polled while too many responses wait to be sent.

use std::{
    collections::{BTreeMap, VecDeque},
    panic::AssertUnwindSafe,
    sync::Arc,
    task::Poll,
};

use bytes::Bytes;
use futures::{
    FutureExt, StreamExt,
    future::{AbortHandle, Abortable, BoxFuture},
    stream::FuturesUnordered,
};
use longhaul_proto::peer::v1 as proto;
use longhaul_types::NodeId;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    task::{self, JoinSet},
};

use super::{
    RpcCaller, RpcCallerId, RpcHandler,
    client::WINDOW_BYTES,
    message::{self, BODY_BYTES_MAX, Content, FRAME_BYTES},
};
use crate::link::{Incoming, Link, LinkSender};

/// Handlers are not polled while this many bytes of responses wait to be sent.
const SENDING_BYTES_MAX: usize = 8 << 20;

/// A link is closed when this many bytes of notices wait because the caller does not read them.
const NOTICES_BYTES_MAX: usize = 32 << 20;

/// Handles the requests of each node on its newest link, until a later call of `Links::accept` replaces this one.
pub(super) async fn accept(mut links: Incoming, handler: Arc<dyn RpcHandler>) {
    let mut newest: BTreeMap<NodeId, task::AbortHandle> = BTreeMap::new();
    let mut serving = JoinSet::new();
    let mut last = 0;
    loop {
        tokio::select! {
            link = links.recv() => {
                let Some(link) = link else { return };
                last += 1;
                let node = link.peer;
                let id = RpcCallerId { node, link: last };
                let served = serving.spawn(serve(link, id, handler.clone()));
                if let Some(older) = newest.insert(node, served) {
                    older.abort();
                }
            }
            Some(_) = serving.join_next() => {}
        }
    }
}

/// The messages to send on a link.
#[derive(Default)]
pub(super) struct Outgoing {
    queue: Mutex<Queue>,
    /// Notified when a notice was added.
    more: Notify,
}

#[derive(Default)]
struct Queue {
    contents: VecDeque<Content>,
    /// Size of the waiting responses, in bytes.
    responses: usize,
    /// Size of the waiting notices, in bytes.
    notices: usize,
    /// Whether the link is lost, so that nothing more is sent.
    over: bool,
}

impl Outgoing {
    pub(super) fn notify(&self, notice: Bytes) {
        let mut queue = self.queue.lock();
        if queue.over {
            return;
        }
        queue.notices += message::weight(notice.len());
        queue.contents.push_back(Content::Notice(notice));
        drop(queue);
        self.more.notify_one();
    }

    fn respond(&self, number: u64, response: Result<Bytes, String>) {
        let response = response.and_then(|body| match body.len() {
            0..=BODY_BYTES_MAX => Ok(body),
            long => Err(format!(
                "the response has {long} bytes, the limit is {BODY_BYTES_MAX}"
            )),
        });
        let content = match response {
            Ok(body) => Content::Answer(proto::Answer { number, body }),
            Err(reason) => Content::Unanswered(proto::Unanswered { number, reason }),
        };
        let mut queue = self.queue.lock();
        queue.responses += response_weight(&content);
        queue.contents.push_back(content);
    }

    fn fills_frame(&self) -> bool {
        self.queue.lock().responses >= FRAME_BYTES
    }

    fn next_frame(&self) -> Option<Bytes> {
        let mut queue = self.queue.lock();
        message::frame(|| queue.next())
    }

    fn over(&self) {
        let mut queue = self.queue.lock();
        queue.over = true;
        queue.contents.clear();
    }
}

impl Queue {
    fn next(&mut self) -> Option<Content> {
        let content = self.contents.pop_front()?;
        match &content {
            Content::Notice(notice) => self.notices -= message::weight(notice.len()),
            _ => self.responses -= response_weight(&content),
        }
        Some(content)
    }
}

fn response_weight(content: &Content) -> usize {
    match content {
        Content::Answer(response) => message::weight(response.body.len()),
        _ => message::weight(0),
    }
}

/// The number of a request and its response; `None` if the request was cancelled.
type HandledRequest = (u64, Option<Result<Bytes, String>>);

/// The requests of one node on one link. Fields are dropped in this order.
struct Serving {
    open: FuturesUnordered<BoxFuture<'static, HandledRequest>>,
    /// For each request the handle that aborts it, and its size.
    numbers: BTreeMap<u64, (AbortHandle, usize)>,
    /// Size of the open requests, in bytes.
    weight: usize,
    caller: RpcCaller,
    handler: Arc<dyn RpcHandler>,
    _lost: Lost,
}

/// Reports the loss of a caller when it is dropped.
struct Lost {
    id: RpcCallerId,
    outgoing: Arc<Outgoing>,
    handler: Arc<dyn RpcHandler>,
}

impl Drop for Lost {
    fn drop(&mut self) {
        self.outgoing.over();
        self.handler.caller_lost(self.id);
    }
}

fn serve(
    link: Link,
    id: RpcCallerId,
    handler: Arc<dyn RpcHandler>,
) -> impl Future<Output = ()> + Send + 'static {
    let outgoing: Arc<Outgoing> = Arc::default();
    // Created before the first poll, so that the loss of a link is reported even if it was never served.
    let serving = Serving {
        open: FuturesUnordered::new(),
        numbers: BTreeMap::new(),
        weight: 0,
        caller: RpcCaller {
            id,
            outgoing: outgoing.clone(),
        },
        handler: handler.clone(),
        _lost: Lost {
            id,
            outgoing,
            handler,
        },
    };
    async move {
        let reason = serving.run(link).await;
        tracing::debug!(peer = %id.node, reason, "the link with the requests of a node has ended");
    }
}

impl Serving {
    /// Handles requests until the link ends. Returns the reason.
    async fn run(mut self, link: Link) -> String {
        let Link {
            sender,
            mut receiver,
            ..
        } = link;
        let outgoing = self.caller.outgoing.clone();
        loop {
            let (waiting, responses, notices) = {
                let queue = outgoing.queue.lock();
                (!queue.contents.is_empty(), queue.responses, queue.notices)
            };
            if notices > NOTICES_BYTES_MAX {
                return "it does not read its notices".to_owned();
            }
            tokio::select! {
                frame = receiver.next() => {
                    let arrived = match frame {
                        Ok(Some(frame)) => self.arrived(frame),
                        Ok(None) => Err("it ended the link".to_owned()),
                        Err(broken) => Err(broken.to_string()),
                    };
                    if let Err(reason) = arrived {
                        return reason;
                    }
                }
                Some(handled) = self.open.next(), if responses < SENDING_BYTES_MAX => {
                    self.finish(handled);
                    self.take_ready_responses().await;
                }
                sent = send(&sender, &outgoing), if waiting => {
                    if let Err(broken) = sent {
                        return broken.to_string();
                    }
                }
                () = outgoing.more.notified() => {}
            }
        }
    }

    /// Queues further responses that are ready, such as those of one commit, so that they share a frame. Does not wait.
    async fn take_ready_responses(&mut self) {
        while !self.caller.outgoing.fills_frame()
            && let Poll::Ready(Some(handled)) = futures::poll!(self.open.next())
        {
            self.finish(handled);
        }
    }

    /// Takes the messages of a frame.
    ///
    /// # Errors
    /// The frame is invalid.
    fn arrived(&mut self, frame: Bytes) -> Result<(), String> {
        for content in message::messages(frame)? {
            match content {
                Content::Request(request) => self.begin(request)?,
                Content::Cancelled(number) => self.cancel(number),
                Content::Answer(_) | Content::Unanswered(_) | Content::Notice(_) => {
                    return Err(message::misplaced(&content));
                }
            }
        }
        Ok(())
    }

    fn begin(&mut self, request: proto::Request) -> Result<(), String> {
        let proto::Request { number, body } = request;
        let weight = message::weight(body.len()).min(WINDOW_BYTES);
        self.weight += weight;
        if self.weight > WINDOW_BYTES {
            return Err("its requests exceed the window".to_owned());
        }
        let (abort, aborted) = AbortHandle::new_pair();
        if self.numbers.insert(number, (abort, weight)).is_some() {
            return Err("two requests have the same number".to_owned());
        }
        let response = self.handler.handle(self.caller.clone(), body);
        let response = AssertUnwindSafe(response).catch_unwind();
        let response = Abortable::new(response, aborted).map(move |response| {
            let failed = || "the handler panicked".to_owned();
            (
                number,
                response.ok().map(|response| response.map_err(|_| failed())),
            )
        });
        self.open.push(response.boxed());
        Ok(())
    }

    fn cancel(&mut self, number: u64) {
        // If it is missing, the request has been completed in the meantime.
        if let Some((abort, weight)) = self.numbers.remove(&number) {
            self.weight -= weight;
            abort.abort();
        }
    }

    fn finish(&mut self, (number, response): HandledRequest) {
        if let Some((_, weight)) = self.numbers.remove(&number) {
            self.weight -= weight;
        }
        if let Some(response) = response {
            self.caller.outgoing.respond(number, response);
        }
    }
}

async fn send(sender: &LinkSender, outgoing: &Outgoing) -> Result<(), crate::Broken> {
    let room = sender.room().await?;
    match outgoing.next_frame() {
        Some(frame) => room.send(frame),
        None => Ok(()),
    }
}
