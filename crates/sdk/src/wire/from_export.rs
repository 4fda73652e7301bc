//! Reads the histories that Longhaul's command line and dashboard export: one event in JSON on each line.

use std::collections::BTreeMap;
use std::time::SystemTime;

use prost_types::Timestamp;
use serde::Deserialize;
use serde::de::Error as _;
use serde_json::{Deserializer, Error, Value};

use super::{DATA, RUST_TYPE, from_proto};
use crate::history::{Action, EntityMessage, ExternalEvent, HistoryEvent};
use crate::{Failure, History};

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Line {
    #[serde(rename = "type")]
    kind: String,
    event_id: i32,
    timestamp: Option<String>,
    name: String,
    version: Option<String>,
    input: Option<Text>,
    result: Option<Text>,
    reason: Option<Text>,
    failure: ExportedFailure,
    scheduled_id: i32,
    timer_id: i32,
    fire_at: Option<String>,
    instance_id: String,
    request_id: String,
    entity_id: String,
    operation: String,
    scheduled_time: Option<String>,
    section_id: String,
    entities: Vec<String>,
}

#[derive(Deserialize)]
struct Text {
    text: String,
    #[serde(default)]
    truncated: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ExportedFailure {
    #[serde(rename = "type")]
    kind: String,
    message: String,
    non_retriable: bool,
    properties: BTreeMap<String, Value>,
    inner: Option<Box<ExportedFailure>>,
}

pub(crate) fn history(export: &str) -> Result<History, Error> {
    let mut history = History {
        instance: String::new(),
        events: Vec::new(),
    };
    for line in Deserializer::from_str(export).into_iter::<Line>() {
        let line = line?;
        if line.kind == "ExecutionStarted" {
            history.instance.clone_from(&line.instance_id);
        }
        history.events.extend(line.event()?);
    }
    match history.instance.is_empty() {
        true => Err(Error::custom(
            "the history does not name its instance; export the whole history with `longhaul instance export`, from Longhaul 0.3 or newer",
        )),
        false => Ok(history),
    }
}

impl Line {
    /// Converts an event that matters to an orchestration.
    fn event(self) -> Result<Option<HistoryEvent>, Error> {
        let (input, result) = (whole(self.input)?, whole(self.result)?);
        let at = time(self.timestamp)?.unwrap_or(SystemTime::UNIX_EPOCH);
        let call = from_proto::invocation(self.name.clone(), self.version, input.clone());
        let event = ExternalEvent {
            name: self.name,
            data: input.clone(),
        };
        let message = EntityMessage {
            entity: self.entity_id,
            operation: self.operation.into(),
            input,
            at: time(self.scheduled_time)?,
        };
        let (instance, request, section) = (self.instance_id, self.request_id, self.section_id);
        let ended = |outcome| HistoryEvent::Ended {
            id: self.scheduled_id,
            outcome,
        };
        let replied = |request, outcome| HistoryEvent::Answered { request, outcome };
        let decided = |action| HistoryEvent::Decided {
            id: self.event_id,
            action,
        };
        Ok(Some(match &*self.kind {
            "OrchestratorStarted" => HistoryEvent::TurnStarted(at),
            "ExecutionStarted" => HistoryEvent::Started { call, at },
            "ExecutionSuspended" => HistoryEvent::Suspended,
            "ExecutionResumed" => HistoryEvent::Resumed,
            "ExecutionTerminated" => HistoryEvent::Terminated(whole(self.reason)?),
            "TaskCompleted" | "SubOrchestrationCompleted" => ended(Ok(result)),
            "TaskFailed" | "SubOrchestrationFailed" => ended(Err(self.failure.into())),
            "TimerFired" => HistoryEvent::TimerFired { id: self.timer_id },
            "EventRaised" => HistoryEvent::Raised(event),
            "EntityCompleted" => replied(request, Ok(result)),
            "EntityFailed" => replied(request, Err(self.failure.into())),
            "EntityLockGranted" => replied(section, Ok(None)),
            "TaskScheduled" => decided(Action::Activity(call)),
            "SubOrchestrationCreated" => decided(Action::Child { instance, call }),
            "TimerCreated" => decided(Action::Timer(time(self.fire_at)?.unwrap_or(at))),
            "EventSent" => decided(Action::Raise { instance, event }),
            "EntityCalled" => decided(Action::Call { request, message }),
            "EntitySignaled" => decided(Action::Signal { request, message }),
            "EntityLockRequested" => decided(Action::Lock {
                section,
                entities: self.entities,
            }),
            "EntityUnlocked" => decided(Action::Unlock {
                section,
                entity: message.entity,
            }),
            _ => return Ok(None),
        }))
    }
}

impl From<ExportedFailure> for Failure {
    fn from(exported: ExportedFailure) -> Self {
        let property = |name| Some(exported.properties.get(name)?.as_str()?.into());
        Self {
            rust_type: property(RUST_TYPE),
            data: property(DATA),
            cause: exported.inner.map(|inner| Box::new(Self::from(*inner))),
            non_retriable: exported.non_retriable,
            ..Self::new(exported.kind, exported.message)
        }
    }
}

fn whole(payload: Option<Text>) -> Result<Option<String>, Error> {
    match payload {
        Some(Text {
            truncated: true, ..
        }) => Err(Error::custom(
            "a payload of the history is cut off; `longhaul instance export` writes whole ones",
        )),
        payload => Ok(payload.map(|it| it.text)),
    }
}

fn time(text: Option<String>) -> Result<Option<SystemTime>, Error> {
    let at = text.map(|text| text.parse::<Timestamp>()).transpose();
    Ok(at
        .map_err(Error::custom)?
        .map(|at| from_proto::time(Some(at))))
}
