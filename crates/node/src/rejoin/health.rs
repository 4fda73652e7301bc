//! The findings and the metric about damaged data directories. A node that waits to rejoin has no links, so the nodes that it asks
//! report its damage.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::formation::DamageReport;
use longhaul_http_types::{Phrase, phrase};
use longhaul_proto::admin::v1::{Finding, Severity};
use longhaul_types::NodeId;
use metrics::gauge;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Damage;
use crate::findings::{FindingKind, finding};

const DAMAGED: &str = "longhaul_node_damaged";

/// How long the report of another node is shown. A node that still waits repeats it.
const REPORT_LIFETIME: Duration = Duration::from_secs(60);

/// The source of a node's findings about damaged data directories. Clones share their state.
#[derive(Clone, Default)]
pub struct DamageHealth(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    /// About the damage for which this node has rejoined.
    rebuild: Option<Finding>,
    /// Damage with which this node still runs.
    pending: Option<Damage>,
    reports: BTreeMap<NodeId, Reported>,
}

struct Reported {
    at: Instant,
    name: Box<str>,
    finding: Finding,
}

impl DamageHealth {
    /// Returns the current findings.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        let known = self.0.lock();
        let pending = known.pending.as_ref().map(|damage| {
            finding(
                Severity::Critical,
                FindingKind::NodeDamaged,
                phrase!("{file} is damaged, and the node cannot start with it", file = Phrase::name(&damage.file)),
                "start the nodes that are down, so that it can rejoin; if no other nodes have its replicas, run \
                 `longhaul backup create` before it stops",
            )
        });
        let reports = known.reports.values().map(|it| it.finding.clone());
        pending
            .into_iter()
            .chain(known.rebuild.clone())
            .chain(reports)
            .collect()
    }

    /// Records the request of a damaged member, and the reason why it was not confirmed.
    pub(super) fn note_report(
        &self,
        node: NodeId,
        report: &DamageReport,
        obstacle: Option<String>,
    ) {
        let advice = match obstacle {
            Some(obstacle) => phrase!(
                "it rejoins automatically, but for now {obstacle}; start any other nodes that are down, and delete no data",
                obstacle = Phrase::value(obstacle),
            ),
            None => Phrase::from("nothing to do: it rejoins as a new node"),
        };
        let what = phrase!(
            "a report from {name} says that its {file} is damaged",
            name = Phrase::name(&report.name),
            file = Phrase::name(&report.file),
        );
        let reported = Reported {
            at: Instant::now(),
            name: report.name.clone(),
            finding: finding(Severity::Warning, FindingKind::NodeDamaged, what, advice),
        };
        self.0.lock().reports.insert(node, reported);
    }

    /// Forgets old reports, and those of nodes that have been replaced. `named` returns the member that has a name now.
    pub(super) fn forget_outdated(&self, named: impl Fn(&str) -> Option<NodeId>) {
        let reports = &mut self.0.lock().reports;
        reports
            .retain(|node, it| it.at.elapsed() < REPORT_LIFETIME && named(&it.name) == Some(*node));
    }

    /// Shows the damage with which this node still runs, or that there is none. Returns whether its file has changed.
    pub(super) fn show_pending(&self, damage: Option<&Damage>) -> bool {
        let before = std::mem::replace(&mut self.0.lock().pending, damage.cloned());
        if let Some(before) = before.as_ref().filter(|it| Some(*it) != damage) {
            set_gauge(before, false);
        }
        if let Some(damage) = damage {
            set_gauge(damage, true);
        }
        before.as_ref().map(|it| &it.file) != damage.map(|it| &it.file)
    }

    /// Shows the damage for which this node has rejoined.
    pub(super) fn show_rebuild(&self, damage: &Damage, is_rebuilt: bool) {
        let (severity, outcome, advice) = match is_rebuilt {
            false => (
                Severity::Warning,
                "is rebuilding its replicas",
                "nothing to do; `longhaul partition list` shows the progress",
            ),
            true => (
                Severity::Note,
                "has rebuilt its replicas",
                "check the disk, and replace it if this happens again",
            ),
        };
        let what = phrase!(
            "{file} was damaged, so the node has rejoined as a new one, and {outcome}",
            file = Phrase::name(&damage.file),
            outcome,
        );
        set_gauge(damage, !is_rebuilt);
        self.0.lock().rebuild = Some(finding(severity, FindingKind::NodeDamaged, what, advice));
    }

    pub(super) fn hide_rebuild(&self) {
        self.0.lock().rebuild = None;
    }
}

pub(super) fn set_gauge(damage: &Damage, is_damaged: bool) {
    gauge!(DAMAGED, "file" => damage.file.clone()).set(u8::from(is_damaged));
}
