//! Warns if a proxy or load balancer between clients and this node ends long calls after a fixed time, such as the 60
//! seconds of nginx. Programs then report errors for orchestrations that are fine.
//!
//! ```text
//! call ends ─► was it cut? ─► age ─► detector ─► one line in the log
//! ```
//!
//! A call was cut if neither this node nor the client has ended it. Programs end calls themselves, too, so one of these
//! signs of a proxy is needed:
//!
//! - The connection was closed together with the call. A proxy does this if it opens a connection for each call. A
//!   client only resets the call.
//! - Headers say that the call has passed a proxy, and the client's SDK never resets a call without a deadline.
//! - Envoy has announced its timeout in a header.

mod detector;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{HeaderMap, HeaderValue, header};
use parking_lot::Mutex;
use tokio::runtime::Handle;

pub(crate) use detector::CallKind;
use detector::{Detector, End, Origin};

use crate::grpc::{EndedBy, Link, OnEnd, Parts};

/// How long after a call its connection may be closed, and still count as closed together with it.
const CLOSING_TIME: Duration = Duration::from_millis(50);
/// A call that ends this shortly before its deadline may have been ended by the client's clock.
const DEADLINE_MARGIN: Duration = Duration::from_millis(500);

/// Headers that proxies add.
const FORWARDED: [&str; 3] = ["x-forwarded-for", "x-forwarded-proto", "forwarded"];
/// The timeout of Envoy for a call, in milliseconds.
const ENVOY_TIMEOUT: &str = "x-envoy-expected-rq-timeout-ms";
/// The user agent of .NET. Its programs limit waits with cancellation tokens, of which the server learns nothing.
const DOTNET: &[u8] = b"grpc-dotnet/";

/// Watches the long calls of a node. Clones refer to the same node.
#[derive(Debug, Clone, Default)]
pub(crate) struct ProxyTimeouts(Arc<Mutex<Detector>>);

/// A long call, with the headers that say who may end it.
#[derive(Debug)]
struct WatchedCall {
    link: Link,
    kind: CallKind,
    began: Instant,
    deadline: Option<HeaderValue>,
    envoy_timeout: Option<HeaderValue>,
    /// Whether only a proxy can have reset the call.
    is_reset_by_proxy: bool,
}

impl ProxyTimeouts {
    /// Watches a call that begins now. Returns the function to call at its end.
    pub(crate) fn watch(&self, kind: CallKind, call: &Parts<'_>) -> Option<OnEnd> {
        let call = WatchedCall::new(kind, call)?;
        let timeouts = self.clone();
        Some(Box::new(move |ended_by| timeouts.ended(call, ended_by)))
    }

    fn ended(self, call: WatchedCall, ended_by: EndedBy) {
        let age = call.began.elapsed();
        if !Detector::is_relevant(age) {
            return;
        }
        let is_regular = ended_by == EndedBy::Server || call.is_over_deadline(age);
        if is_regular || call.has_proxy_reset_it(age) {
            self.record(&call, if is_regular { End::Regular } else { End::Cut }, age);
            return;
        }
        // Fails only if the process is ending.
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(async move {
                tokio::time::sleep(CLOSING_TIME).await;
                let end = if call.link.is_closed() {
                    End::Cut
                } else {
                    End::Regular
                };
                self.record(&call, end, age);
            });
        }
    }

    fn record(&self, call: &WatchedCall, end: End, age: Duration) {
        let client = call.link.client;
        let origin = Origin {
            client,
            kind: call.kind,
        };
        let timeout = self.0.lock().record(origin, end, age, Instant::now());
        if let Some(timeout) = timeout {
            warn(client, call.kind, timeout);
        }
    }
}

impl WatchedCall {
    /// Returns `None` if the connection is unknown.
    fn new(kind: CallKind, call: &Parts<'_>) -> Option<Self> {
        Some(Self {
            link: call.extensions.get::<Link>()?.clone(),
            kind,
            began: Instant::now(),
            deadline: call.headers.get("grpc-timeout").cloned(),
            envoy_timeout: call.headers.get(ENVOY_TIMEOUT).cloned(),
            is_reset_by_proxy: is_reset_by_proxy(call.headers),
        })
    }

    fn is_over_deadline(&self, age: Duration) -> bool {
        let deadline = self.deadline.as_ref().and_then(|it| it.to_str().ok());
        let deadline = deadline.and_then(longhaul_frontend::parse_timeout);
        deadline.is_some_and(|deadline| age + DEADLINE_MARGIN >= deadline)
    }

    fn has_proxy_reset_it(&self, age: Duration) -> bool {
        let envoy = self.envoy_timeout.as_ref().and_then(|it| it.to_str().ok());
        let envoy = envoy.and_then(|text| text.parse().ok());
        let is_of_envoy =
            envoy.is_some_and(|millis| age + DEADLINE_MARGIN >= Duration::from_millis(millis));
        self.is_reset_by_proxy || is_of_envoy
    }
}

/// Returns whether a call has passed a proxy, and comes from an SDK that sends a deadline with each call that it may end.
fn is_reset_by_proxy(headers: &HeaderMap) -> bool {
    let user_agent = headers.get(header::USER_AGENT);
    let is_dotnet = user_agent.is_some_and(|it| it.as_bytes().starts_with(DOTNET));
    !is_dotnet && FORWARDED.iter().any(|name| headers.contains_key(*name))
}

fn warn(client: IpAddr, kind: CallKind, timeout: Duration) {
    let seconds = timeout.as_secs();
    match kind {
        CallKind::Wait => tracing::warn!(
            %client,
            "calls that wait for an instance keep ending after {seconds} s, but neither this node nor a deadline ends \
             them: a proxy or load balancer in front of this node probably has a timeout of {seconds} s. Set it to a \
             day (nginx: grpc_read_timeout), unless your applications cancel these calls themselves; see \
             https://github.com/longhaul/longhaul/blob/main/docs/operate/proxies.md"
        ),
        CallKind::WorkerStream => tracing::warn!(
            %client,
            "worker streams keep ending after {seconds} s, and their activities run again: a proxy or load balancer \
             in front of this node probably has a timeout of {seconds} s. Turn it off for gRPC; see \
             https://github.com/longhaul/longhaul/blob/main/docs/operate/proxies.md"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Extensions;

    /// Returns whether headers show that a call of 60 seconds was ended by its deadline, and whether by a proxy.
    fn judge(headers: &[(&'static str, &str)]) -> (bool, bool) {
        let headers: HeaderMap = headers
            .iter()
            .map(|(name, value)| {
                let value = HeaderValue::from_str(value).expect("valid");
                (http::HeaderName::from_static(name), value)
            })
            .collect();
        let mut extensions = Extensions::new();
        extensions.insert(Link::new([10, 0, 0, 9].into(), &Arc::default()));
        let call = WatchedCall::new(
            CallKind::Wait,
            &Parts {
                path: "/TaskHubSidecarService/WaitForInstanceCompletion",
                headers: &headers,
                extensions: &extensions,
            },
        );
        let (call, age) = (call.expect("with a connection"), Duration::from_secs(60));
        (call.is_over_deadline(age), call.has_proxy_reset_it(age))
    }

    #[test]
    fn headers_say_who_may_have_ended_a_call() {
        const DOTNET: (&str, &str) = ("user-agent", "grpc-dotnet/2.71.0 (.NET 10.0.0)");
        const FORWARDED: (&str, &str) = ("x-forwarded-for", "192.0.2.7");
        type Headers<'a> = &'a [(&'a str, &'a str)];
        let cases: &[(Headers, (bool, bool))] = &[
            (&[], (false, false)),
            (&[("grpc-timeout", "60S")], (true, false)),
            (&[("grpc-timeout", "300S")], (false, false)),
            (&[FORWARDED], (false, true)),
            (&[DOTNET], (false, false)),
            (&[DOTNET, FORWARDED], (false, false)),
            (&[DOTNET, (ENVOY_TIMEOUT, "60000")], (false, true)),
            (&[DOTNET, (ENVOY_TIMEOUT, "300000")], (false, false)),
        ];
        for (headers, expected) in cases {
            assert_eq!(judge(headers), *expected, "{headers:?}");
        }
    }
}
