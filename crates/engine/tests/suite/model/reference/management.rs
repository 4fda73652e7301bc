//! Commands of clients and operators for existing instances.

use super::Model;
use super::orchestrations::{Beginning, Instance};
use super::post::Says;
use super::slip::Slip;
use crate::model::values::{Event, Id, Reply, Status, Text, What};

impl Instance {
    pub(super) fn is_terminating(&self) -> bool {
        let mut inbox = self.inbox.iter();
        inbox.any(|it| matches!(it.event.what, What::ExecutionTerminated { .. }))
    }
}

impl Model {
    /// SuspendInstance: adds a message to the inbox, and clients see the new status immediately. Suspending a suspended
    /// instance or an ended one has no effect.
    pub(crate) fn suspend(&mut self, id: &str, reason: Text) -> Reply {
        match self.instances.get(id) {
            None => return Reply::NotFound,
            Some(instance) if instance.will_be_suspended() => {}
            Some(_) => self.tell(id, None, Event::inbound(What::ExecutionSuspended(reason))),
        }
        Reply::Done
    }

    /// ResumeInstance: likewise. No effect on an instance that is not suspended and will not be.
    pub(crate) fn resume(&mut self, id: &str, reason: Text) -> Reply {
        match self.instances.get(id) {
            None => return Reply::NotFound,
            Some(instance) if !instance.will_be_suspended() => {}
            Some(_) => self.tell(id, None, Event::inbound(What::ExecutionResumed(reason))),
        }
        Reply::Done
    }

    /// TerminateInstance.
    pub(crate) fn terminate(&mut self, id: &str, output: Text, recurse: bool) -> Reply {
        if !self.instances.contains_key(id) {
            return Reply::NotFound;
        }
        self.terminate_now_or_later(id, output, recurse);
        self.settle();
        Reply::Done
    }

    /// Terminates an instance. One that has not begun ends immediately, because there may be no worker that can run it.
    /// One that has begun gets an event, upon which its orchestrator ends it. After the upgrade, a second termination has no
    /// effect, and children need not wait for their parent's turn.
    pub(super) fn terminate_now_or_later(&mut self, id: &str, output: Text, recurse: bool) {
        let Some(instance) = self.instances.get(id) else {
            return;
        };
        let (status, origin) = (instance.status, instance.origin.clone());
        if recurse {
            self.terminate_detached(id, &origin, &output);
        }
        let mut inbox = self.instances[id].inbox.iter();
        let waits_alone = inbox.find_map(|it| match &it.event.what {
            What::ExecutionTerminated {
                input,
                recurse: false,
            } => Some(input.clone()),
            _ => None,
        });
        if let (Some(input), true) = (waits_alone, recurse && self.tracks_descendants()) {
            let what = What::ExecutionTerminated {
                input: input.clone(),
                recurse,
            };
            self.terminate_children(id, &[Event::inbound(what)]);
            return self.end_by_force(id, input, false);
        }
        match status {
            _ if status.is_terminal() && self.tracks_descendants() => {
                self.instance(id).tasks.clear();
                self.report_if_ended(id);
            }
            Status::Pending => self.end_by_force(id, output, recurse),
            _ if self.is_upgraded() && self.instances[id].is_terminating() => {}
            _ => {
                let input = output;
                let what = What::ExecutionTerminated { input, recurse };
                self.tell(id, None, Event::inbound(what));
                self.pass_termination_on(id);
            }
        }
    }

    /// Returns the instances that the server ends by itself if no worker takes their termination.
    pub(crate) fn terminations(&self) -> Vec<Id> {
        let terminating = self.instances.iter().filter(|(_, it)| it.is_terminating());
        terminating.map(|(id, _)| id.clone()).collect()
    }

    /// Terminates the children of an instance for which a termination waits.
    pub(super) fn pass_termination_on(&mut self, id: &str) {
        if self.is_upgraded() {
            let inbox = self.instances[id].inbox.iter();
            let waiting: Vec<Event> = inbox.map(|it| it.event.clone()).collect();
            self.terminate_children(id, &waiting);
        }
    }

    /// Ends an instance at once if a termination waits for it.
    pub(super) fn end_if_terminating(&mut self, id: &str) {
        let mut inbox = self.instances[id].inbox.iter();
        let waiting = inbox.find(|it| matches!(it.event.what, What::ExecutionTerminated { .. }));
        if let Some(event) = waiting.map(|it| it.event.clone())
            && let What::ExecutionTerminated { input, recurse } = event.what.clone()
        {
            self.terminate_children(id, &[event]);
            self.end_by_force(id, input, recurse);
        }
    }

    /// Ends an instance that has taken a termination in its turn, if its worker has not.
    pub(super) fn end_if_terminated(&mut self, id: &str, taken: &[Event]) {
        let output = taken.iter().find_map(|event| match &event.what {
            What::ExecutionTerminated { input, .. } => Some(input.clone()),
            _ => None,
        });
        let (Some(output), true) = (output, self.is_upgraded() && self.instances[id].is_live())
        else {
            return;
        };
        self.terminate_children(id, taken);
        self.write_forced_end(id, None, output);
    }

    /// Terminates every child that was started and has no result when the parent's end is committed. If a turn has two
    /// terminations, the first one counts.
    pub(super) fn terminate_children(&mut self, id: &str, taken: &[Event]) {
        let mut terminations = taken.iter().filter_map(|event| match &event.what {
            What::ExecutionTerminated { input, recurse } => Some((input, *recurse)),
            _ => None,
        });
        let Some((output, true)) = terminations.next() else {
            return;
        };
        if self.slips(Slip::TerminationSparesChildren) {
            return;
        }
        let parent = self.instance(id);
        let execution = parent.execution.clone();
        for (number, child) in parent.children.clone() {
            let says = Says::TerminateChild {
                parent: (id.to_owned(), execution.clone(), number),
                output: output.clone(),
                recurse: true,
            };
            self.send(id, &child.instance, says);
        }
        self.detach_children(id);
    }

    /// SkipGracefulOrchestrationTerminations: the server itself ends a live instance, unless it has entered a critical
    /// section. Its children are not affected.
    pub(crate) fn force_terminate(&mut self, id: &str, reason: Text) -> Reply {
        let Some(instance) = self.instances.get(id) else {
            return Reply::NotFound;
        };
        if !instance.is_live() || instance.sections.values().any(|inside| inside.entered) {
            return Reply::Rejected;
        }
        self.end_by_force(id, reason, false);
        self.settle();
        Reply::Done
    }

    /// Writes the end of the history without a worker. If the generation has not begun, also writes its beginning.
    pub(super) fn end_by_force(&mut self, id: &str, output: Text, recurse: bool) {
        let input = output.clone();
        self.write_forced_end(
            id,
            Some(What::ExecutionTerminated { input, recurse }),
            output,
        );
    }

    fn write_forced_end(&mut self, id: &str, terminated: Option<What>, output: Text) {
        let now = self.now;
        let instance = self.instance(id);
        if instance.history.is_empty() {
            let started = instance.inbox[0].event.clone();
            let turn = Event {
                id: -1,
                at: Some(now),
                what: What::OrchestratorStarted,
            };
            instance.history.extend([turn, started]);
            instance.clock = Some(now);
        }
        let completed = What::ExecutionCompleted {
            status: Status::Terminated,
            result: output.clone(),
            failure: None,
        };
        let events = terminated.into_iter().chain([completed]);
        instance.history.extend(events.map(Event::inbound));
        instance.turns += 1;
        instance.status = Status::Terminated;
        instance.output = output;
        self.after_the_end(id);
    }

    /// PurgeInstances by id: deletes an ended instance with everything that is stored under its id. A live one stays.
    pub(crate) fn purge(&mut self, id: &str) -> Reply {
        let (count, live) = match self.instances.get(id).map(Instance::is_live) {
            None => (0, 0),
            Some(true) => (0, 1),
            Some(false) => (1, 0),
        };
        if count == 1 {
            self.leave_family(id);
            self.instances.remove(id);
            self.settle();
        }
        Reply::Purged { count, live }
    }

    /// RestartInstance under the same id: keeps the name, version, tags and last input, and nothing else.
    pub(crate) fn restart(&mut self, id: &str) -> Reply {
        let Some(old) = self.instances.get(id) else {
            return Reply::NotFound;
        };
        if old.is_live() {
            return Reply::NotEnded(old.visible_status());
        }
        let beginning = Beginning {
            name: old.name.clone(),
            version: old.version.clone(),
            input: old.input.clone(),
            start: None,
            tags: old.tags.clone(),
            request: None,
            parent: None,
        };
        self.replace(id, beginning);
        self.settle();
        Reply::Done
    }
}
