//! Converts what a worker has decided, or a client has computed, into history events to append and messages to send.
//!
//! Runs once, at the leader, before the command is proposed; pure, with the time and fresh ids as arguments.

mod computed;
mod entities;
mod mismatch;
mod response;

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
pub use computed::{ComputedActivity, ComputedTurn, Generation, NoBeginning, from_computed};
pub(crate) use entities::called_no_entity;
use longhaul_types::{ExecutionId, InstanceId, Timestamp};
pub use response::{Action, Decided, OperationRequest, TurnResponse};

use crate::command::{ActivityDraft, CompleteTurn, Ending, Outgoing, TimerDraft};
use crate::dispatch::{Termination, TurnContext};
use crate::history::{event, frame};
use crate::instance::{InboxMessage, ParentLink, Status, Tags};
use crate::key::InstanceKey;
use crate::message::{Creation, Message, MessageBody};
use crate::now::Now;

/// Computes the command that commits a turn.
///
/// `fresh` returns a new unique execution id on each call.
#[must_use]
pub fn decide(
    context: &TurnContext,
    mut response: TurnResponse,
    now: impl Into<Now>,
    fresh: &mut dyn FnMut() -> ExecutionId,
) -> CompleteTurn {
    response.drop_mismatched_actions();
    // The first turn of a generation always consumes ExecutionStarted, even if the worker counts no processed event.
    let fewest = u32::from(context.history_bytes == 0).min(context.dispatched);
    let consumed = response
        .events_processed
        .map_or(context.dispatched, |count| {
            count.clamp(fewest, context.dispatched)
        });
    let mut decision = Decision::new(context, now.into());
    let rejection = response
        .actions
        .iter()
        .find_map(|decided| match &decided.action {
            Action::Rejected(reason) => Some((decided.id, reason.clone())),
            _ => None,
        });
    if let Some((id, reason)) = rejection {
        let failure = Some(event::failure_details("UnsupportedAction", &reason));
        decision.complete(id, Status::Failed, None, failure);
    } else {
        // The action that ends the execution is applied last, regardless of its position. If there are several, the
        // one that was decided first counts. Only its id tells, because Go sends its actions in random order.
        let (endings, mut others): (Vec<_>, Vec<_>) = response
            .actions
            .into_iter()
            .partition(|it| it.action.ends_execution());
        let termination = context.termination.as_ref();
        let termination = termination.filter(|it| it.after < consumed);
        let first = endings.into_iter().min_by_key(|it| it.id);
        let ending = first.map(|ending| match termination {
            Some(termination) => termination.instead_of(ending),
            None => ending,
        });
        // Source: the Python, Go and .NET SDKs go on running the code with the results that follow a termination.
        if let Some(end) = ending
            .as_ref()
            .filter(|it| termination.is_some() && it.action.is_terminated_end())
        {
            others.retain(|it| it.id <= end.id);
        }
        let continues = |it: &Decided| matches!(it.action, Action::ContinueAsNew { .. });
        decision.continues_as_new = ending.as_ref().is_some_and(continues);
        for Decided { id, action } in others.into_iter().chain(ending) {
            decision.take(id, action, fresh);
        }
    }
    CompleteTurn {
        key: context.key.clone(),
        execution: context.execution.clone(),
        turn: context.turn,
        consumed,
        started_at: context.started_at,
        facts: decision.facts.freeze(),
        fact_count: decision.fact_count,
        custom_status: response.custom_status,
        trace: response.trace,
        activities: decision.activities,
        timers: by_time(decision.timers),
        messages: decision.messages,
        own_inbox: decision.own_inbox,
        ending: decision.ending,
        computed: None,
        early: context.early,
    }
}

impl Termination {
    /// Replaces continue-as-new by the termination. Otherwise, an orchestrator that decides to continue as new before
    /// it sees the termination would never end.
    fn instead_of(&self, ending: Decided) -> Decided {
        let action = match ending.action {
            Action::ContinueAsNew { .. } => Action::Complete {
                status: Status::Terminated,
                result: self.output.clone(),
                failure: None,
            },
            action => action,
        };
        Decided { action, ..ending }
    }
}

/// Returns the turn with which the server fails an orchestration, instead of what its worker decided.
#[must_use]
pub fn fail(context: &TurnContext, error_type: &str, message: &str, at: Timestamp) -> CompleteTurn {
    let failure = event::failure_details(error_type, message);
    end(context, Status::Failed, None, Some(failure), at)
}

/// Returns the turn with which the server itself ends an orchestration that is to be terminated, instead of its worker.
/// `None` if no termination is among the turn's messages.
#[must_use]
pub fn terminate(context: &TurnContext, at: Timestamp) -> Option<CompleteTurn> {
    let Termination { output, .. } = context.termination.clone()?;
    Some(end(context, Status::Terminated, output, None, at))
}

fn end(
    context: &TurnContext,
    status: Status,
    result: Option<Bytes>,
    failure: Option<Bytes>,
    at: Timestamp,
) -> CompleteTurn {
    let complete = Action::Complete {
        status,
        result,
        failure,
    };
    let response = TurnResponse {
        actions: vec![Decided {
            id: event::INBOUND,
            action: complete,
        }],
        ..TurnResponse::default()
    };
    let mut nothing_starts = || unreachable!("an end needs no ids");
    decide(context, response, at, &mut nothing_starts)
}

struct Decision<'a> {
    context: &'a TurnContext,
    /// The current time of the instance: see [`Now::of_instance`].
    at: Timestamp,
    /// How far `at` is ahead of the real time.
    ahead: Duration,
    facts: BytesMut,
    fact_count: u32,
    activities: Vec<ActivityDraft>,
    timers: Vec<TimerDraft>,
    messages: Vec<Outgoing>,
    own_inbox: Vec<InboxMessage>,
    ending: Option<Ending>,
    /// Whether the turn ends with a new generation.
    continues_as_new: bool,
    /// Events that the instance sends to itself. If it continues as new, the new generation gets them first.
    own_events: Vec<Bytes>,
}

impl<'a> Decision<'a> {
    fn new(context: &'a TurnContext, now: Now) -> Self {
        let at = now.of_instance(Some(context.started_at));
        Self {
            context,
            at: at.max(context.started_at),
            ahead: at.since(now.real()),
            facts: BytesMut::new(),
            fact_count: 0,
            activities: Vec::new(),
            timers: Vec::new(),
            messages: Vec::new(),
            own_inbox: Vec::new(),
            ending: None,
            continues_as_new: false,
            own_events: Vec::new(),
        }
    }

    fn take(&mut self, id: i32, action: Action, fresh: &mut dyn FnMut() -> ExecutionId) {
        match action {
            Action::ScheduleTask {
                name,
                version,
                input,
                tags,
                trace,
            } => {
                let event = event::task_scheduled(
                    id,
                    self.at,
                    &name,
                    version.as_deref(),
                    input.as_deref(),
                    trace.as_deref(),
                    &tags,
                );
                self.schedule(id, name, version, &event);
            }
            Action::CreateTimer { fire_at } => {
                self.fact(&event::timer_created(id, self.at, fire_at));
                self.timers.push(TimerDraft {
                    timer_id: id,
                    fire_at,
                });
            }
            Action::CreateChild {
                instance,
                name,
                version,
                input,
                tags,
                trace,
            } => {
                let creation = Creation {
                    execution: fresh(),
                    name: name.into(),
                    version: version.map(Into::into),
                    input,
                    scheduled_start: None,
                    tags: merged(self.context.tags.as_ref(), tags),
                    parent: None,
                    parent_trace: trace,
                    request_fingerprint: 0,
                };
                self.create_child(id, instance, creation);
            }
            Action::SendEvent {
                instance,
                name,
                data,
            } => {
                self.fact(&event::event_sent(
                    id,
                    self.at,
                    &instance,
                    &name,
                    data.as_deref(),
                ));
                let raised = event::event_raised(self.at, &name, data.as_deref());
                if self.continues_as_new && instance == self.context.key.id.as_str() {
                    self.own_events.push(raised);
                } else {
                    self.message(&instance, MessageBody::Event(raised));
                }
            }
            Action::EntityOperation(request) => self.entity_operation(id, &request),
            Action::LockEntities {
                section,
                lock_set,
                position,
                parent,
            } => self.lock_entities(id, &section, &lock_set, position, parent.as_deref()),
            Action::UnlockEntity {
                section,
                parent,
                target,
            } => self.unlock_entity(id, &section, parent.as_deref(), &target),
            Action::Terminate {
                instance,
                reason,
                recurse,
            } => {
                self.message(
                    &instance,
                    MessageBody::Terminate {
                        output: reason,
                        recurse,
                        only_child_of: None,
                        at_once: false,
                    },
                );
            }
            Action::Complete {
                status,
                result,
                failure,
            } => self.complete(id, status, result, failure),
            Action::ContinueAsNew {
                input,
                version,
                carryover,
            } => {
                // Source: the .NET SDK sends itself the events that it has received and not used, and carries over only
                // those that came after its decision. If the former were sent like other messages, they would arrive
                // behind all waiting ones, although they are older.
                let mut events = std::mem::take(&mut self.own_events);
                events.extend(carryover);
                let version = version.map(Into::into);
                self.ending = Some(Ending::ContinuedAsNew {
                    execution: fresh(),
                    version,
                    input,
                    carryover: events,
                });
            }
            Action::Rejected(_) => {
                unreachable!("a rejection was handled before any action is taken")
            }
        }
    }

    fn fact(&mut self, event: &[u8]) {
        frame(&mut self.facts, event);
        self.fact_count += 1;
    }

    fn schedule(&mut self, id: i32, name: String, version: Option<String>, event: &Bytes) {
        self.fact(event);
        if name.is_empty() {
            self.tell_self(nameless_activity(self.at, id));
            return;
        }
        self.activities.push(ActivityDraft {
            task_id: id,
            name: name.into(),
            version: version
                .filter(|it| !it.is_empty())
                .map(Into::into)
                .or_else(|| self.context.version.clone()),
            event_offset: u32::try_from(self.facts.len() - event.len())
                .expect("a message is below 4 GiB"),
            event_len: u32::try_from(event.len()).expect("a message is below 4 GiB"),
        });
    }

    fn create_child(&mut self, id: i32, instance: String, mut creation: Creation) {
        let context = self.context;
        let instance = if instance.is_empty() {
            format!("{}:{id:04x}", context.execution)
        } else {
            instance
        };
        let child_id = InstanceId::trusted(instance.as_str());
        self.fact(&event::child_created(id, self.at, &child_id, &creation));
        if let Some(failed) = impossible_child(self.at, id, &instance, &creation.name) {
            self.tell_self(failed);
            return;
        }
        let info = event::parent_info(
            id,
            &context.name,
            context.version.as_deref(),
            &context.key.id,
            &context.execution,
        );
        creation.parent = Some(Arc::new(ParentLink {
            instance: context.key.id.clone(),
            execution: context.execution.clone(),
            origin: None,
            task_id: id,
            seq: 0,
            info,
        }));
        let key = InstanceKey::new(context.key.hub, child_id);
        self.messages.push(Outgoing::Child {
            key,
            task_id: id,
            creation: Box::new(creation),
        });
    }

    /// Sends a message. Drops it if no instance can have the id, as if the instance did not exist.
    fn message(&mut self, target: &str, body: MessageBody) {
        if let Ok(id) = InstanceId::parse(target) {
            let target = InstanceKey::new(self.context.key.hub, id);
            self.messages
                .push(Outgoing::Message(Message { target, body }));
        }
    }

    fn tell_self(&mut self, event: Bytes) {
        let execution = self.context.execution.clone();
        self.own_inbox.push(InboxMessage::result(execution, event));
    }

    fn complete(&mut self, id: i32, status: Status, output: Option<Bytes>, failure: Option<Bytes>) {
        self.fact(&event::execution_completed(
            id,
            self.at,
            status,
            output.as_deref(),
            failure.as_deref(),
        ));
        self.ending = Some(Ending::Terminal {
            status,
            output,
            failure,
        });
    }
}

/// Sorts timers by their due times, because those that are due already fire in the order in which they are created.
fn by_time(mut timers: Vec<TimerDraft>) -> Vec<TimerDraft> {
    timers.sort_by_key(|timer| timer.fire_at);
    timers
}

/// Returns the failure of an activity that no worker can run, because it has no name.
pub(crate) fn nameless_activity(at: Timestamp, id: i32) -> Bytes {
    let failure = event::failure_details("InvalidActivity", "an activity needs a name");
    event::task_failed(at, id, &failure)
}

/// Returns the failure of a child that cannot be started because of its id or name; `None` if it can be started.
pub(crate) fn impossible_child(
    at: Timestamp,
    id: i32,
    instance: &str,
    name: &str,
) -> Option<Bytes> {
    let problem = match InstanceId::parse(instance) {
        Err(invalid) => invalid.to_string(),
        Ok(_) if name.is_empty() => "an orchestration needs a name".to_owned(),
        Ok(_) => return None,
    };
    let failure = event::failure_details("InvalidSubOrchestration", &problem);
    Some(event::child_failed(at, id, &failure))
}

/// Returns the tags of a child. Children without tags of their own share those of their parent.
fn merged(parent: Option<&Arc<Tags>>, child: Tags) -> Option<Arc<Tags>> {
    if child.is_empty() {
        return parent.filter(|it| !it.is_empty()).cloned();
    }
    let mut tags = parent.map(|it| Tags::clone(it)).unwrap_or_default();
    tags.extend(child);
    Some(Arc::new(tags))
}
