//! The `tracing` targets that the trace exporter subscribes to.

/// Target of the span around a call. The server that hosts the gRPC service creates it.
pub const CALL: &str = "longhaul::spans::call";

/// Target of the event that reports the trace context in the message or completion token of the current call, as `traceparent`.
pub const CALLER: &str = "longhaul::spans::caller";

/// Target of the event that reports a work item on its way to a worker. Its fields describe the item, the time at which
/// it was queued, as `queued_nanos` since 1970, and the trace context to which it belongs, as `traceparent`.
pub const DELIVERED: &str = "longhaul::spans::delivered";
