//! Reads the actions of an orchestration that have an effect outside of it, and pairs them with their results.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::Timestamp;

use crate::history::classic::{self, ToEntity, to_entity};
use crate::history::read::{
    Stored, id_of, operation_name, raised_input, read, signal_details, signal_target,
};
use crate::instance::ResultKey;

/// The kind of an action that has an effect outside of its orchestration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkKind {
    /// An activity.
    Activity,
    /// A sub-orchestration.
    Child,
    /// An entity operation whose result the orchestration receives.
    EntityCall,
    /// An entity operation without a result.
    Signal,
    /// An external event that the orchestration sends.
    SentEvent,
}

/// The content of an action, without its action id. Equal actions have the same effect.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Action {
    pub(crate) kind: WorkKind,
    /// Name of the activity, orchestration, operation or event.
    pub(crate) name: Arc<str>,
    pub(crate) version: Option<Arc<str>>,
    /// Id of the child, entity or receiver.
    pub(crate) target: Option<String>,
    pub(crate) input: Option<Bytes>,
    /// Only calls have one.
    pub(crate) request_id: Option<Arc<str>>,
    due: Option<Due>,
}

/// The time for which an operation is scheduled.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    At(Timestamp),
    /// As an older client has written it.
    Text(String),
}

/// An action in a history.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) index: usize,
    pub(crate) id: i32,
    pub(crate) action: Action,
    pub(crate) end: Option<End>,
}

/// The result of an action in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct End {
    pub(crate) index: usize,
    pub(crate) has_failed: bool,
}

impl Action {
    fn new(kind: WorkKind, name: impl Into<Arc<str>>, input: Option<Bytes>) -> Self {
        Self {
            kind,
            name: name.into(),
            version: None,
            target: None,
            input,
            request_id: None,
            due: None,
        }
    }

    /// Returns the action that an event records; `None` for timers, locks and events that are not actions.
    pub(super) fn of(event: &Bytes) -> Option<Self> {
        Some(match read(event) {
            Stored::TaskScheduled {
                name,
                version,
                input,
                ..
            } => Self {
                version,
                ..Self::new(WorkKind::Activity, name, input)
            },
            Stored::ChildCreated(child) => Self {
                version: child.version,
                target: Some(child.instance.as_str().to_owned()),
                ..Self::new(WorkKind::Child, child.name, child.input)
            },
            Stored::OperationCalled {
                request_id,
                operation,
                scheduled,
                input,
                target,
            } => Self {
                target: Some(target),
                request_id: Some(request_id),
                due: scheduled.map(Due::At),
                ..Self::new(WorkKind::EntityCall, operation, input)
            },
            Stored::OperationSignaled => {
                let (input, due) = signal_details(event);
                Self {
                    target: signal_target(event),
                    due: due.map(Due::At),
                    ..Self::new(WorkKind::Signal, operation_name(event), input)
                }
            }
            Stored::Sent {
                target,
                name,
                input,
            } => Self::of_sent(target, name, input)?,
            _ => return None,
        })
    }

    /// Older clients send operations and lock requests to entities as external events.
    fn of_sent(target: String, name: String, input: Option<Bytes>) -> Option<Self> {
        let action = if target.starts_with('@') {
            let message = to_entity(&name, &input.unwrap_or_default())?.ok()?;
            let ToEntity::Asked(asked) = message else {
                return None;
            };
            if asked.lock_set().is_some() {
                return None;
            }
            let (kind, request_id) = match asked.signal {
                true => (WorkKind::Signal, None),
                false => (WorkKind::EntityCall, Some(asked.id.into())),
            };
            Self {
                request_id,
                due: asked.due.map(Due::Text),
                ..Self::new(
                    kind,
                    asked.op.unwrap_or_default(),
                    asked.input.map(Into::into),
                )
            }
        } else {
            Self::new(WorkKind::SentEvent, name, input)
        };
        Some(Self {
            target: Some(target),
            ..action
        })
    }

    /// Returns the key of its result if it is an activity with the action id `id`, or a call.
    pub(super) fn result_key(&self, id: i32) -> Option<ResultKey> {
        match self.kind {
            WorkKind::Activity => Some(ResultKey::Activity(id)),
            _ => self.request_id.clone().map(ResultKey::Call),
        }
    }
}

/// Returns the key in the result of an activity or a call that has succeeded.
pub(super) fn key_of_success(event: &Bytes) -> Option<ResultKey> {
    match read(event) {
        Stored::TaskCompleted(id) => Some(ResultKey::Activity(id)),
        Stored::OperationCompleted(id) => Some(ResultKey::Call(id)),
        _ => None,
    }
}

/// Returns the actions of a history, in order.
pub(crate) fn entries(events: &[Bytes]) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    // A result belongs to the last open action with its key, because retries may reuse an id.
    let mut open = BTreeMap::<ResultKey, Vec<usize>>::new();
    let mut children = BTreeMap::new();
    for (index, event) in events.iter().enumerate() {
        if let Some(action) = Action::of(event) {
            let id = id_of(event);
            if let Some(key) = action.result_key(id) {
                open.entry(key).or_default().push(entries.len());
            } else if action.kind == WorkKind::Child {
                children.insert(id, entries.len());
            }
            entries.push(Entry {
                index,
                id,
                action,
                end: None,
            });
            continue;
        }
        let mut close = |key| open.get_mut(&key).and_then(Vec::pop);
        let (entry, has_failed) = match read(event) {
            Stored::TaskCompleted(id) => (close(ResultKey::Activity(id)), false),
            Stored::TaskFailed(id) => (close(ResultKey::Activity(id)), true),
            Stored::ChildCompleted(id) => (children.remove(&id), false),
            Stored::ChildFailed(id) => (children.remove(&id), true),
            Stored::OperationCompleted(id) => (close(ResultKey::Call(id)), false),
            Stored::OperationFailed(id) => (close(ResultKey::Call(id)), true),
            Stored::Raised(name) => {
                let entry = close(ResultKey::Call(name));
                let reply = entry.and(raised_input(event));
                (entry, reply.is_some_and(classic::is_failure))
            }
            _ => continue,
        };
        if let Some(entry) = entry {
            entries[entry].end = Some(End { index, has_failed });
        }
    }
    entries
}
