//! Maps rejections, failures and faults to gRPC status codes. No other module does this.
//!
//! | case | status | what SDKs do |
//! |---|---|---|
//! | bad request | see [`crate::validation`] | show the text to the caller |
//! | the call had no effect | UNAVAILABLE | repeat the call by themselves |
//! | outcome unknown | UNKNOWN, or UNAVAILABLE if a repetition is harmless | return UNKNOWN to the caller |
//! | the leader's disk or memory is full | RESOURCE_EXHAUSTED | show the text to the caller |
//! | a majority of the partition's replicas has lost its data | DATA_LOSS | show the text to the caller |
//! | storage broken | INTERNAL | |
//!
//! OUT_OF_RANGE and other INTERNAL errors only come from the transport: see [`crate::transport_errors`].

use std::time::Duration;

use longhaul_engine::command::CreateInstance;
use longhaul_engine::rewind::Obstacle;
use longhaul_engine::{EventObstacle, LateEvents, Reply, Status as InstanceStatus};
use longhaul_routing::{ProposeError, ReadError};
use longhaul_types::InstanceId;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use crate::hubs::UnknownHub;
use crate::validation::RuleViolation;
use crate::validation::fields::{
    EVENT_STATE, HUB_EXISTS, ORCHESTRATION_ID, PENDING, RESTART_STATE, REWIND_STATE, START_ID,
    START_REUSE,
};
use crate::validation::rules::{
    FINISHED, HUB_UNKNOWN, ID_TAKEN, NO_INSTANCE, NOT_ENDED, NOT_FAILED, REUSE_CONTRADICTORY,
};
use crate::work_item::MalformedEvent;

/// Prefix of the message of each INTERNAL error that a method returns.
pub(crate) const FAULT_PREFIX: &str = "internal fault: ";

/// Time for which a client waits before it repeats a call that was rejected because of overload. Source: gRFC A6, retry
/// pushback.
const OVERLOAD_PUSHBACK: Duration = Duration::from_millis(200);

/// Effect of making the same call twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// The second call has no further effect.
    Harmless,
    /// The second call takes effect, too.
    Doubles,
}

impl Repeat {
    /// Returns the effect of repeating a start. If the repetition is not recognised, it starts a second instance.
    pub(crate) fn of_start(create: &CreateInstance) -> Self {
        match create.retry_window.is_zero() {
            true => Self::Doubles,
            false => Self::Harmless,
        }
    }
}

/// Converts the reply to a client's command, which was committed.
pub(crate) fn of_reply(reply: Reply, id: &InstanceId) -> Result<(), Status> {
    match reply {
        Reply::Done | Reply::Replaced => Ok(()),
        Reply::NotFound => Err(no_instance(id).into()),
        Reply::AlreadyExists(status) => {
            let found = format!("'{id}' and is {}", name_of(status));
            Err(START_ID.reject(&ID_TAKEN, found).into())
        }
        Reply::ContradictoryReuse => Err(START_REUSE.reject(&REUSE_CONTRADICTORY, "").into()),
        Reply::NotEnded(status) => Err(RESTART_STATE.reject(&NOT_ENDED, name_of(status)).into()),
        Reply::NotFailed(status) => Err(REWIND_STATE.reject(&NOT_FAILED, name_of(status)).into()),
        Reply::NotRewound(Obstacle::ExecutionChanged) => Err(Status::failed_precondition(format!(
            "instance '{id}' has changed while the rewind was being checked; look at its current state before you rewind it again"
        ))),
        Reply::NotRewound(_) => Err(Status::failed_precondition(rewind_not_allowed(id))),
        Reply::NotRaised(obstacle) => Err(not_raised(obstacle, id)),
        Reply::Stale
        | Reply::Rejected
        | Reply::Purged { .. }
        | Reply::Moved
        | Reply::Received { .. } => Err(fault("unexpected reply to a client's command")),
    }
}

/// Returns the error for rewind options that do not fit an instance.
pub(crate) fn rewind_not_allowed(id: &InstanceId) -> String {
    format!("the state of instance '{id}' does not allow this rewind")
}

fn not_raised(obstacle: EventObstacle, id: &InstanceId) -> Status {
    match obstacle {
        EventObstacle::Ended(status) => EVENT_STATE.reject(&FINISHED, name_of(status)).into(),
        EventObstacle::OtherExecution => Status::failed_precondition(format!(
            "the event was not raised, because it names an execution of instance '{id}' that is not the current one: \
             leave out the execution ID"
        )),
        EventObstacle::Full => Status::resource_exhausted(format!(
            "the event was not raised, because instance '{id}' has failed, and accepts at most {} events or {} MiB until it \
             is rewound: rewind it, and then send the event again",
            LateEvents::COUNT_MAX,
            LateEvents::BYTES_MAX >> 20
        )),
    }
}

/// Returns the status for a command that has no reply.
pub(crate) fn of_propose_error(error: &ProposeError, repeat: Repeat) -> Status {
    match (error, repeat) {
        (ProposeError::NotApplied(why), _) => {
            Status::unavailable(format!("nothing was changed, try again: {why}"))
        }
        (ProposeError::Overloaded, _) => overloaded(),
        (ProposeError::NoRoom(why), _) => {
            Status::resource_exhausted(format!("nothing was changed: {why}"))
        }
        (ProposeError::Full { pending, max }, _) => PENDING.full(*pending, *max).into(),
        (ProposeError::DiskFull { disk, waits: false }, _) => Status::resource_exhausted(format!(
            "nothing was changed: {disk}; try again when disk space is available"
        )),
        (ProposeError::DiskFull { disk, waits: true }, _) => Status::resource_exhausted(format!(
            "{disk}; the call takes effect as soon as disk space is available"
        )),
        (ProposeError::Lost, _) => lost(error),
        (ProposeError::Unknown(why), Repeat::Harmless) => {
            Status::unavailable(format!("the outcome is unknown, try again: {why}"))
        }
        (ProposeError::Unknown(why), Repeat::Doubles) => Status::unknown(format!(
            "the outcome is unknown: {why}; check whether it took effect before trying again"
        )),
    }
}

fn overloaded() -> Status {
    let mut status = Status::unavailable(
        "nothing was changed: too much work is waiting for the log, try again in a moment; if this persists, send \
         fewer calls at a time, or use a faster disk",
    );
    status.metadata_mut().insert(
        "grpc-retry-pushback-ms",
        MetadataValue::from(OVERLOAD_PUSHBACK.as_millis() as u64),
    );
    status
}

/// Returns the status for a failed read.
pub(crate) fn of_read_error(error: &ReadError) -> Status {
    match error {
        ReadError::Unavailable(why) => Status::unavailable(format!("try again: {why}")),
        ReadError::Lost => lost(error),
        ReadError::Outdated => Status::failed_precondition(error.to_string()),
        ReadError::Fault(broken) => fault(broken),
    }
}

/// Returns the status for a partition that has lost its data. Only a backup can bring the data back.
fn lost(error: impl std::fmt::Display) -> Status {
    Status::data_loss(format!(
        "{error}; restore the cluster from a backup (`longhaul restore`); `longhaul cluster health` lists the lost \
         partitions"
    ))
}

/// Returns the status for calls to a server that is shutting down. Workers and clients then connect to another server,
/// or later.
pub(crate) fn draining() -> Status {
    Status::unavailable("the server is shutting down: connect again")
}

/// Returns the rejection for an id that no instance has.
pub(crate) fn no_instance(id: &InstanceId) -> RuleViolation {
    ORCHESTRATION_ID.reject(&NO_INSTANCE, id)
}

/// Returns the status for an internal fault.
pub(crate) fn fault(what: impl std::fmt::Display) -> Status {
    Status::internal(format!("{FAULT_PREFIX}{what}"))
}

impl From<UnknownHub> for Status {
    fn from(UnknownHub { name }: UnknownHub) -> Self {
        HUB_EXISTS.reject(&HUB_UNKNOWN, name).into()
    }
}

impl From<MalformedEvent> for Status {
    fn from(malformed: MalformedEvent) -> Self {
        fault(malformed)
    }
}

/// Returns the name of an instance's status for messages.
fn name_of(status: InstanceStatus) -> &'static str {
    match status {
        InstanceStatus::Running => "running",
        InstanceStatus::Completed => "completed",
        InstanceStatus::Failed => "failed",
        InstanceStatus::Canceled => "canceled",
        InstanceStatus::Terminated => "terminated",
        InstanceStatus::Pending => "pending",
        InstanceStatus::Suspended => "suspended",
    }
}

/// Returns the name of a status code for metrics and logs.
pub(crate) fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}

#[cfg(test)]
mod tests {
    use longhaul_types::HubName;

    use super::*;

    fn id() -> InstanceId {
        InstanceId::trusted("order-1")
    }

    #[test]
    fn every_reply_has_its_code_and_a_text_that_helps() {
        let cases = [
            (Reply::NotFound, Code::NotFound, "'order-1'"),
            (
                Reply::AlreadyExists(InstanceStatus::Suspended),
                Code::AlreadyExists,
                "orchestration instance already exists",
            ),
            (
                Reply::AlreadyExists(InstanceStatus::Pending),
                Code::AlreadyExists,
                "is pending",
            ),
            (
                Reply::ContradictoryReuse,
                Code::InvalidArgument,
                "Invalid reusable statuses: cannot exclude 'Terminated' while also allowing reuse of running \
                 instances",
            ),
            (
                Reply::NotEnded(InstanceStatus::Suspended),
                Code::FailedPrecondition,
                "is suspended, so it cannot be restarted",
            ),
            (
                Reply::NotFailed(InstanceStatus::Completed),
                Code::FailedPrecondition,
                "not allowed while the orchestration instance is completed",
            ),
            (
                Reply::NotRaised(EventObstacle::Ended(InstanceStatus::Completed)),
                Code::FailedPrecondition,
                "instance is completed",
            ),
            (
                Reply::NotRaised(EventObstacle::OtherExecution),
                Code::FailedPrecondition,
                "leave out the execution ID",
            ),
            (
                Reply::NotRaised(EventObstacle::Full),
                Code::ResourceExhausted,
                "at most 5000 events or 16 MiB",
            ),
            (Reply::Stale, Code::Internal, FAULT_PREFIX),
            (Reply::Rejected, Code::Internal, FAULT_PREFIX),
            (Reply::Received { through: 1 }, Code::Internal, FAULT_PREFIX),
        ];
        assert!(of_reply(Reply::Done, &id()).is_ok());
        for (reply, code, text) in cases {
            let status = of_reply(reply.clone(), &id()).expect_err("no success");
            assert_eq!(status.code(), code, "{reply:?}");
            assert!(status.message().contains(text), "{status:?}");
        }
    }

    #[test]
    fn only_what_may_be_repeated_is_unavailable() {
        use ProposeError::{Full, NoRoom, NotApplied, Overloaded, Unknown};
        let full = || Full { pending: 7, max: 5 };
        let full_disk = |waits| ProposeError::DiskFull {
            disk: "the disk that holds /data is full".into(),
            waits,
        };
        let cases = [
            (
                NotApplied("stopping".into()),
                Repeat::Harmless,
                Code::Unavailable,
            ),
            (
                NotApplied("stopping".into()),
                Repeat::Doubles,
                Code::Unavailable,
            ),
            (Overloaded, Repeat::Harmless, Code::Unavailable),
            (full(), Repeat::Harmless, Code::ResourceExhausted),
            (full(), Repeat::Doubles, Code::ResourceExhausted),
            (Overloaded, Repeat::Doubles, Code::Unavailable),
            (
                NoRoom("no memory".into()),
                Repeat::Doubles,
                Code::ResourceExhausted,
            ),
            (full_disk(false), Repeat::Doubles, Code::ResourceExhausted),
            (full_disk(true), Repeat::Harmless, Code::ResourceExhausted),
            (
                Unknown("stopped".into()),
                Repeat::Harmless,
                Code::Unavailable,
            ),
            (Unknown("stopped".into()), Repeat::Doubles, Code::Unknown),
            (ProposeError::Lost, Repeat::Harmless, Code::DataLoss),
            (ProposeError::Lost, Repeat::Doubles, Code::DataLoss),
        ];
        for (error, repeat, code) in cases {
            let status = of_propose_error(&error, repeat);
            assert_eq!(status.code(), code, "{error:?} {repeat:?}");
            let unknown = status.message().contains("the outcome is unknown");
            assert_eq!(unknown, matches!(error, Unknown(_)), "{status:?}");
            let pushback = status.metadata().contains_key("grpc-retry-pushback-ms");
            assert_eq!(pushback, matches!(error, Overloaded), "{status:?}");
        }
    }

    #[test]
    fn a_full_instance_says_what_to_do() {
        let full = ProposeError::Full { pending: 7, max: 5 };
        let status = of_propose_error(&full, Repeat::Doubles);
        for part in [
            "nothing was changed",
            "7 events or operations",
            "at most 5",
            "raise limits.pending_events",
        ] {
            assert!(status.message().contains(part), "{part:?} in {status:?}");
        }
    }

    #[test]
    fn a_read_is_tried_again_unless_storage_is_broken() {
        let unavailable = of_read_error(&ReadError::Unavailable("no leader".into()));
        assert_eq!(unavailable.code(), Code::Unavailable);
        assert_eq!(of_read_error(&ReadError::Lost).code(), Code::DataLoss);
    }

    #[test]
    fn an_unknown_hub_says_what_to_do() {
        let name = HubName::parse("Orders").expect("valid");
        let status = Status::from(UnknownHub { name });
        assert_eq!(status.code(), Code::NotFound);
        assert!(
            status.message().starts_with("Task hub not found: Orders"),
            "{status:?}"
        );
        for fix in [
            "TaskHub=...",
            "hubs.create",
            "--hub Orders",
            "DTS_TASK_HUB_NAMES",
            "hubs.dynamic",
            "`longhaul dev`",
            "CreateTaskHub",
            "hubs.manage_over_rpc",
        ] {
            assert!(status.message().contains(fix), "{fix:?} in {status:?}");
        }
    }
}
