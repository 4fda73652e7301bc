//! Sends requests to the nodes of the cluster, this one included, over links of class `Admin`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use longhaul_partition::Clock;
use longhaul_peer::{
    Class, ConnectionEvents, Links, RpcCaller, RpcCallerId, RpcEndpoint, RpcHandler, RpcSetup,
};
use longhaul_proto::admin::v1 as wire;
use longhaul_replication::NodeId;
use prost::Message;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use wire::node_answer::Kind as NodeResponse;
use wire::node_request::Kind as Request;

use super::health::Report;
use super::local_node::LocalNode;

/// How long a node may take to respond. Slower nodes are left out; other health checks report them.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The nodes of the cluster. Cheap to clone.
#[derive(Clone)]
pub(super) struct Nodes {
    here: Arc<LocalNode>,
    /// `None` on a node that runs alone.
    others: Option<Arc<Others>>,
}

struct Others {
    rpc: RpcEndpoint,
    _keeping: AbortOnDropHandle<()>,
}

/// The dependencies for requests to other nodes.
pub(crate) struct OthersSetup {
    /// The node's links.
    pub(crate) links: Arc<dyn Links>,
    /// The members of the cluster.
    pub(crate) members: watch::Receiver<BTreeSet<NodeId>>,
}

/// The reason why a request to a node failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum NodeFailure {
    /// The node does not lead the partition. Has the leader, if the node knows it.
    #[error("node {node} does not lead the partition")]
    NotLeader {
        node: NodeId,
        leader: Option<NodeId>,
    },
    /// The node returned an error, or could not be reached.
    #[error("node {node}: {reason}")]
    Failed { node: NodeId, reason: String },
}

impl Nodes {
    /// Starts the connections to other nodes. Must be called within a tokio runtime.
    pub(super) fn start(here: Arc<LocalNode>, others: Option<OthersSetup>) -> Self {
        let me = here.node();
        let others = others.map(|OthersSetup { links, members }| {
            let rpc = RpcEndpoint::start(RpcSetup {
                links,
                class: Class::Admin,
                handler: Arc::new(RequestHandler(here.clone())),
                events: Arc::new(IgnoredEvents),
            });
            let keeping = follow_members(rpc.clone(), me, members);
            Arc::new(Others {
                rpc,
                _keeping: AbortOnDropHandle::new(tokio::spawn(keeping)),
            })
        });
        Self { here, others }
    }

    /// Returns the id of this node.
    pub(super) fn here(&self) -> NodeId {
        self.here.node()
    }

    /// Returns the clock of this node.
    pub(super) fn clock(&self) -> &dyn Clock {
        self.here.clock()
    }

    /// Sends a request to a node, which may be this one.
    pub(super) async fn ask(
        &self,
        node: NodeId,
        request: Request,
    ) -> Result<NodeResponse, NodeFailure> {
        let failed = |reason: String| NodeFailure::Failed { node, reason };
        let response = if node == self.here.node() {
            self.here.respond(request).await
        } else {
            let others = self.others.as_ref();
            let others = others
                .ok_or_else(|| failed("this node has no connections to other nodes".to_owned()))?;
            let request = wire::NodeRequest {
                kind: Some(request),
            };
            let asked = others.rpc.call(node, request.encode_to_vec().into());
            let response = asked.await.map_err(|error| failed(error.to_string()))?;
            let response = wire::NodeAnswer::decode(response);
            let response = response.map_err(|error| failed(error.to_string()))?.kind;
            response.ok_or_else(|| {
                failed("the response has an unknown type; the node runs another release".to_owned())
            })?
        };
        match response {
            NodeResponse::Failed(reason) => Err(failed(reason)),
            NodeResponse::NotLeader(wire::NotLeader { leader }) => Err(NodeFailure::NotLeader {
                node,
                leader: leader.map(NodeId),
            }),
            response => Ok(response),
        }
    }

    /// Returns the reports of the nodes that respond in time.
    pub(super) async fn reports(
        &self,
        nodes: impl IntoIterator<Item = NodeId>,
    ) -> BTreeMap<u64, Report> {
        let reports = nodes.into_iter().map(|node| async move {
            let report = tokio::time::timeout(REPORT_TIMEOUT, self.report(node)).await;
            Some((node.0, report.ok()??))
        });
        join_all(reports).await.into_iter().flatten().collect()
    }

    /// Returns the time of this node's clock, in milliseconds since 1970.
    pub(super) fn clock_ms(&self) -> u64 {
        self.here.clock_ms()
    }

    /// Sends the same request to several nodes. The response is `None` for nodes that fail or do not respond in time.
    pub(super) async fn ask_all(
        &self,
        nodes: &[NodeId],
        request: &Request,
    ) -> Vec<(NodeId, Option<NodeResponse>)> {
        let asked = nodes.iter().map(|node| async move {
            let response = self.ask(*node, request.clone());
            let response = tokio::time::timeout(REPORT_TIMEOUT, response).await;
            (*node, response.ok().and_then(Result::ok))
        });
        join_all(asked).await
    }

    async fn report(&self, node: NodeId) -> Option<Report> {
        let (before, began) = (self.here.clock_ms(), Instant::now());
        let response = self
            .ask(node, Request::Report(wire::ReportRequest {}))
            .await;
        let Ok(NodeResponse::Report(message)) = response else {
            return None;
        };
        let after = before + super::view::milliseconds(began.elapsed());
        Some(Report {
            ahead_ms: ahead(message.clock_ms, before, after),
            message,
        })
    }
}

/// Returns how far a clock is ahead, at least, that was read between the times `before` and `after` of this node.
fn ahead(clock: u64, before: u64, after: u64) -> i64 {
    let signed = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    match clock {
        _ if clock < before => -signed(before - clock),
        _ if clock > after => signed(clock - after),
        _ => 0,
    }
}

async fn follow_members(
    rpc: RpcEndpoint,
    me: NodeId,
    mut members: watch::Receiver<BTreeSet<NodeId>>,
) {
    loop {
        let mut others = members.borrow_and_update().clone();
        others.remove(&me);
        rpc.keep(others);
        if members.changed().await.is_err() {
            return;
        }
    }
}

/// Handles requests of other nodes.
struct RequestHandler(Arc<LocalNode>);

impl RpcHandler for RequestHandler {
    fn handle(&self, _: RpcCaller, request: Bytes) -> BoxFuture<'static, Bytes> {
        let here = self.0.clone();
        async move {
            let request = wire::NodeRequest::decode(request);
            let kind = match request.ok().and_then(|request| request.kind) {
                Some(request) => here.respond(request).await,
                None => NodeResponse::Failed(
                    "unknown request; the node runs another release".to_owned(),
                ),
            };
            wire::NodeAnswer { kind: Some(kind) }.encode_to_vec().into()
        }
        .boxed()
    }

    fn caller_lost(&self, _: RpcCallerId) {}
}

/// Ignores connection events and notifications, because the Admin service uses none.
struct IgnoredEvents;

impl ConnectionEvents for IgnoredEvents {
    fn opened(&self, _: NodeId) {}
    fn on_notice(&self, _: NodeId, _: Bytes) {}
    fn lost(&self, _: NodeId) {}
}

#[cfg(test)]
mod tests {
    use super::ahead;

    #[test]
    fn clocks_within_the_time_of_the_request_do_not_differ() {
        for (clock, expected) in [(90, -10), (100, 0), (150, 0), (200, 0), (230, 30)] {
            assert_eq!(ahead(clock, 100, 200), expected, "{clock}");
        }
    }
}
