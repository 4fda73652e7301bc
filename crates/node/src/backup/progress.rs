//! The upload of one partition by its leader, and the decisions that follow from it.

use std::time::Duration;

use longhaul_backup::in_bucket::{Millis, Slice};
use longhaul_engine::upload::UploadMark;
use tokio::time::Instant;

/// Size of the uploaded entries after which the progress is noted. The next leader uploads the others again.
const NOTE_BYTES: u64 = 256 << 10;

/// The number of intervals after which it is noted in any case.
const NOTE_INTERVALS: u32 = 6;

/// A log below this size is not worth a new base.
const BASE_AFTER_BYTES: u64 = 64 << 20;

/// The longest pause between two bases that the checker asks for.
const REPAIR_PAUSE_MAX: Duration = Duration::from_secs(60 * 60);

#[derive(Debug, Clone)]
pub(super) struct Progress {
    /// The term of the leadership.
    pub(super) term: u64,
    /// The progress now.
    pub(super) mark: UploadMark,
    /// The progress that the log has, and when it got it.
    pub(super) noted: (UploadMark, Instant),
    /// When the base was last seen in the bucket.
    pub(super) base_checked: Option<Instant>,
    /// When this leader has uploaded its last base, or has begun to lead.
    pub(super) base_uploaded: Instant,
    /// The number of its bases since the checker last had a whole one.
    pub(super) repairs: u32,
    /// Since when its bases have failed, and the last error.
    pub(super) base_failure: Option<(Instant, String)>,
    /// The number of the seal with which the uploaded log ends.
    pub(super) seal: Option<u64>,
}

/// Returns the mark with which uploading begins anew after the entry `applied`, because it cannot go on from `old`.
pub(super) fn new_mark(destination: u64, applied: u64, old: Option<&UploadMark>) -> UploadMark {
    let safe_ms = old.map_or(0, |it| it.safe_ms);
    UploadMark {
        destination,
        since: applied + 1,
        index: applied,
        safe_ms,
        gap_from_ms: safe_ms,
        ..UploadMark::default()
    }
}

impl Progress {
    /// Goes on from a mark in the log.
    pub(super) fn new(term: u64, mark: UploadMark) -> Self {
        Self {
            term,
            noted: (mark.clone(), Instant::now()),
            mark,
            base_checked: None,
            base_uploaded: Instant::now(),
            repairs: 0,
            base_failure: None,
            seal: None,
        }
    }

    /// Records that the segment `name` with this slice is in the bucket.
    pub(super) fn uploaded(&mut self, slice: &Slice, name: &str, seal: Option<u64>) {
        let mark = &mut self.mark;
        if !slice.entries.is_empty() {
            mark.index += slice.entries.len() as u64;
            mark.log_bytes += slice.entries.iter().map(|it| it.len() as u64).sum::<u64>();
            name.clone_into(&mut mark.object);
        }
        if slice.has_base && slice.through > 0 {
            (mark.safe_ms, self.seal) = (slice.through, seal);
        }
    }

    /// Returns whether the progress is to be noted in the log. A note is an entry, too, so one new entry never causes another.
    pub(super) fn needs_note(&self, interval: Duration, is_urgent: bool) -> bool {
        let (noted, at) = &self.noted;
        let is_due = is_urgent
            || at.elapsed() >= interval * NOTE_INTERVALS
            || self.mark.log_bytes >= noted.log_bytes + NOTE_BYTES;
        self.mark.base != noted.base || (self.mark.index > noted.index + 1 && is_due)
    }

    /// Returns whether a new base is due: without one, if replaying the log takes longer than loading one, and so that the log
    /// can be deleted after `keep`.
    pub(super) fn needs_base(&self, now: Millis, keep: Duration) -> bool {
        self.mark.base.is_none_or(|base| {
            let time = Millis(base.time_ms);
            // A base from the future has the time of a wrong clock.
            let age = now.since(time).max(time.since(now));
            age >= keep / 2 || self.mark.log_bytes > base.bytes.max(BASE_AFTER_BYTES)
        })
    }

    /// Returns whether bases have failed for longer than `late`, or the last one should have been replaced long ago.
    pub(super) fn is_base_overdue(&self, now: Millis, keep: Duration, late: Duration) -> bool {
        let age = self.mark.base.map(|it| now.since(Millis(it.time_ms)));
        let is_old = age.is_some_and(|age| age > keep / 2 + late.max(keep / 4));
        match &self.base_failure {
            Some((since, _)) => since.elapsed() > late,
            None => is_old && self.base_uploaded.elapsed() > late,
        }
    }

    /// Returns whether a new base is due because the checker lacked one at `checked_at`. The checker needs time to see the last one, and
    /// the pause doubles in case that none arrives whole.
    pub(super) fn needs_repair(&self, checked_at: Instant, interval: Duration) -> bool {
        let pause = interval
            .saturating_mul(1 << self.repairs.min(16))
            .min(REPAIR_PAUSE_MAX);
        checked_at >= self.base_uploaded + pause
    }

    /// Returns whether an operator's request at `requested` makes a new base due. The clock of the requesting node may be ahead.
    pub(super) fn needs_renewal(&self, requested: Millis, now: Millis) -> bool {
        requested <= now && self.mark.base.is_some_and(|it| it.time_ms < requested.0)
    }

    /// Returns whether the partition is in a gap, which its next base ends.
    pub(super) fn is_in_gap(&self) -> bool {
        self.mark.gap_from_ms > 0 && !self.mark.is_restorable()
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::upload::BaseMark;

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(5);

    #[tokio::test(start_paused = true)]
    async fn a_base_is_overdue_if_it_keeps_failing_or_the_last_one_is_too_old() {
        let mark = UploadMark {
            base: Some(BaseMark {
                index: 1,
                time_ms: 0,
                bytes: 1,
            }),
            ..UploadMark::default()
        };
        let (mut progress, keep) = (Progress::new(1, mark), Duration::from_secs(1_000));
        let overdue = |it: &Progress| {
            [700_000, 800_000].map(|now| it.is_base_overdue(Millis(now), keep, INTERVAL))
        };
        assert_eq!(overdue(&progress), [false; 2], "a new leader needs time");
        tokio::time::advance(INTERVAL * 2).await;
        assert_eq!(overdue(&progress), [false, true]);
        progress.base_failure = Some((Instant::now(), "unreadable".to_owned()));
        tokio::time::advance(INTERVAL * 2).await;
        assert_eq!(overdue(&progress), [true; 2]);
    }

    fn upload(progress: &mut Progress, entries: usize, bytes: usize) {
        let slice = Slice {
            entries: vec![vec![0; bytes].into(); entries],
            ..Slice::default()
        };
        progress.uploaded(&slice, "name", None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_partition_gets_no_further_notes() {
        let mut progress = Progress::new(1, new_mark(1, 10, None));
        upload(&mut progress, 1, 100);
        tokio::time::advance(INTERVAL * 100).await;
        assert!(!progress.needs_note(INTERVAL, true));
        upload(&mut progress, 1, 100);
        assert!(progress.needs_note(INTERVAL, false));

        let mut progress = Progress::new(1, progress.mark);
        upload(&mut progress, 2, 100);
        assert!(!progress.needs_note(INTERVAL, false) && progress.needs_note(INTERVAL, true));
        upload(&mut progress, 1, NOTE_BYTES as usize);
        assert!(progress.needs_note(INTERVAL, false));
    }

    #[test]
    fn a_base_is_due_by_the_size_of_the_log_and_by_its_age() {
        const MIB: u64 = 1 << 20;
        for (base_mib, log_mib, now, is_due) in [
            (1, 64, 100_000, false),
            (1, 65, 100_000, true),
            (500, 500, 129_999, false),
            (500, 501, 100_000, true),
            (1, 0, 130_000, true),
            (1, 0, 70_000, true),
        ] {
            let mut progress = Progress::new(1, new_mark(1, 10, None));
            let keep = Duration::from_secs(60);
            assert!(progress.needs_base(Millis(now), keep));
            progress.mark.log_bytes = log_mib * MIB;
            progress.mark.base = Some(BaseMark {
                index: 10,
                time_ms: 100_000,
                bytes: base_mib * MIB,
            });
            assert_eq!(progress.needs_base(Millis(now), keep), is_due);
        }
    }

    #[test]
    fn repairs_that_do_not_help_get_rarer() {
        for (repairs, seconds) in [(0, 5), (1, 10), (4, 80), (100, 3_600)] {
            let progress = Progress {
                repairs,
                ..Progress::new(1, new_mark(1, 10, None))
            };
            let is_due = |seconds| {
                progress.needs_repair(
                    progress.base_uploaded + Duration::from_secs(seconds),
                    INTERVAL,
                )
            };
            assert_eq!([seconds - 1, seconds].map(is_due), [false, true]);
        }
    }
}
