//! A node's disk: its files and the store behind the tables. It outlives every process.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use longhaul_engine::TableFault;
use longhaul_storage::{MemStore, Store};
use longhaul_wal::testing::SimFiles;
use longhaul_wal::{Files, Identity, OpenError, Progress, Wal, Writer};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use xxhash_rust::xxh3::Xxh3;

use crate::rng::Rng;
use crate::sabotage::cluster::SabotagedStore;
use crate::sabotage::{DeafFiles, Sabotage};
use crate::trace_event::Ending;
use crate::world::{ProcessId, World};

/// With syncs of this many milliseconds, a node counts its log as stalled, and the others treat it as lost.
pub(crate) const STALLED_MILLIS: u64 = 2_000;

/// Storage that a machine keeps when its processes end.
#[derive(Clone, Default)]
pub struct Disk {
    /// The log, the identity and the catalog.
    pub files: SimFiles,
    /// Rows of the tables.
    pub store: MemStore,
    /// Milliseconds that each sync takes while the disk is slow; else 0.
    slow_millis: Arc<AtomicU64>,
}

impl Disk {
    /// Applies the end of a process. If power was lost, `seed` decides which bytes survive that were not synced.
    pub fn left(&self, ending: Ending, seed: u64) {
        match ending {
            Ending::Stopped | Ending::Killed => self.files.kill(),
            Ending::PowerLost => self.files.crash(seed),
        }
        // The store keeps rows in the process's memory until they are flushed.
        self.store.crash();
    }

    /// Lets each sync take this many milliseconds; 0 ends that.
    pub(crate) fn slow_down(&self, millis: u64) {
        self.slow_millis.store(millis, Ordering::Relaxed);
    }

    /// Waits for as long as a sync takes while the disk is slow. Returns whether it is.
    async fn sync_slowly(&self) -> bool {
        const STEP_MILLIS: u64 = 100;
        let mut waited = 0;
        while waited < self.slow_millis.load(Ordering::Relaxed) {
            tokio::time::sleep(Duration::from_millis(STEP_MILLIS)).await;
            waited += STEP_MILLIS;
        }
        waited > 0
    }

    /// Returns a digest of all files.
    #[must_use]
    pub fn digest(&self) -> u128 {
        let mut hash = Xxh3::new();
        let mut part = |bytes: &[u8]| {
            hash.update(&(bytes.len() as u64).to_le_bytes());
            hash.update(bytes);
        };
        for path in self.files.paths() {
            part(path_bytes(&path));
            part(&self.files.content(&path));
        }
        hash.digest128()
    }
}

fn path_bytes(path: &Path) -> &[u8] {
    path.as_os_str().as_encoded_bytes()
}

/// A disk as one process uses it. The writer of its log is a task of the process's runtime.
pub(crate) struct ProcessDisk {
    world: World,
    process: ProcessId,
    disk: Disk,
    rng: Rng,
    writer: Mutex<Option<JoinHandle<()>>>,
}

impl ProcessDisk {
    pub(crate) fn new(world: &World, process: ProcessId, disk: Disk, rng: Rng) -> Self {
        Self {
            world: world.clone(),
            process,
            disk,
            rng,
            writer: Mutex::default(),
        }
    }

    pub(crate) fn files(&self) -> Arc<dyn Files> {
        let files = Arc::new(self.disk.files.clone());
        match self.world.sabotage() {
            Sabotage::DeafDisk => Arc::new(DeafFiles::new(files)),
            _ => files,
        }
    }

    pub(crate) async fn until_log_is_closed(&self) {
        let writer = self.writer.lock().take().expect("the log was opened");
        writer.await.expect("the log's writer ends well");
    }
}

impl longhaul_node::Disk for ProcessDisk {
    fn open_log(
        &self,
        mut config: longhaul_wal::Config,
        identity: Identity,
    ) -> Result<Wal, OpenError> {
        let (plan, work) = (self.world.plan(), Arc::new(Notify::new()));
        let wake = work.clone();
        config.watermark_batches = plan.watermark_batches;
        config.hooks.wake = Arc::new(move || wake.notify_one());
        // A full disk has room again after a number of attempts, not after a time.
        config.hooks.pause = Arc::new(|_| {});
        let (wal, writer) = Wal::open_unthreaded(config, identity, self.files())?;
        let writing = write(
            writer,
            work,
            self.disk.clone(),
            self.rng.clone(),
            plan.sync_millis,
        );
        *self.writer.lock() = Some(tokio::spawn(writing));
        Ok(wal)
    }

    fn open_store(
        &self,
        _: &Path,
        _: &longhaul_storage::Config,
    ) -> Result<Arc<dyn Store>, TableFault> {
        Ok(Arc::new(SabotagedStore {
            world: self.world.clone(),
            node: self.process.node,
            inner: Arc::new(self.disk.store.clone()),
        }))
    }
}

/// Runs the log's writer. Unless the disk is slow, each sync is delayed by less than `sync_millis`, and one in a hundred by
/// 300 ms.
async fn write(mut writer: Writer, work: Arc<Notify>, disk: Disk, mut rng: Rng, sync_millis: u64) {
    loop {
        if !disk.sync_slowly().await {
            let stalled = rng.percent(1);
            let sync = if stalled { 300 } else { rng.below(sync_millis) };
            tokio::time::sleep(Duration::from_millis(sync)).await;
        }
        match writer.run_once() {
            Progress::Worked => {}
            Progress::Idle => {
                if rng.percent(50) {
                    writer.settle();
                }
                work.notified().await;
            }
            Progress::Closed => return,
        }
    }
}
