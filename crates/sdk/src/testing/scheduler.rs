//! Does the work of a server in the hub for tests: carries out decisions, and delivers their results in the order of time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use super::Error;
use super::entities::{Entity, Request};
use super::instance::{ExecutionId, Instance, StepId};
use super::runtime::ActivityRuntime;
use crate::activity::{Caller, Heartbeats};
use crate::data::Payload;
use crate::executor::after;
use crate::history::{Action, Ending, HistoryEvent, Invocation, Name, Outcome};
use crate::program::Functions;
use crate::{Failure, Fault};

/// The first time of the clock, after the epoch.
pub(super) const BEGINNING: Duration = Duration::from_secs(1_893_456_000);

/// Number of events in one call after which a program counts as endless.
const EVENTS_MAX: usize = 100_000;

type Fake = Box<dyn FnMut(Payload) -> Outcome>;

pub(super) struct Scheduler {
    pub(super) functions: Arc<Functions>,
    pub(super) now: SystemTime,
    pub(super) instances: BTreeMap<String, Instance>,
    pub(super) entities: BTreeMap<String, Entity>,
    pub(super) fakes: BTreeMap<Name, Fake>,
    pub(super) durations: BTreeMap<Name, Duration>,
    /// By time, and then in the order in which they were scheduled.
    queue: BTreeMap<(SystemTime, u64), Due>,
    last_number: u64,
    runtime: ActivityRuntime,
}

/// Something that happens at a time.
pub(super) enum Due {
    Turn(ExecutionId),
    Activity(StepId, Invocation),
    ForExecution(ExecutionId, HistoryEvent),
    /// An event for the execution that is current by then.
    ForInstance(String, HistoryEvent),
    ForEntity(String, Request),
}

impl Scheduler {
    pub(super) fn new(functions: Functions) -> Self {
        Self {
            functions: Arc::new(functions),
            now: SystemTime::UNIX_EPOCH + BEGINNING,
            instances: BTreeMap::new(),
            entities: BTreeMap::new(),
            fakes: BTreeMap::new(),
            durations: BTreeMap::new(),
            queue: BTreeMap::new(),
            last_number: 0,
            runtime: ActivityRuntime::default(),
        }
    }

    pub(super) fn schedule(&mut self, at: SystemTime, due: Due) {
        self.last_number += 1;
        self.queue.insert((at.max(self.now), self.last_number), due);
    }

    /// Runs what is due, as long as `continues` accepts the time of the next event.
    pub(super) fn run_while(
        &mut self,
        continues: impl Fn(&Self, SystemTime) -> bool,
    ) -> Result<(), Error> {
        for _ in 0..EVENTS_MAX {
            let is_due = self
                .queue
                .keys()
                .next()
                .is_some_and(|(at, _)| continues(self, *at));
            let Some(((at, _), due)) = is_due.then(|| self.queue.pop_first()).flatten() else {
                return Ok(());
            };
            self.now = at;
            match due {
                Due::Turn(execution) => self.turn(&execution)?,
                Due::Activity(step, call) => self.run_activity(step, call)?,
                Due::ForExecution(execution, event) => self.deliver(&execution, event),
                Due::ForInstance(id, event) => {
                    if let Some(instance) = self.instances.get(&id) {
                        self.deliver(&instance.id.clone(), event);
                    }
                }
                Due::ForEntity(id, request) => self.run_entity(&id, request)?,
            }
        }
        Err(Error::Endless)
    }

    pub(super) fn has_ended(&self, id: &str) -> bool {
        self.instances.get(id).is_some_and(|it| it.ending.is_some())
    }

    /// Returns the instance if this execution of it is running.
    pub(super) fn running(&mut self, execution: &ExecutionId) -> Option<&mut Instance> {
        let instance = self.instances.get_mut(&execution.instance);
        instance.filter(|it| it.id == *execution && it.ending.is_none())
    }

    /// Starts an instance, unless one with the id is running.
    pub(super) fn start(&mut self, instance: String, call: Invocation, parent: Option<StepId>) {
        if self.instances.contains_key(&instance) && !self.has_ended(&instance) {
            let failure =
                Failure::new("AlreadyExists", format!("instance '{instance}' is running"));
            return self.end_step(parent, Err(failure));
        }
        self.last_number += 1;
        let id = ExecutionId {
            instance: instance.clone(),
            number: self.last_number,
        };
        self.instances.insert(
            instance,
            Instance::new(&self.functions, id.clone(), call.name.clone(), parent),
        );
        // The ids that an execution makes depend on this time, and must differ although the clock stands still.
        let at = self.now + Duration::from_micros(id.number);
        self.deliver(&id, HistoryEvent::Started { call, at });
    }

    pub(super) fn deliver(&mut self, execution: &ExecutionId, event: HistoryEvent) {
        let Some(instance) = self.running(execution) else {
            return;
        };
        if let HistoryEvent::Raised(event) = &event
            && event.is_cancel()
        {
            return self.cancel(execution, event);
        }
        instance.inbox.push(event);
        if instance.inbox.len() == 1 || instance.cancellation.is_some() {
            self.schedule(self.now, Due::Turn(execution.clone()));
        }
    }

    fn end_step(&mut self, step: Option<StepId>, outcome: Outcome) {
        if let Some((execution, id)) = step {
            self.deliver(&execution, HistoryEvent::Ended { id, outcome });
        }
    }

    fn turn(&mut self, execution: &ExecutionId) -> Result<(), Fault> {
        let now = self.now;
        let Some(decision) = self
            .running(execution)
            .map_or(Ok(None), |it| it.turn_unless_held(now))?
        else {
            return Ok(());
        };
        for (id, action) in decision.actions {
            self.carry_out(execution.clone(), id, action);
        }
        if let Some((_, ending)) = decision.ending {
            self.end(execution, ending);
        }
        self.stop_calls(execution);
        Ok(())
    }

    fn carry_out(&mut self, sender: ExecutionId, id: i32, action: Action) {
        match action {
            Action::Activity(call) => {
                let duration = self.durations.get(&*call.name).copied().unwrap_or_default();
                self.schedule(after(self.now, duration), Due::Activity((sender, id), call));
            }
            Action::Child { instance, call } => self.start(instance, call, Some((sender, id))),
            Action::Timer(at) => self.schedule(
                at,
                Due::ForExecution(sender, HistoryEvent::TimerFired { id }),
            ),
            Action::Raise { instance, event } => self.schedule(
                self.now,
                Due::ForInstance(instance, HistoryEvent::Raised(event)),
            ),
            Action::Call { request, message } => {
                self.send_operation(message, Some(sender), Some(request))
            }
            Action::Signal { message, .. } => self.send_operation(message, Some(sender), None),
            Action::Lock { section, entities } => self.lock_next(sender, section, entities.into()),
            Action::Unlock { entity, .. } => {
                self.schedule(self.now, Due::ForEntity(entity, Request::Unlock(sender)))
            }
        }
    }

    pub(super) fn end(&mut self, execution: &ExecutionId, ending: Ending) {
        self.release_locks(execution);
        let Some(instance) = self.running(execution) else {
            return;
        };
        let parent = instance.parent.take();
        if let Some(reason) = instance.reason_for_ending_as_canceled(&ending) {
            instance.ending = Some(Ending::Terminated(reason));
            let failure = Failure::canceled("the sub-orchestration was canceled");
            return self.end_step(parent, Err(failure));
        }
        instance.ending = Some(ending.clone());
        match ending {
            Ending::Returned(outcome) => self.end_step(parent, outcome),
            Ending::Terminated(output) => {
                self.end_step(
                    parent,
                    Err(Failure::new(
                        "Terminated",
                        "the sub-orchestration was terminated",
                    )),
                );
                let is_child = |it: &&Instance| {
                    it.parent
                        .as_ref()
                        .is_some_and(|(parent, _)| parent == execution)
                };
                let children: Vec<_> = self
                    .instances
                    .values()
                    .filter(is_child)
                    .map(|it| it.id.clone())
                    .collect();
                for child in children {
                    self.deliver(&child, HistoryEvent::Terminated(output.clone()));
                }
            }
            Ending::ContinuedAsNew {
                input,
                version,
                carried,
            } => {
                let (name, status) = (instance.name.clone(), instance.status.take());
                let cancellation = instance.cancellation.take();
                self.start(
                    execution.instance.clone(),
                    Invocation::new(name, version, input),
                    parent,
                );
                let next = self
                    .instances
                    .get_mut(&execution.instance)
                    .expect("just started");
                next.status = status;
                next.cancellation = cancellation;
                next.inbox
                    .extend(carried.into_iter().map(HistoryEvent::Raised));
            }
        }
    }

    fn run_activity(&mut self, step: StepId, call: Invocation) -> Result<(), Fault> {
        let outcome = match self.fakes.get_mut(&*call.name) {
            Some(fake) => fake(call.input),
            None => {
                let (execution, id) = &step;
                let is_wanted = self.running(execution).is_some_and(|it| it.wants(*id));
                let caller = Caller {
                    instance: execution.instance.clone(),
                    execution: execution.number.to_string(),
                    step: *id,
                    repeat: call.marks.repeat,
                    trace_parent: None,
                    heartbeats: match is_wanted {
                        true => Heartbeats::Dropped,
                        false => Heartbeats::Rejected,
                    },
                };
                let running = self.functions.run_activity(caller, call)?;
                self.runtime.block_on(running)
            }
        };
        self.end_step(Some(step), outcome);
        Ok(())
    }
}
