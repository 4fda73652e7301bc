//! GetOrchestrationRuntimeState: returns the history of the current execution in one message, for a work item that does
//! not include it.

use bytes::BytesMut;
use futures::StreamExt;
use longhaul_engine::history::Frames;
use longhaul_engine::history::wire::put_bytes;
use longhaul_proto::backend::v1::GetOrchestrationRuntimeStateRequest;
use longhaul_proto::raw::EncodedHistoryChunk;
use longhaul_types::limits;
use tonic::{Request, Status};

use crate::caller::Rights;
use crate::status;
use crate::task_hub_service::{TaskHubService, stream_instance_history};
use crate::validation::fields::{STATE_EXECUTION, STATE_ID};
use crate::validation::rules::{NO_EXECUTION, NO_INSTANCE};

/// Returns the whole history. The message may be larger than gRPC libraries accept by default. Clients that support it
/// stream the history instead, which is the only way to read one that is larger than the memory for messages.
pub(super) async fn call(
    service: &TaskHubService,
    request: Request<GetOrchestrationRuntimeStateRequest>,
) -> Result<EncodedHistoryChunk, Status> {
    let hub = service.hub(request.metadata()).await?;
    let rights = Rights::of(&request);
    let instance = request.into_inner().instance.unwrap_or_default();
    let key = STATE_ID.instance(hub, &instance.instance_id)?;
    let is_for_work_item = true;
    stream_instance_history::check_rights(service, rights, &key, is_for_work_item).await?;
    let client = service.dependencies.router.client(&key);
    let mut history = client
        .stream_history(&key, None)
        .await
        .map_err(|error| status::of_read_error(&error))?
        .ok_or_else(|| STATE_ID.reject(&NO_INSTANCE, &key.id))?;
    let asked_for = instance.execution_id.filter(|id| !id.is_empty());
    if let Some(asked_for) = asked_for.filter(|id| id != history.execution.as_str()) {
        let rejection = STATE_EXECUTION.reject(&NO_EXECUTION, format_args!("{asked_for:?}"));
        return Err(rejection.into());
    }
    let memory = &service.dependencies.memory;
    let bytes_max = memory.bytes_max() + limits::HISTORY_PAGE_BYTES;
    if history.bytes > bytes_max {
        return Err(Status::resource_exhausted(format!(
            "the history has {} bytes, which is too much for one message of this node; use a worker that streams histories, or \
             raise memory.messages",
            history.bytes
        )));
    }
    // The transport makes a copy of the message.
    let _memory = match history.bytes > limits::HISTORY_PAGE_BYTES {
        true => Some(
            service
                .dependencies
                .router
                .reserve_for_read(2 * history.bytes)
                .await,
        ),
        false => None,
    };
    let mut out = BytesMut::with_capacity(usize::try_from(history.bytes).unwrap_or_default());
    while let Some(runs) = history.pages.next().await {
        let runs = runs.map_err(|error| status::of_read_error(&error))?;
        for event in runs.into_iter().flat_map(Frames::new) {
            put_bytes(&mut out, 1, &event.map_err(status::fault)?);
        }
    }
    Ok(EncodedHistoryChunk(out.freeze()))
}
