//! The state of the backup for operators: metrics, findings, and this node's part of the status.

use std::fmt::Display;
use std::sync::atomic::Ordering;
use std::time::Duration;

use longhaul_backup::in_bucket::Millis;
use longhaul_config::ByteCount;
use longhaul_http_types::{Phrase, phrase};
use longhaul_proto::admin::v1::backup_report::{Checked, Uploaded};
use longhaul_proto::admin::v1::{BackupReport, BackupStatus, Finding, Severity};
use metrics::{counter, gauge};

use super::{ContinuousBackup, Shared};
use crate::findings::{FindingKind, finding};

const SAFE: &str = "longhaul_backup_safe_timestamp_seconds";
const BROKEN: &str = "longhaul_backup_broken";
const READ_BACK: &str = "longhaul_backup_read_back_timestamp_seconds";
const INTERVAL: &str = "longhaul_backup_interval_seconds";
const HELD: &str = "longhaul_backup_held_log_bytes";
const HELD_MAX: &str = "longhaul_backup_held_log_max_bytes";
const GAPS: &str = "longhaul_backup_gaps_total";

/// The age of the safe time, in intervals, from which on it is a finding.
const BEHIND_INTERVALS: u32 = 10;

pub(super) fn register(shared: &Shared) {
    gauge!(INTERVAL).set(shared.settings.interval);
    for name in [SAFE, BROKEN, READ_BACK] {
        gauge!(name).set(0);
    }
    counter!(GAPS).increment(0);
    show_held_log(0, shared.settings.log_max.0);
}

pub(super) fn show_held_log(bytes: u64, bytes_max: u64) {
    gauge!(HELD).set(bytes as f64);
    gauge!(HELD_MAX).set(bytes_max as f64);
}

pub(super) fn show_safe_time(shared: &Shared) {
    let safe = safe_time(shared);
    gauge!(SAFE).set(Duration::from_millis(safe.0));
    gauge!(READ_BACK).set(Duration::from_millis(
        shared.exchange.lock().result.read_back,
    ));
    let is_broken = !damage(shared).is_empty() || (safe.0 == 0 && is_behind(shared, safe));
    gauge!(BROKEN).set(u8::from(is_broken));
}

pub(super) fn count_gap(partition: u32, reason: impl Display) {
    counter!(GAPS).increment(1);
    tracing::warn!(
        partition,
        "{reason}; the backup has a gap until the next base"
    );
}

/// Returns the store's error while requests fail, or one has ended the last read-back.
fn failure(shared: &Shared) -> Option<String> {
    let of_read_back = || {
        Some(
            shared
                .checking
                .lock()
                .as_ref()?
                .read_back_error
                .as_ref()?
                .to_string(),
        )
    };
    shared.metered.error().or_else(of_read_back)
}

fn is_behind(shared: &Shared, safe: Millis) -> bool {
    let late = shared.settings.interval * BEHIND_INTERVALS;
    shared.began.elapsed() > late && shared.now().since(safe) > late
}

/// Returns the findings about a bucket that responds, but cannot restore the present.
fn damage(shared: &Shared) -> Vec<Finding> {
    let (url, mut found) = (Phrase::name(&shared.url), Vec::new());
    if let Some(diverged) = shared.diverged.get() {
        let (partition, index) = (
            Phrase::value(diverged.partition),
            Phrase::value(diverged.index),
        );
        found.push(finding(
            Severity::Critical,
            FindingKind::BackupDiverged,
            phrase!("nothing is uploaded, because {url} has another history of this cluster, from entry {index} of partition {partition} on", url, index, partition),
            "a disk was rolled back, or a copy of the cluster runs; restore from the bucket to get that history back, or give all nodes another backup.url to keep this one",
        ));
    }
    found.extend(unreadable_uploads(shared));
    let damage = shared.exchange.lock().result.damage.clone();
    // A location that has never accepted an upload lacks objects too, but the failed requests explain that.
    let was_never_written = safe_time(shared).0 == 0 && failure(shared).is_some();
    if !damage.is_empty() && !was_never_written {
        let damage = Phrase::quote(damage);
        found.push(finding(
            Severity::Warning,
            FindingKind::BackupDamaged,
            phrase!("the backup in {url} is damaged: {damage}", url, damage),
            "the nodes upload new bases automatically; find out what deletes or changes objects, such as a lifecycle rule",
        ));
    }
    found
}

/// Returns the finding about the nodes whose uploads the checker on this node cannot read. Either side may have the wrong location.
fn unreadable_uploads(shared: &Shared) -> Option<Finding> {
    let (checking, age_max) = (
        shared.checking.lock(),
        shared.settings.interval * BEHIND_INTERVALS,
    );
    let unseen = checking
        .as_ref()?
        .unseen
        .iter()
        .filter(|(_, (_, at))| at.elapsed() < age_max);
    let (nodes, damage): (Vec<_>, Vec<_>) =
        unseen.map(|(node, (damage, _))| (node, damage)).unzip();
    let (nodes, damage) = (Phrase::names(nodes, ", "), Phrase::quote(damage.first()?));
    let (reader, url) = (Phrase::name(&shared.node_name), Phrase::name(&shared.url));
    Some(finding(
        Severity::Warning,
        FindingKind::BackupNotShared,
        phrase!(
            "{reader} cannot read the uploads of {nodes} at {url}: {damage}",
            reader,
            nodes,
            url,
            damage
        ),
        "make sure that these nodes use the same storage location: compare their mounts, backup.options and \
         credentials; the one that reads may be the wrong one",
    ))
}

/// Returns the note about the last gap that new bases have ended, until that expires.
fn past_gap(shared: &Shared) -> Option<Finding> {
    let [from, to] = shared.stored.lock().as_ref()?.last_gap?.map(Phrase::value);
    Some(finding(
        Severity::Note,
        FindingKind::BackupHadGap,
        phrase!(
            "the times between {from} and {to} cannot be restored",
            from,
            to
        ),
        "later times are not affected; `longhaul backup list` shows all gaps, and the logs of the nodes have their causes",
    ))
}

/// Returns the finding about the first partition that this node leads and whose base is overdue.
fn overdue_base(shared: &Shared) -> Option<Finding> {
    let (now, late) = (shared.now(), shared.settings.interval * BEHIND_INTERVALS);
    let all = shared.progress.lock();
    let (id, progress) = all
        .iter()
        .find(|(_, it)| it.is_base_overdue(now, shared.settings.keep, late))?;
    let error = progress.base_failure.as_ref();
    Some(finding(
        Severity::Warning,
        FindingKind::BackupBaseOverdue,
        phrase!(
            "a new base of partition {id} is overdue{error}",
            id = id.0,
            error = error.map(|(_, error)| Phrase::from(": ") + Phrase::quote(error)),
        ),
        "fix any damaged replica or other backup problem first; if there is none, raise cluster.snapshot_rate",
    ))
}

/// Returns the safe time, or zero.
fn safe_time(shared: &Shared) -> Millis {
    shared.exchange.lock().safe_time()
}

impl ContinuousBackup {
    /// Returns what this node knows.
    #[must_use]
    pub fn report(&self) -> BackupReport {
        let shared = &*self.0;
        let stored = shared.stored.lock().unwrap_or_default();
        let error = failure(shared).or_else(|| Some(damage(shared).into_iter().next()?.what));
        let (checked, read_back_ms) = {
            let exchange = shared.exchange.lock();
            let age_ms = exchange
                .received_at
                .map(|it| it.elapsed().as_millis() as u64);
            (
                Some(Checked {
                    safe_ms: exchange.safe_time().0,
                    age_ms,
                }),
                exchange.result.read_back,
            )
        };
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
            checked,
            status: Some(BackupStatus {
                url: shared.url.clone(),
                restorable_from_ms: stored.from.0,
                stored_bytes: stored.bytes,
                held_log_bytes: shared.held_bytes.load(Ordering::Relaxed),
                error: error.unwrap_or_default(),
                read_back_ms,
                ..BackupStatus::default()
            }),
        }
    }

    /// Returns the problems of the backup on this node.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        let shared = &*self.0;
        let (url, mut found) = (Phrase::name(&shared.url), damage(shared));
        found.extend(past_gap(shared));
        found.extend(overdue_base(shared));
        if let Some(error) = shared.forbidden_deletion.lock().as_ref().map(Phrase::quote) {
            found.push(finding(
                Severity::Note,
                FindingKind::BackupNotExpiring,
                phrase!("{url} forbids deleting objects that are older than backup.keep: {error}", url, error),
                "if that is intended, raise backup.keep to the bucket's retention, or let a lifecycle rule delete \
                 them; see https://github.com/longhaul/longhaul/blob/main/docs/operate/buckets.md",
            ));
        }
        let mut warn =
            |kind, what, advice| found.push(finding(Severity::Warning, kind, what, advice));
        if let Some(error) = failure(shared).map(Phrase::quote) {
            warn(
                FindingKind::BackupFailing,
                phrase!("requests to {url} fail: {error}", url, error),
                "check the directory or the object store, backup.credentials and backup.options; the cluster keeps running, and uploads later",
            );
        }
        if shared.owes_promotion.load(Ordering::Relaxed) {
            warn(
                FindingKind::PromotionUnrecorded,
                phrase!(
                    "promoted.json is not in {url} yet, so the old cluster would accept changes if it came back",
                    url
                ),
                "keep the old cluster stopped, and repair the bucket; this node then writes the file",
            );
        }
        let safe = safe_time(shared);
        if is_behind(shared, safe) {
            let failure = shared.exchange.lock().failure.as_ref().map(Phrase::quote);
            let what = match (failure, Millis::unless_zero(safe.0).map(Phrase::value)) {
                (Some(failure), _) => phrase!(
                    "it is unknown what {url} can restore: {failure}",
                    url,
                    failure
                ),
                (None, Some(safe)) => phrase!("changes since {safe} are not in {url}", safe, url),
                (None, None) => phrase!("{url} has no known restorable time yet", url),
            };
            let advice = "fix any other backup problems first; if there are none, wait for the bases, and check the \
                          speed of the store and the network";
            warn(FindingKind::BackupBehind, what, advice);
        }
        let gaps = shared.progress.lock();
        let gaps = gaps.values().filter(|it| it.is_in_gap());
        if let Some(from) = gaps.map(|it| Millis(it.mark.gap_from_ms)).min() {
            let from = Phrase::value(from);
            warn(
                FindingKind::BackupGap,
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
                FindingKind::BackupLogHeld,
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
