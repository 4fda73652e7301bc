//! Instances: how they begin, their inbox, and when a turn is due.

use std::collections::{BTreeMap, VecDeque};

use longhaul_engine::FeatureLevel;
use longhaul_types::Timestamp;

use super::Model;
use super::children::{ParentLink, Waiting};
use super::locks::Inside;
use super::post::Says;
use super::slip::Slip;
use super::time::Timer;
use super::turns::Task;
use crate::model::values::{
    Event, Failure, Id, InstanceView, NewInstance, Parent, Reply, Reuse, Started, Status, Tags,
    Text, What,
};

/// One orchestration instance.
pub(super) struct Instance {
    pub(super) name: String,
    pub(super) version: Text,
    pub(super) execution: Id,
    /// The first execution.
    pub(super) origin: Id,
    pub(super) family: super::descendants::Family,
    /// Status after the last committed turn.
    pub(super) status: Status,
    pub(super) created: Timestamp,
    pub(super) updated: Timestamp,
    pub(super) completed: Option<Timestamp>,
    pub(super) start: Option<Timestamp>,
    pub(super) input: Text,
    pub(super) output: Text,
    pub(super) failure: Option<Failure>,
    pub(super) custom_status: Text,
    /// Whether the custom status is an earlier generation's.
    pub(super) custom_status_inherited: bool,
    pub(super) tags: Tags,
    pub(super) parent: Option<ParentLink>,
    /// The request that created the instance.
    pub(super) request: Option<u64>,
    /// Messages that wait for the orchestrator, in order of arrival.
    pub(super) inbox: VecDeque<Pending>,
    /// Whether a turn is due even if the inbox is empty, because the instance was rewound.
    pub(super) replay_pending: bool,
    /// Number of committed turns and forced ends.
    pub(super) turns: u64,
    /// The signals and events of the turn that failed, which the first turn after the rewind does not send again.
    pub(super) withdrawn: Vec<What>,
    /// The history of this generation.
    pub(super) history: Vec<Event>,
    /// Changes whenever a leased turn becomes stale.
    pub(super) episode: u64,
    /// The orchestrator's clock in the last turn.
    pub(super) clock: Option<Timestamp>,
    /// Activities without a result; they may outlive the execution that scheduled them.
    pub(super) tasks: BTreeMap<u64, Task>,
    pub(super) timers: BTreeMap<u64, Timer>,
    pub(super) children: BTreeMap<u64, Waiting>,
    /// Critical sections that were requested and not left.
    pub(super) sections: BTreeMap<Id, Inside>,
}

/// A message that waits for a turn.
#[derive(Clone)]
pub(super) struct Pending {
    pub(super) event: Event,
    /// The only execution that may get it; `None` for any.
    pub(super) execution: Option<Id>,
    /// When it was sent, if it is an external event.
    pub(super) sent: Option<Timestamp>,
}

/// An orchestration that is about to start.
pub(super) struct Beginning {
    pub(super) name: String,
    pub(super) version: Text,
    pub(super) input: Text,
    pub(super) start: Option<Timestamp>,
    pub(super) tags: Tags,
    pub(super) request: Option<u64>,
    pub(super) parent: Option<ParentLink>,
}

impl From<NewInstance> for Beginning {
    fn from(new: NewInstance) -> Self {
        Self {
            name: new.name,
            version: new.version,
            input: new.input,
            start: new.start,
            tags: new.tags,
            request: new.request,
            parent: None,
        }
    }
}

impl Instance {
    /// Returns the status that clients see. If the instance has begun, a queued suspend or resume already counts.
    /// PENDING stays until the first turn.
    pub(super) fn visible_status(&self) -> Status {
        match self.status {
            Status::Running | Status::Suspended if self.will_be_suspended() => Status::Suspended,
            Status::Running | Status::Suspended => Status::Running,
            status => status,
        }
    }

    /// Returns whether the instance is suspended once its inbox has been consumed. The last suspend or resume counts.
    pub(super) fn will_be_suspended(&self) -> bool {
        let events = self.inbox.iter().rev();
        let mut words = events.filter_map(|it| match it.event.what {
            What::ExecutionSuspended(_) => Some(true),
            What::ExecutionResumed(_) => Some(false),
            _ => None,
        });
        words.next().unwrap_or(self.status == Status::Suspended)
    }

    fn wakes_a_suspended_one(&self) -> bool {
        self.inbox.iter().any(|it| {
            matches!(
                it.event.what,
                What::ExecutionResumed(_) | What::ExecutionTerminated { .. }
            )
        })
    }

    pub(super) fn is_live(&self) -> bool {
        !self.status.is_terminal()
    }

    pub(super) fn view(&self, id: &str) -> InstanceView {
        InstanceView {
            id: id.to_owned(),
            name: self.name.clone(),
            version: self.version.clone(),
            execution: self.execution.clone(),
            status: self.visible_status(),
            created: self.created,
            updated: self.updated,
            completed: self.completed,
            start: self.start,
            input: self.input.clone(),
            output: self.output.clone(),
            failure: self.failure.clone(),
            custom_status: self.custom_status.clone(),
            tags: self.tags.clone(),
            parent: self.parent.as_ref().map(|it| it.parent.instance.clone()),
        }
    }

    /// Returns the first event of an execution. Only the first generation has a scheduled start.
    pub(super) fn started(&self, id: &str, start: Option<Timestamp>) -> Event {
        Event::inbound(What::ExecutionStarted(Started {
            name: self.name.clone(),
            version: self.version.clone(),
            input: self.input.clone(),
            instance: id.to_owned(),
            execution: self.execution.clone(),
            parent: self.parent.as_ref().map(|it| it.parent.clone()),
            start,
            tags: self.tags.clone(),
        }))
    }

    /// Returns the instance as described to its children.
    pub(super) fn as_parent(&self, id: &str, task: i32) -> Parent {
        Parent {
            instance: id.to_owned(),
            execution: self.execution.clone(),
            task,
            name: self.name.clone(),
            version: self.version.clone(),
        }
    }
}

impl Model {
    /// StartInstance. A repetition of the same request gets the same reply. If the id is taken, the reuse policy
    /// decides: without one, ended instances are replaced and live ones are not; with one, exactly those in a listed
    /// status are replaced. A policy that allows replacing a live instance but not a terminated one is contradictory.
    pub(crate) fn start(&mut self, id: &str, new: NewInstance, reuse: &Reuse) -> Reply {
        if let Some(old) = self.instances.get(id) {
            if new.request.is_some() && new.request == old.request {
                return Reply::Done;
            }
            let status = old.visible_status();
            let replaceable = match reuse {
                Reuse::Unsaid => status.is_terminal(),
                Reuse::Replaces(statuses) => statuses.contains(&status),
            };
            if !replaceable {
                return Reply::AlreadyExists(status);
            }
            let keeps_terminated =
                matches!(reuse, Reuse::Replaces(it) if !it.contains(&Status::Terminated));
            if !status.is_terminal() && keeps_terminated {
                return Reply::Contradiction;
            }
        }
        self.replace(id, new.into());
        self.settle();
        Reply::Done
    }

    /// Starts an orchestration for an entity. The rules are those for a client without a reuse policy, but if the id is
    /// taken, nothing is reported.
    pub(super) fn start_for_an_entity(&mut self, id: &str, beginning: Beginning) {
        if self.instances.get(id).is_none_or(|old| !old.is_live()) {
            self.replace(id, beginning);
        }
    }

    /// Replaces the instance that has the id, after ending it if it is live. Nothing of it is kept. The new one is
    /// PENDING until its first turn is committed.
    pub(super) fn replace(&mut self, id: &str, beginning: Beginning) {
        if self.instances.get(id).is_some_and(Instance::is_live) {
            if self.slips(Slip::ParentsOfTheReplacedWait) {
                self.instance(id).parent = None;
            }
            self.report_before_result(id);
            self.end_by_force(id, None, false);
        }
        let (family, execution) = (self.family_for_successor(id), self.made_up());
        let mut instance = Instance {
            name: beginning.name,
            version: beginning.version,
            origin: execution.clone(),
            family,
            execution,
            status: Status::Pending,
            created: self.now,
            updated: self.now,
            completed: None,
            start: beginning.start,
            input: beginning.input,
            output: None,
            failure: None,
            custom_status: None,
            custom_status_inherited: false,
            tags: beginning.tags,
            parent: beginning.parent,
            request: beginning.request,
            inbox: VecDeque::new(),
            replay_pending: false,
            turns: 0,
            withdrawn: Vec::new(),
            history: Vec::new(),
            episode: self.number(),
            clock: None,
            tasks: BTreeMap::new(),
            timers: BTreeMap::new(),
            children: BTreeMap::new(),
            sections: BTreeMap::new(),
        };
        instance.inbox.push_back(Pending {
            event: instance.started(id, instance.start),
            execution: Some(instance.execution.clone()),
            sent: None,
        });
        self.instances.insert(id.to_owned(), instance);
    }

    /// RaiseEvent: adds an event to the inbox of a live or failed instance. Other instances reject it, or ignore it before release 0.6.
    pub(crate) fn raise(&mut self, id: &str, name: &str, input: Text) -> Reply {
        let Some(instance) = self.instances.get(id) else {
            return Reply::NotFound;
        };
        let rejects = self.level >= FeatureLevel::V0_6 && !self.slips(Slip::EventsAreNeverRejected);
        if rejects && !instance.is_live() && instance.status != Status::Failed {
            return Reply::Ended(instance.status);
        }
        let name = name.to_owned();
        let event = Event::inbound(What::EventRaised { name, input });
        if self.slips(Slip::EventsArriveTwice) {
            self.event_arrives(id, event.clone(), self.now);
        }
        self.event_arrives(id, event, self.now);
        Reply::Done
    }

    /// Delivers an external event to the current generation. An instance that has ended keeps it for a rewind. It is dropped
    /// if the instance does not exist.
    pub(super) fn event_arrives(&mut self, id: &str, event: Event, sent: Timestamp) {
        let status = self.instances.get(id).map(|it| it.status);
        let (now, keeps_events) = (self.now, status.is_some_and(|it| self.keeps_events(it)));
        let Some(instance) = self.instances.get_mut(id) else {
            return;
        };
        if instance.is_live() {
            instance.updated = now;
        } else if !keeps_events {
            return;
        }
        instance.inbox.push_back(Pending {
            event,
            execution: None,
            sent: Some(sent),
        });
    }

    /// Adds a message to an inbox. It is dropped if it is for another execution than the current one, or if the
    /// instance has ended or does not exist.
    pub(super) fn tell(&mut self, id: &str, execution: Option<&Id>, event: Event) {
        let forgiving = self.slips(Slip::OldResultsArrive);
        let now = self.now;
        let Some(instance) = self.instances.get_mut(id).filter(|it| it.is_live()) else {
            return;
        };
        let is_for_another = execution.is_some_and(|it| *it != instance.execution);
        if is_for_another && !forgiving {
            return;
        }
        instance.updated = now;
        instance.inbox.push_back(Pending {
            event,
            execution: execution.map(|_| instance.execution.clone()),
            sent: None,
        });
    }

    /// Returns whether a turn is due: a message waits, and the start time has come. A suspended instance has a turn
    /// only to be resumed or terminated.
    pub(super) fn is_turn_due(&self, instance: &Instance) -> bool {
        let begun = instance.start.is_none_or(|start| start <= self.now);
        let held = instance.status == Status::Suspended
            && !instance.wakes_a_suspended_one()
            && !self.slips(Slip::SuspensionHoldsNothing);
        let has_reason = !instance.inbox.is_empty() || instance.replay_pending;
        instance.is_live() && begun && has_reason && !held
    }

    /// Returns the instances with a turn to hand out.
    pub(crate) fn turns_due(&self) -> Vec<Id> {
        let all = self.instances.iter();
        all.filter(|(_, instance)| self.is_turn_due(instance))
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// Returns the instances that wait for their start time.
    pub(crate) fn starts_planned(&self) -> Vec<(Id, Timestamp)> {
        let all = self.instances.iter().filter(|(_, it)| it.is_live());
        all.filter_map(|(id, it)| Some((id.clone(), it.start.filter(|start| *start > self.now)?)))
            .collect()
    }

    pub(super) fn instance(&mut self, id: &str) -> &mut Instance {
        self.instances.get_mut(id).expect("checked by the caller")
    }

    pub(super) fn tell_parent(&mut self, id: &str) {
        self.report_before_result(id);
        let instance = &self.instances[id];
        let Some(link) = instance.parent.clone() else {
            return;
        };
        let says = Says::ChildEnded {
            execution: link.parent.execution,
            number: link.number,
            end: instance.result_for_parent(),
        };
        self.send(id, &link.parent.instance, says);
    }
}
