//! Errors of a client's calls.

use longhaul_client::{CallError, Code, ConnectError};

use crate::Failure;

/// The reason why a call of a [`Client`](super::Client) has no result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The endpoint is invalid, or the server cannot be reached.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The instance or the task hub does not exist.
    #[error("{0}")]
    NotFound(String),
    /// An instance with the id exists, and may not be replaced.
    #[error("{0}")]
    AlreadyExists(String),
    /// The call failed otherwise. If [`CallError::is_transient`], it is unknown whether it had an effect.
    #[error(transparent)]
    Call(CallError),
    /// A value cannot be written as JSON, or does not have the expected type.
    #[error("{0}")]
    InvalidData(String),
    /// The instance has failed.
    #[error("the instance has failed: {0}")]
    Failed(Failure),
    /// The instance was terminated or canceled, for this reason.
    #[error("the instance was terminated: {0}")]
    Terminated(String),
}

impl Error {
    pub(super) fn invalid_data(failure: Failure) -> Self {
        Self::InvalidData(failure.message)
    }
}

impl From<CallError> for Error {
    fn from(error: CallError) -> Self {
        match error.code {
            Code::NotFound => Self::NotFound(error.message),
            Code::AlreadyExists => Self::AlreadyExists(error.message),
            _ => Self::Call(error),
        }
    }
}
