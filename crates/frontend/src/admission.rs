//! Admits a message before it is received, and only if there is memory for it.
//!
//! The first five bytes of a gRPC message contain its length. Nothing more is read before the message is admitted, and
//! HTTP/2's flow control keeps the client from sending much. The memory is released when the call returns, because its
//! command is in the log by then.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderValue, Request, Response};
use http_body::{Body as HttpBody, Frame, SizeHint};
use longhaul_types::HubName;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::Status;
use tonic::codegen::{Service, StdError};
use tonic::server::NamedService;

use crate::memory::{HubFull, MessageMemory, Permit, REJECTED, SMALL_BYTES};
use crate::metadata::TASK_HUB_HEADER;
use crate::validation::fields::MEMORY;

/// Wraps a gRPC service, and limits the memory for its messages.
#[derive(Debug, Clone)]
pub struct Admitted<S> {
    service: S,
    limits: Arc<Limits>,
}

#[derive(Debug)]
struct Limits {
    memory: Arc<MessageMemory>,
    default_hub: HubName,
    message_bytes_max: u32,
    /// When a rejection was last logged.
    warned: Mutex<Option<Instant>>,
}

/// Minimum time between two warnings about rejected calls.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

impl<S> Admitted<S> {
    /// Wraps `service`. Messages over `message_bytes_max` are passed on, because `service` rejects them.
    pub(crate) fn new(
        service: S,
        memory: Arc<MessageMemory>,
        default_hub: HubName,
        message_bytes_max: usize,
    ) -> Self {
        let limits = Limits {
            memory,
            default_hub,
            message_bytes_max: u32::try_from(message_bytes_max).unwrap_or(u32::MAX),
            warned: Mutex::default(),
        };
        Self {
            service,
            limits: Arc::new(limits),
        }
    }
}

impl<S: NamedService> NamedService for Admitted<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, B, T> Service<Request<B>> for Admitted<S>
where
    S: Service<Request<Message<B>>, Response = Response<T>, Error = Infallible>,
    S::Future: Unpin,
{
    type Response = Response<T>;
    type Error = Infallible;
    type Future = AdmittedFuture<S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let permit = Held::default();
        let method = request.uri().path().rsplit('/').next().unwrap_or_default();
        let may_be_rejected = MEMORY.rpcs.iter().any(|rpc| rpc.name() == method);
        let hub = may_be_rejected.then(|| request.headers().get(&TASK_HUB_HEADER).cloned());
        let request = request.map(|body| Message {
            body,
            limits: self.limits.clone(),
            hub,
            permit: permit.clone(),
            progress: Progress::Head([0; HEAD_BYTES], 0),
            waiting: None,
        });
        AdmittedFuture {
            response: self.service.call(request),
            _permit: permit,
        }
    }
}

/// Memory of a call's message, shared by the body of the request and the pending response.
type Held = Arc<Mutex<Option<Permit>>>;

/// The pending response. The message's memory is released when this is dropped.
pub struct AdmittedFuture<F> {
    response: F,
    _permit: Held,
}

impl<F: Future + Unpin> Future for AdmittedFuture<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        Pin::new(&mut self.get_mut().response).poll(cx)
    }
}

/// Size of the header of a gRPC message: a compression flag, and the length of the message.
const HEAD_BYTES: usize = 5;

/// The body of a request.
pub struct Message<B> {
    body: B,
    limits: Arc<Limits>,
    /// The task hub that the call names, if the call may be rejected; `None` if it waits for memory instead.
    hub: Option<Option<HeaderValue>>,
    permit: Held,
    progress: Progress,
    waiting: Option<Waiting>,
}

/// A message that waits for memory, with the bytes received so far.
struct Waiting {
    room: BoxFuture<'static, Permit>,
    data: Bytes,
    /// How many of these bytes belong to the header.
    head: usize,
}

/// How much of a message has been received.
#[derive(Debug, Clone, Copy)]
enum Progress {
    /// Part of the header, and how many bytes it has.
    Head([u8; HEAD_BYTES], usize),
    /// The header. `left` bytes of the content are missing. `packed` has the latest four bytes of a compressed message,
    /// because its last four contain the uncompressed length.
    Counted {
        left: usize,
        packed: Option<[u8; 4]>,
    },
    /// The rest does not matter here.
    Over,
}

impl<B> Message<B> {
    /// Processes received data and returns it; `None` if the message has to wait for memory.
    fn receive(&mut self, data: Bytes) -> Result<Option<Bytes>, Status> {
        let Progress::Head(head, received) = &mut self.progress else {
            return self.count(&data).map(|()| Some(data));
        };
        let part = data.len().min(HEAD_BYTES - *received);
        head[*received..*received + part].copy_from_slice(&data[..part]);
        *received += part;
        if *received < HEAD_BYTES {
            return Ok(Some(data));
        }
        let [flag, length @ ..] = *head;
        let (is_packed, length) = (flag == 1, u32::from_be_bytes(length));
        if length > self.limits.message_bytes_max || (length < SMALL_BYTES && !is_packed) {
            self.progress = Progress::Over;
            return Ok(Some(data));
        }
        self.progress = Progress::Counted {
            left: length as usize,
            packed: is_packed.then_some([0; 4]),
        };
        let memory = self.limits.memory.clone();
        let Some(hub) = &self.hub else {
            self.waiting = Some(Waiting {
                room: Box::pin(memory.wait_for(length.into())),
                data,
                head: part,
            });
            return Ok(None);
        };
        let named = hub.as_ref().and_then(|hub| hub.to_str().ok());
        let hub = named.unwrap_or(self.limits.default_hub.as_str());
        let permit = memory.take(&hub.to_ascii_lowercase(), length.into());
        *self.permit.lock() = Some(permit.map_err(|full| self.limits.reject(&full))?);
        self.count(&data[part..]).map(|()| Some(data))
    }

    /// Counts received bytes. When the message is complete, the memory for its uncompressed size is taken, too.
    fn count(&mut self, data: &[u8]) -> Result<(), Status> {
        let Progress::Counted { left, packed } = &mut self.progress else {
            return Ok(());
        };
        let data = &data[..data.len().min(*left)];
        *left -= data.len();
        if let Some(end) = packed {
            for byte in &data[data.len().saturating_sub(end.len())..] {
                end.rotate_left(1);
                end[3] = *byte;
            }
        }
        if *left > 0 {
            return Ok(());
        }
        // The decoder stops at the limit, even if the message claims to be larger.
        let unpacked = packed.map_or(0, u32::from_le_bytes);
        let unpacked = unpacked.min(self.limits.message_bytes_max);
        self.progress = Progress::Over;
        let mut permit = self.permit.lock();
        let Some(permit) = permit.as_mut() else {
            return Ok(());
        };
        permit.arrived();
        let grown = permit.grow_to(unpacked.into());
        grown.map_err(|full| self.limits.reject(&full))
    }

    /// Keeps the permit for which the message has waited, and returns the data received so far.
    fn enter(&mut self, permit: Permit) -> Result<Bytes, Status> {
        *self.permit.lock() = Some(permit);
        let waited = self.waiting.take();
        let (data, head) = waited.map_or((Bytes::new(), 0), |it| (it.data, it.head));
        self.count(&data[head..]).map(|()| data)
    }
}

impl Limits {
    fn reject(&self, full: &HubFull) -> Status {
        metrics::counter!(REJECTED).increment(1);
        let now = Instant::now();
        let mut warned = self.warned.lock();
        if warned.is_none_or(|before| now - before >= WARNING_PAUSE) {
            *warned = Some(now);
            tracing::warn!(
                hub = full.hub,
                bytes_max = full.bytes_max,
                "refusing starts, events or signals of a task hub, because its messages use up its share of memory.messages"
            );
        }
        MEMORY.crowded(&full.hub, full.bytes_max).into()
    }
}

impl<B> HttpBody for Message<B>
where
    B: HttpBody<Data = Bytes, Error: Into<StdError>> + Unpin,
{
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        let this = self.get_mut();
        loop {
            if let Some(waiting) = &mut this.waiting {
                let permit = ready!(waiting.room.as_mut().poll(cx));
                let entered = this.enter(permit);
                return Poll::Ready(Some(entered.map(Frame::data).map_err(Into::into)));
            }
            let frame = match ready!(Pin::new(&mut this.body).poll_frame(cx)) {
                Some(Ok(frame)) => frame,
                Some(Err(error)) => return Poll::Ready(Some(Err(error.into()))),
                None => return Poll::Ready(None),
            };
            let data = match frame.into_data() {
                Ok(data) => data,
                Err(frame) => return Poll::Ready(Some(Ok(frame))),
            };
            match this.receive(data) {
                Ok(Some(data)) => return Poll::Ready(Some(Ok(Frame::data(data)))),
                Ok(None) => {}
                Err(rejected) => return Poll::Ready(Some(Err(rejected.into()))),
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.waiting.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
