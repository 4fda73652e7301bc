//! The limiter's view of one lane of a partition: what its tenants want, and whose turn it is.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroU64;
use std::time::Instant;

use longhaul_types::HashRange;

use super::passing::HOLDERS_MAX;
use super::ranking::LeftoverReason;
use super::tenants::{Round, Tenants};
use crate::definition::Definition;
use crate::protocol::{Need, WorkerPool};
use crate::values::{Priority, Tenant};

/// The partition of a lane, and its number there.
pub(super) type LaneId = (HashRange, u64);

#[derive(Debug)]
pub(super) struct Lane {
    /// See [`Demand::class`](crate::Demand::class).
    pub(super) class: Option<NonZeroU64>,
    pub(super) need: Need,
    pub(super) priority: Priority,
    pub(super) round: Round,
    pub(super) room: u32,
    pub(super) leftovers: Option<LeftoverReason>,
    pub(super) pool: WorkerPool,
    pub(super) has_workers: bool,
    /// Number of the last permit that it has got.
    pub(super) last_served: u64,
    pub(super) wants: BTreeMap<Tenant, Wanted>,
    /// The tenants that are not blocked. A turn here is too early if the tenant has been served in another lane since.
    pub(super) turns: BTreeSet<(u64, Tenant)>,
}

#[derive(Debug)]
pub(super) struct Wanted {
    pub(super) count: u32,
    pub(super) since: VecDeque<i64>,
    pub(super) tokens: VecDeque<u32>,
    /// `None` while the tenant is blocked, or waits for an older start in another lane or for a lookup.
    pub(super) turn: Option<u64>,
}

impl Lane {
    pub(super) fn has_start_of(&self, tenant: &str) -> bool {
        self.need == Need::Start && self.wants.contains_key(tenant)
    }

    pub(super) fn remove(&mut self, tenant: &Tenant) -> Option<Wanted> {
        let wanted = self.wants.remove(tenant)?;
        if let Some(turn) = wanted.turn {
            self.turns.remove(&(turn, tenant.clone()));
        }
        Some(wanted)
    }

    pub(super) fn set_turn(&mut self, tenant: &Tenant, turn: Option<u64>) {
        let Some(wanted) = self.wants.get_mut(tenant) else {
            return;
        };
        if let Some(before) = std::mem::replace(&mut wanted.turn, turn) {
            self.turns.remove(&(before, tenant.clone()));
        }
        self.turns.extend(turn.map(|turn| (turn, tenant.clone())));
    }

    /// Returns the tenant with the earliest turn that has not reached a limit of its own.
    pub(super) fn next_tenant(
        &mut self,
        id: LaneId,
        tenants: &mut Tenants,
        definition: &Definition,
        now: Instant,
    ) -> Option<(u64, Tenant)> {
        loop {
            let (turn, tenant) = self.turns.first()?.clone();
            let next_turn = tenants.next_turn(definition, &tenant, self.round);
            if turn < next_turn {
                self.set_turn(&tenant, Some(next_turn));
            } else if tenants.block(definition, &tenant, (id, self.need), now) {
                self.set_turn(&tenant, None);
            } else {
                return Some((turn, tenant));
            }
        }
    }

    /// Returns the first tenant that `passes` and has not reached a limit of its own, with its turn.
    pub(super) fn passing_tenant(
        &self,
        passes: impl Fn(&Tenant) -> bool,
        tenants: &mut Tenants,
        definition: &Definition,
        now: Instant,
    ) -> Option<(u64, Tenant)> {
        let (turn, tenant) = self.turns.iter().take(HOLDERS_MAX).find(|(_, tenant)| {
            passes(tenant)
                && tenants
                    .reached(definition, tenant, self.need, now)
                    .is_none()
        })?;
        let next_turn = tenants.next_turn(definition, tenant, self.round);
        Some((next_turn.max(*turn), tenant.clone()))
    }

    pub(super) fn serve(&mut self, tenant: &Tenant) {
        self.room = self.room.saturating_sub(1);
        let Some(wanted) = self.wants.get_mut(tenant) else {
            return;
        };
        wanted.count -= 1;
        wanted.since.pop_front();
        wanted.tokens.pop_front();
        if wanted.count == 0 {
            self.remove(tenant);
        }
    }
}
