//! Replays a backup up to its safe time, again and again, as it grows.
//!
//! A segment is read twice: for the safe time, and to be replayed once that has advanced. So nothing piles up while the upload of one
//! node stands still.

use std::collections::BTreeSet;

use longhaul_backup::in_bucket::{Dated, GrowingLog, Millis, ReadError, Segments};

use super::{Replay, ReplayError};

/// Beyond this many segments that wait for the safe time, they are listed again later.
const PENDING_MAX: usize = 20_000;

/// The state of a replay that follows a running cluster.
#[derive(Default)]
pub struct Follow {
    log: Option<GrowingLog>,
    /// The segments that the replay has not read; `None` if they have to be listed.
    pending: Option<BTreeSet<Dated>>,
    reached: Option<Millis>,
    /// Whether entries may wait that have the time of a clock that was ahead.
    ignores_times: bool,
}

impl Follow {
    /// Lets the next step look at all new segments, however much that costs.
    pub fn search_next(&mut self) {
        self.pending = None;
    }

    /// Returns the time of the newest segment.
    #[must_use]
    pub fn last_upload(&self) -> Option<Millis> {
        self.log.as_ref()?.tail.newest
    }

    /// Returns the time that `replay` has reached in a step that has failed, if it has a state of one time.
    #[must_use]
    pub fn reached_so_far(&self, replay: &Replay) -> Option<Millis> {
        replay.common_time().min(self.log.as_ref()?.tail.safe.get())
    }

    /// Replays what is new in the bucket, and returns the time before which `replay` has everything. It is earlier than the last one if
    /// that came from a clock that was ahead. Can be cancelled at any time.
    ///
    /// # Errors
    /// [`ReplayError`]. The step can be repeated.
    pub async fn step(&mut self, replay: &mut Replay, now: Millis) -> Result<Millis, ReplayError> {
        let safe = self.read_safe_time(replay, now).await?;
        if self.reached == Some(safe) && !replay.needs_bases() {
            return Ok(safe);
        }
        let mut pending = self.pending.take();
        self.ignores_times = replay.cut.oldest_waiting().is_some()
            && (self.ignores_times || Some(safe) < self.reached);
        let limit = if self.ignores_times {
            Millis::MAX
        } else {
            safe
        };
        replay.from = replay.from.min(safe);
        replay.passed.clear();
        replay.keeps_together = true;
        let mut has_read = false;
        loop {
            if replay.needs_bases() {
                replay.timeline = replay.source.timeline_after(&replay.timeline).await?;
                if !replay.load_bases(Millis::MAX).await? && (has_read || replay.lacks_partitions())
                {
                    return Err(replay.stuck_before(safe));
                }
            } else if has_read {
                return Err(replay.stuck_before(safe));
            }
            has_read = pending.is_none();
            let mut segments = match pending.take() {
                Some(pending) => {
                    Segments::of(&replay.source, pending.difference(&replay.read).cloned())
                }
                None => replay.unread(safe).await?,
            };
            replay.read_all(limit, &mut segments).await?;
            replay.from = replay.from.min(safe);
            if replay.through() >= safe && !replay.needs_bases() {
                (self.pending, self.reached) =
                    (segments.has_ended().then(BTreeSet::new), Some(safe));
                return Ok(safe);
            }
        }
    }

    async fn read_safe_time(
        &mut self,
        replay: &Replay,
        now: Millis,
    ) -> Result<Millis, ReplayError> {
        let log = match &mut self.log {
            Some(log) => log,
            None => self
                .log
                .insert(GrowingLog::open(&replay.source, now).await?),
        };
        let mut segments = match self.pending {
            Some(_) => log.list(now).await?,
            None => log.search().await?,
        };
        while let Some((dated, segment)) = segments.read().await? {
            log.take(dated.clone(), segment.as_ref().ok(), now);
            self.pending
                .take_if(|it| it.insert(dated) && it.len() > PENDING_MAX);
        }
        let none = || ReadError::Unusable("the backup has no restorable time yet".to_owned());
        Ok(log.tail.safe.get().ok_or_else(none)?)
    }
}
