//! Remembers where the next pass of the retention begins.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_engine::Status;
use longhaul_engine::query::{EndedFilter, Span, StatusSet};
use longhaul_types::{HubId, Timestamp};
use tokio::time::Instant;

/// A pass starts this long before the end of the previous one, to find instances whose completion was still being committed.
const OVERLAP: Duration = Duration::from_secs(10);

/// How often a pass starts at the beginning of the index anyway. Instances that were spared are behind the overlap, and a wrong clock can
/// put others there.
const FULL_SCAN_INTERVAL: Duration = Duration::from_secs(120);

/// Remembers how far a partition has been purged, so that a pass does not scan the tombstones of all earlier passes.
#[derive(Default)]
pub(crate) struct Progress {
    /// By task hub and status number.
    purged_before: BTreeMap<(HubId, i32), Timestamp>,
    expires_at: Option<Instant>,
}

impl Progress {
    /// Returns the filter for a pass that purges the instances that ended before a time.
    pub(super) fn filter(
        &mut self,
        hub: HubId,
        status: Status,
        before: Timestamp,
        now: Instant,
    ) -> EndedFilter {
        if self.expires_at.take_if(|at| *at <= now).is_some() {
            self.purged_before.clear();
        }
        let reached = self.purged_before.get(&(hub, status.to_wire()));
        EndedFilter {
            hub,
            statuses: StatusSet::NONE.with(status),
            completed: Span {
                from: reached.map(|it| before.min(*it) - OVERLAP),
                to: Some(before),
            },
        }
    }

    pub(super) fn advance(&mut self, hub: HubId, status: Status, before: Timestamp, now: Instant) {
        self.expires_at.get_or_insert(now + FULL_SCAN_INTERVAL);
        self.purged_before.insert((hub, status.to_wire()), before);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::HUB;

    #[test]
    fn a_pass_continues_after_the_previous_one_until_a_full_scan_is_due() {
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        let (mut progress, now) = (Progress::default(), Instant::now());
        progress.advance(HUB, Status::Completed, at(100), now);
        let mut start =
            |status, before, now| progress.filter(HUB, status, at(before), now).completed.from;
        assert_eq!(start(Status::Completed, 500, now), Some(at(90)));
        assert_eq!(start(Status::Completed, 50, now), Some(at(40)));
        assert_eq!(start(Status::Failed, 500, now), None);
        assert_eq!(
            start(Status::Completed, 500, now + FULL_SCAN_INTERVAL),
            None
        );
    }
}
