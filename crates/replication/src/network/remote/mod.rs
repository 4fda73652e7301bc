//! Connects replicas on different nodes, over the nodes' links.
//!
//! ```text
//!   RemotePeer ─ append.rs, single requests     serve.rs: passes each request to its replica,
//!       │                                                 returns the responses as they come
//!   rpc_client.rs: one connection for each node              ▲
//!       │  round_robin_queue.rs: groups in rotation          │
//!       └────────── link of class raft ──────────────────────┘
//!   snapshot.rs ─── link of class bulk, one for each snapshot ─── snapshot.rs
//! ```
//!
//! Failed nodes are detected once for all groups: `failure_detector.rs` tracks which nodes are heard from.
//! `heartbeats.rs` tells other nodes that this one is alive, and has groups elect another leader when theirs is silent.
//!
//! The node that sends requests opens the link, and all its groups share it. Two nodes that lead groups of each other
//! therefore have two links, one in each direction. Requests of one group reach its replica in the order in which they
//! were sent. The requests that wait are limited for each group, so a caller that exceeds the limit waits for its own
//! group only.

mod append;
mod failure_detector;
mod heartbeats;
mod rate;
mod round_robin_queue;
mod rpc_client;
mod serve;
mod snapshot;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    num::NonZeroU64,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use longhaul_peer::{Class, Incoming, Link, Links};
use longhaul_proto::raft::v1 as proto;
use longhaul_wal::GroupId;
use openraft::raft::{
    SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use parking_lot::Mutex;
use tokio::{
    task::{AbortHandle, JoinSet},
    time::Instant,
};

pub use self::snapshot::Offer;
use self::{
    failure_detector::FailureDetector,
    rate::Rate,
    rpc_client::{PeerConnection, Window},
};
use super::{
    Attached, Attachment, Peer, Responses,
    peer::{Requests, ResponseFuture, StateSnapshot},
    unreachable,
};
use crate::{
    codec::wire::{self, answer, request},
    config::BlockingThread,
    divergence::Check,
    types::{LogId, NodeId, TypeConfig, Vote},
};

/// Determines when a node has its heartbeat ticks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeartbeatClock {
    /// At a constant interval from its start on.
    Own,
    /// When the machine's clock shows a multiple of the interval, so that all nodes have their ticks at the same time.
    /// Clocks that do not agree only cause ticks at different times.
    System,
}

/// Timing and sizes of the communication with other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteConfig {
    /// Interval of the heartbeat ticks, at each of which this node tells the others that it is alive. A leader whose
    /// node is silent for five intervals is replaced. 200 ms by default.
    pub beat: Duration,
    /// The clock that the ticks follow.
    pub beat_clock: HeartbeatClock,
    /// How long a replica may take to make entries durable before the leader sends them again. 5 s by default.
    pub append_timeout: Duration,
    /// Maximum size of the entries in one message, unless a single entry is larger. 1 MiB by default.
    pub message_bytes: usize,
    /// Maximum size of one group's entries that a node has not acknowledged. The group waits when it is reached. 4 MiB
    /// by default.
    pub window_bytes: usize,
    /// Maximum number of one group's requests with entries that are pending on a node. The group waits when it is
    /// reached. 64 by default.
    pub window_requests: usize,
    /// Size of one node's requests in progress at which no more are read from that node. 64 MiB by default.
    pub received_bytes_max: usize,
    /// Maximum rate at which snapshots are sent, to all receivers together. `None` means no limit. 64 MiB/s by default.
    pub snapshot_bytes_per_second: Option<NonZeroU64>,
    /// Silence after which the receiver gives up a snapshot. 30 s by default.
    pub snapshot_stall_timeout: Duration,
    /// Maximum number of snapshots that are received at the same time. Others are rejected, and their senders retry. 2
    /// by default.
    pub snapshots_max: usize,
    /// The thread on which chunks of snapshots are read and written.
    pub snapshot_thread: BlockingThread,
}

impl Default for RemoteConfig {
    fn default() -> Self {
        Self {
            beat: Duration::from_millis(200),
            beat_clock: HeartbeatClock::Own,
            append_timeout: Duration::from_secs(5),
            message_bytes: 1 << 20,
            window_bytes: 4 << 20,
            window_requests: 64,
            received_bytes_max: 64 << 20,
            snapshot_bytes_per_second: NonZeroU64::new(64 << 20),
            snapshot_stall_timeout: Duration::from_secs(30),
            snapshots_max: 2,
            snapshot_thread: BlockingThread::Pool,
        }
    }
}

/// Connects the replicas of one node to their peers. Runs heartbeats and elections for them, and watches for stalled
/// logs.
#[derive(Clone)]
pub struct Network(Arc<Shared>);

/// The state that the tasks of the network share.
struct Shared {
    node: NodeId,
    links: Arc<dyn Links>,
    config: RemoteConfig,
    replicas: Arc<Replicas>,
    failure_detector: Arc<FailureDetector>,
    /// Silent leaders about which other nodes are being asked.
    doubted: Mutex<BTreeSet<NodeId>>,
    /// See [`Network::probe_awaited`].
    awaited: OnceLock<Box<dyn Fn() -> BTreeSet<NodeId> + Send + Sync>>,
    rate: Arc<Rate>,
    dialogues: Mutex<BTreeMap<NodeId, Arc<PeerConnection>>>,
    jobs: Mutex<JoinSet<()>>,
}

/// The replicas of this node that other nodes can reach.
#[derive(Default)]
struct Replicas(Mutex<Registry>);

#[derive(Default)]
struct Registry {
    attached: BTreeMap<GroupId, (u64, Attached)>,
    /// Number of the next attachment. It distinguishes a replica from the one that replaces it.
    tickets: u64,
}

impl Network {
    /// Returns the network for the replicas of one node, over that node's links. Must be called within a tokio runtime.
    /// The tasks that it starts there end when the network and everything that uses it have been dropped.
    #[must_use]
    pub fn remote(node: NodeId, links: Arc<dyn Links>, config: RemoteConfig) -> Self {
        let shared = Arc::new(Shared {
            node,
            rate: Arc::new(Rate::new(config.snapshot_bytes_per_second)),
            links,
            config,
            replicas: Arc::default(),
            failure_detector: Arc::default(),
            doubted: Mutex::default(),
            awaited: OnceLock::new(),
            dialogues: Mutex::default(),
            jobs: Mutex::default(),
        });
        {
            let mut jobs = shared.jobs.lock();
            let requests = shared.links.accept(Class::Raft);
            let here = Here {
                node,
                replicas: shared.replicas.clone(),
                failure_detector: shared.failure_detector.clone(),
            };
            jobs.spawn(serve_requests(here, shared.config.clone(), requests));
            let config = &shared.config;
            let beats = heartbeats::keep(Arc::downgrade(&shared), config.beat, config.beat_clock);
            jobs.spawn(beats);
            let snapshots = shared.links.accept(Class::Bulk);
            jobs.spawn(take_snapshots(
                shared.replicas.clone(),
                shared.config.clone(),
                shared.rate.clone(),
                node,
                snapshots,
            ));
        }
        Self(shared)
    }

    /// Probes the nodes that `awaited` returns while they are silent. Only neighbours in a group ping each other, so a call to
    /// another node that has failed would otherwise wait for its timeout.
    pub fn probe_awaited(&self, awaited: impl Fn() -> BTreeSet<NodeId> + Send + Sync + 'static) {
        self.0.awaited.get_or_init(|| Box::new(awaited));
    }
}

/// The parts of this node that serve requests of other nodes.
#[derive(Clone)]
struct Here {
    node: NodeId,
    replicas: Arc<Replicas>,
    failure_detector: Arc<FailureDetector>,
}

/// Serves the requests of each node on its newest link.
async fn serve_requests(here: Here, config: RemoteConfig, mut links: Incoming) {
    let mut newest: BTreeMap<NodeId, AbortHandle> = BTreeMap::new();
    let mut serving = JoinSet::new();
    loop {
        tokio::select! {
            link = links.recv() => match link {
                Some(link) => {
                    let peer = link.peer;
                    if here.failure_detector.of(peer).observe_incarnation(link.incarnation) {
                        here.replicas.elect_successor(peer);
                    }
                    let served = serve::serve(here.clone(), config.clone(), link);
                    if let Some(older) = newest.insert(peer, serving.spawn(served)) {
                        older.abort();
                    }
                }
                // Another network accepts this node's links now.
                None => return,
            },
            Some(_) = serving.join_next() => {}
        }
    }
}

async fn take_snapshots(
    replicas: Arc<Replicas>,
    config: RemoteConfig,
    rate: Arc<Rate>,
    node: NodeId,
    mut links: Incoming,
) {
    let mut taking = JoinSet::new();
    loop {
        tokio::select! {
            link = links.recv() => match link {
                Some(link) => {
                    let busy = taking.len() >= config.snapshots_max;
                    taking.spawn(take_snapshot(replicas.clone(), config.clone(), rate.clone(), node, link, busy));
                }
                None => return,
            },
            Some(_) = taking.join_next() => {}
        }
    }
}

async fn take_snapshot(
    replicas: Arc<Replicas>,
    config: RemoteConfig,
    rate: Arc<Rate>,
    node: NodeId,
    link: Link,
    busy: bool,
) {
    let peer = link.peer;
    let taken = if busy {
        snapshot::reject(link, &config, "other snapshots are arriving").await
    } else {
        snapshot::take(&replicas, &config, &rate, node, link).await
    };
    if let Err(reason) = taken {
        tracing::info!(%peer, reason, "a snapshot was not installed; its sender retries");
    }
}

impl Network {
    /// Makes a replica reachable for its peers until the returned attachment is dropped. Replaces an earlier replica of
    /// the group.
    pub(crate) fn attach(&self, group: GroupId, node: NodeId, replica: Attached) -> Attachment {
        assert_eq!(
            node, self.0.node,
            "a network serves the replicas of one node"
        );
        let replicas = self.0.replicas.clone();
        let ticket = replicas.attach(group, replica);
        Box::new(Registration {
            replicas: Arc::downgrade(&replicas),
            group,
            ticket,
        })
    }

    /// Returns a connection from one replica of a group to another. Does no I/O yet.
    pub(crate) fn connect(&self, group: GroupId, from: NodeId, to: NodeId) -> Box<dyn Peer> {
        assert_eq!(
            from, self.0.node,
            "a network serves the replicas of one node"
        );
        Box::new(RemotePeer {
            dialogue: self.0.dialogue(to),
            shared: self.0.clone(),
            group,
            to,
        })
    }
}

impl Replicas {
    fn attach(&self, group: GroupId, replica: Attached) -> u64 {
        let mut plugs = self.0.lock();
        let ticket = plugs.tickets;
        plugs.tickets += 1;
        plugs.attached.insert(group, (ticket, replica));
        ticket
    }

    fn detach(&self, group: GroupId, ticket: u64) {
        let mut plugs = self.0.lock();
        if plugs
            .attached
            .get(&group)
            .is_some_and(|(newest, _)| *newest == ticket)
        {
            plugs.attached.remove(&group);
        }
    }

    /// Has every group that the ended node has led elect another leader.
    fn elect_successor(&self, ended: NodeId) {
        for (group, replica) in self.all() {
            tokio::spawn(replica.elect_successor(group, ended));
        }
    }

    /// Returns whether the node's log has stalled.
    fn is_stalled(&self) -> bool {
        let plugs = self.0.lock();
        plugs
            .attached
            .values()
            .next()
            .is_some_and(|(_, it)| it.guard.is_stalled())
    }

    fn all(&self) -> Vec<(GroupId, Attached)> {
        let plugs = self.0.lock();
        let attached = plugs.attached.iter();
        attached
            .map(|(group, (_, replica))| (*group, replica.clone()))
            .collect()
    }

    /// Returns this node's replica of a group.
    ///
    /// # Errors
    /// This node has no replica of the group.
    fn find(&self, group: GroupId, node: NodeId) -> Result<Attached, String> {
        let plugs = self.0.lock();
        let found = plugs.attached.get(&group);
        found
            .map(|(_, replica)| replica.clone())
            .ok_or_else(|| format!("node {node} does not run group {group}"))
    }
}

/// Removes a replica from the network when it is dropped. The reference is weak, because a replica holds both this and
/// the network.
struct Registration {
    replicas: Weak<Replicas>,
    group: GroupId,
    ticket: u64,
}

impl Drop for Registration {
    fn drop(&mut self) {
        if let Some(replicas) = self.replicas.upgrade() {
            replicas.detach(self.group, self.ticket);
        }
    }
}

impl Shared {
    /// Returns the connection to a node, and creates it with the first call.
    fn dialogue(&self, to: NodeId) -> Arc<PeerConnection> {
        let mut dialogues = self.dialogues.lock();
        let dialogue = dialogues.entry(to).or_insert_with(|| {
            let dialogue = Arc::new(PeerConnection::new(&self.config));
            let links = self.links.clone();
            let replicas = self.replicas.clone();
            let ended = move || replicas.elect_successor(to);
            let liveness = self.failure_detector.of(to);
            let kept = rpc_client::keep(dialogue.clone(), links, to, liveness, ended);
            self.jobs.lock().spawn(kept);
            dialogue
        });
        dialogue.clone()
    }
}

/// The connection of one group to its replica on another node.
struct RemotePeer {
    shared: Arc<Shared>,
    dialogue: Arc<PeerConnection>,
    group: GroupId,
    to: NodeId,
}

impl RemotePeer {
    /// Sends a request and waits for its response.
    async fn call(&self, body: request::Body, timeout: Duration) -> Result<answer::Body, String> {
        let deadline = Instant::now() + timeout;
        let late = || format!("node {} has not answered in time", self.to);
        let session = self.dialogue.session(deadline).await?;
        let call = async {
            let reply = session.send(self.group, Window::Control, body).await?;
            reply.await
        };
        let response = tokio::time::timeout_at(deadline, call).await;
        response
            .map_err(|_| late())?
            .map_err(|lost| lost.to_string())
    }

    fn ask_for_vote(
        &self,
        body: request::Body,
        timeout: Duration,
    ) -> ResponseFuture<'_, VoteResponse<TypeConfig>> {
        Box::pin(async move {
            match self.call(body, timeout).await.map_err(unreachable)? {
                answer::Body::Vote(response) | answer::Body::PreVote(response) => {
                    wire::vote_response(&response).map_err(unreachable)
                }
                other => Err(unexpected(&other)),
            }
        })
    }
}

/// Returns the error for a response that does not fit the request.
fn unexpected(response: &answer::Body) -> openraft::errors::RPCError<TypeConfig> {
    match response {
        answer::Body::Unanswered(reason) => unreachable(reason),
        _ => unreachable("the answer does not fit the request"),
    }
}

impl Peer for RemotePeer {
    fn append(
        &mut self,
        requests: Requests,
        timeout: Duration,
    ) -> ResponseFuture<'_, Responses<'_>> {
        Box::pin(async move {
            let deadline = Instant::now() + timeout;
            let session = self.dialogue.session(deadline).await.map_err(unreachable)?;
            let limits = append::Limits {
                message_bytes: self.shared.config.message_bytes,
                heartbeat: timeout,
                entries: self.shared.config.append_timeout.max(timeout),
            };
            Ok(append::pipeline(session, self.group, requests, limits))
        })
    }

    fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        timeout: Duration,
    ) -> ResponseFuture<'_, VoteResponse<TypeConfig>> {
        let message: proto::VoteCall = wire::vote_message_of(&request);
        self.ask_for_vote(request::Body::Vote(message), timeout)
    }

    fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        timeout: Duration,
    ) -> ResponseFuture<'_, VoteResponse<TypeConfig>> {
        let message = wire::vote_message_of(&request);
        self.ask_for_vote(request::Body::PreVote(message), timeout)
    }

    fn snapshot(
        &mut self,
        vote: Vote,
        snapshot: StateSnapshot,
        timeout: Duration,
    ) -> ResponseFuture<'_, SnapshotResponse<TypeConfig>> {
        Box::pin(async move {
            let sending = snapshot::Sending {
                rate: &self.shared.rate,
                thread: self.shared.config.snapshot_thread,
                group: self.group,
                to: self.to,
                timeout,
            };
            let sent = sending.send(&*self.shared.links, vote, snapshot).await;
            let stands = sent.map_err(unreachable)?;
            Ok(SnapshotResponse::new(stands))
        })
    }

    fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        timeout: Duration,
    ) -> ResponseFuture<'_, TransferLeaderResponse<TypeConfig>> {
        Box::pin(async move {
            let body = wire::transfer_message(&request);
            match self.call(body, timeout).await.map_err(unreachable)? {
                answer::Body::TransferLeader(response) => {
                    wire::transfer_response(&request, &response).map_err(unreachable)
                }
                other => Err(unexpected(&other)),
            }
        })
    }

    fn check(&mut self, through: u64, timeout: Duration) -> ResponseFuture<'_, Check> {
        Box::pin(async move {
            let body = request::Body::Check(through);
            match self.call(body, timeout).await.map_err(unreachable)? {
                answer::Body::Check(check) => Ok(wire::check(check)),
                other => Err(unexpected(&other)),
            }
        })
    }

    fn report_rollback(
        &mut self,
        leader: Vote,
        had: LogId,
        timeout: Duration,
    ) -> ResponseFuture<'_, Infallible> {
        Box::pin(async move {
            let response = self.call(wire::loss_message(&leader, &had), timeout).await;
            Err(unexpected(&response.map_err(unreachable)?))
        })
    }
}
