//! Holders of the limits of task queues that do not go away: activities that have outlived their instances, and deadlocks.

use std::time::Duration;

use longhaul_cluster::catalog::Hub;
use longhaul_dispatch::Orphans;
use longhaul_dispatch::deadlocks::Deadlock;
use longhaul_http_types::{Phrase, phrase};
use longhaul_limiter::Definition;
use longhaul_node::findings::{FindingKind, finding};
use longhaul_proto::admin::v1 as wire;
use longhaul_types::InstanceId;
use longhaul_work_reports::streams;
use wire::Severity;

/// Maximum number of deadlocks that are listed for a task queue.
const DEADLOCKS_MAX: usize = 10;

pub(super) fn orphans(orphans: &Orphans) -> wire::Orphans {
    let oldest = &orphans.oldest;
    wire::Orphans {
        count: orphans.count,
        name: oldest.name.to_string(),
        instance: oldest.id.to_string(),
        since_ms: crate::work::milliseconds(oldest.since),
        stream: oldest.stream.as_ref().map(|it| wire::StreamAddress {
            node: it.node.0,
            number: it.stream,
        }),
        is_hanging: orphans.is_hanging,
    }
}

pub(super) fn deadlocks(all: &[(Deadlock, InstanceId)]) -> Vec<wire::Deadlock> {
    let all = all.iter().map(|(deadlock, id)| wire::Deadlock {
        tenant: deadlock.scope.tenant.as_deref().map(str::to_owned),
        instance: id.to_string(),
        queues: deadlock.queues.iter().map(ToString::to_string).collect(),
    });
    let mut listed = Vec::new();
    add_deadlocks(&mut listed, all);
    listed
}

/// Adds deadlocks. Several partitions may wait in the same one.
pub(super) fn add_deadlocks(
    known: &mut Vec<wire::Deadlock>,
    more: impl IntoIterator<Item = wire::Deadlock>,
) {
    for deadlock in more {
        if known.len() < DEADLOCKS_MAX && known.iter().all(|it| it.tenant != deadlock.tenant) {
            known.push(deadlock);
        }
    }
}

/// Adds up the orphans of two partitions.
pub(super) fn both_orphans(one: wire::Orphans, other: wire::Orphans) -> wire::Orphans {
    wire::Orphans {
        count: one.count + other.count,
        is_hanging: one.is_hanging || other.is_hanging,
        ..std::cmp::min_by_key(one, other, |it| it.since_ms)
    }
}

/// Returns at most one finding of each kind for each task queue of a hub.
pub(super) fn findings(hub: &Hub, work: &wire::Work, now_ms: u64) -> Vec<wire::Finding> {
    let queues = work.queues.iter().filter(|it| it.hub_id == hub.id.0);
    let found = queues.flat_map(|queue| {
        [
            deadlocked(hub, queue),
            orphaned(hub, queue, &work.streams, now_ms),
        ]
    });
    found.flatten().collect()
}

fn deadlocked(hub: &Hub, queue: &wire::QueueWork) -> Option<wire::Finding> {
    let deadlock = queue.deadlocks.first()?;
    let (hub, name) = (Phrase::name(&hub.name), Phrase::name(&queue.name));
    let tenant = deadlock
        .tenant
        .as_ref()
        .map(|it| phrase!(" for tenant {tenant}", tenant = Phrase::name(it)));
    let what = phrase!(
        "the instance slots of task queue {name}{tenant} in task hub {hub} are deadlocked: the instances holding them \
         are waiting for sub-orchestrations that need slots in {queues}",
        name,
        tenant,
        hub,
        queues = Phrase::list(deadlock.queues.iter().map(Phrase::name)),
    );
    let advice = phrase!(
        "`longhaul instance why {id} --hub {hub}` explains how to resolve the deadlock",
        id = Phrase::name(&deadlock.instance),
        hub,
    );
    Some(finding(
        Severity::Warning,
        FindingKind::SlotsDeadlocked,
        what,
        advice,
    ))
}

fn orphaned(
    hub: &Hub,
    queue: &wire::QueueWork,
    streams: &[wire::WorkerStream],
    now_ms: u64,
) -> Option<wire::Finding> {
    let orphans = queue.orphans.as_ref().filter(|it| it.is_hanging)?;
    if !limits_concurrency(&hub.queues.get(&queue.name)?.definition) {
        return None;
    }
    let age = Duration::from_secs(now_ms.saturating_sub(orphans.since_ms) / 1_000);
    let others = (orphans.count > 1).then(|| phrase!(" (one of {count})", count = orphans.count));
    let what = phrase!(
        "activity {activity}{others} has held a concurrency slot in task queue {name} in task hub {hub} for {age}, \
         although its instance {id} has ended",
        activity = Phrase::name(&orphans.name),
        others,
        name = Phrase::name(&queue.name),
        hub = Phrase::name(&hub.name),
        age = Phrase::value(humantime::format_duration(age)),
        id = Phrase::name(&orphans.instance),
    );
    let has_it = |stream: &&wire::WorkerStream| {
        orphans
            .stream
            .as_ref()
            .is_some_and(|it| (it.node, it.number) == (stream.node, stream.number))
    };
    let worker = match streams.iter().find(has_it) {
        Some(stream) => phrase!("worker {id}", id = Phrase::name(streams::label(stream))),
        None => "its worker".into(),
    };
    let advice = phrase!(
        "restart {worker} to free the slot; set a timeout on the task queue to free such slots automatically",
        worker
    );
    let severity = if queue.waiting > 0 {
        Severity::Warning
    } else {
        Severity::Note
    };
    Some(finding(
        severity,
        FindingKind::ActivitiesOrphaned,
        what,
        advice,
    ))
}

fn limits_concurrency(definition: &Definition) -> bool {
    let of_tenants = definition.tenants.values().map(|it| it.limits);
    let mut all = [definition.limits, definition.tenant_limits]
        .into_iter()
        .chain(of_tenants);
    all.any(|it| it.concurrency.is_some())
}
