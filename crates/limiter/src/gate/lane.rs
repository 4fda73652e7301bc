//! The items of one task queue that wait for the same workers, with the same need and priority.

use std::collections::{BTreeMap, BTreeSet, VecDeque, btree_map};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::num::NonZeroU64;
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Instant;

use super::{LaneKey, WINDOW_MAX, Waiter};
use crate::protocol::{Account, Demand, Need, Usage, Want, WorkerPool};
use crate::values::{Priority, Tenant};

/// Number of permits among which one may pass the first.
const PASSED_MAX: usize = 16;

/// Maximum number of a tenant's items that one report counts. With fewer than a lane has room for, later priorities would get
/// permits while its items wait.
const WANTED_MAX: usize = WINDOW_MAX as usize;

/// The position of an item in its lane: its tenant, its rank there, and its ticket.
pub(super) type Position = (Tenant, i64, u64);

/// An item with a permit.
#[derive(Debug)]
pub(super) struct Permit<T> {
    pub(super) position: Position,
    pub(super) item: T,
    pub(super) expires: Instant,
    pub(super) tokens: u32,
    /// See [`Grant::passes`](crate::Grant::passes).
    pub(super) passes: bool,
}

impl<T> Permit<T> {
    pub(super) fn tenant(&self) -> &Tenant {
        &self.position.0
    }

    pub(super) fn usage(&self, need: Need) -> Usage {
        Usage::of_permit(need).with_tokens(self.tokens)
    }
}

#[derive(Debug)]
pub(super) struct Lane<C, T> {
    pub(super) key: LaneKey<C>,
    /// See [`Demand::class`]. Nodes of different builds may compute different hashes, which only makes the order less exact.
    class_hash: Option<NonZeroU64>,
    waiting: BTreeMap<Position, T>,
    /// Numbers of the waiting items by [`Waiter::since`].
    ages: BTreeMap<i64, usize>,
    /// Whether an item could have used more than one token.
    has_batches: bool,
    /// The items with a permit, in the order in which these expire.
    pub(super) permitted: VecDeque<Permit<T>>,
    /// Number of those that pass.
    pub(super) passing: usize,
    /// Whether the last item that was taken has passed others.
    has_passed: bool,
    /// Maximum number of items with a permit, unless some pass.
    pub(super) window: u32,
    /// Whether a stream has asked for its items since it was created, or since a permit last expired.
    pub(super) is_asked_for: bool,
    /// The workers that have asked last.
    pub(super) pool: WorkerPool,
    /// See [`Demand::has_expired`].
    pub(super) has_expired: bool,
    pub(super) is_paused: bool,
    /// Whether it has had no item since the last sweep.
    pub(super) is_idle: bool,
    /// The tenants whose items have changed since the last report.
    pub(super) changed: BTreeSet<Tenant>,
    /// The first tenant that this session has not reported yet.
    pub(super) unreported: Option<Tenant>,
}

impl<C: Hash, T: Waiter> Lane<C, T> {
    pub(super) fn new(key: LaneKey<C>, is_paused: bool) -> Self {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&key.class);
        Self {
            key,
            class_hash: NonZeroU64::new(hash),
            waiting: BTreeMap::new(),
            ages: BTreeMap::new(),
            has_batches: false,
            permitted: VecDeque::new(),
            passing: 0,
            has_passed: false,
            window: 0,
            is_asked_for: false,
            pool: WorkerPool::default(),
            has_expired: false,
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

    pub(super) fn add_permit(&mut self, permit: Permit<T>) {
        self.passing += usize::from(permit.passes);
        self.permitted.push_back(permit);
    }

    /// Removes the first permit that matches.
    pub(super) fn remove_permit(
        &mut self,
        matches: impl Fn(&Permit<T>) -> bool,
    ) -> Option<Permit<T>> {
        self.remove_permit_at(self.permitted.iter().position(matches)?)
    }

    fn remove_permit_at(&mut self, index: usize) -> Option<Permit<T>> {
        let permit = self.permitted.remove(index)?;
        self.passing -= usize::from(permit.passes);
        Some(permit)
    }

    /// Takes the next item with a permit. That of a tenant without a backlog here goes before those of a tenant with one, which has
    /// filled the window. Only every second item may, so that such tenants cannot starve the others.
    pub(super) fn take_permitted(&mut self) -> Option<Permit<T>> {
        let has_backlog = |permit: &Permit<T>| self.positions(permit.tenant()).next().is_some();
        let first = self.permitted.front()?;
        let mut candidates = self.permitted.iter().take(PASSED_MAX);
        let passing = if !self.has_passed && has_backlog(first) {
            candidates.position(|it| it.tenant() != first.tenant() && !has_backlog(it))
        } else {
            None
        };
        self.has_passed = passing.is_some();
        self.remove_permit_at(passing.unwrap_or(0))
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
        self.has_batches |= item.tokens() > 1;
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
        self.items_of(tenant).map(|(position, _)| position)
    }

    fn items_of(&self, tenant: &Tenant) -> btree_map::Range<'_, Position, T> {
        let all = (tenant.clone(), i64::MIN, 0)..=(tenant.clone(), i64::MAX, u64::MAX);
        self.waiting.range(all)
    }

    /// Returns the rank of a tenant's next item. If all have permits, it is that of the last one, since they may wait again.
    pub(super) fn first_rank(&self, tenant: &Tenant) -> i64 {
        let permitted = self.permitted.iter().rev().map(|it| &it.position);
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
            let batches =
                self.items_of(&tenant)
                    .take(if self.has_batches { WANTED_MAX } else { 0 });
            let tokens = batches.map(|(_, item)| item.tokens()).collect();
            wants.push(Want {
                tenant,
                count,
                since,
                tokens,
            });
            *budget -= 1;
        }
        Demand {
            lane: number,
            queue: self.key.queue.clone(),
            class: self.class_hash,
            need: self.key.need,
            priority: self.priority_for_permits(),
            room: self.window.saturating_sub(self.permitted.len() as u32),
            is_unclaimed: !self.is_asked_for,
            is_given_back: self.key.is_given_back,
            pool: self.pool,
            has_expired: std::mem::take(&mut self.has_expired),
            has_workers: self.window > 0 && !self.key.is_given_back,
            wants,
        }
    }

    /// Returns the same priority for all items that keep being given back. Urgent ones that no worker begins would otherwise use up
    /// a rate before the others are tried again.
    fn priority_for_permits(&self) -> Priority {
        if self.key.is_given_back {
            Priority::LAST
        } else {
            self.key.priority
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
