//! Chooses the trace context of an instance whose start request has none.

use bytes::Bytes;
use longhaul_engine::batch::{BatchResponse, EntityAction};
use longhaul_engine::trace;
use longhaul_types::TraceParent;
use tonic::metadata::MetadataMap;

/// Returns the context of a new trace, which is sampled for `percent` of all seeds; `None` if that is 0. The seed must be unique.
pub(crate) fn start(percent: u32, seed: impl FnOnce() -> String) -> Option<Bytes> {
    (percent > 0).then(|| trace::encode(TraceParent::start(&seed(), percent), None))
}

/// Starts a trace for each orchestration that an entity, such as a schedule, starts without one.
pub(crate) fn start_in_batch(completion: &mut BatchResponse, percent: u32, completion_token: &str) {
    for (index, action) in completion.actions.iter_mut().enumerate() {
        if let EntityAction::Start { trace, .. } = action
            && trace.is_none()
        {
            *trace = start(percent, || format!("{completion_token} {index}"));
        }
    }
}

/// Returns the context in the `traceparent` and `tracestate` headers of a call; `None` unless it is valid.
pub(crate) fn of_caller(metadata: &MetadataMap) -> Option<Bytes> {
    let header = |name: &'static str| metadata.get(name)?.to_str().ok();
    let parent = TraceParent::parse(header("traceparent")?)?;
    let state = header("tracestate").filter(|it| it.len() <= TraceParent::STATE_BYTES_MAX);
    Some(trace::encode(parent, state.map(str::as_bytes)))
}
