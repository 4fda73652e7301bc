//! Calls the leader of a partition, on this node or another, and retries while it has none. The calls are in
//! [`crate::calls`].

use futures::FutureExt;
use futures::future::{BoxFuture, try_join};
use longhaul_dispatch::WorkKind;
use longhaul_partition::Partition;
use longhaul_peer::{RpcEndpoint, RpcError};
use longhaul_types::{HashRange, NodeId, PartitionId};
use tokio::time::Instant;

use crate::calls::{Call, Leader, Target};
use crate::codec;
use crate::completions::ForwardedCompletion;
use crate::errors::Failure;
use crate::leader_cache::Route;
use crate::pending_results::{PendingGuard, PendingResult};
use crate::request_handler::{CALL, CALL_TO_PASS_ON, no_response};
use crate::retry::{RetryDecision, RetryLimit, RetryState};
use crate::router::{Cluster, Router};

/// Calls the leader of one partition. Clones are cheap. Dropping the future of a call cancels it at the leader, too.
///
/// It follows splits: a call about one key goes to the half that owns the key, and any other call to both.
#[derive(Clone)]
pub struct PartitionClient {
    pub(crate) router: Router,
    scope: Scope,
}

/// The destination of a client's calls.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Scope {
    /// The partitions that own these hashes.
    Range(HashRange),
    /// This partition, with any range.
    Partition(PartitionId),
}

impl PartitionClient {
    pub(crate) fn new(router: Router, scope: Scope) -> Self {
        Self { router, scope }
    }

    /// Returns the partition's id; after a split, that of the lower half.
    #[must_use]
    pub fn id(&self) -> PartitionId {
        match self.scope {
            Scope::Range(range) => self.router.0.partitions.map().at(range),
            Scope::Partition(id) => id,
        }
    }

    /// Returns whether its calls reach the partition of a key.
    pub(crate) fn reaches(&self, key: HashRange) -> bool {
        match self.scope {
            Scope::Range(range) => range.covers(key),
            Scope::Partition(id) => self.router.0.partitions.map().owns(id, key),
        }
    }

    /// Returns the replica on this node if it leads, to complete work items without forwarding. If that finds no lease, the
    /// caller must ask [`PartitionClient::is_at`].
    #[must_use]
    pub fn here(&self) -> Option<Partition> {
        let partition = self.router.0.partitions.hosted(self.id())?;
        let leads = partition.leadership().borrow().is_leader;
        (leads && self.is_at(&partition)).then_some(partition)
    }

    /// Returns whether a replica from [`PartitionClient::here`] still owns all that the client is for.
    #[must_use]
    pub fn is_at(&self, partition: &Partition) -> bool {
        match self.scope {
            Scope::Range(range) => partition.range().covers(range),
            Scope::Partition(_) => true,
        }
    }

    /// Returns whether another node, or the other half of a split, can take over from a replica.
    #[must_use]
    pub fn may_leave(&self, partition: &Partition) -> bool {
        self.has_other_nodes() || partition.is_splitting()
    }

    /// Returns the replica here if no other node can lead. Starts, waits and reads then need no retries and no request
    /// ids.
    pub(crate) fn alone(&self) -> Option<Partition> {
        (!self.has_other_nodes()).then(|| self.here())?
    }

    /// Reads from that replica. Returns `None` if there is none, or if it was split meanwhile.
    pub(crate) async fn read_alone<T>(&self, read: impl AsyncFnOnce(&Partition) -> T) -> Option<T> {
        let partition = self.alone()?;
        let range = partition.range();
        let outcome = read(&partition).await;
        (partition.range() == range && self.is_at(&partition)).then_some(outcome)
    }

    /// Keeps a result while it is being committed, in case this node stops meanwhile. Turns need not be kept, because the next leader
    /// offers them again.
    #[must_use]
    pub fn keep_pending(&self, completion: &ForwardedCompletion) -> Option<PendingGuard<'_>> {
        let Scope::Range(range) = self.scope else {
            return None;
        };
        (completion.kind.work_kind() != WorkKind::Orchestration).then(|| {
            let completion = completion.clone();
            self.router
                .keep_pending(PendingResult { range, completion })
        })
    }

    fn has_other_nodes(&self) -> bool {
        self.cluster().is_some_and(|cluster| !cluster.is_alone())
    }

    fn cluster(&self) -> Option<&Cluster> {
        self.router.0.cluster.as_ref()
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
        self.run_in(self.scope, call, limit)
    }

    fn run_in<C: Call>(
        &self,
        scope: Scope,
        call: C,
        limit: RetryLimit,
    ) -> BoxFuture<'_, Result<C::Reply, Failure>> {
        self.attempts(call.keys().map_or(scope, Scope::Range), call, limit)
            .boxed()
    }

    async fn attempts<C: Call>(
        &self,
        scope: Scope,
        mut call: C,
        limit: RetryLimit,
    ) -> Result<C::Reply, Failure> {
        let partitions = &self.router.0.partitions;
        let mut attempts = RetryState::new(Instant::now(), limit);
        loop {
            let map = partitions.map();
            let target = match scope {
                Scope::Partition(id) => Target { id, halvings: None },
                Scope::Range(range) if map.owns(map.at(range), range) => Target {
                    id: map.at(range),
                    halvings: Some(map.halvings(map.at(range))),
                },
                Scope::Range(range) => {
                    let [lower, upper] = range
                        .halves()
                        .map(|half| self.run_in(Scope::Range(half), call.for_half(half), limit));
                    let (lower, upper) = try_join(lower, upper).await?;
                    return Ok(call.join(lower, upper));
                }
            };
            let (asked, failure) = match self.attempt(target, &call, &attempts).await {
                (_, Ok(reply)) => return Ok(reply),
                (asked, Err(failure)) => (asked, failure),
            };
            if !matches!(failure, Failure::NotLeader { .. }) {
                call.note_repetition();
            }
            if let Failure::Moved(theirs) = &failure {
                theirs.iter().for_each(|theirs| partitions.learn(theirs));
                if target.halvings.is_some() && partitions.map().count() > map.count() {
                    continue;
                }
            }
            // A single node has no other leader to wait for, unless a split is starting one.
            if self.cluster().is_none()
                && map.parents().is_empty()
                && !matches!(failure, Failure::Moved(_))
            {
                return Err(failure);
            }
            // The first failure is mostly a redirection to the leader.
            if attempts.failures > 0 && limit != RetryLimit::CallerLifetime {
                attempts.election_wait = self.router.election_wait(target.id);
            }
            match attempts.failed(Instant::now(), asked, failure) {
                RetryDecision::Now => {}
                RetryDecision::After(pause) => {
                    drop(tokio::time::timeout(pause, self.leader_changed(target.id)).await)
                }
                RetryDecision::Stop(failure) => return Err(failure),
            }
        }
    }

    /// Makes one attempt. Returns the node that was called, unless it is this one, and the outcome.
    async fn attempt<C: Call>(
        &self,
        target: Target,
        call: &C,
        attempts: &RetryState,
    ) -> (Option<NodeId>, Result<C::Reply, Failure>) {
        let Some(cluster) = self.cluster() else {
            return match self.router.0.partitions.hosted(target.id) {
                Some(partition) => (None, self.perform(&partition, target, call.clone()).await),
                None => (
                    None,
                    Err(Failure::Unavailable(
                        "the partition is starting or stopping".into(),
                    )),
                ),
            };
        };
        let leaders = &cluster.leaders;
        let (asked, outcome) = match leaders.route(target.id, attempts.failures, attempts.avoid) {
            Route::Local(partition) => (None, self.perform(&partition, target, call.clone()).await),
            Route::Remote(node) => {
                // A node that hangs or is unreachable does not respond for a long time.
                let result = tokio::select! {
                    result = self.ask(cluster, (node, target), call) => result,
                    () = leaders.wait_for_other_leader(target.id, node) => Err(Failure::Unknown(
                        format!("node {node} had not answered when another one became leader").into(),
                    )),
                };
                (Some(node), result)
            }
            Route::Unknown => (None, Err(Failure::NotLeader { leader: None })),
        };
        match outcome {
            Err(Failure::NotLeader { .. } | Failure::Unavailable(_))
                if leaders.is_lost(target.id) =>
            {
                (asked, Err(Failure::Lost))
            }
            outcome => (asked, outcome),
        }
    }

    async fn leader_changed(&self, id: PartitionId) {
        match self.cluster() {
            Some(cluster) => cluster.leaders.changed(id).await,
            None => std::future::pending().await,
        }
    }

    async fn perform<C: Call>(
        &self,
        partition: &Partition,
        target: Target,
        call: C,
    ) -> Result<C::Reply, Failure> {
        let leader = Leader {
            partition,
            halvings: target.halvings,
            completions: &*self.router.0.completions,
            held_entities: &self.router.0.held_entities,
        };
        leader.serve(call).await
    }

    /// Sends a call to another node, and returns the result.
    async fn send<C: Call>(
        &self,
        rpc: &RpcEndpoint,
        (node, target): (NodeId, Target),
        kind: u8,
        call: &C,
    ) -> Result<Result<C::Reply, Failure>, RpcError> {
        let request = codec::encode_request(kind, target, call.encode());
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
        (node, target): (NodeId, Target),
        call: &C,
    ) -> Result<C::Reply, Failure> {
        let leaders = &cluster.leaders;
        let mut result = self.send(&cluster.rpc, (node, target), CALL, call).await;
        if let Err(RpcError::NotSent(_)) = result
            && let Some(outcome) = self.ask_through_others(cluster, (node, target), call).await
        {
            result = outcome;
        }
        let outcome = result.map_err(|error| {
            leaders.invalidate(target.id, node);
            no_response(node, error)
        })?;
        match &outcome {
            Err(Failure::NotLeader { leader }) => leaders.redirect(target.id, node, *leader),
            Ok(_) | Err(_) => leaders.record(target.id, node),
        }
        outcome
    }

    /// Sends the call through the other replicas in turn, because each has links of its own. Returns `None` if none of
    /// them reaches the leader.
    async fn ask_through_others<C: Call>(
        &self,
        cluster: &Cluster,
        (leader, target): (NodeId, Target),
        call: &C,
    ) -> Option<Result<Result<C::Reply, Failure>, RpcError>> {
        let rpc = &cluster.rpc;
        for other in cluster.leaders.other_replicas(target.id, leader) {
            match self.send(rpc, (other, target), CALL_TO_PASS_ON, call).await {
                Err(RpcError::NotSent(_))
                | Ok(Err(Failure::NotLeader { .. } | Failure::Unavailable(_))) => {}
                result => return Some(result),
            }
        }
        None
    }
}
