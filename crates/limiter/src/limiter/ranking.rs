//! Ranks the lanes of a task queue by whether a stream would use their next permit. This comes before priorities, tenants and age.
//!
//! One free slot makes lanes in many partitions ask for permits. If their work is older or more urgent, each would get the same
//! permit in turn and let it expire, while other workers are idle. So one expiry counts for all lanes of a [`WorkerPool`].

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::lane::LaneId;
use crate::protocol::{Demand, WorkerPool};

/// How long a pool counts as busy after an expiry, unless a stream asks there again. It ends because the cause may lie in one partition.
pub(super) const BUSY_FOR: Duration = Duration::from_secs(2);

/// The reason why a lane gets only the permits that are left over.
///
/// The reasons take turns. Otherwise an older or more urgent lane whose permits expire would get each of them again, and hold up work
/// for which a stream waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeftoverReason {
    /// See [`Demand::is_unclaimed`].
    Unclaimed,
    /// See [`Demand::is_given_back`].
    GivenBack,
    /// Both, as when the only worker that had not rejected its items is gone.
    Both,
}

impl LeftoverReason {
    /// Returns the reason of a lane; `None` if it competes for all permits.
    pub(super) fn of(demand: &Demand) -> Option<Self> {
        match (demand.is_unclaimed, demand.is_given_back) {
            (false, false) => None,
            (true, false) => Some(Self::Unclaimed),
            (false, true) => Some(Self::GivenBack),
            (true, true) => Some(Self::Both),
        }
    }
}

/// The rank of a lane. The smallest is served first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// A stream has asked for its items.
    AskedFor,
    /// The same for items that were given back, after other work has returned a permit unused.
    TakesReturned,
    /// A stream has asked, but its pool has let a permit of another lane expire.
    BusyPool,
    /// It takes leftovers. Holds the number of the last permit for its reason, so that the reasons take turns.
    Leftovers(u64),
}

/// Remembers the expiries and turns that decide the ranks.
#[derive(Debug, Default)]
pub(super) struct Ranking {
    /// The busy pools, each with the lanes whose permits have expired, and when.
    expiries: BTreeMap<WorkerPool, BTreeMap<LaneId, Instant>>,
    /// Whether a permit has been returned unused since the last one for [`LeftoverReason::GivenBack`].
    has_returned: bool,
    /// Number of the last permit for each reason to take leftovers.
    last_served: [u64; 3],
}

impl Ranking {
    /// Returns the rank of a lane.
    pub(super) fn of(&self, pool: WorkerPool, leftovers: Option<LeftoverReason>) -> Rank {
        match (leftovers, self.expiries.contains_key(&pool)) {
            (None, false) => Rank::AskedFor,
            (None, true) => Rank::BusyPool,
            (Some(LeftoverReason::GivenBack), false) if self.has_returned => Rank::TakesReturned,
            (Some(reason), _) => Rank::Leftovers(self.last_served[reason as usize]),
        }
    }

    /// Follows a lane's demand.
    pub(super) fn note_demand(&mut self, id: LaneId, demand: &Demand, now: Instant) {
        if demand.has_expired {
            self.expiries
                .entry(demand.pool)
                .or_default()
                .insert(id, now);
        } else if !demand.is_unclaimed {
            self.retain(|lane, _| lane != id);
        }
    }

    /// Records that a permit was returned unused.
    pub(super) fn note_returned(&mut self) {
        self.has_returned = true;
    }

    /// Records the number of a permit for a lane that takes leftovers.
    pub(super) fn note_served(&mut self, reason: LeftoverReason, permit: u64) {
        self.last_served[reason as usize] = permit;
        self.has_returned &= reason != LeftoverReason::GivenBack;
    }

    /// Forgets old expiries, and those of lanes without waiting items, which would not report that a stream asks again.
    pub(super) fn prune(&mut self, has_items: impl Fn(LaneId) -> bool, now: Instant) {
        self.retain(|lane, expired_at| now < expired_at + BUSY_FOR && has_items(lane));
    }

    fn retain(&mut self, stays: impl Fn(LaneId, Instant) -> bool) {
        self.expiries.retain(|_, lanes| {
            lanes.retain(|lane, expired_at| stays(*lane, *expired_at));
            !lanes.is_empty()
        });
    }
}
