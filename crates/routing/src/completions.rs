//! Completions that a node forwards to the leader of the work item's partition.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use longhaul_dispatch::WorkKind;
use longhaul_partition::{ComputedOutcome, Partition};
use longhaul_types::HubId;

/// A worker's call that completes, abandons or releases a work item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardedCompletion {
    /// The task hub of the call.
    pub hub: HubId,
    /// The method that was called.
    pub kind: CompletionKind,
    /// The encoded request.
    pub message: Bytes,
    /// Whether an earlier attempt may have reached the leader, which counts the responses without a token.
    pub is_repeated: bool,
    /// Name or address of the worker, if it sends the result of an activity.
    pub worker: Option<Arc<str>>,
}

impl ForwardedCompletion {
    /// Creates a completion that no leader has seen yet.
    #[must_use]
    pub fn new(hub: HubId, kind: CompletionKind, message: Bytes) -> Self {
        Self {
            hub,
            kind,
            message,
            is_repeated: false,
            worker: None,
        }
    }

    /// Names the worker.
    #[must_use]
    pub fn by(self, worker: Option<Arc<str>>) -> Self {
        Self { worker, ..self }
    }
}

/// The methods that workers call for a leased work item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompletionKind {
    /// `CompleteOrchestratorTask`, with the whole result or a part of it.
    Turn,
    /// `CompleteActivityTask`.
    Activity,
    /// `CompleteEntityTask`.
    Batch,
    /// `AbandonTaskOrchestratorWorkItem`.
    AbandonTurn,
    /// `AbandonTaskActivityWorkItem`.
    AbandonActivity,
    /// `AbandonTaskEntityWorkItem`.
    AbandonBatch,
    /// `CompleteOrchestrationWorkItem`.
    ComputedTurn,
    /// `CompleteOrchestrationWorkItemWithExtendedSession`.
    ComputedTurnKept,
    /// `CompleteEntityWorkItem`.
    ComputedBatch,
    /// `CompleteEntityWorkItemWithExtendedSession`.
    ComputedBatchKept,
    /// `CompleteActivityWorkItem`.
    ActivityEvent,
    /// `ReleaseOrchestrationWorkItem`.
    ReleaseTurn,
    /// `ReleaseEntityWorkItem`.
    ReleaseBatch,
    /// An extended session waits for the next messages of an orchestration: a `GoOn` message.
    GoOnTurn,
    /// The same for an entity.
    GoOnBatch,
}

impl CompletionKind {
    /// Returns the kind of the work item.
    #[must_use]
    pub fn work_kind(self) -> WorkKind {
        match self {
            Self::Turn
            | Self::AbandonTurn
            | Self::ComputedTurn
            | Self::ComputedTurnKept
            | Self::ReleaseTurn
            | Self::GoOnTurn => WorkKind::Orchestration,
            Self::Activity | Self::AbandonActivity | Self::ActivityEvent => WorkKind::Activity,
            Self::Batch
            | Self::AbandonBatch
            | Self::ComputedBatch
            | Self::ComputedBatchKept
            | Self::ReleaseBatch
            | Self::GoOnBatch => WorkKind::Entity,
        }
    }
}

/// The leader's response to a forwarded completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CompletionResult {
    /// The completion was accepted, or is stale. Both are OK for the worker.
    Nothing,
    /// The lease of the activity had ended, so it may have occupied a slot. That is OK for the worker, too.
    Late,
    /// The outcome of a completion that a client of BackendService has computed.
    Computed(ComputedOutcome),
    /// The next messages of an extended session, as encoded `HistoryEvent`s. Empty when the session has ended.
    Next(Vec<Bytes>),
}

/// Completes work items of partitions that this node leads.
pub trait CompletionHandler: Send + Sync + 'static {
    /// Commits the completion. One whose lease has ended has no effect.
    fn complete(
        &self,
        partition: Partition,
        completion: ForwardedCompletion,
    ) -> BoxFuture<'static, Result<CompletionResult, longhaul_partition::ProposeError>>;
}
