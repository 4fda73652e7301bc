//! Carries the requests of the [`IdleCheck`](longhaul_dispatch::IdleCheck) between nodes. They are fields of a request about
//! workers.

use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::{
    Extensions, IdleStream, IdleTransport, StreamAddress, WaitingClass, WorkKind, WorkerStreams,
};
use longhaul_peer::{Contact, WeakRpcEndpoint};
use longhaul_proto::routing::v1 as wire;
use longhaul_types::{HubId, NodeId};

use crate::workers;

pub(crate) struct IdleRequests(pub(crate) WeakRpcEndpoint);

impl IdleRequests {
    async fn ask(&self, node: NodeId, request: wire::WorkersRequest) -> wire::WorkersResponse {
        let response = async { workers::ask(&self.0.upgrade()?, node, &request).await };
        response.await.unwrap_or_default()
    }
}

impl IdleTransport for IdleRequests {
    fn nodes(&self) -> Vec<NodeId> {
        let contacts = self.0.upgrade().into_iter().flat_map(|rpc| rpc.contacts());
        let linked = contacts.filter(|(_, contact)| matches!(contact, Contact::Up(_)));
        linked.map(|(node, _)| node).collect()
    }

    fn idle_streams(
        &self,
        node: NodeId,
        classes: Vec<WaitingClass>,
    ) -> BoxFuture<'_, Vec<IdleStream>> {
        let request = wire::WorkersRequest {
            waiting: classes.into_iter().map(encode_class).collect(),
            ..Default::default()
        };
        let response = self.ask(node, request);
        async { response.await.idle.into_iter().map(decode_stream).collect() }.boxed()
    }

    fn offer_again(&self, stream: StreamAddress) -> BoxFuture<'_, bool> {
        let request = wire::WorkersRequest {
            offer_again: Some(stream.stream),
            ..Default::default()
        };
        let response = self.ask(stream.node, request);
        response.map(|it| it.was_waiting).boxed()
    }
}

/// Returns whether a request is one of the check.
pub(crate) fn is_meant(request: &wire::WorkersRequest) -> bool {
    request.offer_again.is_some() || !request.waiting.is_empty()
}

/// Handles a request of the check on another node.
pub(crate) async fn respond(
    worker_streams: &WorkerStreams,
    caller: NodeId,
    request: wire::WorkersRequest,
) -> wire::WorkersResponse {
    // The response refers to classes by their index, so none may be left out.
    let classes: Option<Vec<_>> = request.waiting.into_iter().map(decode_class).collect();
    let idle = worker_streams.idle_streams(&classes.unwrap_or_default());
    wire::WorkersResponse {
        idle: idle.into_iter().map(encode_stream).collect(),
        was_waiting: match request.offer_again {
            Some(stream) => worker_streams.offer_again(stream, caller).await,
            None => false,
        },
        ..Default::default()
    }
}

fn encode_class(class: WaitingClass) -> wire::WaitingClass {
    wire::WaitingClass {
        hub_id: class.hub.0,
        kind: class.kind as u32,
        name: class.name.to_string(),
        version: class.version.as_deref().map(str::to_owned),
        computes_turns: class.computes_turns,
        needs_schedules: class.extensions.schedules,
        needs_large_payloads: class.extensions.large_payloads,
        excluded: class.excluded,
    }
}

fn decode_class(class: wire::WaitingClass) -> Option<WaitingClass> {
    Some(WaitingClass {
        hub: HubId(class.hub_id),
        kind: *WorkKind::ALL.get(class.kind as usize)?,
        name: class.name.into(),
        version: class.version.map(Into::into),
        computes_turns: class.computes_turns,
        extensions: Extensions {
            schedules: class.needs_schedules,
            large_payloads: class.needs_large_payloads,
        },
        excluded: class.excluded,
    })
}

fn encode_stream(stream: IdleStream) -> wire::IdleStream {
    wire::IdleStream {
        waiting: u32::try_from(stream.class).unwrap_or(u32::MAX),
        number: stream.number,
        idle_ms: u64::try_from(stream.idle_for.as_millis()).unwrap_or(u64::MAX),
    }
}

fn decode_stream(stream: wire::IdleStream) -> IdleStream {
    IdleStream {
        class: stream.waiting as usize,
        number: stream.number,
        idle_for: Duration::from_millis(stream.idle_ms),
    }
}

#[cfg(test)]
mod tests;
