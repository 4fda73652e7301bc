//! Decides for the leader how a cancellation advances, and predicts that for a dry run. These functions change nothing.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use longhaul_types::Timestamp;

use super::calls::{Backoff, Calls};
use super::{Advance, NEVER_TAG, Phase, Step, events};
use crate::command::Command;
use crate::commands::rewind::actions::{Entry, WorkKind};
use crate::dispatch::{committed_history, will_be_suspended};
use crate::history::read::{Stored, activity_tags, read};
use crate::instance::{Activity, InboxMessage, Instance, Status, Tags, Timer};
use crate::key::InstanceKey;
use crate::lists::{map, queue};
use crate::tables::{TableFault, Tables};

/// Maximum number of entries in [`Plan::calls`].
const PLANNED_CALLS_MAX: usize = 200;

/// Number of attempts of a canceled call up to which its backoffs end early. A policy without a limit would otherwise never pause.
const HASTENED_ATTEMPTS_MAX: u32 = 20;

/// The longest timer after a call's first failure that holds back a deferred event. A longer one is more likely the deadline of an approval.
const FIRST_BACKOFF_MAX: Duration = Duration::from_secs(300);

/// Number of open activities up to which the history is searched for their earlier attempts. Each batch of failures repeats that search.
const EXAMINED_ACTIVITIES_MAX: usize = 1_024;

/// The leader's knowledge about one instance.
pub trait LeaderFacts {
    /// Returns whether an activity with this name and these tags belongs to an uncancelable task queue.
    fn is_in_uncancelable_queue(&self, instance: &Instance, name: &str, tags: &Tags) -> bool;

    /// Returns the number of its activities that are at workers; `None` until the leases of earlier leaders are known.
    fn leased(&self) -> Option<usize>;

    /// Returns whether an activity has reached a worker.
    fn delivery(&self, seq: u64, activity: &Activity) -> Delivery;

    /// Returns whether its workers may retry failures that are marked as not retriable.
    fn may_retry_canceled_calls(&self) -> bool;
}

/// Whether an activity has reached a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It has not.
    Never,
    /// It may have, but no worker has it now.
    Earlier,
    /// A worker has it.
    Leased,
}

/// The leader's next move for a cancellation.
#[derive(Debug, Default)]
pub struct Next {
    /// The commands to propose. Their effects ask for another look if one is needed.
    pub commands: Vec<Command>,
    /// Whether the leader has to look again after a while, because the loss of a lease causes no command.
    pub waits_for_leases: bool,
}

/// The predicted effect of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The rule that applies.
    pub outlook: Outlook,
    /// The first open calls, including those that wait for a retry.
    pub calls: Vec<PlannedCall>,
    /// Number of all open calls that can be canceled.
    pub failing: u64,
    /// Number of the other open calls.
    pub uncancelable: u64,
    /// Number of the open children that the instance does not await. They are canceled, too.
    pub detached_children: u64,
}

/// An open call of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedCall {
    /// Its kind.
    pub kind: WorkKind,
    /// Name of the activity, orchestration or operation.
    pub name: Arc<str>,
    /// ID of the child or entity.
    pub target: Option<String>,
    /// Whether it runs anyway, and keeps its result.
    pub is_uncancelable: bool,
}

/// The rule that applies to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outlook {
    /// The instance has not begun, and is terminated.
    EndsAtOnce,
    /// Its calls fail.
    FailsCalls,
    /// It waits for a lock, for uncancelable activities or for a turn. The cancellation takes effect at its next wait.
    Postponed,
    /// It waits only for timers and external events, so its code has to listen for the event.
    OnlyEvent,
    /// It may be compensating, so it keeps running, and gets the event once it has no open call.
    Deferred {
        /// Name of the step whose failure it has caught.
        failed: Arc<str>,
    },
    /// It has finished, and the activities and descendants that it has left are canceled.
    StopsLeftWork,
    /// It has a cancellation, which continues.
    AlreadyCanceled,
    /// It has finished without leaving work, or is being terminated.
    AlreadyFinished,
}

/// Returns what a request would do now; `None` if there is no such instance.
///
/// # Errors
/// [`TableFault`] if the instance cannot be read.
pub fn plan(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    force: bool,
    leader: &dyn LeaderFacts,
) -> Result<Option<Plan>, TableFault> {
    let Some(instance) = tables.instance(key)?.cloned() else {
        return Ok(None);
    };
    let subject = Subject {
        key,
        instance: &instance,
        leader,
    };
    let mut plan = Plan {
        outlook: Outlook::AlreadyFinished,
        calls: Vec::new(),
        failing: 0,
        uncancelable: 0,
        detached_children: 0,
    };
    if !instance.accepts_cancellation(force) {
        if instance.cancellation.is_some() {
            plan.outlook = Outlook::AlreadyCanceled;
        }
        return Ok(Some(plan));
    }
    plan.detached_children = instance.open_detached();
    if instance.status == Status::Pending {
        plan.outlook = Outlook::EndsAtOnce;
    } else if instance.status.is_terminal() {
        plan.outlook = Outlook::StopsLeftWork;
        map::visit(tables, key, |_, it: &Activity| {
            let is_spared = subject.spares(&it.name, &it.event);
            plan.add(WorkKind::Activity, &it.name, None, is_spared);
            ControlFlow::Continue(())
        })?;
    } else {
        let calls = subject.calls(tables)?;
        plan.outlook = subject.outlook(&calls, force);
        for call in calls.open().chain(calls.backoffs().map(|it| it.call)) {
            let (action, is_spared) = (&call.action, subject.spares_call(&calls, call));
            let target = action.target.as_deref();
            plan.add(action.kind, &action.name, target, is_spared);
        }
    }
    Ok(Some(plan))
}

impl Plan {
    fn add(&mut self, kind: WorkKind, name: &Arc<str>, target: Option<&str>, is_spared: bool) {
        self.uncancelable += u64::from(is_spared);
        self.failing += u64::from(!is_spared);
        if self.calls.len() < PLANNED_CALLS_MAX {
            self.calls.push(PlannedCall {
                kind,
                name: name.clone(),
                target: target.map(str::to_owned),
                is_uncancelable: is_spared,
            });
        }
    }
}

/// Returns the leader's next move for the cancellation of an instance, with at most `limit` commands.
///
/// # Errors
/// [`TableFault`] if the instance cannot be read.
pub fn next(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    leader: &dyn LeaderFacts,
    (now, limit): (Timestamp, usize),
) -> Result<Next, TableFault> {
    let instance = tables.instance(key)?;
    let Some(instance) = instance.filter(|it| it.needs_cancellation_step()).cloned() else {
        return Ok(Next::default());
    };
    let cancellation = instance.cancellation.as_deref().expect("it needs a step");
    let subject = Subject {
        key,
        instance: &instance,
        leader,
    };
    let commands = match cancellation.phase {
        Phase::Requested => {
            // After a stop, only the retries that it has hastened can be open.
            let is_settled =
                instance.status.is_terminal() || cancellation.stopped_through.is_some();
            let other = match is_settled {
                true => None,
                false => subject.instead_of_stop(tables, cancellation.request.force)?,
            };
            vec![subject.advance(other.map_or_else(|| subject.stop(tables), Ok)?)]
        }
        Phase::Stopping if !instance.activities.is_empty() => {
            let canceled = instance.activities.len() - cancellation.spared.len();
            let commands = match leader.leased().is_some_and(|it| it < canceled) {
                true => subject.drops(tables, (now, limit), |seq, _| {
                    instance.cancels_activity(seq)
                })?,
                false => Vec::new(),
            };
            return Ok(Next {
                waits_for_leases: commands.is_empty(),
                commands,
            });
        }
        Phase::Stopping => Vec::from_iter(subject.delivery(tables)?.map(|it| subject.advance(it))),
        Phase::Deferred => vec![subject.advance(Step::Proceed {
            timers: Vec::new(),
            watches: !subject.has_only_waits(tables, cancellation.stopped_through)?,
        })],
        _ if cancellation.is_undecided() => subject.stop_retries(tables, (now, limit))?,
        _ => {
            let last = cancellation.stopped_through.unwrap_or(0);
            Vec::from_iter(subject.fire_old_timers(tables, last)?)
        }
    };
    Ok(Next {
        commands,
        waits_for_leases: false,
    })
}

struct Subject<'a> {
    key: &'a InstanceKey,
    instance: &'a Instance,
    leader: &'a dyn LeaderFacts,
}

impl Subject<'_> {
    fn calls(&self, tables: &mut dyn Tables) -> Result<Calls, TableFault> {
        let runs = committed_history(tables, self.key)?;
        Ok(Calls::of(runs.unwrap_or_default()))
    }

    fn advance(&self, step: Step) -> Command {
        Command::AdvanceCancellation(Box::new(Advance {
            key: self.key.clone(),
            execution: self.instance.execution.clone(),
            turn: self.instance.turns,
            step,
        }))
    }

    /// Returns whether the activity with this name and TaskScheduled event is uncancelable.
    fn spares(&self, name: &str, event: &[u8]) -> bool {
        let (tags, (tag, never)) = (activity_tags(event), NEVER_TAG);
        tags.get(tag)
            .is_some_and(|it| it.eq_ignore_ascii_case(never))
            || self
                .leader
                .is_in_uncancelable_queue(self.instance, name, &tags)
    }

    fn spares_call(&self, calls: &Calls, call: &Entry) -> bool {
        call.action.kind == WorkKind::Activity
            && self.spares(&call.action.name, &calls.events[call.index])
    }

    /// Returns the timers after which cancelable calls are retried.
    fn backoff_timers(&self, calls: &Calls) -> Vec<i32> {
        let cancelable = calls
            .backoffs()
            .filter(|it| !self.spares_call(calls, it.call));
        cancelable.map(|it| it.timer_id).collect()
    }

    fn has_cancelable_call(&self, calls: &Calls) -> bool {
        calls.open().any(|it| !self.spares_call(calls, it))
    }

    /// Returns whether the history does not show yet what the orchestrator waits for.
    fn is_behind(&self, calls: &Calls) -> bool {
        calls.events.is_empty() || self.instance.replay_pending || calls.has_buffered_messages()
    }

    /// Returns whether the orchestrator waits only for its own timers and for events, so that a listener cannot abandon a call.
    /// A backoff counts as a call, because the event does not stop a retry policy. A discarded turn has shown that the timers up to the
    /// number `own_through` are no backoffs.
    fn has_only_waits(
        &self,
        tables: &mut dyn Tables,
        own_through: Option<u64>,
    ) -> Result<bool, TableFault> {
        // This is asked after every turn, so an open activity saves reading the history.
        let mut awaits_activity = false;
        map::visit(tables, self.key, |_, it: &Activity| {
            awaits_activity = it.awaited_by == self.instance.execution;
            match awaits_activity {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        })?;
        if awaits_activity {
            return Ok(false);
        }
        let calls = self.calls(tables)?;
        if self.is_behind(&calls) || calls.open().next().is_some() || calls.waits_for_locks() {
            return Ok(false);
        }
        let mut own = BTreeSet::new();
        map::visit(tables, self.key, |seq, it: &Timer| {
            if own_through.is_none_or(|last| seq > last) {
                return ControlFlow::Break(());
            }
            own.insert(it.timer_id);
            ControlFlow::Continue(())
        })?;
        let has_backoff = calls.backoffs().any(|it| {
            !own.contains(&it.timer_id) && (it.attempts > 1 || it.length <= FIRST_BACKOFF_MAX)
        });
        Ok(!has_backoff)
    }

    /// Returns the rule for a live instance that has begun.
    fn outlook(&self, calls: &Calls, force: bool) -> Outlook {
        if self.is_behind(calls) {
            return Outlook::Postponed;
        }
        if let Some(call) = calls.caught_failure().filter(|_| !force) {
            let failed = call.action.name.clone();
            return Outlook::Deferred { failed };
        }
        if self.has_cancelable_call(calls) || !self.backoff_timers(calls).is_empty() {
            return Outlook::FailsCalls;
        }
        let has_spared = calls.open().next().is_some() || calls.backoffs().next().is_some();
        match has_spared || calls.waits_for_locks() {
            true => Outlook::Postponed,
            false => Outlook::OnlyEvent,
        }
    }

    /// Returns the first step for a live instance; `None` if its calls are to be stopped.
    fn instead_of_stop(
        &self,
        tables: &mut dyn Tables,
        force: bool,
    ) -> Result<Option<Step>, TableFault> {
        let calls = self.calls(tables)?;
        let timers = match self.outlook(&calls, force) {
            Outlook::Deferred { .. } => return Ok(Some(Step::Defer)),
            Outlook::Postponed => Vec::new(),
            Outlook::FailsCalls if self.has_cancelable_call(&calls) => return Ok(None),
            Outlook::FailsCalls if will_be_suspended(self.instance) => Vec::new(),
            // The next turn shows whether these were backoffs, or pauses before a compensation.
            Outlook::FailsCalls => self.backoff_timers(&calls),
            _ => return Ok(None),
        };
        Ok(Some(Step::Postpone { timers }))
    }

    fn stop(&self, tables: &mut dyn Tables) -> Result<Step, TableFault> {
        let mut spared = Vec::new();
        map::visit(tables, self.key, |seq, it: &Activity| {
            spared.extend(self.spares(&it.name, &it.event).then_some(seq));
            ControlFlow::Continue(())
        })?;
        Ok(Step::Stop { spared })
    }

    /// Returns the commands that fail the selected activities, except for those at workers.
    fn drops(
        &self,
        tables: &mut dyn Tables,
        (now, limit): (Timestamp, usize),
        selects: impl Fn(u64, &Activity) -> bool,
    ) -> Result<Vec<Command>, TableFault> {
        // A rewind removes earlier attempts from the history.
        let is_unknown =
            self.instance.rewound || self.instance.activities.len() > EXAMINED_ACTIVITIES_MAX;
        let later_attempts = match is_unknown {
            true => BTreeSet::new(),
            false => self.calls(tables)?.later_attempts(),
        };
        let mut commands = Vec::new();
        map::visit(tables, self.key, |seq, activity: &Activity| {
            let delivery = self.leader.delivery(seq, activity);
            if delivery != Delivery::Leased && selects(seq, activity) {
                // An attempt that has timed out may even still run.
                let may_have_started = delivery == Delivery::Earlier
                    || later_attempts.contains(&activity.task_id)
                    || is_unknown;
                commands.push(Command::CompleteActivity {
                    key: self.key.clone(),
                    execution: activity.execution.clone(),
                    seq,
                    event: events::dropped(now, activity.task_id, may_have_started),
                });
            }
            match commands.len() < limit {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            }
        })?;
        Ok(commands)
    }

    /// Returns the step for an instance whose activities and descendants have ended; `None` while an entity has yet to reply.
    fn delivery(&self, tables: &mut dyn Tables) -> Result<Option<Step>, TableFault> {
        let calls = self.calls(tables)?;
        let replies = Vec::from_iter(calls.open().filter_map(|it| it.action.request_id.clone()));
        let mut missing = BTreeSet::from_iter(replies.iter().cloned());
        queue::visit(tables, self.key, |message: &InboxMessage| {
            if let Stored::OperationCompleted(id)
            | Stored::OperationFailed(id)
            | Stored::Raised(id) = read(&message.event)
            {
                missing.remove(&id);
            }
            match missing.is_empty() {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        })?;
        if !missing.is_empty() {
            return Ok(None);
        }
        // The event does not stop a retry policy, whose attempts would otherwise run during the cleanup.
        let timers = self.backoff_timers(&calls);
        if !timers.is_empty() {
            return Ok(Some(Step::Postpone { timers }));
        }
        let kept = calls.open().filter(|it| self.spares_call(&calls, it));
        let kept = kept.map(|it| it.id).collect();
        Ok(Some(Step::Deliver { kept, replies }))
    }

    /// Returns the commands that fail the retries of canceled activities, or else the one that lets the cleanup continue.
    fn stop_retries(
        &self,
        tables: &mut dyn Tables,
        limits: (Timestamp, usize),
    ) -> Result<Vec<Command>, TableFault> {
        let calls = self.calls(tables)?;
        let repeats = BTreeSet::from_iter(calls.repeats().map(|it| it.id));
        if !repeats.is_empty() {
            let is_current = |it: &Activity| it.awaited_by == self.instance.execution;
            let is_repeat = |_, it: &Activity| is_current(it) && repeats.contains(&it.task_id);
            let drops = self.drops(tables, limits, is_repeat)?;
            if !drops.is_empty() {
                return Ok(drops);
            }
        }
        let backoffs = || calls.backoffs().filter(|it| it.is_canceled);
        // A timer after the first failure may also be a pause in the cleanup.
        let is_hastened = |it: &Backoff<'_>| {
            (it.attempts > 1 || self.leader.may_retry_canceled_calls())
                && it.attempts <= HASTENED_ATTEMPTS_MAX
        };
        Ok(vec![
            self.advance(Step::Proceed {
                timers: backoffs()
                    .filter(is_hastened)
                    .map(|it| it.timer_id)
                    .collect(),
                watches: !repeats.is_empty() || backoffs().next().is_some(),
            }),
        ])
    }

    /// Returns the command that fires the timers up to the number `last`, if the instance waits for nothing else. Source: the .NET SDK
    /// does not end an orchestration while it has a timer.
    fn fire_old_timers(
        &self,
        tables: &mut dyn Tables,
        last: u64,
    ) -> Result<Option<Command>, TableFault> {
        let (mut timer_ids, mut has_new) = (Vec::new(), false);
        map::visit(tables, self.key, |seq, it: &Timer| {
            timer_ids.push(it.timer_id);
            has_new = seq > last;
            match has_new {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        })?;
        if has_new {
            return Ok(None);
        }
        let calls = self.calls(tables)?;
        let is_idle = calls.open().next().is_none() && !calls.waits_for_locks();
        Ok(is_idle.then(|| Command::FireEarly {
            key: self.key.clone(),
            execution: self.instance.execution.clone(),
            timer_ids,
        }))
    }
}
