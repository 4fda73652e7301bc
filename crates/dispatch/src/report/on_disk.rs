//! Describes the items that wait only on disk, for the stats of backlogs, task queues and tenants.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_engine::TableFault;
use longhaul_limiter::{Limits, Need, Queue, Tenant};
use longhaul_types::{HubId, WorkKind};
use longhaul_waiting::{ClassId, Group, Index, Presence, RowClass};

use crate::paging::presence;
use crate::{Class, Dispatcher, FlowControl, Item, TenantStats};

/// The items of one class that wait only on disk.
pub(crate) struct UnreadWork<'a> {
    pub(crate) id: ClassId,
    pub(crate) rows: &'a RowClass,
    pub(crate) kind: WorkKind,
    pub(crate) items: u64,
    /// Their task queue.
    pub(crate) queue: Option<Arc<Queue>>,
    /// Their need, if they will wait at the gate.
    pub(crate) need: Option<Need>,
}

impl UnreadWork<'_> {
    pub(crate) fn hub(&self) -> HubId {
        self.id.hub
    }

    /// Returns the properties that decide which workers accept the items.
    pub(crate) fn class(&self) -> Class {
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

    /// Returns whether the items will wait at a gate at which tenants have limits of their own, and that is not paused.
    pub(crate) fn has_tenant_limits(&self, flow_control: &FlowControl) -> bool {
        let has_limits = self.queue.as_ref().is_some_and(|queue| {
            let of_named = queue.definition.tenants.values().map(|it| &it.limits);
            let mut all = of_named.chain([&queue.definition.tenant_limits]);
            all.any(|it| *it != Limits::default())
        });
        has_limits
            && self.need.is_some()
            && !self.is_in_paused_queue()
            && !flow_control.is_paused(self.hub())
    }

    /// Returns whether streams also ask for the items, so that only the limits hold them back.
    pub(crate) fn waits_for_tenant_limits(&self, flow_control: &FlowControl) -> bool {
        let gate = flow_control.gate(self.hub());
        let gate = gate.filter(|_| self.has_tenant_limits(flow_control));
        gate.into_iter().flat_map(|it| it.lanes()).any(|lane| {
            let (kind, class) = &lane.key.class;
            lane.is_asked_for && (*kind, &class.name) == (self.kind, &self.rows.name)
        })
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
    /// Returns the items of a task queue that [`tenant_stats`](super::tenant_stats) lacks; `None` if there are none. Leaves out rows that
    /// are still grouped by an earlier definition of the tenants.
    pub fn find(dispatcher: &Dispatcher, hub: HubId, queue: &str) -> Option<Self> {
        let mut unread = Self {
            index: dispatcher.paging.index()?.clone(),
            classes: Vec::new(),
            without_tenant: 0,
        };
        for work in unread_work(dispatcher).filter(|it| it.hub() == hub && it.need.is_some()) {
            match work.queue.filter(|it| &*it.name == queue) {
                Some(it) if it.definition.tenant.is_none() => unread.without_tenant += work.items,
                Some(it) if it.definition.tenant == work.rows.tenant_key => {
                    unread
                        .classes
                        .push((work.id, dispatcher.paging.windows().known_by_group(work.id)));
                }
                Some(_) | None => {}
            }
        }
        (unread.without_tenant > 0 || !unread.classes.is_empty()).then_some(unread)
    }

    /// Adds the items to the numbers of their tenants, or of one tenant. Drops the smallest tenants if there are many thousands.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn add_to(
        self,
        all: &mut BTreeMap<Tenant, TenantStats>,
        only: Option<&Tenant>,
    ) -> Result<(), TableFault> {
        let mut add = |tenant: Tenant, items: u64| {
            if items > 0 && only.is_none_or(|it| *it == tenant) {
                all.entry(tenant).or_default().waiting += items;
            }
            TenantStats::drop_smallest(all);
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

/// Returns the classes with items that wait only on disk, in the order of their ids.
pub(crate) fn unread_work(dispatcher: &Dispatcher) -> impl Iterator<Item = UnreadWork<'_>> {
    dispatcher.paging.windows().unread().filter_map(|unread| {
        let gate = dispatcher.flow_control.gate(unread.id.hub);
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

/// Returns the items that could be evicted, and that no window has.
pub fn outside_windows(dispatcher: &Dispatcher) -> Vec<Item> {
    let items = dispatcher.tracker.all().map(|(item, _)| item);
    items
        .filter(|it| {
            presence(dispatcher, it) == Presence::Queued
                && !dispatcher.paging.windows().has_item(&it.id())
        })
        .collect()
}
