//! Holds back the limited work of one task hub in one partition, until the limiter has granted a permit for it.
//!
//! ```text
//!   hold ──► waits in its lane ──grant──► has a permit ──take──► leased; the caller adds its usage
//!                   ▲                          │
//!                   └──── the permit expires ──┘
//! ```
//!
//! A lane has room for permits only after a stream with free slots has asked for its items. So work that no worker accepts holds
//! nothing, and the order is decided shortly before the items are handed out.

mod holders;
mod lane;
mod ledger;
mod packed_set;
mod session;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::Hash;
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::{Duration, Instant};

use longhaul_types::InstanceId;

pub use self::holders::Holders;
use self::lane::{Lane, Permit};
use self::ledger::Ledger;
use self::session::Session;
use crate::hub_queues::HubQueues;
use crate::protocol::{Account, Need, Usage, WorkerPool};
use crate::values::{Priority, QueueName, Tenant};

/// A permit is returned if no stream takes its item within this time.
pub const PERMIT_LIFETIME: Duration = Duration::from_millis(350);

/// Maximum number of unused permits of one lane.
const WINDOW_MAX: u32 = 256;

/// Number of an instance's latest items among which its last one in a lane is looked for.
const LOOK_BACK_MAX: usize = 64;

/// An item that waits at a gate.
pub trait Waiter {
    /// Identifies its instance.
    type Flow: Clone + Ord + std::fmt::Debug;

    /// Returns its instance.
    fn flow(&self) -> &Self::Flow;

    /// Returns a number that no other item of the gate has.
    fn ticket(&self) -> u64;

    /// Returns the second since which it has waited.
    fn since(&self) -> i64;

    /// Returns how many tokens of a rate it could use: one, or one for each operation that an entity has ready.
    fn tokens(&self) -> u32;
}

/// Identifies a lane.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LaneKey<C> {
    /// Decides which streams may take the items.
    pub class: C,
    /// The task queue.
    pub queue: QueueName,
    /// The need of the items.
    pub need: Need,
    /// Their priority.
    pub priority: Priority,
    /// Whether workers keep giving them back, so that they get only the permits that are left over, regardless of priorities and tenants.
    pub is_given_back: bool,
}

/// The position of a new item among those of its tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueuePosition {
    /// Before all others.
    First,
    /// Instances take turns.
    InTurn,
    /// By this time, in microseconds since 1970.
    Since(i64),
}

/// Where an item waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hold {
    /// Its task queue and tenant.
    pub account: Account,
    /// Its need.
    pub need: Need,
}

/// An item that has left a gate with its permit.
#[derive(Debug)]
pub struct Permitted<C, T> {
    /// The class of its lane.
    pub class: C,
    /// The item.
    pub item: T,
    /// For how long it has had its permit.
    pub waited: Duration,
    /// Number of the permit's tokens, and so the maximum number of operations in a batch; `None` if no rate applies.
    pub tokens: Option<u32>,
    /// The account that has paid for them.
    pub account: Account,
}

/// The numbers of a lane.
#[derive(Debug)]
pub struct LaneView<'a, C, T> {
    /// The lane.
    pub key: &'a LaneKey<C>,
    /// Number of its items, with a permit or without.
    pub items: usize,
    /// Number of those for which streams should ask.
    pub offered: usize,
    /// Whether streams ask for its items, so that only the limits hold them back.
    pub is_asked_for: bool,
    /// The earliest [`Waiter::since`].
    pub oldest: Option<i64>,
    /// One of the items.
    pub example: Option<&'a T>,
}

/// The limited work of one task hub in one partition. `C` decides which streams may take an item.
#[derive(Debug)]
pub struct Gate<C, T: Waiter> {
    queues: Arc<HubQueues>,
    lanes: BTreeMap<u64, Lane<C, T>>,
    numbers: HashMap<LaneKey<C>, u64>,
    last_number: u64,
    /// The lane, tenant and rank of each item, by instance and ticket.
    index: BTreeMap<(T::Flow, u64), (u64, Tenant, i64)>,
    /// The lanes for whose items streams should ask.
    offering: BTreeSet<u64>,
    woken: Vec<C>,
    ledger: Ledger,
    session: Option<Session>,
    /// The lanes that have changed since the last report.
    changed: BTreeSet<u64>,
    /// See [`Report::crowded`](crate::Report::crowded).
    crowded: Vec<QueueName>,
    /// Whether the limiter needs one of these changes at once.
    is_urgent: bool,
}

impl<C: Clone + Eq + Hash, T: Waiter> Gate<C, T> {
    /// Creates a gate without items and without a session.
    #[must_use]
    pub fn new(queues: Arc<HubQueues>) -> Self {
        Self {
            queues,
            lanes: BTreeMap::new(),
            numbers: HashMap::new(),
            last_number: 0,
            index: BTreeMap::new(),
            offering: BTreeSet::new(),
            woken: Vec::new(),
            ledger: Ledger::default(),
            session: None,
            changed: BTreeSet::new(),
            crowded: Vec::new(),
            is_urgent: false,
        }
    }

    /// Returns the definitions.
    #[must_use]
    pub fn queues(&self) -> &Arc<HubQueues> {
        &self.queues
    }

    /// Uses other definitions from now on, and ends the session. If they sort work differently, call [`Gate::drain`] next.
    pub fn define(&mut self, queues: Arc<HubQueues>) {
        self.close();
        self.queues = queues;
        for number in Vec::from_iter(self.lanes.keys().copied()) {
            let lane = self.lanes.get_mut(&number).expect("just listed");
            lane.is_paused = is_paused(&self.queues, &lane.key.queue);
            self.update_offer(number);
        }
    }

    /// Removes all items, and ends the session.
    pub fn drain(&mut self) -> impl Iterator<Item = (C, T)> + use<C, T> {
        self.close();
        self.numbers.clear();
        self.index.clear();
        self.offering.clear();
        std::mem::take(&mut self.lanes)
            .into_values()
            .flat_map(|lane| {
                let class = lane.key.class.clone();
                lane.into_items().map(move |item| (class.clone(), item))
            })
    }

    /// Adds an item.
    pub fn hold(&mut self, key: LaneKey<C>, tenant: Tenant, position: QueuePosition, item: T) {
        let number = self
            .numbers
            .get(&key)
            .copied()
            .unwrap_or_else(|| self.add_lane(key));
        let lane = self
            .lanes
            .get_mut(&number)
            .expect("a numbered lane is there");
        let rank = match position {
            QueuePosition::Since(micros) => micros,
            QueuePosition::First => lane.first_rank(&tenant) - 1,
            QueuePosition::InTurn => {
                let latest = self.index.range(of_flow(item.flow())).rev();
                let last = latest
                    .take(LOOK_BACK_MAX)
                    .find(|(_, (lane, of, _))| (*lane, of) == (number, &tenant))
                    .map_or(i64::MIN, |(_, (.., rank))| *rank);
                lane.first_rank(&tenant).max(last) + 1
            }
        };
        self.index.insert(
            (item.flow().clone(), item.ticket()),
            (number, tenant.clone(), rank),
        );
        lane.insert((tenant.clone(), rank, item.ticket()), item);
        self.note_change(number, Some(&tenant));
    }

    fn add_lane(&mut self, key: LaneKey<C>) -> u64 {
        self.last_number += 1;
        self.numbers.insert(key.clone(), self.last_number);
        let is_paused = is_paused(&self.queues, &key.queue);
        self.lanes
            .insert(self.last_number, Lane::new(key, is_paused));
        self.last_number
    }

    /// Removes the items of an instance whose class and ticket match.
    pub fn remove(&mut self, flow: &T::Flow, matches: impl Fn(&C, u64) -> bool) {
        let items = self.index.range(of_flow(flow));
        let items = items
            .filter(|((_, ticket), (number, ..))| matches(&self.lanes[number].key.class, *ticket));
        for ticket in Vec::from_iter(items.map(|((_, ticket), _)| *ticket)) {
            let (number, tenant, rank) = self
                .index
                .remove(&(flow.clone(), ticket))
                .expect("just seen");
            self.return_permits(number, |it| it.position.2 == ticket);
            let lane = self
                .lanes
                .get_mut(&number)
                .expect("an indexed lane is there");
            lane.remove(&(tenant.clone(), rank, ticket));
            self.note_change(number, Some(&tenant));
        }
    }

    /// Records that a stream of a pool asks for the items whose class it `accepts`, and that streams have `slots` free slots for them.
    /// Returns the first priority of those that it may take now.
    pub fn ask(
        &mut self,
        pool: WorkerPool,
        accepts: impl Fn(&C) -> bool,
        slots: u32,
    ) -> Option<Priority> {
        let lanes = self
            .offering
            .iter()
            .filter(|it| !self.lanes[it].is_asked_for && accepts(&self.lanes[it].key.class));
        for number in Vec::from_iter(lanes.copied()) {
            self.lanes.get_mut(&number)?.pool = pool;
            self.set_window(number, true, slots);
        }
        let (priority, number) = self.next(accepts)?;
        self.lanes.get_mut(&number)?.pool = pool;
        Some(priority)
    }

    /// Returns the priority and the lane of the item that a stream would take.
    fn next(&self, accepts: impl Fn(&C) -> bool) -> Option<(Priority, u64)> {
        let lanes = self
            .offering
            .iter()
            .map(|number| (*number, &self.lanes[number]));
        let lanes = lanes.filter(|(_, lane)| accepts(&lane.key.class));
        let first = lanes.filter_map(|(number, lane)| {
            Some((lane.key.priority, lane.permitted.front()?.expires, number))
        });
        first.min().map(|(priority, _, number)| (priority, number))
    }

    /// Takes the next item with a permit. The caller must add the usage of its lease before the next report.
    pub fn take(
        &mut self,
        accepts: impl Fn(&C) -> bool,
        slots: u32,
        now: Instant,
    ) -> Option<Permitted<C, T>> {
        let (_, number) = self.next(accepts)?;
        let permit = self.lanes.get_mut(&number)?.take_permitted()?;
        Some(self.hand_out(number, permit, slots, now))
    }

    /// Does the same for an item whose permit [passes](crate::Grant::passes).
    pub fn take_passing(
        &mut self,
        accepts: impl Fn(&C) -> bool,
        slots: u32,
        now: Instant,
    ) -> Option<Permitted<C, T>> {
        let lanes = self.offering.iter().map(|it| (*it, &self.lanes[it]));
        let (number, _) = lanes
            .filter(|(_, lane)| lane.passing > 0 && accepts(&lane.key.class))
            .min_by_key(|(_, lane)| lane.key.priority)?;
        let permit = self.lanes.get_mut(&number)?.remove_permit(|it| it.passes)?;
        Some(self.hand_out(number, permit, slots, now))
    }

    fn hand_out(
        &mut self,
        number: u64,
        permit: Permit<T>,
        slots: u32,
        now: Instant,
    ) -> Permitted<C, T> {
        let lane = &self.lanes[&number];
        let account = lane.account(permit.tenant());
        self.ledger.subtract(&account, permit.usage(lane.key.need));
        self.index
            .remove(&(permit.item.flow().clone(), permit.position.2));
        let class = lane.key.class.clone();
        self.set_window(number, true, slots);
        let has_rate = self
            .queues
            .get(&account.queue)
            .is_some_and(|it| it.definition.has_rate_for(&account.tenant));
        Permitted {
            class,
            item: permit.item,
            waited: (now + PERMIT_LIFETIME).saturating_duration_since(permit.expires),
            tokens: has_rate.then_some(permit.tokens),
            account,
        }
    }

    /// Returns the permits that have expired. `has_workers` says whether any connected worker accepts a class. Such a lane keeps
    /// asking for one permit, because other work would otherwise always get a free slot before the permit arrives.
    pub fn expire(&mut self, now: Instant, has_workers: impl Fn(&C) -> bool) {
        if self.next_expiry().is_none_or(|at| at > now) {
            return;
        }
        for number in Vec::from_iter(self.offering.iter().copied()) {
            if self.return_permits(number, |it| it.expires <= now) {
                let slots = has_workers(&self.lanes[&number].key.class).into();
                self.set_window(number, false, slots);
            }
        }
    }

    /// Returns when the next permit expires.
    #[must_use]
    pub fn next_expiry(&self) -> Option<Instant> {
        self.offering
            .iter()
            .filter_map(|it| Some(self.lanes[it].permitted.front()?.expires))
            .min()
    }

    /// Lets items of a lane wait for a permit again. Returns whether there were any.
    fn return_permits(&mut self, number: u64, matches: impl Fn(&Permit<T>) -> bool) -> bool {
        let mut has_returned = false;
        while let Some(lane) = self.lanes.get_mut(&number)
            && let Some(permit) = lane.remove_permit(&matches)
        {
            let tenant = permit.tenant().clone();
            self.ledger
                .returned(&lane.account(&tenant), permit.usage(lane.key.need));
            lane.insert(permit.position, permit.item);
            self.note_change(number, Some(&tenant));
            has_returned = true;
        }
        has_returned
    }

    fn set_window(&mut self, number: u64, is_asked_for: bool, slots: u32) {
        let lane = self
            .lanes
            .get_mut(&number)
            .expect("an offering lane is there");
        // A lane that is asked for is offered again only with a permit, so it needs room for one.
        lane.window = slots.clamp(is_asked_for.into(), WINDOW_MAX);
        lane.has_expired = !is_asked_for && (lane.is_asked_for || lane.has_expired);
        lane.is_asked_for = is_asked_for;
        match lane.waiting().is_empty() {
            true => self.update_offer(number),
            false => self.note_change(number, None),
        }
    }

    /// Follows a change of a lane's room, or of the items of one of its tenants.
    fn note_change(&mut self, number: u64, tenant: Option<&Tenant>) {
        let lane = self
            .lanes
            .get_mut(&number)
            .expect("a changed lane is there");
        if self.session.is_some() && !lane.is_paused {
            lane.changed.extend(tenant.cloned());
            self.changed.insert(number);
            self.is_urgent = true;
        }
        self.update_offer(number);
    }

    fn update_offer(&mut self, number: u64) {
        let lane = &self.lanes[&number];
        if lane.offered() == 0 {
            self.offering.remove(&number);
        } else if self.offering.insert(number) {
            self.woken.push(lane.key.class.clone());
        }
    }

    /// Gives back the tokens of an item that was taken, but has reached no worker.
    pub fn refund(&mut self, account: &Account, tokens: u32) {
        self.ledger.refund(account, tokens);
    }

    /// Counts a lease or an instance.
    pub fn add_usage(&mut self, account: &Account, usage: Usage) {
        self.ledger.add(account, usage);
    }

    /// Stops counting it.
    pub fn subtract_usage(&mut self, account: &Account, usage: Usage) {
        self.ledger.subtract(account, usage);
    }

    /// Returns the instances that hold a slot.
    #[must_use]
    pub fn holders(&self) -> &Holders {
        self.ledger.holders()
    }

    /// Sets the account in which an instance holds a slot, and counts it there. Returns the previous account.
    pub fn set_slot(&mut self, id: &InstanceId, account: Option<&Account>) -> Option<Account> {
        self.ledger.set_slot(id, account)
    }

    /// Forgets all holders of slots, and ends the session.
    pub fn clear_instance_slots(&mut self) {
        self.close();
        self.ledger.clear_instance_slots();
    }

    /// Removes the lanes that have had no item since the last call.
    pub fn sweep(&mut self) {
        self.lanes.retain(|_, lane| {
            let is_empty = lane.waiting().is_empty() && lane.permitted.is_empty();
            let stays = !(std::mem::replace(&mut lane.is_idle, is_empty) && is_empty);
            stays || self.numbers.remove(&lane.key).is_none()
        });
    }

    /// Returns the classes of the items for which streams should ask from now on.
    pub fn take_woken(&mut self) -> Vec<C> {
        std::mem::take(&mut self.woken)
    }

    /// Returns the classes for which streams should ask, each with a number of items.
    pub fn offered(&self) -> impl Iterator<Item = (&LaneKey<C>, usize)> {
        self.offering
            .iter()
            .map(|it| (&self.lanes[it].key, self.lanes[it].offered()))
    }

    /// Returns the lanes with permits that pass, each with the number of these.
    pub fn passing(&self) -> impl Iterator<Item = (&LaneKey<C>, usize)> {
        let lanes = self.offering.iter().map(|it| &self.lanes[it]);
        lanes
            .filter(|it| it.passing > 0)
            .map(|it| (&it.key, it.passing))
    }

    /// Returns how many lanes and items it has.
    #[must_use]
    pub fn size(&self) -> (usize, usize) {
        (self.lanes.len(), self.index.len())
    }

    /// Returns the estimated size of the holders of slots and of the accounts, here and at the limiter.
    #[must_use]
    pub fn account_bytes(&self) -> usize {
        self.ledger.memory_bytes()
    }

    /// Returns the numbers of all lanes.
    pub fn lanes(&self) -> impl Iterator<Item = LaneView<'_, C, T>> {
        self.lanes.values().map(|lane| {
            let permitted = lane.permitted.front().map(|it| &it.item);
            LaneView {
                key: &lane.key,
                items: lane.waiting().len() + lane.permitted.len(),
                offered: lane.offered(),
                is_asked_for: lane.is_asked_for || lane.is_paused,
                oldest: lane
                    .oldest()
                    .into_iter()
                    .chain(permitted.map(T::since))
                    .min(),
                example: permitted.or(lane.waiting().values().next()),
            }
        })
    }

    /// Returns the tenant of each item in a task queue.
    pub fn tenants(&self, queue: &str) -> impl Iterator<Item = &Tenant> {
        let lanes = self
            .lanes
            .values()
            .filter(move |it| &*it.key.queue == queue);
        let positions = lanes.flat_map(|it| {
            it.waiting()
                .keys()
                .chain(it.permitted.iter().map(|it| &it.position))
        });
        positions.map(|(tenant, ..)| tenant)
    }

    /// Returns the instance and ticket of each item in a range of these, with its lane unless that is paused.
    pub fn items(
        &self,
        range: impl RangeBounds<(T::Flow, u64)>,
    ) -> impl Iterator<Item = (&(T::Flow, u64), Option<&LaneKey<C>>)> {
        self.index.range(range).map(|(item, (number, ..))| {
            let lane = &self.lanes[number];
            (item, (!lane.is_paused).then_some(&lane.key))
        })
    }

    /// Returns where an item waits, if it is here.
    #[must_use]
    pub fn find(&self, flow: &T::Flow, ticket: u64) -> Option<Hold> {
        let (number, tenant, _) = self.index.get(&(flow.clone(), ticket))?;
        let lane = &self.lanes[number];
        Some(Hold {
            account: lane.account(tenant),
            need: lane.key.need,
        })
    }
}

fn is_paused(queues: &HubQueues, queue: &str) -> bool {
    queues.pause().is_some()
        || queues
            .get(queue)
            .is_some_and(|it| it.definition.pause.is_some())
}

fn of_flow<F: Clone>(flow: &F) -> std::ops::RangeInclusive<(F, u64)> {
    (flow.clone(), 0)..=(flow.clone(), u64::MAX)
}
