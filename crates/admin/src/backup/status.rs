//! Combines the reports of nodes to the status of the continuous backup, and to findings about the whole cluster.

use std::collections::BTreeMap;

use longhaul_engine::seal::Seal;
use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::{FindingKind, finding};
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

fn url_of(report: &wire::NodeReport) -> Option<&str> {
    Some(&report.backup.as_ref()?.status.as_ref()?.url)
}

/// Returns the URL that most nodes have.
fn usual_url<'a>(reports: impl Iterator<Item = &'a wire::NodeReport>) -> Option<&'a str> {
    let mut counts = BTreeMap::new();
    for url in reports.filter_map(url_of) {
        *counts.entry(url).or_insert(0) += 1;
    }
    counts.into_iter().max_by_key(|it| it.1).map(|it| it.0)
}

/// Returns the status of a cluster with this number of partitions. Nodes with another URL than the usual one do not count.
pub(crate) fn status(reports: &[&wire::NodeReport], partitions: u16) -> wire::BackupStatus {
    let mut all = wire::BackupStatus {
        seal: reports.iter().map(|it| it.seal).max().unwrap_or_default(),
        ..wire::BackupStatus::default()
    };
    let (url, count) = (usual_url(reports.iter().copied()), reports.len());
    let reports = &Vec::from_iter(reports.iter().copied().filter(|it| url_of(it) == url));
    if reports.len() < count {
        "not all nodes have this backup.url; `longhaul cluster health` names them"
            .clone_into(&mut all.error);
    }
    for of_node in reports
        .iter()
        .filter_map(|it| it.backup.as_ref()?.status.as_ref())
    {
        all.url.clone_from(&of_node.url);
        all.restorable_from_ms = all.restorable_from_ms.max(of_node.restorable_from_ms);
        all.read_back_ms = all.read_back_ms.max(of_node.read_back_ms);
        all.stored_bytes = all.stored_bytes.max(of_node.stored_bytes);
        all.held_log_bytes = all.held_log_bytes.max(of_node.held_log_bytes);
        if all.error.is_empty() {
            all.error.clone_from(&of_node.error);
        }
    }
    let uploads = uploads(reports, partitions).unwrap_or_default();
    all.oldest_base_ms = uploads.iter().map(|it| it.base_ms).min().unwrap_or(0);
    let checked = reports.iter().filter_map(|it| it.backup.as_ref()?.checked);
    let newest = checked.min_by_key(|it| it.age_ms.unwrap_or(u64::MAX));
    all.safe_ms = newest.map_or(0, |it| it.safe_ms);
    all
}

/// Returns the findings about the seal, and about a cluster that `expects_backup` and has none.
pub(crate) fn findings(reports: &[&wire::NodeReport], expects_backup: bool) -> Vec<wire::Finding> {
    let (severity, kind, what, advice) = match status(reports, 0).seal() {
        SealState::Superseded => (
            Severity::Critical,
            FindingKind::Superseded,
            "another cluster has taken over, so this one rejects all changes permanently",
            "point clients and workers to the new site; empty the data directories here before this site becomes its standby",
        ),
        SealState::Sealed => (
            Severity::Warning,
            FindingKind::Sealed,
            "the cluster is sealed: it dispatches no work, and rejects all changes",
            "run `longhaul standby promote` at the new site, or `longhaul cluster unseal` here",
        ),
        SealState::Draining => (
            Severity::Warning,
            FindingKind::Sealed,
            "the cluster is being sealed: it dispatches no work",
            "if that command has ended, run `longhaul cluster seal` again, or `longhaul cluster unseal`",
        ),
        SealState::Open if expects_backup && reports.iter().all(|it| has_no_backup(it)) => (
            Severity::Note,
            FindingKind::NoBackup,
            "the cluster has no backup",
            "set backup.url, or run `longhaul backup create DIR` regularly; see \
             https://github.com/longhaul/longhaul/blob/main/docs/operate/backups.md",
        ),
        SealState::Open => return Vec::new(),
    };
    vec![finding(severity, kind, what, advice)]
}

/// Returns a finding for each of these named nodes that has another URL than most. That is normal while the setting is changed node
/// by node, so it is a warning only once the backup is behind.
pub(crate) fn other_urls(reports: &[(&str, &wire::NodeReport)]) -> Vec<wire::Finding> {
    let Some(usual) = usual_url(reports.iter().map(|it| it.1)) else {
        return Vec::new();
    };
    let mut reported = reports.iter().flat_map(|(_, it)| &it.findings);
    let severity = if reported.any(|it| it.kind == "backup-behind") {
        Severity::Warning
    } else {
        Severity::Note
    };
    let differing = reports.iter().filter(|(_, it)| url_of(it) != Some(usual));
    let findings = differing.map(|(node, report)| {
        let (node, usual) = (Phrase::name(node), Phrase::name(usual));
        let what = match url_of(report).map(Phrase::name) {
            Some(url) => phrase!("{node} uploads to {url}, and other nodes to {usual}", node, url, usual),
            None => phrase!("{node} has no backup.url, and other nodes upload to {usual}", node, usual),
        };
        let advice = "give all nodes the same [backup] section, and restart them one by one; until then, the latest \
                      restorable time does not advance";
        finding(severity, FindingKind::BackupUrlDiffers, what, advice)
    });
    findings.collect()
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
                checked: None,
                partitions: led.iter().map(uploaded).collect(),
            }),
            ..wire::NodeReport::default()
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

    /// Returns the report of a node that remembers uploads until 90, and has got this result of the checker.
    fn checked(url: &str, safe_ms: u64, age_ms: Option<u64>) -> wire::NodeReport {
        let mut report = report(90, &[(0, 90, 10)]);
        let backup = report.backup.as_mut().unwrap();
        backup.checked = Some(wire::backup_report::Checked { safe_ms, age_ms });
        url.clone_into(&mut backup.status.as_mut().unwrap().url);
        report
    }

    #[test]
    fn the_newest_check_of_the_usual_url_decides_the_safe_time() {
        for (third, expected) in [
            (checked("a", 20, Some(1)), 20),
            (checked("a", 0, None), 50),
            (checked("b", 80, Some(1)), 50),
        ] {
            let status = status(
                &[
                    &checked("a", 50, Some(5)),
                    &checked("a", 60, Some(9)),
                    &third,
                ],
                1,
            );
            assert_eq!((&*status.url, status.safe_ms), ("a", expected));
        }
    }

    #[test]
    fn nodes_with_another_url_or_none_are_named() {
        let (usual, other, none) = (
            checked("a", 0, None),
            checked("b", 0, None),
            wire::NodeReport::default(),
        );
        let found = other_urls(&[
            ("n1", &usual),
            ("n2", &other),
            ("n3", &usual),
            ("n4", &none),
        ]);
        assert_eq!(
            Vec::from_iter(found.iter().map(|it| &*it.what)),
            [
                "n2 uploads to b, and other nodes to a",
                "n4 has no backup.url, and other nodes upload to a"
            ]
        );
        assert_eq!(other_urls(&[("n1", &none)]), []);
    }
}
