//! Turns and batches that clients have computed, and the messages that clients send.
//!
//! Invalid content of a turn or batch never makes the call fail: see [`super::turn`].

mod posted;

use bytes::Bytes;
use longhaul_engine::batch::ComputedBatch;
use longhaul_engine::client_messages::{ClientMessage, Content};
use longhaul_engine::command::TimerDraft;
use longhaul_engine::turn::{ComputedActivity, ComputedTurn, Generation};
use longhaul_engine::{Dialect, Status};
use longhaul_proto::backend::v1::{CompleteEntityWorkItemRequest, OrchestratorMessage};
use longhaul_proto::raw::CompletedTurn;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{ExecutionStartedEvent, HistoryEvent};
use longhaul_types::{ExecutionId, Timestamp};
use prost::Message;

pub(crate) use self::posted::{posted, steering};
use super::encoded;
use super::failure::encoded_failure;
use crate::classic;
use crate::limits::Limits;
use crate::validation::fields::{
    DONE_OPERATIONS, NEW_HISTORY, NEW_RESULT, NEW_STATE, NEW_STATUS, NEW_TASKS, NEW_TIMERS,
    PROCESSED, RUNTIME_STATUS, TASK_TEXTS,
};
use crate::validation::rules::{EVENT_KIND, EVENT_UNDECODABLE, NEGATIVE_EVENTS, NO_FIRE_AT};
use crate::validation::{Row, RuleViolation};

/// Converts a computed turn. `now` is the time of messages that have none.
pub(crate) fn computed_turn(
    turn: CompletedTurn,
    now: Timestamp,
    limits: &Limits,
) -> Result<ComputedTurn, RuleViolation> {
    // After a turn, no instance has the status CONTINUED_AS_NEW or PENDING. Both mean that it is running.
    let status = RUNTIME_STATUS.status(turn.runtime_status)?;
    let status = status
        .filter(|it| *it != Status::Pending)
        .unwrap_or(Status::Running);
    let events_processed = turn
        .num_events_processed
        .map(|count| u32::try_from(count).map_err(|_| PROCESSED.reject(&NEGATIVE_EVENTS, count)));
    let mut told = Told::default();
    for event in &turn.new_history {
        told.take(decoded(&NEW_HISTORY, event)?, limits)?;
    }
    let activities = turn.new_tasks.into_iter();
    let timers = turn.new_timers.into_iter();
    let messages = sent(turn.new_messages, now, limits)?;
    Ok(ComputedTurn {
        status,
        output: told.output,
        failure: told.failure,
        custom_status: NEW_STATUS.payload(turn.custom_status, limits)?,
        trace: encoded(turn.orchestration_trace_context),
        events_processed: events_processed.transpose()?,
        started_at: told.started_at,
        generation: told.generation,
        history: turn.new_history,
        activities: activities
            .map(|event| activity(event, limits))
            .collect::<Result<_, _>>()?,
        timers: timers.map(timer).collect::<Result<_, _>>()?,
        messages: messages.posted,
        dialect: messages.dialect,
        response_id: 0,
    })
}

pub(crate) fn computed_batch(
    batch: CompleteEntityWorkItemRequest,
    now: Timestamp,
    limits: &Limits,
) -> Result<ComputedBatch, RuleViolation> {
    let done = batch.number_operations_executed;
    let mut messages = sent(batch.messages, now, limits)?.posted;
    for message in &mut messages {
        if let Content::Event(event) = &message.content
            && let Some(result) = classic::plain_result(event)
        {
            let event = event.clone();
            message.content = Content::EntityResponse { event, result };
        }
    }
    Ok(ComputedBatch {
        done: usize::try_from(done).map_err(|_| DONE_OPERATIONS.reject(&NEGATIVE_EVENTS, done))?,
        state: NEW_STATE.payload(batch.entity_state, limits)?,
        messages,
        response_id: 0,
    })
}

struct Sent {
    posted: Vec<ClientMessage>,
    dialect: Dialect,
}

/// Converts messages. The dialect is [`Dialect::ClassicFramework`] if one of them is an external event for an entity.
fn sent(
    messages: Vec<OrchestratorMessage>,
    now: Timestamp,
    limits: &Limits,
) -> Result<Sent, RuleViolation> {
    let mut sent = Sent {
        posted: Vec::with_capacity(messages.len()),
        dialect: Dialect::Framework,
    };
    for OrchestratorMessage { instance, event } in messages {
        let instance = instance.unwrap_or_default();
        let (posted, dialect) = posted(instance, event, now, limits)?;
        sent.posted.push(posted);
        sent.dialect = sent.dialect.max(dialect);
    }
    Ok(sent)
}

/// Facts about a whole turn, from the events of its history. Later events override earlier ones.
#[derive(Default)]
struct Told {
    generation: Option<Generation>,
    started_at: Option<Timestamp>,
    output: Option<Bytes>,
    failure: Option<Bytes>,
}

impl Told {
    fn take(&mut self, event: HistoryEvent, limits: &Limits) -> Result<(), RuleViolation> {
        match event.event_type {
            None => return Err(NEW_HISTORY.reject(&EVENT_KIND, "none")),
            Some(EventType::ExecutionStarted(started)) => {
                self.generation = Some(generation(started));
            }
            Some(EventType::OrchestratorStarted(_)) => {
                self.started_at = NEW_HISTORY.timestamp_if_any(event.timestamp)?;
            }
            Some(EventType::ExecutionTerminated(terminated)) => {
                self.output = terminated.input.map(Into::into);
            }
            Some(EventType::ExecutionCompleted(completed)) => {
                self.output = NEW_RESULT.payload(completed.result, limits)?;
                self.failure = completed.failure_details.map(encoded_failure);
            }
            Some(_) => {}
        }
        Ok(())
    }
}

fn generation(started: ExecutionStartedEvent) -> Generation {
    let instance = started.orchestration_instance.unwrap_or_default();
    Generation {
        execution: execution(instance.execution_id),
        name: started.name,
        version: started.version,
        input: started.input.map(Into::into),
        tags: started.tags,
    }
}

fn execution(id: Option<String>) -> Option<ExecutionId> {
    id.filter(|id| !id.is_empty()).map(ExecutionId::new)
}

fn decoded(row: &'static Row, event: &Bytes) -> Result<HistoryEvent, RuleViolation> {
    HistoryEvent::decode(event.clone()).map_err(|error| row.reject(&EVENT_UNDECODABLE, error))
}

fn activity(event: Bytes, limits: &Limits) -> Result<ComputedActivity, RuleViolation> {
    let HistoryEvent {
        event_id,
        event_type: Some(EventType::TaskScheduled(task)),
        ..
    } = decoded(&NEW_TASKS, &event)?
    else {
        return Err(NEW_TASKS.reject(&EVENT_KIND, "expected taskScheduled"));
    };
    TASK_TEXTS.fits(task.input.as_deref(), limits)?;
    Ok(ComputedActivity {
        id: event_id,
        name: TASK_TEXTS.name_if_any(task.name, limits)?,
        version: TASK_TEXTS.version(task.version, limits)?,
        event,
    })
}

/// Converts a TimerFired or TimerCreated event to a timer. Source: the framework's dispatcher sends TimerFired.
fn timer(event: HistoryEvent) -> Result<TimerDraft, RuleViolation> {
    let (timer_id, fire_at) = match event.event_type {
        Some(EventType::TimerFired(timer)) => (timer.timer_id, timer.fire_at),
        Some(EventType::TimerCreated(timer)) => (event.event_id, timer.fire_at),
        _ => return Err(NEW_TIMERS.reject(&EVENT_KIND, "expected timerFired")),
    };
    let fire_at = fire_at.ok_or_else(|| NEW_TIMERS.reject(&NO_FIRE_AT, ""))?;
    Ok(TimerDraft {
        timer_id,
        fire_at: NEW_TIMERS.timestamp(fire_at)?,
    })
}

#[cfg(test)]
mod tests;
