//! Finds problems of the applications on the cluster: work that waits for workers, work that workers give back,
//! activities that fail, signals that were dropped, and instances that need attention.

mod blocked;
mod held;
mod hung;
mod idle_workers;
mod prefetch;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_dispatch::Blocked;
use longhaul_http_types::{AttentionGroup, AttentionReason, Phrase, phrase};
use longhaul_node::findings::FindingKind;
use longhaul_proto::admin::v1 as wire;
use longhaul_types::WorkKind;
use longhaul_work_reports::{advice, streams};
use wire::Severity;

/// How long work may wait while no worker accepts it. Workers that restart take less time.
const UNATTENDED_MAX: Duration = Duration::from_secs(60);

/// How long work may wait while workers are connected.
const QUEUED_MAX: Duration = Duration::from_secs(10 * 60);

/// The time in which failures of activities are counted.
pub(super) const FAILING_WINDOW: Duration = Duration::from_secs(10 * 60);

/// Number of failures below which an activity is not reported.
const FAILURES_MIN: u64 = 10;

/// Maximum number of names for which one kind of finding is given in a task hub.
const NAMES_MAX: usize = 10;

/// The waiting work of one task hub.
#[derive(Default)]
struct OfHub<'a> {
    queued: u64,
    parked: u64,
    repeated: u64,
    /// The instance of an item that has come back several times in a row.
    repeated_in: &'a str,
    /// The work whose next item has waited for the longest time.
    oldest: Option<&'a wire::WaitingWork>,
    /// The work that none of the connected workers accepts.
    unaccepted: Vec<&'a wire::WaitingWork>,
    workers: Vec<&'a wire::WorkerStream>,
    /// Workers that hold items and do not respond to pings.
    unresponsive: Vec<&'a wire::WorkerStream>,
}

/// Returns the findings about all task hubs. `names` has the name of each hub by its id, and `now_ms` is the time of the
/// node's clock.
pub(super) fn findings(
    work: &wire::Work,
    names: &BTreeMap<u32, String>,
    now_ms: u64,
) -> Vec<wire::Finding> {
    let mut hubs: BTreeMap<u32, OfHub<'_>> = BTreeMap::new();
    for stream in work.streams.iter().filter(|stream| !stream.draining) {
        hubs.entry(stream.hub_id).or_default().workers.push(stream);
    }
    for row in &work.waiting {
        let hub = hubs.entry(row.hub_id).or_default();
        hub.queued += row.queued;
        hub.parked += row.parked;
        hub.repeated += row.repeated;
        hub.repeated_in = hub.repeated_in.max(row.repeated_instance.as_str());
        let waits = row.queued > 0 && row.oldest_ms > 0;
        if waits && !hub.workers.is_empty() && !hub.workers.iter().any(|it| accepts(it, row)) {
            hub.unaccepted.push(row);
        } else if waits && hub.oldest.is_none_or(|it| row.oldest_ms < it.oldest_ms) {
            hub.oldest = Some(row);
        }
    }
    for stream in work
        .streams
        .iter()
        .filter(|it| it.unresponsive && it.used.iter().any(|used| *used > 0))
    {
        hubs.entry(stream.hub_id)
            .or_default()
            .unresponsive
            .push(stream);
    }
    // Hubs that are being deleted have no name.
    let named = hubs
        .iter()
        .filter_map(|(id, hub)| Some((names.get(id)?, hub)));
    let found = named.flat_map(|(name, hub)| {
        [
            waiting(work, name, hub, now_ms),
            parked(name, hub),
            repeated(name, hub),
            unresponsive(name, hub),
        ]
        .into_iter()
        .flatten()
        .chain(unaccepted(name, hub, now_ms))
    });
    let beside_idle = names.iter().flat_map(|(id, name)| {
        let mut found = hung::findings(work, *id, name);
        found.extend(idle_workers::findings(work, *id, name));
        found.into_iter().chain(prefetch::finding(work, *id, name))
    });
    let held = names
        .iter()
        .flat_map(|(id, name)| held::findings(work, *id, name));
    held.chain(found).chain(beside_idle).collect()
}

fn accepts(stream: &wire::WorkerStream, work: &wire::WaitingWork) -> bool {
    let version = work.version.as_deref();
    WorkKind::ALL
        .get(work.kind as usize)
        .is_none_or(|kind| streams::accepts(stream, *kind, &work.name, version))
}

fn age(work: &wire::WaitingWork, now_ms: u64) -> Duration {
    Duration::from_secs(now_ms.saturating_sub(work.oldest_ms) / 1_000)
}

/// Returns a finding for each name that has waited for long although workers are connected, because none of them accepts it. Those
/// with the most work come first.
fn unaccepted(hub_name: &str, hub: &OfHub<'_>, now_ms: u64) -> Vec<wire::Finding> {
    let name = Phrase::name(hub_name);
    let mut old = hub.unaccepted.clone();
    old.retain(|it| age(it, now_ms) > UNATTENDED_MAX);
    old.sort_by_key(|it| Reverse(it.queued));
    let rest = (old.len() > NAMES_MAX).then(|| {
        let more = items(old[NAMES_MAX..].iter().map(|it| it.queued).sum());
        let what = phrase!(
            "no worker of task hub {name} accepts {more} with other names",
            name,
            more
        );
        warning(
            hub_name,
            FindingKind::WorkNotAccepted,
            what,
            phrase!(
                "`longhaul backlog --hub {name}` lists all waiting work",
                name
            ),
        )
    });
    let found = old.iter().take(NAMES_MAX).map(|it| {
        let work = Phrase::names([&it.name].into_iter().chain(&it.version), " ");
        let fix = advice::for_other_version(it, hub.workers.iter().copied());
        let fix = fix.unwrap_or_else(|| phrase!("start a worker that has registered {work}, or correct the name", work));
        let (items, shown) = (items(it.queued), Phrase::value(humantime::format_duration(age(it, now_ms))));
        warning(
            hub_name,
            FindingKind::WorkNotAccepted,
            phrase!(
                "no worker of task hub {name} accepts {work}: {items}, the oldest has waited for {shown}",
                name,
                work,
                items,
                shown,
            ),
            phrase!("{fix}; `longhaul backlog --hub {name}` lists all waiting work", fix, name),
        )
    });
    found.chain(rest).collect()
}

/// Returns the findings about instances that need attention, for the reasons that the waiting work does not show.
pub(super) fn attention(groups: &[AttentionGroup]) -> Vec<wire::Finding> {
    let mut named: BTreeMap<(&str, AttentionReason), usize> = BTreeMap::new();
    let found = groups.iter().filter_map(|group| {
        // The notes may describe what the code or an operator intends.
        let (severity, kind) = match group.reason {
            AttentionReason::Retrying => (Severity::Warning, FindingKind::InstancesRetrying),
            AttentionReason::Hanging => (Severity::Note, FindingKind::InstancesHanging),
            AttentionReason::IgnoredEvent => (Severity::Note, FindingKind::EventsIgnored),
            AttentionReason::CancelIgnored | AttentionReason::CancelOverdue => {
                (Severity::Warning, FindingKind::CancellationsStuck)
            }
            AttentionReason::CancelDeferred => (Severity::Note, FindingKind::CancellationsStuck),
            AttentionReason::Suspended
            | AttentionReason::Held
            | AttentionReason::Parked
            | AttentionReason::Refused
            | AttentionReason::NoWorker
            | AttentionReason::Deadlocked => return None,
        };
        let hub = group.hub.as_deref()?;
        let names = named.entry((hub, group.reason)).or_default();
        *names += 1;
        let instances = match group.count {
            1 => "1 instance".into(),
            count => phrase!("{count} instances", count),
        };
        let (name, problem) = (Phrase::name(hub), &group.text_parts);
        let what = phrase!(
            "in {instances} of task hub {name}, {problem}",
            instances,
            name,
            problem
        );
        let (q, why) = (Phrase::name(&group.q), why(&group.instance_id, hub));
        let advice = phrase!(
            "`longhaul instance list --hub {name} -q {q}` lists them, and {why} explains one",
            name,
            q,
            why
        );
        (*names <= NAMES_MAX).then(|| wire::Finding {
            severity: severity.into(),
            ..warning(hub, kind, what, advice)
        })
    });
    found.collect()
}

/// Returns the findings about activities that fail more often than not. `failing` has the failures in [`FAILING_WINDOW`].
pub(super) fn failing(
    failing: &[wire::FailingWork],
    names: &BTreeMap<u32, String>,
) -> Vec<wire::Finding> {
    let often = failing
        .iter()
        .filter(|work| work.kind == WorkKind::Activity as u32)
        .filter(|work| work.count >= FAILURES_MIN && 2 * work.count > work.runs);
    let found = often.filter_map(|work| {
        let hub_name = names.get(&work.hub_id)?;
        let (hub, name) = (Phrase::name(hub_name), Phrase::name(&work.name));
        // The two numbers are counted at different moments.
        let (count, runs) = (work.count, work.runs.max(work.count));
        Some(warning(
            hub_name,
            FindingKind::ActivityFailing,
            phrase!(
                "activity {name} of task hub {hub} has failed {count} of {runs} times in the last few minutes",
                name,
                hub,
                count,
                runs,
            ),
            phrase!(
                "`longhaul instance causes --hub {hub} -q 'ended>-1h'` groups failed instances by cause; the filter \
                 last-error:* finds those that are still retrying",
                hub,
            ),
        ))
    });
    found.collect()
}

fn waiting(
    all: &wire::Work,
    hub_name: &str,
    hub: &OfHub<'_>,
    now_ms: u64,
) -> Option<wire::Finding> {
    let name = Phrase::name(hub_name);
    let oldest = hub.oldest?;
    let age = age(oldest, now_ms);
    let shown = Phrase::value(humantime::format_duration(age));
    let blocked = blocked::reason(all, oldest);
    if hub.workers.is_empty() && age > UNATTENDED_MAX {
        let items = items(hub.queued);
        if blocked == Some(Blocked::CredentialExpired) {
            let what = phrase!(
                "{items} waiting in task hub {name}, the oldest for {shown}, and the credential of its worker has expired",
                items,
                name,
                shown
            );
            let advice = "restart the worker with a valid credential";
            return Some(warning(
                hub_name,
                FindingKind::WorkWithoutWorker,
                what,
                advice,
            ));
        }
        return Some(warning(
            hub_name,
            FindingKind::WorkWithoutWorker,
            phrase!(
                "{items} waiting in task hub {name}, the oldest for {shown}, and no worker is connected to it",
                items,
                name,
                shown
            ),
            phrase!("start a worker for task hub {name}", name),
        ));
    }
    (!hub.workers.is_empty() && age > QUEUED_MAX).then(|| {
        let (work, instance) = (Phrase::name(&oldest.name), Phrase::name(&oldest.oldest_instance));
        warning(
            hub_name,
            FindingKind::WorkDelayed,
            phrase!(
                "{work} of instance {instance} in task hub {name} has waited for a worker for {shown}",
                work,
                instance,
                name,
                shown,
            ) + blocked.map_or("", blocked::clause),
            why(&oldest.oldest_instance, hub_name) + " explains what it is waiting for",
        )
    })
}

fn parked(hub_name: &str, hub: &OfHub<'_>) -> Option<wire::Finding> {
    let name = Phrase::name(hub_name);
    (hub.parked > 0).then(|| {
        let items = items(hub.parked);
        warning(
            hub_name,
            FindingKind::WorkParked,
            phrase!(
                "{items} of task hub {name} came back from workers too often, or exceeded their message limit; \
                 retries are now infrequent",
                items,
                name,
            ),
            phrase!(
                "`longhaul backlog --hub {name}` lists them, and `longhaul instance why` gives the cause for each",
                name,
            ),
        )
    })
}

fn repeated(hub_name: &str, hub: &OfHub<'_>) -> Option<wire::Finding> {
    let name = Phrase::name(hub_name);
    (hub.repeated > 0).then(|| {
        let items = items(hub.repeated);
        warning(
            hub_name,
            FindingKind::WorkGivenBack,
            phrase!(
                "{items} of task hub {name} came back from workers several times in a row, without a result",
                items,
                name,
            ),
            why(hub.repeated_in, hub_name) + " shows the cause for one of them",
        )
    })
}

fn unresponsive(hub_name: &str, hub: &OfHub<'_>) -> Option<wire::Finding> {
    let name = Phrase::name(hub_name);
    let workers = match hub.unresponsive[..] {
        [] => return None,
        [one] if one.worker_id.is_empty() => phrase!(
            "the worker at {address} is not responding to",
            address = Phrase::name(&one.address)
        ),
        [one] => phrase!(
            "worker {id} is not responding to",
            id = Phrase::name(&one.worker_id)
        ),
        ref several => phrase!(
            "{count} workers are not responding to",
            count = several.len()
        ),
    };
    let held = items(
        hub.unresponsive
            .iter()
            .flat_map(|it| &it.used)
            .map(|used| u64::from(*used))
            .sum(),
    );
    Some(warning(
        hub_name,
        FindingKind::WorkerUnresponsive,
        phrase!(
            "in task hub {name}, {workers} pings, with {held} in progress",
            name,
            workers,
            held
        ),
        phrase!(
            "if the worker process is frozen, kill it or run `longhaul worker release {id} --node {node} --hub {name}` to redeliver its \
             work items immediately; otherwise they are redelivered after grpc.busy_timeout",
            id = Phrase::name(streams::label(hub.unresponsive[0])),
            node = Phrase::value(hub.unresponsive[0].node),
            name,
        ),
    ))
}

/// Returns the command that explains an instance.
fn why(id: &str, hub: &str) -> Phrase {
    let (id, hub) = (Phrase::name(id), Phrase::name(hub));
    phrase!("`longhaul instance why {id} --hub {hub}`", id, hub)
}

fn warning(hub: &str, kind: FindingKind, what: Phrase, advice: impl Into<Phrase>) -> wire::Finding {
    wire::Finding {
        hub: hub.to_owned(),
        ..longhaul_node::findings::finding(Severity::Warning, kind, what, advice)
    }
}

fn items(count: u64) -> Phrase {
    match count {
        1 => "1 work item".into(),
        _ => phrase!("{count} work items", count),
    }
}
