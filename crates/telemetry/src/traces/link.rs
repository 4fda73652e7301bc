//! Converts the trace contexts of SDKs to the span contexts of links.

use longhaul_types::TraceParent;
use opentelemetry::trace::{SpanContext, TraceFlags, TraceState};

/// Returns the span that `traceparent` names; `None` if it is malformed.
pub(super) fn parse(traceparent: &str) -> Option<SpanContext> {
    let TraceParent { trace, span, flags } = TraceParent::parse(traceparent)?;
    let (flags, is_remote) = (TraceFlags::new(flags), true);
    Some(SpanContext::new(
        trace.into(),
        span.into(),
        flags,
        is_remote,
        TraceState::NONE,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
    const SPAN: &str = "b7ad6b7169203331";

    #[test]
    fn context_names_a_span_and_whether_it_is_sampled() {
        for (flags, sampled) in [("01", true), ("00", false), ("03", true)] {
            let context = parse(&format!("00-{TRACE}-{SPAN}-{flags}")).expect("valid");
            assert_eq!(context.trace_id().to_string(), TRACE);
            assert_eq!(context.span_id().to_string(), SPAN);
            assert_eq!(context.is_sampled(), sampled);
            assert!(context.is_remote());
        }
        let later = parse(&format!("01-{TRACE}-{SPAN}-01-more"));
        assert!(later.is_some());
    }

    #[test]
    fn what_is_malformed_names_nothing() {
        let zeros = "0".repeat(32);
        for bad in [
            String::new(),
            format!("00-{TRACE}-{SPAN}"),
            format!("00-{TRACE}-{SPAN}-01-more"),
            format!("ff-{TRACE}-{SPAN}-01"),
            format!("00-{zeros}-{SPAN}-01"),
            format!("00-{TRACE}-0000000000000000-01"),
            format!("00-{}-{SPAN}-01", TRACE.to_uppercase()),
            format!("00-+{}-{SPAN}-01", &TRACE[1..]),
            format!("00-{TRACE}-{}-01", &SPAN[1..]),
        ] {
            assert_eq!(parse(&bad), None, "{bad:?}");
        }
    }
}
