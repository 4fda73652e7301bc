//! Keeps a tenant's starts in order while some of them wait only on disk, where the limiter does not see them.
//!
//! ```text
//!   the tenant is chosen ──► pending: crowded partitions load its oldest start ──all have reported──► cleared ──► permit
//!            ▲                                                                                          │
//!            └────────────────────────── a partition evicts its starts ─────────────────────────────────┘
//! ```
//!
//! Each lookup costs a read in every crowded partition. So it is used only for tenants that run one instance at a time, for which the
//! order matters most.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use longhaul_types::HashRange;

use super::lane::{Lane, LaneId};
use crate::values::{Priority, Tenant};

/// A partition that does not respond within this time is not asked again until it reports.
const RESPONSE_MAX: Duration = Duration::from_secs(1);

type Lanes = BTreeMap<LaneId, Lane>;

/// The lookups of one task queue.
#[derive(Debug, Default)]
pub(super) struct Lookups {
    /// The partitions that are [crowded](crate::Report::crowded).
    crowded: BTreeSet<HashRange>,
    pending: BTreeMap<Tenant, Pending>,
    /// The number of pending lookups by lane. None is zero.
    by_lane: BTreeMap<LaneId, u32>,
    /// The lookups that have not been passed to their sessions yet.
    unsent: Vec<(HashRange, Tenant)>,
    /// The tenants whose oldest start is in memory in all partitions.
    cleared: BTreeSet<Tenant>,
}

#[derive(Debug)]
struct Pending {
    since: Instant,
    awaited: BTreeSet<HashRange>,
    /// The turns that the tenant gets back afterward.
    turns: Vec<(LaneId, u64)>,
}

impl Lookups {
    pub(super) fn has_crowded(&self) -> bool {
        !self.crowded.is_empty()
    }

    /// Returns whether pending lookups would already use up a lane's room.
    pub(super) fn fill(&self, id: LaneId, lane: &Lane) -> bool {
        self.by_lane.get(&id).is_some_and(|it| *it >= lane.room)
    }

    /// Returns the number of pending lookups by priority.
    pub(super) fn by_priority(&self, lanes: &Lanes) -> [u32; Priority::ALL.len()] {
        let mut counts = [0; Priority::ALL.len()];
        for (id, count) in &self.by_lane {
            if let Some(lane) = lanes.get(id) {
                counts[lane.priority.index()] += count;
            }
        }
        counts
    }

    /// Returns whether a tenant's start has to wait for a lookup. If so, takes away its `turn` in the lane `id`.
    pub(super) fn defer(
        &mut self,
        lanes: &mut Lanes,
        (id, turn): (LaneId, u64),
        tenant: &Tenant,
        now: Instant,
    ) -> bool {
        if !self.has_crowded() || self.cleared.contains(tenant) {
            return false;
        }
        let pending = self.pending.entry(tenant.clone()).or_insert_with(|| {
            let lookups = self.crowded.iter().map(|it| (*it, tenant.clone()));
            self.unsent.extend(lookups);
            Pending {
                since: now,
                awaited: self.crowded.clone(),
                turns: Vec::new(),
            }
        });
        pending.turns.push((id, turn));
        *self.by_lane.entry(id).or_default() += 1;
        let lane = lanes.get_mut(&id).expect("it was chosen");
        lane.set_turn(tenant, None);
        true
    }

    pub(super) fn take_unsent(&mut self) -> Vec<(HashRange, Tenant)> {
        std::mem::take(&mut self.unsent)
    }

    /// Records that a partition has reported a tenant's oldest start, if it has one.
    pub(super) fn note_response(&mut self, lanes: &mut Lanes, range: HashRange, tenant: &Tenant) {
        let Some(pending) = self.pending.get_mut(tenant) else {
            return;
        };
        pending.awaited.remove(&range);
        if pending.awaited.is_empty() {
            self.reset(lanes, tenant);
            // Otherwise nothing would remove the entry.
            if lanes.values().any(|it| it.has_start_of(tenant)) {
                self.cleared.insert(tenant.clone());
            }
        }
    }

    /// Ends or voids a tenant's lookup, because its oldest start may be on disk again.
    pub(super) fn reset(&mut self, lanes: &mut Lanes, tenant: &Tenant) {
        self.cleared.remove(tenant);
        let pending = self.pending.remove(tenant);
        for (id, turn) in pending.into_iter().flat_map(|it| it.turns) {
            let count = self.by_lane.remove(&id).unwrap_or_default();
            self.by_lane.extend((count > 1).then(|| (id, count - 1)));
            if let Some(lane) = lanes.get_mut(&id) {
                lane.set_turn(tenant, Some(turn));
            }
        }
    }

    pub(super) fn set_crowded(&mut self, lanes: &mut Lanes, range: HashRange, is_crowded: bool) {
        if is_crowded {
            self.crowded.insert(range);
        } else if self.crowded.remove(&range) {
            for tenant in Vec::from_iter(self.pending.keys().cloned()) {
                self.note_response(lanes, range, &tenant);
            }
        }
    }

    /// Forgets a partition whose session has ended.
    pub(super) fn forget(&mut self, lanes: &mut Lanes, range: HashRange) {
        self.set_crowded(lanes, range, false);
        self.cleared.clear();
    }

    /// Stops waiting for the partitions that do not respond.
    pub(super) fn expire(&mut self, lanes: &mut Lanes, now: Instant) {
        let pending = self.pending.values();
        let late = pending.filter(|it| now >= it.since + RESPONSE_MAX);
        for range in BTreeSet::from_iter(late.flat_map(|it| &it.awaited).copied()) {
            self.set_crowded(lanes, range, false);
        }
    }
}
