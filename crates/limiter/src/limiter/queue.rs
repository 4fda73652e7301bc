//! One task queue at the limiter: chooses the lane and the tenant of each permit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use longhaul_types::HashRange;

use super::busy_pools::{BusyPools, Contender};
use super::lane::{Lane, LaneId, Wanted};
use super::lookups::Lookups;
use super::meter::{Allowance, Meter};
use super::passing::Passing;
use super::ranking::{LeftoverReason, Ranking};
use super::slot_counts::SessionNumber;
use super::start_order::StartOrder;
use super::tenants::{ROUNDS, Round, Tenants};
use super::{Limit, Status};
use crate::definition::Definition;
use crate::hub_queues::Queue;
use crate::protocol::{Demand, Grant, Need, Usage};
use crate::values::Tenant;

/// Maximum number of waiting tenants whose room is added up for a status. That of further ones is extrapolated.
const STATUS_TENANTS_MAX: usize = 1_000;

/// A new permit.
pub(super) struct Granted {
    /// The partition that gets it.
    pub(super) range: HashRange,
    pub(super) grant: Grant,
    pub(super) usage: Usage,
}

#[derive(Debug)]
pub(super) struct QueueState {
    queue: Arc<Queue>,
    total: Meter,
    tenants: Tenants,
    passing: Passing,
    ranking: Ranking,
    busy_pools: BusyPools,
    start_order: StartOrder,
    lookups: Lookups,
    /// The lanes in which items wait.
    lanes: BTreeMap<LaneId, Lane>,
    /// The tenants of which a partition has run out of items in memory, since the last [`QueueState::take_drained`].
    drained: Vec<(HashRange, Need, Tenant)>,
    /// Number of permits so far.
    granted: u64,
    /// Number of the last permit of each round.
    last_served: [u64; ROUNDS],
    /// The limit of the whole task queue that has prevented the last permit.
    reached: Option<Limit>,
}

impl QueueState {
    /// Creates the state of a task queue whose buckets were empty at `origin`. `seed` is a random number.
    pub(super) fn new(queue: Arc<Queue>, origin: Instant, seed: u64) -> Self {
        Self {
            queue,
            total: Meter::new(origin, 0),
            tenants: Tenants::new(origin, seed),
            passing: Passing::default(),
            ranking: Ranking::default(),
            busy_pools: BusyPools::default(),
            start_order: StartOrder::default(),
            lookups: Lookups::default(),
            lanes: BTreeMap::new(),
            drained: Vec::new(),
            granted: 0,
            last_served: [0; ROUNDS],
            reached: None,
        }
    }

    fn allowance(&self) -> Allowance {
        let Definition { limits, burst, .. } = self.queue.definition;
        Allowance { limits, burst }
    }

    pub(super) fn redefine(&mut self, queue: Arc<Queue>, now: Instant) {
        self.total.refill(self.allowance(), now);
        self.queue = queue;
        for tenant in Vec::from_iter(self.tenants.blocked().cloned()) {
            self.unblock(&tenant);
        }
        let definition = &self.queue.definition;
        for lane in self.lanes.values_mut() {
            let round = Round::of(definition, lane.priority, lane.need);
            if std::mem::replace(&mut lane.round, round) != round {
                for tenant in Vec::from_iter(lane.wants.keys().cloned()) {
                    let turn = self.tenants.first_turn(definition, &tenant, round);
                    lane.set_turn(&tenant, Some(turn));
                }
            }
        }
    }

    pub(super) fn empty_buckets(&mut self, now: Instant) {
        self.total.empty(now);
        self.tenants.empty_buckets(now);
    }

    /// Records a tenant's `new` usage in a session. The session remembers its `old` usage, except for the instances.
    pub(super) fn count(
        &mut self,
        (tenant, session): (&Tenant, SessionNumber),
        [old, new]: [Usage; 2],
        returned: u32,
        now: Instant,
    ) {
        let instances = self.tenants.slot_counts.get(tenant, session);
        self.replace(tenant, [Usage { instances, ..old }, new], returned, now);
        let counts = &mut self.tenants.slot_counts;
        counts.set(tenant, session, new.instances);
    }

    /// Records that a session has fetched a permit for a new instance.
    pub(super) fn note_fetched_slot(&mut self, tenant: &str, session: SessionNumber) {
        let counts = &mut self.tenants.slot_counts;
        counts.set(tenant, session, counts.get(tenant, session) + 1);
    }

    /// Stops counting the instances of a session.
    pub(super) fn release_instance_slots(&mut self, session: SessionNumber) {
        let (instances, blocked) = self.tenants.release_instance_slots(session);
        self.total
            .replace(Usage::of_instances(instances), Usage::default(), 0);
        blocked.iter().for_each(|it| self.unblock(it));
    }

    /// Replaces a part of a tenant's usage.
    pub(super) fn replace(
        &mut self,
        tenant: &Tenant,
        [old, new]: [Usage; 2],
        returned: u32,
        now: Instant,
    ) {
        self.total.refill(self.allowance(), now);
        self.total.replace(old, new, returned);
        self.passing.replace(tenant, old.unused, new.unused);
        self.tenants
            .replace(&self.queue.definition, tenant, [old, new], returned, now);
        self.unblock(tenant);
        if returned > 0 {
            self.ranking.note_returned();
            self.busy_pools.note_returned();
        }
    }

    fn unblock(&mut self, tenant: &Tenant) {
        let lanes = self.tenants.unblock(tenant);
        self.give_turns(tenant, lanes);
    }

    /// Lets the starts of a tenant compete again that have waited for an older one.
    fn resume_starts(&mut self, tenant: &Tenant) {
        let lanes = self.start_order.resume(tenant);
        self.give_turns(tenant, lanes);
    }

    pub(super) fn resume_all_starts(&mut self) {
        for (tenant, lanes) in self.start_order.resume_all() {
            self.give_turns(&tenant, lanes);
        }
    }

    fn give_turns(&mut self, tenant: &Tenant, lanes: BTreeSet<LaneId>) {
        for id in lanes {
            if let Some(lane) = self.lanes.get_mut(&id) {
                let turn = self
                    .tenants
                    .first_turn(&self.queue.definition, tenant, lane.round);
                lane.set_turn(tenant, Some(turn));
            }
        }
    }

    /// Follows a partition's demand. `granted` are the tenants of the lane's permits that the partition did not know yet.
    pub(super) fn demand(
        &mut self,
        range: HashRange,
        demand: Demand,
        granted: &[Tenant],
        now: Instant,
    ) {
        let id = (range, demand.lane);
        if demand.need == Need::Start {
            let had_workers = self.lanes.get(&id).is_some_and(|it| it.has_workers);
            if had_workers && !demand.has_workers {
                self.resume_all_starts();
            }
            for want in &demand.wants {
                self.resume_starts(&want.tenant);
                if want.count == 0 {
                    self.lookups.reset(&mut self.lanes, &want.tenant);
                }
            }
        }
        self.ranking.note_demand(id, &demand, now);
        let lane = self.lanes.entry(id).or_insert_with(|| Lane {
            class: demand.class,
            need: demand.need,
            priority: demand.priority,
            round: Round::of(&self.queue.definition, demand.priority, demand.need),
            room: 0,
            leftovers: None,
            pool: demand.pool,
            has_workers: false,
            last_served: self.granted,
            wants: BTreeMap::new(),
            turns: BTreeSet::new(),
        });
        if demand.has_expired {
            self.busy_pools.note_expired(demand.pool, now);
        } else if lane.has_workers
            && lane.leftovers == Some(LeftoverReason::Unclaimed)
            && !demand.is_unclaimed
        {
            self.busy_pools.note_asked_again(demand.pool, now);
        }
        lane.room = demand.room.saturating_sub(granted.len() as u32);
        lane.leftovers = LeftoverReason::of(&demand);
        lane.pool = demand.pool;
        lane.has_workers = demand.has_workers;
        for want in demand.wants {
            let served = granted.iter().filter(|it| **it == want.tenant).count();
            let turn = lane.remove(&want.tenant).map(|it| it.turn);
            let count = want.count.saturating_sub(served as u32);
            if count > 0 {
                let since = want.since.into_iter().skip(served).collect();
                lane.wants.insert(
                    want.tenant.clone(),
                    Wanted {
                        count,
                        since,
                        tokens: want.tokens.into_iter().skip(served).collect(),
                        turn: None,
                    },
                );
                let definition = &self.queue.definition;
                let first_turn = || {
                    Some(
                        self.tenants
                            .first_turn(definition, &want.tenant, lane.round),
                    )
                };
                let turn = turn.unwrap_or_else(first_turn);
                lane.set_turn(&want.tenant, turn);
            } else {
                self.tenants.leave(&want.tenant, id);
                if want.count == 0 {
                    self.drained.push((range, demand.need, want.tenant));
                }
            }
        }
        if lane.wants.is_empty() {
            self.lanes.remove(&id);
        }
    }

    /// Forgets the demands of a partition.
    pub(super) fn forget(&mut self, range: HashRange) {
        self.lanes.retain(|id, lane| {
            let is_forgotten = id.0 == range;
            if is_forgotten {
                lane.wants.keys().for_each(|it| self.tenants.leave(it, *id));
            }
            !is_forgotten
        });
        self.resume_all_starts();
        self.lookups.forget(&mut self.lanes, range);
    }

    /// Records whether some of a partition's work waits only on disk.
    pub(super) fn set_crowded(&mut self, range: HashRange, is_crowded: bool) {
        self.lookups.set_crowded(&mut self.lanes, range, is_crowded);
    }

    /// Treats the tenants with limits of their own as drained, because these limits may have been raised.
    pub(super) fn drain_named_tenants(&mut self, range: HashRange) {
        for (name, settings) in &self.queue.definition.tenants {
            let needs = [
                settings.limits.instances.map(|_| Need::Start),
                settings.limits.concurrency.map(|_| Need::Run),
            ];
            let needs = needs.into_iter().flatten();
            self.drained
                .extend(needs.map(|need| (range, need, name.as_str().into())));
        }
    }

    /// Returns the tenants of which a partition has run out of items in memory, because these were served or evicted.
    pub(super) fn take_drained(&mut self) -> Vec<(HashRange, Need, Tenant)> {
        std::mem::take(&mut self.drained)
    }

    /// Returns the partitions that have to load a tenant's oldest start.
    pub(super) fn take_lookups(&mut self) -> Vec<(HashRange, Tenant)> {
        self.lookups.take_unsent()
    }

    /// Records that a partition has done so.
    pub(super) fn note_lookup(&mut self, range: HashRange, tenant: &Tenant) {
        self.lookups.note_response(&mut self.lanes, range, tenant);
    }

    /// Stops waiting for lookups that take too long.
    pub(super) fn expire_lookups(&mut self, now: Instant) {
        self.lookups.expire(&mut self.lanes, now);
    }

    /// Grants the next permit, if the limits allow one, and a lane has room for it or it passes. `knows_all_starts` is false
    /// while ordered starts have to wait for the [reports of other partitions](super::coverage).
    pub(super) fn grant(&mut self, knows_all_starts: bool, now: Instant) -> Option<Granted> {
        self.total.refill(self.allowance(), now);
        while let Some(tenant) = self.tenants.take_due(now) {
            self.unblock(&tenant);
        }
        self.ranking.prune(|id| self.lanes.contains_key(&id), now);
        let (chosen, id, turn, tenant) = loop {
            let (chosen, turn, tenant) = self.choose(now)?;
            let id = self.with_oldest_start(chosen, &tenant).unwrap_or(chosen);
            let limit = self.queue.definition.limits_of(&tenant).instances;
            let limit = limit.filter(|_| self.lanes[&id].need == Need::Start);
            let lanes = &mut self.lanes;
            if limit.is_some() && !knows_all_starts {
                let lane = lanes.get_mut(&chosen)?;
                self.start_order.defer_to_unknown((chosen, lane), &tenant);
                continue;
            }
            let waits = (limit.is_some() && self.start_order.defer(lanes, id, &tenant))
                || (limit == Some(1) && self.lookups.defer(lanes, (chosen, turn), &tenant, now));
            if !waits {
                break (chosen, id, turn, tenant);
            }
        };
        let tokens = self.tokens_for(id, &tenant, now);
        let definition = &self.queue.definition;
        let passes = self
            .passing
            .grant(definition, &tenant, tokens, self.granted);
        self.granted += 1;
        self.lanes.get_mut(&chosen)?.last_served = self.granted;
        let lane = self.lanes.get_mut(&id)?;
        let (usage, round) = (Usage::of_permit(lane.need).with_tokens(tokens), lane.round);
        self.last_served[round.0] = self.granted;
        if let Some(reason) = lane.leftovers {
            self.ranking.note_served(reason, self.granted);
        }
        lane.serve(&tenant);
        if !lane.wants.contains_key(&tenant) {
            self.tenants.leave(&tenant, id);
            self.drained.push((id.0, lane.need, tenant.clone()));
        }
        if lane.wants.is_empty() {
            self.lanes.remove(&id);
        }
        self.total.grant(usage);
        self.tenants
            .grant(definition, &tenant, (usage, round, turn), now);
        if usage.instances > 0 {
            self.resume_starts(&tenant);
            self.lookups.reset(&mut self.lanes, &tenant);
        }
        let (range, lane) = id;
        let grant = Grant {
            lane,
            tenant,
            tokens,
            passes,
        };
        Some(Granted {
            range,
            grant,
            usage,
        })
    }

    /// Returns the number of tokens for a tenant's next item in a lane: as many as the item could use and the rates have now. It
    /// does not wait for more, so batches shrink while a rate holds work back.
    fn tokens_for(&mut self, id: LaneId, tenant: &Tenant, now: Instant) -> u32 {
        let wanted = self
            .lanes
            .get(&id)
            .and_then(|it| it.wants.get(tenant)?.tokens.front());
        let Some(&wanted) = wanted else {
            return 1;
        };
        let definition = &self.queue.definition;
        let of_tenant = self.tenants.tokens(definition, tenant, now);
        let available = self
            .total
            .tokens(definition.limits)
            .into_iter()
            .chain(of_tenant)
            .min();
        available.map_or(1, |it| it.min(wanted).max(1))
    }

    /// Chooses by [rank](super::ranking) and priority, then the round that has waited longest for a permit, the tenant whose turn it
    /// is there, and the lane that has waited longest. [`BusyPools`] makes the exceptions.
    fn choose(&mut self, now: Instant) -> Option<(LaneId, u64, Tenant)> {
        let definition = &self.queue.definition;
        self.reached = None;
        // Otherwise less urgent starts would take the slots of those that wait for a lookup.
        let pending = self.lookups.by_priority(&self.lanes);
        let room = self.total.room(definition.limits, Need::Start);
        let is_reserved =
            |lane: &Lane| room > 0 && pending[..lane.priority.index()].iter().sum::<u32>() >= room;
        let candidates = self
            .lanes
            .iter_mut()
            .filter(|(_, lane)| lane.room > 0 || (lane.has_workers && definition.tenant.is_some()))
            .filter(|(id, lane)| {
                lane.need != Need::Start || !(self.lookups.fill(**id, lane) || is_reserved(lane))
            })
            .filter_map(|(id, lane)| {
                if let Some(limit) = self.total.reached(definition.limits, lane.need) {
                    self.reached = self.reached.max((lane.room > 0).then_some(limit));
                    return None;
                }
                let (turn, tenant) = if lane.room > 0 {
                    lane.next_tenant(*id, &mut self.tenants, definition, now)?
                } else {
                    let passes = |it: &Tenant| self.passing.allows(definition, it, self.granted);
                    lane.passing_tenant(passes, &mut self.tenants, definition, now)?
                };
                let round = self.last_served[lane.round.0];
                let rank = self.ranking.of(lane.pool, lane.leftovers);
                let (priority, pool) = (lane.priority, lane.pool);
                let order = (rank, priority, round, turn, lane.last_served);
                Some((
                    (order, (*id, turn, tenant)),
                    Contender {
                        rank,
                        priority,
                        pool,
                    },
                ))
            });
        let candidates = Vec::from_iter(candidates);
        let (_, chosen) = self.busy_pools.choose(&candidates, now)?;
        Some(chosen.clone())
    }

    /// Returns the lane with the tenant's oldest start among those that could take the permit of `chosen`, if that has starts.
    fn with_oldest_start(&self, chosen: LaneId, tenant: &str) -> Option<LaneId> {
        let order = |it: &Lane| (it.need, it.priority, self.ranking.of(it.pool, it.leftovers));
        let of_starts = self.lanes.get(&chosen).filter(|it| it.need == Need::Start);
        let wanted = order(of_starts?);
        let lanes = self
            .lanes
            .iter()
            .filter(|(id, lane)| (lane.room > 0 || **id == chosen) && order(lane) == wanted);
        let starts = lanes.filter_map(|(id, lane)| {
            let competing = lane.wants.get(tenant).filter(|it| it.turn.is_some())?;
            Some((*competing.since.front()?, *id))
        });
        starts.min().map(|(_, id)| id)
    }

    /// Returns how many further items a tenant's own limit for this need allows.
    pub(super) fn free_slots_of(&self, tenant: &str, need: Need) -> u32 {
        self.tenants
            .free_slots(&self.queue.definition, tenant, need)
    }

    /// Returns how many further items all of a tenant's own limits allow, including its rate.
    pub(super) fn room_of(&mut self, tenant: &Tenant, need: Need, now: Instant) -> u32 {
        self.tenants.room(&self.queue.definition, tenant, need, now)
    }

    /// Returns whether work waited for a limit when [`QueueState::grant`] last returned `None`, or may wait for one on disk.
    pub(super) fn is_contended(&self) -> bool {
        self.reached.is_some()
            || self.tenants.blocked().next().is_some()
            || self.lookups.has_crowded()
    }

    /// Returns when that work may get a permit without any report.
    pub(super) fn next_token(&self) -> Option<Instant> {
        let of_queue = self
            .reached
            .filter(|it| *it == Limit::Rate)
            .and_then(|_| self.total.next_token(self.allowance()));
        of_queue.into_iter().chain(self.tenants.next_token()).min()
    }

    /// Forgets the tenants that have nothing but instances. Lanes in which they wait learn their next turns first.
    pub(super) fn sweep(&mut self, now: Instant) {
        let definition = &self.queue.definition;
        let resting = self.tenants.resting(definition, now);
        for lane in self.lanes.values_mut() {
            // Either may be very large.
            let candidates = match resting.len() < lane.wants.len() {
                true => Vec::from_iter(resting.iter().cloned()),
                false => Vec::from_iter(lane.wants.keys().cloned()),
            };
            for tenant in candidates {
                let next_turn = self.tenants.next_turn(definition, &tenant, lane.round);
                let turn = lane.wants.get(&tenant).and_then(|it| it.turn);
                if turn.is_some_and(|it| it < next_turn) {
                    lane.set_turn(&tenant, Some(next_turn));
                }
            }
        }
        self.tenants.forget(&resting);
        self.passing.sweep();
    }

    pub(super) fn status(&mut self, now: Instant) -> Status {
        self.total.refill(self.allowance(), now);
        let definition = &self.queue.definition;
        let mut status = Status::default();
        for need in Need::ALL {
            let lanes = self.lanes.values().filter(|it| it.need == need);
            let (waiting, scale) = sample_tenants(&Vec::from_iter(lanes));
            let rooms = waiting
                .iter()
                .map(|tenant| self.tenants.room(definition, tenant, need, now));
            let room = f64::from(rooms.fold(0, u32::saturating_add)) * scale;
            let room = (room as u32).min(self.total.room(definition.limits, need));
            let of_tenant = waiting
                .iter()
                .find_map(|tenant| self.tenants.reached(definition, tenant, need, now));
            let of_queue = self
                .total
                .reached(definition.limits, need)
                .filter(|_| !waiting.is_empty());
            status.room[need as usize] = room;
            status.held_by[need as usize] = of_queue.or(of_tenant.map(Limit::of_tenant));
        }
        status
    }
}

/// Returns the first of the tenants that wait in these lanes, and the estimated factor by which all of them are more.
fn sample_tenants<'a>(lanes: &[&'a Lane]) -> (BTreeSet<&'a Tenant>, f64) {
    let mut by_name = Vec::from_iter(lanes.iter().map(|it| it.wants.keys().peekable()));
    let (mut sample, mut wants) = (BTreeSet::new(), 0);
    while sample.len() < STATUS_TENANTS_MAX
        && let Some(next) = by_name.iter_mut().filter_map(|it| it.peek().copied()).min()
    {
        wants += by_name
            .iter_mut()
            .filter_map(|it| it.next_if_eq(&next))
            .count();
        sample.insert(next);
    }
    let all: usize = lanes.iter().map(|it| it.wants.len()).sum();
    (sample, all as f64 / wants.max(1) as f64)
}
