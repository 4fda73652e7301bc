//! Detects clients that connect to the wrong port, or with TLS although it is off. The log says what to change; gRPC
//! clients get the same text as the message of their status, and browsers get a short page.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header;
use axum::middleware::Next;
use axum::response::Response;
use axum::routing::any;
use parking_lot::Mutex;

/// How often the same mistake is logged, because such clients retry every few seconds.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

/// Limits a log message to one per [`REMINDER_INTERVAL`]. Clones share the limit.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reminder(Arc<Mutex<Option<Instant>>>);

impl Reminder {
    /// Logs how to connect, because a client uses TLS and this node has no certificate.
    pub(crate) fn remind_of_tls(&self) {
        if self.is_due() {
            tracing::warn!(
                "a client connects with TLS, which is off: set listen.tls, or use http:// instead of https:// (Python: \
                 secure_channel=False; Java: without TLS)"
            );
        }
    }

    fn is_due(&self) -> bool {
        let mut last = self.0.lock();
        let due = last.is_none_or(|last| last.elapsed() >= REMINDER_INTERVAL);
        if due {
            *last = Some(Instant::now());
        }
        due
    }
}

/// The response to a gRPC client that calls one of the HTTP ports.
#[derive(Debug, Clone)]
pub(crate) struct GrpcElsewhere {
    /// The connection string for the gRPC port.
    pub(crate) connection_string: String,
    pub(crate) reminder: Reminder,
}

/// Fails gRPC calls with a message that contains the correct connection string, and passes on all other requests.
pub(crate) async fn redirect_grpc(
    State(elsewhere): State<GrpcElsewhere>,
    request: Request,
    next: Next,
) -> Response {
    let content_type = request.headers().get(header::CONTENT_TYPE);
    let is_grpc = content_type.is_some_and(|it| it.as_bytes().starts_with(b"application/grpc"));
    if !is_grpc {
        return next.run(request).await;
    }
    let sentence = format!(
        "this port serves the dashboard and HTTP tools, not SDKs; connect with {}",
        elsewhere.connection_string
    );
    if elsewhere.reminder.is_due() {
        tracing::warn!(
            path = request.uri().path(),
            "gRPC call to an HTTP port: {sentence}"
        );
    }
    tonic::Status::unimplemented(sentence).into_http()
}

/// Returns the root page of the gRPC port, which tells a browser where the dashboard is. Its status is 200, because load
/// balancers probe this path by default.
pub(crate) fn dashboard_elsewhere(dashboard_port: Option<u16>) -> Router {
    let dashboard = match dashboard_port {
        Some(port) => format!("The dashboard is on port {port} of this node."),
        None => "The dashboard is turned off on this node.".to_owned(),
    };
    let page = format!("This is Longhaul's port for SDKs and the CLI. {dashboard}\n");
    Router::new().route("/", any(move || std::future::ready(page.clone())))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::middleware::from_fn_with_state;
    use tower::ServiceExt;

    use super::*;

    #[tokio::test]
    async fn grpc_calls_get_the_connection_string_and_others_pass() {
        let elsewhere = GrpcElsewhere {
            connection_string: "Endpoint=http://localhost:8080".to_owned(),
            reminder: Reminder::default(),
        };
        let routes = Router::new()
            .fallback(any(|| async { "a page" }))
            .layer(from_fn_with_state(elsewhere, redirect_grpc));
        let call = |content_type: &'static str| {
            let request = Request::post("/TaskHubSidecarService/Hello")
                .header(header::CONTENT_TYPE, content_type)
                .body(Body::empty());
            routes.clone().oneshot(request.expect("valid"))
        };
        let response = call("application/grpc+proto").await.expect("a response");
        let status = tonic::Status::from_header_map(response.headers()).expect("a status");
        assert_eq!(status.code(), tonic::Code::Unimplemented);
        assert!(
            status.message().contains("Endpoint=http://localhost:8080"),
            "{status}"
        );
        let response = call("application/json").await.expect("a response");
        assert!(tonic::Status::from_header_map(response.headers()).is_none());
    }
}
