//! Spans of the server itself, sent to an OpenTelemetry collector: of calls, and of the dispatch of work items to
//! workers.
//!
//! ```text
//!   spans and events of `tracing` ─► layer ─► queue (bounded) ─► export, in batches ─► collector
//! ```
//!
//! Each span is linked to the trace context of its caller or SDK, but has no parent, so that the traces of SDKs look
//! the same with and without the server's spans. Without a collector, no spans are created.

mod calls;
mod collector;
mod export;
mod layer;
mod link;
#[cfg(test)]
mod tests;

use longhaul_types::span_targets;
use tokio::sync::mpsc;
use tracing::Subscriber;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::registry::LookupSpan;

pub use calls::{Traced, TracedResponse};
pub use export::{Exporter, Traces};
use layer::{Queue, SpanLayer};

use longhaul_config::Telemetry;

/// Maximum number of spans that wait for the collector; further ones are dropped. Each has about a kilobyte.
const QUEUE_SPANS: usize = 4_096;

/// Returns the layer that creates spans and the exporter that sends them; `None` if no collector is configured.
///
/// Registers metrics, so the recorder of the process has to be installed first.
#[must_use]
pub fn pipeline<S>(config: &Telemetry) -> Option<(impl Layer<S> + Send + Sync + use<S>, Exporter)>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    let endpoint = config.otlp_endpoint.url()?.to_owned();
    let over_http = config.otlp_protocol.is_http(&endpoint);
    let (sender, spans) = mpsc::channel(QUEUE_SPANS);
    let layer = SpanLayer::new(Queue::new(sender), config.trace_percent);
    let targets = Targets::new()
        .with_target(span_targets::CALL, LevelFilter::TRACE)
        .with_target(span_targets::CALLER, LevelFilter::TRACE)
        .with_target(span_targets::DELIVERED, LevelFilter::TRACE);
    Some((
        layer.with_filter(targets),
        Exporter::new(endpoint, over_http, spans),
    ))
}
