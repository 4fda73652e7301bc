//! Reports on the groups that this node leads, and changes them for the controller.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_cluster::catalog::{Catalog, Split};
use longhaul_cluster::controller;
use longhaul_cluster::meta::ReplicaOps;
use longhaul_partition::{Partition, Partitions};
use longhaul_replication::{Group, NodeId};
use longhaul_storage::Store;
use longhaul_types::{PartitionId, PartitionMap};
use parking_lot::Mutex;

use crate::backup::ContinuousBackup;
use crate::data_dir::DataDir;
use crate::disk::Disk;
use crate::machine::Machine;

/// How long a transfer of leadership or a change of voters waits for the upload of the log.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(1);

/// Lets the controller change the groups that this node leads. Has no partitions at first, because the meta group
/// starts before them.
#[derive(Clone)]
pub(crate) struct LeaderOps {
    partitions: Arc<Mutex<Option<Partitions>>>,
    store: Arc<OnceLock<Weak<dyn Store>>>,
    backup: Arc<OnceLock<ContinuousBackup>>,
    is_stopping: Arc<AtomicBool>,
    disk: Arc<dyn Disk>,
    data_dir: PathBuf,
}

impl LeaderOps {
    pub(crate) fn new(machine: &Machine, data: &DataDir) -> Self {
        Self {
            partitions: Arc::default(),
            store: Arc::default(),
            backup: Arc::default(),
            is_stopping: Arc::default(),
            disk: machine.disk.clone(),
            data_dir: data.path().to_owned(),
        }
    }

    pub(crate) fn serve(&self, partitions: Partitions, store: &Arc<dyn Store>) {
        self.store.get_or_init(|| Arc::downgrade(store));
        *self.partitions.lock() = Some(partitions);
    }

    pub(crate) fn use_backup(&self, backup: ContinuousBackup) {
        self.backup.get_or_init(|| backup);
    }

    /// Tries for at most `time` to upload the logs that this node leads, if it has a continuous backup.
    pub(crate) fn upload_log(&self, time: Duration) -> impl Future<Output = ()> + use<> {
        let backup = self.backup.get().cloned();
        async move {
            if let Some(backup) = backup {
                backup.try_upload(time).await;
            }
        }
    }

    /// Tells the controller to move no leadership to this node any more.
    pub(crate) fn announce_stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    fn partitions(&self) -> Option<Partitions> {
        self.partitions.lock().clone()
    }

    fn change<F, E: ToString>(
        &self,
        partition: PartitionId,
        act: impl FnOnce(Partition) -> F + Send + 'static,
    ) -> BoxFuture<'static, Result<(), String>>
    where
        F: Future<Output = Result<(), E>> + Send,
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

    fn damaged(&self) -> Vec<PartitionId> {
        let store = self.store.get().and_then(Weak::upgrade);
        store.map_or_else(Vec::new, |it| it.damage().into_keys().collect())
    }

    fn report(&self, catalog: &Catalog) -> controller::Report {
        let is_prepared = |split: &Split| {
            let parent = self.partitions().and_then(|it| it.hosted(split.parent));
            parent
                .zip(catalog.next_map())
                .is_some_and(|(parent, map)| parent.prepare_split(&map))
        };
        controller::Report {
            is_stopping: self.is_stopping.load(Ordering::Relaxed),
            disk: self.disk.space(&self.data_dir),
            prepared: catalog.split().filter(is_prepared).map(|split| split.child),
        }
    }

    fn split(
        &self,
        map: PartitionMap,
        voters: Vec<NodeId>,
    ) -> BoxFuture<'static, Result<(), String>> {
        let Some(&parent) = map.parents().last() else {
            return async { Err("no partition is named".to_owned()) }.boxed();
        };
        self.change(parent, move |it| async move { it.split(map, voters).await })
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
        let upload = self.upload_log(UPLOAD_TIMEOUT);
        self.change(partition, move |it| async move {
            // A new voter can be elected at any time.
            upload.await;
            change_voters(it.group(), voters).await
        })
    }

    fn transfer_leader(
        &self,
        partition: PartitionId,
        to: NodeId,
    ) -> BoxFuture<'static, Result<(), String>> {
        let upload = self.upload_log(UPLOAD_TIMEOUT);
        self.change(partition, move |it| async move {
            upload.await;
            transfer_leader(it.group(), to).await
        })
    }

    fn check_backup(&self, report: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let backup = self.backup.get().cloned();
        async move {
            backup
                .ok_or("the leader of the meta group has no backup.url, or is starting")?
                .check(report)
                .await
        }
        .boxed()
    }
}

async fn transfer_leader(group: &Group, to: NodeId) -> Result<(), String> {
    let transferred = group.transfer_leader(to).await;
    transferred.map_err(|error| error.to_string())?;
    let elected = group.leadership().borrow().leader;
    match elected {
        Some(other) if other != to => Err(format!(
            "node {to} has not taken over in time, and node {other} was elected"
        )),
        Some(_) | None => Ok(()),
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
        damaged: Vec::new(),
        bytes: partition.file_bytes(),
        commands_per_second: partition.commands_per_second(),
    }
}
