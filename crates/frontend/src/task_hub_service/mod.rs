//! `TaskHubSidecarService`. Each RPC, or small group of related RPCs, has a file.
//!
//! The methods here only call these files. They run inside [`TaskHubService::respond`], which counts the calls. There
//! are no spans, maps or additional boxes on this path, so that a call costs little more than the transport.

mod abandon;
pub(crate) mod cancel;
pub(crate) mod clean_entity_storage;
mod complete_activity_task;
mod complete_entity_task;
mod complete_orchestrator_task;
pub(crate) mod completion;
mod create_task_hub;
mod delete_task_hub;
pub(crate) mod get_entity;
pub(crate) mod get_instance;
pub(crate) mod get_work_items;
mod interceptor;
mod lifecycle;
mod list_instance_ids;
mod pages;
pub(crate) mod purge_instances;
pub(crate) mod query_entities;
pub(crate) mod query_instances;
mod raise_event;
pub(crate) mod restart_instance;
pub(crate) mod rewind_instance;
mod signal_entity;
pub(crate) mod skip_graceful;
pub(crate) mod start_instance;
pub(crate) mod stream_instance_history;
pub(crate) mod wait_for_instance;

use std::sync::Arc;

use futures::FutureExt;
use longhaul_dispatch::{LeaseId, Responded, WorkKind};
use longhaul_partition::{Clock, Randomness};
use longhaul_proto::preencoded::task_hub_sidecar_service_server::TaskHubSidecarService;
use longhaul_proto::sidecar::*;
use longhaul_routing::Router;
use longhaul_types::{ExecutionId, HubId, HubName};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status};

use crate::admission::Admitted;
use crate::caller::Rights;
use crate::config::Config;
use crate::contract::Contract;
use crate::history_chunks::HistoryChunks;
use crate::hubs::Hubs;
use crate::limits::{Limits, PayloadLimits};
use crate::memory::MessageMemory;
use crate::metadata;
use crate::meters::Meters;
use crate::rpc::Rpc;
use crate::status;
use crate::transport_errors::MapTransportErrors;
use crate::work_item_stream::WorkItemStream;

pub use self::completion::CompletionContext;
pub use self::interceptor::CommitInterceptor;

/// Both services, in the form that a gRPC server accepts.
pub type Server = Admitted<MapTransportErrors<Contract>>;

/// The dependencies of the services.
#[derive(Clone)]
pub struct Dependencies {
    /// Reaches the leader of each partition.
    pub router: Router,
    /// The task hubs.
    pub hubs: Arc<dyn Hubs>,
    /// The time.
    pub clock: Arc<dyn Clock>,
    /// Source of random bytes for ids.
    pub randomness: Arc<dyn Randomness>,
    /// Cancelled when the server begins to shut down. Waiting calls and requests for worker streams then fail, so that
    /// clients and workers connect to another node. The code that cancels it also calls
    /// [`longhaul_dispatch::WorkerStreams::drain`].
    pub draining: CancellationToken,
    /// Memory for the messages of all calls.
    pub memory: Arc<MessageMemory>,
    /// The task hubs with a limit for payloads of their own.
    pub payload_limits: PayloadLimits,
    /// The validated configuration.
    pub config: Config,
}

/// Returns both services, ready to be served.
#[must_use]
pub fn service(dependencies: Dependencies) -> Server {
    service_with(dependencies, None)
}

/// Does the same with an interceptor for the completions of partitions that this node leads.
#[must_use]
pub fn service_with(
    dependencies: Dependencies,
    interceptor: Option<Arc<dyn CommitInterceptor>>,
) -> Server {
    let message_bytes_max = dependencies.config.message_bytes_max;
    let default_hub = dependencies.config.default_hub.clone();
    let memory = dependencies.memory.clone();
    let completions = CompletionContext {
        partitions: dependencies.router.partitions().clone(),
        clock: dependencies.clock.clone(),
        limits: dependencies.config.limits.clone(),
        payload_limits: dependencies.payload_limits.clone(),
        start_trace_percent: dependencies.config.start_trace_percent,
        interceptor,
    };
    let service = TaskHubService {
        dependencies,
        completions,
        meters: Arc::new(Meters::register()),
    };
    let service = MapTransportErrors(Contract::new(service, message_bytes_max));
    Admitted::new(service, memory, default_hub, message_bytes_max)
}

/// Implements the RPCs.
pub struct TaskHubService {
    pub(crate) dependencies: Dependencies,
    pub(crate) completions: CompletionContext,
    pub(crate) meters: Arc<Meters>,
}

impl TaskHubService {
    /// Returns the limits that apply in a task hub.
    pub(crate) fn limits_in(&self, hub: HubId) -> Limits {
        self.completions.limits_in(hub)
    }

    /// Runs a call, and counts its result. This is not an `async fn`, because its future would contain the call twice.
    pub(crate) fn respond<T>(
        &self,
        rpc: Rpc,
        call: impl Future<Output = Result<T, Status>>,
    ) -> impl Future<Output = Result<Response<T>, Status>> {
        let began = Instant::now();
        call.map(move |outcome| {
            let code = outcome.as_ref().err().map_or(Code::Ok, Status::code);
            self.meters.responded(rpc, code, began.elapsed());
            match &outcome {
                Ok(_) => tracing::trace!(rpc = rpc.name(), "answered"),
                Err(status) => tracing::debug!(
                    rpc = rpc.name(),
                    code = status::code_name(code),
                    reason = status.message(),
                    "refused"
                ),
            }
            outcome.map(Response::new)
        })
    }

    /// Returns the id of the task hub that a call names.
    pub(crate) async fn hub(&self, metadata: &MetadataMap) -> Result<HubId, Status> {
        match metadata::task_hub(metadata)? {
            Some(name) => self.number_of(&name).await,
            None => self.number_of(&self.dependencies.config.default_hub).await,
        }
    }

    /// Checks that the task hub of a greeting exists. Every role may greet, but learns nothing about a task hub in which it
    /// has no rights, and creates none.
    pub(crate) async fn check_hub(&self, greeting: &Request<impl Sync>) -> Result<(), Status> {
        if Rights::of(greeting).sees_hub() {
            self.hub(greeting.metadata()).await?;
        }
        Ok(())
    }

    async fn number_of(&self, name: &HubName) -> Result<HubId, Status> {
        let hubs = &self.dependencies.hubs;
        match hubs.resolve(name) {
            Ok(id) => Ok(id),
            Err(unknown) => match hubs.first_use(name.clone()).await? {
                Some(id) => Ok(id),
                None => Err(unknown.into()),
            },
        }
    }

    /// Returns the name of the task hub as the call has it, and its id.
    async fn named_hub(&self, metadata: &MetadataMap) -> Result<(HubName, HubId), Status> {
        let named = metadata::task_hub(metadata)?;
        let name = named.unwrap_or_else(|| self.dependencies.config.default_hub.clone());
        let id = self.number_of(&name).await?;
        Ok((name, id))
    }

    /// Ends a lease in the records of this node's worker streams after the leader on another node has received the
    /// completion. That node reports the end, too, but its link to this node may break before it does.
    pub(crate) fn end_stream_lease(&self, lease: Option<LeaseId>) {
        if let Some(lease) = lease {
            self.dependencies
                .router
                .worker_streams()
                .note_response(&Responded::Lease(lease));
        }
    }

    pub(crate) fn check_not_draining(&self) -> Result<(), Status> {
        if self.dependencies.draining.is_cancelled() {
            return Err(status::draining());
        }
        Ok(())
    }

    pub(crate) fn fresh_id(&self) -> ExecutionId {
        ExecutionId::from_random(self.random_bytes())
    }

    pub(crate) fn random_bytes(&self) -> [u8; 16] {
        let mut bytes = [0; 16];
        self.dependencies.randomness.fill(&mut bytes);
        bytes
    }
}

pub(crate) type RpcResult<T> = Result<Response<T>, Status>;

/// The message of a call that tonic or the [fast path](crate::fast_path) may have read.
pub(crate) trait Completion: prost::Message + Default + 'static {
    /// Runs the call, and counts its result.
    fn serve(
        service: &TaskHubService,
        request: Request<Box<Self>>,
    ) -> impl Future<Output = RpcResult<CompleteTaskResponse>> + Send;
}

#[tonic::async_trait]
impl TaskHubSidecarService for TaskHubService {
    type StreamInstanceHistoryStream = HistoryChunks;
    type GetWorkItemsStream = WorkItemStream;

    async fn hello(&self, request: Request<()>) -> RpcResult<()> {
        self.respond(Rpc::Hello, async {
            // This also succeeds while the node shuts down, because Node.js workers give up if their first call fails.
            self.check_hub(&request).await
        })
        .await
    }

    async fn start_instance(
        &self,
        request: Request<CreateInstanceRequest>,
    ) -> RpcResult<CreateInstanceResponse> {
        self.respond(Rpc::StartInstance, start_instance::call(self, request))
            .await
    }

    async fn get_instance(
        &self,
        request: Request<GetInstanceRequest>,
    ) -> RpcResult<GetInstanceResponse> {
        self.respond(Rpc::GetInstance, get_instance::call(self, request))
            .await
    }

    async fn wait_for_instance_start(
        &self,
        request: Request<GetInstanceRequest>,
    ) -> RpcResult<GetInstanceResponse> {
        self.respond(
            Rpc::WaitForInstanceStart,
            wait_for_instance::start(self, request),
        )
        .await
    }

    async fn wait_for_instance_completion(
        &self,
        request: Request<GetInstanceRequest>,
    ) -> RpcResult<GetInstanceResponse> {
        self.respond(
            Rpc::WaitForInstanceCompletion,
            wait_for_instance::completion(self, request),
        )
        .await
    }

    async fn raise_event(
        &self,
        request: Request<RaiseEventRequest>,
    ) -> RpcResult<RaiseEventResponse> {
        self.respond(Rpc::RaiseEvent, raise_event::call(self, request))
            .await
    }

    async fn terminate_instance(
        &self,
        request: Request<TerminateRequest>,
    ) -> RpcResult<TerminateResponse> {
        self.respond(Rpc::TerminateInstance, lifecycle::terminate(self, request))
            .await
    }

    async fn suspend_instance(
        &self,
        request: Request<SuspendRequest>,
    ) -> RpcResult<SuspendResponse> {
        self.respond(Rpc::SuspendInstance, lifecycle::suspend(self, request))
            .await
    }

    async fn resume_instance(&self, request: Request<ResumeRequest>) -> RpcResult<ResumeResponse> {
        self.respond(Rpc::ResumeInstance, lifecycle::resume(self, request))
            .await
    }

    async fn restart_instance(
        &self,
        request: Request<RestartInstanceRequest>,
    ) -> RpcResult<RestartInstanceResponse> {
        self.respond(Rpc::RestartInstance, restart_instance::call(self, request))
            .await
    }

    async fn rewind_instance(
        &self,
        request: Request<RewindInstanceRequest>,
    ) -> RpcResult<RewindInstanceResponse> {
        self.respond(Rpc::RewindInstance, rewind_instance::call(self, request))
            .await
    }

    async fn query_instances(
        &self,
        request: Request<QueryInstancesRequest>,
    ) -> RpcResult<QueryInstancesResponse> {
        self.respond(Rpc::QueryInstances, query_instances::call(self, request))
            .await
    }

    async fn list_instance_ids(
        &self,
        request: Request<ListInstanceIdsRequest>,
    ) -> RpcResult<ListInstanceIdsResponse> {
        self.respond(Rpc::ListInstanceIds, list_instance_ids::call(self, request))
            .await
    }

    async fn purge_instances(
        &self,
        request: Request<PurgeInstancesRequest>,
    ) -> RpcResult<PurgeInstancesResponse> {
        self.respond(Rpc::PurgeInstances, purge_instances::call(self, request))
            .await
    }

    async fn stream_instance_history(
        &self,
        request: Request<StreamInstanceHistoryRequest>,
    ) -> RpcResult<Self::StreamInstanceHistoryStream> {
        self.respond(
            Rpc::StreamInstanceHistory,
            stream_instance_history::call(self, request),
        )
        .await
    }

    async fn skip_graceful_orchestration_terminations(
        &self,
        request: Request<SkipGracefulOrchestrationTerminationsRequest>,
    ) -> RpcResult<SkipGracefulOrchestrationTerminationsResponse> {
        self.respond(
            Rpc::SkipGracefulOrchestrationTerminations,
            skip_graceful::call(self, request),
        )
        .await
    }

    async fn get_work_items(
        &self,
        request: Request<GetWorkItemsRequest>,
    ) -> RpcResult<Self::GetWorkItemsStream> {
        self.respond(Rpc::GetWorkItems, get_work_items::call(self, request))
            .await
    }

    async fn complete_activity_task(
        &self,
        request: Request<ActivityResponse>,
    ) -> RpcResult<CompleteTaskResponse> {
        Completion::serve(self, request.map(Box::new)).await
    }

    async fn complete_orchestrator_task(
        &self,
        request: Request<OrchestratorResponse>,
    ) -> RpcResult<CompleteTaskResponse> {
        Completion::serve(self, request.map(Box::new)).await
    }

    async fn complete_entity_task(
        &self,
        request: Request<EntityBatchResult>,
    ) -> RpcResult<CompleteTaskResponse> {
        self.respond(
            Rpc::CompleteEntityTask,
            complete_entity_task::call(self, request),
        )
        .await
    }

    async fn abandon_task_activity_work_item(
        &self,
        request: Request<AbandonActivityTaskRequest>,
    ) -> RpcResult<AbandonActivityTaskResponse> {
        self.respond(Rpc::AbandonTaskActivityWorkItem, async {
            abandon::call(
                self,
                request.metadata(),
                WorkKind::Activity,
                &request.get_ref().completion_token,
            )
            .await?;
            Ok(AbandonActivityTaskResponse {})
        })
        .await
    }

    async fn abandon_task_orchestrator_work_item(
        &self,
        request: Request<AbandonOrchestrationTaskRequest>,
    ) -> RpcResult<AbandonOrchestrationTaskResponse> {
        self.respond(Rpc::AbandonTaskOrchestratorWorkItem, async {
            abandon::call(
                self,
                request.metadata(),
                WorkKind::Orchestration,
                &request.get_ref().completion_token,
            )
            .await?;
            Ok(AbandonOrchestrationTaskResponse {})
        })
        .await
    }

    async fn abandon_task_entity_work_item(
        &self,
        request: Request<AbandonEntityTaskRequest>,
    ) -> RpcResult<AbandonEntityTaskResponse> {
        self.respond(Rpc::AbandonTaskEntityWorkItem, async {
            abandon::call(
                self,
                request.metadata(),
                WorkKind::Entity,
                &request.get_ref().completion_token,
            )
            .await?;
            Ok(AbandonEntityTaskResponse {})
        })
        .await
    }

    async fn signal_entity(
        &self,
        request: Request<SignalEntityRequest>,
    ) -> RpcResult<SignalEntityResponse> {
        self.respond(Rpc::SignalEntity, signal_entity::call(self, request))
            .await
    }

    async fn get_entity(&self, request: Request<GetEntityRequest>) -> RpcResult<GetEntityResponse> {
        self.respond(Rpc::GetEntity, get_entity::call(self, request))
            .await
    }

    async fn query_entities(
        &self,
        request: Request<QueryEntitiesRequest>,
    ) -> RpcResult<QueryEntitiesResponse> {
        self.respond(Rpc::QueryEntities, query_entities::call(self, request))
            .await
    }

    async fn clean_entity_storage(
        &self,
        request: Request<CleanEntityStorageRequest>,
    ) -> RpcResult<CleanEntityStorageResponse> {
        self.respond(
            Rpc::CleanEntityStorage,
            clean_entity_storage::call(self, &request),
        )
        .await
    }

    async fn create_task_hub(
        &self,
        request: Request<CreateTaskHubRequest>,
    ) -> RpcResult<CreateTaskHubResponse> {
        self.respond(Rpc::CreateTaskHub, create_task_hub::call(self, request))
            .await
    }

    async fn delete_task_hub(
        &self,
        request: Request<DeleteTaskHubRequest>,
    ) -> RpcResult<DeleteTaskHubResponse> {
        self.respond(Rpc::DeleteTaskHub, delete_task_hub::call(self, request))
            .await
    }
}

#[cfg(test)]
mod tests;
