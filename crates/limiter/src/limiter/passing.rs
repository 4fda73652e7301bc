//! Lets the permits of small tenants pass those of large ones.
//!
//! While workers are scarcer than permits, a tenant with a backlog has unused permits in every partition, and streams take them
//! in rotation. A further tenant would wait for room in its lane, and then for the next rotation, so its wait would grow with the
//! number of partitions. Its permit therefore needs no room, and is marked, so that streams take it first.

use std::collections::BTreeMap;

use crate::definition::Definition;
use crate::values::Tenant;

/// No permit passes while this many tenants have unused ones. Each then has to wait for that many others anyway.
pub(super) const HOLDERS_MAX: usize = 16;

/// A tenant passes if another one has at least this many unused permits more.
const LEAD_MIN: u32 = 2;

/// Number of permits of one tenant that may pass in a row. In the long run, they get at most the share of its weight.
const BURST: u64 = 8;

/// The tenants of one task queue that have unused permits, and those that have passed.
#[derive(Debug, Default)]
pub(super) struct Passing {
    /// Numbers of unused tokens; at least one.
    holders: BTreeMap<Tenant, u32>,
    /// The number of the task queue's permit by which each tenant has earned its passes so far.
    earned_at: BTreeMap<Tenant, u64>,
}

impl Passing {
    /// Replaces a part of a tenant's unused tokens.
    pub(super) fn replace(&mut self, tenant: &Tenant, old: u32, new: u32) {
        let unused = self.unused(tenant).saturating_sub(old).saturating_add(new);
        if unused == 0 {
            self.holders.remove(tenant);
        } else {
            self.holders.insert(tenant.clone(), unused);
        }
    }

    fn unused(&self, tenant: &str) -> u32 {
        self.holders.get(tenant).copied().unwrap_or(0)
    }

    /// Returns whether a tenant's next permit passes. `granted` is the number of the task queue's permits so far.
    pub(super) fn allows(&self, definition: &Definition, tenant: &str, granted: u64) -> bool {
        if self.holders.len() >= HOLDERS_MAX {
            return false;
        }
        let ahead = self.unused(tenant).saturating_add(LEAD_MIN);
        let has_earned = |at: &u64| *at <= granted + (BURST - 1) * self.cost(definition, tenant);
        self.holders.values().any(|unused| *unused >= ahead)
            && self.earned_at.get(tenant).is_none_or(has_earned)
    }

    /// Counts a new permit. Returns whether it passes.
    pub(super) fn grant(
        &mut self,
        definition: &Definition,
        tenant: &Tenant,
        tokens: u32,
        granted: u64,
    ) -> bool {
        let passes = self.allows(definition, tenant, granted);
        if passes {
            let cost = self.cost(definition, tenant);
            let earned_at = self.earned_at.entry(tenant.clone()).or_default();
            *earned_at = granted.max(*earned_at) + cost;
        }
        self.replace(tenant, 0, tokens);
        passes
    }

    /// Returns among how many permits a tenant gets one, if it takes turns with those that have unused permits.
    fn cost(&self, definition: &Definition, tenant: &str) -> u64 {
        let weight = |tenant: &str| u64::from(definition.weight_of(tenant).max(1));
        let others = self.holders.keys().filter(|it| ***it != *tenant);
        1 + others
            .map(|it| weight(it))
            .sum::<u64>()
            .div_ceil(weight(tenant))
    }

    /// Forgets the earlier passes.
    pub(super) fn sweep(&mut self) {
        self.earned_at.clear();
    }
}
