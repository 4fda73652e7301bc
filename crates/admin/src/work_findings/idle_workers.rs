//! Finds work that has waited beside an idle worker: because the server has missed it, or because the worker does not read its stream.

use std::time::Duration;

use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::FindingKind;
use longhaul_proto::admin::v1 as wire;
use longhaul_work_reports::streams;

use super::{NAMES_MAX, accepts, warning};

/// How long a client may leave its stream unread. A worker that runs its items one after the other does so for a while.
const UNREAD_MAX: Duration = Duration::from_secs(30);

/// Returns the findings about one task hub.
pub(super) fn findings(work: &wire::Work, hub_id: u32, hub: &str) -> Vec<wire::Finding> {
    let mut cases = Vec::from_iter(work.missed.iter().filter(|it| it.hub_id == hub_id));
    cases.sort_by_key(|it| !it.persists);
    let cases = cases.into_iter().take(NAMES_MAX);
    let missed = cases.map(|it| missed(it, &work.streams, hub));
    missed.chain(unread(work, hub_id, hub)).collect()
}

fn missed(work: &wire::MissedWork, workers: &[wire::WorkerStream], hub: &str) -> wire::Finding {
    let wire::StreamAddress { node, number } = work.stream.unwrap_or_default();
    let worker = workers
        .iter()
        .find(|it| (it.node, it.number) == (node, number));
    let worker = worker.map_or_else(
        || "a worker".into(),
        |it| Phrase::from("worker ") + Phrase::name(streams::label(it)),
    );
    let waited = Duration::from_secs(work.waited_ms / 1_000);
    let what = phrase!(
        "{name} of {instance} in task hub {hub} has waited for {waited} on node {leader}, although {worker} on node {node} was idle and accepts it",
        name = Phrase::names([&work.name].into_iter().chain(&work.version), " "),
        instance = Phrase::name(&work.instance),
        hub = Phrase::name(hub),
        waited = Phrase::value(humantime::format_duration(waited)),
        leader = work.node,
        worker,
        node,
    );
    if work.persists {
        let advice = "restart that worker; if the work still waits, restart the first of these nodes; please report this as a bug, with the logs of both";
        return warning(
            hub,
            FindingKind::WorkMissed,
            what + "; offering it again has not helped",
            advice,
        );
    }
    let advice =
        "no action is needed, but please report this as a bug, with the logs of these nodes";
    wire::Finding {
        severity: wire::Severity::Note.into(),
        ..warning(
            hub,
            FindingKind::WorkMissed,
            what + "; it was offered again",
            advice,
        )
    }
}

fn unread(work: &wire::Work, hub_id: u32, hub: &str) -> Option<wire::Finding> {
    let waiting = || {
        work.waiting
            .iter()
            .filter(|it| it.hub_id == hub_id && it.queued > 0)
    };
    let unread = work.streams.iter().filter(|stream| {
        stream.hub_id == hub_id
            && !stream.draining
            && stream.unread_ms.map(Duration::from_millis) >= Some(UNREAD_MAX)
            && waiting().any(|row| accepts(stream, row))
    });
    let unread = Vec::from_iter(unread);
    let longest = unread.iter().max_by_key(|it| it.unread_ms)?;
    let time = Duration::from_secs(longest.unread_ms? / 1_000);
    let mut what = phrase!(
        "in task hub {hub}, worker {worker} on node {node} has not read its stream for {time}, while work is waiting for it",
        hub = Phrase::name(hub),
        worker = Phrase::name(streams::label(longest)),
        node = longest.node,
        time = Phrase::value(humantime::format_duration(time)),
    );
    if unread.len() > 1 {
        what += phrase!("; {count} workers do not read theirs", count = unread.len());
    }
    let advice = "if the worker process is stuck, kill it to redeliver its work items immediately; if it is busy, add workers";
    Some(warning(hub, FindingKind::WorkerNotReading, what, advice))
}
