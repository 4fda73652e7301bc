//! The numbers of task queues: those of this node, merged from all nodes, and the findings about them.

mod holders;

use std::time::Duration;

use longhaul_cluster::catalog::{Catalog, Hub};
use longhaul_http_types::{Phrase, phrase};
use longhaul_limiter::{Pause, QUEUE_TAG, SILENCE_MAX, Status};
use longhaul_node::findings::{FindingKind, finding};
use longhaul_partition::{LimiterStats, PartitionQueueStats, limiter_hash};
use longhaul_proto::admin::v1 as wire;
use longhaul_types::PartitionMap;
use wire::Severity;

/// A pause is reported when it has lasted for longer than this.
const PAUSE_MAX: Duration = Duration::from_secs(86_400);

/// A limiter that is missing is reported when work has waited for longer than this. A change of leaders takes less time.
const LIMITER_GAP_MAX: Duration = Duration::from_secs(5);

/// Maximum number of instances that are named as holding slots.
const HOLDERS_MAX: usize = 3;

/// Adds the numbers of a partition.
pub(super) fn add_partition(work: &mut wire::Work, stats: PartitionQueueStats, map: &PartitionMap) {
    let queues = stats
        .queues
        .into_iter()
        .map(|((hub, name), it)| wire::QueueWork {
            hub_id: hub.0,
            name: name.to_string(),
            waiting: it.waiting,
            oldest_ms: it.oldest.map_or(0, super::work::milliseconds),
            running: it.running,
            instances: it.instances,
            holders: it.holders.iter().map(ToString::to_string).collect(),
            per_second: it.per_second,
            orphans: stats.orphans.get(&(hub, name)).map(holders::orphans),
            deadlocks: holders::deadlocks(&it.deadlocks),
        });
    let unknown = stats
        .unknown
        .into_iter()
        .map(|(hub, name)| wire::UnknownQueue {
            hub_id: hub.0,
            name,
        });
    let limiters = stats.limiters.into_iter().map(|it| limiter(it, map));
    merge(
        work,
        queues.collect(),
        limiters.collect(),
        unknown.collect(),
    );
}

fn limiter(stats: LimiterStats, map: &PartitionMap) -> wire::Limiter {
    let is_unheard = |range| stats.unheard.iter().any(|it| it.covers(range));
    let status = |Status { held_by, room }| wire::QueueStatus {
        held_by: held_by
            .map(|it| it.map_or("", |it| it.name()).to_owned())
            .into(),
        room: room.into(),
    };
    wire::Limiter {
        hub_id: stats.hub.0,
        is_ready: stats.is_ready,
        unheard: map
            .all()
            .filter(|it| map.range(*it).is_some_and(is_unheard))
            .map(|it| it.0.into())
            .collect(),
        queues: stats
            .queues
            .into_iter()
            .map(|(name, it)| (name.to_string(), status(it)))
            .collect(),
    }
}

/// Adds the numbers of a partition or of a node.
pub(super) fn merge(
    all: &mut wire::Work,
    queues: Vec<wire::QueueWork>,
    limiters: Vec<wire::Limiter>,
    unknown: Vec<wire::UnknownQueue>,
) {
    for queue in queues {
        match all
            .queues
            .binary_search_by(|it| (it.hub_id, &it.name).cmp(&(queue.hub_id, &queue.name)))
        {
            Err(index) => all.queues.insert(index, queue),
            Ok(index) => {
                let known = &mut all.queues[index];
                known.waiting += queue.waiting;
                known.running += queue.running;
                known.instances += queue.instances;
                known.per_second += queue.per_second;
                known.holders.extend(queue.holders);
                known.holders.truncate(HOLDERS_MAX);
                let orphans = known.orphans.take().into_iter().chain(queue.orphans);
                known.orphans = orphans.reduce(holders::both_orphans);
                holders::add_deadlocks(&mut known.deadlocks, queue.deadlocks);
                known.oldest_ms = [known.oldest_ms, queue.oldest_ms]
                    .into_iter()
                    .filter(|it| *it > 0)
                    .min()
                    .unwrap_or(0);
            }
        }
    }
    all.limiters.extend(limiters);
    for queue in unknown {
        if !all.unknown_queues.contains(&queue) {
            all.unknown_queues.push(queue);
        }
    }
}

/// Counts as queued the held items that the limits would let through, so that autoscalers add workers for those and no others.
pub(super) fn count_room_as_queued(work: &mut wire::Work) {
    let mut limiters = work.limiters.clone();
    for row in &mut work.waiting {
        let Some(limiter) = limiters
            .iter_mut()
            .find(|it| it.hub_id == row.hub_id && it.is_ready)
        else {
            continue;
        };
        for held in &mut row.held {
            if let Some(room) = limiter
                .queues
                .get_mut(&held.queue)
                .and_then(|it| it.room.get_mut(held.need as usize))
            {
                let items = u32::try_from(held.items).unwrap_or(u32::MAX).min(*room);
                *room -= items;
                held.items -= u64::from(items);
                row.queued += u64::from(items);
            }
        }
    }
}

/// Returns the findings about the task queues of all task hubs.
pub(super) fn findings(catalog: &Catalog, work: &wire::Work, now_ms: u64) -> Vec<wire::Finding> {
    let of_hub = catalog.hubs.list().flat_map(|hub| {
        let found = limiter_finding(hub, &catalog.map, work, now_ms).into_iter();
        let found = found
            .chain(holders::findings(hub, work, now_ms))
            .chain(long_pauses(hub, now_ms))
            .chain(unknown_queue(hub, work));
        found.map(|finding| wire::Finding {
            hub: hub.name.to_string(),
            ..finding
        })
    });
    of_hub.collect()
}

fn limiter_finding(
    hub: &Hub,
    map: &PartitionMap,
    work: &wire::Work,
    now_ms: u64,
) -> Option<wire::Finding> {
    let (name, limiter) = (
        Phrase::name(&hub.name),
        work.limiters.iter().find(|it| it.hub_id == hub.id.0),
    );
    let needs_it = |queue: &&wire::QueueWork| {
        let definition = hub
            .queues
            .get(&queue.name)
            .filter(|_| queue.hub_id == hub.id.0)
            .map(|it| &it.definition);
        let age = Duration::from_millis(now_ms.saturating_sub(queue.oldest_ms));
        definition.is_some_and(|it| it.needs_limiter())
            && queue.waiting > 0
            && age > LIMITER_GAP_MAX
    };
    let unheard = limiter
        .map(|it| Phrase::join(&it.unheard, ", "))
        .unwrap_or_default();
    let what = match limiter {
        Some(limiter) if limiter.is_ready && unheard.is_empty() => return None,
        Some(limiter) if limiter.is_ready => {
            let time = Phrase::value(humantime::format_duration(SILENCE_MAX));
            let what = phrase!(
                "the limits of task hub {name} do not count the work of partitions {unheard}, which have been silent for {time}",
                name,
                unheard,
                time
            );
            return Some(finding(
                Severity::Warning,
                FindingKind::LimitsIncomplete,
                what,
                "start the nodes that are down",
            ));
        }
        Some(_) => phrase!(
            "its limiter has not heard from partitions {unheard} yet",
            unheard
        ),
        None => phrase!(
            "its limiter is not running; it belongs to the leader of partition {id}",
            id = Phrase::value(map.at(limiter_hash(hub.id)))
        ),
    };
    let queue = Phrase::name(&work.queues.iter().find(needs_it)?.name);
    let what = phrase!(
        "work in task queue {queue} in task hub {name} is waiting, because {what}",
        queue,
        name,
        what
    );
    let advice = "it continues automatically after a leader election; otherwise start the nodes that are down";
    Some(finding(
        Severity::Warning,
        FindingKind::LimiterNotReady,
        what,
        advice,
    ))
}

fn long_pauses(hub: &Hub, now_ms: u64) -> impl Iterator<Item = wire::Finding> {
    let name = Phrase::name(&hub.name);
    let of_hub = hub.queues.pause().map(|pause| {
        (
            pause,
            phrase!("task hub {name}", name),
            phrase!("`longhaul hub resume {name}`", name),
        )
    });
    let of_queues = hub.queues.all().filter_map(move |it| {
        let queue = Phrase::name(&it.name);
        Some((
            it.definition.pause.as_ref()?,
            phrase!("task queue {queue} of task hub {name}", queue, name),
            phrase!("`longhaul queue resume {queue} --hub {name}`", queue, name),
        ))
    });
    of_hub
        .into_iter()
        .chain(of_queues)
        .filter_map(move |(Pause { since, .. }, what, command)| {
            let seconds = (now_ms / 1_000).saturating_sub(*since);
            let what = phrase!(
                "{what} has been paused for {hours} hours",
                what,
                hours = seconds / 3_600
            );
            let advice = phrase!("resume it with {command}", command);
            (seconds > PAUSE_MAX.as_secs())
                .then(|| finding(Severity::Warning, FindingKind::PausedForLong, what, advice))
        })
}

fn unknown_queue(hub: &Hub, work: &wire::Work) -> Option<wire::Finding> {
    let unknown = work
        .unknown_queues
        .iter()
        .find(|it| it.hub_id == hub.id.0 && hub.queues.get(&it.name).is_none())?;
    let name = Phrase::name(&hub.name);
    let what = phrase!(
        "work in task hub {name} has the tag {tag}={queue}, which does not match any task queue and is ignored",
        name,
        tag = QUEUE_TAG,
        queue = Phrase::name(&unknown.name),
    );
    let advice = match longhaul_limiter::queue_name(&unknown.name).map(Phrase::name) {
        Ok(queue) => phrase!(
            "to limit that work, define the task queue, for example with `longhaul queue set {queue} --hub {name} --rate 100/s`",
            queue,
            name
        ),
        Err(_) => {
            "correct the tag: a task queue name must have 3 to 64 letters, digits or hyphens".into()
        }
    };
    Some(finding(
        Severity::Note,
        FindingKind::UnknownTaskQueue,
        what,
        advice,
    ))
}

#[cfg(test)]
mod tests {
    use longhaul_cluster::catalog::{ClusterSpec, Command};
    use longhaul_limiter::{Change, Definition, Limits};
    use longhaul_types::{HubName, PartitionCount};

    use super::*;

    const NOW_MS: u64 = 1_000_000_000;

    fn catalog(paused_for_seconds: Option<u64>) -> Catalog {
        let spec = ClusterSpec {
            cluster_id: [0; 16],
            partitions: PartitionCount::new(4).expect("valid"),
            replicas: 1,
            token_key: [0; 32],
        };
        let (mut catalog, hub) = (Catalog::new(spec), HubName::parse("orders").expect("valid"));
        let definition = Definition {
            limits: Limits {
                concurrency: Some(5),
                ..Limits::default()
            },
            pause: paused_for_seconds.map(|it| Pause {
                since: NOW_MS / 1_000 - it,
                reason: String::new(),
            }),
            ..Definition::default()
        };
        let change = Change {
            queues: [("payments".into(), Some(definition))].into(),
            pause: None,
        };
        catalog.apply(Command::CreateHub(hub.clone()));
        catalog.apply(Command::ChangeQueues {
            hub,
            base: None,
            change,
        });
        catalog
    }

    fn limiter(is_ready: bool, unheard: &[u32]) -> wire::Limiter {
        let status = wire::QueueStatus {
            held_by: Vec::new(),
            room: vec![0, 0, 3],
        };
        wire::Limiter {
            hub_id: 1,
            is_ready,
            unheard: unheard.to_vec(),
            queues: [("payments".to_owned(), status)].into(),
        }
    }

    #[test]
    fn limiters_pauses_and_tags_are_reported_when_they_need_attention() {
        for (limiter, waited_ms, paused, tag, expected) in [
            (
                Some(limiter(true, &[])),
                60_000,
                Some(3_600),
                "Payments",
                None,
            ),
            (None, 1_000, None, "payments", None),
            (None, 6_000, None, "payments", Some("limiter-not-ready")),
            (
                Some(limiter(false, &[2])),
                6_000,
                None,
                "payments",
                Some("limiter-not-ready"),
            ),
            (
                Some(limiter(true, &[2])),
                0,
                None,
                "payments",
                Some("limits-incomplete"),
            ),
            (
                Some(limiter(true, &[])),
                0,
                Some(90_000),
                "payments",
                Some("paused-for-long"),
            ),
            (
                Some(limiter(true, &[])),
                0,
                None,
                "paymnets",
                Some("unknown-task-queue"),
            ),
        ] {
            let queue = wire::QueueWork {
                hub_id: 1,
                name: "payments".to_owned(),
                waiting: 1,
                oldest_ms: NOW_MS - waited_ms,
                ..Default::default()
            };
            let work = wire::Work {
                queues: vec![queue],
                limiters: Vec::from_iter(limiter),
                unknown_queues: vec![wire::UnknownQueue {
                    hub_id: 1,
                    name: tag.to_owned(),
                }],
                ..wire::Work::default()
            };
            let found = findings(&catalog(paused), &work, NOW_MS);
            assert_eq!(
                Vec::from_iter(found.iter().map(|it| &*it.kind)),
                Vec::from_iter(expected),
                "{found:?}"
            );
        }
    }

    #[test]
    fn deadlocks_and_orphans_of_all_nodes_are_reported_once() {
        let orphans = |instance: &str, age_ms: u64, is_hanging| wire::Orphans {
            count: 1,
            name: "Charge".to_owned(),
            instance: instance.to_owned(),
            since_ms: NOW_MS - age_ms,
            stream: None,
            is_hanging,
        };
        let deadlock = wire::Deadlock {
            tenant: None,
            instance: "child".to_owned(),
            queues: vec!["imports".to_owned(), "payments".to_owned()],
        };
        let orphaned = "(one of 2) has held a concurrency slot in task queue payments in task hub orders for 11m, \
                        although its instance old has";
        for (waiting, is_hanging, deadlock, expected) in [
            (1, false, None, None),
            (0, true, None, Some((Severity::Note, orphaned))),
            (1, true, None, Some((Severity::Warning, orphaned))),
            (
                1,
                false,
                Some(deadlock),
                Some((Severity::Warning, "need slots in imports and payments")),
            ),
        ] {
            let mut work = wire::Work {
                limiters: vec![limiter(true, &[])],
                ..wire::Work::default()
            };
            for orphans in [
                orphans("young", 1_000, false),
                orphans("old", 660_000, is_hanging),
            ] {
                let queue = wire::QueueWork {
                    hub_id: 1,
                    name: "payments".to_owned(),
                    waiting,
                    orphans: Some(orphans),
                    deadlocks: Vec::from_iter(deadlock.clone()),
                    ..Default::default()
                };
                merge(&mut work, vec![queue], Vec::new(), Vec::new());
            }
            let found = findings(&catalog(None), &work, NOW_MS);
            assert_eq!(found.len(), usize::from(expected.is_some()), "{found:?}");
            if let Some((severity, text)) = expected {
                assert_eq!(found[0].severity(), severity);
                assert!(found[0].what.contains(text), "{found:?}");
            }
        }
    }

    #[test]
    fn only_the_room_of_a_limit_counts_as_queued() {
        let row = |queue: &str, items| wire::WaitingWork {
            hub_id: 1,
            held: vec![wire::HeldWork {
                queue: queue.to_owned(),
                need: 2,
                items,
            }],
            ..wire::WaitingWork::default()
        };
        let waiting = vec![row("payments", 2), row("payments", 1_000), row("", 7)];
        let mut work = wire::Work {
            waiting,
            limiters: vec![limiter(true, &[])],
            ..wire::Work::default()
        };
        count_room_as_queued(&mut work);
        let counts = Vec::from_iter(work.waiting.iter().map(|it| (it.queued, it.held[0].items)));
        assert_eq!(counts, [(2, 0), (1, 999), (0, 7)]);
    }
}
