//! Follows the logs of partitions backwards, from each slice to the segment that it names. Segments without entries are not read.

use std::collections::BTreeMap;

use longhaul_backup::in_bucket::{
    CLOCK_SKEW, Damage, Gap, LogEnd, Millis, ReadError, Segment, Source, Tail, TailLimits,
    checked_until, names,
};

use super::Flaw;

/// The entries of a partition that are still to be found.
struct Wanted {
    partition: u32,
    first: u64,
    /// Index of the entry after them.
    next: u64,
    /// The time of the segment with that entry, once one was read.
    seen_at: Millis,
}

/// The parts of logs that are to be read.
pub(super) struct Chain<'a> {
    source: &'a Source,
    /// By the name of the segment with their last entry. The name is empty before a gap that the uploader knew of.
    wanted: BTreeMap<String, Vec<Wanted>>,
    /// Set if reading ends where an earlier check has got to.
    checked: Option<Millis>,
}

impl<'a> Chain<'a> {
    pub(super) fn new(source: &'a Source) -> Self {
        Self {
            source,
            wanted: BTreeMap::new(),
            checked: None,
        }
    }

    /// Leaves out the segments that were checked: those before `time`, or before a time that one on the way names.
    pub(super) fn until_checked(self, time: Millis) -> Self {
        Self {
            checked: Some(time),
            ..self
        }
    }

    /// Adds the entries of a partition from `first` up to `end`, if there are any.
    pub(super) fn add(&mut self, partition: u32, end: LogEnd, first: u64) {
        self.want(
            end.object,
            Wanted {
                partition,
                first,
                next: end.next,
                seen_at: Millis::MAX,
            },
        );
    }

    fn want(&mut self, object: String, wanted: Wanted) {
        if wanted.first < wanted.next {
            self.wanted.entry(object).or_default().push(wanted);
        }
    }

    /// Reads the segments, newest first and each once for all partitions. Reports each gap, and goes on before it.
    pub(super) async fn follow(mut self, mut on_flaw: impl FnMut(Flaw)) -> Result<(), ReadError> {
        while let Some((name, all)) = self.wanted.pop_last() {
            let Some(time) = names::time_of_segment(&name) else {
                self.pass_gap(all, None, &mut on_flaw).await?;
                continue;
            };
            if Some(time + CLOCK_SKEW) < self.checked {
                continue;
            }
            let segment: Segment = match self.source.try_message(&name).await? {
                Ok(segment) => segment,
                Err(damage) => {
                    self.pass_gap(all, Some((name, damage)), &mut on_flaw)
                        .await?;
                    continue;
                }
            };
            self.checked = self.checked.map(|it| it.max(checked_until(&segment, time)));
            for wanted in all {
                let mut slices = segment.slices.iter();
                let slice =
                    slices.find(|it| it.partition == wanted.partition && it.first < wanted.next);
                let slice = slice.ok_or_else(|| self.source.damage(&name, "it lacks entries"))?;
                self.want(
                    slice.previous.clone(),
                    Wanted {
                        next: slice.first,
                        seen_at: time,
                        ..wanted
                    },
                );
            }
        }
        Ok(())
    }

    /// Finds out where the logs end before the entries that cannot be read. Another leader may have uploaded these, too.
    async fn pass_gap(
        &mut self,
        all: Vec<Wanted>,
        cause: Option<(String, Damage)>,
        on_flaw: &mut impl FnMut(Flaw),
    ) -> Result<(), ReadError> {
        let lost_at = cause
            .as_ref()
            .and_then(|(name, _)| names::time_of_segment(name));
        let limits = TailLimits {
            until: lost_at.or(all.iter().map(|it| it.seen_at).max()),
            before: all.iter().map(|it| (it.partition, it.next)).collect(),
            segments_max: None,
        };
        let mut before = Tail::read(self.source, limits).await?;
        for wanted in all {
            let Wanted {
                partition, next, ..
            } = wanted;
            let end = before.ends.remove(&partition).unwrap_or_default();
            let from = before.safe.of(partition).max(before.safe.get());
            // Without an earlier time or a lost object, the upload has begun here. For a child that is a gap, too, because a restore
            // would otherwise expect its log from the split on.
            let is_child = partition >= self.source.description.partitions;
            if end.next < next && (from.is_some() || cause.is_some() || is_child) {
                let gap = Gap {
                    partition,
                    since: next,
                    from: from.unwrap_or(Millis(1)),
                };
                on_flaw(Flaw::Gap(gap, cause.clone()));
            }
            self.want(
                end.object,
                Wanted {
                    next: end.next.min(next),
                    ..wanted
                },
            );
        }
        Ok(())
    }
}
