//! The items of one task queue that wait for the same workers, with the same need and priority.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Instant;

use super::{LaneKey, WINDOW_MAX, Waiter};
use crate::protocol::{Account, Demand, Need, Want};
use crate::values::Tenant;

/// Number of permits among which one may pass the first.
const PASSED_MAX: usize = 16;

/// Maximum number of a tenant's items that one report counts. With fewer than a lane has room for, later priorities would get
/// permits while its items wait.
const WANTED_MAX: usize = WINDOW_MAX as usize;

/// The place of an item in its lane: its tenant, its rank there, and its ticket.
pub(super) type Position = (Tenant, i64, u64);

#[derive(Debug)]
pub(super) struct Lane<C, T> {
    pub(super) key: LaneKey<C>,
    waiting: BTreeMap<Position, T>,
    /// Numbers of the waiting items by [`Waiter::since`].
    ages: BTreeMap<i64, usize>,
    /// The items with a permit, and when that expires.
    pub(super) permitted: VecDeque<(Position, T, Instant)>,
    /// Whether the last item that was taken has passed others.
    has_passed: bool,
    /// Maximum number of those with a permit.
    pub(super) window: u32,
    /// Whether a stream has asked for its items since it was created, or since a permit last expired.
    pub(super) is_asked_for: bool,
    pub(super) is_paused: bool,
    /// Whether it has had no item since the last sweep.
    pub(super) is_idle: bool,
    /// The tenants whose items have changed since the last report.
    pub(super) changed: BTreeSet<Tenant>,
    /// The first tenant that this session has not reported yet.
    pub(super) unreported: Option<Tenant>,
}

impl<C, T: Waiter> Lane<C, T> {
    pub(super) fn new(key: LaneKey<C>, is_paused: bool) -> Self {
        Self {
            key,
            waiting: BTreeMap::new(),
            ages: BTreeMap::new(),
            permitted: VecDeque::new(),
            has_passed: false,
            window: 0,
            is_asked_for: false,
            is_paused,
            is_idle: false,
            changed: BTreeSet::new(),
            unreported: None,
        }
    }

    pub(super) fn account(&self, tenant: &Tenant) -> Account {
        Account {
            queue: self.key.queue.clone(),
            tenant: tenant.clone(),
        }
    }

    pub(super) fn waiting(&self) -> &BTreeMap<Position, T> {
        &self.waiting
    }

    /// Takes the next item with a permit. That of a tenant without a backlog passes those of a tenant with one, which has filled
    /// the window. Only every second item may, so that such tenants cannot starve the others.
    pub(super) fn take_permitted(&mut self) -> Option<(Position, T, Instant)> {
        let has_backlog = |((tenant, ..), ..): &(Position, T, Instant)| {
            let next = self.waiting.range((tenant.clone(), i64::MIN, 0)..).next();
            next.is_some_and(|((of, ..), _)| of == tenant)
        };
        let first = self.permitted.front()?;
        let mut candidates = self.permitted.iter().take(PASSED_MAX);
        let passing = match !self.has_passed && has_backlog(first) {
            true => candidates.position(|it| it.0.0 != first.0.0 && !has_backlog(it)),
            false => None,
        };
        self.has_passed = passing.is_some();
        self.permitted.remove(passing.unwrap_or(0))
    }

    pub(super) fn oldest(&self) -> Option<i64> {
        self.ages.keys().next().copied()
    }

    /// Returns the number of items for which streams should ask: those with a permit, or one if no stream has asked yet.
    pub(super) fn offered(&self) -> usize {
        let needs_stream = !self.is_asked_for && !self.is_paused && !self.waiting.is_empty();
        self.permitted.len().max(needs_stream.into())
    }

    pub(super) fn insert(&mut self, position: Position, item: T) {
        *self.ages.entry(item.since()).or_default() += 1;
        self.waiting.insert(position, item);
        self.is_idle = false;
    }

    pub(super) fn remove(&mut self, position: &Position) -> Option<T> {
        let item = self.waiting.remove(position)?;
        match self.ages.get_mut(&item.since()) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.ages.remove(&item.since())),
        }
        Some(item)
    }

    /// Returns the positions of a tenant's waiting items, in order.
    pub(super) fn positions(&self, tenant: &Tenant) -> impl Iterator<Item = &Position> {
        let all = (tenant.clone(), i64::MIN, 0)..=(tenant.clone(), i64::MAX, u64::MAX);
        self.waiting.range(all).map(|(position, _)| position)
    }

    /// Returns the rank of a tenant's next item. If all have permits, it is that of the last one, since they may wait again.
    pub(super) fn first_rank(&self, tenant: &Tenant) -> i64 {
        let permitted = self.permitted.iter().rev().map(|(position, ..)| position);
        let mut all = self.positions(tenant).chain(permitted);
        all.find(|(of, ..)| of == tenant)
            .map_or(0, |(_, rank, _)| *rank)
    }

    /// Returns the changes of at most `budget` tenants, and subtracts their number from it.
    pub(super) fn demand(&mut self, number: u64, budget: &mut usize) -> Demand {
        let mut wants = Vec::new();
        while *budget > 0
            && let Some(tenant) = self.changed.pop_first().or_else(|| self.next_unreported())
        {
            let first = || self.positions(&tenant).take(WANTED_MAX);
            let since = match self.key.need {
                Need::Start => first().map(|(_, rank, _)| *rank).collect(),
                Need::Turn | Need::Run => Vec::new(),
            };
            let count = first().count() as u32;
            wants.push(Want {
                tenant,
                count,
                since,
            });
            *budget -= 1;
        }
        Demand {
            lane: number,
            queue: self.key.queue.clone(),
            need: self.key.need,
            priority: self.key.priority,
            room: self.window.saturating_sub(self.permitted.len() as u32),
            takes_leftovers: self.key.takes_leftovers || !self.is_asked_for,
            wants,
        }
    }

    fn next_unreported(&mut self) -> Option<Tenant> {
        let tenant = self.unreported.take()?;
        let mut later = self
            .waiting
            .range((Excluded((tenant.clone(), i64::MAX, u64::MAX)), Unbounded));
        self.unreported = later.next().map(|((next, ..), _)| next.clone());
        Some(tenant)
    }

    pub(super) fn into_items(self) -> impl Iterator<Item = T> {
        self.waiting.into_values()
    }
}
