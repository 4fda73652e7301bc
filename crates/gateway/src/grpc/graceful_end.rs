//! Ends long calls with a status. A call that waits gets it as its response, and a stream gets it as its last frame.
//!
//! If the connection were closed instead, clients would not know whether to call again.
//!
//! A wait that has its result is not ended. Its headers are sent by then, and gRPC does not retry a call that has
//! received headers, so a status in place of the result would reach the application.
//!
//! Also reports whether a long call has ended here, or because its client or a proxy has cancelled it.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use http::{Extensions, HeaderMap, Request, Response};
use hyper::body::{Body as HttpBody, Bytes, Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;

/// Resolves when a call has to end, with the status for the client.
pub type Ending = BoxFuture<'static, Status>;

/// The parts of a request that say which call it is, and who makes it.
#[derive(Debug, Clone, Copy)]
pub struct Parts<'a> {
    /// `/service/method`.
    pub path: &'a str,
    /// The headers.
    pub headers: &'a HeaderMap,
    /// The values that earlier layers have added.
    pub extensions: &'a Extensions,
}

/// The side that has ended a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndedBy {
    /// This server: the call has its complete response.
    Server,
    /// The client or a proxy, before the response was complete.
    Other,
}

/// Called once, when a long call ends.
pub type OnEnd = Box<dyn FnOnce(EndedBy) + Send>;

/// Decides when long calls have to end.
pub trait Endings: Send + Sync + 'static {
    /// Returns the ending of a call; `None` for a short call, which ends by itself. Invoked for every call.
    fn of(&self, call: &Parts<'_>) -> Option<Ending>;

    /// Returns whether the response of a long call is a stream, which can still be ended once it has begun.
    fn is_stream(&self, call: &Parts<'_>) -> bool;

    /// Returns a function to call at the end of a long call.
    fn on_end(&self, _: &Parts<'_>) -> Option<OnEnd> {
        None
    }
}

/// A service whose long calls end when [`Endings`] says so.
#[derive(Clone)]
pub struct EndLongCalls<S> {
    service: S,
    endings: Arc<dyn Endings>,
}

impl<S> EndLongCalls<S> {
    /// Wraps `service`. Its calls end as `endings` decides.
    pub fn new(service: S, endings: impl Endings) -> Self {
        Self {
            service,
            endings: Arc::new(endings),
        }
    }
}

impl<S: NamedService> NamedService for EndLongCalls<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, B> Service<Request<B>> for EndLongCalls<S>
where
    S: Service<Request<B>, Response = Response<Body>, Error = Infallible>,
    S::Future: Unpin,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = EndableFuture<S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let parts = Parts {
            path: request.uri().path(),
            headers: request.headers(),
            extensions: request.extensions(),
        };
        let call = self.endings.of(&parts).map(|ending| LongCall {
            ending,
            is_stream: self.endings.is_stream(&parts),
            on_end: self.endings.on_end(&parts),
        });
        EndableFuture {
            future: self.service.call(request),
            call,
        }
    }
}

/// A long call in progress.
struct LongCall {
    ending: Ending,
    /// Whether the call can still be ended once its response has begun.
    is_stream: bool,
    /// `None` once it was called.
    on_end: Option<OnEnd>,
}

impl LongCall {
    /// Reports the end of the call. Only the first report counts.
    fn ended(&mut self, by: EndedBy) {
        if let Some(on_end) = self.on_end.take() {
            on_end(by);
        }
    }
}

impl Drop for LongCall {
    /// The transport drops a call without a complete response if the client has reset it, or if the connection is lost.
    fn drop(&mut self) {
        self.ended(EndedBy::Other);
    }
}

/// The future of a response. Resolves to a status if the call has to end first.
pub struct EndableFuture<F> {
    future: F,
    /// `None` for a short call.
    call: Option<LongCall>,
}

impl<F> Future for EndableFuture<F>
where
    F: Future<Output = Result<Response<Body>, Infallible>> + Unpin,
{
    type Output = Result<Response<Body>, Infallible>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { future, call } = self.get_mut();
        let Some(open) = call else {
            return Pin::new(future).poll(cx);
        };
        if let Poll::Ready(status) = open.ending.as_mut().poll(cx) {
            open.ended(EndedBy::Server);
            return Poll::Ready(Ok(status.into_http()));
        }
        Pin::new(future).poll(cx).map_ok(|response| {
            let mut call = call.take().expect("there is only one response");
            if response.body().is_end_stream() {
                call.ended(EndedBy::Server);
            }
            response.map(|body| {
                Body::new(EndableBody {
                    body: Some(body),
                    call,
                })
            })
        })
    }
}

/// The body of a response. That of a stream ends early, with a status, when the call has to end.
struct EndableBody {
    /// `None` once it has ended.
    body: Option<Body>,
    call: LongCall,
}

impl HttpBody for EndableBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Self { body, call } = self.get_mut();
        let Some(open) = body else {
            return Poll::Ready(None);
        };
        // Checked before the body, because a stream that always has something to send would never end otherwise.
        if call.is_stream
            && let Poll::Ready(status) = call.ending.as_mut().poll(cx)
        {
            call.ended(EndedBy::Server);
            // Drop the stream now, so that it releases its work items. The transport may keep the response for longer.
            *body = None;
            let mut trailers = HeaderMap::new();
            return Poll::Ready(Some(
                status
                    .add_header(&mut trailers)
                    .map(|()| Frame::trailers(trailers)),
            ));
        }
        let frame = Pin::new(open).poll_frame(cx);
        let is_last = match &frame {
            Poll::Ready(Some(Ok(frame))) => frame.is_trailers(),
            Poll::Ready(Some(Err(_)) | None) => true,
            Poll::Pending => false,
        };
        if is_last {
            call.ended(EndedBy::Server);
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(HttpBody::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        // The body may end early, so its size is known only if it is empty.
        match self.is_end_stream() {
            true => SizeHint::with_exact(0),
            false => SizeHint::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use futures::channel::mpsc;
    use futures::{FutureExt, Stream, StreamExt};
    use http_body_util::{BodyExt, Full, StreamBody};
    use parking_lot::Mutex;
    use tokio_util::sync::CancellationToken;
    use tonic::Code;

    use super::*;

    /// Never responds to `/Parked`, and responds to all other calls with the given body.
    struct Responder(Option<Body>);

    impl Service<Request<()>> for Responder {
        type Response = Response<Body>;
        type Error = Infallible;
        type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, request: Request<()>) -> Self::Future {
            let body = self.0.take().unwrap_or_default();
            match request.uri().path() {
                "/Parked" => std::future::pending().boxed(),
                _ => std::future::ready(Ok(Response::new(body))).boxed(),
            }
        }
    }

    /// Ends every call except `/Brief` when the token is cancelled, and reports the ends.
    #[derive(Clone, Default)]
    struct When {
        ended: CancellationToken,
        ends: Arc<Mutex<Vec<EndedBy>>>,
    }

    const STREAMING_METHOD: &str = "/Stream";

    impl Endings for When {
        fn is_stream(&self, call: &Parts<'_>) -> bool {
            call.path == STREAMING_METHOD
        }

        fn of(&self, call: &Parts<'_>) -> Option<Ending> {
            let ended = self.ended.clone();
            let hub = call.headers.get("taskhub")?.to_str().ok()?.to_owned();
            (call.path != "/Brief").then(|| {
                async move {
                    ended.cancelled().await;
                    Status::not_found(hub)
                }
                .boxed()
            })
        }

        fn on_end(&self, _: &Parts<'_>) -> Option<OnEnd> {
            let ends = self.ends.clone();
            Some(Box::new(move |by| ends.lock().push(by)))
        }
    }

    fn call(
        body: Option<Body>,
        when: &CancellationToken,
        path: &str,
    ) -> EndableFuture<BoxFuture<'static, Result<Response<Body>, Infallible>>> {
        let when = When {
            ended: when.clone(),
            ..When::default()
        };
        watched(body, &when, path)
    }

    fn watched(
        body: Option<Body>,
        when: &When,
        path: &str,
    ) -> EndableFuture<BoxFuture<'static, Result<Response<Body>, Infallible>>> {
        let request = Request::builder().uri(path).header("taskhub", "orders");
        EndLongCalls::new(Responder(body), when.clone())
            .call(request.body(()).expect("a valid request"))
    }

    fn streamed(items: impl Stream<Item = &'static str> + Send + 'static) -> Body {
        let frames = items.map(|item| Ok::<_, Status>(Frame::data(Bytes::from(item))));
        Body::new(StreamBody::new(frames))
    }

    /// Returns the status at the end of a body, and skips the frames before it.
    async fn ending_of(body: Body) -> Option<Status> {
        let trailers = body.collect().await.expect("whole").trailers().cloned();
        Status::from_header_map(&trailers?)
    }

    #[tokio::test]
    async fn parked_call_gets_a_response_when_it_has_to_end() {
        let when = CancellationToken::new();
        let mut parked = call(None, &when, "/Parked");
        poll_fn(|cx| {
            assert!(Pin::new(&mut parked).poll(cx).is_pending());
            Poll::Ready(())
        })
        .await;
        when.cancel();
        let Ok(response) = parked.await;
        // Clients retry only a response that consists of its status.
        assert!(response.body().is_end_stream());
        let status = Status::from_header_map(response.headers()).expect("rejected");
        assert_eq!(
            (status.code(), status.message()),
            (Code::NotFound, "orders")
        );
    }

    #[tokio::test]
    async fn stream_ends_with_the_status_and_is_dropped() {
        let when = CancellationToken::new();
        let (mut items, taken) = mpsc::channel(1);
        let Ok(response) = call(Some(streamed(taken)), &when, STREAMING_METHOD).await;
        let mut body = response.into_body();
        items.try_send("item").expect("room");
        let frame = body.frame().await.expect("open").expect("no error");
        assert_eq!(frame.into_data().expect("data"), "item");
        assert!(body.frame().now_or_never().is_none());

        when.cancel();
        let frame = body.frame().await.expect("an end").expect("no error");
        let trailers = frame.into_trailers().expect("the end");
        let status = Status::from_header_map(&trailers).expect("a status");
        assert_eq!(status.code(), Code::NotFound);
        assert!(body.is_end_stream());
        assert!(body.frame().await.is_none());
        assert!(items.is_closed());
    }

    #[tokio::test]
    async fn stream_that_is_never_silent_ends_too() {
        let when = CancellationToken::new();
        let endless = streamed(futures::stream::repeat("item"));
        let Ok(response) = call(Some(endless), &when, STREAMING_METHOD).await;
        when.cancel();
        let ended = tokio::time::timeout(Duration::from_secs(20), ending_of(response.into_body()));
        let status = ended.await.expect("it ends").expect("with a status");
        assert_eq!(status.code(), Code::NotFound);
    }

    #[tokio::test]
    async fn a_wait_that_has_its_result_delivers_it_although_it_has_to_end() {
        for frames_before in 0..2 {
            let when = CancellationToken::new();
            let mut ok = HeaderMap::new();
            Status::ok("").add_header(&mut ok).expect("valid");
            let frames = [Frame::data(Bytes::from("result")), Frame::trailers(ok)];
            let result = StreamBody::new(futures::stream::iter(frames.map(Ok::<_, Status>)));
            let Ok(response) = call(Some(Body::new(result)), &when, "/Wait").await;
            let (mut body, mut sent) = (response.into_body(), Vec::new());
            for _ in 0..frames_before {
                sent.push(body.frame().await.expect("open").expect("no error"));
            }
            when.cancel();
            while let Some(frame) = body.frame().await {
                sent.push(frame.expect("no error"));
            }
            assert_eq!(sent[0].data_ref(), Some(&Bytes::from("result")));
            let status = sent[1].trailers_ref().and_then(Status::from_header_map);
            assert_eq!(status.map(|it| it.code()), Some(Code::Ok));
        }
    }

    #[tokio::test]
    async fn short_calls_and_empty_responses_are_unchanged() {
        let when = CancellationToken::new();
        when.cancel();
        let full = Body::new(Full::new(Bytes::from("all")));
        let Ok(response) = call(Some(full), &when, "/Brief").await;
        let content = response.into_body().collect().await.expect("whole");
        assert_eq!(content.to_bytes(), "all");

        let open = CancellationToken::new();
        let Ok(response) = call(None, &open, "/Rejected").await;
        assert!(response.body().is_end_stream());
    }

    #[tokio::test]
    async fn the_end_of_a_call_is_reported_once_with_its_side() {
        let when = When::default();
        let open = || Some(streamed(futures::stream::pending()));
        let complete = || {
            let trailers =
                futures::stream::iter([Ok::<_, Status>(Frame::trailers(HeaderMap::new()))]);
            Some(Body::new(StreamBody::new(trailers)))
        };
        let last_end = || std::mem::take(&mut *when.ends.lock());

        drop(watched(None, &when, "/Parked"));
        assert_eq!(last_end(), [EndedBy::Other]);
        let Ok(response) = watched(open(), &when, STREAMING_METHOD).await;
        assert_eq!(last_end(), []);
        drop(response);
        assert_eq!(last_end(), [EndedBy::Other]);
        let Ok(response) = watched(complete(), &when, STREAMING_METHOD).await;
        ending_of(response.into_body()).await;
        assert_eq!(last_end(), [EndedBy::Server]);
        let Ok(_rejected) = watched(None, &when, "/Rejected").await;
        assert_eq!(last_end(), [EndedBy::Server]);
        drop(watched(open(), &when, "/Brief").await);
        assert_eq!(last_end(), []);

        let Ok(response) = watched(open(), &when, STREAMING_METHOD).await;
        let parked = watched(None, &when, "/Parked");
        when.ended.cancel();
        ending_of(response.into_body()).await;
        let Ok(_ended) = parked.await;
        assert_eq!(last_end(), [EndedBy::Server; 2]);
    }
}
