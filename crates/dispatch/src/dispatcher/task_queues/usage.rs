//! Counts the leases and instances of task queues.
//!
//! An activity counts until its worker answers or is lost, even if its result is no longer wanted: no SDK can be told to stop it.

use std::collections::BTreeMap;
use std::time::Instant;

use longhaul_engine::history::read::parent_name;
use longhaul_engine::outstanding::read_active;
use longhaul_engine::{Instance, InstanceKey, Status, TableFault, Tables};
use longhaul_limiter::{Account, HubQueues, Queue, Usage, Work};
use longhaul_types::{HubId, InstanceId};

use super::super::Dispatcher;
use super::sorting::{with_work, work};
use super::{LimitedHub, TaskQueues, instant};
use crate::lease::{Body, Lease};
use crate::{Item, LeaseId};

/// The lease of an activity or a batch in a task queue.
#[derive(Debug)]
pub(super) struct CountedLease {
    pub(super) hub: HubId,
    pub(super) account: Account,
    pub(super) since: Instant,
    deadline: Option<Instant>,
    /// Set once the lease has ended, while the worker still runs the activity.
    voided: Option<Voided>,
}

#[derive(Debug)]
struct Voided {
    stream: u64,
    key: InstanceKey,
    /// The task id of the activity and its alias. A result without a token has one of them.
    task_ids: [i32; 2],
}

/// The instances of a hub that count against a limit.
#[derive(Debug, Default)]
pub(super) struct Places {
    pub(super) accounts: BTreeMap<InstanceKey, Account>,
    /// The instances after this key are not counted yet.
    uncounted_after: Option<InstanceKey>,
}

impl Places {
    pub(super) fn has(&self, key: &InstanceKey) -> bool {
        self.accounts.contains_key(key)
    }

    pub(super) fn are_counted(&self) -> bool {
        self.uncounted_after.is_none()
    }
}

/// Returns whether an instance counts against the limits of its task queue.
pub(super) fn counts(
    queues: &HubQueues,
    queue: &Queue,
    work: &Work<'_>,
    instance: &Instance,
) -> bool {
    queue.counts_instances
        && queues.counts(
            queue,
            work,
            instance
                .parent
                .as_ref()
                .map(|it| parent_name(&it.info))
                .as_deref(),
        )
}

impl LimitedHub {
    fn add_usage(&mut self, account: &Account, usage: Usage) {
        self.gate.add_usage(account, usage);
        let totals = self.totals.entry(account.queue.clone()).or_default();
        totals.running += u64::from(usage.running);
        totals.instances += u64::from(usage.instances);
    }

    fn subtract_usage(&mut self, account: &Account, usage: Usage) {
        self.gate.subtract_usage(account, usage);
        if let Some(totals) = self.totals.get_mut(&account.queue) {
            totals.running = totals.running.saturating_sub(usage.running.into());
            totals.instances = totals.instances.saturating_sub(usage.instances.into());
        }
    }

    /// Counts an instance that has begun, unless it is counted already.
    fn give_place(&mut self, key: &InstanceKey, instance: &Instance) {
        let (item, queues) = (Item::Turn(key.clone()), self.gate.queues());
        let work = work(&item, &instance.name, Some(instance), None);
        if !self.places.has(key)
            && let Some(selection) = queues
                .select(&work)
                .filter(|it| counts(queues, &it.queue, &work, instance))
        {
            self.add_usage(&selection.account(), Usage::INSTANCE);
            self.places
                .accounts
                .insert(key.clone(), selection.account());
        }
    }
}

impl TaskQueues {
    /// Notes a new lease.
    pub(in super::super) fn note_lease(&mut self, lease: &Lease) {
        if self.hub_mut(lease.item.key().hub).is_some() {
            self.uncounted_leases.push(lease.id.number);
        }
    }

    /// Notes that an instance has changed its status, or was deleted.
    pub(in super::super) fn note_instance(&mut self, key: &InstanceKey) {
        if self.hub_mut(key.hub).is_some() && !key.id.is_entity() {
            self.uncounted_instances.push(key.clone());
        }
    }

    /// Stops counting a lease, because its worker has answered or is lost.
    pub(in super::super) fn end_lease(&mut self, number: u64) {
        self.remove_lease(number);
    }

    pub(super) fn remove_lease(&mut self, number: u64) -> Option<CountedLease> {
        let counted = self.leases.remove(&number)?;
        if let Some(deadline) = counted.deadline {
            self.deadlines.remove(&(deadline, number));
        }
        self.hub_mut(counted.hub)?
            .subtract_usage(&counted.account, Usage::RUNNING);
        Some(counted)
    }

    /// Keeps counting an activity whose result is no longer wanted, if a worker has it.
    pub(in super::super) fn void_lease(&mut self, lease: &Lease) {
        match (
            self.leases.get_mut(&lease.id.number),
            &lease.stream,
            &lease.body,
        ) {
            (Some(counted), Some(stream), Body::Activity { task_id, .. }) => {
                counted.voided = Some(Voided {
                    stream: stream.id,
                    key: lease.item.key().clone(),
                    task_ids: [*task_id, lease.task_alias().unwrap_or(*task_id)],
                });
            }
            _ => self.end_lease(lease.id.number),
        }
    }

    fn end_voided(&mut self, matches: impl Fn(&Voided) -> bool) {
        let voided = self
            .leases
            .iter()
            .filter(|(_, it)| it.voided.as_ref().is_some_and(&matches));
        for number in Vec::from_iter(voided.map(|(number, _)| *number)) {
            self.end_lease(number);
        }
    }

    /// Stops counting the unwanted activities of a stream that has ended.
    pub(in super::super) fn end_stream(&mut self, stream: u64) {
        self.end_voided(|it| it.stream == stream);
    }
}

impl Dispatcher {
    /// Follows a worker's answer under a lease that has ended.
    pub fn note_late_answer(&mut self, id: LeaseId) {
        if self
            .task_queues
            .leases
            .get(&id.number)
            .is_some_and(|it| it.voided.is_some())
        {
            self.task_queues.end_lease(id.number);
        }
    }

    /// Does the same for a worker that echoes no tokens.
    pub fn note_late_answer_of(&mut self, key: &InstanceKey, task_id: i32) {
        self.task_queues
            .end_voided(|it| it.key == *key && it.task_ids.contains(&task_id));
    }

    /// Counts a lease by the present definitions.
    pub(super) fn count_lease(
        &mut self,
        tables: &mut dyn Tables,
        number: u64,
    ) -> Result<(), TableFault> {
        let is_at_worker = |it: &&mut Lease| {
            (it.stream.is_some() || it.reconnects_until.is_some())
                && it.committing == 0
                && !matches!(it.body, Body::Kept)
        };
        let Some(lease) = self.leases.get_mut(&number).filter(is_at_worker) else {
            return Ok(());
        };
        let (hub, task_queues) = (lease.item.key().hub, &mut self.task_queues);
        let before = task_queues.remove_lease(number);
        let Some(limited) = task_queues.hub_mut(hub) else {
            return Ok(());
        };
        if let Item::Turn(key) = &lease.item {
            if let Some(instance) = tables
                .instance(key)?
                .filter(|it| it.status == Status::Pending)
            {
                limited.give_place(key, instance);
            }
            return Ok(());
        }
        let selection = with_work(tables, &lease.item, &lease.class.name, |work, _| {
            limited.gate.queues().select(work)
        })?;
        lease.class.queue = selection.as_ref().map(|it| it.queue.name.clone());
        let Some(selection) = selection else {
            return Ok(());
        };
        let (account, since) = (
            selection.account(),
            before.map_or_else(instant, |it| it.since),
        );
        limited.add_usage(&account, Usage::RUNNING);
        let timeout = selection
            .queue
            .definition
            .timeout
            .filter(|_| matches!(lease.item, Item::Activity(..)));
        let deadline = timeout.map(|it| since + it);
        task_queues
            .deadlines
            .extend(deadline.map(|at| (at, number)));
        task_queues.leases.insert(
            number,
            CountedLease {
                hub,
                account,
                since,
                deadline,
                voided: None,
            },
        );
        Ok(())
    }

    /// Counts an instance that has changed its status, or was deleted. A pending one gets its place with the lease of its turn.
    pub(super) fn count_instance(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<(), TableFault> {
        let Some(limited) = self.task_queues.hub_mut(key.hub) else {
            return Ok(());
        };
        match tables.instance(key)?.filter(|it| has_begun(it)) {
            Some(instance) => limited.give_place(key, instance),
            None => {
                if let Some(account) = limited.places.accounts.remove(key) {
                    limited.subtract_usage(&account, Usage::INSTANCE);
                }
            }
        }
        Ok(())
    }

    /// Forgets the instances of a hub, to count them in slices.
    pub(super) fn begin_counting_instances(&mut self, hub: HubId) {
        let limited = self.task_queues.hub_mut(hub).expect("it has definitions");
        for account in std::mem::take(&mut limited.places.accounts).into_values() {
            limited.subtract_usage(&account, Usage::INSTANCE);
        }
        let any_count = limited.gate.queues().all().any(|it| it.counts_instances);
        limited.places.uncounted_after =
            any_count.then(|| InstanceKey::new(hub, InstanceId::trusted("")));
    }

    pub(super) fn count_instances(
        &mut self,
        tables: &mut dyn Tables,
        hub: HubId,
        limit: usize,
    ) -> Result<(), TableFault> {
        let limited = self.task_queues.hub_mut(hub).expect("it has definitions");
        let Some(after) = limited.places.uncounted_after.take() else {
            return Ok(());
        };
        let (_, next) = read_active(tables, Some(&after), limit, |tables, key| {
            if key.hub == hub
                && let Some(instance) = tables.instance(key)?.filter(|it| has_begun(it))
            {
                limited.give_place(key, instance);
            }
            Ok(())
        })?;
        limited.places.uncounted_after = next.filter(|it| it.hub == hub);
        Ok(())
    }
}

fn has_begun(instance: &Instance) -> bool {
    matches!(instance.status, Status::Running | Status::Suspended)
}
