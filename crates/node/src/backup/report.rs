//! The state of the backup for operators: metrics, findings, and this node's part of the status.

use std::sync::atomic::Ordering;
use std::time::Duration;

use longhaul_backup::in_bucket::Millis;
use longhaul_config::ByteCount;
use longhaul_http_types::{Phrase, phrase};
use longhaul_proto::admin::v1::backup_report::Uploaded;
use longhaul_proto::admin::v1::{BackupReport, BackupStatus, Finding, Severity};
use longhaul_types::{Feature, NeedsUpgrade, PartitionId};
use metrics::{counter, gauge};

use super::{ContinuousBackup, Shared};
use crate::findings::finding;

const SAFE: &str = "longhaul_backup_safe_timestamp_seconds";
const INTERVAL: &str = "longhaul_backup_interval_seconds";
const HELD: &str = "longhaul_backup_held_log_bytes";
const HELD_MAX: &str = "longhaul_backup_held_log_max_bytes";
const GAPS: &str = "longhaul_backup_gaps_total";

/// The age of the safe time, in intervals, from which on it is a finding.
const BEHIND_INTERVALS: u32 = 10;

pub(super) fn register(shared: &Shared) {
    gauge!(INTERVAL).set(shared.settings.interval);
    gauge!(SAFE).set(0);
    counter!(GAPS).increment(0);
    show_held_log(0, shared.settings.log_max.0);
}

pub(super) fn show_held_log(bytes: u64, bytes_max: u64) {
    gauge!(HELD).set(bytes as f64);
    gauge!(HELD_MAX).set(bytes_max as f64);
}

pub(super) fn show_safe_time(shared: &Shared) {
    gauge!(SAFE).set(Duration::from_millis(safe_time(shared).0));
}

pub(super) fn count_gap(partition: PartitionId) {
    counter!(GAPS).increment(1);
    tracing::warn!(%partition, "log entries were purged before they were in the bucket; the backup has a gap until the next base");
}

/// Returns the lowest safe time of the partitions that this node leads; zero if one has none yet.
fn safe_time(shared: &Shared) -> Millis {
    let lowest = shared
        .progress
        .lock()
        .values()
        .map(|it| it.mark.safe_ms)
        .min();
    lowest.map_or_else(|| shared.now(), Millis)
}

impl ContinuousBackup {
    /// Returns what this node knows, without the safe time of the whole cluster.
    #[must_use]
    pub fn report(&self) -> BackupReport {
        let shared = &*self.0;
        let (from, stored_bytes) = shared.stored.lock().unwrap_or_default();
        let progress = shared.progress.lock();
        let partitions = progress.iter().map(|(id, progress)| {
            let uploaded = Uploaded {
                safe_ms: progress.mark.safe_ms,
                base_ms: progress.mark.base.map_or(0, |it| it.time_ms),
                seal: progress.seal,
            };
            (id.0.into(), uploaded)
        });
        BackupReport {
            partitions: partitions.collect(),
            status: Some(BackupStatus {
                url: shared.url.clone(),
                restorable_from_ms: from.0,
                stored_bytes,
                held_log_bytes: shared.held_bytes.load(Ordering::Relaxed),
                error: shared.metered.error().unwrap_or_default(),
                ..BackupStatus::default()
            }),
        }
    }

    /// Returns the problems of the backup on this node.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        let shared = &*self.0;
        let Some(began) = *shared.began.lock() else {
            let what = Phrase::value(NeedsUpgrade(Feature::ContinuousBackup));
            let advice = "keep taking single backups until then";
            return vec![finding(
                Severity::Note,
                "backup-waits-for-upgrade",
                what,
                advice,
            )];
        };
        let (url, mut found) = (Phrase::name(&shared.url), Vec::new());
        let mut warn =
            |kind, what, advice| found.push(finding(Severity::Warning, kind, what, advice));
        if let Some(error) = shared.metered.error().map(Phrase::quote) {
            warn(
                "backup-failing",
                phrase!("requests to {url} fail: {error}", url, error),
                "check the store, backup.credentials and backup.options; the cluster goes on, and uploads later",
            );
        }
        if shared.owes_promotion.load(Ordering::Relaxed) {
            warn(
                "promotion-unrecorded",
                phrase!(
                    "promoted.json is not in {url} yet, so the old cluster would accept changes if it came back",
                    url
                ),
                "keep the old cluster stopped, and repair the bucket; this node then writes the file",
            );
        }
        let (safe, late) = (
            safe_time(shared),
            shared.settings.interval * BEHIND_INTERVALS,
        );
        if began.elapsed() > late && shared.now().since(safe) > late {
            let what = match Millis::unless_zero(safe.0).map(Phrase::value) {
                Some(safe) => phrase!("changes since {safe} are not in {url}", safe, url),
                None => phrase!("{url} has no restorable time yet", url),
            };
            let advice = "wait until the bases are uploaded; if requests fail or are slow, check the store and the network";
            warn("backup-behind", what, advice);
        }
        let gaps = shared.progress.lock();
        let gaps = gaps.values().filter(|it| it.is_in_gap());
        if let Some(from) = gaps.map(|it| Millis(it.mark.gap_from_ms)).min() {
            let from = Phrase::value(from);
            warn(
                "backup-gap",
                phrase!(
                    "the backup has a gap: times after {from} cannot be restored",
                    from
                ),
                "a new base ends it when the bucket works; raise backup.log_max to outlast longer failures",
            );
        }
        let [held, max] =
            [&shared.held_bytes, &shared.held_bytes_max].map(|it| it.load(Ordering::Relaxed));
        if held > max / 2 {
            let max = Phrase::value(ByteCount::mib(max >> 20));
            warn(
                "backup-log-held",
                phrase!(
                    "the log that waits for the bucket takes more than half of its {max}",
                    max
                ),
                "repair the bucket, or raise backup.log_max and the free disk space; otherwise the backup gets a gap",
            );
        }
        found
    }
}
