//! Metrics of the gRPC service. Those for successful calls are registered once, at the start.

use std::time::Duration;

use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use tonic::Code;

use crate::rpc::Rpc;
use crate::status::code_name;

const REQUESTS: &str = "longhaul_rpc_requests_total";
const DURATION: &str = "longhaul_rpc_duration_seconds";
const DISPATCHED: &str = "longhaul_work_items_dispatched_total";
const STREAMS: &str = "longhaul_worker_streams";

/// Handles to the metrics of one service.
pub(crate) struct Meters {
    by_rpc: Vec<CallMeter>,
    /// Turns handed to workers.
    pub(crate) turns: Counter,
    /// Activities handed to workers.
    pub(crate) activities: Counter,
    /// Batches of entities' operations handed to workers.
    pub(crate) batches: Counter,
    /// Worker streams open now.
    pub(crate) worker_streams: Gauge,
}

struct CallMeter {
    responded_ok: Counter,
    duration: Histogram,
}

impl Meters {
    pub(crate) fn register() -> Self {
        let by_rpc = Rpc::ALL.iter().map(|rpc| CallMeter {
            responded_ok: counter!(REQUESTS, "rpc" => rpc.name(), "code" => code_name(Code::Ok)),
            duration: histogram!(DURATION, "rpc" => rpc.name()),
        });
        Self {
            by_rpc: by_rpc.collect(),
            turns: counter!(DISPATCHED, "kind" => "orchestration"),
            activities: counter!(DISPATCHED, "kind" => "activity"),
            batches: counter!(DISPATCHED, "kind" => "entity"),
            worker_streams: gauge!(STREAMS),
        }
    }

    /// Records the status code and the duration of a call.
    pub(crate) fn responded(&self, rpc: Rpc, code: Code, after: Duration) {
        let meter = &self.by_rpc[rpc as usize];
        meter.duration.record(after);
        match code {
            Code::Ok => meter.responded_ok.increment(1),
            _ => counter!(REQUESTS, "rpc" => rpc.name(), "code" => code_name(code)).increment(1),
        }
    }
}
