//! …WithExtendedSession: a client keeps an instance in memory, and gets new events as a response to its completion.
//!
//! ```text
//!   committed ─► acknowledged ─► new events, when there are some ─► the end, with the client's next completion
//! ```
//!
//! The call ends with OK when there will be no more events: the instance has ended, the client has made another
//! completion or has released the item, or the worker stream from which the item came has ended.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::stream::{BoxStream, unfold};
use longhaul_dispatch::LeaseId;
use longhaul_engine::history::wire::{put_bytes, put_message};
use longhaul_partition::{Next, Partition};
use longhaul_proto::raw::EncodedSessionMessage;
use longhaul_proto::routing::v1::GoOn;
use longhaul_routing::{CompletionKind, CompletionResult};
use tokio_stream::Stream;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::complete_work_item::Kept;
use crate::status;
use crate::task_hub_service::TaskHubService;
use crate::work_item;

/// Fields of `CompleteInstanceWorkItemResponse`.
const ORCHESTRATOR_RESPONSE: u32 = 1;
const ENTITY_RESPONSE: u32 = 2;
const NEW_MESSAGES: u32 = 3;

/// The response stream of both calls.
pub(crate) struct SessionStream(BoxStream<'static, Result<EncodedSessionMessage, Status>>);

impl Stream for SessionStream {
    type Item = Result<EncodedSessionMessage, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

pub(super) fn of_turns(service: &TaskHubService, kept: Kept) -> SessionStream {
    stream(
        service,
        kept,
        ORCHESTRATOR_RESPONSE,
        CompletionKind::GoOnTurn,
    )
}

pub(super) fn of_batches(service: &TaskHubService, kept: Kept) -> SessionStream {
    stream(service, kept, ENTITY_RESPONSE, CompletionKind::GoOnBatch)
}

/// The last message that was sent to the client.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Nothing,
    Committed,
    NewMessages,
    Everything,
}

struct Session {
    kept: Kept,
    acknowledgement: u32,
    kind: CompletionKind,
    draining: CancellationToken,
}

fn stream(
    service: &TaskHubService,
    kept: Kept,
    acknowledgement: u32,
    kind: CompletionKind,
) -> SessionStream {
    let session = Session {
        kept,
        acknowledgement,
        kind,
        draining: service.dependencies.draining.clone(),
    };
    SessionStream(unfold((session, Stage::Nothing), tell).fuse().boxed())
}

async fn tell(
    (session, stage): (Session, Stage),
) -> Option<(Result<EncodedSessionMessage, Status>, (Session, Stage))> {
    let told = match stage {
        Stage::Nothing => {
            let message = message(session.acknowledgement, |_| {});
            return Some((Ok(message), (session, Stage::Committed)));
        }
        Stage::Committed => false,
        Stage::NewMessages => true,
        Stage::Everything => return None,
    };
    let next = tokio::select! {
        next = session.next(told) => next,
        () = session.draining.cancelled() => Err(status::draining()),
    };
    match next {
        Ok(events) if events.is_empty() => None,
        Ok(events) => {
            let message = message(NEW_MESSAGES, |out| {
                for event in &events {
                    put_bytes(out, 1, event);
                }
            });
            Some((Ok(message), (session, Stage::NewMessages)))
        }
        Err(status) => Some((Err(status), (session, Stage::Everything))),
    }
}

impl Session {
    /// Returns the next events; none if the session has ended.
    async fn next(&self, told: bool) -> Result<Vec<Bytes>, Status> {
        let Kept { item, call } = &self.kept;
        if let Some(partition) = item.here().await {
            return Ok(next_events(&partition, item.lease, *call, told).await);
        }
        let request = GoOn {
            completion_token: item.token.clone(),
            call: *call,
            told,
        };
        match item.forward(self.kind, &request).await? {
            CompletionResult::Next(events) => Ok(events),
            CompletionResult::Nothing | CompletionResult::Late | CompletionResult::Computed(_) => {
                Ok(Vec::new())
            }
        }
    }
}

/// Returns the next events in the form that the instance's dialect requires; none if the session has ended.
pub(crate) async fn next_events(
    partition: &Partition,
    lease: LeaseId,
    call: u64,
    told: bool,
) -> Vec<Bytes> {
    match partition.next_batch(lease, call, told).await {
        Next::Turn(turn) => work_item::told(&turn).into_owned(),
        Next::Batch(batch) => batch.events,
        Next::Over => Vec::new(),
    }
}

fn message(field: u32, content: impl FnOnce(&mut BytesMut)) -> EncodedSessionMessage {
    let mut out = BytesMut::new();
    put_message(&mut out, field, content);
    EncodedSessionMessage(out.freeze())
}
