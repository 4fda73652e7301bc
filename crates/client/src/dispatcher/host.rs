//! Handles one work item of a dispatcher: runs it, completes it, and continues with the instance's next messages during
//! an extended session.

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::SystemTime,
};

use longhaul_contract::{
    backend::v1::{
        CompleteActivityWorkItemRequest, CompleteEntityWorkItemRequest,
        CompleteOrchestrationWorkItemRequest,
    },
    sidecar::{
        ActivityRequest, EntityRequest, GetWorkItemsRequest, OrchestrationInstance,
        OrchestratorRequest, TaskCompletedEvent, TaskFailedEvent, WorkItem,
        history_event::EventType, work_item::Request,
    },
};
use prost_types::Timestamp;
use tokio_util::sync::CancellationToken;

use super::{
    Sessions,
    episode::{self, Episode},
    event_at, operations,
    session_cache::Keeping,
};
use crate::{
    backend::BackendClient,
    call_error::CallError,
    client::WorkItemStream,
    worker::{
        ActivityCall, Registry,
        activity::call_guarded,
        entity,
        retry::retried,
        stream::Service,
        totals::{Counters, add, add_one},
    },
};

/// The state that all jobs of a dispatcher share.
#[derive(Debug)]
pub(super) struct Host {
    pub(super) client: BackendClient,
    pub(super) registry: Registry,
    pub(super) sessions: Sessions,
    pub(super) totals: Arc<Counters>,
    pub(super) stop: CancellationToken,
}

/// Why a work item is given back to the server without a completion.
#[derive(Debug, thiserror::Error)]
enum NotCompleted {
    #[error(transparent)]
    Rejected(#[from] episode::Rejected),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the work item is for a name or of a kind that this worker does not handle")]
    Unknown,
}

impl Service for Host {
    async fn open(&self, request: GetWorkItemsRequest) -> Result<WorkItemStream, CallError> {
        self.client.work_items(request).await
    }

    fn totals(&self) -> &Counters {
        &self.totals
    }

    async fn respond(&self, item: WorkItem) {
        let token = item.completion_token;
        match item.request {
            Some(Request::OrchestratorRequest(request)) => {
                if let Err(cause) = self.orchestrate(request, &token).await {
                    self.give_up(&cause);
                    self.note(self.client.abandon_orchestration(token.clone()).await);
                }
                if self.sessions != Sessions::Off {
                    self.note(self.client.release_orchestration(token).await);
                }
            }
            Some(Request::ActivityRequest(request)) => {
                if let Err(cause) = self.act(request, &token).await {
                    self.give_up(&cause);
                    self.note(self.client.abandon_activity(token).await);
                }
            }
            Some(Request::EntityRequestV2(request)) => {
                if let Err(cause) = self.operate(request, &token).await {
                    self.give_up(&cause);
                    let reason = cause.to_string();
                    self.note(self.client.abandon_entity(token.clone(), reason).await);
                }
                if self.sessions != Sessions::Off {
                    self.note(self.client.release_entity(token).await);
                }
            }
            Some(Request::EntityRequest(_)) => {
                self.give_up(&NotCompleted::Unknown);
                let reason = "only EntityRequestV2 is supported, not EntityRequest".to_owned();
                self.note(self.client.abandon_entity(token, reason).await);
            }
            Some(Request::HealthPing(_)) | None => {}
        }
    }
}

impl Host {
    /// Runs episodes of one instance until its work item is completed or its extended session ends.
    async fn orchestrate(
        &self,
        request: OrchestratorRequest,
        token: &str,
    ) -> Result<(), NotCompleted> {
        let OrchestratorRequest {
            instance_id,
            execution_id,
            past_events: mut history,
            new_events: mut messages,
            requires_history_streaming,
            ..
        } = request;
        if requires_history_streaming {
            let read = || {
                let execution_id = execution_id.clone();
                self.client.work_item_history(&instance_id, execution_id)
            };
            history = retried(read).await?;
        } else if history.is_empty() {
            // The server has left the history out, or there is none yet. Read it to find out.
            let read = || {
                self.client
                    .runtime_state(&instance_id, execution_id.clone())
            };
            history = retried(read).await?;
        }
        let mut keeping = self.keeping();
        for completion_count in 0.. {
            let episode = episode::run(&self.registry, &instance_id, history, messages, now())?;
            let completion = completion_of(&episode, &instance_id, token, completion_count);
            let next = match &mut keeping {
                None => {
                    retried(|| self.client.complete_orchestration(completion.clone())).await?;
                    None
                }
                Some(keeping) => {
                    let keep = || self.client.keep_orchestration(completion.clone());
                    keeping.commit(keep).await?
                }
            };
            self.count(&self.totals.turns, completion_count);
            let Some(next) = next else { break };
            (history, messages) = (episode.history, next);
        }
        Ok(())
    }

    async fn act(&self, request: ActivityRequest, token: &str) -> Result<(), NotCompleted> {
        let activity = self
            .registry
            .find_activity(&request.name)
            .ok_or(NotCompleted::Unknown)?;
        let task_scheduled_id = request.task_id;
        let instance = request.orchestration_instance.unwrap_or_default();
        let call = ActivityCall {
            instance_id: instance.instance_id,
            task_id: request.task_id,
            name: request.name,
            input: request.input,
        };
        let event = match call_guarded(activity, call).await {
            Ok(result) => EventType::TaskCompleted(TaskCompletedEvent {
                task_scheduled_id,
                result,
            }),
            Err(failure) => EventType::TaskFailed(TaskFailedEvent {
                task_scheduled_id,
                failure_details: Some(failure),
            }),
        };
        let completion = CompleteActivityWorkItemRequest {
            completion_token: token.to_owned(),
            response_event: Some(event_at(now(), event)),
        };
        retried(|| self.client.complete_activity(completion.clone())).await?;
        add_one(&self.totals.activities);
        Ok(())
    }

    /// Runs batches of one entity until its work item is completed or its extended session ends.
    async fn operate(&self, mut request: EntityRequest, token: &str) -> Result<(), NotCompleted> {
        let name = entity::name_of(&request.instance_id).ok_or(NotCompleted::Unknown)?;
        let entity = self
            .registry
            .find_entity(&name)
            .ok_or(NotCompleted::Unknown)?;
        let mut keeping = self.keeping();
        for completion_count in 0.. {
            let completion = operations::run(entity, &request, token.to_owned(), now())
                .ok_or(NotCompleted::Unknown)?;
            let completion = CompleteEntityWorkItemRequest {
                completion_count,
                ..completion
            };
            let next = match &mut keeping {
                None => {
                    retried(|| self.client.complete_entity(completion.clone())).await?;
                    None
                }
                Some(keeping) => {
                    let keep = || self.client.keep_entity(completion.clone());
                    keeping.commit(keep).await?
                }
            };
            self.count(&self.totals.batches, completion_count);
            add(
                &self.totals.operations,
                request.operation_requests.len() as u64,
            );
            let Some(next) = next else { break };
            request.operation_requests = next;
            request.entity_state = completion.entity_state;
        }
        Ok(())
    }

    fn keeping(&self) -> Option<Keeping> {
        match self.sessions {
            Sessions::Off => None,
            Sessions::Extended(idle_max) => Some(Keeping::new(idle_max, self.stop.clone())),
        }
    }

    fn count(&self, kind: &AtomicU64, completion_count: i32) {
        add_one(kind);
        if completion_count > 0 {
            add_one(&self.totals.in_session);
        }
    }

    fn give_up(&self, cause: &NotCompleted) {
        tracing::debug!(%cause, "work item given back");
        add_one(&self.totals.unanswered);
    }

    /// Logs a failed call to give a work item back. No retry is needed, because the server takes the work item back
    /// when the stream ends.
    fn note(&self, given_back: Result<(), CallError>) {
        if let Err(failure) = given_back {
            tracing::debug!(%failure, "work item not given back; it returns when the stream ends");
        }
    }
}

fn completion_of(
    episode: &Episode,
    instance_id: &str,
    token: &str,
    completion_count: i32,
) -> CompleteOrchestrationWorkItemRequest {
    let execution = episode.history.iter().find_map(|event| {
        let Some(EventType::ExecutionStarted(started)) = &event.event_type else {
            return None;
        };
        started
            .orchestration_instance
            .as_ref()?
            .execution_id
            .clone()
    });
    CompleteOrchestrationWorkItemRequest {
        completion_token: token.to_owned(),
        instance: Some(OrchestrationInstance {
            instance_id: instance_id.to_owned(),
            execution_id: execution,
        }),
        runtime_status: episode.status.into(),
        new_history: episode.history[episode.committed..].to_vec(),
        new_tasks: episode.outgoing.tasks.clone(),
        new_timers: episode.outgoing.timers.clone(),
        new_messages: episode.outgoing.messages.clone(),
        custom_status: episode.custom_status.clone(),
        completion_count,
        ..CompleteOrchestrationWorkItemRequest::default()
    }
}

fn now() -> Timestamp {
    SystemTime::now().into()
}

#[cfg(test)]
mod tests;
