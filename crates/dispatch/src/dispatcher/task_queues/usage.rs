//! Counts the activities and batches of task queues that are at workers.
//!
//! An activity counts until its worker answers or is lost, even if its result is no longer wanted: no SDK can be told to stop it.

use std::sync::Arc;
use std::time::Instant;

use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_limiter::{Account, Usage};
use longhaul_types::{HubId, NodeId, Timestamp};

use super::super::Dispatcher;
use super::sorting::with_work;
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
    pub(super) voided: Option<Voided>,
}

#[derive(Debug)]
pub(super) struct Voided {
    pub(super) stream: u64,
    /// The node and the number of that stream, if it is open elsewhere.
    pub(super) origin: Option<(NodeId, u64)>,
    pub(super) key: InstanceKey,
    pub(super) name: Arc<str>,
    pub(super) leased_at: Timestamp,
    /// The task id of the activity and its alias. A result without a token has one of them.
    task_ids: [i32; 2],
}

impl LimitedHub {
    pub(super) fn add_usage(&mut self, account: &Account, usage: Usage) {
        self.gate.add_usage(account, usage);
        let totals = self.totals.entry(account.queue.clone()).or_default();
        totals.running += u64::from(usage.running);
        totals.instances += u64::from(usage.instances);
    }

    pub(super) fn subtract_usage(&mut self, account: &Account, usage: Usage) {
        self.gate.subtract_usage(account, usage);
        if let Some(totals) = self.totals.get_mut(&account.queue) {
            totals.running = totals.running.saturating_sub(usage.running.into());
            totals.instances = totals.instances.saturating_sub(usage.instances.into());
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
                    origin: stream.origin,
                    key: lease.item.key().clone(),
                    name: lease.class.name.clone(),
                    leased_at: lease.since,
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
        if let Some(Item::Turn(key)) = self.leases.get(&number).map(|it| it.item.clone()) {
            return self.count_instance(tables, &key);
        }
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
}
