//! Request and response types of the HTTP API: JSON for the dashboard, the command line and other clients.
//!
//! Field names are in camel case. Fields without a value are omitted. Clients must ignore unknown fields of responses,
//! because later releases may add some. `/openapi.json` is generated from the doc comments of these types.
//!
//! This crate holds data types only: no decisions and no I/O.

mod about;
mod access;
mod agents;
mod attention;
mod backup;
mod batches;
mod breakdown;
mod cancellation;
mod cluster;
mod common;
mod comparison;
mod entities;
mod finding_kind;
mod heartbeats;
mod history;
mod hubs;
mod json_text;
mod live;
mod non_determinism;
mod orchestrations;
mod overview;
mod past_rewinds;
mod path;
mod phrase;
mod queues;
mod redact;
mod rewinds;
mod schedules;
mod shell;
mod steps;
mod time;
mod versions;
mod why;
mod workers;
mod zone;

pub use about::{About, Connect, Diagnostics, GrpcAddress, Limits, LogLevel, NodeName, Snippet};
pub use access::{
    HubRights, Key, KeyCreation, KeyList, KeyRotation, LockOut, LockOutList, NewKey, Session,
    SessionRequest,
};
pub use agents::{
    AGENT_PREFIX, AgentMessage, AgentMessageRequest, AgentSession, Tokens, ToolCall, Transcript,
};
pub use attention::{Attention, AttentionGroup, AttentionReason, LastError, RowAttention};
pub use backup::{BackupStatus, BaseRenewal, SealState};
pub use batches::{
    Batch, BatchAction, BatchFailure, BatchFailures, BatchList, BatchOutcome, BatchOutcomeCounts,
    BatchPlan, BatchRequest, BatchState,
};
pub use breakdown::{Breakdown, Cause};
pub use cancellation::{
    CallOutcome, CancelEffect, CancelPlan, CancelRequest, Cancellation, CancellationState, OpenCall,
};
pub use cluster::{
    Cluster, ClusterNode, ClusterPartition, Learner, MetaGroup, Move, MovePhase, NodeChoice,
    NodeState, NodeStateRequest,
};
pub use common::{
    ActionPermit, Error, ErrorBody, ErrorCode, Failure, Page, Payload, Status, WorkKind,
};
pub use comparison::{ComparedStep, Comparison, Difference, Step, StepKind, StepOutcome};
pub use entities::{
    CleanRequest, Cleaned, EntitiesDeleted, Entity, EntityDeletion, FailedOperations,
    SignalRequest, StateSize,
};
pub use finding_kind::FindingKind;
pub use heartbeats::{ActivityHeartbeat, Heartbeat};
pub use history::{History, HistoryEvent, HistoryEventType};
pub use hubs::{
    ClockAdvance, Confirmation, Hub, HubChange, HubClock, HubCreation, HubList, HubSummary,
    OnCodeMismatch, Retention, RetentionAge,
};
pub use json_text::{JsonPart, JsonText};
pub use live::{InstanceChanged, ListChanged, LiveHello, LiveOverview};
pub use non_determinism::is_non_determinism_error;
pub use orchestrations::{
    Actions, Ancestor, ChildRow, Field, InstanceRef, Intervention, InterventionAction, LateEvents,
    Name, Names, Orchestration, OrchestrationRow, Orchestrations, Pending, PendingItem,
    PendingKind, PendingState, PurgeRequest, Purged, RaiseEventRequest, ReasonRequest,
    RestartRequest, StartRequest, StatusCounts, Term, TerminateRequest,
};
pub use overview::{
    FailingName, Finding, Health, Latencies, NameSummary, OldestWork, Overview, OverviewPoint,
    Series, Severity,
};
pub use past_rewinds::{PastRewind, PastRewinds, RemovedStep};
pub use path::encoded;
pub use phrase::{PartKind, Phrase, PhrasePart, Piece};
pub use queues::{
    KEEP_PAUSES, OrphanedActivities, Pause, PauseRequest, Queue, QueueSeries, QueueSettings,
    Queues, QueuesChanged, QueuesRequest, Tenant, TenantSettings, Tenants,
};
pub use redact::{HIDDEN, MESSAGE_HIDDEN, Redact};
pub use rewinds::{
    BatchRewindWarning, BatchRewinds, BatchRewoundStep, RewindChoice, RewindCondition, RewindPlan,
    RewindWarning, Rewound, RewoundActivity, RewoundChild, RewoundKind, RewoundMessage,
    RewoundOutcome,
};
pub use schedules::{
    BackfillRequest, Backfilled, CronPreview, CronSchedule, Schedule, ScheduleActions,
    ScheduleChange, ScheduleGap, ScheduleOperation, ScheduleOutcome, ScheduleOverlap,
    ScheduleProblem, ScheduleProblemKind, ScheduleRequest, ScheduleSetting, ScheduleStatus,
};
pub use shell::{command_for, shell_word};
pub use steps::{
    Attempt, DISPLAY_NAME_TAG, EntityRetryRequest, FailedStep, Retried, RetryRequest, RunStep,
    StepState, Steps,
};
pub use time::{InvalidTime, Time};
pub use versions::{
    ActivityCount, VersionRow, VersionState, VersionSummary, VersionTotal, Versions,
};
pub use why::{ChainLink, Concern, MismatchKind, Reason, ReasonKind, Why, WorkerRef};
pub use workers::{
    Backlog, BacklogRow, Load, NameFilter, OccupiedSlot, OccupiedSlots, ReleaseWorkerRequest,
    ReleasedWorker, RunningWork, Slots, SlotsByKind, Worker, WorkerDetails, WorkerFilters, Workers,
};
pub use zone::{UnknownZone, Zone};
