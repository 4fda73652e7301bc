//! Deletes the objects that no restorable time needs any more. The log is listed one hour at a time, and an hour that is over only once.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use longhaul_bucket::{BucketError, Listed};

use super::{Base, CLOCK_SKEW, Millis, Source, Timeline, names};

/// An hour gets no further segments once the safe time is this much later than its beginning.
const HOUR_ENDS: Duration = Duration::from_secs(70 * 60);

/// Number of objects that are deleted at a time.
const DELETIONS_AT_ONCE: usize = 16;

/// The expiry of one backup, with what it remembers between its runs.
#[derive(Debug, Default)]
pub struct Expiry {
    /// The hours that are over, by their folders, each with its oldest time and its size.
    hours: BTreeMap<String, (Millis, u64)>,
    /// The store's response, if it has forbidden a deletion in the last run.
    pub rejection: Option<BucketError>,
}

/// Decides which objects expire.
struct Kept {
    /// The oldest needed base of each partition, with its folder.
    bases: BTreeMap<u32, (String, Base)>,
    /// The time from which on they need the log.
    log_from: Millis,
    /// Whether one of them is from before a split. Without its earlier gaps, the child would seem restorable from that split on.
    needs_all_gaps: bool,
}

impl Kept {
    /// Returns what the times from `horizon` on need. The newest restorable time stays, however old it is.
    fn of(timeline: &Timeline, safe: Millis, horizon: Millis) -> Self {
        let oldest = timeline.newest_until(horizon.min(safe));
        let bases = oldest
            .and_then(|it| timeline.bases_for(it))
            .unwrap_or_default();
        let began = bases.iter().map(|(_, base)| Millis(base.began)).min();
        let all = || bases.iter().map(|it| &it.1);
        Self {
            needs_all_gaps: all().any(|it| timeline.is_split_after(it.partition, all())),
            log_from: began.unwrap_or_default() - CLOCK_SKEW,
            bases: bases
                .into_iter()
                .map(|it| (it.1.partition, it.clone()))
                .collect(),
        }
    }

    /// Returns the step in which an object below [`names::BASES`] is deleted, if it is. No base is ever offered without its parts, or
    /// without the gap after it.
    fn step_of(&self, name: &str) -> Option<u8> {
        if let Some(gap) = names::of_gap(name) {
            let is_older = gap.since <= self.bases.get(&gap.partition)?.1.index + 1;
            return (is_older && !self.needs_all_gaps).then_some(1);
        }
        let object = names::of_base_object(name)?;
        let (folder, base) = self.bases.get(&object.partition)?;
        let is_older = (object.index, object.time.0) < (base.index, base.time);
        (is_older && folder != object.folder).then_some(u8::from(!object.is_manifest))
    }

    /// Returns when the first of the bases was begun, by the store's clock, so that a node whose clock is behind loses no segment.
    fn first_written(&self, objects: &[Listed]) -> Option<Millis> {
        let written = objects.iter().filter_map(|it| {
            let object = names::of_base_object(&it.name)?;
            (self.bases.get(&object.partition)?.0 == object.folder).then_some(it.written.into())
        });
        written.min()
    }
}

impl Expiry {
    /// Deletes the objects that are needed only for times before `horizon`. Returns the size of the others.
    ///
    /// # Errors
    /// A request has failed, other than a deletion that the store forbids.
    pub async fn run(
        &mut self,
        source: &Source,
        timeline: &Timeline,
        safe: Millis,
        horizon: Millis,
    ) -> Result<u64, BucketError> {
        self.rejection = None;
        let kept = Kept::of(timeline, safe, horizon);
        let mut bases = source.bucket.list(names::BASES).await?;
        let first_written = kept.first_written(&bases);
        for step in [0, 1] {
            self.delete(source, &mut bases, |it| {
                kept.step_of(&it.name) == Some(step)
            })
            .await?;
        }
        let of_log = self
            .expire_log(source, kept.log_from, first_written, safe)
            .await?;

        let mut catalogs = source.bucket.list(names::CATALOGS).await?;
        let old = catalogs
            .iter()
            .filter_map(|it| source.dated_catalog(it))
            .filter(|(_, it)| it.time < kept.log_from);
        let needed = old.map(|(version, _)| version).max().unwrap_or(0);
        let is_replaced = |it: &Listed| {
            source
                .dated_catalog(it)
                .is_some_and(|(version, _)| version < needed)
        };
        self.delete(source, &mut catalogs, is_replaced).await?;
        Ok(size(&bases) + of_log + size(&catalogs))
    }

    /// Returns the size of the segments that stay.
    async fn expire_log(
        &mut self,
        source: &Source,
        from: Millis,
        first_written: Option<Millis>,
        safe: Millis,
    ) -> Result<u64, BucketError> {
        let is_expired = |it: &Listed| {
            let is_old = source.dated_segment(it).is_some_and(|it| it.time < from);
            is_old && Some(it.written.into()) < first_written
        };
        let (mut hours, mut bytes) = (BTreeMap::new(), 0);
        for day in source.folders_in(names::LOG).await? {
            for hour in source.folders_in(&day).await? {
                let known = self.hours.get(&hour).copied();
                let summary =
                    match known.filter(|(oldest, _)| *oldest >= from || self.rejection.is_some()) {
                        Some(known) => known,
                        None => {
                            let mut listed = source.bucket.list(&hour).await?;
                            self.delete(source, &mut listed, is_expired).await?;
                            let times = listed
                                .iter()
                                .filter_map(|it| Some(source.dated_segment(it)?.time));
                            (times.min().unwrap_or(Millis::MAX), size(&listed))
                        }
                    };
                bytes += summary.1;
                if summary.0 + HOUR_ENDS < safe {
                    hours.insert(hour, summary);
                }
            }
        }
        self.hours = hours;
        Ok(bytes)
    }

    /// Deletes the expired objects, and removes them from the list. After a rejection, the run deletes nothing more.
    async fn delete(
        &mut self,
        source: &Source,
        objects: &mut Vec<Listed>,
        is_expired: impl Fn(&Listed) -> bool,
    ) -> Result<(), BucketError> {
        if self.rejection.is_some() {
            return Ok(());
        }
        let mut expired = Vec::from_iter(
            objects
                .iter()
                .filter(|it| is_expired(it))
                .map(|it| (it.written, it.name.clone())),
        );
        // A retention policy releases the oldest first.
        expired.sort();
        let deletions = stream::iter(expired).map(|(_, name)| source.bucket.delete(&name));
        match deletions.buffered(DELETIONS_AT_ONCE).try_collect().await {
            Ok(()) => objects.retain(|it| !is_expired(it)),
            Err(error) if error.is_forbidden => self.rejection = Some(error),
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

fn size(objects: &[Listed]) -> u64 {
    objects.iter().map(|it| it.bytes).sum()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::Relaxed;

    use bytes::Bytes;

    use super::super::Gap;
    use super::super::testing::{Store, at_once, base, seconds};
    use super::*;

    const YEAR: u64 = 365 * 24 * 3_600;

    fn store() -> Store {
        let store = Store::new(2);
        for base in [base(0, 100), base(1, 200), base(0, 1_000), base(1, 2_000)] {
            store.put_base(base);
        }
        let add = |name: String, written| store.put_at(written, &name, Bytes::from("x"));
        add(names::part(&names::base(&base(0, 500)), 1), 500);
        for at in [150, 900, 950, 1_500] {
            add(names::segment(seconds(at), 1, at), at);
            add(names::catalog(at, seconds(at)), at);
        }
        // Of nodes whose clocks were wrong.
        add(names::segment(seconds(YEAR), 2, 1), 160);
        add(names::segment(seconds(5), 2, 2), 1_600);
        store
    }

    fn run(expiry: &mut Expiry, store: &Store, horizon: u64, safe: u64) -> u64 {
        let timeline = at_once(store.source.timeline());
        at_once(expiry.run(&store.source, &timeline, seconds(safe), seconds(horizon)))
    }

    /// Returns what is deleted, in order of the names, each with its kind and the second at which it was written.
    fn deleted(store: &Store, horizon: u64, safe: u64) -> Vec<String> {
        let before = at_once(store.source.bucket.list(""));
        let bytes = run(&mut Expiry::default(), store, horizon, safe);
        let mut after = at_once(store.source.bucket.list(""));
        let deleted = before.iter().filter(|it| !after.contains(it));
        let second = |it: &Listed| Millis::from(it.written).0 / 1_000;
        let deleted = Vec::from_iter(deleted.map(|it| format!("{} {}", &it.name[..3], second(it))));
        after.retain(|it| it.name.contains('/'));
        assert_eq!(bytes, size(&after));
        deleted
    }

    fn expiring(horizon: u64, safe: u64) -> Vec<String> {
        deleted(&store(), horizon, safe)
    }

    #[test]
    fn nothing_expires_that_a_time_after_the_horizon_needs() {
        assert_eq!(expiring(150, 9_000), [""; 0]);
        assert_eq!(expiring(1_059, 9_000), [""; 0]);
        assert_eq!(expiring(1_060, 9_000), ["bas 100", "bas 100", "bas 500"]);
        let bases = ["bas 100", "bas 100", "bas 500", "bas 200", "bas 200"];
        let rest = ["cat 150", "log 150", "log 900", "log 160"];
        assert_eq!(expiring(3_000, 9_000), [&bases[..], &rest].concat());
    }

    #[test]
    fn the_newest_restorable_time_stays_however_late_it_is() {
        assert_eq!(expiring(YEAR, 1_060), expiring(1_060, 9_000));
        assert_eq!(expiring(YEAR, 0), [""; 0]);
    }

    #[test]
    fn a_manifest_goes_before_its_parts_and_the_gap_after_it() {
        let kept = Kept::of(
            &at_once(store().source.timeline()),
            seconds(9_000),
            seconds(3_000),
        );
        let gap = |since| {
            names::gap(&Gap {
                partition: 0,
                since,
                from: seconds(since),
            })
        };
        let old = names::base(&base(0, 100));
        let names = [
            names::manifest(&old),
            names::part(&old, 1),
            gap(1_001),
            gap(1_002),
        ];
        assert_eq!(
            names.map(|it| kept.step_of(&it)),
            [Some(0), Some(1), Some(1), None]
        );
    }

    #[test]
    fn the_gap_of_a_child_stays_as_long_as_a_base_from_before_its_split() {
        let store = Store::new(1);
        let after_split = Base {
            children: vec![1],
            ..base(0, 1_000)
        };
        for base in [base(0, 100), base(1, 300), after_split] {
            store.put_base(base);
        }
        let timeline = at_once(store.source.timeline());
        let gap = names::gap(&Gap {
            partition: 1,
            since: 250,
            from: seconds(200),
        });
        let step = |horizon| Kept::of(&timeline, seconds(9_000), seconds(horizon)).step_of(&gap);
        assert_eq!([500, 2_000].map(step), [None, Some(1)]);
    }

    #[test]
    fn a_bucket_may_forbid_deletion() {
        let (store, mut expiry) = (store(), Expiry::default());
        store.objects.is_locked.store(true, Relaxed);
        assert_eq!(deleted(&store, 3_000, 9_000), [""; 0]);
        let all = run(&mut expiry, &store, 3_000, 9_000);
        assert!(expiry.rejection.is_some());
        store.objects.is_locked.store(false, Relaxed);
        assert!(run(&mut expiry, &store, 3_000, 9_000) < all && expiry.rejection.is_none());
    }

    #[test]
    fn no_list_is_longer_than_an_hour_and_a_second_run_lists_only_the_last_hour() {
        let (store, mut expiry, end) = (Store::new(1), Expiry::default(), 48 * 3_600);
        store.put_base(base(0, 1));
        for at in (0..end).step_by(60) {
            store.put_at(at, &names::segment(seconds(at), 1, at), Bytes::from("x"));
        }
        let bytes = run(&mut expiry, &store, 100, end);
        assert_eq!(store.objects.longest_list.load(Relaxed), 60);
        store.objects.lists.store(0, Relaxed);
        assert_eq!(run(&mut expiry, &store, 100, end), bytes);
        // The bases twice, the days, the hours of both days, one hour, and the catalogs.
        assert_eq!(store.objects.lists.load(Relaxed), 7);
    }
}
