//! Reads the newest segments of a backup, to find its safe time and where the log of each partition ends.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use longhaul_bucket::BucketError;

use super::{Damage, Dated, Millis, SafeTime, Segment, Segments, Source, names};

/// The end of a partition's log, or of a part of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    /// Index of the entry after it.
    pub next: u64,
    /// The name of the segment with its last entry; empty at the beginning of the upload, and after a gap.
    pub object: String,
}

/// The summary of the newest segments.
#[derive(Debug, Clone, Default)]
pub struct Tail {
    /// The safe time, if the log before them is whole.
    pub safe: SafeTime,
    /// By partition.
    pub ends: BTreeMap<u32, LogEnd>,
    /// The time of the newest one.
    pub newest: Option<Millis>,
    /// The time up to which a checker has read the log.
    pub checked: Millis,
    /// The catalogs that they name.
    pub catalogs: BTreeSet<String>,
    /// The damaged ones, which may have had a later safe time.
    pub damage: Vec<Damage>,
}

/// Limits the part of the log whose tail is read.
#[derive(Debug, Clone, Default)]
pub struct TailLimits {
    /// Only segments up to this time count.
    pub until: Option<Millis>,
    /// Of these partitions, only slices before these indexes count.
    pub before: BTreeMap<u32, u64>,
    /// Reading ends after so many segments, even without a safe time.
    pub segments_max: Option<usize>,
}

impl Tail {
    /// Reads segments from the newest one back to the safe time.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn read(source: &Source, limits: TailLimits) -> Result<Self, BucketError> {
        let mut tail = Self {
            safe: SafeTime::new(source.description.partitions),
            ..Self::default()
        };
        let until = limits.until.unwrap_or(Millis::MAX);
        let (last_minute, mut left) = (
            names::minute(until),
            limits.segments_max.unwrap_or(usize::MAX),
        );
        let newest_first = |mut folders: Vec<String>| {
            folders.retain(|it| *it <= last_minute);
            folders.into_iter().rev()
        };
        for day in newest_first(source.folders_in(names::LOG).await?) {
            for hour in newest_first(source.folders_in(&day).await?) {
                let mut listed = source.segments_in(&hour).await?;
                listed.retain(|it| it.time <= until);
                let mut segments = Segments::of(source, listed.into_iter().rev());
                while let Some((dated, segment)) = segments.read().await? {
                    let safe = tail.safe.get();
                    if left == 0 || names::time_of_segment(&dated.name) <= safe {
                        return Ok(tail);
                    }
                    left -= 1;
                    match segment {
                        Ok(mut segment) => {
                            segment.slices.retain(|it| {
                                limits
                                    .before
                                    .get(&it.partition)
                                    .is_none_or(|before| it.first < *before)
                            });
                            tail.add(&segment, &dated);
                        }
                        Err(damage) => tail
                            .damage
                            .extend((Some(dated.time) > safe).then_some(damage)),
                    }
                }
            }
        }
        Ok(tail)
    }

    fn add(&mut self, segment: &Segment, dated: &Dated) {
        self.safe.add(segment, dated.time);
        self.newest = self.newest.max(Some(dated.time));
        self.checked = self.checked.max(checked_until(segment, dated.time));
        self.catalogs.insert(segment.catalog.clone());
        for slice in &segment.slices {
            let object = if slice.entries.is_empty() {
                &slice.previous
            } else {
                &dated.name
            };
            let end = LogEnd {
                next: slice.first + slice.entries.len() as u64,
                object: object.clone(),
            };
            let known = self.ends.entry(slice.partition).or_default();
            if end > *known {
                *known = end;
            }
        }
    }

    /// Adds a segment that has appeared since. Its new entries refute a safe time after its own, which came from a clock that was ahead.
    pub(super) fn append(&mut self, segment: &Segment, dated: &Dated) {
        let mut bounds = Vec::new();
        for slice in &segment.slices {
            let (partition, next) = (slice.partition, slice.first + slice.entries.len() as u64);
            match self.ends.get(&partition).map(|known| next.cmp(&known.next)) {
                Some(Ordering::Greater) => bounds.push((partition, dated.time)),
                // It may be one of the refuted slices.
                Some(Ordering::Less) => bounds.extend(Some(partition).zip(self.safe.of(partition))),
                Some(Ordering::Equal) | None => {}
            }
        }
        self.add(segment, dated);
        for (partition, time) in bounds {
            self.safe.lower(partition, time);
        }
    }
}

/// Returns the time up to which a checker had read the log when this segment of this `time` was written. The log of a cluster without a
/// checker is taken as it is, until it is read back.
#[must_use]
pub fn checked_until(segment: &Segment, time: Millis) -> Millis {
    segment.checked.map_or(time, Millis).min(time)
}
