//! Decides the state of each version as a whole, from its instances, its activities and the connected workers. Pure.

use std::collections::BTreeMap;

use longhaul_http_types::{ActivityCount, VersionRow, VersionState, VersionSummary, VersionTotal};
use longhaul_partition::{ActivityGap, OpenActivities, OpenInstances};
use longhaul_proto::admin::v1::{Work, WorkerStream};
use longhaul_types::WorkKind::{self, Activity, Orchestration};
use longhaul_work_reports::streams;

use super::{UNINDEXED, WORKER_IDS_MAX, Worker, too_many_groups};

/// The orchestrations and activities of one version.
#[derive(Default)]
struct Names<'a> {
    orchestrations: Vec<&'a VersionRow>,
    activities: Vec<(&'a str, u64)>,
}

/// Returns the summary of the rows of orchestrations and of the activities. `only` is the orchestration that was counted, if not all
/// were, and `rows_incomplete_because` says why the rows may lack instances.
pub(super) fn summarize(
    rows: &[VersionRow],
    activities: &OpenActivities,
    work: &Work,
    only: Option<&str>,
    rows_incomplete_because: Option<String>,
) -> VersionSummary {
    let incomplete_because = rows_incomplete_because.or_else(|| activities.gap.map(explain));
    let complete = incomplete_because.is_none();
    let workers = work.streams.iter().filter(|it| !it.draining);
    let workers = Vec::from_iter(workers.map(|it| (it, streams::filters(it))));
    let mut versions = BTreeMap::<Option<&str>, Names<'_>>::new();
    for row in rows {
        let names = versions.entry(row.version.as_deref()).or_default();
        names.orchestrations.push(row);
    }
    for ((name, version), count) in &activities.counts {
        let names = versions.entry(version.as_deref()).or_default();
        names.activities.push((name, *count));
    }
    // A worker may run only activities, so its version is in no row.
    if only.is_none() {
        for version in workers.iter().flat_map(|it| listed(it.0, Activity)) {
            if versions.len() < OpenInstances::GROUPS_MAX {
                versions.entry(version).or_default();
            }
        }
    }
    let totals = versions
        .into_iter()
        .map(|(version, names)| total(version, &names, &workers, only, complete));
    VersionSummary {
        versions: totals.collect(),
        complete,
        incomplete_because,
    }
}

fn explain(gap: ActivityGap) -> String {
    match gap {
        ActivityGap::Cut => too_many_groups(),
        ActivityGap::Unindexed => UNINDEXED.to_owned(),
    }
}

fn total(
    version: Option<&str>,
    names: &Names<'_>,
    workers: &[Worker<'_>],
    only: Option<&str>,
    is_complete: bool,
) -> VersionTotal {
    let accepts = |(stream, filters): &Worker<'_>, kind, name: &str| {
        streams::has_slots(stream, kind)
            && filters
                .as_ref()
                .is_none_or(|it| it.admits(kind, name, version))
    };
    let lists = |worker: &Worker<'_>, kind| listed(worker.0, kind).any(|it| it == version);
    let rows = || names.orchestrations.iter();
    let by_name = Vec::from_iter(names.activities.iter().map(|&(name, count)| {
        let takers = workers.iter().filter(|it| accepts(it, Activity, name));
        ActivityCount {
            name: name.to_owned(),
            count,
            workers: takers.count() as u64,
        }
    }));
    let takers = Vec::from_iter(workers.iter().filter(|worker| {
        rows().any(|it| accepts(worker, Orchestration, &it.name))
            || by_name.iter().any(|it| accepts(worker, Activity, &it.name))
            || only.is_none() && lists(worker, Activity)
    }));
    let of_any = takers
        .iter()
        .filter(|it| !lists(it, Orchestration) && !lists(it, Activity));
    let open = rows().map(|it| it.open).sum();
    let activities = by_name.iter().map(|it| it.count).sum();
    let lacks_worker = rows().any(|it| it.state == VersionState::NoWorker)
        || by_name.iter().any(|it| it.workers == 0);
    VersionTotal {
        version: version.map(str::to_owned),
        state: match (open, activities) {
            (0, 0) if is_complete => VersionState::Drained,
            (0, 0) => VersionState::Unknown,
            _ if lacks_worker => VersionState::NoWorker,
            _ => VersionState::Active,
        },
        open,
        activities,
        oldest_created_at: rows().filter_map(|it| it.oldest_created_at).min(),
        workers: takers.len() as u64,
        workers_of_any_version: of_any.count() as u64,
        worker_ids: takers
            .iter()
            .take(WORKER_IDS_MAX)
            .map(|(stream, _)| streams::label(stream))
            .collect(),
        activities_by_name: by_name,
    }
}

/// Returns the versions that a worker's filters list for its orchestrations or its activities.
fn listed(stream: &WorkerStream, kind: WorkKind) -> impl Iterator<Item = Option<&str>> {
    let filters = stream.filters.iter().flat_map(move |it| {
        streams::without_placeholders(match kind {
            Activity => &it.activities,
            _ => &it.orchestrations,
        })
    });
    let versions = filters.flat_map(|it| &it.versions);
    versions.map(|it| Some(it.as_str()).filter(|it| !it.is_empty()))
}

#[cfg(test)]
mod tests {
    use longhaul_http_types::VersionState::{Active, Drained, NoWorker, Unknown};
    use longhaul_http_types::{Time, Versions};
    use longhaul_partition::OpenGroup;
    use longhaul_proto::admin::v1::{StreamFilter, StreamFilters};
    use longhaul_types::Timestamp;

    use super::*;

    fn worker(version: &str, orchestrations: &[&str], activities: &[&str]) -> WorkerStream {
        let filters = |names: &[&str]| {
            Vec::from_iter(names.iter().map(|&name| StreamFilter {
                name: name.to_owned(),
                versions: vec![version.to_owned()],
            }))
        };
        WorkerStream {
            filters: Some(StreamFilters {
                orchestrations: filters(orchestrations),
                activities: filters(activities),
                ..StreamFilters::default()
            }),
            ..WorkerStream::default()
        }
    }

    fn order(version: &str) -> OpenInstances {
        let (count, oldest) = (1, Timestamp::EPOCH);
        let key = ("Order".into(), Some(version.into()));
        OpenInstances {
            groups: [(key, OpenGroup { count, oldest })].into(),
            ..OpenInstances::default()
        }
    }

    fn receipts(version: &str, count: u64, gap: Option<ActivityGap>) -> OpenInstances {
        let counts = [(("Receipt".into(), Some(version.into())), count)].into();
        OpenInstances {
            activities: OpenActivities { counts, gap },
            ..OpenInstances::default()
        }
    }

    fn find(counts: Vec<OpenInstances>, streams: Vec<WorkerStream>) -> Versions {
        let work = Work {
            streams,
            ..Work::default()
        };
        let counts = counts.into_iter().map(Some).collect();
        super::super::summarize(counts, &work, None, Time::new(9, 0))
    }

    /// Returns each version with its open instances, activities, workers and state.
    fn totals(found: &Versions) -> Vec<(&str, [u64; 3], VersionState)> {
        let versions = found.summary.versions.iter();
        Vec::from_iter(versions.map(|it| {
            let version = it.version.as_deref().unwrap_or_default();
            (version, [it.open, it.activities, it.workers], it.state)
        }))
    }

    #[test]
    fn a_version_has_drained_only_without_any_instance_or_activity() {
        let whole = |version| worker(version, &["Order", "Ship"], &["Receipt"]);
        let found = find(
            vec![
                order("1"),
                receipts("2", 3, None),
                receipts("2", 4, None),
                order("3"),
                receipts("3", 1, None),
                receipts("6", 1, None),
            ],
            vec![
                whole("1"),
                whole("2"),
                worker("3", &["Order"], &[]),
                whole("4"),
                worker("5", &[], &["Receipt"]),
                WorkerStream {
                    draining: true,
                    ..whole("6")
                },
            ],
        );
        assert_eq!(
            totals(&found),
            [
                ("1", [1, 0, 1], Active),
                ("2", [0, 7, 1], Active),
                ("3", [1, 1, 1], NoWorker),
                ("4", [0, 0, 1], Drained),
                ("5", [0, 0, 1], Drained),
                ("6", [0, 1, 0], NoWorker),
            ]
        );
        // The rows still describe the instances of one name.
        let drained = found.items.iter().filter(|it| it.state == Drained);
        assert_eq!(drained.count(), 5);
    }

    #[test]
    fn a_worker_counts_once_and_may_accept_any_version() {
        let workers = vec![
            WorkerStream::default(),
            worker("1", &["Order", "Ship"], &["Receipt"]),
        ];
        let found = find(vec![order("1"), receipts("1", 2, None)], workers);
        let total = &found.summary.versions[0];
        assert_eq!((total.workers, total.workers_of_any_version), (2, 1));
        assert_eq!(total.activities_by_name[0].workers, 2);
    }

    #[test]
    fn nothing_has_drained_unless_every_partition_has_counted_its_activities() {
        for (gap, because) in [
            (ActivityGap::Unindexed, "being built"),
            (ActivityGap::Cut, "one name"),
        ] {
            let workers = ["1", "2"].map(|it| worker(it, &["Order"], &["Receipt"]));
            let found = find(vec![receipts("2", 1, Some(gap))], workers.into());
            assert_eq!(
                totals(&found),
                [("1", [0, 0, 1], Unknown), ("2", [0, 1, 1], Active)]
            );
            let summary = found.summary;
            assert!(found.complete && !summary.complete);
            let reason = summary.incomplete_because.expect("a reason");
            assert!(reason.contains(because), "{reason}");
        }
    }
}
