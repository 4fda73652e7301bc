//! Decides when the open entry is proposed.
//!
//! An entry that is proposed late misses a sync that it could have had. But each entry costs CPU time, however few commands it
//! has. So a command gets an entry at once unless the partition is busy, and a busy partition proposes a few entries for each
//! sync.
//!
//! On a node whose cores are busy, commands wait in sockets and in other tasks, where the partition cannot count them. So while
//! commands arrive together, the proposer first lets these tasks run. Unlike a timer, that takes no time if there are none.

use std::time::Duration;

use tokio::time::Instant;

/// A partition is busy if it has more unapplied commands than this.
const QUIET_COMMANDS_MAX: usize = 16;

/// Number of entries that even a busy partition may have in flight: one that is being synced, and one for the next sync.
const BUSY_ENTRIES: usize = 2;

/// Number of entries that a busy partition proposes during one slow sync.
const ENTRIES_PER_SYNC: u32 = 4;

/// Number of commands that one orchestration puts into an entry: a result and its early turn.
const LONE_COMMANDS_MAX: usize = 2;

/// Number of entries before which the proposer yields, after one with more commands than that.
const YIELDING_ENTRIES: u32 = 4;

/// How often it yields before an entry: for sockets to be polled, for connections to read their calls, and for these to run.
const YIELDS: u32 = 3;

/// The resolution of timers.
const TICK: Duration = Duration::from_millis(1);

/// Maximum time for which an entry waits for the responses to its early turns. Its callers wait, too.
const HOLD_MAX: Duration = Duration::from_millis(20);

/// After holds that have timed out, at most two to the power of this many entries are proposed without one.
const MISSES_MAX: u32 = 8;

/// The entries and commands of a partition that are not applied yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    /// Number of entries in flight.
    pub(super) entries: usize,
    /// Number of commands, including those of the open entry.
    pub(super) commands: usize,
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Pace {
    proposed_at: Instant,
    /// Time from the proposal of the last entry that was applied until then.
    commit_time: Duration,
    /// Number of holds in a row that have timed out.
    misses: u32,
    /// Number of further entries that are not held.
    skips: u32,
    /// Whether the last entry that has ended was not applied.
    has_failed: bool,
    /// Number of further entries before which the proposer yields.
    yielding_entries: u32,
}

impl Pace {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            proposed_at: now,
            commit_time: Duration::ZERO,
            misses: 0,
            skips: 0,
            has_failed: false,
            yielding_entries: 0,
        }
    }

    /// Returns from when a further entry may be proposed; `None` if one of those in flight has to end first.
    pub(super) fn next_entry(&self, load: Load, sync_time: Duration) -> Option<Instant> {
        if load.entries < BUSY_ENTRIES || load.commands <= QUIET_COMMANDS_MAX {
            return Some(self.proposed_at);
        }
        let gap = sync_time / ENTRIES_PER_SYNC;
        (gap >= TICK / 2).then(|| self.proposed_at + gap)
    }

    /// Returns how often other tasks may run and add commands before an entry that is due is proposed.
    pub(super) fn yields(&self) -> u32 {
        if self.yielding_entries > 0 { YIELDS } else { 0 }
    }

    /// Returns whether early turns are worth their cost. In a busy partition, they cost more CPU time than they save. While entries
    /// fail, as during a transfer of leadership, every repeated call would offer a turn in vain.
    pub(super) fn wants_early_turns(&self, load: Load) -> bool {
        load.commands < QUIET_COMMANDS_MAX && !self.has_failed
    }

    /// Returns until when a new entry waits for the responses to its early turns; `None` if workers have been too slow for that.
    ///
    /// A response that takes longer than two commits is committed no later if the entry does not wait for it.
    pub(super) fn hold(&mut self, now: Instant) -> Option<Instant> {
        let is_skipped = self.skips > 0;
        self.skips = self.skips.saturating_sub(1);
        (!is_skipped).then(|| now + (2 * self.commit_time).clamp(TICK, HOLD_MAX))
    }

    /// Records that another command has arrived during a hold.
    pub(super) fn hold_succeeded(&mut self) {
        self.misses = 0;
    }

    /// Records that no other command has arrived during a hold.
    pub(super) fn hold_timed_out(&mut self) {
        self.skips = (1 << self.misses) - 1;
        self.misses = (self.misses + 1).min(MISSES_MAX);
    }

    pub(super) fn proposed(&mut self, now: Instant, commands: usize) {
        self.proposed_at = now;
        self.yielding_entries = if commands > LONE_COMMANDS_MAX {
            YIELDING_ENTRIES
        } else {
            self.yielding_entries.saturating_sub(1)
        };
    }

    pub(super) fn committed(&mut self, after: Duration) {
        self.commit_time = after;
        self.has_failed = false;
    }

    pub(super) fn failed(&mut self) {
        self.has_failed = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_partition_proposes_further_entries_only_during_slow_syncs() {
        let now = Instant::now();
        let next = |entries, commands, sync_micros| {
            let next = Pace::new(now).next_entry(
                Load { entries, commands },
                Duration::from_micros(sync_micros),
            );
            next.map(|at| (at - now).as_micros())
        };
        assert_eq!(next(1, 500, 100), Some(0));
        assert_eq!(next(15, 16, 100), Some(0));
        assert_eq!(next(2, 17, 100), None);
        assert_eq!(next(2, 17, 8_000), Some(2_000));
    }

    #[test]
    fn turns_are_early_only_while_the_partition_is_quiet_and_its_entries_are_applied() {
        let mut pace = Pace::new(Instant::now());
        let load = |commands| Load {
            entries: 1,
            commands,
        };
        assert!(pace.wants_early_turns(load(15)) && !pace.wants_early_turns(load(16)));
        pace.failed();
        assert!(!pace.wants_early_turns(load(1)));
        pace.committed(TICK);
        assert!(pace.wants_early_turns(load(1)));
    }

    #[test]
    fn the_proposer_yields_only_while_commands_arrive_together() {
        let now = Instant::now();
        let mut pace = Pace::new(now);
        let yields = [1, 2, 3, 1, 2, 2, 2].map(|commands| {
            pace.proposed(now, commands);
            pace.yields()
        });
        assert_eq!(yields, [0, 0, 3, 3, 3, 3, 0]);
    }

    #[test]
    fn a_hold_lasts_for_two_commits_within_limits() {
        let now = Instant::now();
        let mut pace = Pace::new(now);
        for (commit, hold) in [(0, 1), (4, 8), (50, 20)] {
            pace.committed(Duration::from_millis(commit));
            assert_eq!(pace.hold(now), Some(now + Duration::from_millis(hold)));
        }
    }

    #[test]
    fn holds_become_rare_while_they_time_out() {
        let now = Instant::now();
        let mut pace = Pace::new(now);
        let skipped_after_timeout = |pace: &mut Pace| {
            pace.hold_timed_out();
            (0..).take_while(|_| pace.hold(now).is_none()).count()
        };
        let skipped = [(); 10].map(|()| skipped_after_timeout(&mut pace));
        assert_eq!(skipped, [0, 1, 3, 7, 15, 31, 63, 127, 255, 255]);
        pace.hold_succeeded();
        assert_eq!(skipped_after_timeout(&mut pace), 0);
    }
}
