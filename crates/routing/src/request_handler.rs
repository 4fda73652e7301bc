//! Handles the requests of other nodes: calls to partitions that this node leads, and claims of their work items. Calls
//! to other leaders are passed on for nodes that have no link with them.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use longhaul_partition::Partitions;
use longhaul_peer::{RpcCaller, RpcCallerId, RpcEndpoint, RpcError, RpcHandler};
use longhaul_types::NodeId;

use crate::calls::{Leader, Target};
use crate::claims::{self, ClaimEndpoint};
use crate::codec;
use crate::completions::CompletionHandler;
use crate::errors::Failure;
use crate::held_entities::HeldEntityReports;
use crate::leader_cache::LeaderCache;
use crate::workers;

/// First byte of a call to a partition that the receiver leads.
pub(crate) const CALL: u8 = 0;
/// First byte of a call that the receiver may pass on to the leader. It is passed on as a [`CALL`], so that it cannot
/// go in circles.
pub(crate) const CALL_TO_PASS_ON: u8 = 3;

pub(crate) struct RequestHandler {
    partitions: Partitions,
    leaders: Arc<LeaderCache>,
    completions: Arc<dyn CompletionHandler>,
    held_entities: Arc<HeldEntityReports>,
    claims: ClaimEndpoint,
}

impl RequestHandler {
    pub(crate) fn new(
        partitions: Partitions,
        leaders: Arc<LeaderCache>,
        completions: Arc<dyn CompletionHandler>,
        held_entities: Arc<HeldEntityReports>,
        claims: ClaimEndpoint,
    ) -> Self {
        Self {
            partitions,
            leaders,
            completions,
            held_entities,
            claims,
        }
    }

    fn call(&self, request: Bytes, pass_on: bool) -> BoxFuture<'static, Bytes> {
        let fail = |failure| ready(codec::encode_response(Err(failure))).boxed();
        let (Target { id, halvings }, call) = match codec::decode_request(request.clone()) {
            Ok(decoded) => decoded,
            Err(malformed) => {
                tracing::error!(%malformed, "could not decode the call of another node");
                let cause = format!("a node could not decode a call of another one: {malformed}");
                return fail(Failure::Fault(cause.into()));
            }
        };
        let led = self.partitions.hosted(id);
        let led = led.filter(|partition| partition.leadership().borrow().is_leader);
        let Some(partition) = led else {
            return match (self.leaders.leader(id), self.claims.rpc()) {
                (Some(leader), Some(rpc)) if pass_on => forward(rpc, leader, request).boxed(),
                (leader, _) => fail(Failure::NotLeader { leader }),
            };
        };
        let (completions, partitions) = (self.completions.clone(), self.partitions.clone());
        let held_entities = self.held_entities.clone();
        async move {
            let leader = Leader {
                partition: &partition,
                halvings,
                completions: &*completions,
                held_entities: &held_entities,
            };
            codec::encode_response(call.serve(&leader).await.map_err(|failure| match failure {
                Failure::Moved(_) => Failure::Moved(Some(partitions.map())),
                failure => failure,
            }))
        }
        .boxed()
    }
}

impl RpcHandler for RequestHandler {
    fn handle(&self, caller: RpcCaller, mut request: Bytes) -> BoxFuture<'static, Bytes> {
        match request.try_get_u8() {
            Ok(CALL) => self.call(request, false),
            Ok(CALL_TO_PASS_ON) => self.call(request, true),
            Ok(claims::KIND) => self.claims.handle(caller, request),
            Ok(claims::LEASES_KIND) => self.claims.tell_leases(caller.id.node, request),
            Ok(workers::KIND) => {
                let worker_streams = self.partitions.worker_streams().clone();
                workers::respond(worker_streams, caller.id.node, request).boxed()
            }
            Ok(_) | Err(_) => {
                let failure = Failure::Fault("unknown kind of request between nodes".into());
                ready(codec::encode_response(Err(failure))).boxed()
            }
        }
    }

    fn caller_lost(&self, caller: RpcCallerId) {
        self.claims.caller_lost(caller);
    }
}

/// Passes a call on to the leader, and returns the response as it is.
async fn forward(rpc: RpcEndpoint, leader: NodeId, request: Bytes) -> Bytes {
    let response = rpc
        .call(leader, [&[CALL], &request[..]].concat().into())
        .await;
    response.unwrap_or_else(|error| codec::encode_response(Err(no_response(leader, error))))
}

/// Returns the failure of a call to which `node` did not respond.
pub(crate) fn no_response(node: NodeId, error: RpcError) -> Failure {
    match error {
        RpcError::NotSent(why) => {
            Failure::Unavailable(format!("node {node} cannot be reached: {why}").into())
        }
        RpcError::Unknown(why) => {
            Failure::Unknown(format!("node {node} did not respond: {why}").into())
        }
    }
}
