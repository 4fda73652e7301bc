//! The state of an instance as clients read it.

use std::collections::BTreeMap;
use std::time::SystemTime;

use longhaul_contract::sidecar::{OrchestrationState, OrchestrationStatus};

use super::Error;
use crate::data::{Payload, decode};
use crate::wire::from_proto;
use crate::{Data, Failure};

/// The phase of an instance's life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// No worker has run it yet.
    Pending,
    /// It works, or waits for a step.
    Running,
    /// It waits until a client resumes it.
    Suspended,
    /// It has returned an output.
    Completed,
    /// It has returned an error.
    Failed,
    /// A client has terminated it, or it has returned an error after a cancellation.
    Terminated,
}

/// An instance at the time of a read.
#[derive(Debug, Clone)]
pub struct State {
    /// Id of the instance.
    pub id: String,
    /// Name of the orchestration.
    pub name: String,
    /// Version of the current execution.
    pub version: Option<String>,
    /// Phase of its life.
    pub status: Status,
    /// Time at which it was stored.
    pub created_at: SystemTime,
    /// Time of its last change.
    pub updated_at: SystemTime,
    /// Tags with which it was started.
    pub tags: BTreeMap<String, String>,
    /// The reason why it has failed.
    pub failure: Option<Failure>,
    input: Payload,
    pub(super) output: Payload,
    custom_status: Payload,
}

impl State {
    pub(super) fn of(state: OrchestrationState) -> Self {
        Self {
            status: match state.orchestration_status() {
                OrchestrationStatus::Pending => Status::Pending,
                OrchestrationStatus::Running | OrchestrationStatus::ContinuedAsNew => {
                    Status::Running
                }
                OrchestrationStatus::Suspended => Status::Suspended,
                OrchestrationStatus::Completed => Status::Completed,
                OrchestrationStatus::Failed => Status::Failed,
                OrchestrationStatus::Terminated | OrchestrationStatus::Canceled => {
                    Status::Terminated
                }
            },
            id: state.instance_id,
            name: state.name,
            version: state.version.filter(|it| !it.is_empty()),
            created_at: from_proto::time(state.created_timestamp),
            updated_at: from_proto::time(state.last_updated_timestamp),
            tags: state.tags,
            failure: state.failure_details.map(from_proto::failure),
            input: state.input,
            output: state.output,
            custom_status: state.custom_status,
        }
    }

    /// Reads the input of the current execution.
    pub fn input<T: Data>(&self) -> Result<T, Error> {
        decode(self.input.as_deref()).map_err(Error::invalid_data)
    }

    /// Reads the last value of [`Ctx::set_status`](crate::Ctx::set_status).
    pub fn custom_status<T: Data>(&self) -> Result<Option<T>, Error> {
        decode(self.custom_status.as_deref()).map_err(Error::invalid_data)
    }
}

impl Status {
    pub(super) fn to_proto(self) -> OrchestrationStatus {
        match self {
            Self::Pending => OrchestrationStatus::Pending,
            Self::Running => OrchestrationStatus::Running,
            Self::Suspended => OrchestrationStatus::Suspended,
            Self::Completed => OrchestrationStatus::Completed,
            Self::Failed => OrchestrationStatus::Failed,
            Self::Terminated => OrchestrationStatus::Terminated,
        }
    }
}
