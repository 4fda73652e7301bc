//! Passes items, leases and instances between [flow control](crate::flow_control) and the other components.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use longhaul_engine::{InstanceKey, ReadBudget, TableFault, Tables};
use longhaul_limiter::HubQueues;
use longhaul_types::HubId;

use super::{Dispatcher, Position};
use crate::queue::Entry;
use crate::queue::tracker::ItemState;
use crate::{Claimable, Class, Item, WorkKind};

impl Dispatcher {
    /// Uses these definitions from now on. Hubs that are missing have none.
    pub fn define(&mut self, definitions: &BTreeMap<HubId, Arc<HubQueues>>) {
        for hub in self
            .flow_control
            .define(definitions, &mut self.queue, &self.leases)
        {
            let resumed = Claimable(self)
                .classes()
                .into_iter()
                .filter(|(of, ..)| *of == hub);
            self.effects
                .woken
                .extend(resumed.map(|(hub, kind, class, _)| (hub, kind, class)));
        }
    }

    /// Selects the task queues of the items, leases and instances that have changed. Returns by when
    /// [`Dispatcher::tend_task_queues`] has to be called because of the changes.
    pub fn sort(&mut self, tables: &mut dyn Tables) -> Result<Option<Instant>, TableFault> {
        self.count_changes(tables)?;
        for entry in self.flow_control.take_unsorted() {
            self.sort_entry(tables, entry)?;
        }
        Ok(self
            .flow_control
            .publish(self.queue.counts(), &mut self.effects))
    }

    /// Returns the permits that have expired, and sorts and counts up to `limit` items and instances from before a change of the
    /// definitions. `has_workers` says whether any connected worker accepts a class.
    pub fn tend_task_queues(
        &mut self,
        tables: &mut dyn Tables,
        limit: usize,
        has_workers: impl Fn(HubId, WorkKind, &Class) -> bool,
    ) -> Result<(), TableFault> {
        self.count_changes(tables)?;
        for hub in Vec::from_iter(self.flow_control.hubs().keys().copied()) {
            for key in self.flow_control.next_uncounted(tables, hub, limit)? {
                self.count_instance(tables, &key)?;
            }
            let (budget, mut left) = (ReadBudget::begin(tables), limit);
            while left > 0
                && !budget.is_spent(tables)
                && let Some((class, queued)) = self.flow_control.next_to_resort(hub)
            {
                let since = self.tracker.since(&queued.item).unwrap_or(self.now);
                self.sort_entry(
                    tables,
                    Entry::at_back(queued.item, class, queued.ticket, since),
                )?;
                left -= 1;
            }
            let has_workers = |kind, class: &Class| has_workers(hub, kind, class);
            self.flow_control
                .tend(hub, has_workers, (self.queue.counts(), &mut self.effects));
        }
        Ok(())
    }

    /// Lets a sub-orchestration that waits for a slot begin above the limit. It still follows rates and pauses.
    pub fn lend_slot(&mut self, key: &InstanceKey) {
        let item = Item::Turn(key.clone());
        if let Some(ItemState::Queued { ticket, lost }) = self.tracker.state(&item)
            && let Some(class) = self.flow_control.lend_slot(key)
        {
            self.purge(key, item.kind(), |it| it == ticket);
            self.queue(item, class, lost, Position::Front);
        }
    }

    /// Counts the instances and leases that have changed. That must precede the sorting of items, whose needs depend on it.
    fn count_changes(&mut self, tables: &mut dyn Tables) -> Result<(), TableFault> {
        let (instances, leases) = self.flow_control.take_uncounted();
        for key in instances {
            self.count_instance(tables, &key)?;
        }
        for number in leases {
            let Some(lease) = self.leases.by_number(number) else {
                continue;
            };
            if let Item::Turn(key) = &lease.item {
                self.count_instance(tables, &key.clone())?;
            } else if lease.is_running() {
                let queue = self.flow_control.count_lease(tables, lease)?;
                self.leases.set_task_queue(number, queue);
            }
        }
        Ok(())
    }

    fn count_instance(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<(), TableFault> {
        let needs_instance_slot =
            self.flow_control
                .count_instance(tables, key, (&self.tracker, &self.leases))?;
        // The completion of a lost turn would begin its instance without a slot.
        if needs_instance_slot
            && let Some(ItemState::Queued { lost, .. } | ItemState::Delayed { lost, .. }) =
                self.tracker.state(&Item::Turn(key.clone()))
            && let Some(number) = lost
        {
            self.end_lease(number);
        }
        Ok(())
    }

    /// Puts an entry into the ordinary queue or to the gate, unless it is outdated.
    fn sort_entry(&mut self, tables: &mut dyn Tables, entry: Entry) -> Result<(), TableFault> {
        let is_current = match self.tracker.state(&entry.item) {
            Some(ItemState::Queued { ticket, .. } | ItemState::Delayed { ticket, .. }) => {
                ticket == entry.ticket
            }
            Some(ItemState::Leased { lease }) => {
                lease == entry.ticket
                    && self.leases.by_number(lease).is_some_and(|it| it.is_offered)
            }
            None => false,
        };
        let items = (&self.tracker, &self.batch_limits);
        if is_current && let Some(entry) = self.flow_control.sort(tables, entry, items, self.now)? {
            self.queue.push(entry, &mut self.effects);
        }
        Ok(())
    }
}
