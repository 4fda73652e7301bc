//! Messages between instances and entities, in this partition or another one.

use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::{ExecutionId, InstanceId, Timestamp};

use crate::cancel;
use crate::command::Undo;
use crate::entity::{Caller, CriticalSection, LockRequest, Operation};
use crate::instance::{ParentLink, Tags};
use crate::key::InstanceKey;

/// A message on its way to an instance or an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The instance or entity that it is for.
    pub target: InstanceKey,
    /// The content.
    pub body: MessageBody,
}

/// Content of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageBody {
    /// Start a child, or an orchestration without a parent.
    Start(Box<Creation>),
    /// An external event raised by another orchestration: an encoded EventRaised `HistoryEvent`.
    Event(Bytes),
    /// A child ended.
    ChildEnded {
        /// The parent's execution that started it.
        execution: ExecutionId,
        /// The parent's number for the child.
        seq: u64,
        /// The child's result.
        end: ChildEnd,
    },
    /// A child tells its parent whether it is [open](crate::lineage). Needs [`longhaul_types::Feature::Descendants`].
    ChildReport(Box<ChildReport>),
    /// End the target.
    Terminate {
        /// Output of the ended instance.
        output: Option<Bytes>,
        /// Whether its children are terminated, too.
        recurse: bool,
        /// Terminate it only if it is still this child of the sender: (parent, execution, number).
        only_child_of: Option<(InstanceId, ExecutionId, u64)>,
        /// Whether it ends without a last turn of its orchestrator.
        at_once: bool,
    },
    /// Cancel the target if it is still this child of the sender. Needs [`longhaul_types::Feature::Cancellation`].
    Cancel {
        /// The request.
        request: cancel::Request,
        /// The child: (parent, execution, number).
        child_of: (InstanceId, ExecutionId, u64),
    },
    /// The parent was rewound and waits for this child again.
    Rewind(Box<RewindChild>),
    /// An operation for an entity.
    Operation {
        /// The operation.
        operation: Operation,
        /// The orchestration that sent it.
        sender: Option<Caller>,
        /// Not before this time.
        due: Option<Timestamp>,
    },
    /// Lock this entity for a critical section.
    Lock(LockRequest),
    /// Release this entity.
    Unlock {
        /// The critical section; if empty, any section.
        section: Arc<str>,
        /// Release it only if this execution owns the section.
        owner: Caller,
    },
    /// The result of an operation: an encoded EntityOperationCompleted or EntityOperationFailed `HistoryEvent`.
    OperationResult {
        /// The execution that called.
        execution: ExecutionId,
        /// The event.
        event: Bytes,
    },
    /// Every entity of the section is locked.
    LockGranted(Arc<CriticalSection>),
    /// A rewound orchestration asks an entity whether it still has a call. If so, the result goes to the new execution.
    CheckCall(Box<CheckedCall>),
    /// The entity's reply to [`MessageBody::CheckCall`].
    CallChecked {
        /// The call.
        call: Box<CheckedCall>,
        /// Whether the entity has yet to run it.
        is_pending: bool,
    },
    /// Asks whether the target is an instance that has not ended.
    CheckInstance {
        /// The entity that gets the reply, as the signal [`INSTANCE_OPEN`](crate::entity::INSTANCE_OPEN) or
        /// [`INSTANCE_ENDED`](crate::entity::INSTANCE_ENDED).
        entity: InstanceId,
    },
}

/// The report of a child that its parent may not await.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChildReport {
    /// The child.
    pub child: InstanceId,
    /// The parent's execution that its link names.
    pub execution: ExecutionId,
    /// The parent's number for the child.
    pub seq: u64,
    /// The parent's origin if the child is open; `None` if it is closed.
    pub open_under: Option<ExecutionId>,
}

/// A call that had no result when its orchestration was rewound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedCall {
    /// The entity.
    pub entity: InstanceId,
    /// The operation, whose caller is the new execution.
    pub operation: Operation,
    /// Not before this time.
    pub due: Option<Timestamp>,
}

/// Message of a rewound parent to a child that it waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewindChild {
    /// Reason, if the client gave one.
    pub reason: Option<Bytes>,
    /// Properties of the child, to start it again if it does not exist any more. They name the parent's new execution,
    /// and the execution id that the child gets when it is started or rewound.
    pub creation: Creation,
    /// The parent's execution that failed.
    pub previous: ExecutionId,
    /// The action id that the child had in that execution, if the rewind has changed it.
    pub previous_task_id: Option<i32>,
    /// Whether the parent's history has the child's failure. If not, only an instance that is linked to this action of
    /// `previous` is the child. A rejected start does not count as the child's failure.
    pub failed: bool,
    /// Which failures are removed from its history.
    pub undo: Undo,
    /// Whether a terminated child continues where it was stopped.
    pub reopen: bool,
    /// Whether the child drops the external events that it has kept.
    pub drop_kept_events: bool,
}

/// How a child ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChildEnd {
    /// With a result.
    Completed(Option<Bytes>),
    /// With encoded `TaskFailureDetails`.
    Failed(Bytes),
}

/// Everything needed to create an instance. Ids and times were chosen by the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Creation {
    /// The first execution's id.
    pub execution: ExecutionId,
    /// Name; not empty.
    pub name: Arc<str>,
    /// Version.
    pub version: Option<Arc<str>>,
    /// Input.
    pub input: Option<Bytes>,
    /// No turn before this time; `None` for an immediate start.
    pub scheduled_start: Option<Timestamp>,
    /// Tags.
    pub tags: Option<Arc<Tags>>,
    /// The parent, if one waits for the result.
    pub parent: Option<Arc<ParentLink>>,
    /// Encoded `TraceContext`.
    pub parent_trace: Option<Bytes>,
    /// See [`crate::Instance::request_fingerprint`].
    pub request_fingerprint: u64,
}
