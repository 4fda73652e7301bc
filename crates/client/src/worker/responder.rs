//! Runs one work item of a worker and completes it.

use std::sync::{Arc, atomic::AtomicU64};

use longhaul_contract::sidecar::{
    ActivityRequest, ActivityResponse, EntityRequest, GetWorkItemsRequest, OrchestratorRequest,
    WorkItem, work_item::Request,
};

use super::{
    History, Host,
    retry::retried,
    stream::Service,
    totals::{Counters, add, add_one},
};
use crate::{
    call_error::CallError,
    client::{Client, WorkItemStream},
};

/// The state that all jobs of a worker share.
#[derive(Debug)]
pub(super) struct Responder<H> {
    pub(super) client: Client,
    pub(super) host: H,
    pub(super) history: History,
    pub(super) totals: Arc<Counters>,
}

/// The work item cannot be completed and is given back to the server.
struct NotCompleted;

impl From<CallError> for NotCompleted {
    fn from(failure: CallError) -> Self {
        tracing::warn!(%failure, "could not complete a work item; giving it back");
        Self
    }
}

impl<H: Host> Service for Responder<H> {
    async fn open(&self, request: GetWorkItemsRequest) -> Result<WorkItemStream, CallError> {
        self.client.work_items(request).await
    }

    fn totals(&self) -> &Counters {
        &self.totals
    }

    async fn respond(&self, item: WorkItem) {
        let token = item.completion_token;
        let totals = &self.totals;
        match item.request {
            Some(Request::OrchestratorRequest(request)) => {
                let instance = request.instance_id.clone();
                let completed = self.complete_orchestration(request, token.clone()).await;
                let abandon = async |client: Client| client.abandon_orchestration(token).await;
                self.settle(completed, &totals.turns, &instance, abandon)
                    .await;
            }
            Some(Request::ActivityRequest(request)) => {
                let instance = request.orchestration_instance.as_ref();
                let instance = instance
                    .map(|it| it.instance_id.clone())
                    .unwrap_or_default();
                let completed = self.complete_activity(request, token.clone()).await;
                let abandon = async |client: Client| client.abandon_activity(token).await;
                self.settle(completed, &totals.activities, &instance, abandon)
                    .await;
            }
            Some(Request::EntityRequestV2(request)) => {
                let entity = request.instance_id.clone();
                let completed = self.complete_entity(request, token.clone()).await;
                let abandon = async |client: Client| client.abandon_entity(token).await;
                self.settle(completed, &totals.batches, &entity, abandon)
                    .await;
            }
            Some(Request::EntityRequest(request)) => {
                let abandon = async |client: Client| client.abandon_entity(token).await;
                self.settle(
                    Err(NotCompleted),
                    &totals.unanswered,
                    &request.instance_id,
                    abandon,
                )
                .await;
            }
            Some(Request::HealthPing(_)) | None => {}
        }
    }
}

impl<H: Host> Responder<H> {
    async fn settle(
        &self,
        completed: Result<(), NotCompleted>,
        counter: &AtomicU64,
        instance: &str,
        abandon: impl AsyncFnOnce(Client) -> Result<(), CallError>,
    ) {
        if completed.is_ok() {
            return add_one(counter);
        }
        add_one(&self.totals.unanswered);
        let reason = self.host.reason_for_giving_back(instance);
        // If this call fails too, the server takes the work item back when the stream ends.
        let _ = abandon(self.client.with_abandon_reason(reason.as_deref())).await;
    }

    async fn complete_orchestration(
        &self,
        mut request: OrchestratorRequest,
        completion_token: String,
    ) -> Result<(), NotCompleted> {
        match (request.requires_history_streaming, self.history) {
            (false, _) => {}
            (true, History::Unneeded) => add_one(&self.totals.without_history),
            (true, _) => {
                let history = self
                    .client
                    .work_item_history(&request.instance_id, request.execution_id.clone());
                request.past_events = history.await?;
                request.requires_history_streaming = false;
            }
        }
        let mut response = self.host.run_turn(request).await.ok_or(NotCompleted)?;
        response.completion_token = completion_token;
        Ok(retried(|| self.client.complete_orchestration(response.clone())).await?)
    }

    async fn complete_activity(
        &self,
        request: ActivityRequest,
        completion_token: String,
    ) -> Result<(), NotCompleted> {
        let instance = request.orchestration_instance.as_ref();
        let mut response = ActivityResponse {
            instance_id: instance
                .map(|it| it.instance_id.clone())
                .unwrap_or_default(),
            task_id: request.task_id,
            completion_token,
            ..ActivityResponse::default()
        };
        match self.host.run_activity(request).await.ok_or(NotCompleted)? {
            Ok(result) => response.result = result,
            Err(failure) => response.failure_details = Some(failure),
        }
        Ok(retried(|| self.client.complete_activity(response.clone())).await?)
    }

    async fn complete_entity(
        &self,
        request: EntityRequest,
        completion_token: String,
    ) -> Result<(), NotCompleted> {
        let mut batch = self.host.run_batch(request).await.ok_or(NotCompleted)?;
        batch.completion_token = completion_token;
        retried(|| self.client.complete_entity(batch.clone())).await?;
        add(&self.totals.operations, batch.results.len() as u64);
        Ok(())
    }
}
