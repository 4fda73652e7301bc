//! `BackendService`: clients and workers that run the Durable Task Framework themselves, such as Durable Functions.
//!
//! ```text
//!   like-named calls ─► task_hub_service
//!   AddEvent(s)      ─► from_proto::steering, posted ─► Command
//!   Complete…        ─► complete_work_item ─► from_proto::computed ─► Partition: the same command as a worker's turn
//!   …ExtendedSession ─► the same ─► session: the next events, for as long as the client keeps the item
//! ```
//!
//! The hubs, instances, entities and queues are those of `TaskHubSidecarService`. `docs/internals/backend-service.md` describes
//! how both services work together.

mod add_event;
mod begin_worker_drain;
pub(crate) mod complete_activity;
pub(crate) mod complete_work_item;
mod get_metrics;
mod item;
pub(crate) mod release;
mod runtime_state;
pub(crate) mod session;
mod wait_for_instance;

use std::sync::Arc;

use longhaul_dispatch::WorkKind;
use longhaul_proto::backend::v1::*;
use longhaul_proto::preencoded::backend_service_server;
use longhaul_proto::raw::{CompletedTurn, EncodedHistoryChunk};
use longhaul_proto::sidecar::*;
use tonic::Request;

use self::complete_work_item::Keep;
use self::session::SessionStream;
use crate::history_chunks::HistoryChunks;
use crate::rpc::Rpc;
use crate::task_hub_service::{
    RpcResult, TaskHubService, clean_entity_storage, get_entity, get_instance, get_work_items,
    purge_instances, query_entities, query_instances, restart_instance, skip_graceful,
    start_instance, stream_instance_history,
};
use crate::work_item_stream::WorkItemStream;

/// Implements the RPCs.
pub(crate) struct BackendService(pub(crate) Arc<TaskHubService>);

#[tonic::async_trait]
impl backend_service_server::BackendService for BackendService {
    type GetWorkItemsStream = WorkItemStream;
    type StreamInstanceHistoryStream = HistoryChunks;
    type CompleteOrchestrationWorkItemWithExtendedSessionStream = SessionStream;
    type CompleteEntityWorkItemWithExtendedSessionStream = SessionStream;

    async fn create_instance(
        &self,
        request: Request<CreateInstanceRequest>,
    ) -> RpcResult<CreateInstanceResponse> {
        let call = start_instance::call(&self.0, request);
        self.0.respond(Rpc::CreateInstance, call).await
    }

    async fn add_event(&self, request: Request<AddEventRequest>) -> RpcResult<AddEventResponse> {
        let call = add_event::one(&self.0, request);
        self.0.respond(Rpc::AddEvent, call).await
    }

    async fn add_events(&self, request: Request<AddEventsRequest>) -> RpcResult<AddEventsResponse> {
        let call = add_event::many(&self.0, request);
        self.0.respond(Rpc::AddEvents, call).await
    }

    async fn get_instance(
        &self,
        request: Request<GetInstanceRequest>,
    ) -> RpcResult<GetInstanceResponse> {
        let call = get_instance::call(&self.0, request);
        self.0.respond(Rpc::GetInstance, call).await
    }

    async fn wait_for_instance(
        &self,
        request: Request<WaitForInstanceRequest>,
    ) -> RpcResult<WaitForInstanceResponse> {
        let call = wait_for_instance::call(&self.0, request);
        self.0.respond(Rpc::WaitForInstance, call).await
    }

    async fn query_instances(
        &self,
        request: Request<QueryInstancesRequest>,
    ) -> RpcResult<QueryInstancesResponse> {
        let call = query_instances::call(&self.0, request);
        self.0.respond(Rpc::QueryInstances, call).await
    }

    async fn purge_instances(
        &self,
        request: Request<PurgeInstancesRequest>,
    ) -> RpcResult<PurgeInstancesResponse> {
        let call = purge_instances::call(&self.0, request);
        self.0.respond(Rpc::PurgeInstances, call).await
    }

    async fn restart_instance(
        &self,
        request: Request<RestartInstanceRequest>,
    ) -> RpcResult<RestartInstanceResponse> {
        let call = restart_instance::call(&self.0, request);
        self.0.respond(Rpc::RestartInstance, call).await
    }

    async fn skip_graceful_orchestration_terminations(
        &self,
        request: Request<SkipGracefulOrchestrationTerminationsRequest>,
    ) -> RpcResult<SkipGracefulOrchestrationTerminationsResponse> {
        let call = skip_graceful::call(&self.0, request);
        self.0
            .respond(Rpc::SkipGracefulOrchestrationTerminations, call)
            .await
    }

    async fn get_entity(&self, request: Request<GetEntityRequest>) -> RpcResult<GetEntityResponse> {
        let call = get_entity::call(&self.0, request);
        self.0.respond(Rpc::GetEntity, call).await
    }

    async fn query_entities(
        &self,
        request: Request<QueryEntitiesRequest>,
    ) -> RpcResult<QueryEntitiesResponse> {
        let call = query_entities::call(&self.0, request);
        self.0.respond(Rpc::QueryEntities, call).await
    }

    async fn clean_entity_storage(
        &self,
        request: Request<CleanEntityStorageRequest>,
    ) -> RpcResult<CleanEntityStorageResponse> {
        let call = clean_entity_storage::call(&self.0, &request);
        self.0.respond(Rpc::CleanEntityStorage, call).await
    }

    async fn get_work_items(
        &self,
        request: Request<GetWorkItemsRequest>,
    ) -> RpcResult<Self::GetWorkItemsStream> {
        let call = async {
            let mut asked = get_work_items::asked(&self.0, request).await?;
            asked.spec.capabilities.computes_turns = true;
            Ok(get_work_items::open(&self.0, asked))
        };
        self.0.respond(Rpc::GetWorkItems, call).await
    }

    async fn stream_instance_history(
        &self,
        request: Request<StreamInstanceHistoryRequest>,
    ) -> RpcResult<Self::StreamInstanceHistoryStream> {
        let call = stream_instance_history::whole(&self.0, request);
        self.0.respond(Rpc::StreamInstanceHistory, call).await
    }

    async fn get_orchestration_runtime_state(
        &self,
        request: Request<GetOrchestrationRuntimeStateRequest>,
    ) -> RpcResult<EncodedHistoryChunk> {
        let call = runtime_state::call(&self.0, request);
        self.0
            .respond(Rpc::GetOrchestrationRuntimeState, call)
            .await
    }

    async fn complete_activity_work_item(
        &self,
        request: Request<CompleteActivityWorkItemRequest>,
    ) -> RpcResult<CompleteActivityWorkItemResponse> {
        let call = complete_activity::call(&self.0, request);
        self.0.respond(Rpc::CompleteActivityWorkItem, call).await
    }

    async fn complete_orchestration_work_item(
        &self,
        request: Request<CompletedTurn>,
    ) -> RpcResult<CompleteOrchestrationWorkItemResponse> {
        let call = async {
            complete_work_item::turn(&self.0, request, Keep::No).await?;
            Ok(CompleteOrchestrationWorkItemResponse {})
        };
        self.0
            .respond(Rpc::CompleteOrchestrationWorkItem, call)
            .await
    }

    async fn complete_orchestration_work_item_with_extended_session(
        &self,
        request: Request<CompletedTurn>,
    ) -> RpcResult<SessionStream> {
        let call = async {
            let kept = complete_work_item::turn(&self.0, request, Keep::Yes).await?;
            Ok(session::of_turns(&self.0, kept))
        };
        self.0
            .respond(Rpc::CompleteOrchestrationWorkItemWithExtendedSession, call)
            .await
    }

    async fn abandon_activity_work_item(
        &self,
        request: Request<AbandonActivityWorkItemRequest>,
    ) -> RpcResult<AbandonActivityWorkItemResponse> {
        let call = async {
            let token = request.map(|it| it.completion_token);
            release::abandon(&self.0, WorkKind::Activity, token).await?;
            Ok(AbandonActivityWorkItemResponse {})
        };
        self.0.respond(Rpc::AbandonActivityWorkItem, call).await
    }

    async fn abandon_orchestration_work_item(
        &self,
        request: Request<AbandonOrchestrationWorkItemRequest>,
    ) -> RpcResult<AbandonOrchestrationWorkItemResponse> {
        let call = async {
            let token = request.map(|it| it.completion_token);
            release::abandon(&self.0, WorkKind::Orchestration, token).await?;
            Ok(AbandonOrchestrationWorkItemResponse {})
        };
        self.0
            .respond(Rpc::AbandonOrchestrationWorkItem, call)
            .await
    }

    async fn abandon_entity_work_item(
        &self,
        request: Request<AbandonEntityWorkItemRequest>,
    ) -> RpcResult<AbandonEntityWorkItemResponse> {
        let call = async {
            let reason = &request.get_ref().reason;
            tracing::debug!(reason, "a client abandons an entity work item");
            let token = request.map(|it| it.completion_token);
            release::abandon(&self.0, WorkKind::Entity, token).await?;
            Ok(AbandonEntityWorkItemResponse {})
        };
        self.0.respond(Rpc::AbandonEntityWorkItem, call).await
    }

    async fn release_orchestration_work_item(
        &self,
        request: Request<ReleaseOrchestrationWorkItemRequest>,
    ) -> RpcResult<ReleaseOrchestrationWorkItemResponse> {
        let call = async {
            let token = request.map(|it| it.completion_token);
            release::release(&self.0, WorkKind::Orchestration, token).await?;
            Ok(ReleaseOrchestrationWorkItemResponse {})
        };
        self.0
            .respond(Rpc::ReleaseOrchestrationWorkItem, call)
            .await
    }

    async fn complete_entity_work_item(
        &self,
        request: Request<CompleteEntityWorkItemRequest>,
    ) -> RpcResult<CompleteEntityWorkItemResponse> {
        let call = async {
            complete_work_item::batch(&self.0, request, Keep::No).await?;
            Ok(CompleteEntityWorkItemResponse {})
        };
        self.0.respond(Rpc::CompleteEntityWorkItem, call).await
    }

    async fn complete_entity_work_item_with_extended_session(
        &self,
        request: Request<CompleteEntityWorkItemRequest>,
    ) -> RpcResult<SessionStream> {
        let call = async {
            let kept = complete_work_item::batch(&self.0, request, Keep::Yes).await?;
            Ok(session::of_batches(&self.0, kept))
        };
        self.0
            .respond(Rpc::CompleteEntityWorkItemWithExtendedSession, call)
            .await
    }

    async fn release_entity_work_item(
        &self,
        request: Request<ReleaseEntityWorkItemRequest>,
    ) -> RpcResult<ReleaseEntityWorkItemResponse> {
        let call = async {
            let token = request.map(|it| it.completion_token);
            release::release(&self.0, WorkKind::Entity, token).await?;
            Ok(ReleaseEntityWorkItemResponse {})
        };
        self.0.respond(Rpc::ReleaseEntityWorkItem, call).await
    }

    async fn ping(&self, request: Request<PingRequest>) -> RpcResult<PingResponse> {
        let call = async {
            self.0.check_hub(&request).await?;
            self.0.check_not_draining()?;
            Ok(PingResponse {})
        };
        self.0.respond(Rpc::Ping, call).await
    }

    async fn get_metrics(
        &self,
        request: Request<GetMetricsRequest>,
    ) -> RpcResult<GetMetricsResponse> {
        let call = get_metrics::call(&self.0, request);
        self.0.respond(Rpc::GetMetrics, call).await
    }

    async fn begin_worker_drain(
        &self,
        request: Request<BeginWorkerDrainRequest>,
    ) -> RpcResult<BeginWorkerDrainResponse> {
        let call = begin_worker_drain::call(&self.0, request);
        self.0.respond(Rpc::BeginWorkerDrain, call).await
    }
}

#[cfg(test)]
mod tests;
