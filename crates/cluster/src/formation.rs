//! How nodes without an identity form a cluster or join one, see `docs/internals/cluster.md`.
//!
//! ```text
//!   settle ─► describe all peers ─► decide.rs ─┬─► join, if a peer belongs to a cluster
//!              (transport.rs)                  ├─► found, if this node is the first on the list: record.rs, invite
//!                                              └─► wait, and report which peers are missing
//!   service.rs: calls of other nodes ─► handler.rs: describe, be invited, admit
//! ```
//!
//! A node writes its membership to disk before it tells other nodes, so it continues from there after a restart. Only
//! the first node on the list of first nodes founds a cluster, and only after all nodes on the list have responded and
//! none of them belongs to a cluster. So there is never a second cluster.

mod decide;
mod handler;
mod record;
mod rejoin;
mod service;
mod transport;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use longhaul_peer::ClusterId;
use longhaul_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time;
use tonic::service::Routes;

use self::{
    decide::{FormationStep, Seen, decide},
    record::Record,
};
pub use self::{
    handler::{Denied, FormationHandler},
    rejoin::{DamageReport, RebuildCheck, recorded_members},
    transport::{CallFailure, FormationTransport, GrpcFormationTransport},
};
use crate::catalog::{ClusterSpec, Join};
use crate::codec::DecodeFault;
use crate::durable_file::{DurableFile, FileError};
use crate::meta::{FirstNodes, Meta};

/// Time between two rounds of calls to the peers.
const INTERVAL: Duration = Duration::from_millis(500);

/// Timeout of the calls that describe and invite a node.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Timeout of a call to join, which needs a commit of the meta group.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest wait before an unreachable peer is called again.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// One of the first nodes of a cluster, as configured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its name.
    pub name: Box<str>,
    /// Its address, `host:port`.
    pub address: Box<str>,
}

/// The identity of a node in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterMembership {
    /// The cluster's id.
    pub cluster_id: [u8; 16],
    /// The node's id in the cluster.
    pub node: NodeId,
}

/// When this node may found a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Begin {
    /// When all peers have responded and none of them belongs to a cluster.
    WithPeers,
    /// At once, without calling the peers. Only an operator chooses this.
    Alone,
    /// Never, because the node has set its damaged data aside. It joins the cluster with this id, and no other.
    Rejoin([u8; 16]),
}

/// The response of a node that is asked to describe itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// The node's description.
    pub node: Join,
    /// The names of the first nodes, as configured on this node.
    pub peers: Vec<Box<str>>,
    /// Its identity, if it belongs to a cluster.
    pub membership: Option<ClusterMembership>,
}

/// A call by which the founder of a cluster makes another first node a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invitation {
    /// The settings and the first nodes of the cluster.
    pub first: FirstNodes,
    /// The id of the invited node.
    pub node: NodeId,
}

/// The response to a node that has joined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admitted {
    /// The identity of the node.
    pub membership: ClusterMembership,
    /// The settings and the first nodes of the cluster, if the node is one of them.
    pub first: Option<FirstNodes>,
    /// The addresses of the members.
    pub nodes: BTreeMap<NodeId, Box<str>>,
}

/// The parameters of [`Formation::new`].
pub struct FormationSetup {
    /// This node's description for other nodes.
    pub me: Join,
    /// The first nodes, usually with this one among them. Empty for a cluster that begins with this node.
    pub peers: Vec<Peer>,
    /// The identity in the data directory, if it has one.
    pub known: Option<ClusterMembership>,
    /// When this node may found a cluster.
    pub begin: Begin,
    /// The settings of the cluster that this node may found.
    pub spec: ClusterSpec,
    /// The formation record, a file in the data directory.
    pub record: DurableFile,
    /// Makes the calls to other nodes.
    pub transport: Arc<dyn FormationTransport>,
}

/// The result of [`Formation::settle`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settled {
    /// The cluster's id.
    pub cluster_id: [u8; 16],
    /// The node's id in the cluster.
    pub node_id: NodeId,
    /// The settings and the first nodes of the cluster, if this node is one of them.
    pub first: Option<FirstNodes>,
}

/// How far a node has come in finding its cluster, for log lines and status pages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FormationStatus {
    /// It calls its peers.
    Asking,
    /// It cannot continue yet, for these reasons.
    Waiting(Vec<String>),
    /// It belongs to a cluster.
    Settled(ClusterMembership),
}

impl fmt::Display for FormationStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Asking => f.write_str("asking the other nodes whether they belong to a cluster"),
            Self::Waiting(reasons) => write!(f, "waiting: {}", reasons.join("; ")),
            Self::Settled(ClusterMembership { cluster_id, node }) => {
                write!(f, "node {node} of cluster {}", ClusterId(*cluster_id))
            }
        }
    }
}

/// An error that lasts until an operator changes something.
#[derive(Debug, thiserror::Error)]
pub enum FormationError {
    /// The formation record cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The formation record is damaged, or written by a newer release.
    #[error(transparent)]
    Record(#[from] DecodeFault),
    /// The data directory's identity differs from its formation record.
    #[error(
        "the identity of this data directory names cluster {}, but its formation record names cluster {}",
        ClusterId(*.known),
        ClusterId(*.recorded)
    )]
    OtherRecord {
        /// The cluster id in the identity.
        known: [u8; 16],
        /// The cluster id in the formation record.
        recorded: [u8; 16],
    },
    /// The nodes are configured with different lists of first nodes.
    #[error(
        "all nodes need the same list of first nodes: this node has {ours}, {peer} has {theirs}"
    )]
    ListsDiffer {
        /// The other node.
        peer: Box<str>,
        /// This node's list.
        ours: String,
        /// The other's.
        theirs: String,
    },
    /// The peers belong to different clusters.
    #[error(
        "{peers:?} belong to different clusters, {} and {}",
        ClusterId(.clusters[0]),
        ClusterId(.clusters[1])
    )]
    TwoClusters {
        /// Two peers.
        peers: [Box<str>; 2],
        /// Their clusters.
        clusters: [[u8; 16]; 2],
    },
    /// Two nodes report the same data directory.
    #[error("{0} and {1} have the same data directory, or copies of one; empty one of them")]
    SameDirectory(Box<str>, Box<str>),
}

/// Forms a node's cluster, and admits other nodes later. Clones share their state. All work stops with the last clone.
#[derive(Clone)]
pub struct Formation(Arc<Forming>);

struct Forming {
    handler: Arc<FormationHandler>,
    peers: Vec<Peer>,
    begin: Begin,
    spec: ClusterSpec,
    transport: Arc<dyn FormationTransport>,
    known: bool,
    status: watch::Sender<FormationStatus>,
    jobs: Mutex<JoinSet<()>>,
}

impl Formation {
    /// Reads the formation record. Makes no calls yet.
    ///
    /// # Errors
    /// [`FormationError::File`], [`FormationError::Record`] and [`FormationError::OtherRecord`].
    pub fn new(setup: FormationSetup) -> Result<Self, FormationError> {
        let file = setup.record;
        let mut stored = Record::read(&file)?;
        if let Some(known) = setup.known {
            let recorded = stored.take().unwrap_or_else(|| Record::of(known));
            if recorded.membership != known {
                return Err(FormationError::OtherRecord {
                    known: known.cluster_id,
                    recorded: recorded.membership.cluster_id,
                });
            }
            stored = Some(recorded);
        }
        let names = setup.peers.iter().map(|peer| peer.name.clone()).collect();
        Ok(Self(Arc::new(Forming {
            known: stored.is_some(),
            handler: Arc::new(FormationHandler::new(setup.me, names, file, stored)),
            peers: setup.peers,
            begin: setup.begin,
            spec: setup.spec,
            transport: setup.transport,
            status: watch::Sender::new(FormationStatus::Asking),
            jobs: Mutex::default(),
        })))
    }

    /// Waits until this node belongs to a cluster, for as long as that takes. Returns at once if it belongs to one
    /// already, or if there are no other nodes. [`Formation::routes`] must be served meanwhile, and for as long as the
    /// node runs. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// [`FormationError`], if an operator has to change something first.
    pub async fn settle(&self) -> Result<Settled, FormationError> {
        let mut stored = self.0.handler.record();
        let record = loop {
            if let Some(record) = stored.borrow_and_update().clone() {
                break record;
            }
            let round = async {
                if !self.0.round().await? {
                    time::sleep(INTERVAL).await;
                }
                Ok::<_, FormationError>(())
            };
            tokio::select! {
                // An invitation may have arrived.
                changed = stored.changed() => changed.expect("the handler keeps the sender"),
                round = round => round?,
            }
        };
        self.0
            .set_status(FormationStatus::Settled(record.membership));
        self.begin_jobs(&record);
        Ok(Settled {
            cluster_id: record.membership.cluster_id,
            node_id: record.membership.node,
            first: record.first,
        })
    }

    /// Returns the service that other nodes call, for this node's port for other nodes.
    #[must_use]
    pub fn routes(&self) -> Routes {
        service::routes(self.0.handler.clone())
    }

    /// Returns the handler behind [`Formation::routes`], for a network without gRPC.
    #[must_use]
    pub fn handler(&self) -> Arc<FormationHandler> {
        self.0.handler.clone()
    }

    /// Returns the status of the formation, and every change of it.
    #[must_use]
    pub fn status(&self) -> watch::Receiver<FormationStatus> {
        self.0.status.subscribe()
    }

    /// Returns the addresses at which other members were seen, and every change of them. They serve a node that has no
    /// catalog yet, or an old one.
    #[must_use]
    pub fn addresses_seen(&self) -> watch::Receiver<BTreeMap<NodeId, Box<str>>> {
        self.0.handler.addresses_seen()
    }

    /// Returns the peers that have responded since this node started, with their addresses. They may have moved while
    /// this node was down.
    #[must_use]
    pub fn found(&self) -> watch::Receiver<BTreeMap<NodeId, Box<str>>> {
        self.0.handler.found()
    }

    /// Admits nodes that want to join from now on.
    pub fn admit_by(&self, meta: &Meta) {
        self.0.handler.admit_by(meta);
    }

    /// Responds to the reports of damaged nodes with `check`, for as long as that exists.
    pub fn confirm_rebuilds_by(&self, check: Weak<dyn RebuildCheck>) {
        self.0.handler.confirm_rebuilds_by(check);
    }

    /// Starts the background jobs. The founder invites the other first nodes. A node that was a member before looks up
    /// the current addresses of its peers.
    fn begin_jobs(&self, record: &Record) {
        let mut jobs = self.0.jobs.lock();
        if !jobs.is_empty() {
            return;
        }
        if let Some(first) = record
            .first
            .as_ref()
            .filter(|_| record.membership.node.0 == 1)
        {
            for (node, join) in first.ids().zip(&first.nodes).skip(1) {
                let peer = self.0.peers.iter().find(|peer| peer.name == join.name);
                let address = peer.map_or(&join.addresses.peers, |peer| &peer.address);
                let invitation = Invitation {
                    first: first.clone(),
                    node,
                };
                let (transport, handler) = (self.0.transport.clone(), self.0.handler.clone());
                jobs.spawn(invite(transport, handler, address.clone(), invitation));
            }
        }
        if self.0.known {
            for peer in self.0.others() {
                let (transport, handler) = (self.0.transport.clone(), self.0.handler.clone());
                jobs.spawn(look_for(
                    transport,
                    handler,
                    peer.clone(),
                    record.membership,
                ));
            }
        }
    }
}

impl Forming {
    /// Returns the peers except this node.
    fn others(&self) -> impl Iterator<Item = &Peer> {
        let me = &self.handler.me().name;
        self.peers.iter().filter(move |peer| peer.name != *me)
    }

    /// Calls all peers once. Returns whether this node belongs to a cluster afterwards.
    async fn round(&self) -> Result<bool, FormationError> {
        let me = self.handler.me();
        let is_alone = self.others().next().is_none();
        if self.begin == Begin::Alone || (self.begin == Begin::WithPeers && is_alone) {
            return self.found(vec![me.clone()]);
        }
        let asked = self.others().map(|peer| async {
            let asked = self.transport.describe(&peer.address);
            let response = match time::timeout(DESCRIBE_TIMEOUT, asked).await {
                Ok(response) => response.map_err(|failure| failure.to_string()),
                Err(_) => Err("no response in time".to_owned()),
            };
            Seen { peer, response }
        });
        let seen = join_all(asked).await;
        let names: Vec<_> = self.peers.iter().map(|peer| peer.name.clone()).collect();
        let step = match self.begin {
            Begin::Rejoin(cluster_id) => rejoin::decide(cluster_id, &seen),
            Begin::WithPeers | Begin::Alone => decide(me, &names, &seen)?,
        };
        match step {
            FormationStep::Found(nodes) => self.found(nodes),
            FormationStep::Join(members) => self.join(&members).await,
            FormationStep::Wait(reasons) => {
                self.set_status(FormationStatus::Waiting(reasons));
                Ok(false)
            }
        }
    }

    fn found(&self, nodes: Vec<Join>) -> Result<bool, FormationError> {
        let membership = ClusterMembership {
            cluster_id: self.spec.cluster_id,
            node: NodeId(1),
        };
        let first = FirstNodes {
            spec: self.spec.clone(),
            nodes,
        };
        self.handler.adopt(Record::first(membership, first))?;
        tracing::info!(cluster = %ClusterId(membership.cluster_id), "founded a cluster");
        Ok(true)
    }

    /// Asks the members of a cluster to admit this node, one after another.
    async fn join(&self, members: &[&Peer]) -> Result<bool, FormationError> {
        let mut reasons = Vec::new();
        for peer in members {
            let asked = self
                .transport
                .join(&peer.address, self.handler.me().clone());
            let response = time::timeout(JOIN_TIMEOUT, asked).await;
            match response {
                Ok(Ok(admitted)) => {
                    self.handler.adopt(Record::admitted(admitted))?;
                    return Ok(true);
                }
                Ok(Err(failure)) => {
                    reasons.push(format!("{} does not admit this node: {failure}", peer.name))
                }
                Err(_) => reasons.push(format!(
                    "{} did not respond to the request to join in time",
                    peer.name
                )),
            }
        }
        self.set_status(FormationStatus::Waiting(reasons));
        Ok(false)
    }

    fn set_status(&self, status: FormationStatus) {
        self.status.send_if_modified(|current| {
            let modified = *current != status;
            if modified {
                tracing::info!("{status}");
                *current = status;
            }
            modified
        });
    }
}

/// Invites a node until it responds. Stops if the cluster works without that node, because the node then asks to join.
async fn invite(
    transport: Arc<dyn FormationTransport>,
    handler: Arc<FormationHandler>,
    address: Box<str>,
    invitation: Invitation,
) {
    let mut pause = INTERVAL;
    while !handler.is_founded() {
        let node = invitation.node;
        let asked = transport.invite(&address, invitation.clone());
        match time::timeout(DESCRIBE_TIMEOUT, asked).await {
            Ok(Ok(())) => return,
            Ok(Err(CallFailure::Rejected(reason))) => {
                return tracing::warn!(
                    %node,
                    reason,
                    "a node refused the invitation to this cluster; it is not invited again"
                );
            }
            Ok(Err(CallFailure::Unreachable(reason))) => {
                tracing::debug!(%node, reason, "could not invite a node; retrying");
            }
            Err(_) => {
                tracing::debug!(%node, "a node did not respond to an invitation in time; retrying")
            }
        }
        time::sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);
    }
}

/// Calls a peer until it responds as a member of this node's cluster, and records its address.
async fn look_for(
    transport: Arc<dyn FormationTransport>,
    handler: Arc<FormationHandler>,
    peer: Peer,
    ours: ClusterMembership,
) {
    let mut pause = INTERVAL;
    loop {
        let asked = time::timeout(DESCRIBE_TIMEOUT, transport.describe(&peer.address));
        if let Ok(Ok(found)) = asked.await
            && let Some(theirs) = found.membership
            && theirs.cluster_id == ours.cluster_id
        {
            return handler.found_at(theirs.node, found.node.addresses.peers);
        }
        time::sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);
    }
}

/// The future of a call to another node.
type Call<T> = BoxFuture<'static, Result<T, CallFailure>>;

#[cfg(test)]
pub(crate) mod tests;
