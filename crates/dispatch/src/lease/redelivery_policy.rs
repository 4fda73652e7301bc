//! Decides when an item that was abandoned, or lost with its stream, is offered again.
//!
//! ```text
//!   abandoned:  after 1 s, 2 s, 4 s … 60 s ────┐
//!   lost:       at once for the first 3 times, ├─ after 20 times in a row ──► parked: every 15 min
//!               then as if abandoned ──────────┘
//! ```

use std::time::Duration;

/// Longest delay of an item that is not parked.
pub(crate) const DELAY_MAX: Duration = Duration::from_secs(60);

/// Failed deliveries in a row from which a first turn gets only the permits that no other work wants.
pub(crate) const FAILED_DELIVERIES_FOR_LEFTOVERS: u32 = 2;

/// The reason why an item is offered again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RedeliveryReason {
    /// Its stream was lost.
    Lost,
    /// The worker abandoned it, held it for too long, or completed it without consuming anything.
    Abandoned {
        /// The stream that does not get it before the delay has ended. Other streams may.
        by: Option<u64>,
    },
    /// The worker's code cannot run it, and there is no memory to [hold](crate::holds) it. This never fails the item.
    Mismatch {
        /// As in [`RedeliveryReason::Abandoned`].
        by: Option<u64>,
    },
}

/// Decides how long an item waits after it was abandoned or lost.
#[derive(Clone, Copy, Debug)]
pub struct RedeliveryPolicy {
    /// How often in a row an item may be lost with its stream before it is delayed.
    pub losses_before_delay: u32,
    /// How often in a row an item may be lost or abandoned before it is parked; zero for no limit.
    pub park_after: u32,
    /// How long a parked item waits before it is offered again.
    pub park_retry: Duration,
}

impl Default for RedeliveryPolicy {
    fn default() -> Self {
        Self {
            losses_before_delay: 3,
            park_after: 20,
            park_retry: Duration::from_secs(15 * 60),
        }
    }
}

/// When an item is offered again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Now,
    After(Duration),
    /// After a delay. The item has failed so often that it is logged and counted as parked.
    Parked(Duration),
}

impl RedeliveryPolicy {
    /// Returns when an item is offered again that was abandoned or lost `failed_deliveries` times in a row, the last time for
    /// the reason `last`.
    pub(crate) fn after(&self, failed_deliveries: u32, last: RedeliveryReason) -> Next {
        if self.park_after > 0 && failed_deliveries > self.park_after {
            return Next::Parked(self.park_retry);
        }
        let free = match last {
            RedeliveryReason::Lost => self.losses_before_delay,
            RedeliveryReason::Abandoned { .. } | RedeliveryReason::Mismatch { .. } => 0,
        };
        match failed_deliveries.checked_sub(free + 1) {
            None => Next::Now,
            Some(exponent) => Next::After(Duration::from_secs(1 << exponent.min(6)).min(DELAY_MAX)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn redelivery(park_after: u32) -> RedeliveryPolicy {
        RedeliveryPolicy {
            losses_before_delay: 3,
            park_after,
            park_retry: Duration::from_secs(900),
        }
    }

    #[test]
    fn delays_double_up_to_a_minute_and_losses_have_some_free() {
        let after = Next::After;
        let seconds = Duration::from_secs;
        for (failed_deliveries, abandoned, lost) in [
            (1, after(seconds(1)), Next::Now),
            (3, after(seconds(4)), Next::Now),
            (4, after(seconds(8)), after(seconds(1))),
            (7, after(seconds(60)), after(seconds(8))),
            (20, after(seconds(60)), after(seconds(60))),
            (21, Next::Parked(seconds(900)), Next::Parked(seconds(900))),
            (
                u32::MAX,
                Next::Parked(seconds(900)),
                Next::Parked(seconds(900)),
            ),
        ] {
            let redelivery = redelivery(20);
            let given_back = RedeliveryReason::Abandoned { by: None };
            assert_eq!(redelivery.after(failed_deliveries, given_back), abandoned);
            assert_eq!(
                redelivery.after(failed_deliveries, RedeliveryReason::Lost),
                lost
            );
        }
    }

    #[test]
    fn nothing_is_parked_if_that_is_off() {
        let next = redelivery(0).after(u32::MAX, RedeliveryReason::Abandoned { by: None });
        assert_eq!(next, Next::After(DELAY_MAX));
    }
}
