//! Replays a backup from its bases up to one time.

use std::time::Duration;

use longhaul_backup::in_bucket::{Damage, Millis, ReadError, Timeline};

use super::{Replay, ReplayError};

/// The steps in which a replay goes beyond its time, and their greatest number.
const STEP: Duration = Duration::from_millis(100);
const STEPS: u32 = 600;

impl Replay {
    /// Replays up to `at`, or else up to the safe time, into an empty cut. Returns the time of the result.
    ///
    /// # Errors
    /// [`ReplayError`].
    pub async fn restore(&mut self, at: Option<Millis>) -> Result<Millis, ReplayError> {
        let (mut timeline, damaged_bases) = self.source.timeline().await?;
        let (safe, damaged_segments) = self.source.safe_time().await?;
        self.passed = damaged_bases;
        let failed = |reason: String, timeline: &Timeline, before: Option<Millis>| {
            let newest = before.and_then(|it| timeline.newest_until(it));
            Err(ReplayError::Unreachable { reason, newest })
        };
        if let Some(damage) = damaged_segments
            .first()
            .filter(|_| at.is_none() || at > safe)
        {
            return failed(damage.to_string(), &timeline, safe);
        }
        let Some(safe) = safe else {
            let advice = "the backup has no restorable time yet; `longhaul cluster health` says what it waits for";
            return Err(ReadError::Unusable(advice.to_owned()).into());
        };
        let is_single = self.source.origin().1.is_some();
        let time = match at.unwrap_or(safe) {
            time if is_single => time.min(safe),
            time if time > safe => {
                return failed(
                    format!("{time} is not in the bucket"),
                    &timeline,
                    Some(safe),
                );
            }
            time => time,
        };
        loop {
            let Some(bases) = timeline.bases_for(time) else {
                let reason = why_not(time, &timeline, safe, self.passed.last());
                return failed(reason, &timeline, Some(time));
            };
            let bases = Vec::from_iter(bases.into_iter().cloned());
            let Some((folder, damage)) = self.load_only(&bases).await? else {
                break;
            };
            timeline.remove(&folder);
            self.passed.push(damage);
        }
        if is_single {
            return self.check(time);
        }
        match self.reach(time).await {
            Err(ReplayError::Unreachable { reason, newest }) => {
                // Without a slice of its own, a partition has nothing after its base.
                let bases = timeline.bases_for(time).into_iter().flatten();
                let before = bases.map(|it| Millis(it.1.time.saturating_sub(1))).max();
                failed(reason, &timeline, newest.max(before))
            }
            reached => reached,
        }
    }

    /// Loads these bases, and removes the partitions of an earlier attempt.
    async fn load_only(
        &mut self,
        bases: &[(String, longhaul_backup::in_bucket::Base)],
    ) -> Result<Option<(String, Damage)>, ReplayError> {
        for id in std::mem::take(&mut self.lanes).into_keys() {
            self.cut.replace(id)?;
        }
        self.from = Millis::MAX;
        self.load(bases).await
    }

    /// Replays up to `time`. Goes a little further if a base has the effect of a later entry, because clocks differ. Returns the
    /// time of the result.
    ///
    /// # Errors
    /// [`ReplayError`].
    pub async fn reach(&mut self, time: Millis) -> Result<Millis, ReplayError> {
        let mut reached = time;
        for step in 1..=STEPS {
            let is_there = self.advance(reached, self.unread().await?).await?;
            if !is_there && reached == time {
                let missing = format!("the log up to {time} is incomplete");
                return Err(ReplayError::Unreachable {
                    reason: self.passed.last().map_or(missing, Damage::to_string),
                    newest: Millis::unless_zero(self.through().0),
                });
            }
            if !self.cut.rules.checks_result || self.cut.inconsistency()?.is_none() {
                return Ok(reached);
            }
            if !is_there && self.cut.oldest_waiting().is_none() {
                break;
            }
            reached = time + STEP * step;
        }
        self.check(reached)
    }

    fn check(&mut self, time: Millis) -> Result<Millis, ReplayError> {
        match self.cut.inconsistency()? {
            None => Ok(time),
            Some(found) => Err(ReadError::Unusable(format!(
                "the partitions do not fit together at {time}: {found}; choose another time with --at"
            ))
            .into()),
        }
    }
}

/// Returns why there are no bases for `time`.
fn why_not(time: Millis, timeline: &Timeline, safe: Millis, damage: Option<&Damage>) -> String {
    let mut windows = timeline.windows(safe).into_iter();
    match (damage, windows.find(|it| it.from > time)) {
        (Some(damage), _) => damage.to_string(),
        (None, Some(next)) => format!(
            "the bucket has nothing for {time}, but from {} on",
            next.from
        ),
        (None, None) => format!("the bucket has no base for each partition at {time}"),
    }
}
