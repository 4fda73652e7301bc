//! Advances [cancellations](longhaul_engine::cancel) with the leader's knowledge of leases and task queues.

use std::time::Duration;

use longhaul_dispatch::WorkKind;
use longhaul_engine::cancel::{self, Delivery, LeaderFacts, Plan, Step};
use longhaul_engine::instance::{Activity, Tags};
use longhaul_engine::{Command, Instance, InstanceKey, Now, TableFault, Tables};
use longhaul_types::Timestamp;
use longhaul_waiting::{AlarmKind, work};

use super::{Due, Leader, Notifications};
use crate::timers::Alarm;

/// Maximum number of commands for cancellations that are proposed together.
const COMMANDS_MAX: usize = 512;

/// Pause between two checks whether a canceled activity has lost its lease.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

struct Facts<'a> {
    leader: &'a Leader,
    key: &'a InstanceKey,
}

impl LeaderFacts for Facts<'_> {
    fn is_in_uncancelable_queue(&self, instance: &Instance, name: &str, tags: &Tags) -> bool {
        let work = work(
            (WorkKind::Activity, self.key),
            name,
            Some(instance),
            Some(tags),
        );
        let queues = self.leader.definitions.get(&self.key.hub);
        let selection = queues.and_then(|it| it.select(&work));
        selection.is_some_and(|it| it.queue.definition.uncancelable)
    }

    fn leased(&self) -> Option<usize> {
        let leader = self.leader;
        (!leader.awaits_leases()).then(|| leader.dispatcher.leased_activities(self.key))
    }

    fn delivery(&self, seq: u64, activity: &Activity) -> Delivery {
        self.leader.dispatcher.delivery_of(self.key, seq, activity)
    }

    fn may_retry_canceled_calls(&self) -> bool {
        self.leader.dispatcher.may_retry_any_failure(self.key.hub)
    }
}

impl Leader {
    /// Returns what a cancellation of an instance would do now; `None` if there is no such instance.
    pub(crate) fn plan_cancellation(
        &self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        force: bool,
    ) -> Result<Option<Plan>, TableFault> {
        cancel::plan(tables, key, force, &Facts { leader: self, key })
    }

    /// Follows a change of an instance's cancellation.
    pub(super) fn follow_cancellation(
        &mut self,
        tables: &mut dyn Tables,
        key: InstanceKey,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        let instance = tables.instance(&key)?;
        self.symptoms.follow(&key, instance);
        if instance.is_some_and(Instance::needs_cancellation_step) {
            self.arm(Timestamp::EPOCH, Alarm::Cancel(key), notifications);
        }
        Ok(())
    }

    /// Adds the next commands for the cancellation of an instance to `due`. Returns false if that has no room for further ones.
    pub(super) fn advance_cancellation(
        &mut self,
        tables: &mut dyn Tables,
        (key, now): (InstanceKey, Now),
        due: &mut Due,
        notifications: &mut Notifications,
    ) -> Result<bool, TableFault> {
        if due.cancellations.iter().any(|(_, it)| *it == key) {
            return Ok(true);
        }
        let room = COMMANDS_MAX.saturating_sub(due.cancellations.len()).max(1);
        let facts = Facts {
            leader: self,
            key: &key,
        };
        let next = cancel::next(tables, &key, &facts, (now.real(), room))?;
        for command in next.commands {
            count(&command);
            due.cancellations.push((command, key.clone()));
        }
        if next.waits_for_leases && !self.timers.has(&key, AlarmKind::Cancel) {
            self.arm(
                now.real() + LEASE_CHECK_INTERVAL,
                Alarm::Cancel(key),
                notifications,
            );
        }
        Ok(due.cancellations.len() < COMMANDS_MAX)
    }
}

fn count(command: &Command) {
    match command {
        Command::CompleteActivity { .. } => {
            metrics::counter!("longhaul_canceled_activities_total").increment(1);
        }
        Command::AdvanceCancellation(advance) => {
            let outcome = match advance.step {
                Step::Deliver { .. } => "delivered",
                Step::Defer => "deferred",
                Step::Stop { .. } | Step::Postpone { .. } | Step::Proceed { .. } => return,
            };
            metrics::counter!("longhaul_cancellations_total", "outcome" => outcome).increment(1);
        }
        _ => {}
    }
}
