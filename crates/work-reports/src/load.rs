//! Computes the load of workers, for autoscalers.

use std::collections::BTreeMap;

use longhaul_dispatch::{WorkSelector, whole_items};
use longhaul_http_types::{Load, Time};
use longhaul_proto::admin::v1 as admin;
use longhaul_types::WorkKind;

use crate::streams;

/// A selection of a version that no work item can match.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidVersion {
    /// The version is empty.
    #[error("version is empty; set unversioned to true to count work without a version")]
    Empty,
    /// Both a version and unversioned work are selected.
    #[error("version and unversioned cannot be combined; remove one of them")]
    Both,
    /// A version of entities is selected.
    #[error("entities have no version; remove version to count their work")]
    OfEntities,
}

/// Returns [`WorkSelector::version`] for the `version` and `unversioned` options of an autoscaler.
///
/// # Errors
/// [`InvalidVersion`] if the load would always be zero.
pub fn selected_version(
    kind: Option<WorkKind>,
    version: Option<&str>,
    is_unversioned: bool,
) -> Result<Option<String>, InvalidVersion> {
    match version {
        None => Ok(is_unversioned.then(String::new)),
        Some("") => Err(InvalidVersion::Empty),
        Some(_) if is_unversioned => Err(InvalidVersion::Both),
        Some(_) if kind == Some(WorkKind::Entity) => Err(InvalidVersion::OfEntities),
        Some(version) => Ok(Some(version.to_owned())),
    }
}

/// Returns the load of the workers that take the selected work of a task hub. `work` has the work of that hub.
///
/// Returns `None` if some of the cluster's partitions are missing in `work`: with only a part of the load, an autoscaler would
/// remove workers that are needed.
#[must_use]
pub fn load(
    work: &admin::Work,
    partitions: u16,
    selected: &WorkSelector,
    now: Time,
) -> Option<Load> {
    if work.partitions.len() < usize::from(partitions) {
        return None;
    }
    let mut load = Load {
        workers: work.streams.len() as u64,
        ..Load::default()
    };
    let is_selected = |it: &&admin::WaitingWork| {
        selected.selects(kind_of(it.kind), &it.name, it.version.as_deref())
    };
    let rows = Vec::from_iter(work.waiting.iter().filter(is_selected));
    for waiting in &rows {
        load.pending += waiting.queued + waiting.delayed.saturating_sub(waiting.parked);
        load.active += waiting.out;
        if waiting.held_on_mismatch > 0 {
            *load.held_on_mismatch.get_or_insert(0) += waiting.held_on_mismatch;
        }
        // 0 stands for no time.
        let since_ms = i64::try_from(waiting.oldest_ms).ok().filter(|it| *it > 0);
        let age = since_ms.map(|since_ms| (now.milliseconds() - since_ms) / 1_000);
        let age = age.and_then(|age| u64::try_from(age).ok());
        load.oldest_seconds = load.oldest_seconds.max(age);
    }
    load.pending = load.pending.max(held_within_limits(work, &rows));
    let wanted = selected.version.as_deref();
    let recent = work.recent.iter().filter(|it| {
        // Work whose name or version is unknown may have the selected one.
        let name = selected.name.as_ref().filter(|_| it.name.is_empty());
        let version = it.version.as_deref().or(wanted);
        selected.selects(kind_of(it.kind), name.unwrap_or(&it.name), version)
    });
    // Finished work is a reason to keep workers, but not to start one.
    let runs_it = |stream| wanted.is_none_or(|version| streams::has_version(stream, version));
    if work.streams.iter().any(runs_it) {
        load.recent = whole_items(recent.map(|it| it.mean_out).sum());
    }
    load.total = load.recent.max(load.pending + load.active);
    // Held work needs one worker to notice a rollback. More workers with the same code would not help.
    load.total = load.total.max(load.held_on_mismatch.is_some().into());
    Some(load)
}

/// Returns how many held items of these rows the limits of their task queues would let through.
///
/// Such items normally count as queued. But a task queue's spare capacity is credited to the first rows that can use it, so the
/// backlog of another name or version could hide this work, and its workers would never start.
fn held_within_limits(work: &admin::Work, rows: &[&admin::WaitingWork]) -> u64 {
    let Some(limiter) = work.limiters.iter().find(|it| it.is_ready) else {
        return 0;
    };
    let mut held = BTreeMap::<_, u64>::new();
    for it in rows.iter().flat_map(|row| &row.held) {
        *held.entry((&it.queue, it.need)).or_default() += it.items;
    }
    let allowed = held.into_iter().filter_map(|((queue, need), items)| {
        let room = limiter.queues.get(queue)?.room.get(need as usize)?;
        Some(items.min(u64::from(*room)))
    });
    allowed.sum()
}

fn kind_of(number: u32) -> WorkKind {
    let kind = WorkKind::ALL.get(number as usize).copied();
    kind.unwrap_or(WorkKind::Orchestration)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_and_leased_work_count_but_parked_work_does_not() {
        let row = |kind: WorkKind, name: &str, numbers: [u64; 4], oldest_ms| {
            let [queued, out, delayed, parked] = numbers;
            admin::WaitingWork {
                kind: kind as u32,
                name: name.to_owned(),
                queued,
                out,
                delayed,
                parked,
                oldest_ms,
                ..admin::WaitingWork::default()
            }
        };
        let work = admin::Work {
            partitions: vec![0, 1],
            streams: vec![admin::WorkerStream::default(); 3],
            waiting: vec![
                row(WorkKind::Activity, "Charge", [5, 2, 4, 3], 1_000),
                row(WorkKind::Activity, "Refund", [1, 0, 0, 0], 7_500),
                row(WorkKind::Orchestration, "Order", [0, 1, 0, 0], 0),
            ],
            ..admin::Work::default()
        };
        let of = |kind, name: Option<&str>| {
            let name = name.map(str::to_owned);
            let selected = WorkSelector {
                kind,
                name,
                version: None,
            };
            let found = load(&work, 2, &selected, Time::new(9, 0)).expect("complete");
            assert_eq!(found.total, found.pending + found.active);
            assert_eq!(found.workers, 3);
            (found.pending, found.active, found.oldest_seconds)
        };
        assert_eq!(of(None, None), (7, 3, Some(8)));
        assert_eq!(of(Some(WorkKind::Activity), None), (7, 2, Some(8)));
        assert_eq!(of(None, Some("refund")), (1, 0, Some(1)));
        assert_eq!(of(Some(WorkKind::Orchestration), None), (0, 1, None));
        assert_eq!(of(Some(WorkKind::Entity), None), (0, 0, None));
        let incomplete = load(&work, 3, &WorkSelector::default(), Time::new(9, 0));
        assert_eq!(incomplete, None);
    }

    fn of_version(work: &admin::Work, version: Option<&str>) -> Load {
        let selected = WorkSelector {
            version: version.map(str::to_owned),
            ..WorkSelector::default()
        };
        load(work, 0, &selected, Time::new(9, 0)).expect("complete")
    }

    fn queued(kind: WorkKind, version: Option<&str>, queued: u64) -> admin::WaitingWork {
        admin::WaitingWork {
            kind: kind as u32,
            version: version.map(str::to_owned),
            queued,
            ..admin::WaitingWork::default()
        }
    }

    #[test]
    fn a_version_has_only_its_own_work_and_entities_are_unversioned() {
        let work = admin::Work {
            waiting: vec![
                queued(WorkKind::Orchestration, Some("1.0"), 2),
                queued(WorkKind::Orchestration, Some("2.0"), 200),
                queued(WorkKind::Activity, Some("2.0"), 30),
                queued(WorkKind::Activity, None, 4),
                queued(WorkKind::Entity, None, 1),
            ],
            ..admin::Work::default()
        };
        let versions = [None, Some("1.0"), Some("2.0"), Some("1"), Some("")];
        let totals = versions.map(|it| of_version(&work, it).total);
        assert_eq!(totals, [237, 2, 230, 0, 5]);
    }

    #[test]
    fn recent_work_keeps_only_the_connected_workers_of_its_version() {
        let worker = |version: &str| admin::WorkerStream {
            filters: Some(admin::StreamFilters {
                activities: vec![admin::StreamFilter {
                    name: "Charge".to_owned(),
                    versions: vec![version.to_owned()],
                }],
                ..admin::StreamFilters::default()
            }),
            ..admin::WorkerStream::default()
        };
        for (reported, expected) in [
            (("Charge", Some("2")), [0, 9, 0]),
            (("Charge", Some("")), [0; 3]),
            // Work that is not counted by name has no version either.
            (("", None), [9, 9, 0]),
        ] {
            let work = admin::Work {
                streams: vec![worker("1"), worker("2")],
                recent: vec![admin::RecentWork {
                    name: reported.0.to_owned(),
                    version: reported.1.map(str::to_owned),
                    mean_out: 9.0,
                    ..admin::RecentWork::default()
                }],
                ..admin::Work::default()
            };
            let totals = ["1", "2", "3"].map(|it| of_version(&work, Some(it)).total);
            assert_eq!(totals, expected, "{reported:?}");
        }
    }

    #[test]
    fn the_backlog_of_one_version_does_not_hide_another_in_the_same_task_queue() {
        let row = |version, credited, items| admin::WaitingWork {
            held: vec![admin::HeldWork {
                queue: "mails".to_owned(),
                need: 2,
                items,
            }],
            ..queued(WorkKind::Activity, Some(version), credited)
        };
        let status = admin::QueueStatus {
            room: vec![0, 0, 5],
            ..admin::QueueStatus::default()
        };
        let work = admin::Work {
            waiting: vec![row("1", 5, 95), row("2", 0, 40), row("3", 0, 2)],
            limiters: vec![admin::Limiter {
                is_ready: true,
                queues: [("mails".to_owned(), status)].into(),
                ..admin::Limiter::default()
            }],
            ..admin::Work::default()
        };
        let totals = [None, Some("1"), Some("2"), Some("3")].map(|it| of_version(&work, it).total);
        assert_eq!(totals, [5, 5, 5, 2]);
    }

    #[test]
    fn the_work_of_the_last_seconds_counts_if_there_is_less_now() {
        let recent = |kind: WorkKind, name: &str, mean_out| admin::RecentWork {
            hub_id: 1,
            kind: kind as u32,
            name: name.to_owned(),
            mean_out,
            version: None,
        };
        let mut work = admin::Work {
            streams: vec![admin::WorkerStream::default()],
            waiting: vec![admin::WaitingWork {
                name: "Order".to_owned(),
                queued: 3,
                ..admin::WaitingWork::default()
            }],
            recent: vec![
                recent(WorkKind::Orchestration, "Order", 0.001),
                recent(WorkKind::Activity, "Charge", 2.4),
                recent(WorkKind::Activity, "Charge", 2.4),
                recent(WorkKind::Activity, "Refund", 0.001),
                recent(WorkKind::Entity, "", 0.001),
            ],
            ..admin::Work::default()
        };
        for (kind, name, expected) in [
            (None, None, (5, 5)),
            (Some(WorkKind::Orchestration), None, (1, 3)),
            (Some(WorkKind::Activity), Some("refund"), (1, 1)),
            (Some(WorkKind::Activity), Some("Ship"), (0, 0)),
            (Some(WorkKind::Entity), Some("cart"), (1, 1)),
        ] {
            let name = name.map(str::to_owned);
            let selected = WorkSelector {
                kind,
                name,
                version: None,
            };
            let found = load(&work, 0, &selected, Time::new(9, 0)).expect("complete");
            assert_eq!((found.recent, found.total), expected, "{selected:?}");
        }
        work.streams.clear();
        let without_workers = load(&work, 0, &WorkSelector::default(), Time::new(9, 0));
        assert_eq!(
            without_workers.map(|it| (it.recent, it.total)),
            Some((0, 3))
        );
    }

    #[test]
    fn held_work_keeps_one_worker_and_adds_none() {
        for (queued, total) in [(0, 1), (10, 10)] {
            let work = admin::Work {
                waiting: vec![admin::WaitingWork {
                    queued,
                    held_on_mismatch: 5_000,
                    ..admin::WaitingWork::default()
                }],
                ..admin::Work::default()
            };
            let found = load(&work, 0, &WorkSelector::default(), Time::new(9, 0));
            let found = found.map(|it| (it.pending, it.held_on_mismatch, it.total));
            assert_eq!(found, Some((queued, Some(5_000), total)));
        }
    }
}
