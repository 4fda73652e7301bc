//! Reads the W3C trace context of a request, so that the instance that it starts joins the caller's trace.

use std::convert::Infallible;

use axum::extract::FromRequestParts;
use http::HeaderMap;
use http::request::Parts;
use longhaul_proto::sidecar::TraceContext;
use longhaul_types::TraceParent;
use tonic::metadata::MetadataMap;

/// The context in the `traceparent` and `tracestate` headers. W3C asks to ignore a malformed one, so it never fails a request.
#[derive(Debug, Default)]
pub(crate) struct CallerTrace(pub(crate) Option<TraceContext>);

impl CallerTrace {
    fn read(headers: &HeaderMap) -> Option<TraceContext> {
        let values = |name: &'static str| {
            let values = headers.get_all(name).iter();
            values
                .map(|it| it.to_str().ok())
                .collect::<Option<Vec<_>>>()
        };
        let [parent] = values("traceparent")?[..] else {
            return None;
        };
        let state = values("tracestate").map(|lines| lines.join(","));
        Some(TraceContext {
            trace_parent: TraceParent::parse(parent)?.to_string(),
            trace_state: state.filter(|it| (1..=TraceParent::STATE_BYTES_MAX).contains(&it.len())),
            ..TraceContext::default()
        })
    }

    /// Passes the context on in the headers of a gRPC call whose message has no field for it.
    pub(crate) fn add_to(self, metadata: &mut MetadataMap) {
        let Some(context) = self.0 else { return };
        let headers = [
            ("traceparent", Some(context.trace_parent)),
            ("tracestate", context.trace_state),
        ];
        for (name, value) in headers {
            if let Some(value) = value.and_then(|it| it.parse().ok()) {
                metadata.insert(name, value);
            }
        }
    }
}

impl<S: Sync> FromRequestParts<S> for CallerTrace {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self(Self::read(&parts.headers)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    #[test]
    fn only_valid_headers_are_passed_on() {
        let long = format!("a={}", "x".repeat(TraceParent::STATE_BYTES_MAX));
        for (parents, states, expected) in [
            (&[PARENT][..], &[][..], Some(None)),
            (&[PARENT], &["a=1", "b=2"], Some(Some("a=1,b=2"))),
            (&[PARENT], &[long.as_str()], Some(None)),
            (&[PARENT, PARENT], &[], None),
            (&["00-1-2-01"], &["a=1"], None),
            (&[], &["a=1"], None),
        ] {
            let mut headers = HeaderMap::new();
            for (name, values) in [("traceparent", parents), ("tracestate", states)] {
                for value in values {
                    headers.append(name, value.parse().expect("valid"));
                }
            }
            let context = CallerTrace::read(&headers);
            let found = context
                .as_ref()
                .map(|it| (it.trace_parent.as_str(), it.trace_state.as_deref()));
            assert_eq!(found, expected.map(|state| (PARENT, state)), "{headers:?}");
        }
    }
}
