//! Drains and counts the workers of a task hub on all nodes.

mod hung;

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures::future::join_all;
use longhaul_dispatch::{Probe, WorkerName, WorkerStreams};
use longhaul_peer::RpcEndpoint;
use longhaul_proto::routing::v1 as wire;
use longhaul_types::{HubId, NodeId};
use prost::Message;

use crate::idle_check;
use crate::router::Router;

/// The first byte of a request about workers.
pub(crate) const KIND: u8 = 2;

/// How long a node may take to respond. The workers of a node that takes longer are left out.
const TIMEOUT: Duration = Duration::from_secs(2);

impl Router {
    /// Stops the streams of a worker from getting new work items, on every node that can be reached. The streams stay
    /// open and keep the items that they have leased. Returns whether the worker has any streams.
    pub async fn drain_worker(&self, hub: HubId, worker: &WorkerName) -> bool {
        let found_here = self.worker_streams().drain_worker(hub, worker);
        let elsewhere = match worker {
            WorkerName::Given(name) => {
                let request = wire::WorkersRequest {
                    hub_id: hub.0,
                    drain: Some(name.clone()),
                    ..Default::default()
                };
                self.ask_all(&request).await
            }
            WorkerName::Connection(_) => Vec::new(),
        };
        let found = found_here || elsewhere.iter().any(|(_, response)| response.found);
        if found {
            self.tell_leaders(hub, elsewhere).await;
        }
        found
    }

    /// Tells the leaders of partitions which streams are draining. A leader identifies a stream of another node by the
    /// node and the number of the stream.
    async fn tell_leaders(&self, hub: HubId, elsewhere: Vec<(NodeId, wire::WorkersResponse)>) {
        let mut streams = BTreeSet::new();
        for number in draining(self.worker_streams(), hub) {
            streams.insert((self.0.node, number));
        }
        for (node, response) in elsewhere {
            streams.extend(response.draining.into_iter().map(|number| (node, number)));
        }
        self.worker_streams().drain_foreign(&streams);
        let streams = streams.into_iter();
        let request = wire::WorkersRequest {
            hub_id: hub.0,
            drain: None,
            draining: streams
                .map(|(node, number)| wire::StreamOfNode {
                    node_id: node.0,
                    number,
                })
                .collect(),
            ..Default::default()
        };
        self.ask_all(&request).await;
    }

    /// Returns the number of workers with a stream in the hub, on every node that can be reached. Each stream of a
    /// worker without a name counts as a worker.
    pub async fn count_workers(&self, hub: HubId) -> usize {
        let (mut named, nameless) = self.worker_streams().workers(hub);
        let mut nameless = nameless as usize;
        let request = wire::WorkersRequest {
            hub_id: hub.0,
            ..Default::default()
        };
        for (_, response) in self.ask_all(&request).await {
            named.extend(response.names);
            nameless += response.nameless as usize;
        }
        named.len() + nameless
    }

    /// Lets the node that has sent a probe count its result. Returns when the worker's call may end.
    pub async fn hold_probe(&self, hub: HubId, probe: Probe) {
        if probe.node == self.0.node {
            self.worker_streams().hold_probe(hub, probe).await;
        } else if let Some(cluster) = &self.0.cluster {
            let request = wire::WorkersRequest {
                hub_id: hub.0,
                answered_probe: Some(probe.to_string()),
                ..Default::default()
            };
            // If the call fails, the node finds a thread less, until its next probes.
            ask(&cluster.rpc, probe.node, &request).await;
        }
    }

    async fn ask_all(
        &self,
        request: &wire::WorkersRequest,
    ) -> Vec<(NodeId, wire::WorkersResponse)> {
        let Some(cluster) = self.0.cluster.as_ref().filter(|it| !it.is_alone()) else {
            return Vec::new();
        };
        let nodes: BTreeSet<NodeId> = cluster.rpc.contacts().into_keys().collect();
        let responses = nodes.into_iter().map(|node| async move {
            let response = ask(&cluster.rpc, node, request).await?;
            Some((node, response))
        });
        join_all(responses).await.into_iter().flatten().collect()
    }
}

/// Sends a request to a node. Returns `None` without a valid response in time.
pub(crate) async fn ask(
    rpc: &RpcEndpoint,
    node: NodeId,
    request: &wire::WorkersRequest,
) -> Option<wire::WorkersResponse> {
    let mut out = BytesMut::with_capacity(1 + request.encoded_len());
    out.put_u8(KIND);
    request.encode_raw(&mut out);
    let result = tokio::time::timeout(TIMEOUT, rpc.call(node, out.freeze())).await;
    match result {
        Ok(Ok(response)) => wire::WorkersResponse::decode(response)
            .inspect_err(
                |error| tracing::error!(%node, %error, "could not decode a response about workers"),
            )
            .ok(),
        Ok(Err(error)) => {
            tracing::debug!(%node, %error, "could not ask a node about its workers; leaving them out");
            None
        }
        Err(_) => {
            tracing::debug!(%node, "a node did not respond in time; leaving out its workers");
            None
        }
    }
}

/// Returns the numbers of the draining streams on this node.
fn draining(worker_streams: &WorkerStreams, hub: HubId) -> Vec<u64> {
    let streams = worker_streams.streams(Some(hub)).into_iter();
    let draining = streams.filter(|stream| stream.draining);
    draining.map(|stream| stream.number).collect()
}

/// Handles the request of another node, without its first byte.
pub(crate) async fn respond(
    worker_streams: WorkerStreams,
    caller: NodeId,
    request: Bytes,
) -> Bytes {
    let response = match wire::WorkersRequest::decode(request) {
        Ok(wire::WorkersRequest {
            hub_id,
            answered_probe: Some(probe),
            ..
        }) => {
            if let Some(probe) = Probe::parse(&probe) {
                worker_streams.hold_probe(HubId(hub_id), probe).await;
            }
            wire::WorkersResponse::default()
        }
        Ok(request) if idle_check::is_meant(&request) => {
            idle_check::respond(&worker_streams, caller, request).await
        }
        Ok(request) if hung::is_meant(&request) => hung::respond(&worker_streams, request),
        Ok(request) => drain_and_list(&worker_streams, request),
        Err(error) => {
            tracing::error!(%error, "could not decode a request about workers");
            wire::WorkersResponse::default()
        }
    };
    response.encode_to_vec().into()
}

fn drain_and_list(
    worker_streams: &WorkerStreams,
    request: wire::WorkersRequest,
) -> wire::WorkersResponse {
    let hub = HubId(request.hub_id);
    let foreign = request
        .draining
        .iter()
        .map(|it| (NodeId(it.node_id), it.number));
    worker_streams.drain_foreign(&foreign.collect::<BTreeSet<_>>());
    let found = request
        .drain
        .map(WorkerName::Given)
        .is_some_and(|worker| worker_streams.drain_worker(hub, &worker));
    let (names, nameless) = worker_streams.workers(hub);
    wire::WorkersResponse {
        names: names.into_iter().collect(),
        nameless,
        found,
        draining: if found {
            draining(worker_streams, hub)
        } else {
            Vec::new()
        },
        ..Default::default()
    }
}
