//! Keeps a tenant's starts in order across lanes.
//!
//! The lane with the oldest start may be unable to take a permit for a moment: no stream has asked its partition yet, or other tenants
//! use its room. Younger starts for the same workers then wait for it. Starts for other workers do not, because their workers may be
//! idle while those of the older start are busy or absent.
//!
//! This applies only to tenants with an instance limit of their own. Otherwise one partition that workers cannot reach would stop all
//! starts of a task queue.

use std::collections::{BTreeMap, BTreeSet};

use super::lane::{Lane, LaneId};
use super::ranking::LeftoverReason;
use crate::protocol::Need;
use crate::values::Tenant;

/// The starts that wait for an older one of their tenant.
#[derive(Debug, Default)]
pub(super) struct StartOrder {
    /// Each tenant with the lanes in which it has no turn for that reason.
    deferred: BTreeMap<Tenant, BTreeSet<LaneId>>,
}

impl StartOrder {
    /// Returns whether a tenant's next item in the lane `id` has to wait for an older start. If so, takes away the tenant's turn in all
    /// lanes that have to wait for that start.
    pub(super) fn defer(
        &mut self,
        lanes: &mut BTreeMap<LaneId, Lane>,
        id: LaneId,
        tenant: &Tenant,
    ) -> bool {
        let Some(next) = lanes.get(&id).and_then(|it| Start::first_in(it, tenant)) else {
            return false;
        };
        let starts = || {
            let all = lanes.iter();
            all.filter_map(|(id, lane)| Some((*id, Start::first_in(lane, tenant)?)))
        };
        let older = starts().filter(|(_, it)| it.precedes(&next));
        let Some((_, oldest)) = older.min_by_key(|(_, it)| it.since) else {
            return false;
        };
        let younger = starts().filter(|(_, it)| oldest.precedes(it));
        let younger = Vec::from_iter(younger.map(|(id, _)| id));
        for id in &younger {
            let lane = lanes.get_mut(id).expect("just listed");
            lane.set_turn(tenant, None);
        }
        let deferred = self.deferred.entry(tenant.clone()).or_default();
        deferred.extend(younger);
        true
    }

    /// Takes away a tenant's turn in the lane `id`, because a partition may have an older start that it has not reported yet.
    pub(super) fn defer_to_unknown(&mut self, (id, lane): (LaneId, &mut Lane), tenant: &Tenant) {
        lane.set_turn(tenant, None);
        self.deferred.entry(tenant.clone()).or_default().insert(id);
    }

    /// Returns the lanes in which a tenant has waited, because its oldest start may have changed.
    pub(super) fn resume(&mut self, tenant: &str) -> BTreeSet<LaneId> {
        self.deferred.remove(tenant).unwrap_or_default()
    }

    /// Does the same for all tenants.
    pub(super) fn resume_all(&mut self) -> BTreeMap<Tenant, BTreeSet<LaneId>> {
        std::mem::take(&mut self.deferred)
    }
}

/// A tenant's first start in a lane.
struct Start<'a> {
    lane: &'a Lane,
    since: i64,
}

impl<'a> Start<'a> {
    /// Leaves out starts that workers keep giving back, because those have lost their position in the order.
    fn first_in(lane: &'a Lane, tenant: &str) -> Option<Self> {
        let is_given_back = matches!(
            lane.leftovers,
            Some(LeftoverReason::GivenBack | LeftoverReason::Both)
        );
        if lane.need != Need::Start || is_given_back {
            return None;
        }
        let since = *lane.wants.get(tenant)?.since.front()?;
        Some(Self { lane, since })
    }

    /// Returns whether it is older than `other`, has the same priority, and would be accepted by the workers of `other`.
    fn precedes(&self, other: &Self) -> bool {
        let (lane, of_other) = (self.lane, other.lane);
        let has_same_class = lane.class.is_some() && lane.class == of_other.class;
        let has_same_pool = lane.has_workers && lane.pool == of_other.pool;
        self.since < other.since
            && lane.priority == of_other.priority
            && (has_same_class || has_same_pool)
    }
}
