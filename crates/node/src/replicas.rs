//! Starts and removes this node's replicas as the catalog says, and changes the groups that this node leads for the
//! controller.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_cluster::catalog::{Catalog, Plan};
use longhaul_cluster::controller;
use longhaul_cluster::meta::ReplicaOps;
use longhaul_engine::tables::PartitionState;
use longhaul_partition::{OutboxTransport, Partition, Partitions, ReplicaSetup, StartError};
use longhaul_replication::{Group, GroupId, NodeId, StartError as GroupStartError};
use longhaul_storage::PartitionTables;
use longhaul_types::PartitionId;
use metrics::{counter, gauge};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::files::Files;
use crate::memory;

/// Pause after a failed pass.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

const FAILED: &str = "longhaul_replica_errors_total";
const DIVERGED: &str = "longhaul_replicas_diverged";

/// Starts and removes replicas.
pub(crate) struct Replicas {
    pub(crate) node: NodeId,
    pub(crate) partitions: Partitions,
    pub(crate) files: Files,
    pub(crate) outbox_transport: Arc<dyn OutboxTransport>,
    /// The memory that the replicas share.
    pub(crate) memory: memory::Plan,
    /// Partitions without a replica and without data on this node.
    pub(crate) absent: Mutex<BTreeSet<PartitionId>>,
    /// Partitions whose replica on this node has diverged.
    pub(crate) diverged: Mutex<BTreeSet<PartitionId>>,
}

impl Replicas {
    /// Reconciles the replicas with the catalog, now and after every change. Returns when the catalog is closed.
    pub(crate) async fn follow(self, mut catalog: watch::Receiver<Arc<Catalog>>) {
        loop {
            let newest = catalog.borrow_and_update().clone();
            let done = self.reconcile(&newest).await;
            if let Err(error) = &done {
                tracing::error!(
                    error = format!("{error:#}"),
                    "could not start or remove a replica; retrying in 500 ms"
                );
            }
            tokio::select! {
                changed = catalog.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(RETRY_PAUSE), if done.is_err() => {}
            }
        }
    }

    /// Starts missing replicas, and removes those that the catalog assigns to other nodes. Continues after a failure,
    /// and returns the last one.
    pub(crate) async fn reconcile(&self, catalog: &Catalog) -> anyhow::Result<()> {
        let (mut outcome, mut failed) = (Ok(()), 0);
        for (partition, plan) in catalog.spec.partitions.all().zip(&catalog.plans) {
            let here = self.partitions.hosted(partition).is_some();
            let done = match plan.holds(self.node) {
                true if here || self.diverged.lock().contains(&partition) => Ok(()),
                true => self.start(catalog, partition, plan).await,
                false => self.remove(partition).await,
            };
            if done.is_err() {
                outcome = done;
                failed += 1;
            }
        }
        let share = self.share_of_memory(catalog);
        for partition in self.partitions.all_hosted() {
            partition.limit_memory(share.instances, share.unwritten);
        }
        self.update_metrics(failed);
        outcome
    }

    fn share_of_memory(&self, catalog: &Catalog) -> memory::ReplicaShare {
        self.memory.of_replica(catalog.held_by(self.node).count())
    }

    /// Updates the metrics after a pass.
    #[allow(clippy::cast_precision_loss)]
    fn update_metrics(&self, failed: u64) {
        counter!(FAILED).increment(failed);
        gauge!(DIVERGED).set(self.diverged.lock().len() as f64);
    }

    async fn start(
        &self,
        catalog: &Catalog,
        partition: PartitionId,
        plan: &Plan,
    ) -> anyhow::Result<()> {
        self.absent.lock().remove(&partition);
        let (store, count) = (self.files.store.clone(), catalog.spec.partitions);
        let resident_bytes_max = self.share_of_memory(catalog).instances;
        let tables = self.files.blocking.run(move || {
            let rows = store.partition(partition)?;
            PartitionTables::open(
                rows,
                PartitionState::new(partition, count),
                resident_bytes_max,
            )
        });
        let tables = tables.await??;
        let log = self.files.wal.group(group_of(partition));
        let replica = ReplicaSetup {
            tables,
            log,
            store: Some(self.files.store.clone()),
            outbox_transport: self.outbox_transport.clone(),
        };
        match self.partitions.host(partition, replica).await {
            Err(StartError::Replica(_, GroupStartError::Diverged { .. })) => {
                self.diverged.lock().insert(partition);
                tracing::error!(
                    %partition,
                    "the replica has diverged from the majority and is not started; the others continue without it. \
                     Stop this node, empty its data directory and start it again, so that it joins as a new one"
                );
                return Ok(());
            }
            hosted => hosted?,
        };
        // Only the first founder initialises the group, and always with the same voters.
        if plan.founders.first() == Some(&self.node) {
            let founders = BTreeSet::from_iter(plan.founders.iter().copied());
            self.partitions.found(partition, founders).await?;
        }
        tracing::debug!(%partition, "started a replica");
        Ok(())
    }

    /// Stops a replica that the catalog assigns to another node, and removes its data. Does nothing if there is none.
    async fn remove(&self, partition: PartitionId) -> anyhow::Result<()> {
        if self.absent.lock().contains(&partition) {
            return Ok(());
        }
        let here = self.partitions.hosted(partition).is_some();
        let log = self.files.wal.group(group_of(partition));
        self.partitions
            .discard(partition, &log, self.files.store.clone())
            .await?;
        self.diverged.lock().remove(&partition);
        self.absent.lock().insert(partition);
        if here {
            tracing::info!(%partition, "removed a replica that has moved to another node");
        }
        Ok(())
    }
}

/// Returns the Raft group of a partition. The numbers of these groups follow that of the meta group.
pub(crate) fn group_of(partition: PartitionId) -> GroupId {
    GroupId(longhaul_cluster::meta::GROUP.0 + 1 + u32::from(partition.0))
}

/// Lets the controller change the groups that this node leads. Has no partitions at first, because the meta group
/// starts before them.
#[derive(Clone, Default)]
pub(crate) struct LeaderOps(Arc<Mutex<Option<Partitions>>>);

impl LeaderOps {
    pub(crate) fn serve(&self, partitions: Partitions) {
        *self.0.lock() = Some(partitions);
    }

    fn partitions(&self) -> Option<Partitions> {
        self.0.lock().clone()
    }

    fn change<F>(
        &self,
        partition: PartitionId,
        act: impl FnOnce(Partition) -> F + Send + 'static,
    ) -> BoxFuture<'static, Result<(), String>>
    where
        F: Future<Output = Result<(), longhaul_replication::ChangeError>> + Send,
    {
        let hosted = self.partitions().and_then(|it| it.hosted(partition));
        async move {
            let hosted = hosted
                .ok_or_else(|| format!("this node has no replica of partition {partition}"))?;
            act(hosted).await.map_err(|error| error.to_string())
        }
        .boxed()
    }
}

impl ReplicaOps for LeaderOps {
    fn led(&self) -> Vec<(PartitionId, controller::Group)> {
        let hosted = self.partitions().map(|it| it.all_hosted());
        let led = hosted.into_iter().flatten().filter_map(|partition| {
            let leads = partition.leadership().borrow().is_leader;
            leads.then(|| (partition.id(), as_led(&partition)))
        });
        led.collect()
    }

    fn add_learner(
        &self,
        partition: PartitionId,
        node: NodeId,
    ) -> BoxFuture<'static, Result<(), String>> {
        self.change(partition, move |it| async move {
            it.group().add_learner(node).await
        })
    }

    fn change_voters(
        &self,
        partition: PartitionId,
        voters: Vec<NodeId>,
    ) -> BoxFuture<'static, Result<(), String>> {
        self.change(partition, move |it| async move {
            change_voters(it.group(), voters).await
        })
    }

    fn transfer_leader(
        &self,
        partition: PartitionId,
        to: NodeId,
    ) -> BoxFuture<'static, Result<(), String>> {
        self.change(partition, move |it| async move {
            it.group().transfer_leader(to).await
        })
    }
}

/// Changes the voters of a group. Removes learners that do not become voters, because their moves were cancelled.
async fn change_voters(
    group: &Group,
    voters: Vec<NodeId>,
) -> Result<(), longhaul_replication::ChangeError> {
    let learners = group.membership().learners.into_keys();
    let given_up: Vec<NodeId> = learners.filter(|node| !voters.contains(node)).collect();
    group.change_voters(voters.into_iter().collect()).await?;
    for node in given_up {
        group.remove_learner(node).await?;
    }
    Ok(())
}

fn as_led(partition: &Partition) -> controller::Group {
    let membership = partition.group().membership();
    controller::Group {
        leader: partition.group().node(),
        voters: membership.voters.into_iter().collect(),
        changing: membership.changing,
        learners: membership.learners,
        behind: partition.group().behind(),
    }
}
