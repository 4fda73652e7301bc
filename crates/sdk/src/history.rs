//! The events of a history and the decisions of an orchestration, without the details of the protocol.
//!
//! Users keep histories as files, so the serialized form of these types may only be extended.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::data::{Payload, encode_or_panic};
use crate::error::Failure;
use crate::program::Aliases;
use crate::wire::{CANCEL_EVENT, from_export};

/// The history of an instance's current execution. Save it as JSON, or export it with Longhaul's command line or dashboard.
/// Then [`parse`](str::parse) and [`replay`](crate::testing::replay) it in a test, to find changes of the code that would break
/// running instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    pub(crate) instance: String,
    pub(crate) events: Vec<HistoryEvent>,
}

impl History {
    /// Describes the steps that the orchestration has begun, in order, such as ``activity `charge` ``.
    pub fn steps(&self) -> Vec<String> {
        let steps = self.events.iter().filter_map(|event| match event {
            HistoryEvent::Decided { action, .. } => Some(action.to_string()),
            _ => None,
        });
        steps.collect()
    }
}

/// Reads a history that was saved as JSON, or exported with one event on each line.
impl FromStr for History {
    type Err = serde_json::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim_start_matches('\u{feff}');
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<serde_json::Value>();
        match values.next().transpose()? {
            Some(first) if first.get("events").is_some() => serde_json::from_str(text),
            _ => from_export::history(text),
        }
    }
}

/// The name of a function. Those in the program need no copy.
pub(crate) type Name = Cow<'static, str>;

/// The output of a function, or its failure.
pub(crate) type Outcome = Result<Payload, Failure>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HistoryEvent {
    /// A turn begins. Its time is the orchestration's clock until the next one.
    TurnStarted(SystemTime),
    Started {
        call: Invocation,
        at: SystemTime,
    },
    /// The server has recorded an action.
    Decided {
        id: i32,
        action: Action,
    },
    /// The activity or sub-orchestration that the action `id` began has ended.
    Ended {
        id: i32,
        outcome: Outcome,
    },
    TimerFired {
        id: i32,
    },
    Raised(ExternalEvent),
    /// An entity has replied to a call, or a lock is granted.
    Answered {
        request: String,
        outcome: Outcome,
    },
    Suspended,
    Resumed,
    Terminated(Payload),
}

/// A call of an activity or an orchestration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Invocation {
    pub(crate) name: Name,
    pub(crate) version: Option<String>,
    pub(crate) input: Payload,
    /// Replays do not compare them, so saved histories leave them out.
    #[serde(skip)]
    pub(crate) marks: Marks,
}

/// The properties of an activity's call that travel as its tags. An ordinary first attempt has none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Marks {
    pub(crate) is_uncancelable: bool,
    pub(crate) repeat: Option<Repeat>,
}

/// An attempt of a retry policy after the first one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Repeat {
    /// Counts from 1, so it is at least 2.
    pub(crate) attempt: u32,
    /// The id of the first attempt's action.
    pub(crate) first_id: i32,
}

impl Invocation {
    pub(crate) fn new(name: Name, version: Option<String>, input: Payload) -> Self {
        Self {
            name,
            version,
            input,
            marks: Marks::default(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExternalEvent {
    pub(crate) name: String,
    pub(crate) data: Payload,
}

impl ExternalEvent {
    /// Returns the event that cancels an instance.
    pub(crate) fn cancel(reason: &str) -> Self {
        Self {
            name: CANCEL_EVENT.to_owned(),
            data: encode_or_panic(&reason),
        }
    }

    pub(crate) fn is_cancel(&self) -> bool {
        self.name.eq_ignore_ascii_case(CANCEL_EVENT)
    }
}

/// An operation for an entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EntityMessage {
    pub(crate) entity: String,
    pub(crate) operation: Name,
    pub(crate) input: Payload,
    /// The operation does not run before this time.
    pub(crate) at: Option<SystemTime>,
}

/// A request of an orchestration to the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Action {
    Activity(Invocation),
    Child {
        instance: String,
        call: Invocation,
    },
    Timer(SystemTime),
    Raise {
        instance: String,
        event: ExternalEvent,
    },
    Call {
        request: String,
        message: EntityMessage,
    },
    Signal {
        request: String,
        message: EntityMessage,
    },
    Lock {
        section: String,
        entities: Vec<String>,
    },
    Unlock {
        section: String,
        entity: String,
    },
}

/// The kind of an action and the name that it refers to. A replay must repeat both; inputs and times may differ.
#[derive(Debug, Clone)]
pub(crate) struct Label {
    kind: &'static str,
    name: Name,
}

impl Action {
    pub(crate) fn label(&self) -> Label {
        let (kind, name) = match self {
            Self::Activity(call) => ("activity", call.name.clone()),
            Self::Child { call, .. } => ("sub-orchestration", call.name.clone()),
            Self::Timer(_) => ("a timer", Name::default()),
            Self::Raise { event, .. } => ("sending event", event.name.clone().into()),
            Self::Call { message, .. } => ("operation", message.target()),
            Self::Signal { message, .. } => ("signal", message.target()),
            Self::Lock { entities, .. } => ("locking", entities.join(", ").into()),
            Self::Unlock { entity, .. } => ("unlocking", entity.clone().into()),
        };
        Label { kind, name }
    }

    /// Returns whether this action of a replay is the one that the history has.
    pub(crate) fn repeats(&self, recorded: &Self, aliases: &Aliases) -> bool {
        let (own, recorded) = (self.label(), recorded.label());
        own.kind == recorded.kind
            && (own.name == recorded.name || aliases.was_recorded_as(&own.name, &recorded.name))
    }

    pub(crate) fn is_uncancelable(&self) -> bool {
        matches!(self, Self::Activity(call) if call.marks.is_uncancelable)
    }

    /// Returns the id by which an entity's reply refers to it.
    pub(crate) fn request(&self) -> Option<&str> {
        match self {
            Self::Call { request: id, .. } | Self::Lock { section: id, .. } => Some(id),
            _ => None,
        }
    }
}

impl EntityMessage {
    fn target(&self) -> Name {
        format!("{}.{}", self.entity, self.operation).into()
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.name {
            "" => f.write_str(self.kind),
            name => write!(f, "{} `{name}`", self.kind),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.label().fmt(f)
    }
}

/// The end of an execution.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) enum Ending {
    Returned(Outcome),
    Terminated(Payload),
    ContinuedAsNew {
        input: Payload,
        version: Option<String>,
        /// External events that the orchestration has not taken.
        carried: Vec<ExternalEvent>,
    },
}

/// The result of one turn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Decision {
    /// New actions with their ids, which count from 1 within an execution.
    pub(crate) actions: Vec<(i32, Action)>,
    pub(crate) status: Payload,
    /// The end, with the id of its action.
    pub(crate) ending: Option<(i32, Ending)>,
}
