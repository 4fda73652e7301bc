//! Decides when the starts of tenants with an instance limit wait for the reports of other partitions.
//!
//! Partitions open their sessions one after the other when a pause ends, and after a split. The first one would otherwise get a tenant's
//! slot before the limiter has heard of that tenant's older starts.

use std::time::{Duration, Instant};

/// Starts wait at most this long, so that one unreachable partition does not stop them.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Whether the limiter has heard of the waiting work of all partitions.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    incomplete_since: Option<Instant>,
    holds_starts: bool,
}

impl Coverage {
    /// Returns whether starts have just stopped waiting.
    pub(super) fn update(&mut self, is_complete: bool, now: Instant) -> bool {
        self.incomplete_since = (!is_complete).then(|| self.incomplete_since.unwrap_or(now));
        let holds_starts = self.incomplete_since.is_some_and(|it| now < it + WAIT_MAX);
        std::mem::replace(&mut self.holds_starts, holds_starts) && !holds_starts
    }

    /// Returns when the starts that wait now stop waiting.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let since = self.incomplete_since.filter(|_| self.holds_starts);
        since.map(|it| it + WAIT_MAX)
    }

    pub(super) fn holds_starts(&self) -> bool {
        self.holds_starts
    }
}
