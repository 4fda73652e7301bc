//! Messages from clients that run orchestrators and entities themselves, and their conversion into the engine's
//! messages.

use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::{ExecutionId, HubId, InstanceId, Timestamp};

use crate::entity::{Caller, CriticalSection, LockRequest, Operation};
use crate::history::entity_event::{self, OperationText};
use crate::history::event::INBOUND;
use crate::instance::{ParentLink, Tags};
use crate::key::InstanceKey;
use crate::message::{ChildEnd, Creation, Message, MessageBody};

/// A message as a client sends it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientMessage {
    /// Id of the instance or entity that it is for.
    pub target: String,
    /// The only execution that may get it; `None` for any.
    pub execution: Option<ExecutionId>,
    /// The content.
    pub content: Content,
}

/// Content of a client's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// Start an orchestration.
    Start(Box<Start>),
    /// An event for an orchestrator's inbox: an encoded `HistoryEvent` with event id -1.
    Event(Bytes),
    /// An event from an entity, in two forms because it may be the result of a call.
    EntityResponse {
        /// The event as the client wrote it.
        event: Bytes,
        /// The same as an EntityOperationCompleted or EntityOperationFailed event.
        result: Bytes,
    },
    /// A child has ended: the event as the client wrote it, and the child's result.
    ChildEnded(Bytes, ChildEnd),
    /// End an orchestration.
    Terminate {
        /// Its output.
        output: Option<Bytes>,
        /// Whether its children are terminated, too.
        recurse: bool,
    },
    /// Run an operation of an entity.
    Operation(Request),
    /// Lock entities.
    Lock {
        /// Id of the critical section.
        section: String,
        /// Entities as the client named them.
        lock_set: Vec<String>,
        /// The orchestration that requests the locks, if the client names it.
        owner: Option<Caller>,
    },
    /// Release one entity.
    Unlock {
        /// Id of the critical section; if empty, any section that holds the entity.
        section: String,
        /// The orchestration that holds the lock, if the client names it.
        owner: Option<Caller>,
    },
}

/// An orchestration that a client starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start {
    /// Id of its first execution, if the client chose one.
    pub execution: Option<ExecutionId>,
    /// Name.
    pub name: String,
    /// Version.
    pub version: Option<String>,
    /// Input.
    pub input: Option<Bytes>,
    /// Not before this time.
    pub scheduled: Option<Timestamp>,
    /// All tags. The parent's tags are not added.
    pub tags: Tags,
    /// Encoded `TraceContext`.
    pub trace: Option<Bytes>,
    /// The parent, if one waits for its end.
    pub parent: Option<Parent>,
}

/// The parent of an orchestration that a client starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parent {
    /// The parent's instance id and execution.
    pub caller: Caller,
    /// Action id of the sub-orchestration in the parent.
    pub task_id: i32,
    /// Encoded `ParentInstanceInfo`.
    pub info: Bytes,
}

/// An entity operation that a client requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The orchestration that waits for the result; `None` for a signal.
    pub caller: Option<Caller>,
    /// Id of the request; if empty, the server generates one.
    pub id: String,
    /// Operation.
    pub operation: String,
    /// Input.
    pub input: Option<Bytes>,
    /// Not before this time.
    pub scheduled: Option<Timestamp>,
}

impl ClientMessage {
    /// Converts it into an engine message. Returns `None` if it can never be delivered, such as an operation whose
    /// target is not an entity.
    ///
    /// `sender` is the orchestration that sends it; `None` if an entity does. `fresh` returns a new unique id on each
    /// call.
    #[must_use]
    pub fn message(
        self,
        hub: HubId,
        sender: Option<&Caller>,
        at: Timestamp,
        fresh: &mut dyn FnMut() -> ExecutionId,
    ) -> Option<Message> {
        let Self {
            target,
            execution,
            content,
        } = self;
        let (target, body) = match content {
            Content::Start(start) => {
                let target = InstanceId::parse(&target).ok()?;
                let creation = start.creation(execution, at, fresh)?;
                (target, MessageBody::Start(Box::new(creation)))
            }
            Content::Event(event)
            | Content::EntityResponse { event, .. }
            | Content::ChildEnded(event, _) => {
                let body = match execution {
                    Some(execution) => MessageBody::OperationResult { execution, event },
                    None => MessageBody::Event(event),
                };
                (InstanceId::parse(&target).ok()?, body)
            }
            Content::Terminate { output, recurse } => {
                let body = MessageBody::Terminate {
                    output,
                    recurse,
                    only_child_of: None,
                    at_once: false,
                };
                (InstanceId::parse(&target).ok()?, body)
            }
            Content::Operation(request) => {
                let target = InstanceId::parse_entity(&target).ok()?;
                let body = MessageBody::Operation {
                    due: request.scheduled,
                    sender: sender.or(request.caller.as_ref()).cloned(),
                    operation: request.operation(&target, at, fresh),
                };
                (target, body)
            }
            Content::Lock {
                section,
                lock_set,
                owner,
            } => {
                let owner = sender.cloned().or(owner)?;
                let section = critical_section(section, &lock_set, owner)?;
                let first = section.entities[0].clone();
                let request = LockRequest {
                    section,
                    position: 0,
                };
                (first, MessageBody::Lock(request))
            }
            Content::Unlock { section, owner } => {
                let body = MessageBody::Unlock {
                    section: section.into(),
                    owner: sender.cloned().or(owner)?,
                };
                (InstanceId::parse_entity(&target).ok()?, body)
            }
        };
        let target = InstanceKey::new(hub, target);
        Some(Message { target, body })
    }
}

impl Start {
    /// Returns `None` if the name is empty. Source: the framework's dispatcher names the execution both in the message
    /// (`execution`) and in the event.
    pub(crate) fn creation(
        self,
        execution: Option<ExecutionId>,
        at: Timestamp,
        fresh: &mut dyn FnMut() -> ExecutionId,
    ) -> Option<Creation> {
        let parent = self.parent.map(|parent| {
            Arc::new(ParentLink {
                instance: parent.caller.instance,
                execution: parent.caller.execution,
                origin: None,
                task_id: parent.task_id,
                seq: 0,
                info: parent.info,
            })
        });
        (!self.name.is_empty()).then(|| Creation {
            execution: self.execution.or(execution).unwrap_or_else(fresh),
            name: self.name.into(),
            version: self.version.map(Into::into),
            input: self.input,
            scheduled_start: self.scheduled.filter(|start| *start > at),
            tags: (!self.tags.is_empty()).then(|| self.tags.into()),
            parent,
            parent_trace: self.trace,
            request_fingerprint: 0,
        })
    }
}

impl Request {
    fn operation(
        self,
        target: &InstanceId,
        at: Timestamp,
        fresh: &mut dyn FnMut() -> ExecutionId,
    ) -> Operation {
        let request_id: Arc<str> = match self.id.is_empty() {
            true => fresh().as_str().into(),
            false => self.id.into(),
        };
        let text = OperationText {
            request_id: &request_id,
            operation: &self.operation,
            scheduled: self.scheduled,
            input: self.input.as_deref(),
            target: target.as_str(),
        };
        let event = match &self.caller {
            Some(caller) => {
                let parent = (&caller.instance, &caller.execution);
                entity_event::operation_called(INBOUND, at, text, parent)
            }
            None => entity_event::operation_signaled(INBOUND, at, text),
        };
        Operation {
            caller: self.caller,
            request_id,
            event,
        }
    }
}

/// Creates a critical section. Returns `None` if `lock_set` names no valid entity.
pub(crate) fn critical_section(
    id: String,
    lock_set: &[String],
    owner: Caller,
) -> Option<Arc<CriticalSection>> {
    let entities = CriticalSection::order(lock_set);
    (!entities.is_empty()).then(|| {
        Arc::new(CriticalSection {
            id: id.into(),
            owner: owner.instance,
            execution: owner.execution,
            entities,
        })
    })
}
