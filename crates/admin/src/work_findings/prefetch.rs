//! Finds a worker that probably buffers many activities, while another one that could run them is idle.
//!
//! The server cannot limit such a worker without [probes](longhaul_dispatch::Probe). A worker with few threads and short activities
//! looks exactly like one with many threads and long activities.

use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::FindingKind;
use longhaul_proto::admin::v1 as wire;
use longhaul_types::WorkKind;
use longhaul_work_reports::streams;

use super::warning;

/// A worker with fewer activities is not reported.
const ACTIVITIES_MIN: u32 = 32;

/// Returns a note about the worker of a task hub that has the most activities, if there is such a worker.
pub(super) fn finding(work: &wire::Work, hub_id: u32, hub: &str) -> Option<wire::Finding> {
    let capacity = |it| streams::capacity(work, it, WorkKind::Activity);
    let workers = || work.streams.iter().filter(|it| it.hub_id == hub_id);
    let is_idle = |it| capacity(it).used == 0 && capacity(it).free_slots().is_ok();
    let idle = Vec::from_iter(workers().filter(|it| is_idle(it)));
    let buffering = workers().filter_map(|worker| {
        let (capacity, advice) = (capacity(worker), advice(&worker.sdk)?);
        // Python's defaults are 100 slots per core, and four threads more than cores.
        let is_many = capacity.used >= ACTIVITIES_MIN.max(2 * (capacity.slots / 100 + 4));
        let is_limited = capacity.window < capacity.slots || capacity.slots % 100 != 0;
        let has_peer = || idle.iter().any(|it| it.filters == worker.filters);
        (is_many && !is_limited && has_peer()).then_some((capacity.used, worker, advice))
    });
    let (count, worker, advice) = buffering.max_by_key(|(count, ..)| *count)?;
    let what = phrase!(
        "in task hub {hub}, worker {worker} has {count} activities while another worker is idle; its SDK buffers those for which it has no thread",
        hub = Phrase::name(hub),
        worker = Phrase::name(streams::label(worker)),
        count,
    );
    Some(wire::Finding {
        severity: wire::Severity::Note.into(),
        ..warning(hub, FindingKind::WorkerPrefetching, what, advice)
    })
}

/// Returns the remedy for an SDK that buffers activities.
fn advice(sdk: &str) -> Option<&'static str> {
    if sdk.contains("python/") {
        Some(
            "in the ConcurrencyOptions of every worker, set maximum_concurrent_activity_work_items to the value of maximum_thread_pool_workers",
        )
    } else if sdk.contains("java/") || sdk.contains("java-") {
        Some(
            "create any task queue in this task hub, so that from then on workers get only as many activities as they have threads",
        )
    } else {
        None
    }
}
