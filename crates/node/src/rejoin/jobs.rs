//! The jobs of a running node: it responds to damaged members, finishes its own rebuild, and acts on damage in its log.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::formation::{Formation, RebuildCheck};
use longhaul_types::{NodeId, Timestamp};
use longhaul_wal::Verification;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::confirmation::{Quorums, can_spare, is_rebuilt};
use super::is_short_of_space;
use crate::data_dir::{DamagedData, DataDir, FileError};
use crate::files::Files;
use crate::machine::Machine;
use crate::node::Node;

/// Time between two checks, and between two steps of the log's verification.
const INTERVAL: Duration = Duration::from_secs(1);

/// The bytes of the log that one step verifies.
const VERIFIED_BYTES: u64 = 1 << 20;

/// Pause before each pass over the log. The start has read all of it.
const VERIFICATION_PAUSE: Duration = Duration::from_secs(10 * 60);

/// How long health notes a finished rebuild.
const NOTED_FOR: Duration = Duration::from_secs(24 * 60 * 60);

struct Jobs {
    node: NodeId,
    quorums: Arc<Quorums>,
    files: Files,
    machine: Machine,
    data_dir: PathBuf,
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
        aside: data.damaged_data(),
    };
    AbortOnDropHandle::new(tokio::spawn(async move {
        futures::future::join3(jobs.finish_rebuild(), jobs.watch(), verify_log(&jobs.files)).await;
    }))
}

/// Reads the sealed segments of the log again and again. The log reports damage to the fault handler, where [`Jobs::watch`] finds it.
async fn verify_log(files: &Files) {
    loop {
        sleep(VERIFICATION_PAUSE).await;
        let mut next = Some(Verification::default());
        while let Some(mut pass) = next {
            let wal = files.wal.clone();
            let step =
                move || {
                    let is_complete = wal.verify(&mut pass, VERIFIED_BYTES).unwrap_or_else(|error| {
                    tracing::warn!(%error, "a segment of the log has failed its verification");
                    false
                });
                    (!is_complete).then_some(pass)
                };
            next = files.blocking.run(step).await.ok().flatten();
            sleep(INTERVAL).await;
        }
    }
}

impl Jobs {
    /// Ends the node once its log is damaged and the cluster can spare it. Until then it is more useful running: every read is
    /// checked, its votes are in memory, and the segment may be freed.
    async fn watch(&self) {
        let (on_fault, Quorums { meta, health, .. }) = (&self.machine.on_fault, &*self.quorums);
        loop {
            sleep(INTERVAL).await;
            health.forget_outdated(|name| self.quorums.named(name));
            let mut damage = on_fault.noted_damage();
            let freed = damage.take_if(|it| !self.files.wal.uses(Path::new(&it.file)));
            if let Some(freed) = freed {
                tracing::info!(
                    file = freed.file,
                    "the log no longer needs the damaged segment"
                );
                on_fault.note_damage(None);
            }
            let is_new = health.show_in_log(damage.as_ref());
            let Some(damage) = damage else { continue };
            if is_new {
                tracing::error!(
                    file = damage.file,
                    problem = damage.problem,
                    "the log is damaged; this node rejoins as a new one as soon as the other nodes have a majority without it"
                );
            }
            if let (Ok(catalog), Ok(status)) = (meta.read().await, meta.leader_status().await)
                && can_spare(&catalog, &status, self.node)
            {
                on_fault.raise(&damage.problem);
            }
        }
    }

    /// If this node has rejoined, deletes its damaged data when that is no longer needed, and its record a day later.
    async fn finish_rebuild(&self) {
        let health = &self.quorums.health;
        let Some(mut record) = self.aside.record().ok().flatten() else {
            if self.aside.exists() {
                self.wait_for_rebuild().await;
            }
            return;
        };
        health.show_rebuild(&record.damage, record.rebuilt_at.is_some());
        let now = || self.machine.clock.now().since(Timestamp::EPOCH).as_secs();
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
    /// but only while every partition has a quorum.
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
                && self.quorums.check_partitions().await.is_ok()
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
