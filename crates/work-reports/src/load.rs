//! Computes the load of workers, for autoscalers.

use longhaul_dispatch::{WorkSelector, whole_items};
use longhaul_http_types::{Load, Time};
use longhaul_proto::admin::v1 as admin;
use longhaul_types::WorkKind;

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
    for waiting in &work.waiting {
        if !selected.selects(kind_of(waiting.kind), &waiting.name) {
            continue;
        }
        load.pending += waiting.queued + waiting.delayed.saturating_sub(waiting.parked);
        load.active += waiting.out;
        // 0 stands for no time.
        let since_ms = i64::try_from(waiting.oldest_ms).ok().filter(|it| *it > 0);
        let age = since_ms.map(|since_ms| (now.milliseconds() - since_ms) / 1_000);
        let age = age.and_then(|age| u64::try_from(age).ok());
        load.oldest_seconds = load.oldest_seconds.max(age);
    }
    let recent = work.recent.iter().filter(|it| {
        // Work without a name may have the selected one.
        let name = selected.name.as_ref().filter(|_| it.name.is_empty());
        selected.selects(kind_of(it.kind), name.unwrap_or(&it.name))
    });
    // Finished work is a reason to keep workers, but not to start one.
    if load.workers > 0 {
        load.recent = whole_items(recent.map(|it| it.mean_out).sum());
    }
    load.total = load.recent.max(load.pending + load.active);
    Some(load)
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
            let selected = WorkSelector { kind, name };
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

    #[test]
    fn the_work_of_the_last_seconds_counts_if_there_is_less_now() {
        let recent = |kind: WorkKind, name: &str, mean_out| admin::RecentWork {
            hub_id: 1,
            kind: kind as u32,
            name: name.to_owned(),
            mean_out,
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
            let selected = WorkSelector { kind, name };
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
}
