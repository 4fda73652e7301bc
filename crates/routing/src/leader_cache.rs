//! The leaders of partitions, as far as this node knows them from its own replicas and from earlier calls.

use std::collections::BTreeMap;
use std::future::pending;
use std::iter::once_with;
use std::sync::Arc;

use longhaul_partition::{Partition, Partitions};
use longhaul_types::{NodeId, PartitionId};
use parking_lot::RwLock;
use tokio::sync::watch;

/// The replicas of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Placement {
    /// The nodes that have replicas. While the leader is unknown, calls begin with the first one.
    pub nodes: Vec<NodeId>,
    /// Whether a majority of them has lost its data, so that the partition can never have a leader again.
    pub lost: bool,
}

/// Looks up the replicas of a partition.
pub type Replicas = Arc<dyn Fn(PartitionId) -> Placement + Send + Sync>;

/// The destination of a call.
pub(crate) enum Route {
    /// The replica on this node, which is the leader.
    Local(Partition),
    /// Another node, which is probably the leader, or may know it.
    Remote(NodeId),
    /// No node can be called now.
    Unknown,
}

/// Remembers the leaders of partitions, and decides which node is called.
pub(crate) struct LeaderCache {
    me: NodeId,
    partitions: Partitions,
    replicas: Replicas,
    hints: RwLock<BTreeMap<PartitionId, Hint>>,
    changed: watch::Sender<()>,
}

/// The result of the last call to a partition.
#[derive(Clone, Copy)]
enum Hint {
    /// Another node has named this leader, or it has accepted a call.
    Leader(NodeId),
    /// This node does not lead, or cannot be reached. The next call begins with the replica after it.
    Rejected(NodeId),
}

impl LeaderCache {
    pub(crate) fn new(me: NodeId, partitions: Partitions, replicas: Replicas) -> Self {
        Self {
            me,
            partitions,
            replicas,
            hints: RwLock::default(),
            changed: watch::Sender::default(),
        }
    }

    /// Returns the destination of an attempt: the leader that the replica here knows, else the remembered one, else a
    /// replica, which is a different one for each `attempt`. The node `avoid` is only used if there is no other one.
    pub(crate) fn route(&self, id: PartitionId, attempt: usize, avoid: Option<NodeId>) -> Route {
        let mut known = None;
        if let Some(partition) = self.partitions.hosted(id) {
            let leadership = *partition.leadership().borrow();
            if leadership.is_leader {
                return Route::Local(partition);
            }
            known = leadership.leader;
            if known == Some(self.me) {
                // This node was elected, and still has to apply the entries of earlier terms. It accepts calls in a
                // moment.
                return Route::Unknown;
            }
        }
        let candidates = [known, self.hint(id)].into_iter().flatten();
        let chosen = candidates
            .chain(once_with(|| self.replicas_from(id, attempt)).flatten())
            .find(|node| *node != self.me && Some(*node) != avoid);
        match chosen.or(avoid) {
            Some(node) => Route::Remote(node),
            None => Route::Unknown,
        }
    }

    fn replicas_from(
        &self,
        id: PartitionId,
        attempt: usize,
    ) -> impl Iterator<Item = NodeId> + use<> {
        let mut replicas = (self.replicas)(id).nodes;
        let count = replicas.len().max(1);
        let rejected = match self.hints.read().get(&id) {
            Some(Hint::Rejected(node)) => replicas.iter().position(|it| it == node),
            Some(Hint::Leader(_)) | None => None,
        };
        replicas.rotate_left(rejected.map_or(attempt, |at| at + 1) % count);
        replicas.into_iter()
    }

    /// Returns the nodes with replicas, except this one and `leader`.
    pub(crate) fn other_replicas(
        &self,
        id: PartitionId,
        leader: NodeId,
    ) -> impl Iterator<Item = NodeId> {
        let replicas = (self.replicas)(id).nodes.into_iter();
        replicas.filter(move |node| *node != self.me && *node != leader)
    }

    /// Returns whether more than half of a partition's replicas are on this node, or on one with a link.
    pub(crate) fn reaches_majority(
        &self,
        id: PartitionId,
        has_link: impl Fn(NodeId) -> bool,
    ) -> bool {
        let nodes = (self.replicas)(id).nodes;
        let reached = nodes.iter().filter(|it| **it == self.me || has_link(**it));
        2 * reached.count() > nodes.len()
    }

    /// Returns whether the partition can never have a leader again.
    pub(crate) fn is_lost(&self, id: PartitionId) -> bool {
        (self.replicas)(id).lost
    }

    /// Returns the leader, if it is known.
    pub(crate) fn leader(&self, id: PartitionId) -> Option<NodeId> {
        let here = self.partitions.hosted(id);
        let here = here.and_then(|partition| partition.leadership().borrow().leader);
        here.or_else(|| self.hint(id))
    }

    fn hint(&self, id: PartitionId) -> Option<NodeId> {
        match self.hints.read().get(&id)? {
            Hint::Leader(node) => Some(*node),
            Hint::Rejected(_) => None,
        }
    }

    /// Remembers the leader that another node has named, or that has accepted a call.
    pub(crate) fn record(&self, id: PartitionId, leader: NodeId) {
        if self.hint(id) != Some(leader) {
            self.hints.write().insert(id, Hint::Leader(leader));
            self.changed.send_replace(());
        }
    }

    /// Forgets that `node` is the leader, because it is not, or cannot be reached.
    pub(crate) fn invalidate(&self, id: PartitionId, node: NodeId) {
        let mut hints = self.hints.write();
        if !matches!(hints.get(&id), Some(Hint::Leader(other)) if *other != node) {
            hints.insert(id, Hint::Rejected(node));
        }
    }

    /// Handles the response of `node` that it does not lead. The leader that it names is ignored if neither has a replica, because
    /// nodes from which the partition has moved away may name each other forever.
    pub(crate) fn redirect(&self, id: PartitionId, node: NodeId, named: Option<NodeId>) {
        self.invalidate(id, node);
        let replicas = (self.replicas)(id).nodes;
        if let Some(named) = named.filter(|it| replicas.contains(it) || replicas.contains(&node)) {
            self.record(id, named);
        }
    }

    /// Waits until the replica here learns of a new leader other than `node`. Never returns if there is no replica.
    pub(crate) async fn wait_for_other_leader(&self, id: PartitionId, node: NodeId) {
        let Some(partition) = self.partitions.hosted(id) else {
            return pending().await;
        };
        let mut leadership = partition.leadership();
        leadership.mark_unchanged();
        while leadership.changed().await.is_ok() {
            let leader = leadership.borrow_and_update().leader;
            if leader.is_some_and(|leader| leader != node) {
                return;
            }
        }
        pending().await
    }

    /// Waits until this node learns of a new leader for any partition, or until the replica here sees a change of
    /// leadership.
    pub(crate) async fn changed(&self, id: PartitionId) {
        let mut learned = self.changed.subscribe();
        let partition = self.partitions.hosted(id);
        let heard = async {
            let heard = match partition.map(|it| it.leadership()) {
                Some(mut leadership) => {
                    leadership.mark_unchanged();
                    leadership.changed().await.is_ok()
                }
                None => false,
            };
            if !heard {
                pending().await
            }
        };
        tokio::select! {
            _ = learned.changed() => {}
            () = heard => {}
        }
    }
}
