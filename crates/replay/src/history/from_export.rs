//! Reads the files of `longhaul instance export`, which have one event in JSON on each line.

use std::collections::BTreeMap;

use longhaul_contract::sidecar as proto;
use longhaul_contract::sidecar::history_event::EventType;
use longhaul_http_types::{Failure, HistoryEvent, HistoryEventType as Type, Payload, Time};
use prost_types::value::Kind;
use prost_types::{ListValue, Struct, Timestamp};
use serde_json::{Deserializer, Map, Value};

use super::{EXECUTION_ID, History, Orchestration, State, Step};

/// The reason why a text cannot be replayed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unreadable {
    /// The parser's own message is left out, because it quotes the text.
    #[error("it is not an exported history: line {} is invalid at column {}", .0.line(), .0.column())]
    Json(#[from] serde_json::Error),
    #[error("it lacks event {0}")]
    Gap(u64),
    #[error("the payload of event {0} is cut off")]
    Cut(u64),
    #[error("it has no start that names its instance")]
    NoStart,
}

/// The events of a complete export.
#[derive(Debug)]
pub(crate) struct Export {
    instance: String,
    orchestration: Orchestration,
    lines: Vec<HistoryEvent>,
    /// The number of lines up to the end of each turn.
    turn_ends: Vec<usize>,
}

impl Export {
    pub(crate) fn parse(text: &str) -> Result<Self, Unreadable> {
        let lines = Deserializer::from_str(text).into_iter();
        let lines: Vec<HistoryEvent> = lines.collect::<Result<_, _>>()?;
        let start = lines.iter().find(|it| it.kind == Type::ExecutionStarted);
        let start = start.ok_or(Unreadable::NoStart)?;
        let instance = start.instance_id.clone().ok_or(Unreadable::NoStart)?;
        let orchestration = Orchestration {
            name: start.name.clone().ok_or(Unreadable::NoStart)?,
            version: start.version.clone().unwrap_or_default(),
        };
        for (index, line) in (0..).zip(&lines) {
            if line.index != index {
                return Err(Unreadable::Gap(index));
            }
            if payload(line).is_some_and(|it| it.truncated == Some(true)) {
                return Err(Unreadable::Cut(index));
            }
        }
        let starts = (1..lines.len()).filter(|it| lines[*it].kind == Type::OrchestratorStarted);
        let turn_ends = starts.chain([lines.len()]).collect();
        Ok(Self {
            instance,
            orchestration,
            lines,
            turn_ends,
        })
    }

    /// Returns the number of turns, which is at least 1.
    pub(crate) fn turns(&self) -> usize {
        self.turn_ends.len()
    }

    pub(crate) fn history(&self) -> History {
        match state(&self.lines) {
            State::Completed => self.ending_with(self.turns()),
            state => self.history_of(&self.lines, state),
        }
    }

    /// Returns the instance as it was after this number of turns; `None` if it had not started by then.
    pub(crate) fn open_after(&self, turns: usize) -> Option<History> {
        let (lines, later) = self.lines.split_at(self.end_of(turns));
        lines.iter().find(|it| it.kind == Type::ExecutionStarted)?;
        // A later rewind has removed steps from these turns, which the code then starts again.
        let is_rewritten = later.iter().any(|it| it.kind == Type::ExecutionRewound);
        let state = match state(lines) {
            State::Settled if !is_rewritten => State::Settled,
            _ => State::Unsettled,
        };
        Some(self.history_of(lines, state))
    }

    /// Returns a history that ends with the turn of this number, counted from 1. It lacks the steps which that turn has
    /// started, as it did when the worker received the turn.
    pub(crate) fn ending_with(&self, turn: usize) -> History {
        let (past, last) = self.lines[..self.end_of(turn)].split_at(self.end_of(turn - 1));
        let received = last.iter().filter(|line| !self.is_step(line));
        self.history_of(past.iter().chain(received), State::Completed)
    }

    /// Returns whether the instance has failed.
    pub(crate) fn has_failed(&self) -> bool {
        let mut ends = self.lines.iter().rev();
        let end = ends.find(|it| it.kind == Type::ExecutionCompleted);
        end.is_some_and(|it| it.status.as_deref() == Some("Failed"))
    }

    /// Returns the number of turns before the failure of a step that ended the instance; `None` if it failed in its own code.
    ///
    /// That is a failure which no further step has followed, or else the last one that the instance's own error repeats.
    pub(crate) fn turns_before_failed_step(&self) -> Option<usize> {
        let is_end = |it: &&HistoryEvent| it.kind == Type::ExecutionCompleted;
        let end = self.lines.iter().rfind(is_end)?;
        let own = Vec::from_iter(messages(end));
        let earlier = &self.lines[..self.end_of(self.turns() - 1)];
        let last_step = earlier.iter().rposition(|it| self.is_step(it));
        let failures = self.lines.iter().enumerate();
        let failures = failures.filter(|(_, it)| it.failure.is_some() && !is_end(it));
        let unhandled = failures.clone().find(|(index, _)| Some(*index) > last_step);
        let repeated = failures
            .clone()
            .rfind(|(_, it)| messages(it).any(|error| own.iter().any(|own| own.contains(error))));
        let (index, _) = unhandled
            .into_iter()
            .chain(repeated)
            .min_by_key(|it| it.0)?;
        Some(self.turn_ends.partition_point(|end| *end <= index))
    }

    fn is_step(&self, line: &HistoryEvent) -> bool {
        event(line.clone(), &self.instance).is_some_and(|it| Step::recorded(&it).is_some())
    }

    fn end_of(&self, turns: usize) -> usize {
        turns.checked_sub(1).map_or(0, |last| self.turn_ends[last])
    }

    fn history_of<'a>(
        &self,
        lines: impl IntoIterator<Item = &'a HistoryEvent>,
        state: State,
    ) -> History {
        let mut history = History {
            instance: self.instance.clone(),
            orchestration: self.orchestration.clone(),
            state,
            has_blobs: false,
            blob_steps: Vec::new(),
            events: Vec::new(),
        };
        for line in lines {
            if payload(line).is_some_and(|it| it.external == Some(true)) {
                history.has_blobs = true;
                if matches!(
                    line.kind,
                    Type::TaskScheduled | Type::SubOrchestrationCreated
                ) {
                    history.blob_steps.push(line.event_id);
                }
            }
            history.events.extend(event(line.clone(), &self.instance));
        }
        history.lift_suspension();
        history
    }
}

fn payload(line: &HistoryEvent) -> Option<&Payload> {
    line.input.as_ref().or(line.result.as_ref())
}

/// Returns the messages of an event's failure and its causes.
fn messages(line: &HistoryEvent) -> impl Iterator<Item = &str> {
    let chain = std::iter::successors(line.failure.as_ref(), |it| it.inner.as_deref());
    chain.map(|it| &*it.message).filter(|it| !it.is_empty())
}

fn state(lines: &[HistoryEvent]) -> State {
    let (mut state, mut is_suspended) = (State::Settled, false);
    for turn in lines.chunk_by(|_, next| next.kind != Type::OrchestratorStarted) {
        let follows_rewind = state == State::Unsettled;
        let mut outcome = None;
        for line in turn {
            match line.kind {
                Type::ExecutionCompleted if line.status.as_deref() == Some("Completed") => {
                    outcome = Some(State::Completed)
                }
                Type::ExecutionCompleted | Type::ExecutionTerminated | Type::ContinuedAsNew => {
                    outcome = Some(State::Ended)
                }
                Type::ExecutionRewound => outcome = Some(State::Unsettled),
                Type::ExecutionSuspended => is_suspended = true,
                Type::ExecutionResumed => is_suspended = false,
                _ => {}
            }
        }
        let settled = (follows_rewind && !is_suspended).then_some(State::Settled);
        state = outcome.or(settled).unwrap_or(state);
    }
    state
}

/// Converts an event; `None` if workers must not see it. Java and Go fail at such events.
fn event(line: HistoryEvent, instance: &str) -> Option<proto::HistoryEvent> {
    let text = |payload: Option<Payload>| payload.map(|it| it.text);
    let (input, result, reason) = (text(line.input), text(line.result), text(line.reason));
    let (name, version) = (line.name.unwrap_or_default(), line.version);
    let tags = line.tags.unwrap_or_default();
    let task_scheduled_id = line.scheduled_id.unwrap_or_default();
    let failure_details = line.failure.map(failure);
    let (fire_at, scheduled_time) = (line.fire_at.map(time), line.scheduled_time.map(time));
    let instance_id = line.instance_id.unwrap_or_default();
    let request_id = line.request_id.unwrap_or_default();
    let operation = line.operation.unwrap_or_default();
    let critical_section_id = line.section_id.unwrap_or_default();
    let (parent_instance_id, target_instance_id) = (Some(instance.to_owned()), line.entity_id);
    #[rustfmt::skip]
    let kind = match line.kind {
        Type::OrchestratorStarted => EventType::OrchestratorStarted(proto::OrchestratorStartedEvent {}),
        Type::ExecutionStarted => EventType::ExecutionStarted(proto::ExecutionStartedEvent {
            name, version, input, tags,
            orchestration_instance: Some(execution(instance_id)),
            parent_instance: line.parent_instance.map(parent),
            scheduled_start_timestamp: line.scheduled_start.map(time),
            ..Default::default()
        }),
        Type::ExecutionSuspended => EventType::ExecutionSuspended(proto::ExecutionSuspendedEvent { input: reason }),
        Type::ExecutionResumed => EventType::ExecutionResumed(proto::ExecutionResumedEvent { input: reason }),
        Type::TaskScheduled => EventType::TaskScheduled(
            proto::TaskScheduledEvent { name, version, input, tags, parent_trace_context: None }),
        Type::TaskCompleted => EventType::TaskCompleted(proto::TaskCompletedEvent { task_scheduled_id, result }),
        Type::TaskFailed => EventType::TaskFailed(proto::TaskFailedEvent { task_scheduled_id, failure_details }),
        Type::SubOrchestrationCreated => EventType::SubOrchestrationInstanceCreated(
            proto::SubOrchestrationInstanceCreatedEvent { instance_id, name, version, input, tags, parent_trace_context: None }),
        Type::SubOrchestrationCompleted => EventType::SubOrchestrationInstanceCompleted(
            proto::SubOrchestrationInstanceCompletedEvent { task_scheduled_id, result }),
        Type::SubOrchestrationFailed => EventType::SubOrchestrationInstanceFailed(
            proto::SubOrchestrationInstanceFailedEvent { task_scheduled_id, failure_details }),
        Type::TimerCreated => EventType::TimerCreated(proto::TimerCreatedEvent { fire_at }),
        Type::TimerFired => EventType::TimerFired(proto::TimerFiredEvent { fire_at, timer_id: line.timer_id.unwrap_or_default() }),
        Type::EventSent => EventType::EventSent(proto::EventSentEvent { instance_id, name, input }),
        Type::EventRaised => EventType::EventRaised(proto::EventRaisedEvent { name, input }),
        Type::EntitySignaled => EventType::EntityOperationSignaled(
            proto::EntityOperationSignaledEvent { request_id, operation, scheduled_time, input, target_instance_id }),
        Type::EntityCalled => EventType::EntityOperationCalled(proto::EntityOperationCalledEvent {
            request_id, operation, scheduled_time, input, parent_instance_id, target_instance_id,
            parent_execution_id: Some(EXECUTION_ID.to_owned()),
        }),
        Type::EntityCompleted => EventType::EntityOperationCompleted(
            proto::EntityOperationCompletedEvent { request_id, output: result }),
        Type::EntityFailed => EventType::EntityOperationFailed(proto::EntityOperationFailedEvent { request_id, failure_details }),
        Type::EntityLockRequested => EventType::EntityLockRequested(proto::EntityLockRequestedEvent {
            critical_section_id, parent_instance_id, lock_set: line.entities.unwrap_or_default(), position: 0,
        }),
        Type::EntityLockGranted => EventType::EntityLockGranted(proto::EntityLockGrantedEvent { critical_section_id }),
        Type::EntityUnlocked => EventType::EntityUnlockSent(
            proto::EntityUnlockSentEvent { critical_section_id, parent_instance_id, target_instance_id }),
        Type::OrchestratorCompleted | Type::ExecutionCompleted | Type::ExecutionTerminated | Type::ExecutionRewound
        | Type::ContinuedAsNew | Type::Other => return None,
    };
    Some(proto::HistoryEvent {
        event_id: line.event_id,
        timestamp: Some(line.timestamp.map(time).unwrap_or_default()),
        event_type: Some(kind),
    })
}

fn execution(instance_id: String) -> proto::OrchestrationInstance {
    proto::OrchestrationInstance {
        instance_id,
        execution_id: Some(EXECUTION_ID.to_owned()),
    }
}

/// Returns the parent with an empty name, because exports have only its id.
fn parent(instance_id: String) -> proto::ParentInstanceInfo {
    proto::ParentInstanceInfo {
        name: Some(String::new()),
        orchestration_instance: Some(execution(instance_id)),
        ..Default::default()
    }
}

fn time(time: Time) -> Timestamp {
    let (seconds, nanos) = time.parts();
    let nanos = i32::try_from(nanos).expect("below one second");
    Timestamp { seconds, nanos }
}

fn failure(exported: Failure) -> proto::TaskFailureDetails {
    proto::TaskFailureDetails {
        error_type: exported.kind,
        error_message: exported.message,
        stack_trace: exported.stack_trace,
        inner_failure: exported.inner.map(|inner| Box::new(failure(*inner))),
        is_non_retriable: exported.non_retriable == Some(true),
        properties: fields(exported.properties.unwrap_or_default()),
    }
}

fn fields(object: Map<String, Value>) -> BTreeMap<String, prost_types::Value> {
    let fields = object.into_iter();
    fields.map(|(name, json)| (name, value(json))).collect()
}

fn value(json: Value) -> prost_types::Value {
    let kind = match json {
        Value::Null => Kind::NullValue(0),
        Value::Bool(it) => Kind::BoolValue(it),
        Value::Number(it) => Kind::NumberValue(it.as_f64().unwrap_or_default()),
        Value::String(it) => Kind::StringValue(it),
        Value::Array(it) => Kind::ListValue(ListValue {
            values: it.into_iter().map(value).collect(),
        }),
        Value::Object(it) => Kind::StructValue(Struct { fields: fields(it) }),
    };
    prost_types::Value { kind: Some(kind) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{export, history};

    #[test]
    fn a_damaged_export_is_rejected() {
        let whole = export("act:A act:B");
        for (text, reason) in [
            (String::new(), "it has no start"),
            ("{}".to_owned(), "it is not an exported history"),
            (
                whole[..whole.len() - 5].to_owned(),
                "it is not an exported history",
            ),
            (whole.replace("instanceId", "id"), "it has no start"),
            (
                whole.replace("\"index\":2", "\"index\":3"),
                "it lacks event 2",
            ),
            (whole.repeat(2), "it lacks event 4"),
            (
                whole.replace("\"bytes\"", "\"truncated\":true,\"bytes\""),
                "the payload of event 2",
            ),
        ] {
            let rejected = Export::parse(&text).unwrap_err().to_string();
            assert!(rejected.starts_with(reason), "{text}: {rejected}");
        }
    }

    #[test]
    fn the_error_for_a_damaged_export_does_not_quote_it() {
        let rejected = Export::parse(r#"{"index": "zebrafish"}"#).unwrap_err();
        assert_eq!(
            rejected.to_string(),
            "it is not an exported history: line 1 is invalid at column 21"
        );
    }

    #[test]
    fn a_completed_instance_can_be_replayed_up_to_any_turn() {
        let order =
            Export::parse(&export("act:A | event:go act:B | signal end:Completed")).unwrap();
        assert!(order.open_after(0).is_none());
        for (cut, state, words) in [
            (order.open_after(1).unwrap(), State::Settled, "act:A"),
            (
                order.open_after(2).unwrap(),
                State::Settled,
                "act:A | event:go act:B",
            ),
            (order.ending_with(2), State::Completed, "act:A | event:go"),
            (
                order.history(),
                State::Completed,
                "act:A | event:go act:B |",
            ),
        ] {
            assert_eq!(
                (cut.state, cut.events),
                (state, history(words).events),
                "{words}"
            );
        }
        let rewound = Export::parse(&export("act:A | rewind end:Completed")).unwrap();
        assert_eq!(rewound.open_after(1).unwrap().state, State::Unsettled);
    }

    #[test]
    fn failures_keep_what_code_can_decide_by() {
        let inner = json!({ "type": "Declined", "message": "no", "nonRetriable": true, "properties": { "code": 51 } });
        let outer = json!({ "type": "Failed", "message": "", "inner": inner });
        let inner = failure(serde_json::from_value(outer).unwrap())
            .inner_failure
            .unwrap();
        assert_eq!(
            (&*inner.error_type, &*inner.error_message),
            ("Declined", "no")
        );
        assert!(inner.is_non_retriable);
        assert_eq!(inner.properties["code"].kind, Some(Kind::NumberValue(51.0)));
    }
}
