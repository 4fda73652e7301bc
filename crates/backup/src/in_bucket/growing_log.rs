//! Follows the log of a running cluster with few requests, and reads each segment once.
//!
//! A list costs as much as a put, and twelve times as much as a get. So normally only the folder of the present minute is listed. All
//! newer folders are searched only if the safe time stands still, because clocks may differ or an upload may have been slow.

use std::collections::BTreeSet;
use std::time::Duration;

use longhaul_bucket::BucketError;

use super::{
    Dated, Millis, Segment, Segments, Selection, Source, Tail, TailLimits, encoding, names,
};

const MINUTE: Duration = Duration::from_secs(60);

/// How long after its time a segment usually is in the bucket, and at the latest.
const USUAL_DELAY: Duration = Duration::from_secs(2);
const DELAY_MAX: Duration = Duration::from_secs(120);

/// While the safe time stands still, the lists between two searches double up to this number.
const SEARCH_EVERY: u32 = 16;

/// A name that is further ahead of all listed ones may come from a wrong clock, which only a list shows.
const TRUSTED_AHEAD: Duration = Duration::from_secs(5 * 60);

/// The log as far as it has been followed.
pub struct GrowingLog {
    source: Source,
    /// The summary of all that was read.
    pub tail: Tail,
    /// The segments since `floor` that were read.
    seen: BTreeSet<Dated>,
    floor: Millis,
    /// This machine's time at the last list, and the safe time before it.
    listed: (Millis, Option<Millis>),
    /// The newest time that a list has shown.
    confirmed: Millis,
    /// The number of lists since the safe time has changed.
    in_vain: u32,
    /// Whether the last list was a search.
    has_searched: bool,
    has_lost: bool,
}

impl GrowingLog {
    /// Begins at the end of the log.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn open(source: &Source, now: Millis) -> Result<Self, BucketError> {
        let tail = Tail::read(source, TailLimits::default()).await?;
        let newest = tail.newest.unwrap_or_default();
        Ok(Self {
            source: source.clone(),
            tail,
            seen: BTreeSet::new(),
            floor: newest.min(now) - DELAY_MAX,
            listed: (now, None),
            confirmed: newest,
            in_vain: 0,
            has_searched: false,
            has_lost: false,
        })
    }

    /// Lists the segments that have not been taken, as far as that is cheap.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn list(&mut self, now: Millis) -> Result<Segments, BucketError> {
        let ((listed_at, safe_before), safe) = (self.listed, self.tail.safe.get());
        self.in_vain = if safe == safe_before {
            self.in_vain + 1
        } else {
            0
        };
        let has_stalled = self.in_vain > 1
            && (self.in_vain.is_power_of_two() || self.in_vain.is_multiple_of(SEARCH_EVERY));
        // If only a search has got on, the clocks differ, so the next minute's folder will be empty, too.
        let needs_search = self.has_searched && self.in_vain == 0;
        let mut found = BTreeSet::new();
        self.has_searched = has_stalled || now.since(listed_at) > DELAY_MAX;
        if !self.has_searched {
            let from = listed_at.min(now) - USUAL_DELAY;
            let times = std::iter::successors(Some(from), |it| Some(*it + MINUTE));
            let minutes = BTreeSet::from_iter(
                times
                    .take_while(|it| *it < now)
                    .chain([now])
                    .map(names::minute),
            );
            for minute in minutes {
                found.extend(self.list_minute(&minute).await?);
            }
            self.has_searched = needs_search && found.is_empty();
        }
        let segments = if self.has_searched {
            self.search().await?
        } else {
            Segments::of(&self.source, found)
        };
        self.listed = (now, safe);
        Ok(segments)
    }

    /// Lists all segments that have not been taken.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn search(&self) -> Result<Segments, BucketError> {
        let selection = Selection {
            from: self.floor,
            until: Millis::MAX,
            except: self.seen.clone(),
        };
        Segments::list(&self.source, selection).await
    }

    /// Returns those of these segments that have not been taken, normally without a request.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn named(&mut self, names: &[String]) -> Result<Segments, BucketError> {
        let mut found = Vec::new();
        for name in names {
            let is_new = self.seen.iter().all(|it| it.name != *name);
            let Some(time) = names::time_of_segment(name).filter(|_| is_new) else {
                continue;
            };
            let mut dated = Dated {
                time,
                name: name.clone(),
                bytes: encoding::OBJECT_BYTES as u64 / 4,
            };
            if time > self.confirmed + TRUSTED_AHEAD {
                let listed = self.list_minute(&names::minute(time)).await?;
                dated = listed
                    .into_iter()
                    .find(|it| it.name == *name)
                    .unwrap_or(dated);
            }
            found.push(dated);
        }
        Ok(Segments::of(&self.source, found))
    }

    async fn list_minute(&mut self, folder: &str) -> Result<BTreeSet<Dated>, BucketError> {
        let mut listed = BTreeSet::from_iter(self.source.segments_in(folder).await?);
        self.confirmed = listed.last().map_or(self.confirmed, |it| it.time);
        let count = self.seen.len();
        self.seen
            .retain(|it| !it.name.starts_with(folder) || listed.remove(it));
        self.has_lost |= self.seen.len() < count;
        listed.retain(|it| it.time >= self.floor);
        Ok(listed)
    }

    /// Takes a segment that was read at `now`; `None` if it is damaged.
    pub fn take(&mut self, dated: Dated, segment: Option<&Segment>, now: Millis) {
        if let Some(segment) = segment {
            self.tail.append(segment, &dated);
        }
        self.seen.insert(dated);
        self.floor = self.tail.newest.unwrap_or_default().min(now) - DELAY_MAX;
        while self.seen.first().is_some_and(|it| it.time < self.floor) {
            self.seen.pop_first();
        }
    }

    /// Returns whether lists have missed a taken segment since the last call.
    pub fn has_lost_segments(&mut self) -> bool {
        std::mem::take(&mut self.has_lost)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::Relaxed;

    use super::super::testing::{Store, at_once, seconds};
    use super::*;

    const BEGIN: u64 = 7_200;

    fn opened() -> (Store, GrowingLog) {
        let store = Store::new(1);
        store.put_segment(BEGIN, BEGIN, 1);
        let mut log = at_once(GrowingLog::open(&store.source, seconds(BEGIN)));
        poll(&mut log, BEGIN);
        store.objects.lists.store(0, Relaxed);
        (store, log)
    }

    /// Returns the number of segments that it has read.
    fn poll(log: &mut GrowingLog, now: u64) -> usize {
        let mut segments = at_once(log.list(seconds(now)));
        let read = std::iter::from_fn(|| at_once(segments.read()));
        read.fold(0, |count, (dated, segment)| {
            log.take(dated, segment.as_ref().ok(), seconds(now));
            count + 1
        })
    }

    #[test]
    fn each_segment_is_read_once_with_about_one_list() {
        let (store, mut log) = opened();
        for at in (1..=120).map(|it| BEGIN + 5 * it) {
            store.put_segment(at, at, 1);
            assert_eq!(
                (poll(&mut log, at + 1), log.tail.safe.get()),
                (1, Some(seconds(at)))
            );
        }
        assert_eq!(store.objects.lists.load(Relaxed), 140);
        assert!(!log.has_lost_segments() && log.seen.len() < 30);
    }

    #[test]
    fn a_cluster_is_followed_whatever_the_own_clock_shows() {
        for ahead in [-3_600, -90, 90, 3_600] {
            let (store, mut log) = opened();
            for at in (1..=60).map(|it| BEGIN + 5 * it) {
                store.put_segment(at, at, 1);
                poll(&mut log, at.saturating_add_signed(ahead));
                assert!(
                    log.tail.safe.get() >= Some(seconds(at - 10)),
                    "{ahead} at {at}"
                );
            }
        }
    }

    #[test]
    fn new_entries_refute_the_safe_time_of_a_clock_that_was_ahead() {
        let (store, _) = opened();
        store.put_segment(BEGIN + 5, BEGIN + 600, 2);
        let mut log = at_once(GrowingLog::open(&store.source, seconds(BEGIN + 5)));
        for (at, next, safe) in [(10, 2, 600), (15, 3, 15)] {
            store.put_segment(BEGIN + at, BEGIN + at, next);
            poll(&mut log, BEGIN + at);
            assert_eq!(log.tail.safe.get(), Some(seconds(BEGIN + safe)));
        }
        for _ in 0..SEARCH_EVERY {
            poll(&mut log, BEGIN + 20);
        }
        assert_eq!(log.tail.safe.get(), Some(seconds(BEGIN + 15)));
    }

    #[test]
    fn a_named_segment_is_listed_only_if_its_time_is_doubtful() {
        let (store, mut log) = opened();
        for (named, lists) in [(BEGIN + 5, 0), (BEGIN + 86_400, 1)] {
            let name = store.put_segment(BEGIN + 5, named, 1);
            let (dated, _) = at_once(at_once(log.named(&[name])).read()).expect("it is new");
            assert_eq!(
                (dated.time, store.objects.lists.load(Relaxed)),
                (seconds(BEGIN + 5), lists)
            );
        }
    }

    #[test]
    fn the_loss_of_a_recent_segment_is_noticed_once() {
        let (store, mut log) = opened();
        at_once(
            store
                .source
                .bucket
                .delete(&names::segment(seconds(BEGIN), 1, BEGIN)),
        );
        for expected in [true, false] {
            poll(&mut log, BEGIN + 5);
            assert_eq!(log.has_lost_segments(), expected);
        }
    }
}
