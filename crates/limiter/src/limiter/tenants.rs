//! The tenants of one task queue at the limiter: their limits, and their turns.
//!
//! Turns are counted in virtual time, as in self-clocked fair queuing. A tenant's next turn is one stride after its last one, or
//! after the last turn of any tenant if it has missed that one. The stride shrinks with the weight. Each [`Round`] has its
//! own time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::Limit;
use super::lane::LaneId;
use super::meter::{Allowance, Meter};
use super::slot_counts::{SessionNumber, SlotCounts};
use crate::definition::Definition;
use crate::protocol::{Need, Usage};
use crate::values::{Priority, Tenant};

/// The stride of a tenant with weight 1.
const STRIDE: u64 = 720_720;

/// Number of rounds.
pub(super) const ROUNDS: usize = Priority::ALL.len() * Need::ALL.len();

/// The work that competes for the same permits: it has one priority, and one need if that has a limit of its own. A permit costs a
/// turn only in its round. Otherwise a tenant with a steady flow of turns would never be next for a concurrency slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Round(pub(super) usize);

impl Round {
    pub(super) fn of(definition: &Definition, priority: Priority, need: Need) -> Self {
        let need = match need {
            Need::Start if definition.limits.instances.is_some() => need,
            Need::Run if definition.limits.concurrency.is_some() => need,
            _ => Need::Turn,
        };
        Self(priority.index() * Need::ALL.len() + need as usize)
    }
}

#[derive(Debug)]
pub(super) struct Tenants {
    /// The tenants that were active recently. All others have only their `slot_counts`.
    states: BTreeMap<Tenant, State>,
    /// The instances that the partitions know about. A meter also counts the permits that they have not fetched yet.
    pub(super) slot_counts: SlotCounts,
    /// The last turn of any tenant, by round.
    clocks: [u64; ROUNDS],
    /// The tenants that have reached a limit, for as long as they wait in a lane.
    blocked: BTreeMap<Tenant, Blocked>,
    /// When blocked tenants get a token.
    next_tokens: BTreeSet<(Instant, Tenant)>,
    /// When all buckets were empty.
    origin: Instant,
}

#[derive(Debug)]
struct State {
    meter: Meter,
    /// `None` until it gets a permit.
    last_turns: Option<Box<[u64; ROUNDS]>>,
}

#[derive(Debug, Default)]
struct Blocked {
    lanes: BTreeSet<LaneId>,
    /// Its entry in [`Tenants::next_tokens`].
    next_token: Option<Instant>,
}

fn allowance(definition: &Definition, tenant: &str) -> Allowance {
    Allowance {
        limits: definition.limits_of(tenant),
        burst: None,
    }
}

fn stride(definition: &Definition, tenant: &str) -> u64 {
    STRIDE / u64::from(definition.weight_of(tenant).max(1))
}

impl Tenants {
    pub(super) fn new(origin: Instant, seed: u64) -> Self {
        Self {
            states: BTreeMap::new(),
            slot_counts: SlotCounts::new(seed),
            clocks: [0; ROUNDS],
            blocked: BTreeMap::new(),
            next_tokens: BTreeSet::new(),
            origin,
        }
    }

    pub(super) fn empty_buckets(&mut self, now: Instant) {
        self.origin = now;
        self.states.values_mut().for_each(|it| it.meter.empty(now));
    }

    fn state(&mut self, definition: &Definition, tenant: &Tenant, now: Instant) -> &mut State {
        let new = || State {
            meter: Meter::new(self.origin, self.slot_counts.total(tenant)),
            last_turns: None,
        };
        let state = self.states.entry(tenant.clone()).or_insert_with(new);
        state.meter.refill(allowance(definition, tenant), now);
        state
    }

    /// Returns the turn of a tenant that begins to wait. It keeps its next turn unless that has passed. Equal turns go by name, so
    /// the tenants with the last names would otherwise come back just too late for every second one.
    pub(super) fn first_turn(&self, definition: &Definition, tenant: &str, round: Round) -> u64 {
        let (clock, next_turn) = (
            self.clocks[round.0],
            self.next_turn(definition, tenant, round),
        );
        match next_turn >= clock.max(1) {
            true => next_turn,
            false => clock + stride(definition, tenant),
        }
    }

    /// Returns the earliest turn that a tenant may have.
    pub(super) fn next_turn(&self, definition: &Definition, tenant: &str, round: Round) -> u64 {
        let state = self.states.get(tenant);
        let last_turns = state.and_then(|it| it.last_turns.as_ref());
        last_turns.map_or(0, |it| it[round.0] + stride(definition, tenant))
    }

    /// Returns whether a tenant has reached one of its limits. If so, remembers that it waits in this lane.
    pub(super) fn block(
        &mut self,
        definition: &Definition,
        tenant: &Tenant,
        (lane, need): (LaneId, Need),
        now: Instant,
    ) -> bool {
        let allowance = allowance(definition, tenant);
        let meter = &self.state(definition, tenant, now).meter;
        let Some(limit) = meter.reached(allowance.limits, need) else {
            return false;
        };
        let next_token = meter.next_token(allowance).filter(|_| limit == Limit::Rate);
        let blocked = self.blocked.entry(tenant.clone()).or_default();
        blocked.lanes.insert(lane);
        if let Some(at) = next_token {
            if let Some(before) = blocked.next_token.replace(at) {
                self.next_tokens.remove(&(before, tenant.clone()));
            }
            self.next_tokens.insert((at, tenant.clone()));
        }
        true
    }

    /// Returns the lanes in which a blocked tenant waits, because its limits have to be checked again.
    pub(super) fn unblock(&mut self, tenant: &Tenant) -> BTreeSet<LaneId> {
        let blocked = self.blocked.remove(tenant).unwrap_or_default();
        if let Some(at) = blocked.next_token {
            self.next_tokens.remove(&(at, tenant.clone()));
        }
        blocked.lanes
    }

    /// Records that a tenant no longer waits in a lane.
    pub(super) fn leave(&mut self, tenant: &Tenant, lane: LaneId) {
        if let Some(blocked) = self.blocked.get_mut(tenant)
            && blocked.lanes.remove(&lane)
            && blocked.lanes.is_empty()
        {
            self.unblock(tenant);
        }
    }

    /// Returns the blocked tenants.
    pub(super) fn blocked(&self) -> impl Iterator<Item = &Tenant> {
        self.blocked.keys()
    }

    /// Takes a tenant that has got a token by now.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<Tenant> {
        self.next_token().filter(|at| *at <= now)?;
        self.next_tokens.pop_first().map(|(_, tenant)| tenant)
    }

    pub(super) fn next_token(&self) -> Option<Instant> {
        self.next_tokens.first().map(|(at, _)| *at)
    }

    pub(super) fn grant(
        &mut self,
        definition: &Definition,
        tenant: &Tenant,
        (permit, round, turn): (Usage, Round, u64),
        now: Instant,
    ) {
        // A tenant whose lane has had no room cannot catch up on the turns that it has missed.
        let clock = self.clocks[round.0].max(turn);
        self.clocks[round.0] = clock;
        let state = self.state(definition, tenant, now);
        state.meter.grant(permit);
        state.last_turns.get_or_insert_default()[round.0] = clock;
    }

    /// Replaces a part of a tenant's usage. The caller updates the `slot_counts` afterward.
    pub(super) fn replace(
        &mut self,
        definition: &Definition,
        tenant: &Tenant,
        [old, new]: [Usage; 2],
        returned: u32,
        now: Instant,
    ) {
        let is_active = !old.plus(new).is_only_instances() || returned > 0;
        if is_active || self.states.contains_key(tenant) {
            self.state(definition, tenant, now)
                .meter
                .replace(old, new, returned);
        }
    }

    /// Stops counting the instances of a session. Returns their number, and the blocked tenants that had some.
    pub(super) fn release_instance_slots(&mut self, session: SessionNumber) -> (u32, Vec<Tenant>) {
        let held = |tenant: &str| self.slot_counts.get(tenant, session);
        for (tenant, state) in &mut self.states {
            let usage = Usage::of_instances(held(tenant));
            state.meter.replace(usage, Usage::default(), 0);
        }
        let blocked = self.blocked.keys().filter(|it| held(it) > 0);
        let blocked = Vec::from_iter(blocked.cloned());
        (self.slot_counts.remove(session), blocked)
    }

    /// See [`Meter::room`].
    pub(super) fn room(
        &mut self,
        definition: &Definition,
        tenant: &Tenant,
        need: Need,
        now: Instant,
    ) -> u32 {
        self.state(definition, tenant, now)
            .meter
            .room(definition.limits_of(tenant), need)
    }

    /// See [`Meter::tokens`].
    pub(super) fn tokens(
        &mut self,
        definition: &Definition,
        tenant: &Tenant,
        now: Instant,
    ) -> Option<u32> {
        self.state(definition, tenant, now)
            .meter
            .tokens(definition.limits_of(tenant))
    }

    /// See [`Meter::reached`].
    pub(super) fn reached(
        &mut self,
        definition: &Definition,
        tenant: &Tenant,
        need: Need,
        now: Instant,
    ) -> Option<Limit> {
        self.state(definition, tenant, now)
            .meter
            .reached(definition.limits_of(tenant), need)
    }

    /// See [`Meter::free_slots`].
    pub(super) fn free_slots(&self, definition: &Definition, tenant: &str, need: Need) -> u32 {
        let limits = definition.limits_of(tenant);
        match self.states.get(tenant) {
            Some(state) => state.meter.free_slots(limits, need),
            None => {
                Meter::new(self.origin, self.slot_counts.total(tenant)).free_slots(limits, need)
            }
        }
    }

    /// Returns the tenants that have nothing but instances, and whose state could be created again.
    pub(super) fn resting(&mut self, definition: &Definition, now: Instant) -> BTreeSet<Tenant> {
        let resting = self.states.iter_mut().filter_map(|(tenant, state)| {
            let allowance = allowance(definition, tenant);
            state.meter.refill(allowance, now);
            // A slow rate would otherwise keep every tenant that was ever checked.
            let is_new = state.last_turns.is_none() && state.meter.usage.is_only_instances();
            (is_new || state.meter.is_idle(allowance)).then(|| tenant.clone())
        });
        resting.collect()
    }

    /// Forgets all about resting tenants except for their instances.
    pub(super) fn forget(&mut self, resting: &BTreeSet<Tenant>) {
        self.states.retain(|tenant, _| !resting.contains(tenant));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use longhaul_types::HashRange;

    use super::*;
    use crate::definition::Limits;

    #[test]
    fn nothing_remains_of_a_blocked_tenant_that_has_left_all_its_lanes() {
        let definition = Definition {
            tenant_limits: Limits {
                rate: Some("1/h".parse().expect("a rate")),
                ..Limits::default()
            },
            ..Definition::default()
        };
        let (origin, tenant) = (Instant::now(), Tenant::from("a"));
        let mut tenants = Tenants::new(origin, 1);
        let lanes = [1, 2].map(|it| (HashRange::around(0, 0), it));
        for lane in lanes {
            let now = origin + Duration::from_millis(333 * lane.1);
            assert!(tenants.block(&definition, &tenant, (lane, Need::Run), now));
        }
        for (lane, left) in lanes.into_iter().zip([1, 0]) {
            tenants.leave(&tenant, lane);
            let entries = (tenants.blocked.len(), tenants.next_tokens.len());
            assert_eq!(entries, (left, left));
        }
        let resting = tenants.resting(&definition, origin + Duration::from_secs(1));
        assert_eq!(resting, [tenant].into());
    }
}
