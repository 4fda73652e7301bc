//! Runs one work item of a worker and completes it.

use std::{
    convert::Infallible,
    sync::{Arc, atomic::AtomicU64},
};

use futures::FutureExt;
use longhaul_contract::sidecar::{
    ActivityRequest, ActivityResponse, EntityRequest, GetWorkItemsRequest, OrchestratorRequest,
    WorkItem, work_item::Request,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{
    History, Host, backoff,
    retry::{retried, retried_patiently},
    stream::{self, Service},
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
    pub(super) stop: CancellationToken,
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

    /// Replaces the stream with one that accepts no work, and keeps that open. The server thus sends nothing more, but knows
    /// that the worker is alive, also after its own restart.
    async fn wind_down(
        &self,
        mut working: Option<WorkItemStream>,
        request: &GetWorkItemsRequest,
    ) -> Infallible {
        let request = stream::request_for_nothing(request);
        let mut pauses = backoff::pauses();
        loop {
            if let Ok(mut idle) = self.open(request.clone()).await {
                // In this order, because Longhaul ends the leases of a closed stream when its worker opens another one on the
                // same connection.
                if let Some(working) = working.take() {
                    self.close(working).await;
                }
                while let Ok(Some(item)) = stream::next(&mut idle).await {
                    pauses = backoff::pauses();
                    self.decline(item).await;
                }
            }
            tokio::time::sleep(pauses.next().unwrap_or(backoff::LONGEST)).await;
        }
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
    /// Closes a stream, and gives back the work items that have arrived on it.
    async fn close(&self, mut stream: WorkItemStream) {
        let mut arrived = Vec::new();
        while let Some(Ok(Some(item))) =
            tokio::task::coop::unconstrained(stream.next()).now_or_never()
        {
            arrived.push(item);
        }
        drop(stream);
        for item in arrived {
            self.decline(item).await;
        }
    }

    /// Gives back a work item without running it.
    async fn decline(&self, item: WorkItem) {
        let client = self
            .client
            .with_abandon_reason(Some("the worker is stopping"));
        let token = item.completion_token;
        // If this call fails, the server takes the work item back when the connection closes.
        let _ = match item.request {
            Some(Request::OrchestratorRequest(_)) => client.abandon_orchestration(token).await,
            Some(Request::ActivityRequest(_)) => client.abandon_activity(token).await,
            Some(Request::EntityRequest(_) | Request::EntityRequestV2(_)) => {
                client.abandon_entity(token).await
            }
            Some(Request::HealthPing(_)) | None => Ok(()),
        };
    }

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
        // If this call fails too, the server takes the work item back when the lease ends.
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
        let began = Instant::now();
        let running = self
            .host
            .run_activity_with_token(request, &response.completion_token);
        match running.await.ok_or(NotCompleted)? {
            Ok(result) => response.result = result,
            Err(failure) => response.failure_details = Some(failure),
        }
        let complete = || self.client.complete_activity(response.clone());
        Ok(retried_patiently(began, &self.stop, complete).await?)
    }

    async fn complete_entity(
        &self,
        request: EntityRequest,
        completion_token: String,
    ) -> Result<(), NotCompleted> {
        let began = Instant::now();
        let mut batch = self.host.run_batch(request).await.ok_or(NotCompleted)?;
        batch.completion_token = completion_token;
        let complete = || self.client.complete_entity(batch.clone());
        retried_patiently(began, &self.stop, complete).await?;
        add(&self.totals.operations, batch.results.len() as u64);
        Ok(())
    }
}
