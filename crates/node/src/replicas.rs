//! Starts and removes this node's replicas as the catalog says, and restarts those that were damaged.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::catalog::{Catalog, Plan};
use longhaul_engine::tables::PartitionState;
use longhaul_partition::{OutboxTransport, Partitions, ReplicaSetup, StartError};
use longhaul_replication::{GroupId, NodeId, StartError as GroupStartError};
use longhaul_storage::{PartitionTables, says_damaged};
use longhaul_types::{PartitionId, PartitionMap};
use metrics::{counter, gauge};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::damage::{DamagedReplicas, Rebuilds};
use crate::fault::FaultHandler;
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
    /// The size of the disk, or 0 if it is unknown.
    pub(crate) disk_bytes: u64,
    /// Partitions without a replica and without data on this node.
    pub(crate) absent: Mutex<BTreeSet<PartitionId>>,
    /// Partitions whose replica on this node has diverged.
    pub(crate) diverged: Mutex<BTreeSet<PartitionId>>,
    pub(crate) damaged: DamagedReplicas,
    pub(crate) on_fault: FaultHandler,
}

impl Replicas {
    /// Reconciles the replicas with the catalog, now and after every change. Returns when the catalog is closed.
    pub(crate) async fn follow(self, mut catalog: watch::Receiver<Arc<Catalog>>) {
        let mut splits = self.partitions.splits();
        let (partitions, files) = (self.partitions.clone(), self.files.clone());
        let mut rebuilds = Rebuilds::new(self.node, partitions, files, self.damaged.clone());
        loop {
            if self.files.store.is_halted_by_damage() {
                return self
                    .on_fault
                    .restart(&"a compaction has met a damaged file");
            }
            splits.mark_unchanged();
            let newest = catalog.borrow_and_update().clone();
            let done = self.reconcile(&newest).await;
            if let Err(error) = &done {
                tracing::error!(
                    error = crate::error_text(error),
                    "could not start or remove a replica; retrying in 500 ms"
                );
            }
            rebuilds.update(&newest);
            tokio::select! {
                () = self.damaged.changed() => {}
                fetched = rebuilds.next() => rebuilds.finish(fetched).await,
                changed = catalog.changed() => if changed.is_err() { return },
                // A replica that is far behind may have made rows for a child that has moved away since.
                _ = splits.changed() => self.absent.lock().retain(|id| !newest.plans[usize::from(id.0)].founders.contains(&self.node)),
                () = tokio::time::sleep(RETRY_PAUSE), if done.is_err() => {}
            }
        }
    }

    /// Starts missing replicas, and removes those that the catalog assigns to other nodes. Continues after a failure,
    /// and returns the last one.
    pub(crate) async fn reconcile(&self, catalog: &Catalog) -> anyhow::Result<()> {
        let (mut outcome, mut failed) = (Ok(()), 0);
        self.partitions.learn(&catalog.map);
        let map = catalog.next_map().unwrap_or_else(|| catalog.map.clone());
        if let Some(parent) = catalog
            .splitting
            .and_then(|parent| self.partitions.hosted(parent))
        {
            parent.prepare_split(&map);
        }
        for (partition, plan) in catalog.all_plans() {
            let has_failed = self.stop_if_failed(partition).await;
            let here = self.partitions.hosted(partition).is_some();
            let done = match plan.holds(self.node) {
                true if has_failed => Ok(()),
                true if here || self.diverged.lock().contains(&partition) => Ok(()),
                true if self.awaits_split(&map, partition, plan) => Ok(()),
                true => self.start(catalog, &map, partition, plan).await,
                false => self.remove(partition).await,
            };
            match done.as_ref().err().map(crate::error_text) {
                None => {}
                Some(cause) if says_damaged(&cause) => self.damaged.fail(partition, &cause),
                Some(_) => (outcome, failed) = (done, failed + 1),
            }
        }
        let share = self.share_of_memory(catalog);
        let flush_after = self
            .memory
            .flush_after(catalog.held_by(self.node).count(), self.disk_bytes);
        for partition in self.partitions.all_hosted() {
            partition.allow_unflushed_log(flush_after);
            partition.limit_memory(share.instances, share.unwritten);
            partition.limit_waiting_work(share.waiting);
        }
        self.update_metrics(failed);
        outcome
    }

    /// Stops a replica that has failed because of damage. Returns whether it has to stay stopped.
    async fn stop_if_failed(&self, partition: PartitionId) -> bool {
        if !self.damaged.has_failed(partition) {
            return false;
        }
        self.partitions.retire(partition).await;
        let is_damaged = self.files.store.damage().contains_key(&partition);
        if !is_damaged {
            self.damaged.allow_start(partition);
        }
        is_damaged
    }

    /// Returns whether a replica here still has to apply the split that gives `child` its first rows. Until then the child must
    /// not begin empty, because these rows may be all that is left of its instances.
    fn awaits_split(&self, map: &PartitionMap, child: PartitionId, plan: &Plan) -> bool {
        let Some(range) = map
            .range(child)
            .filter(|_| plan.founders.contains(&self.node))
        else {
            return false;
        };
        let mut ancestors = std::iter::successors(map.parent(child), |id| map.parent(*id));
        let lacks_rows = || {
            !self
                .files
                .store
                .partitions()
                .is_ok_and(|it| it.contains(&child))
        };
        ancestors.any(|id| match self.partitions.hosted(id) {
            Some(ancestor) => ancestor.range().covers(range),
            None => self.damaged.has_failed(id) && lacks_rows(),
        })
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
        map: &PartitionMap,
        partition: PartitionId,
        plan: &Plan,
    ) -> anyhow::Result<()> {
        self.absent.lock().remove(&partition);
        let (store, first_map) = (self.files.store.clone(), map.with_only(partition.0 + 1));
        let cache_bytes_max = self.share_of_memory(catalog).instances;
        let tables = self.files.blocking.run(move || {
            let rows = store.partition(partition)?;
            PartitionTables::open(
                rows,
                PartitionState::new(partition, first_map),
                cache_bytes_max,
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
        let hosted = match self.partitions.host(partition, replica).await {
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
        if let Some(parent) = map.parent(partition) {
            // The group has begun with the split. The node that has the leases of its workers should lead it first.
            if self
                .partitions
                .hosted(parent)
                .is_some_and(|it| it.leadership().borrow().is_leader)
            {
                let group = hosted.group().clone();
                tokio::spawn(async move { group.campaign_first().await });
            }
        // Only the first founder initialises the group, and always with the same voters.
        } else if plan.founders.first() == Some(&self.node) {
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
