//! The replicas of this node whose files are damaged. The store notices damage in every read.
//!
//! | the replica | until it is rebuilt |
//! |---|---|
//! | can still apply its log | It follows and votes. It leads only while no intact replica responds. |
//! | has failed on the damage | It is stopped, and started again after each failed attempt to rebuild it. |

mod rebuilds;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use longhaul_cluster::catalog::Catalog;
use longhaul_http_types::{Phrase, phrase};
use longhaul_proto::admin::v1::{Finding, Severity};
use longhaul_storage::salvage::Lost;
use longhaul_storage::{Damage, Store};
use longhaul_types::PartitionId;
use parking_lot::Mutex;
use tokio::sync::Notify;

pub(crate) use self::rebuilds::Rebuilds;
use crate::findings::{FindingKind, finding};

/// The state of the damaged replicas. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct DamagedReplicas(Arc<Shared>);

#[derive(Default)]
struct Shared {
    failed: Mutex<BTreeSet<PartitionId>>,
    /// Why the last attempt to rebuild a replica has failed.
    obstacles: Mutex<BTreeMap<PartitionId, String>>,
    changed: Notify,
}

impl DamagedReplicas {
    /// Begins to watch a store.
    pub(crate) fn of(store: &dyn Store) -> Self {
        let damaged = Self::default();
        let shared = damaged.0.clone();
        store.on_damage(Box::new(move || shared.changed.notify_one()));
        damaged
    }

    /// Records that a replica cannot continue because of damage, and has to be stopped.
    pub(crate) fn fail(&self, partition: PartitionId, cause: &str) {
        if self.0.failed.lock().insert(partition) {
            tracing::error!(%partition, cause, "stopping a damaged replica; the other replicas of this node continue");
            self.0.changed.notify_one();
        }
    }

    /// Has a replica stopped and started again, because its damage is gone.
    fn restart(&self, partition: PartitionId) {
        tracing::info!(%partition, "restarting a replica that is no longer damaged");
        self.0.failed.lock().insert(partition);
        self.0.changed.notify_one();
    }

    pub(crate) fn has_failed(&self, partition: PartitionId) -> bool {
        self.0.failed.lock().contains(&partition)
    }

    /// Allows a replica that has failed and was stopped to start again.
    pub(crate) fn allow_start(&self, partition: PartitionId) {
        self.0.failed.lock().remove(&partition);
    }

    /// Waits until damage has appeared or gone, or a replica has failed. Only one task may call this.
    pub(crate) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    pub(crate) fn findings(&self, store: &dyn Store) -> Vec<Finding> {
        let (damage, obstacles) = (store.damage(), self.0.obstacles.lock());
        let all = damage.iter();
        all.map(|(id, damage)| describe(*id, damage, obstacles.get(id)))
            .collect()
    }
}

fn describe(partition: PartitionId, damage: &Damage, obstacle: Option<&String>) -> Finding {
    let files = Phrase::names(&damage.files, ", ");
    let what = phrase!(
        "the replica of partition {partition} is damaged{files}: {reason}",
        partition = partition.0,
        files = (!files.is_empty()).then(|| Phrase::from(" in ") + files),
        reason = Phrase::quote(&damage.reason),
    );
    let (severity, advice) = match obstacle {
        None => (
            Severity::Warning,
            Phrase::from("the node is rebuilding it from an intact replica; check the node's disk"),
        ),
        Some(obstacle) => (
            Severity::Critical,
            phrase!(
                "it cannot be rebuilt at the moment: {obstacle}; start any nodes that are down; if no replica is intact, restore a \
                 backup, or drop the damaged instances, which the node's log names; see \
                 https://github.com/longhaul/longhaul/blob/main/docs/operate/failures.md#if-no-replica-is-intact",
                obstacle = Phrase::quote(obstacle),
            ),
        ),
    };
    finding(severity, FindingKind::ReplicaDamaged, what, advice)
}

/// Returns one text for each instance or entity that a replica has lost, and one for those that cannot be named.
pub(crate) fn name_losses(partition: PartitionId, lost: &Lost, catalog: &Catalog) -> Vec<String> {
    let named = lost.named.iter().map(|key| {
        let id = key.id.as_str();
        match catalog.hubs.list().find(|hub| hub.id == key.hub) {
            Some(hub) => format!("{id:?} in task hub {}", hub.name),
            None => format!("{id:?} in a deleted task hub"),
        }
    });
    let unnamed = lost
        .has_unnamed
        .then(|| format!("any others in partition {partition} whose IDs cannot be read"));
    named.chain(unnamed).collect()
}
