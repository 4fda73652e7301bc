//! Creates a span for each call if a subscriber has enabled [`span_targets::CALL`]. Otherwise, calls cost nothing more.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use http::{HeaderMap, Request, Response};
use longhaul_types::span_targets;
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;
use tracing::{Level, Span, field};

/// A service whose calls have spans. Each span ends when the response begins.
#[derive(Debug, Clone)]
pub struct Traced<S>(pub S);

impl<S: NamedService> NamedService for Traced<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, B> Service<Request<B>> for Traced<S>
where
    S: Service<Request<B>, Response = Response<Body>, Error = Infallible>,
    S::Future: Unpin,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = TracedResponse<S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let listening = tracing::span_enabled!(target: span_targets::CALL, Level::TRACE);
        let span = listening.then(|| span_of(request.uri().path(), request.headers()));
        TracedResponse {
            future: self.0.call(request),
            span,
        }
    }
}

/// The future of a response, with the span of its call.
pub struct TracedResponse<F> {
    future: F,
    span: Option<Span>,
}

impl<F> Future for TracedResponse<F>
where
    F: Future<Output = Result<Response<Body>, Infallible>> + Unpin,
{
    type Output = Result<Response<Body>, Infallible>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { future, span } = self.get_mut();
        let Some(open) = span else {
            return Pin::new(future).poll(cx);
        };
        let polled = open.in_scope(|| Pin::new(future).poll(cx));
        if let Poll::Ready(Ok(response)) = &polled {
            open.record("rpc.grpc.status_code", code_of(response.headers()));
            *span = None;
        }
        polled
    }
}

/// Returns the span of a call. Its fields have the names that OpenTelemetry defines for gRPC.
fn span_of(path: &str, headers: &HeaderMap) -> Span {
    let (service, method) = path
        .strip_prefix('/')
        .and_then(|path| path.split_once('/'))
        .unwrap_or(("", path));
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    tracing::trace_span!(
        target: span_targets::CALL,
        "call",
        rpc.system = "grpc",
        rpc.service = service,
        rpc.method = method,
        rpc.grpc.status_code = field::Empty,
        longhaul.task_hub = header("taskhub"),
        traceparent = header("traceparent"),
    )
}

/// Returns the status code of a response. Only an error without a body has it in the headers; all other responses count
/// as OK.
fn code_of(headers: &HeaderMap) -> i64 {
    Status::from_header_map(headers).map_or(0, |status| i64::from(status.code() as i32))
}
