//! Finds the instances whose work items do not advance: held, rejected by workers, leased for long, accepted by no worker, or in
//! a deadlock.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::attention::{Flag, Reason, Selector};
use longhaul_engine::{InstanceKey, Now};
use longhaul_limiter::Account;
use longhaul_types::{HubId, InstanceId, Timestamp};

use super::backlog::is_active;
use super::stuck_on_disk::{UnreadSource, unread_sources};
use crate::queue::fair_queue::Rank;
use crate::queue::tracker::ItemState;
use crate::{Class, Dispatcher, Item, Thresholds, WorkKind};

/// The long leases and the classes without a worker at one time. Its cost depends on the numbers of leases and classes, not on
/// that of queued items.
#[derive(Debug)]
pub struct StuckWork {
    pub(super) now: Now,
    waiting: Duration,
    hanging: BTreeMap<InstanceKey, Flag>,
    /// Classes in the ordinary queues that no worker accepts.
    queued: Vec<Unaccepted>,
    /// The same at the gates of task queues.
    gated: Vec<Unaccepted>,
    /// The same on disk.
    pub(super) unread: Vec<UnreadSource>,
    /// The accounts whose slots never become free.
    deadlocked: Vec<(HubId, Account)>,
}

/// A class that no worker accepts.
#[derive(Clone, Debug)]
pub(super) struct Unaccepted {
    pub(super) hub: HubId,
    pub(super) kind: WorkKind,
    pub(super) class: Class,
    /// When its last worker has left.
    pub(super) since: Timestamp,
}

/// Instances that may need attention because of their work items, and how far they have been listed.
#[derive(Debug)]
pub enum Source {
    /// Instances with items that are held because of a code mismatch.
    Held(Option<InstanceKey>),
    /// Instances whose items were given back again and again.
    Rejected(Option<InstanceKey>),
    /// Instances whose items have been at workers for long.
    Hanging(Vec<InstanceKey>),
    /// The queued items of a class that no worker accepts.
    Queued((HubId, WorkKind, Class), Option<Rank>),
    /// Items at the gate of a task hub that no worker accepts.
    Gated(HubId, Option<(InstanceKey, u64)>),
    /// The sub-orchestrations that wait in a deadlock for the slots of an account.
    Deadlocked((HubId, Account), Option<InstanceId>),
}

impl StuckWork {
    /// Finds the long leases, and the classes for which `lacks_workers_for` returns a long time.
    pub fn find(
        dispatcher: &Dispatcher,
        now: Now,
        thresholds: Thresholds,
        lacks_workers_for: impl Fn(HubId, WorkKind, &Class) -> Option<Duration>,
    ) -> Self {
        let deadlocked = dispatcher.flow_control.hubs().iter().flat_map(|(hub, it)| {
            let accounts = it.instance_slots.waiting.deadlocked_accounts();
            accounts.map(|account| (*hub, account.clone()))
        });
        let mut stuck = Self {
            now,
            waiting: thresholds.waiting,
            hanging: BTreeMap::new(),
            queued: Vec::new(),
            gated: Vec::new(),
            unread: Vec::new(),
            deadlocked: deadlocked.collect(),
        };
        let long = dispatcher.leases.all().filter(|lease| {
            now.at.since(lease.since) >= thresholds.hanging
                && is_active(dispatcher, lease)
                && !lease.is_kept()
        });
        for lease in long {
            let heartbeat = dispatcher.heartbeats.of(lease);
            let since = heartbeat.map_or(lease.since, |it| it.last.at);
            if now.at.since(since) < thresholds.hanging {
                continue;
            }
            let flag = stuck.flag(Reason::Hanging, since, &lease.class.name);
            let first = stuck
                .hanging
                .entry(lease.item.key().clone())
                .or_insert_with(|| flag.clone());
            *first = flag.min(first.clone());
        }
        // Entities are no instances, and the work of a paused hub waits on purpose.
        let unaccepted = |(hub, kind, class): (HubId, WorkKind, Class)| {
            if kind == WorkKind::Entity
                || dispatcher.flow_control.is_paused(hub)
                || class.is_given_back()
            {
                return None;
            }
            let time =
                lacks_workers_for(hub, kind, &class).filter(|it| *it >= thresholds.waiting)?;
            Some(Unaccepted {
                hub,
                kind,
                class,
                since: now.at - time,
            })
        };
        for (hub, kind, waiting) in dispatcher.queue.all() {
            let classes = waiting
                .queue
                .classes()
                .map(|(class, ..)| (hub, kind, class.clone()));
            stuck.queued.extend(classes.filter_map(unaccepted));
        }
        for (hub, gate) in dispatcher.flow_control.gates() {
            let lanes = gate.lanes().filter(|lane| lane.items > 0);
            let classes = lanes.map(|lane| (hub, lane.key.class.0, lane.key.class.1.clone()));
            stuck.gated.extend(classes.filter_map(unaccepted));
        }
        stuck.unread = unread_sources(dispatcher, unaccepted);
        stuck
    }

    /// Returns the sources of all instances that `selector` may select, of one hub or of all.
    pub fn sources(&self, hub: Option<HubId>, selector: &Selector) -> Vec<Source> {
        let is_wanted = |it: &&Unaccepted| {
            hub.is_none_or(|hub| hub == it.hub)
                && selector.may_admit(Reason::NoWorker, Some(&it.class.name))
        };
        let queued = self.queued.iter().filter(is_wanted);
        let mut sources = Vec::from_iter(
            queued.map(|it| Source::Queued((it.hub, it.kind, it.class.clone()), None)),
        );
        let mut gated = Vec::from_iter(self.gated.iter().filter(is_wanted).map(|it| it.hub));
        gated.dedup();
        sources.extend(gated.into_iter().map(|hub| Source::Gated(hub, None)));
        if selector.may_admit(Reason::Parked, None) || selector.may_admit(Reason::Refused, None) {
            sources.push(Source::Rejected(None));
        }
        if selector.may_admit(Reason::Held, None) {
            sources.push(Source::Held(None));
        }
        if selector.may_admit(Reason::Hanging, None) {
            sources.push(Source::Hanging(self.hanging.keys().cloned().collect()));
        }
        if selector.may_admit(Reason::Deadlocked, None) {
            let of_hub = self
                .deadlocked
                .iter()
                .filter(|(of, _)| hub.is_none_or(|hub| hub == *of));
            sources.extend(of_hub.map(|it| Source::Deadlocked(it.clone(), None)));
        }
        sources
    }

    /// Returns whether a wait that has begun at this time of the partition is long.
    pub(super) fn is_long(&self, since: Timestamp) -> bool {
        self.now.at.since(since) >= self.waiting
    }

    pub(super) fn flag(&self, reason: Reason, since: Timestamp, name: &Arc<str>) -> Flag {
        Flag {
            reason,
            since: since - self.now.ahead,
            name: name.clone(),
        }
    }

    /// Returns the next instances of a source, at most `limit`. Returns none at its end.
    pub fn list(
        &self,
        dispatcher: &Dispatcher,
        source: &mut Source,
        limit: usize,
    ) -> Vec<InstanceKey> {
        match source {
            Source::Held(after) => {
                let first = dispatcher.holds.key_after(after.as_ref());
                let keys = std::iter::successors(first, |it| dispatcher.holds.key_after(Some(it)));
                let page = Vec::from_iter(keys.take(limit).cloned());
                *after = page.last().cloned();
                page
            }
            Source::Rejected(after) => {
                let range = (after.as_ref().map_or(Unbounded, Excluded), Unbounded);
                let page = Vec::from_iter(
                    dispatcher
                        .tracker
                        .rejected()
                        .range::<InstanceKey, _>(range)
                        .take(limit)
                        .cloned(),
                );
                *after = page.last().cloned();
                page
            }
            Source::Hanging(rest) => rest.split_off(rest.len().saturating_sub(limit)),
            Source::Queued((hub, kind, class), after) => {
                let waiting = dispatcher.queue.get(*hub, *kind).into_iter();
                let flows = waiting.flat_map(|waiting| waiting.queue.flows(class, *after));
                let old = flows.take_while(
                    |(rank, _)| !matches!(rank, Rank::Since(since, _) if !self.is_long(*since)),
                );
                let (ranks, page): (Vec<Rank>, _) = old
                    .take(limit)
                    .map(|(rank, key)| (rank, key.clone()))
                    .unzip();
                *after = ranks.last().copied();
                page
            }
            Source::Deadlocked((hub, account), after) => {
                let limited = dispatcher.flow_control.hubs().get(hub).into_iter();
                let ids =
                    limited.flat_map(|it| it.instance_slots.waiting.of(account, after.as_ref()));
                let page =
                    Vec::from_iter(ids.take(limit).map(|id| InstanceKey::new(*hub, id.clone())));
                *after = page.last().map(|key| key.id.clone());
                page
            }
            Source::Gated(hub, after) => {
                let range = (after.take().map_or(Unbounded, Excluded), Unbounded);
                let items = dispatcher
                    .flow_control
                    .gate(*hub)
                    .map(|gate| gate.items(range));
                let page = Vec::from_iter(
                    items
                        .into_iter()
                        .flatten()
                        .take(limit)
                        .map(|(item, _)| item),
                );
                *after = page.last().map(|it| (*it).clone());
                page.into_iter().map(|(key, _)| key.clone()).collect()
            }
        }
    }

    /// Returns the first reason for attention that the work items of an instance give. Reads no records.
    pub fn flag_of(&self, dispatcher: &Dispatcher, key: &InstanceKey) -> Option<Flag> {
        if key.id.is_entity() {
            return None;
        }
        let held = dispatcher.holds.of(key).filter(|(_, it, _)| !it.has_ended);
        let held = held.map(|(_, it, class)| self.flag(Reason::Held, it.since, &class.name));
        let held = held.min();
        if held.is_some() || !dispatcher.tracker.is_live(key) {
            return held;
        }
        // A worker that has kept the item for long does not reject it.
        let rejections = dispatcher
            .tracker
            .rejections(key)
            .filter(|it| !it.leased_at.is_some_and(|at| self.is_long(at)));
        let rejected = rejections.map(|it| {
            let reason = if it.is_parked {
                Reason::Parked
            } else {
                Reason::Refused
            };
            self.flag(reason, it.since, it.name)
        });
        let of_hub = self.queued.iter().filter(|it| it.hub == key.hub);
        let queued = of_hub.filter_map(|it| {
            let queue = &dispatcher.queue.get(it.hub, it.kind)?.queue;
            Some((queue.waits_since(&it.class, key)?.max(it.since), &it.class))
        });
        let unaccepted = queued
            .chain(self.first_gated(dispatcher, key))
            .filter(|(since, _)| self.is_long(*since));
        let unaccepted =
            unaccepted.map(|(since, class)| self.flag(Reason::NoWorker, since, &class.name));
        let deadlocked = deadlocked_since(dispatcher, key);
        rejected
            .chain(self.hanging.get(key).cloned())
            .chain(unaccepted)
            .chain(deadlocked.map(|(since, name)| self.flag(Reason::Deadlocked, since, name)))
            .min()
    }

    /// Returns the first item of an instance that waits at a gate and that no worker accepts, and since when it has waited.
    fn first_gated<'a>(
        &self,
        dispatcher: &'a Dispatcher,
        key: &InstanceKey,
    ) -> Option<(Timestamp, &'a Class)> {
        let gate = dispatcher
            .flow_control
            .gate(key.hub)
            .filter(|_| !self.gated.is_empty())?;
        gate.items((key.clone(), 0)..=(key.clone(), u64::MAX))
            .find_map(|((_, ticket), lane)| {
                let (kind, class) = &lane?.class;
                let mut gated = self.gated.iter();
                let found =
                    gated.find(|it| (it.hub, it.kind, &it.class) == (key.hub, *kind, class))?;
                Some((
                    dispatcher
                        .tracker
                        .queued_since(key, *ticket)?
                        .max(found.since),
                    class,
                ))
            })
    }
}

/// Returns since when an instance has waited in a deadlock, and its name.
fn deadlocked_since<'a>(
    dispatcher: &'a Dispatcher,
    key: &InstanceKey,
) -> Option<(Timestamp, &'a Arc<str>)> {
    let limited = dispatcher.flow_control.hubs().get(&key.hub)?;
    let (found_at, class) = limited.instance_slots.waiting.deadlock_of(&key.id)?;
    let turn = Item::Turn(key.clone());
    let is_queued = matches!(dispatcher.tracker.state(&turn)?, ItemState::Queued { .. });
    is_queued.then_some((dispatcher.tracker.since(&turn)?.max(found_at), &class.name))
}
