//! A work item that a client identifies by its token, and the way to the leader that has its lease.

use std::sync::Arc;

use longhaul_dispatch::{LeaseId, WorkKind};
use longhaul_partition::{ComputedOutcome, Partition, ProposeError};
use longhaul_routing::{CompletionKind, CompletionResult, ForwardedCompletion, PartitionClient};
use longhaul_types::HubId;
use prost::Message;
use tonic::Status;
use tonic::metadata::MetadataMap;

use crate::status::{self, Repeat};
use crate::task_hub_service::TaskHubService;
use crate::validation::fields::{WORK_COMPLETION, WORK_TOKEN};
use crate::validation::rules::{NO_WORK_ITEM, NOT_COMPLETABLE};

/// Maximum length of a token in a message, in characters. Only tokens of instances with very long ids are cut.
const TOKEN_CHARS_MAX: usize = 150;

pub(super) struct Item {
    pub(super) hub: HubId,
    client: PartitionClient,
    pub(super) lease: LeaseId,
    pub(super) token: String,
    /// Name or address of the worker, if it sends the result of an activity.
    pub(super) worker: Option<Arc<str>>,
}

impl Item {
    /// Finds the item for a token; `None` if the token is invalid.
    pub(super) async fn find(
        service: &TaskHubService,
        metadata: &MetadataMap,
        kind: WorkKind,
        token: &str,
    ) -> Result<Option<Self>, Status> {
        let hub = service.hub(metadata).await?;
        let found = service.dependencies.router.by_token(hub, kind, token);
        Ok(found.map(|(client, lease)| Self {
            hub,
            client,
            lease,
            token: token.to_owned(),
            worker: None,
        }))
    }

    /// Returns the replica here if it is to complete the item: it knows the lease, or it leads and the lease has ended.
    pub(super) async fn here(&self) -> Option<Partition> {
        let partition = self.client.here()?;
        let is_here = partition.knows(self.lease) || partition.confirm().await.is_ok();
        (is_here && self.client.is_at(&partition)).then_some(partition)
    }

    /// Sends a completion to the leader of the partition.
    pub(super) async fn forward(
        &self,
        kind: CompletionKind,
        message: &impl Message,
    ) -> Result<CompletionResult, Status> {
        let completion = ForwardedCompletion::new(self.hub, kind, message.encode_to_vec().into());
        let completion = completion.by(self.worker.clone());
        let told = self.client.complete(completion).await;
        told.map_err(|error| status::of_propose_error(&error, Repeat::Harmless))
    }

    /// Sends a completion to the leader, and returns its outcome.
    pub(super) async fn forward_computed(
        &self,
        kind: CompletionKind,
        message: &impl Message,
    ) -> Result<ComputedOutcome, Status> {
        match self.forward(kind, message).await? {
            CompletionResult::Computed(outcome) => Ok(outcome),
            CompletionResult::Nothing | CompletionResult::Late | CompletionResult::Next(_) => {
                Err(status::fault("unexpected reply to a forwarded completion"))
            }
        }
    }

    /// Converts the outcome to the response for the client. Returns the number of the client's call if the completion
    /// was committed.
    pub(super) fn call(&self, outcome: ComputedOutcome, count: i32) -> Result<u64, Status> {
        match outcome {
            ComputedOutcome::Committed { call } => Ok(call),
            ComputedOutcome::Unknown => Err(not_found(&self.token, count)),
            ComputedOutcome::Rejected(why) => {
                Err(WORK_COMPLETION.reject(&NOT_COMPLETABLE, why).into())
            }
        }
    }
}

/// Returns the status for a completion with an unknown outcome. The lease may have ended with the leadership. The
/// client finds out whether the completion was committed by repeating it.
pub(super) fn not_completed(error: ProposeError) -> Status {
    status::of_propose_error(&error.into(), Repeat::Harmless)
}

/// Returns the status for an item that is not leased. Source: clients of the framework look for the token and the
/// count.
pub(super) fn not_found(token: &str, count: i32) -> Status {
    let end = token.char_indices().nth(TOKEN_CHARS_MAX);
    let token = &token[..end.map_or(token.len(), |(end, _)| end)];
    let found = format!("'{token}' with completion count '{count}'");
    WORK_TOKEN.reject(&NO_WORK_ITEM, found).into()
}
