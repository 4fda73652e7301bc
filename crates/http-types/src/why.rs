//! Explanations why an instance or entity is waiting.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{FailedStep, Heartbeat, Phrase, Time, WorkKind};

/// Explains whether and why an instance or entity is waiting.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Why {
    /// Time at which the data was read.
    pub as_of: Time,
    /// The most important reason as text.
    pub summary: String,
    /// `summary`, split into parts. Display these instead, because the text can contain
    /// user-supplied values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub summary_parts: Phrase,
    /// Whether the instance or entity is waiting: it has not finished, and no worker is running
    /// work for it.
    pub waiting: bool,
    /// Whether it needs an operator's attention.
    pub severity: Concern,
    /// All reasons, most important first. An instance or entity can wait for several things at the
    /// same time.
    pub reasons: Vec<Reason>,
    /// Number of additional reasons that are not listed.
    pub more: Option<u64>,
    /// The chain of instances and entities that are waiting for each other or failed together, from
    /// this one to the root cause; absent if the cause is in this one.
    pub chain: Option<Vec<ChainLink>>,
    /// The step where the instance's failure originated, at any depth.
    pub failed_step: Option<FailedStep>,
    /// Steps in parallel branches that failed with other errors, at any depth. Lists one step for each
    /// combination of step name and error, and at most 20. Absent if there are none.
    pub other_failed_steps: Option<Vec<FailedStep>>,
}

/// One link in a chain of instances and entities that are waiting for each other or failed
/// together.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChainLink {
    /// ID of the instance or entity.
    pub instance_id: String,
    /// `orchestration` or `entity`.
    pub kind: WorkKind,
    /// Name of the orchestration or entity.
    pub name: Option<String>,
    /// Why this instance or entity is waiting or has failed.
    pub text: String,
    /// `text`, split into parts. Display these instead, because the text can contain user-supplied
    /// values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub text_parts: Phrase,
    /// How to unblock this instance or entity, if it is the root cause.
    pub advice: Option<String>,
    /// `advice`, split into parts. Display these instead, because the text can contain
    /// user-supplied values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub advice_parts: Phrase,
    /// Kind of work item, if the wait is because no worker accepts it.
    pub work: Option<WorkKind>,
    /// The most important reason, if this link is the root cause of a wait.
    pub reason: Option<Reason>,
}

/// Whether a wait needs an operator's attention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Concern {
    /// It continues by itself, or waits as its code intends.
    Ok,
    /// It does not continue by itself.
    Attention,
}

/// A reason for waiting.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reason {
    /// Machine-readable reason type.
    pub kind: ReasonKind,
    /// Whether it needs an operator's attention.
    pub severity: Concern,
    /// Human-readable reason.
    pub text: String,
    /// `text`, split into parts. Display these instead, because the text can contain user-supplied
    /// values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub text_parts: Phrase,
    /// How to unblock the instance or entity.
    pub advice: Option<String>,
    /// `advice`, split into parts. Display these instead, because the text can contain
    /// user-supplied values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub advice_parts: Phrase,
    /// Kind of awaited work item.
    pub work: Option<WorkKind>,
    /// Name of the orchestration, activity or entity of that work item.
    pub name: Option<String>,
    /// Version of the orchestration or activity.
    pub version: Option<String>,
    /// Time at which this reason began to apply.
    pub since: Option<Time>,
    /// Time at which the wait ends: the timer fires, the start is due, or the work item is offered again.
    pub until: Option<Time>,
    /// Number of the current delivery attempt; absent for the first one.
    pub attempt: Option<u32>,
    /// Worker that holds the lease of the work item.
    pub worker: Option<WorkerRef>,
    /// The latest heartbeat of a running activity.
    pub heartbeat: Option<Heartbeat>,
    /// ID of the sub-orchestration, the entity, or the holder of the lock.
    pub instance_id: Option<String>,
    /// Number of connected workers that the reason refers to.
    pub workers: Option<u64>,
    /// The error from the failed instance, from a step's last attempt, or from the worker that could
    /// not run held work.
    pub error: Option<String>,
    /// `true` if the instance failed because the code does not match its history. In that case,
    /// `error` is not truncated.
    pub non_deterministic: Option<bool>,
    /// Why the deployed code cannot run the work item, if it is held.
    pub mismatch: Option<MismatchKind>,
    /// Task queue that holds the work item back.
    pub queue: Option<String>,
}

impl Reason {
    /// Replaces the text, both plain and in parts.
    #[must_use]
    pub fn with_text(self, text: impl Into<Phrase>) -> Self {
        let text_parts = text.into();
        Self {
            text: text_parts.plain(),
            text_parts,
            ..self
        }
    }

    /// Replaces the advice, both plain and in parts.
    #[must_use]
    pub fn with_advice(self, advice: impl Into<Phrase>) -> Self {
        let advice_parts = advice.into();
        Self {
            advice: Some(advice_parts.plain()),
            advice_parts,
            ..self
        }
    }
}

/// Kind of reason for waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReasonKind {
    /// The instance has ended.
    Ended,
    /// No worker is connected to the task hub.
    NoWorker,
    /// Workers are connected, but the filters of all of them exclude this name or version.
    NotTaken,
    /// All workers that accept the work item have no free slot.
    WorkersBusy,
    /// The work item is leased to a worker.
    AtWorker,
    /// The work item waits although a worker has a free slot.
    Queued,
    /// A worker returned the work item or was lost. It is offered again later.
    Retrying,
    /// This happened too often in a row, so the work item is retried only rarely.
    Parked,
    /// The deployed code cannot run the work item, so it is held until a worker with matching code
    /// connects. Occurs only in task hubs that hold work on a code mismatch.
    Held,
    /// A limit of its task queue holds the work item back.
    Limited,
    /// The task queue of the work item is paused, or its task hub.
    Paused,
    /// The cluster is sealed for a change of sites.
    Sealed,
    /// An activity or sub-orchestration has failed, and the orchestration tries it again. Or operations of the entity have failed,
    /// or are about to, because its state is near its limit.
    Failing,
    /// The start is scheduled for later.
    ScheduledStart,
    /// A timer.
    Timer,
    /// The task hub's clock does not jump to the next timer. Occurs only on a development server that skips time.
    Clock,
    /// An external event.
    ExternalEvent,
    /// A sub-orchestration.
    Child,
    /// The result of an entity operation.
    EntityCall,
    /// Locks of entities, for a critical section.
    EntityLock,
    /// Operations of the entity wait because an orchestration holds its lock.
    LockHeld,
    /// The instance is suspended.
    Suspended,
    /// The instance has been canceled, and has not finished yet.
    Canceled,
    /// The leader of the instance's partition cannot be reached.
    NoLeader,
    /// The instance does not exist.
    NotFound,
    /// Nothing is pending.
    NothingPending,
}

/// The way in which the deployed code does not match a work item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MismatchKind {
    /// The orchestrator took other steps than its history records.
    Nondeterminism,
    /// The orchestrator threw an exception while it replayed its history.
    FailedReplay,
    /// The worker has no orchestrator, activity or entity with this name.
    NotRegistered,
}

/// A worker that holds the lease of a work item.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkerRef {
    /// ID of the worker, as in the list of workers.
    pub id: String,
    /// ID of the node that the worker is connected to.
    pub node: u64,
    /// Network address and port of the worker.
    pub address: Option<String>,
}
