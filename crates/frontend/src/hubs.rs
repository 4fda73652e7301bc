//! Interface to the registry of task hubs, which the server implements.

use longhaul_types::{HubId, HubName};
use tonic::Status;
use tonic::codegen::BoxFuture;

use crate::status::fault;
use crate::validation::fields::{HUB_LIMIT, HUB_MANAGEMENT};
use crate::validation::rules::{HUB_CHANGES, HUB_COUNT};

/// Finds, creates and deletes the task hubs of this cluster.
pub trait Hubs: Send + Sync + 'static {
    /// Returns the id of the hub that is called `name`, without regard to case. Every call uses this, and therefore it
    /// must not wait.
    ///
    /// # Errors
    /// [`UnknownHub`] if there is none.
    fn resolve(&self, name: &HubName) -> Result<HubId, UnknownHub>;

    /// Called if [`Hubs::resolve`] does not know the name. Creates the hub if this is allowed; otherwise looks it up in
    /// the newest state of the whole cluster. Returns `None` if there is no such hub.
    ///
    /// # Errors
    /// [`HubManagementError`] if the hub could not be created, or if it is unknown whether it exists.
    fn first_use(&self, name: HubName) -> BoxFuture<Option<HubId>, HubManagementError>;

    /// Makes sure that there is a hub called `name`. Its existence is durable when this returns.
    ///
    /// # Errors
    /// [`HubManagementError`]. Nothing has changed, except perhaps after [`HubManagementError::Unavailable`].
    fn create(&self, name: HubName, existing: Existing) -> BoxFuture<(), HubManagementError>;

    /// Makes sure that there is no hub called `name`. This is durable when it returns. The content is deleted later, in
    /// the background.
    ///
    /// # Errors
    /// [`HubManagementError`]. Nothing has changed, except perhaps after [`HubManagementError::Unavailable`].
    fn delete(&self, name: HubName) -> BoxFuture<(), HubManagementError>;
}

/// Whether the creation of a task hub replaces an existing one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Existing {
    /// Keep it as it is.
    Kept,
    /// Replace it with an empty one.
    Replaced,
}

/// No task hub has this name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("task hub not found: {name}")]
pub struct UnknownHub {
    /// The name that was asked for.
    pub name: HubName,
}

/// Reason why a task hub was not created or deleted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HubManagementError {
    /// Only the operator can create and delete task hubs on this server.
    #[error(
        "task hubs cannot be created or deleted over RPC here; list them in {list}, or set {switch} = true"
    )]
    NotAllowed {
        /// The setting that lists the hubs of the server.
        list: &'static str,
        /// The setting that allows it.
        switch: &'static str,
    },
    /// The maximum number of task hubs is reached.
    #[error(
        "there are already {max} task hubs, counting those whose content is still being removed"
    )]
    TooMany {
        /// The maximum.
        max: usize,
    },
    /// The cluster has not confirmed the change. It may still be made.
    #[error("the cluster has not answered, try again: {0}")]
    Unavailable(String),
    /// The change cannot be made durable.
    #[error("{0}")]
    Broken(String),
}

impl From<HubManagementError> for Status {
    fn from(rejected: HubManagementError) -> Self {
        match &rejected {
            HubManagementError::NotAllowed { .. } => {
                HUB_MANAGEMENT.reject(&HUB_CHANGES, rejected).into()
            }
            HubManagementError::TooMany { .. } => HUB_LIMIT.reject(&HUB_COUNT, rejected).into(),
            HubManagementError::Unavailable(_) => Self::unavailable(rejected.to_string()),
            HubManagementError::Broken(why) => fault(why),
        }
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;

    #[test]
    fn every_rejection_has_its_code_and_says_what_to_do() {
        let not_allowed = HubManagementError::NotAllowed {
            list: "hubs.create",
            switch: "hubs.manage_over_rpc",
        };
        let cases = [
            (
                not_allowed,
                Code::PermissionDenied,
                ["hubs.create", "hubs.manage_over_rpc = true"],
            ),
            (
                HubManagementError::TooMany { max: 10_000 },
                Code::ResourceExhausted,
                ["10000 task hubs", "delete one"],
            ),
            (
                HubManagementError::Unavailable("no leader".to_owned()),
                Code::Unavailable,
                ["try again", "no leader"],
            ),
            (
                HubManagementError::Broken("the disk is full".to_owned()),
                Code::Internal,
                ["internal fault: ", "the disk is full"],
            ),
        ];
        for (rejected, code, parts) in cases {
            let status = Status::from(rejected);
            assert_eq!(status.code(), code, "{status:?}");
            for part in parts {
                assert!(status.message().contains(part), "{part:?} in {status:?}");
            }
        }
    }
}
