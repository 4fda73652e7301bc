//! Counts the activities and batches of task queues that are at workers.
//!
//! An activity counts until its worker responds or is lost, even if its result is no longer wanted: no SDK can be told to stop it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_limiter::{Account, QueueName};
use longhaul_types::{HubId, NodeId, Timestamp};

use super::failures::Timeouts;
use super::sorting::with_work;
use super::{FlowControl, instant};
use crate::lease::{Body, Lease};
use crate::{Item, LeaseId};

/// The lease of an activity or a batch in a task queue.
#[derive(Debug)]
pub(crate) struct CountedLease {
    pub(crate) hub: HubId,
    pub(crate) account: Account,
    pub(crate) since: Instant,
    pub(super) timeouts: Timeouts,
    /// When it has to be checked for a timeout.
    pub(super) deadline: Option<Instant>,
    /// Set once the lease has ended, while the worker still runs the activity.
    pub(crate) voided: Option<Voided>,
}

#[derive(Debug)]
pub(crate) struct Voided {
    pub(crate) stream: u64,
    /// The node and the number of that stream, if it is open elsewhere.
    pub(crate) origin: Option<(NodeId, u64)>,
    pub(crate) key: InstanceKey,
    pub(crate) name: Arc<str>,
    pub(crate) leased_at: Timestamp,
    /// The task id of the activity and its alias. A result without a token has one of them.
    task_ids: [i32; 2],
}

impl FlowControl {
    /// Returns the leases of activities and batches that count, by number.
    pub(crate) fn counted_leases(&self) -> &BTreeMap<u64, CountedLease> {
        &self.leases
    }

    /// Notes a new lease.
    pub(crate) fn note_lease(&mut self, lease: &Lease) {
        if self.hub_mut(lease.item.key().hub).is_some() {
            self.uncounted_leases.push(lease.id.number);
        }
    }

    /// Stops counting a lease, because its worker has responded or is lost.
    pub(crate) fn end_lease(&mut self, number: u64) {
        self.remove_lease(number);
    }

    pub(super) fn remove_lease(&mut self, number: u64) -> Option<CountedLease> {
        let counted = self.leases.remove(&number)?;
        if let Some(deadline) = counted.deadline {
            self.deadlines.remove(&(deadline, number));
        }
        self.hub_mut(counted.hub)?
            .subtract_running(&counted.account);
        Some(counted)
    }

    /// Keeps counting an activity whose result is no longer wanted, if a worker has it.
    pub(crate) fn void_lease(&mut self, lease: &Lease) {
        match (
            self.leases.get_mut(&lease.id.number),
            lease.stream(),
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
    pub(crate) fn end_stream(&mut self, stream: u64) {
        self.end_voided(|it| it.stream == stream);
    }

    /// Follows a worker's response under a lease that has ended.
    pub(crate) fn note_late_response(&mut self, id: LeaseId) {
        if self
            .leases
            .get(&id.number)
            .is_some_and(|it| it.voided.is_some())
        {
            self.end_lease(id.number);
        }
    }

    /// Does the same for a worker that echoes no tokens.
    pub fn note_late_response_of(&mut self, key: &InstanceKey, task_id: i32) {
        self.end_voided(|it| it.key == *key && it.task_ids.contains(&task_id));
    }

    /// Counts the lease of a running activity or batch by the present definitions. Returns its task queue.
    pub(crate) fn count_lease(
        &mut self,
        tables: &mut dyn Tables,
        lease: &Lease,
    ) -> Result<Option<QueueName>, TableFault> {
        let (hub, number) = (lease.item.key().hub, lease.id.number);
        let before = self.remove_lease(number);
        let Some(limited) = self.hub_mut(hub) else {
            return Ok(None);
        };
        let selection = with_work(tables, &lease.item, &lease.class.name, |work, _| {
            limited.gate.queues().select(work)
        })?;
        let Some(selection) = selection else {
            return Ok(None);
        };
        let (account, since) = (
            selection.account(),
            before.as_ref().map_or_else(instant, |it| it.since),
        );
        limited.add_running(&account);
        let definition = &selection.queue.definition;
        let timeouts = match lease.item {
            Item::Activity(..) => Timeouts {
                total: definition.timeout,
                // A new heartbeat timeout counts from now, so that it does not fail the running activities at once.
                silence: definition.heartbeat_timeout.map(|timeout| {
                    let earlier = before.and_then(|it| it.timeouts.silence);
                    let unchanged = earlier.filter(|(it, _)| *it == timeout);
                    unchanged.unwrap_or_else(|| (timeout, instant()))
                }),
            },
            Item::Turn(_) | Item::Batch(_) => Timeouts::default(),
        };
        let deadline = timeouts.first(since, None).map(|(at, _)| at);
        self.deadlines.extend(deadline.map(|at| (at, number)));
        self.leases.insert(
            number,
            CountedLease {
                hub,
                account,
                since,
                timeouts,
                deadline,
                voided: None,
            },
        );
        Ok(Some(selection.queue.name.clone()))
    }
}
