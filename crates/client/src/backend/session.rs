//! Extended sessions: the worker keeps a work item after completing it, and receives the instance's next messages.

use longhaul_contract::{
    backend::v1::{
        CompleteInstanceWorkItemResponse, complete_instance_work_item_response::Request,
    },
    sidecar::HistoryEvent,
};
use tonic::{Response, Status, Streaming};

use crate::call_error::CallError;

/// Receives the messages that arrive for an instance after a completion.
#[derive(Debug)]
pub struct Session {
    rpc: &'static str,
    messages: Streaming<CompleteInstanceWorkItemResponse>,
}

impl Session {
    /// Returns the session as soon as the server has acknowledged that the completion is committed.
    pub(super) async fn begun(
        rpc: &'static str,
        response: Result<Response<Streaming<CompleteInstanceWorkItemResponse>>, Status>,
    ) -> Result<Self, CallError> {
        let failed = |status| CallError::new(rpc, status);
        let mut messages = response.map_err(failed)?.into_inner();
        let first = messages.message().await.map_err(failed)?;
        match first.and_then(|response| response.request) {
            Some(Request::OrchestratorResponse(_) | Request::EntityResponse(_)) => {
                Ok(Self { rpc, messages })
            }
            // Without the acknowledgement, the completion may be committed or not. `UNKNOWN` makes the caller repeat
            // it.
            _ => Err(failed(Status::unknown(
                "the stream did not begin with an acknowledgement",
            ))),
        }
    }

    /// Waits for the next messages of the instance. Returns `None` when the server has ended the session.
    ///
    /// # Errors
    /// The status with which the stream ended.
    pub async fn next(&mut self) -> Result<Option<Vec<HistoryEvent>>, CallError> {
        loop {
            let message = self.messages.message().await;
            match message.map_err(|status| CallError::new(self.rpc, status))? {
                None => return Ok(None),
                Some(response) => {
                    if let Some(Request::NewMessages(chunk)) = response.request {
                        return Ok(Some(chunk.events));
                    }
                }
            }
        }
    }
}
