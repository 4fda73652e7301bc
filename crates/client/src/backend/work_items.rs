//! Calls of a worker: receive work items, complete them or give them back.

use longhaul_contract::{
    backend::v1::{
        AbandonActivityWorkItemRequest, AbandonEntityWorkItemRequest,
        AbandonOrchestrationWorkItemRequest, CompleteActivityWorkItemRequest,
        CompleteEntityWorkItemRequest, CompleteOrchestrationWorkItemRequest,
        GetOrchestrationRuntimeStateRequest, ReleaseEntityWorkItemRequest,
        ReleaseOrchestrationWorkItemRequest,
    },
    sidecar::{
        GetWorkItemsRequest, HistoryEvent, OrchestrationInstance, StreamInstanceHistoryRequest,
    },
};

use super::{BackendClient, Session};
use crate::{
    call_error::CallError,
    client::{WorkItemStream, whole_history},
};

impl BackendClient {
    /// Opens a stream of work items. When the stream ends, the server delivers its uncompleted work items again.
    ///
    /// # Errors
    /// `NOT_FOUND` for an unknown task hub.
    pub async fn work_items(
        &self,
        request: GetWorkItemsRequest,
    ) -> Result<WorkItemStream, CallError> {
        let (mut stub, request) = self.call(request);
        let response = stub.get_work_items(request).await;
        let response = response.map_err(|status| CallError::new("GetWorkItems", status))?;
        Ok(WorkItemStream(response.into_inner()))
    }

    /// Returns the committed history of an execution, which is empty before its first episode.
    ///
    /// # Errors
    /// `NOT_FOUND` if there is no such instance, or if its current execution is another one.
    pub async fn runtime_state(
        &self,
        instance_id: &str,
        execution_id: Option<String>,
    ) -> Result<Vec<HistoryEvent>, CallError> {
        let (mut stub, request) = self.call(GetOrchestrationRuntimeStateRequest {
            instance: Some(OrchestrationInstance {
                instance_id: instance_id.to_owned(),
                execution_id,
            }),
        });
        let response = stub.get_orchestration_runtime_state(request).await;
        let failed = |status| CallError::new("GetOrchestrationRuntimeState", status);
        Ok(response.map_err(failed)?.into_inner().history)
    }

    /// Reads the committed history as a stream of chunks, for a work item that requires history streaming.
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

    /// Completes an activity work item.
    ///
    /// # Errors
    /// `NOT_FOUND` for a stale token.
    pub async fn complete_activity(
        &self,
        request: CompleteActivityWorkItemRequest,
    ) -> Result<(), CallError> {
        let (mut stub, request) = self.call(request);
        let response = stub.complete_activity_work_item(request).await;
        response.map_err(|status| CallError::new("CompleteActivityWorkItem", status))?;
        Ok(())
    }

    /// Commits an episode and gives the work item back.
    ///
    /// # Errors
    /// `NOT_FOUND` for a stale token. Repeating the last completion is harmless.
    pub async fn complete_orchestration(
        &self,
        request: CompleteOrchestrationWorkItemRequest,
    ) -> Result<(), CallError> {
        let (mut stub, request) = self.call(request);
        let response = stub.complete_orchestration_work_item(request).await;
        response.map_err(|status| CallError::new("CompleteOrchestrationWorkItem", status))?;
        Ok(())
    }

    /// Commits an episode and keeps the work item; the returned session receives the instance's next messages.
    ///
    /// # Errors
    /// As [`Self::complete_orchestration`].
    pub async fn keep_orchestration(
        &self,
        request: CompleteOrchestrationWorkItemRequest,
    ) -> Result<Session, CallError> {
        let (mut stub, request) = self.call(request);
        let response = stub
            .complete_orchestration_work_item_with_extended_session(request)
            .await;
        Session::begun("CompleteOrchestrationWorkItemWithExtendedSession", response).await
    }

    /// Commits a batch and gives the work item back.
    ///
    /// # Errors
    /// `NOT_FOUND` for a stale token. Repeating the last completion is harmless.
    pub async fn complete_entity(
        &self,
        request: CompleteEntityWorkItemRequest,
    ) -> Result<(), CallError> {
        let (mut stub, request) = self.call(request);
        let response = stub.complete_entity_work_item(request).await;
        response.map_err(|status| CallError::new("CompleteEntityWorkItem", status))?;
        Ok(())
    }

    /// Commits a batch and keeps the work item; the returned session receives the entity's next operations.
    ///
    /// # Errors
    /// As [`Self::complete_entity`].
    pub async fn keep_entity(
        &self,
        request: CompleteEntityWorkItemRequest,
    ) -> Result<Session, CallError> {
        let (mut stub, request) = self.call(request);
        let response = stub
            .complete_entity_work_item_with_extended_session(request)
            .await;
        Session::begun("CompleteEntityWorkItemWithExtendedSession", response).await
    }

    /// Gives an orchestration work item back, to be delivered again later.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn abandon_orchestration(&self, completion_token: String) -> Result<(), CallError> {
        let (mut stub, request) =
            self.call(AbandonOrchestrationWorkItemRequest { completion_token });
        let response = stub.abandon_orchestration_work_item(request).await;
        response.map_err(|status| CallError::new("AbandonOrchestrationWorkItem", status))?;
        Ok(())
    }

    /// Gives an activity work item back, to be delivered again later.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn abandon_activity(&self, completion_token: String) -> Result<(), CallError> {
        let (mut stub, request) = self.call(AbandonActivityWorkItemRequest { completion_token });
        let response = stub.abandon_activity_work_item(request).await;
        response.map_err(|status| CallError::new("AbandonActivityWorkItem", status))?;
        Ok(())
    }

    /// Gives an entity work item back, to be delivered again later, and sends the server the reason.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn abandon_entity(
        &self,
        completion_token: String,
        reason: String,
    ) -> Result<(), CallError> {
        let (mut stub, request) = self.call(AbandonEntityWorkItemRequest {
            completion_token,
            reason,
        });
        let response = stub.abandon_entity_work_item(request).await;
        response.map_err(|status| CallError::new("AbandonEntityWorkItem", status))?;
        Ok(())
    }

    /// Ends an extended session of an orchestration. It is no error if the session has already ended.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn release_orchestration(&self, completion_token: String) -> Result<(), CallError> {
        let (mut stub, request) =
            self.call(ReleaseOrchestrationWorkItemRequest { completion_token });
        let response = stub.release_orchestration_work_item(request).await;
        response.map_err(|status| CallError::new("ReleaseOrchestrationWorkItem", status))?;
        Ok(())
    }

    /// Ends an extended session of an entity. It is no error if the session has already ended.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn release_entity(&self, completion_token: String) -> Result<(), CallError> {
        let (mut stub, request) = self.call(ReleaseEntityWorkItemRequest { completion_token });
        let response = stub.release_entity_work_item(request).await;
        response.map_err(|status| CallError::new("ReleaseEntityWorkItem", status))?;
        Ok(())
    }
}
