//! Estimates for how long work has waited in each partition and node, so that a stream claims the oldest first.
//!
//! The estimate is the wait of the last item that was taken there, plus the time since. It grows until the next claim, so
//! every partition and node gets its turn. Only durations are compared, because the clocks of nodes differ.

use std::cmp::Reverse;
use std::time::Duration;

use longhaul_limiter::Priority;
use longhaul_types::PartitionId;
use tokio::time::Instant;

use super::WorkKind;
use crate::queue::tiers::Quota;

/// Orders the work of nodes: by its first priority, then by its wait. The greatest goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Urgency(Reverse<Priority>, Duration);

impl Urgency {
    /// All work is at least this urgent.
    pub(crate) const MIN: Self = Self::new(Priority::LAST, Duration::ZERO);
    /// No work is this urgent.
    pub(crate) const MAX: Self = Self::new(Priority::FIRST, Duration::MAX);

    /// Returns the urgency of work with this priority and wait.
    pub(crate) const fn new(priority: Priority, wait: Duration) -> Self {
        Self(Reverse(priority), wait)
    }

    /// Returns the priority.
    pub(crate) fn priority(self) -> Priority {
        self.0.0
    }
}

/// The estimated wait of the next item in one location.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wait {
    waited: Duration,
    seen: Instant,
}

impl Wait {
    /// Begins an estimate with an item that was just taken after this wait.
    pub(crate) fn seen(waited: Duration) -> Self {
        Self {
            waited,
            seen: Instant::now(),
        }
    }

    /// Returns the estimate at this time.
    pub(crate) fn at(self, now: Instant) -> Duration {
        let since = now.saturating_duration_since(self.seen);
        self.waited.saturating_add(since)
    }
}

impl Default for Wait {
    fn default() -> Self {
        Self::seen(Duration::ZERO)
    }
}

/// One stream's estimates for the partitions that this node leads, by kind. Each stream has its own, because streams accept
/// different work.
#[derive(Debug, Default)]
pub(crate) struct Waits {
    /// For all work but backlogs.
    pub(crate) ordinary: ByPartition,
    pub(crate) backlogs: ByPartition,
    node: [Option<Wait>; 3],
    pub(crate) quotas: [Quota; 3],
}

/// Estimates by partition and kind.
#[derive(Debug, Default)]
pub(crate) struct ByPartition(Vec<[Option<Wait>; 3]>);

impl ByPartition {
    /// Returns the estimate for a partition. It is the longest possible before the first claim there.
    pub(crate) fn get(&self, id: PartitionId, kind: WorkKind, now: Instant) -> Duration {
        let waits = self.0.get(usize::from(id.0));
        let wait = waits.and_then(|waits| waits[kind as usize]);
        wait.map_or(Duration::MAX, |wait| wait.at(now))
    }

    pub(crate) fn set(&mut self, id: PartitionId, kind: WorkKind, waited: Duration) {
        let index = usize::from(id.0);
        if self.0.len() <= index {
            self.0.resize(index + 1, [None; 3]);
        }
        self.0[index][kind as usize] = Some(Wait::seen(waited));
    }
}

impl Waits {
    /// Returns the estimate for the whole node. It is the longest possible before the first claim.
    pub(crate) fn of_node(&self, kind: WorkKind) -> Duration {
        self.node[kind as usize].map_or(Duration::MAX, |wait| wait.at(Instant::now()))
    }

    pub(crate) fn set_node(&mut self, kind: WorkKind, waited: Duration) {
        self.node[kind as usize] = Some(Wait::seen(waited));
    }
}
