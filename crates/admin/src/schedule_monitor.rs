//! Checks the schedules in the partitions that this node leads, for health and metrics.
//!
//! A check reads every schedule, so the more there are, the longer the monitor rests between checks. Health requests and scrapes
//! only read the last result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_http_types::{ScheduleProblem, ScheduleProblemKind, phrase};
use longhaul_node::findings::{FindingKind, finding, set_what, what};
use longhaul_node::gauges::MetricLabels;
use longhaul_partition::{Clock, Partition, ReadError};
use longhaul_proto::admin::v1 as wire;
use longhaul_routing::Router;
use longhaul_telemetry::hub_metrics;
use longhaul_types::{HubId, InstanceId, PartitionId};
use longhaul_work_reports::format;
use longhaul_work_reports::schedules::{Check, Kind, Mailbox, Runs, Stored};
use metrics::gauge;
use parking_lot::Mutex;
use tokio::time::Instant;
use wire::Severity;

use crate::cluster_source::Cluster;

/// The shortest and the longest time between two checks of a partition.
const REST_MIN: Duration = Duration::from_secs(5);
const REST_MAX: Duration = Duration::from_secs(15 * 60);

/// The rest that each step of a check earns. It is about a thousand times the step's CPU time.
const REST_PER_SCHEDULE: Duration = Duration::from_millis(10);
const REST_PER_READ: Duration = Duration::from_millis(30);

/// Number of schedules that are read at once.
const PAGE: usize = 250;

/// How long the monitor waits for a run in another partition.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

const PROBLEMS: &str = "longhaul_schedule_problems";

/// The reported problems, with their names in metrics, their findings and their severities. Skipped, missed and late runs are notes,
/// because the schedule's policy allows them.
#[rustfmt::skip]
const REPORTED: [(ScheduleProblemKind, &str, FindingKind, Severity); 8] = [
    (ScheduleProblemKind::Stopped, "stopped", FindingKind::ScheduleStopped, Severity::Warning),
    (ScheduleProblemKind::Overdue, "overdue", FindingKind::ScheduleOverdue, Severity::Warning),
    (ScheduleProblemKind::CannotStart, "cannot_start", FindingKind::ScheduleCannotStart, Severity::Warning),
    (ScheduleProblemKind::RunsPending, "runs_pending", FindingKind::ScheduleRunsPending, Severity::Warning),
    (ScheduleProblemKind::RunsDropped, "runs_dropped", FindingKind::ScheduleRunsDropped, Severity::Warning),
    (ScheduleProblemKind::RunsLate, "runs_late", FindingKind::ScheduleRunsLate, Severity::Note),
    (ScheduleProblemKind::RunsSkipped, "runs_skipped", FindingKind::ScheduleRunsSkipped, Severity::Note),
    (ScheduleProblemKind::RunsMissed, "runs_missed", FindingKind::ScheduleRunsMissed, Severity::Note),
];

/// The result of this node's last checks. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct ScheduleFindings(Arc<Mutex<Vec<wire::ScheduleFinding>>>);

impl ScheduleFindings {
    pub(crate) fn get(&self) -> Vec<wire::ScheduleFinding> {
        self.0.lock().clone()
    }
}

/// The task that checks schedules.
pub(crate) struct Monitor {
    pub(crate) router: Router,
    pub(crate) cluster: Arc<dyn Cluster>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) labels: MetricLabels,
    /// How late a run can be before that is a problem.
    pub(crate) overdue_after: Duration,
    pub(crate) findings: ScheduleFindings,
}

/// The result of checking one partition.
struct Checked {
    at: Instant,
    rest: Duration,
    /// The task hubs that have schedules.
    hubs: BTreeSet<HubId>,
    /// The first problem of each type in each task hub, and the number of schedules that have one.
    problems: BTreeMap<(HubId, ScheduleProblemKind), (ScheduleProblem, u32)>,
    /// Whether a run could not be read. The check then reads no more runs, because each may take as long.
    skips_runs: bool,
}

impl Monitor {
    /// Never returns.
    pub(crate) async fn run(self) {
        let mut checked: BTreeMap<PartitionId, Checked> = BTreeMap::new();
        let (mut measured, mut partition_count) = (BTreeSet::new(), 0);
        loop {
            tokio::time::sleep(REST_MIN).await;
            let Some(catalog) = self.cluster.copy() else {
                continue;
            };
            let hubs =
                BTreeMap::from_iter(catalog.hubs.list().map(|it| (it.id, it.name.to_string())));
            let partitions = self.router.partitions();
            let mut led = partitions.all_hosted();
            led.retain(|it| it.diagnostics().stats().leads);
            let count = partitions.map().count();
            let was_split = std::mem::replace(&mut partition_count, count) != count;
            checked.retain(|id, _| !was_split && led.iter().any(|it| it.id() == *id));
            let rest = REST_MAX.min(checked.values().map(|it| it.rest).sum());
            for partition in led {
                if checked
                    .get(&partition.id())
                    .is_some_and(|it| it.at.elapsed() < rest)
                {
                    continue;
                }
                match self.check(&partition, &hubs).await {
                    Ok(result) => drop(checked.insert(partition.id(), result)),
                    Err(error) => {
                        tracing::debug!(%error, "cannot check the schedules of a partition; trying again later")
                    }
                }
            }
            measured.extend(checked.values().flat_map(|it| &it.hubs));
            measured.retain(|hub| hubs.contains_key(hub));
            self.set_gauges(&checked, &measured);
            *self.findings.0.lock() = findings(&checked, &hubs);
        }
    }

    async fn check(
        &self,
        partition: &Partition,
        hubs: &BTreeMap<HubId, String>,
    ) -> Result<Checked, ReadError> {
        let mut checked = Checked {
            at: Instant::now(),
            rest: Duration::ZERO,
            hubs: BTreeSet::new(),
            problems: BTreeMap::new(),
            skips_runs: false,
        };
        for (hub, name) in hubs {
            for kind in Kind::ALL {
                let mut after = None;
                loop {
                    // Taken first, so that a slow check does not make the schedules that it has read look late.
                    let now = self.clock.now();
                    let page = partition
                        .diagnostics()
                        .local_entities(kind.query(*hub), after, PAGE)
                        .await?;
                    checked.rest += REST_PER_READ;
                    for view in &page {
                        checked.rest += REST_PER_SCHEDULE;
                        if let Some(schedule) = &Stored::read(view) {
                            let check = Check {
                                schedule,
                                hub: name,
                                now,
                                threshold: self.overdue_after,
                            };
                            self.check_one(partition, *hub, check, &mut checked).await?;
                        }
                    }
                    after = page.last().map(|it| it.id.clone());
                    if after.is_none() {
                        break;
                    }
                }
            }
        }
        Ok(checked)
    }

    async fn check_one(
        &self,
        partition: &Partition,
        hub: HubId,
        check: Check<'_>,
        checked: &mut Checked,
    ) -> Result<(), ReadError> {
        let mut inspection = None;
        if check.needs_mailbox() {
            checked.rest += REST_PER_READ;
            inspection = partition
                .diagnostics()
                .inspect(&InstanceKey::new(hub, check.schedule.entity.clone()))
                .await?;
        }
        let mailbox = inspection.as_ref().map(|it| Mailbox {
            changed_at: it.record.changed_at,
            pending: it.record.pending,
            next_due: it.record.scheduled_start,
            failures: &it.record.failures,
        });
        let needed = check.needed_runs();
        let runs = Runs {
            blocker: self.read_run(hub, needed.blocker, checked).await,
            sample: self.read_run(hub, needed.sample, checked).await,
        };
        checked.hubs.insert(hub);
        for problem in check.problems(mailbox, &runs) {
            checked
                .problems
                .entry((hub, problem.kind))
                .or_insert((problem, 0))
                .1 += 1;
        }
        Ok(())
    }

    async fn read_run(
        &self,
        hub: HubId,
        id: Option<InstanceId>,
        checked: &mut Checked,
    ) -> Option<InstanceView> {
        let key = &InstanceKey::new(hub, id.filter(|_| !checked.skips_runs)?);
        checked.rest += REST_PER_READ;
        let client = self.router.client(key);
        let read = tokio::time::timeout(LOOKUP_TIMEOUT, client.view(key)).await;
        let read = read.ok().and_then(Result::ok);
        checked.skips_runs = read.is_none();
        read?
    }

    fn set_gauges(&self, checked: &BTreeMap<PartitionId, Checked>, hubs: &BTreeSet<HubId>) {
        let labels = self.labels.lock();
        for (hub, name) in labels.hubs().iter().filter(|(hub, _)| hubs.contains(hub)) {
            hub_metrics::record(name.as_str(), || {
                for (kind, label, ..) in REPORTED {
                    let found = checked
                        .values()
                        .filter_map(|it| it.problems.get(&(*hub, kind)));
                    let count: u32 = found.map(|(_, count)| count).sum();
                    gauge!(PROBLEMS, "hub" => name.to_string(), "problem" => label).set(count);
                }
            });
        }
    }
}

fn findings(
    checked: &BTreeMap<PartitionId, Checked>,
    hubs: &BTreeMap<HubId, String>,
) -> Vec<wire::ScheduleFinding> {
    let problems = checked.values().flat_map(|it| &it.problems);
    let findings = problems.filter_map(|((hub, kind), (problem, count))| {
        let (_, _, kind, severity) = REPORTED.iter().find(|it| it.0 == *kind)?;
        let example = wire::Finding {
            hub: hubs.get(hub)?.clone(),
            ..finding(
                *severity,
                *kind,
                // Operators see health, but no error messages of applications.
                problem.what_parts.without_quotes(),
                problem.advice_parts.clone(),
            )
        };
        Some(wire::ScheduleFinding {
            example: Some(example),
            schedules: (*count).into(),
        })
    });
    merge(findings)
}

/// Combines the findings of the same type and task hub.
fn merge(findings: impl Iterator<Item = wire::ScheduleFinding>) -> Vec<wire::ScheduleFinding> {
    let mut merged = BTreeMap::new();
    for found in findings {
        let key = found
            .example
            .as_ref()
            .map(|it| (it.hub.clone(), it.kind.clone()));
        let count = found.schedules;
        let entry = merged.entry(key);
        entry
            .and_modify(|it: &mut wire::ScheduleFinding| it.schedules += count)
            .or_insert(found);
    }
    merged.into_values().collect()
}

/// Returns the findings about the schedules of the whole cluster.
pub(crate) fn of_cluster(reports: &[&wire::NodeReport]) -> Vec<wire::Finding> {
    let reported = reports
        .iter()
        .flat_map(|it| it.schedule_findings.iter().cloned());
    let findings = merge(reported).into_iter().filter_map(|found| {
        let mut finding = found.example?;
        let hub = longhaul_http_types::Phrase::name(&finding.hub);
        let mut text = phrase!(
            "in task hub {hub}, {problem}",
            hub,
            problem = what(&finding)
        );
        if found.schedules > 1 {
            let others = format::count(
                found.schedules - 1,
                "other schedule has",
                "other schedules have",
            );
            text += phrase!("; {others} the same problem", others);
        }
        set_what(&mut finding, &text);
        Some(finding)
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_findings_of_all_nodes_are_combined_by_task_hub_and_type() {
        let report = |found: &[(&str, &'static str, u64)]| wire::NodeReport {
            schedule_findings: Vec::from_iter(found.iter().map(|(hub, kind, schedules)| {
                wire::ScheduleFinding {
                    example: Some(wire::Finding {
                        hub: (*hub).to_owned(),
                        kind: (*kind).to_owned(),
                        ..finding(
                            Severity::Warning,
                            FindingKind::ScheduleOverdue,
                            *kind,
                            "fix it",
                        )
                    }),
                    schedules: *schedules,
                }
            })),
            ..wire::NodeReport::default()
        };
        let first = report(&[("a", "late", 2), ("b", "late", 1)]);
        let second = report(&[("a", "late", 1), ("a", "stopped", 1)]);
        let texts = Vec::from_iter(of_cluster(&[&first, &second]).into_iter().map(|it| it.what));
        let expected = [
            "in task hub a, late; 2 other schedules have the same problem",
            "in task hub a, stopped",
            "in task hub b, late",
        ];
        assert_eq!(texts, expected);
    }
}
