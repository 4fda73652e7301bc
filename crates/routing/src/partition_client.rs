//! Calls the leader of a partition, on this node or another, and retries while it has none. The calls are in
//! [`crate::calls`].

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_partition::Partition;
use longhaul_peer::{RpcEndpoint, RpcError};
use longhaul_types::{NodeId, PartitionId};
use tokio::time::Instant;

use crate::calls::{Call, Leader};
use crate::codec;
use crate::errors::Failure;
use crate::leader_cache::Route;
use crate::request_handler::{CALL, CALL_TO_PASS_ON, unanswered};
use crate::retry::{RetryDecision, RetryLimit, RetryState};
use crate::router::{Cluster, Router};

/// Calls the leader of one partition. Clones are cheap. Dropping the future of a call cancels it at the leader, too.
#[derive(Clone)]
pub struct PartitionClient {
    pub(crate) router: Router,
    id: PartitionId,
}

impl PartitionClient {
    pub(crate) fn new(router: Router, id: PartitionId) -> Self {
        Self { router, id }
    }

    /// Returns the partition's id.
    #[must_use]
    pub fn id(&self) -> PartitionId {
        self.id
    }

    /// Returns the replica on this node if it leads, to complete work items without forwarding.
    #[must_use]
    pub fn here(&self) -> Option<Partition> {
        let partition = self.local().ok()?;
        let leads = self.cluster().is_none() || partition.leadership().borrow().is_leader;
        leads.then_some(partition)
    }

    /// Returns whether another node can become the leader.
    #[must_use]
    pub fn may_move(&self) -> bool {
        self.cluster().is_some_and(|cluster| !cluster.is_alone())
    }

    /// Returns the replica here if no other node can lead. Starts, waits and reads then need no retries and no request
    /// ids.
    pub(crate) fn alone(&self) -> Option<Result<Partition, Failure>> {
        match self.cluster() {
            None => Some(self.local()),
            Some(cluster) if cluster.is_alone() => self.here().map(Ok),
            Some(_) => None,
        }
    }

    fn cluster(&self) -> Option<&Cluster> {
        self.router.0.cluster.as_ref()
    }

    /// Returns the replica on this node.
    fn local(&self) -> Result<Partition, Failure> {
        let partitions = &self.router.0.partitions;
        let hosted = partitions.hosted(self.id);
        hosted.ok_or(Failure::Unavailable("the node is stopping".into()))
    }

    pub(crate) async fn call<C: Call>(&self, call: C) -> Result<C::Reply, Failure> {
        self.run(call, RetryLimit::Timeout(self.router.0.retry_timeout))
            .await
    }

    /// Sends a call to the leader and retries until `limit`.
    ///
    /// Boxed, because the future is large and every RPC would contain it.
    pub(crate) fn run<C: Call>(
        &self,
        call: C,
        limit: RetryLimit,
    ) -> BoxFuture<'_, Result<C::Reply, Failure>> {
        self.attempt(call, limit).boxed()
    }

    async fn attempt<C: Call>(&self, call: C, limit: RetryLimit) -> Result<C::Reply, Failure> {
        let Some(cluster) = self.cluster() else {
            return self.perform(&self.local()?, call).await;
        };
        let leaders = &cluster.leaders;
        let mut attempts = RetryState::new(Instant::now(), limit);
        loop {
            let (asked, outcome) = match leaders.route(self.id, attempts.failures, attempts.avoid) {
                Route::Local(partition) => (None, self.perform(&partition, call.clone()).await),
                Route::Remote(node) => {
                    // A node that hangs or is unreachable does not respond for a long time.
                    let answered = tokio::select! {
                        answered = self.ask(cluster, node, &call) => answered,
                        () = leaders.wait_for_other_leader(self.id, node) => Err(Failure::Unknown(
                            format!("node {node} had not answered when another one became leader").into(),
                        )),
                    };
                    (Some(node), answered)
                }
                Route::Unknown => (None, Err(Failure::NotLeader { leader: None })),
            };
            let failure = match outcome {
                Ok(outcome) => return Ok(outcome),
                Err(Failure::NotLeader { .. } | Failure::Unavailable(_))
                    if leaders.is_lost(self.id) =>
                {
                    Failure::Lost
                }
                Err(failure) => failure,
            };
            match attempts.failed(Instant::now(), asked, failure) {
                RetryDecision::Now => {}
                RetryDecision::After(pause) => {
                    tokio::select! {
                        () = tokio::time::sleep(pause) => {}
                        () = leaders.changed(self.id) => {}
                    }
                }
                RetryDecision::Stop(failure) => return Err(failure),
            }
        }
    }

    async fn perform<C: Call>(&self, partition: &Partition, call: C) -> Result<C::Reply, Failure> {
        let leader = Leader {
            partition,
            completions: &*self.router.0.completions,
            page_bytes: usize::MAX,
        };
        call.perform(&leader).await
    }

    /// Sends a call to another node, and returns the result.
    async fn send<C: Call>(
        &self,
        rpc: &RpcEndpoint,
        node: NodeId,
        kind: u8,
        call: &C,
    ) -> Result<Result<C::Reply, Failure>, RpcError> {
        let request = codec::encode_request(kind, self.id, call.encode());
        let response = codec::decode_response::<C>(rpc.call(node, request).await?);
        Ok(response.unwrap_or_else(|malformed| {
            tracing::error!(%malformed, %node, "could not decode the response of another node");
            let cause = format!("could not decode the response of another node: {malformed}");
            Err(Failure::Fault(cause.into()))
        }))
    }

    /// Calls the cached leader, through another replica if there is no link with it.
    async fn ask<C: Call>(
        &self,
        cluster: &Cluster,
        node: NodeId,
        call: &C,
    ) -> Result<C::Reply, Failure> {
        let leaders = &cluster.leaders;
        let mut answered = self.send(&cluster.rpc, node, CALL, call).await;
        if let Err(RpcError::NotSent(_)) = answered
            && let Some(outcome) = self.ask_through_others(cluster, node, call).await
        {
            answered = outcome;
        }
        let outcome = answered.map_err(|error| {
            leaders.invalidate(self.id, node);
            unanswered(node, error)
        })?;
        match &outcome {
            Err(Failure::NotLeader { leader }) => {
                leaders.invalidate(self.id, node);
                if let Some(leader) = leader {
                    leaders.record(self.id, *leader);
                }
            }
            Ok(_) | Err(_) => leaders.record(self.id, node),
        }
        outcome
    }

    /// Sends the call through the other replicas in turn, because each has links of its own. Returns `None` if none of
    /// them reaches the leader.
    async fn ask_through_others<C: Call>(
        &self,
        cluster: &Cluster,
        leader: NodeId,
        call: &C,
    ) -> Option<Result<Result<C::Reply, Failure>, RpcError>> {
        let rpc = &cluster.rpc;
        for other in cluster.leaders.other_replicas(self.id, leader) {
            match self.send(rpc, other, CALL_TO_PASS_ON, call).await {
                Err(RpcError::NotSent(_))
                | Ok(Err(Failure::NotLeader { .. } | Failure::Unavailable(_))) => {}
                answered => return Some(answered),
            }
        }
        None
    }
}
