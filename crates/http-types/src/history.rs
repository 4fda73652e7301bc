//! Histories of instances.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{Failure, Payload, Time};

/// One page of the history of an instance's current execution.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct History {
    /// ID of the execution. Continue-as-new and restarts begin a new one.
    pub execution_id: String,
    /// Events in the requested order.
    pub items: Vec<HistoryEvent>,
    /// Value of `cursor` for the next page; absent on the last page.
    pub next: Option<String>,
    /// Total number of events in the history.
    pub total: u64,
    /// Whether a new execution has started since the requested one. The page then starts at its first event.
    pub restarted: Option<bool>,
    /// Time at which the data was read.
    pub as_of: Time,
}

/// A history event. Its type determines which fields are present.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HistoryEvent {
    /// Zero-based position in the history.
    pub index: u64,
    /// ID of the action that caused the event; -1 for an event that the orchestrator did not cause.
    pub event_id: i32,
    /// Time of the event.
    pub timestamp: Option<Time>,
    /// Time at which a worker received the activity, set on the result event. Absent if unknown,
    /// for example in old histories.
    pub started_at: Option<Time>,
    /// `true` if a worker may have received the activity before `startedAt`, in which case not all
    /// of the time until then was queue time.
    pub redelivered: Option<bool>,
    /// ID of the worker that sent the activity's result, or its IP address if it sent no ID. Absent if it was not recorded.
    pub worker: Option<String>,
    /// The activity's task queue, set on the result event. Absent if it was not recorded.
    pub queue: Option<String>,
    /// Type of the event.
    #[serde(rename = "type")]
    pub kind: HistoryEventType,
    /// Name of the orchestration, activity or external event.
    pub name: Option<String>,
    /// Version of the orchestration or activity.
    pub version: Option<String>,
    /// Input of the orchestration, activity, operation or event.
    pub input: Option<Payload>,
    /// Result of the orchestration, activity or operation.
    pub result: Option<Payload>,
    /// Error of a failed orchestration, activity or operation.
    pub failure: Option<Failure>,
    /// Reason that was given for terminating, suspending, resuming or rewinding.
    pub reason: Option<Payload>,
    /// Final status of the execution.
    pub status: Option<String>,
    /// `eventId` of the event that scheduled the activity or sub-orchestration.
    pub scheduled_id: Option<i32>,
    /// `eventId` of the event that created the timer.
    pub timer_id: Option<i32>,
    /// Time at which the timer is due.
    pub fire_at: Option<Time>,
    /// ID of the sub-orchestration, or of the instance that an event was sent to. In an export, the
    /// start event contains the instance's own ID.
    pub instance_id: Option<String>,
    /// ID of the parent instance.
    pub parent_instance: Option<String>,
    /// Earliest time at which the orchestration was allowed to start.
    pub scheduled_start: Option<Time>,
    /// Tags of the orchestration or activity.
    pub tags: Option<BTreeMap<String, String>>,
    /// ID of the distributed trace.
    pub trace_id: Option<String>,
    /// Whether sub-orchestrations are terminated too.
    pub recurse: Option<bool>,
    /// ID shared by an entity call and its result.
    pub request_id: Option<String>,
    /// ID of the entity.
    pub entity_id: Option<String>,
    /// Name of the entity operation.
    pub operation: Option<String>,
    /// Time at which the operation is delivered.
    pub scheduled_time: Option<Time>,
    /// ID shared by all events in a critical section.
    pub section_id: Option<String>,
    /// IDs of the entities that the critical section locks.
    pub entities: Option<Vec<String>>,
}

/// Type of a history event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum HistoryEventType {
    /// A turn of the orchestrator started.
    OrchestratorStarted,
    /// A turn of the orchestrator ended.
    OrchestratorCompleted,
    /// The execution started.
    ExecutionStarted,
    /// The execution ended.
    ExecutionCompleted,
    /// A client requested termination.
    ExecutionTerminated,
    /// A client requested suspension.
    ExecutionSuspended,
    /// A client requested resumption.
    ExecutionResumed,
    /// The execution was rewound to the state before its failure.
    ExecutionRewound,
    /// An activity was scheduled.
    TaskScheduled,
    /// An activity returned a result.
    TaskCompleted,
    /// An activity failed.
    TaskFailed,
    /// A sub-orchestration was created.
    SubOrchestrationCreated,
    /// A sub-orchestration returned a result.
    SubOrchestrationCompleted,
    /// A sub-orchestration failed.
    SubOrchestrationFailed,
    /// A timer was created.
    TimerCreated,
    /// A timer fired.
    TimerFired,
    /// An event was sent to another instance.
    EventSent,
    /// An external event was received.
    EventRaised,
    /// A signal was sent to an entity.
    EntitySignaled,
    /// An entity operation was called.
    EntityCalled,
    /// An entity operation returned a result.
    EntityCompleted,
    /// An entity operation failed.
    EntityFailed,
    /// Locks of entities were requested.
    EntityLockRequested,
    /// All requested locks were granted.
    EntityLockGranted,
    /// A lock was released.
    EntityUnlocked,
    /// The orchestration continued as a new execution.
    ContinuedAsNew,
    /// Any other event.
    #[default]
    Other,
}
