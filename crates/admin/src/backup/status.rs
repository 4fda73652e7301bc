//! Combines the reports of nodes to the status of the continuous backup, and to findings about the whole cluster.

use longhaul_engine::seal::Seal;
use longhaul_node::findings::finding;
use longhaul_proto::admin::v1 as wire;
use wire::backup_report::Uploaded;
use wire::{SealState, Severity};

pub(crate) fn seal_state(seal: Seal) -> SealState {
    match seal {
        Seal::Open => SealState::Open,
        Seal::Draining => SealState::Draining,
        Seal::Sealed(_) => SealState::Sealed,
        Seal::Superseded => SealState::Superseded,
    }
}

/// Returns the upload of each of the cluster's partitions; `None` if one has no leader that has responded.
pub(crate) fn uploads<'a>(
    reports: &[&'a wire::NodeReport],
    partitions: u16,
) -> Option<Vec<&'a Uploaded>> {
    let of_partition = |id: u16| {
        let backups = reports.iter().filter_map(|it| it.backup.as_ref());
        let uploads = backups.filter_map(|it| it.partitions.get(&id.into()));
        uploads.max_by_key(|it| it.safe_ms)
    };
    (0..partitions).map(of_partition).collect()
}

/// Returns the status of a cluster with this number of partitions.
pub(crate) fn status(reports: &[&wire::NodeReport], partitions: u16) -> wire::BackupStatus {
    let mut all = wire::BackupStatus {
        seal: reports.iter().map(|it| it.seal).max().unwrap_or_default(),
        ..wire::BackupStatus::default()
    };
    for of_node in reports
        .iter()
        .filter_map(|it| it.backup.as_ref()?.status.as_ref())
    {
        all.url.clone_from(&of_node.url);
        all.safe_ms = all.safe_ms.max(of_node.safe_ms);
        all.restorable_from_ms = all.restorable_from_ms.max(of_node.restorable_from_ms);
        all.stored_bytes = all.stored_bytes.max(of_node.stored_bytes);
        all.held_log_bytes = all.held_log_bytes.max(of_node.held_log_bytes);
        if all.error.is_empty() {
            all.error.clone_from(&of_node.error);
        }
    }
    let uploads = uploads(reports, partitions).unwrap_or_default();
    let safe = uploads.iter().map(|it| it.safe_ms).min().unwrap_or(0);
    // The first restorable time is that of the last base.
    if all.safe_ms > 0 || uploads.iter().all(|it| it.base_ms <= safe) {
        all.safe_ms = all.safe_ms.max(safe);
    }
    all
}

/// Returns the findings about the seal, and about a cluster that `expects_backup` and has none.
pub(crate) fn findings(reports: &[&wire::NodeReport], expects_backup: bool) -> Vec<wire::Finding> {
    let (severity, kind, what, advice) = match status(reports, 0).seal() {
        SealState::Superseded => (
            Severity::Critical,
            "superseded",
            "another cluster has taken over, so this one refuses all changes for good",
            "point clients and workers to the new site; empty the data directories here before this site becomes its standby",
        ),
        SealState::Sealed => (
            Severity::Warning,
            "sealed",
            "the cluster is sealed: it hands out no work, and refuses all changes",
            "run `longhaul standby promote` at the new site, or `longhaul cluster unseal` here",
        ),
        SealState::Draining => (
            Severity::Warning,
            "sealed",
            "the cluster is being sealed: it hands out no work",
            "if that command has ended, run `longhaul cluster seal` again, or `longhaul cluster unseal`",
        ),
        SealState::Open if expects_backup && reports.iter().all(|it| has_no_backup(it)) => (
            Severity::Note,
            "no-backup",
            "the cluster has no backup",
            "set backup.url, or run `longhaul backup create DIR` regularly; see docs/operate/backups.md",
        ),
        SealState::Open => return Vec::new(),
    };
    vec![finding(severity, kind, what, advice)]
}

fn has_no_backup(report: &wire::NodeReport) -> bool {
    report.backup.is_none() && report.last_backup_ms == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the report of a node that knows the safe time `known`, and leads partitions with these safe times and bases.
    fn report(known: u64, led: &[(u32, u64, u64)]) -> wire::NodeReport {
        let uploaded = |&(id, safe_ms, base_ms)| {
            let seal = None;
            (
                id,
                Uploaded {
                    safe_ms,
                    base_ms,
                    seal,
                },
            )
        };
        let status = wire::BackupStatus {
            safe_ms: known,
            ..wire::BackupStatus::default()
        };
        wire::NodeReport {
            backup: Some(wire::BackupReport {
                status: Some(status),
                partitions: led.iter().map(uploaded).collect(),
            }),
            ..wire::NodeReport::default()
        }
    }

    #[test]
    fn the_safe_time_is_the_lowest_of_all_partitions_and_never_goes_back() {
        for (known, second, expected) in [
            (0, vec![(1, 70, 20)], 50),
            (0, vec![(1, 70, 60)], 0),
            (30, vec![(1, 70, 60)], 50),
            (0, vec![(1, 0, 0)], 0),
            (30, vec![], 30),
            (30, vec![(0, 90, 10), (1, 70, 20)], 70),
        ] {
            let reports = [&report(0, &[(0, 50, 10)]), &report(known, &second)];
            assert_eq!(status(&reports, 2).safe_ms, expected, "{known} {second:?}");
        }
    }

    #[test]
    fn a_cluster_without_any_backup_gets_a_note() {
        let none = wire::NodeReport::default();
        let single = wire::NodeReport {
            last_backup_ms: 1,
            ..none.clone()
        };
        assert_eq!(findings(&[&none], true)[0].kind, "no-backup");
        assert_eq!(findings(&[&none], false), []);
        assert_eq!(findings(&[&none, &single], true), []);
        assert_eq!(findings(&[&none, &report(0, &[])], true), []);
    }
}
