//! Sends spans from the queue to the collector, in batches. Spans that the collector does not accept are dropped and
//! counted.

use std::time::Duration;

use http::Uri;
use metrics::{Counter, counter};
use opentelemetry_otlp::{
    Protocol, SpanExporter, WithExportConfig, WithHttpConfig, WithTonicConfig,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{SpanData, SpanExporter as _};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::collector::Collector;
use super::layer::DROPPED;

const EXPORTED: &str = "longhaul_trace_spans_exported_total";

/// Maximum number of spans in one request.
const BATCH_SPANS: usize = 512;
/// How long a span waits for others before it is sent.
const BATCH_INTERVAL: Duration = Duration::from_secs(1);
/// How long a collector may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Path at which collectors receive traces over HTTP.
const HTTP_PATH: &str = "/v1/traces";

/// An exporter of spans that is not started yet.
pub struct Exporter {
    endpoint: String,
    over_http: bool,
    spans: mpsc::Receiver<SpanData>,
    exported: Counter,
    dropped: Counter,
}

/// A running exporter of spans.
pub struct Traces {
    stopping: CancellationToken,
    job: AbortOnDropHandle<()>,
}

impl Exporter {
    pub(super) fn new(endpoint: String, over_http: bool, spans: mpsc::Receiver<SpanData>) -> Self {
        Self {
            endpoint,
            over_http,
            spans,
            exported: counter!(EXPORTED),
            dropped: counter!(DROPPED, "reason" => "export"),
        }
    }

    /// Starts to send spans, on the present tokio runtime. The collector need not be reachable yet.
    ///
    /// Returns `None` and logs a warning if OpenTelemetry's environment variables have unusable values. These are set
    /// for all programs of a platform, so they do not prevent the node from starting.
    pub fn start(self) -> Option<Traces> {
        match exporter(&self.endpoint, self.over_http) {
            Ok((collector, exporter)) => Some(self.send_with(collector, exporter)),
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(
                    error,
                    "traces are not exported, because the exporter could not be created"
                );
                None
            }
        }
    }

    fn send_with(self, collector: Collector, mut exporter: SpanExporter) -> Traces {
        exporter.set_resource(&resource());
        let stopping = CancellationToken::new();
        let batches = Batches {
            spans: self.spans,
            stopping: stopping.clone(),
        };
        let sending = Sending {
            collector,
            exporter,
            exported: self.exported,
            dropped: self.dropped,
            reachable: true,
        };
        Traces {
            stopping,
            job: AbortOnDropHandle::new(tokio::spawn(sending.run(batches))),
        }
    }
}

/// Creates the exporter. It reads headers and compression from `OTEL_EXPORTER_OTLP_…`.
fn exporter(endpoint: &str, over_http: bool) -> anyhow::Result<(Collector, SpanExporter)> {
    let url: Uri = endpoint.parse()?;
    if over_http {
        let url = match url.path() {
            "" | "/" => format!("{}{HTTP_PATH}", endpoint.trim_end_matches('/')),
            _ => endpoint.to_owned(),
        };
        let collector = Collector::new(&url.parse()?, RESPONSE_TIMEOUT)?;
        let exporter = SpanExporter::builder()
            .with_http()
            .with_http_client(collector.clone())
            .with_protocol(Protocol::HttpBinary)
            .with_endpoint(url)
            .with_timeout(RESPONSE_TIMEOUT);
        return Ok((collector, exporter.build()?));
    }
    let collector = Collector::new(&url, RESPONSE_TIMEOUT)?;
    let exporter = SpanExporter::builder()
        .with_tonic()
        .with_channel(collector.channel(&url)?)
        .with_timeout(RESPONSE_TIMEOUT);
    Ok((collector, exporter.build()?))
}

impl Traces {
    /// Sends the queued spans, for at most `timeout`, and stops.
    pub async fn stop(self, timeout: Duration) {
        self.stopping.cancel();
        match tokio::time::timeout(timeout, self.job).await {
            Ok(ended) => ended.expect("sending does not panic"),
            Err(_) => tracing::warn!("stopped before all traces were sent"),
        }
    }
}

/// Returns the attributes of the sender. `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES` have precedence.
fn resource() -> Resource {
    const SERVICE_NAME: opentelemetry::Key = opentelemetry::Key::from_static_str("service.name");
    let ours = Resource::builder().with_attribute(opentelemetry::KeyValue::new(
        "service.version",
        env!("CARGO_PKG_VERSION"),
    ));
    let named = Resource::builder()
        .build()
        .get(&SERVICE_NAME)
        .is_some_and(|name| !name.as_str().starts_with("unknown_service"));
    match named {
        true => ours.build(),
        false => ours.with_service_name("longhaul").build(),
    }
}

struct Sending {
    collector: Collector,
    exporter: SpanExporter,
    exported: Counter,
    dropped: Counter,
    /// Whether the collector accepted the last request.
    reachable: bool,
}

impl Sending {
    async fn run(mut self, mut batches: Batches) {
        while let Some(batch) = batches.next().await {
            let count = batch.len() as u64;
            match self.exporter.export(batch).await {
                Ok(()) => {
                    self.exported.increment(count);
                    self.reachable = true;
                }
                Err(error) => {
                    self.dropped.increment(count);
                    // Logged once, not for every batch.
                    if std::mem::take(&mut self.reachable) {
                        let reason = self.collector.take_failure();
                        let reason = reason.unwrap_or_else(|| error.to_string());
                        tracing::warn!(collector = ?self.collector, reason, "the collector does not accept traces; dropping them until it does");
                    }
                }
            }
        }
    }
}

struct Batches {
    spans: mpsc::Receiver<SpanData>,
    stopping: CancellationToken,
}

impl Batches {
    /// Returns the next batch; `None` when the exporter is stopping and the queue is empty.
    async fn next(&mut self) -> Option<Vec<SpanData>> {
        let mut batch = vec![self.receive().await?];
        let sent_at = Instant::now() + BATCH_INTERVAL;
        while batch.len() < BATCH_SPANS {
            tokio::select! {
                biased;
                span = self.receive() => match span {
                    Some(span) => batch.push(span),
                    None => break,
                },
                () = sleep_until(sent_at) => break,
            }
        }
        Some(batch)
    }

    async fn receive(&mut self) -> Option<SpanData> {
        if !self.spans.is_closed() {
            tokio::select! {
                biased;
                () = self.stopping.cancelled() => self.spans.close(),
                span = self.spans.recv() => return span,
            }
        }
        self.spans.recv().await
    }
}
