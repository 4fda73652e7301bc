//! Calls of a worker: receive work items, complete them or give them back.

use longhaul_contract::sidecar::{
    AbandonActivityTaskRequest, AbandonEntityTaskRequest, AbandonOrchestrationTaskRequest,
    ActivityResponse, EntityBatchResult, GetWorkItemsRequest, HistoryChunk, HistoryEvent,
    OrchestratorResponse, StreamInstanceHistoryRequest, WorkItem,
};
use tonic::{Response, Status, Streaming};

use super::Client;
use crate::call_error::CallError;

impl Client {
    /// Opens a stream of work items. The server delivers its uncompleted work items again if the worker is lost.
    ///
    /// # Errors
    /// `NOT_FOUND` for an unknown task hub.
    pub async fn work_items(
        &self,
        request: GetWorkItemsRequest,
    ) -> Result<WorkItemStream, CallError> {
        let (mut stub, request) = self.call(request);
        let reply = stub
            .get_work_items(request)
            .await
            .map_err(|status| CallError::new("GetWorkItems", status))?;
        Ok(WorkItemStream(reply.into_inner()))
    }

    /// Completes an orchestration work item. A stale token is no error.
    ///
    /// # Errors
    /// [`CallError`] if the call fails. Repeating it is harmless.
    pub async fn complete_orchestration(
        &self,
        response: OrchestratorResponse,
    ) -> Result<(), CallError> {
        let (mut stub, request) = self.call(response);
        stub.complete_orchestrator_task(request)
            .await
            .map_err(|status| CallError::new("CompleteOrchestratorTask", status))?;
        Ok(())
    }

    /// Completes an activity work item. A stale token is no error.
    ///
    /// # Errors
    /// [`CallError`] if the call fails. Repeating it is harmless.
    pub async fn complete_activity(&self, response: ActivityResponse) -> Result<(), CallError> {
        let (mut stub, request) = self.call(response);
        stub.complete_activity_task(request)
            .await
            .map_err(|status| CallError::new("CompleteActivityTask", status))?;
        Ok(())
    }

    /// Completes an entity work item. A stale token is no error.
    ///
    /// # Errors
    /// [`CallError`] if the call fails. Repeating it is harmless.
    pub async fn complete_entity(&self, result: EntityBatchResult) -> Result<(), CallError> {
        let (mut stub, request) = self.call(result);
        stub.complete_entity_task(request)
            .await
            .map_err(|status| CallError::new("CompleteEntityTask", status))?;
        Ok(())
    }

    /// Gives an orchestration work item back, to be delivered again later.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn abandon_orchestration(&self, completion_token: String) -> Result<(), CallError> {
        let (mut stub, request) = self.call(AbandonOrchestrationTaskRequest { completion_token });
        stub.abandon_task_orchestrator_work_item(request)
            .await
            .map_err(|status| CallError::new("AbandonTaskOrchestratorWorkItem", status))?;
        Ok(())
    }

    /// Gives an activity work item back, to be delivered again later.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn abandon_activity(&self, completion_token: String) -> Result<(), CallError> {
        let (mut stub, request) = self.call(AbandonActivityTaskRequest { completion_token });
        stub.abandon_task_activity_work_item(request)
            .await
            .map_err(|status| CallError::new("AbandonTaskActivityWorkItem", status))?;
        Ok(())
    }

    /// Gives an entity work item back, to be delivered again later.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn abandon_entity(&self, completion_token: String) -> Result<(), CallError> {
        let (mut stub, request) = self.call(AbandonEntityTaskRequest { completion_token });
        stub.abandon_task_entity_work_item(request)
            .await
            .map_err(|status| CallError::new("AbandonTaskEntityWorkItem", status))?;
        Ok(())
    }

    /// Reads the past events of an orchestration work item that was delivered without them.
    ///
    /// # Errors
    /// `NOT_FOUND` if the instance no longer exists.
    pub async fn work_item_history(
        &self,
        instance_id: &str,
        execution_id: Option<String>,
    ) -> Result<Vec<HistoryEvent>, CallError> {
        let (mut stub, request) = self.call(StreamInstanceHistoryRequest {
            instance_id: instance_id.to_owned(),
            execution_id,
            for_work_item_processing: true,
        });
        whole_history(stub.stream_instance_history(request).await).await
    }
}

/// Reads a history that the server streams in chunks.
pub(crate) async fn whole_history(
    response: Result<Response<Streaming<HistoryChunk>>, Status>,
) -> Result<Vec<HistoryEvent>, CallError> {
    let failed = |status| CallError::new("StreamInstanceHistory", status);
    let mut chunks = response.map_err(failed)?.into_inner();
    let mut history = Vec::new();
    while let Some(chunk) = chunks.message().await.map_err(failed)? {
        history.extend(chunk.events);
    }
    Ok(history)
}

/// The stream of work items of one `GetWorkItems` call.
#[derive(Debug)]
pub struct WorkItemStream(pub(crate) Streaming<WorkItem>);

impl WorkItemStream {
    /// Waits for the next work item or health ping. Returns `None` when the server ends the stream.
    ///
    /// # Errors
    /// The status with which the stream ended.
    pub async fn next(&mut self) -> Result<Option<WorkItem>, CallError> {
        self.0
            .message()
            .await
            .map_err(|status| CallError::new("GetWorkItems", status))
    }
}
