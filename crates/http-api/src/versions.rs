//! Decides which versions are drained or have no worker, from the counts of the partitions and the connected workers. Pure.

mod totals;

use std::collections::BTreeSet;

use longhaul_dispatch::Filters;
use longhaul_http_types::{Time, VersionRow, VersionState, Versions};
use longhaul_partition::{OpenGroup, OpenInstances};
use longhaul_proto::admin::v1::{Work, WorkerStream};
use longhaul_types::WorkKind::Orchestration;
use longhaul_work_reports::streams;

use crate::render;

/// Maximum number of the workers that a row names.
const WORKER_IDS_MAX: usize = 10;

const UNINDEXED: &str = "the index of waiting work is still being built";

/// A worker with its filters.
type Worker<'a> = (&'a WorkerStream, Option<Filters>);

/// Returns the versions of all orchestrations, or of the `only` one that was counted. `counts` has `None` for each partition that did
/// not respond.
pub(crate) fn summarize(
    counts: Vec<Option<OpenInstances>>,
    work: &Work,
    only: Option<&str>,
    as_of: Time,
) -> Versions {
    let (partitions, silent) = (
        counts.len(),
        counts.iter().filter(|it| it.is_none()).count(),
    );
    let open = counts
        .into_iter()
        .flatten()
        .fold(OpenInstances::default(), OpenInstances::and);
    let incomplete_because = if silent > 0 {
        Some(format!(
            "{silent} of {partitions} partitions did not answer"
        ))
    } else if open.is_unindexed {
        Some(UNINDEXED.to_owned())
    } else if open.is_cut {
        Some(too_many_groups())
    } else {
        None
    };
    let complete = incomplete_because.is_none();
    let workers = work
        .streams
        .iter()
        .filter(|it| !it.draining && streams::has_slots(it, Orchestration));
    let workers = Vec::from_iter(workers.map(|it| (it, streams::filters(it))));
    let counted = open
        .groups
        .iter()
        .map(|((name, version), group)| ((&**name, version.as_deref()), Some(group)));
    let idle = without_instances(&workers, &open, only)
        .into_iter()
        .map(|it| (it, None));
    let mut items = Vec::from_iter(
        counted
            .chain(idle)
            .map(|(key, group)| row(key, group, &workers, complete)),
    );
    items.sort_by(|a, b| (&a.name, &a.version).cmp(&(&b.name, &b.version)));
    let summary = totals::summarize(
        &items,
        &open.activities,
        work,
        only,
        incomplete_because.clone(),
    );
    Versions {
        as_of,
        summary,
        items,
        complete,
        incomplete_because,
        unreachable_nodes: work.silent_nodes.clone(),
    }
}

fn too_many_groups() -> String {
    let max = OpenInstances::GROUPS_MAX;
    format!("there are more than {max} names and versions; ask for one name")
}

/// Returns the names and versions in the filters of workers that no open instance has. A filter for any version adds a name only
/// if nothing else has it.
fn without_instances<'a>(
    workers: &[Worker<'a>],
    open: &OpenInstances,
    only: Option<&str>,
) -> Vec<(&'a str, Option<&'a str>)> {
    let only = only.map(str::to_lowercase);
    let filters = workers
        .iter()
        .filter_map(|(stream, _)| stream.filters.as_ref());
    let filters = filters.flat_map(|it| streams::without_placeholders(&it.orchestrations));
    let filters = Vec::from_iter(filters.filter(|it| {
        only.as_ref()
            .is_none_or(|only| *only == it.name.to_lowercase())
    }));
    let mut known = BTreeSet::from_iter(
        open.groups
            .keys()
            .map(|(name, version)| (name.to_lowercase(), version.as_deref())),
    );
    let mut found = Vec::new();
    for &filter in &filters {
        for version in &filter.versions {
            let version = Some(version.as_str()).filter(|it| !it.is_empty());
            if known.insert((filter.name.to_lowercase(), version)) {
                found.push((filter.name.as_str(), version));
            }
        }
    }
    let mut names = BTreeSet::from_iter(known.into_iter().map(|(name, _)| name));
    let others = filters
        .into_iter()
        .filter(|it| names.insert(it.name.to_lowercase()));
    found.extend(others.map(|it| (it.name.as_str(), None)));
    found.truncate(OpenInstances::GROUPS_MAX);
    found
}

fn row(
    (name, version): (&str, Option<&str>),
    group: Option<&OpenGroup>,
    workers: &[Worker<'_>],
    is_complete: bool,
) -> VersionRow {
    let admits = |it: &Filters| it.admits(Orchestration, name, version);
    let takers = Vec::from_iter(
        workers
            .iter()
            .filter(|(_, filters)| filters.as_ref().is_none_or(admits)),
    );
    let lists_none = |it: &Filters| it.versions_of(Orchestration, name).next().is_none();
    let of_any = takers
        .iter()
        .filter(|(_, filters)| filters.as_ref().is_none_or(lists_none));
    VersionRow {
        name: name.to_owned(),
        version: version.map(str::to_owned),
        state: match group {
            Some(_) if takers.is_empty() => VersionState::NoWorker,
            Some(_) => VersionState::Active,
            None if is_complete => VersionState::Drained,
            None => VersionState::Unknown,
        },
        open: group.map_or(0, |it| it.count),
        oldest_created_at: group.map(|it| render::time(it.oldest)),
        workers: takers.len() as u64,
        workers_of_any_version: of_any.count() as u64,
        worker_ids: takers
            .iter()
            .take(WORKER_IDS_MAX)
            .map(|(stream, _)| streams::label(stream))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use longhaul_http_types::VersionState::{Active, Drained, NoWorker, Unknown};
    use longhaul_proto::admin::v1::{StreamFilter, StreamFilters};
    use longhaul_types::Timestamp;

    use super::*;

    fn order(version: &str, seconds: i64) -> OpenInstances {
        let (count, oldest) = (1, Timestamp { seconds, nanos: 0 });
        OpenInstances {
            groups: [(
                ("Order".into(), Some(version.into())),
                OpenGroup { count, oldest },
            )]
            .into(),
            ..OpenInstances::default()
        }
    }

    fn worker(name: &str, versions: &[&str]) -> WorkerStream {
        let filter = StreamFilter {
            name: name.to_owned(),
            versions: versions.iter().map(|&it| it.to_owned()).collect(),
        };
        WorkerStream {
            filters: Some(StreamFilters {
                orchestrations: vec![filter],
                ..StreamFilters::default()
            }),
            ..WorkerStream::default()
        }
    }

    fn of_orders(counts: &[Option<OpenInstances>], streams: Vec<WorkerStream>) -> Versions {
        let work = Work {
            streams,
            ..Work::default()
        };
        summarize(counts.to_vec(), &work, Some("ORDER"), Time::new(9, 0))
    }

    #[test]
    fn versions_of_instances_and_of_workers_are_joined_in_any_case() {
        let counts = [order("1", 5), order("1", 3), order("2", 7)].map(Some);
        let leaving = WorkerStream {
            draining: true,
            ..worker("Order", &["1"])
        };
        let found = of_orders(
            &counts,
            vec![
                leaving,
                worker("order", &["2", "3"]),
                worker("Refund", &["1"]),
            ],
        );
        let rows = Vec::from_iter(
            found
                .items
                .iter()
                .map(|it| (it.version.as_deref(), it.open, it.workers, it.state)),
        );
        assert_eq!(
            rows,
            [
                (Some("1"), 2, 0, NoWorker),
                (Some("2"), 1, 1, Active),
                (Some("3"), 0, 1, Drained)
            ]
        );
        assert_eq!(found.items[0].oldest_created_at, Some(Time::new(3, 0)));
    }

    #[test]
    fn workers_of_any_version_are_told_apart_and_add_no_row() {
        let workers = vec![
            WorkerStream::default(),
            worker("Order", &[]),
            worker("Order", &["1"]),
        ];
        let found = of_orders(&[Some(order("1", 5))], workers);
        let rows = Vec::from_iter(
            found
                .items
                .iter()
                .map(|it| (it.workers, it.workers_of_any_version)),
        );
        assert_eq!(rows, [(3, 2)]);
    }

    #[test]
    fn nothing_is_drained_unless_every_partition_has_counted_all() {
        let lacking = |is_unindexed, is_cut| {
            Some(OpenInstances {
                is_unindexed,
                is_cut,
                ..OpenInstances::default()
            })
        };
        for (second, because) in [
            (None, "1 of 2 partitions"),
            (lacking(true, false), "being built"),
            (lacking(false, true), "one name"),
        ] {
            let found = of_orders(
                &[lacking(false, false), second],
                vec![worker("Order", &["1"])],
            );
            assert_eq!((found.complete, found.items[0].state), (false, Unknown));
            let summary = found.summary;
            assert_eq!(
                (summary.complete, summary.versions[0].state),
                (false, Unknown)
            );
            assert!(
                found
                    .incomplete_because
                    .is_some_and(|it| it.contains(because)),
                "{because}"
            );
        }
    }
}
