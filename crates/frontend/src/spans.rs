//! `tracing` events from which the server builds its spans. Nothing is computed unless a subscriber has enabled their
//! targets.
//!
//! The events have targets of their own and the level TRACE, so that logs do not show them by default. Their trace
//! contexts are only used for links between spans. The trace contexts that SDKs send to each other are passed on
//! unchanged, without this module.

use bytes::Bytes;
use longhaul_dispatch::Claimed;
use longhaul_engine::{InstanceKey, trace};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{HistoryEvent, TraceContext};
use longhaul_types::TraceParent;
use longhaul_types::span_targets::{CALLER, DELIVERED};
use prost::Message;
use prost_types::Timestamp;
use tracing::Level;

/// Reports the trace context in the message of the current call.
pub(crate) fn caller(context: Option<&TraceContext>) {
    if let Some(context) = context {
        tracing::trace!(target: CALLER, traceparent = context.trace_parent.as_str());
    }
}

/// Reports that `claimed` is being sent to a worker.
pub(crate) fn delivered(claimed: &Claimed) {
    if !tracing::event_enabled!(target: DELIVERED, Level::TRACE) {
        return;
    }
    match claimed {
        Claimed::Turn { turn, .. } => tell(&Delivery {
            kind: "orchestration",
            name: &turn.context.name,
            key: &turn.context.key,
            task_id: None,
            queued: turn.new.first().and_then(time_of),
            traceparent: trace::of_turn(turn),
        }),
        Claimed::Batch { batch, .. } => {
            let key = &batch.context.key;
            tell(&Delivery {
                kind: "entity",
                name: key.id.entity_name().unwrap_or_default(),
                key,
                task_id: None,
                queued: batch.events.first().and_then(time_of),
                // Operations have no trace context.
                traceparent: None,
            });
        }
        Claimed::Activity { key, activity, .. } => tell(&Delivery {
            kind: "activity",
            name: &activity.name,
            key,
            task_id: Some(activity.task_id),
            queued: Some(activity.scheduled_at.as_nanos()),
            traceparent: trace::of_activity(&activity.event),
        }),
        // The node that encoded it has reported it.
        Claimed::Encoded(_) => {}
    }
}

struct Delivery<'a> {
    kind: &'static str,
    name: &'a str,
    key: &'a InstanceKey,
    task_id: Option<i32>,
    queued: Option<i128>,
    traceparent: Option<TraceParent>,
}

fn tell(delivery: &Delivery<'_>) {
    tracing::trace!(
        target: DELIVERED,
        traceparent = delivery.traceparent.map(|it| it.to_string()),
        queued_nanos = delivery.queued.and_then(|nanos| i64::try_from(nanos).ok()),
        "durabletask.type" = delivery.kind,
        durabletask.task.name = delivery.name,
        durabletask.task.instance_id = delivery.key.id.as_str(),
        durabletask.task.task_id = delivery.task_id,
        longhaul.task_hub_id = delivery.key.hub.0,
    );
}

/// Returns the time at which the event made work available: its arrival, or its scheduled start if that is later.
fn time_of(event: &Bytes) -> Option<i128> {
    let event = HistoryEvent::decode(event.clone()).ok()?;
    let nanos = |at: Timestamp| i128::from(at.seconds) * 1_000_000_000 + i128::from(at.nanos);
    let scheduled = match event.event_type? {
        EventType::ExecutionStarted(started) => started.scheduled_start_timestamp,
        _ => None,
    };
    let came = event.timestamp.map(nanos);
    came.max(scheduled.map(nanos))
}

#[cfg(test)]
mod tests {
    use longhaul_engine::Dialect;
    use longhaul_engine::dispatch::{Past, Turn, TurnContext};
    use longhaul_proto::sidecar::{
        ExecutionStartedEvent, OrchestrationTraceContext, TaskScheduledEvent,
    };
    use longhaul_types::{ExecutionId, HubId, InstanceId};

    use super::*;

    const START: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    const NOW: longhaul_types::Timestamp = longhaul_types::Timestamp {
        seconds: 5,
        nanos: 7,
    };

    fn context(traceparent: &str) -> TraceContext {
        TraceContext {
            trace_parent: traceparent.to_owned(),
            ..TraceContext::default()
        }
    }

    fn encoded(event_type: EventType) -> Bytes {
        let at = Timestamp {
            seconds: NOW.seconds,
            nanos: 7,
        };
        let event = HistoryEvent {
            event_id: -1,
            timestamp: Some(at),
            event_type: Some(event_type),
        };
        event.encode_to_vec().into()
    }

    fn started(traceparent: Option<&str>, scheduled: Option<i64>) -> Bytes {
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        encoded(EventType::ExecutionStarted(ExecutionStartedEvent {
            parent_trace_context: traceparent.map(context),
            scheduled_start_timestamp: scheduled.map(at),
            ..ExecutionStartedEvent::default()
        }))
    }

    fn turn(parent: Option<&str>, span: Option<&str>) -> Turn {
        let trace = span.map(|span| OrchestrationTraceContext {
            span_id: Some(span.to_owned()),
            span_start_time: None,
        });
        Turn {
            dialect: Dialect::Portable,
            context: TurnContext {
                key: InstanceKey::new(HubId(1), InstanceId::trusted("a")),
                execution: ExecutionId::new("e"),
                turn: 1,
                dispatched: 1,
                started_at: NOW,
                name: "Order".into(),
                version: None,
                tags: None,
                parent: None,
                history_bytes: 0,
                history_events: 0,
                termination: None,
                early: None,
            },
            past: Past::Streamed,
            new: Vec::new(),
            trace: trace.map(|trace| trace.encode_to_vec().into()),
            parent_trace: parent.map(|parent| context(parent).encode_to_vec().into()),
        }
    }

    #[test]
    fn turn_belongs_to_the_span_of_its_orchestration_or_else_to_its_start() {
        let own = "00-0af7651916cd43dd8448eb211c80319c-00f067aa0ba902b7-01";
        for (start, span, expected) in [
            (Some(START), Some("00f067aa0ba902b7"), Some(own)),
            (Some(START), Some("not a span"), Some(START)),
            (Some(START), None, Some(START)),
            (None, Some("00f067aa0ba902b7"), None),
            (Some("malformed"), Some("00f067aa0ba902b7"), None),
        ] {
            let turn = turn(start, span);
            assert_eq!(
                trace::of_turn(&turn).map(|it| it.to_string()).as_deref(),
                expected,
                "{start:?} {span:?}"
            );
        }
        let damaged = Turn {
            parent_trace: Some(Bytes::from_static(b"x")),
            ..turn(None, None)
        };
        assert_eq!(trace::of_turn(&damaged), None);
    }

    #[test]
    fn activity_belongs_to_what_its_orchestration_scheduled_it_with() {
        let scheduled = |context| {
            encoded(EventType::TaskScheduled(TaskScheduledEvent {
                parent_trace_context: context,
                ..TaskScheduledEvent::default()
            }))
        };
        let with = trace::of_activity(&scheduled(Some(context(START))));
        assert_eq!(with.map(|it| it.to_string()).as_deref(), Some(START));
        assert_eq!(trace::of_activity(&scheduled(None)), None);
        assert_eq!(trace::of_activity(&started(Some(START), None)), None);
        assert_eq!(trace::of_activity(&Bytes::from_static(b"x")), None);
    }

    #[test]
    fn work_is_queued_when_its_event_came_or_when_it_is_for() {
        assert_eq!(time_of(&started(None, None)), Some(5_000_000_007));
        assert_eq!(time_of(&started(None, Some(9))), Some(9_000_000_000));
        assert_eq!(time_of(&started(None, Some(1))), Some(5_000_000_007));
        assert_eq!(time_of(&Bytes::from_static(b"x")), None);
    }
}
