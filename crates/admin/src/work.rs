//! Lists connected workers and waiting work items: those of this node, and merged from all nodes.

use std::collections::BTreeMap;

use longhaul_dispatch::{
    Backlog, Filters, HeldWork, MissedWork, NameFilter, StreamAddress, StreamView, WorkKind,
    WorkSelector,
};
use longhaul_partition::Partitions;
use longhaul_proto::admin::v1 as wire;
use longhaul_replication::NodeId;
use longhaul_types::{HubId, Timestamp};

use super::task_queues;

/// Returns the worker streams that are connected to this node, and the backlog of the partitions that it leads.
pub(super) fn here(node: NodeId, partitions: &Partitions, hub_id: u32) -> wire::Work {
    let hub = (hub_id != 0).then_some(HubId(hub_id));
    let worker_streams = partitions.worker_streams();
    let draining = worker_streams.is_draining();
    let streams = worker_streams.streams(hub).into_iter();
    let missed = worker_streams.missed_work().into_iter();
    let missed = missed.filter(|it| hub.is_none_or(|hub| hub == it.instance.hub));
    let mut work = wire::Work {
        streams: streams.map(|it| stream(node, draining, it)).collect(),
        missed: missed.map(|it| missed_work(node, it)).collect(),
        stalled: worker_streams.stalled(node).iter().map(address).collect(),
        recent: hub.map(|hub| recent(partitions, hub)).unwrap_or_default(),
        ..wire::Work::default()
    };
    for partition in partitions.all_hosted() {
        if let Some(backlog) = partition.diagnostics().backlog(hub) {
            work.partitions.push(partition.id().0.into());
            work.changes += partition.diagnostics().changes(hub).unwrap_or(0);
            work.waiting.extend(backlog.into_iter().map(waiting));
        }
        if let Some(stats) = partition.diagnostics().task_queue_stats(hub) {
            task_queues::add_partition(&mut work, stats, &partitions.map());
        }
    }
    work
}

/// Returns the recent work of a task hub in the partitions that this node leads, by kind, name and version.
fn recent(partitions: &Partitions, hub: HubId) -> Vec<wire::RecentWork> {
    let mut means = BTreeMap::<_, f64>::new();
    for partition in partitions.all_hosted() {
        for work in partition.diagnostics().recent_work(Some(hub)) {
            *means
                .entry((work.kind as u32, work.name, work.version))
                .or_default() += work.mean_out;
        }
    }
    means
        .into_iter()
        .map(|((kind, name, version), mean_out)| wire::RecentWork {
            hub_id: hub.0,
            kind,
            name: name.as_deref().unwrap_or_default().to_owned(),
            version: name.map(|_| version.as_deref().unwrap_or_default().to_owned()),
            mean_out,
        })
        .collect()
}

/// Merges the lists of several nodes. Nodes without a response are listed as silent.
pub(super) fn together(
    nodes: impl IntoIterator<Item = (NodeId, Option<wire::Work>)>,
) -> wire::Work {
    let (mut all, mut rows) = (wire::Work::default(), BTreeMap::new());
    for (node, work) in nodes {
        let Some(work) = work else {
            all.silent_nodes.push(node.0);
            continue;
        };
        all.streams.extend(work.streams);
        all.missed.extend(work.missed);
        all.stalled.extend(work.stalled);
        all.partitions.extend(work.partitions);
        all.changes += work.changes;
        all.recent.extend(work.recent);
        task_queues::merge(&mut all, work.queues, work.limiters, work.unknown_queues);
        for row in work.waiting {
            let class = (row.hub_id, row.kind, row.name.clone(), row.version.clone());
            let index = *rows.entry(class).or_insert(all.waiting.len());
            match all.waiting.get_mut(index) {
                Some(known) => add(known, row),
                None => all.waiting.push(row),
            }
        }
    }
    all.partitions.sort_unstable();
    // While leadership moves, two nodes may list the same partition.
    all.partitions.dedup();
    task_queues::count_room_as_queued(&mut all);
    all
}

/// Returns the request to wait for selected work of a task hub.
pub(super) fn await_request(hub: HubId, selected: &WorkSelector) -> wire::AwaitWorkRequest {
    wire::AwaitWorkRequest {
        hub_id: hub.0,
        kind: selected.kind.map(|kind| kind as u32),
        name: selected.name.clone(),
        version: selected.version.clone(),
    }
}

/// Returns the task hub and the work for which a node waits.
pub(super) fn awaited(request: wire::AwaitWorkRequest) -> (HubId, WorkSelector) {
    let wire::AwaitWorkRequest {
        hub_id,
        kind,
        name,
        version,
    } = request;
    let of_number = |number| WorkKind::ALL.into_iter().find(|it| *it as u32 == number);
    let kind = kind.and_then(of_number);
    (
        HubId(hub_id),
        WorkSelector {
            kind,
            name,
            version,
        },
    )
}

fn add(known: &mut wire::WaitingWork, more: wire::WaitingWork) {
    known.queued += more.queued;
    known.out += more.out;
    known.delayed += more.delayed;
    known.parked += more.parked;
    known.repeated += more.repeated;
    add_held(&mut known.held, more.held);
    known.held_on_mismatch += more.held_on_mismatch;
    if known.held_on_mismatch_instance < more.held_on_mismatch_instance {
        known.held_on_mismatch_instance = more.held_on_mismatch_instance;
    }
    if known.repeated_instance < more.repeated_instance {
        known.repeated_instance = more.repeated_instance;
    }
    if more.oldest_ms != 0 && (known.oldest_ms == 0 || more.oldest_ms < known.oldest_ms) {
        known.oldest_ms = more.oldest_ms;
        known.oldest_instance = more.oldest_instance;
    }
}

fn add_held(known: &mut Vec<wire::HeldWork>, more: impl IntoIterator<Item = wire::HeldWork>) {
    for held in more.into_iter().filter(|it| it.items > 0) {
        match known
            .iter_mut()
            .find(|it| (&it.queue, it.need) == (&held.queue, held.need))
        {
            Some(known) => known.items += held.items,
            None => known.push(held),
        }
    }
}

fn stream(node: NodeId, draining: bool, view: StreamView) -> wire::WorkerStream {
    let introduction = view.introduction.unwrap_or_default();
    wire::WorkerStream {
        node: node.0,
        number: view.number,
        hub_id: view.spec.hub.0,
        worker_id: view.spec.worker_id.unwrap_or_default(),
        sdk: introduction.sdk.unwrap_or_default(),
        subject: introduction.subject.unwrap_or_default(),
        opened_at_ms: milliseconds(introduction.at),
        address: introduction
            .address
            .map_or_else(String::new, |it| it.to_string()),
        slots: view.spec.limits.to_vec(),
        used: view.out.to_vec(),
        windows: view.windows.to_vec(),
        filters: view.spec.filters.map(filters),
        draining: draining || view.draining,
        credential_expired: !draining && view.expired,
        runs_schedules: Some(view.spec.capabilities.extensions.schedules),
        unresponsive: view.unresponsive,
        occupied: view.occupied.count,
        oldest_occupied: Vec::from_iter(view.occupied.oldest.iter().map(|(id, age)| {
            wire::OccupiedSlot {
                instance: id.as_str().to_owned(),
                age_ms: super::view::milliseconds(*age),
            }
        })),
        released: view.occupied.is_released,
        unread_ms: view.unread_for.map(super::view::milliseconds),
    }
}

fn address(stream: &StreamAddress) -> wire::StreamAddress {
    wire::StreamAddress {
        node: stream.node.0,
        number: stream.stream,
    }
}

fn missed_work(node: NodeId, work: MissedWork) -> wire::MissedWork {
    wire::MissedWork {
        hub_id: work.instance.hub.0,
        kind: work.kind as u32,
        name: work.name.to_string(),
        version: work.version.as_deref().map(str::to_owned),
        instance: work.instance.id.as_str().to_owned(),
        node: node.0,
        stream: Some(address(&work.stream)),
        waited_ms: super::view::milliseconds(work.waited),
        persists: work.persists,
    }
}

fn filters(filters: Filters) -> wire::StreamFilters {
    let named = |names: Vec<NameFilter>| {
        let names = names.into_iter();
        let filter = |NameFilter { name, versions }| wire::StreamFilter { name, versions };
        names.map(filter).collect()
    };
    wire::StreamFilters {
        orchestrations: named(filters.orchestrations),
        activities: named(filters.activities),
        entities: named(filters.entities),
    }
}

fn waiting(backlog: Backlog) -> wire::WaitingWork {
    let (oldest_ms, oldest_instance) = match backlog.oldest {
        Some((since, instance)) => (milliseconds(since), instance.as_str().to_owned()),
        None => (0, String::new()),
    };
    let held = backlog.held.into_iter().map(|HeldWork { by, items }| {
        let (queue, need) = by.map_or((String::new(), 0), |(queue, need)| {
            (queue.to_string(), need as u32)
        });
        wire::HeldWork { queue, need, items }
    });
    wire::WaitingWork {
        held: held.collect(),
        hub_id: backlog.hub.0,
        kind: backlog.kind as u32,
        name: backlog.name.to_string(),
        version: backlog.version.as_deref().map(str::to_owned),
        queued: backlog.queued,
        out: backlog.out,
        delayed: backlog.delayed,
        parked: backlog.parked,
        repeated: backlog.repeated,
        repeated_instance: backlog
            .repeated_in
            .map(|id| id.as_str().to_owned())
            .unwrap_or_default(),
        held_on_mismatch: backlog.mismatched,
        held_on_mismatch_instance: backlog
            .mismatched_in
            .map(|id| id.as_str().to_owned())
            .unwrap_or_default(),
        oldest_ms,
        oldest_instance,
    }
}

pub(super) fn milliseconds(at: Timestamp) -> u64 {
    super::view::milliseconds(at.since(Timestamp::EPOCH))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str, queued: u64, oldest_ms: u64) -> wire::WaitingWork {
        wire::WaitingWork {
            name: name.to_owned(),
            queued,
            oldest_ms,
            ..wire::WaitingWork::default()
        }
    }

    #[test]
    fn requests_to_wait_for_work_survive_the_way_to_another_node() {
        for kind in [None, Some(WorkKind::Orchestration), Some(WorkKind::Entity)] {
            for (name, version) in [(None, None), (Some("A"), Some("1.0")), (None, Some(""))] {
                let (name, version) = (name.map(str::to_owned), version.map(str::to_owned));
                let selected = WorkSelector {
                    kind,
                    name,
                    version,
                };
                let request = await_request(HubId(7), &selected);
                assert_eq!(awaited(request), (HubId(7), selected));
            }
        }
    }

    #[test]
    fn nodes_are_put_together_and_silent_ones_are_named() {
        let work = |partition, waiting| {
            Some(wire::Work {
                waiting,
                partitions: vec![partition],
                ..wire::Work::default()
            })
        };
        let all = together([
            (NodeId(1), work(3, vec![row("A", 1, 20), row("B", 2, 0)])),
            (NodeId(2), None),
            (NodeId(3), work(0, vec![row("A", 4, 10)])),
        ]);
        assert_eq!(all.waiting, [row("A", 5, 10), row("B", 2, 0)]);
        assert_eq!(all.silent_nodes, [2]);
        assert_eq!(all.partitions, [0, 3]);
    }

    #[test]
    fn held_work_is_added_up_and_keeps_an_example() {
        let held = |items, instance: &str| wire::WaitingWork {
            held_on_mismatch: items,
            held_on_mismatch_instance: instance.to_owned(),
            ..row("A", 0, 0)
        };
        let mut all = held(0, "");
        for more in [held(2, "order-7"), held(3, "order-1"), held(0, "")] {
            add(&mut all, more);
        }
        assert_eq!(all, held(5, "order-7"));
    }
}
