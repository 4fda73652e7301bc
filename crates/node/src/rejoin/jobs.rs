//! The jobs of a running node: it responds to damaged members, finishes its own rebuild, and acts on damage in its log or metadata.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::formation::{Formation, RebuildCheck};
use longhaul_types::{NodeId, Timestamp};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::confirmation::{Quorums, can_spare, check_intact, has_turn, is_rebuilt};
use super::is_short_of_space;
use crate::data_dir::{DamagedData, DataDir, FileError};
use crate::files::Files;
use crate::machine::Machine;
use crate::node::Node;

/// Time between two checks.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long health notes a finished rebuild.
const NOTED_FOR: Duration = Duration::from_secs(24 * 60 * 60);

struct Jobs {
    node: NodeId,
    quorums: Arc<Quorums>,
    files: Files,
    machine: Machine,
    data_dir: PathBuf,
    log_dir: PathBuf,
    aside: DamagedData,
}

/// Starts the jobs. Must be called within a tokio runtime.
pub(crate) fn start_jobs(
    node: &Node,
    data: &DataDir,
    formation: &Formation,
) -> AbortOnDropHandle<()> {
    let quorums = Arc::new(Quorums {
        meta: node.meta.clone(),
        router: node.router.clone(),
        health: node.damage_health.clone(),
    });
    let check: Arc<dyn RebuildCheck> = quorums.clone();
    formation.confirm_rebuilds_by(Arc::downgrade(&check));
    let jobs = Jobs {
        node: node.id(),
        quorums,
        files: node.files.clone(),
        machine: node.machine.clone(),
        data_dir: data.path().to_owned(),
        log_dir: data.wal_dir(),
        aside: data.damaged_data(),
    };
    AbortOnDropHandle::new(tokio::spawn(async move {
        futures::future::join(jobs.finish_rebuild(), jobs.watch()).await;
    }))
}

impl Jobs {
    /// Returns the time since 1970.
    fn now(&self) -> Duration {
        self.machine.clock.now().since(Timestamp::EPOCH)
    }

    /// Ends the node once its log or its metadata is damaged and the cluster can spare it. Until then it is more useful running:
    /// every read is checked, its votes are in memory, and a segment may be freed.
    async fn watch(&self) {
        let (on_fault, Quorums { meta, health, .. }) = (&self.machine.on_fault, &*self.quorums);
        loop {
            sleep(INTERVAL).await;
            health.forget_outdated(|name| self.quorums.named(name));
            let mut damage = on_fault.noted_damage();
            let freed = damage.take_if(|it| {
                let file = Path::new(&it.file);
                file.starts_with(&self.log_dir) && !self.files.wal.uses(file)
            });
            if let Some(freed) = freed {
                tracing::info!(
                    file = freed.file,
                    "the log no longer needs the damaged segment"
                );
                on_fault.note_damage(None);
            }
            let is_new = health.show_pending(damage.as_ref());
            let Some(damage) = damage else { continue };
            if is_new {
                tracing::error!(
                    file = damage.file,
                    problem = damage.problem,
                    "the data directory is damaged; this node rejoins as a new one as soon as the other nodes can do without it"
                );
            }
            let asked_at = self.now();
            if let (Ok(catalog), Ok(status)) = (meta.read().await, meta.leader_status().await)
                && has_turn(&catalog, self.node, asked_at..self.now())
                && can_spare(&catalog, &status, self.node)
                && check_intact(catalog.map.all(), &status, Some(self.node)).is_ok()
            {
                on_fault.raise(&damage.problem);
            }
        }
    }

    /// If this node has rejoined, deletes its damaged data when that is no longer needed, and its record a day later.
    async fn finish_rebuild(&self) {
        let health = &self.quorums.health;
        let mut record = match self.aside.record() {
            Ok(Some(record)) => record,
            // A directory of the same name would be that of an operator.
            Ok(None) => return,
            Err(_) => return self.wait_for_rebuild().await,
        };
        health.show_rebuild(&record.damage, record.rebuilt_at.is_some());
        let now = || self.now().as_secs();
        if record.rebuilt_at.is_none() {
            self.wait_for_rebuild().await;
            record.rebuilt_at = Some(now());
            let written = record.clone();
            self.change(move |aside| aside.write_record(&written)).await;
            health.show_rebuild(&record.damage, true);
        }
        let age = record.rebuilt_at.map_or(0, |at| now().saturating_sub(at));
        sleep(NOTED_FOR.saturating_sub(Duration::from_secs(age))).await;
        health.hide_rebuild();
        self.change(DamagedData::delete_record).await;
    }

    /// Waits until the replicas are rebuilt, and deletes the damaged data. Deletes it earlier if the rebuild needs its disk space,
    /// but only while every partition has a quorum and an intact replica.
    async fn wait_for_rebuild(&self) {
        loop {
            sleep(INTERVAL).await;
            let Ok(catalog) = self.quorums.meta.read().await else {
                continue;
            };
            let is_done = is_rebuilt(&catalog, self.node);
            let needs_room = self.aside.exists()
                && (self.files.lacks_room()
                    || is_short_of_space(self.machine.disk.space(&self.data_dir)));
            if (is_done || needs_room)
                && self.quorums.check_partitions(&catalog).await.is_ok()
                && self.change(DamagedData::delete).await
            {
                if is_done {
                    return tracing::info!(
                        "the replicas are rebuilt, and the damaged data is deleted"
                    );
                }
                tracing::warn!(
                    "deleted the damaged data, because the rebuild needs its disk space"
                );
            }
        }
    }

    /// Changes the damaged data or its record on a thread that may block. Returns whether that has succeeded.
    async fn change(
        &self,
        change: impl FnOnce(&DamagedData) -> Result<(), FileError> + Send + 'static,
    ) -> bool {
        let aside = self.aside.clone();
        let changed = self.files.blocking.run(move || change(&aside)).await;
        if let Ok(Err(error)) = &changed {
            tracing::warn!(%error, "could not clean up after a rebuild");
        }
        matches!(changed, Ok(Ok(())))
    }
}
