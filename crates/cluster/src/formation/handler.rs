//! Handles the calls of other nodes while the cluster is formed, and later when nodes want to join.

use std::collections::BTreeMap;
use std::sync::{OnceLock, Weak};

use longhaul_peer::ClusterId;
use longhaul_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{
    Admitted, ClusterMembership, DamageReport, Description, FormationError, Invitation, Peer,
    RebuildCheck, decide::id_of, record::Record,
};
use crate::catalog::{Command, Join, Reply};
use crate::durable_file::DurableFile;
use crate::meta::{Meta, WeakMeta};

/// Returns the addresses of the members that are known here; `None` until the cluster has been founded.
fn addresses_of(meta: &Meta) -> Option<BTreeMap<NodeId, Box<str>>> {
    let catalog = meta.catalog().borrow().clone()?;
    let members = catalog.members.present();
    let members = members.map(|(node, it)| (node, it.described.addresses.peers.clone()));
    Some(members.collect())
}

/// The reason why a node is not admitted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The node may try again later.
    #[error("{0}")]
    Later(String),
    /// The node has to change something first.
    #[error("{0}")]
    Rejected(String),
}

/// Handles the formation calls of other nodes.
pub struct FormationHandler {
    me: Join,
    names: Vec<Box<str>>,
    file: DurableFile,
    record: watch::Sender<Option<Record>>,
    /// Held while the membership of this node is decided.
    deciding: Mutex<()>,
    addresses_seen: watch::Sender<BTreeMap<NodeId, Box<str>>>,
    /// The addresses at which nodes have responded since this node started.
    found: watch::Sender<BTreeMap<NodeId, Box<str>>>,
    /// Weak, because the meta group has the links, and these have this handler.
    meta: OnceLock<WeakMeta>,
    /// Weak for the same reason.
    rebuilds: OnceLock<Weak<dyn RebuildCheck>>,
}

impl FormationHandler {
    pub(super) fn new(
        me: Join,
        names: Vec<Box<str>>,
        file: DurableFile,
        record: Option<Record>,
    ) -> Self {
        let nodes = record.as_ref().map(|record| record.nodes.clone());
        Self {
            me,
            names,
            file,
            addresses_seen: watch::Sender::new(nodes.unwrap_or_default()),
            found: watch::Sender::default(),
            record: watch::Sender::new(record),
            deciding: Mutex::default(),
            meta: OnceLock::new(),
            rebuilds: OnceLock::new(),
        }
    }

    pub(super) fn me(&self) -> &Join {
        &self.me
    }

    pub(super) fn record(&self) -> watch::Receiver<Option<Record>> {
        self.record.subscribe()
    }

    pub(super) fn addresses_seen(&self) -> watch::Receiver<BTreeMap<NodeId, Box<str>>> {
        self.addresses_seen.subscribe()
    }

    pub(super) fn found(&self) -> watch::Receiver<BTreeMap<NodeId, Box<str>>> {
        self.found.subscribe()
    }

    pub(super) fn found_at(&self, node: NodeId, address: Box<str>) {
        for known in [&self.addresses_seen, &self.found] {
            known.send_if_modified(|nodes| {
                let before = nodes.insert(node, address.clone());
                before.as_ref() != Some(&address)
            });
        }
    }

    pub(super) fn admit_by(&self, meta: &Meta) {
        // Only the first call counts. Later ones bring the same node's [`Meta`].
        drop(self.meta.set(meta.downgrade()));
    }

    pub(super) fn confirm_rebuilds_by(&self, check: Weak<dyn RebuildCheck>) {
        self.rebuilds.get_or_init(|| check);
    }

    /// Returns whether the cluster exists, with or without some of its first nodes.
    pub(super) fn is_founded(&self) -> bool {
        let meta = self.meta.get().and_then(WeakMeta::upgrade);
        meta.is_some_and(|meta| meta.catalog().borrow().is_some())
    }

    /// Makes this node a member as the record says, unless it is a member already. Returns its identity.
    pub(super) fn adopt(&self, record: Record) -> Result<ClusterMembership, FormationError> {
        let _deciding = self.deciding.lock();
        if let Some(before) = &*self.record.borrow() {
            return Ok(before.membership);
        }
        self.file.replace(&record.encode())?;
        let membership = record.membership;
        self.addresses_seen
            .send_modify(|nodes| nodes.extend(record.nodes.clone()));
        self.record.send_replace(Some(record));
        Ok(membership)
    }

    /// Returns this node's description.
    pub fn describe(&self) -> Description {
        let record = self.record.borrow();
        Description {
            node: self.me.clone(),
            peers: self.names.clone(),
            membership: record.as_ref().map(|record| record.membership),
        }
    }

    /// Accepts an invitation.
    ///
    /// # Errors
    /// [`Denied`].
    pub fn accept_invitation(&self, invitation: Invitation) -> Result<(), Denied> {
        let Invitation { first, node } = invitation;
        let meant = id_of(self.me.directory, &first.nodes);
        if meant != Some(node) {
            let reason =
                format!("the invitation is for node {node}, which has another data directory");
            return Err(Denied::Rejected(reason));
        }
        let membership = ClusterMembership {
            cluster_id: first.spec.cluster_id,
            node,
        };
        let became = self.adopt(Record::first(membership, first));
        match became.map_err(|error| Denied::Later(error.to_string()))? {
            became if became == membership => Ok(()),
            became => Err(Denied::Rejected(format!(
                "this node is already node {} of cluster {}",
                became.node,
                ClusterId(became.cluster_id)
            ))),
        }
    }

    /// Confirms that the cluster can rebuild the replicas of a damaged member. Returns the other members.
    ///
    /// # Errors
    /// [`Denied`].
    pub async fn confirm_rebuild(&self, report: DamageReport) -> Result<Vec<Peer>, Denied> {
        let ours = self.describe().membership.map(|it| it.cluster_id);
        if ours != Some(report.cluster_id) {
            let cluster = ClusterId(report.cluster_id);
            return Err(Denied::Rejected(format!(
                "it is not a member of cluster {cluster}"
            )));
        }
        let check = self.rebuilds.get().and_then(Weak::upgrade);
        let check = check.ok_or_else(|| Denied::Later("it is starting or stopping".to_owned()))?;
        check.confirm(report).await.map_err(Denied::Later)
    }

    /// Makes another node a member.
    ///
    /// # Errors
    /// [`Denied`].
    pub async fn admit(&self, join: Join) -> Result<Admitted, Denied> {
        let record = self.record.borrow().clone();
        let Some(record) = record else {
            let reason = "this node belongs to no cluster yet";
            return Err(Denied::Later(reason.to_owned()));
        };
        let cluster_id = record.membership.cluster_id;
        if let Some(first) = record.first
            && let Some(node) = id_of(join.directory, &first.nodes)
        {
            // The ids of the first nodes are fixed before the meta group has a leader.
            let membership = ClusterMembership { cluster_id, node };
            let record = Record::first(membership, first);
            return Ok(Admitted {
                membership,
                first: record.first,
                nodes: record.nodes,
            });
        }
        let meta = self.meta.get().and_then(WeakMeta::upgrade);
        let later = |reason: &str| Denied::Later(reason.to_owned());
        let meta = meta.ok_or_else(|| later("this node is starting or stopping"))?;
        let reply = meta.propose(Command::Join(join)).await;
        match reply.map_err(|error| Denied::Later(error.to_string()))? {
            Reply::Joined(node) => Ok(Admitted {
                membership: ClusterMembership { cluster_id, node },
                first: None,
                nodes: addresses_of(&meta).unwrap_or_default(),
            }),
            Reply::Rejected(rejection) => Err(Denied::Rejected(rejection.to_string())),
            Reply::Done | Reply::Hub(_) => Err(later("unexpected reply to a request to join")),
        }
    }
}
