//! Describes the items that wait only on disk, for the figures of backlogs, task queues and tenants, and for inspections.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_engine::dispatch::turn_ready;
use longhaul_engine::history::read::activity_tags;
use longhaul_engine::instance::Activity;
use longhaul_engine::{Entity, Instance, InstanceKey, Now, TableFault};
use longhaul_limiter::{Limits, Need, Queue, Tenant, Work};
use longhaul_types::{HubId, Timestamp, WorkKind};
use longhaul_waiting::{ClassId, Group, Index, RowClass, batch_since, turn_since, work};

use super::super::{Dispatcher, ItemLocation, ItemStatus, TenantFigures};
use crate::{Class, Item};

/// Number of tenants that [`UnreadTenants::add_to`] keeps at least: those with the most waiting items.
const TENANTS_MAX: usize = 4_096;

/// The items of one class that wait only on disk.
pub(in super::super) struct UnreadWork<'a> {
    pub(in super::super) id: ClassId,
    pub(in super::super) rows: &'a RowClass,
    pub(in super::super) kind: WorkKind,
    pub(in super::super) items: u64,
    /// Their task queue.
    pub(in super::super) queue: Option<Arc<Queue>>,
    /// Their need, if they will wait at the gate.
    pub(in super::super) need: Option<Need>,
}

impl UnreadWork<'_> {
    pub(in super::super) fn hub(&self) -> HubId {
        self.id.hub
    }

    /// Returns the properties that decide which workers accept the items.
    pub(in super::super) fn class(&self) -> Class {
        Class::new(
            self.rows.name.clone(),
            self.rows.version.clone(),
            self.rows.dialect,
        )
    }

    pub(super) fn is_in_paused_queue(&self) -> bool {
        self.queue
            .as_ref()
            .is_some_and(|it| it.definition.pause.is_some())
    }
}

/// The rows of a task queue whose items are not in memory. Counting them by tenant takes long, and needs no lock.
#[derive(Debug)]
pub struct UnreadTenants {
    index: Arc<dyn Index>,
    /// Each class with the numbers of its known rows by tenant.
    classes: Vec<(ClassId, BTreeMap<Group, u64>)>,
    /// Number of the items of a task queue without tenants.
    without_tenant: u64,
}

impl UnreadTenants {
    /// Adds the items to the numbers of their tenants, or of one tenant. Drops the smallest tenants if there are many thousands.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn add_to(
        self,
        all: &mut BTreeMap<Tenant, TenantFigures>,
        only: Option<&Tenant>,
    ) -> Result<(), TableFault> {
        let mut add = |tenant: Tenant, items: u64| {
            if items > 0 && only.is_none_or(|it| *it == tenant) {
                all.entry(tenant).or_default().waiting += items;
            }
            if all.len() > 2 * TENANTS_MAX {
                let mut sorted = Vec::from_iter(std::mem::take(all));
                sorted.sort_by_key(|(_, it)| Reverse((it.waiting, it.running, it.instances)));
                all.extend(sorted.into_iter().take(TENANTS_MAX));
            }
        };
        add(Tenant::default(), self.without_tenant);
        for (class, known) in &self.classes {
            self.index.count_groups(*class, only, &mut |tenant, rows| {
                let known = known.get(&tenant).copied().unwrap_or(0);
                add(tenant, rows.saturating_sub(known));
            })?;
        }
        Ok(())
    }
}

impl Dispatcher {
    /// Returns the classes with items that wait only on disk, in the order of their ids.
    pub(in super::super) fn unread_work(&self) -> impl Iterator<Item = UnreadWork<'_>> {
        self.windows.unread().filter_map(|unread| {
            let gate = self.task_queues.gate(unread.id.hub);
            let selected = gate.and_then(|it| unread.class.select(it.queues()));
            let gated = selected
                .as_ref()
                .filter(|(queue, need)| queue.definition.holds(*need));
            Some(UnreadWork {
                id: unread.id,
                rows: unread.class,
                kind: unread.class.work_kind()?,
                items: unread.items,
                need: gated.map(|(_, need)| *need),
                queue: selected.map(|(queue, _)| queue),
            })
        })
    }

    /// Returns whether streams ask for the items of a class, so that only limits hold them back, and tenants have limits of their own.
    pub(super) fn waits_for_tenant_limits(&self, work: &UnreadWork<'_>) -> bool {
        let has_tenant_limits = work.queue.as_ref().is_some_and(|queue| {
            let of_named = queue.definition.tenants.values().map(|it| &it.limits);
            let mut all = of_named.chain([&queue.definition.tenant_limits]);
            all.any(|it| *it != Limits::default())
        });
        let gate = self.task_queues.gate(work.hub()).filter(|_| {
            has_tenant_limits
                && work.need.is_some()
                && !work.is_in_paused_queue()
                && !self.task_queues.is_paused(work.hub())
        });
        gate.into_iter().flat_map(|it| it.lanes()).any(|lane| {
            let (kind, class) = &lane.key.class;
            lane.is_asked_for && (*kind, &class.name) == (work.kind, &work.rows.name)
        })
    }

    /// Returns the items of a task queue that [`Dispatcher::tenant_figures`] lacks; `None` if there are none. Leaves out rows that
    /// are still grouped by an earlier definition of the tenants.
    pub fn unread_tenants(&self, hub: HubId, queue: &str) -> Option<UnreadTenants> {
        let mut unread = UnreadTenants {
            index: self.index.clone()?,
            classes: Vec::new(),
            without_tenant: 0,
        };
        for work in self
            .unread_work()
            .filter(|it| it.hub() == hub && it.need.is_some())
        {
            match work.queue.filter(|it| &*it.name == queue) {
                Some(it) if it.definition.tenant.is_none() => unread.without_tenant += work.items,
                Some(it) if it.definition.tenant == work.rows.tenant_key => {
                    unread
                        .classes
                        .push((work.id, self.windows.known_by_group(work.id)));
                }
                Some(_) | None => {}
            }
        }
        (unread.without_tenant > 0 || !unread.classes.is_empty()).then_some(unread)
    }

    /// Returns the state of an instance's turn if that waits only on disk.
    pub fn unread_turn(
        &self,
        key: &InstanceKey,
        instance: &Instance,
        now: Now,
    ) -> Option<ItemStatus> {
        let item = Item::Turn(key.clone());
        let work = work((item.kind(), key), &instance.name, Some(instance), None);
        let since = turn_ready(instance, now.real()).then(|| turn_since(instance))?;
        self.unread_status(&item, &work, Some(instance), since + now.ahead)
    }

    /// Does the same for an activity.
    pub fn unread_activity(
        &self,
        (key, seq): (&InstanceKey, u64),
        (instance, activity): (&Instance, &Activity),
        now: Now,
    ) -> Option<ItemStatus> {
        let (item, tags) = (
            Item::Activity(key.clone(), seq),
            activity_tags(&activity.event),
        );
        let work = work(
            (item.kind(), key),
            &activity.name,
            Some(instance),
            Some(&tags),
        );
        self.unread_status(
            &item,
            &work,
            Some(instance),
            activity.scheduled_at + now.ahead,
        )
    }

    /// Does the same for the batch of an entity.
    pub fn unread_batch(&self, key: &InstanceKey, entity: &Entity, now: Now) -> Option<ItemStatus> {
        let item = Item::Batch(key.clone());
        let work = work((item.kind(), key), key.id.entity_name()?, None, None);
        let since = entity.batch_ready().then(|| batch_since(entity))?;
        self.unread_status(&item, &work, None, since + now.ahead)
    }

    fn unread_status(
        &self,
        item: &Item,
        work: &Work<'_>,
        instance: Option<&Instance>,
        since: Timestamp,
    ) -> Option<ItemStatus> {
        (self.index.is_some() && self.tracker.place(item).is_none()).then(|| ItemStatus {
            place: ItemLocation::Queued,
            since,
            is_taken_over: false,
            is_redelivered: item.kind() == WorkKind::Activity && since <= self.led_since,
            setbacks: 0,
            parked: false,
            overlong_bytes: None,
            abandon_reason: None,
            hold: self.task_queues.hold_of(item, work, instance),
            ignored_priority: None,
        })
    }
}
