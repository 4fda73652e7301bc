//! Replays a backup from its bases up to one time.

use std::time::Duration;

use longhaul_backup::in_bucket::{Millis, ReadError, Segments, Timeline};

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
        let (safe, damaged_segments) = self.source.safe_time().await?;
        self.timeline = self.source.timeline().await?;
        self.passed = self.timeline.unreplaced_damage().cloned().collect();
        let beyond_safe = |reason| {
            let newest = safe.and_then(|it| self.timeline.newest_until(it));
            Err(ReplayError::Unreachable { reason, newest })
        };
        if let Some(damage) = damaged_segments
            .first()
            .filter(|_| at.is_none() || at > safe)
        {
            return beyond_safe(damage.to_string());
        }
        let Some(safe) = safe else {
            let advice = "the backup has no restorable time yet; `longhaul cluster health` says what it waits for";
            return Err(ReadError::Unusable(advice.to_owned()).into());
        };
        let is_single = self.source.origin().1.is_some();
        let time = match at.unwrap_or(safe) {
            time if is_single => time.min(safe),
            time if time > safe => return beyond_safe(format!("{time} is not in the bucket")),
            time => time,
        };
        if !self.load_bases(time).await? {
            let rejection = without_bases(time, &self.timeline, safe);
            // A gap may be recorded as longer than it is, and lost objects may be back. Only the log can tell.
            self.timeline.forget_records(time);
            if !self.load_bases(time).await? {
                return Err(rejection);
            }
        }
        if is_single {
            return self.check(time);
        }
        let mut segments = self.unread(time).await?;
        match self.advance_over_gaps(time, &mut segments).await? {
            None => self.settle(time, &mut segments).await,
            Some(rejection) => Err(rejection),
        }
    }

    /// Advances to `time`, from later bases where a log has a gap. Returns the reason if a partition does not get there.
    async fn advance_over_gaps(
        &mut self,
        time: Millis,
        segments: &mut Segments,
    ) -> Result<Option<ReplayError>, ReplayError> {
        while !self.advance(time, segments).await? {
            let rejection = self.stuck_before(time);
            if !self.load_bases(time).await? {
                return Ok(Some(rejection));
            }
            *segments = self.unread(time).await?;
        }
        Ok(None)
    }

    /// Goes a little beyond `time` if a base has the effect of a later entry, because clocks differ. Returns the time of the result.
    async fn settle(
        &mut self,
        time: Millis,
        segments: &mut Segments,
    ) -> Result<Millis, ReplayError> {
        let (mut reached, mut is_there) = (time, true);
        for _ in 0..STEPS {
            if !self.cut.rules.checks_result || self.cut.inconsistency()?.is_none() {
                return Ok(reached);
            }
            if !is_there && self.cut.oldest_waiting().is_none() && !self.needs_bases() {
                break;
            }
            reached = reached + STEP;
            // That entry may be in a gap, so that only the next base has it.
            is_there = self.advance_over_gaps(reached, segments).await?.is_none();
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

/// Returns the error of a `time` that has no bases.
fn without_bases(time: Millis, timeline: &Timeline, safe: Millis) -> ReplayError {
    let mut windows = timeline.windows(safe).into_iter();
    let reason = match (timeline.damage().last(), windows.find(|it| it.from > time)) {
        (Some(damage), _) => damage.to_string(),
        (None, Some(next)) => format!(
            "the bucket has nothing for {time}, but from {} on",
            next.from
        ),
        (None, None) => format!("the bucket has no base for each partition at {time}"),
    };
    ReplayError::Unreachable {
        reason,
        newest: timeline.newest_until(time),
    }
}
