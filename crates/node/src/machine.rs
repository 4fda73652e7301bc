//! The resources that a node takes from the machine that it runs on.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use longhaul_config::Config;
use longhaul_partition::{Clock, Randomness, SystemRandomness};
use longhaul_replication::BlockingThread;
use longhaul_types::Timestamp;
use tokio_util::sync::CancellationToken;

use crate::clock::NodeClock;
use crate::data_dir::Fresh;
use crate::disk::{Disk, RealDisk};
use crate::fault::FaultHandler;
use crate::memory::Plan;

/// Dependencies that are passed to all parts of a node, so that the simulation can replace them.
#[derive(Clone)]
pub struct Machine {
    /// Opens the log and the state.
    pub disk: Arc<dyn Disk>,
    /// Runs work that may block.
    pub blocking: BlockingThread,
    /// The node's clock.
    pub clock: Arc<dyn Clock>,
    /// Randomness for ids and tokens.
    pub randomness: Arc<dyn Randomness>,
    /// Handles faults of the storage.
    pub on_fault: FaultHandler,
    /// The memory of caches and buffers.
    pub memory: Plan,
    /// Cancelled when the node is no longer a member of its cluster, also while it starts. It has to stop then.
    pub removed: CancellationToken,
    /// Cancelled when the database has to be reopened, also during the start. The process has to stop gracefully and start again.
    pub restart: CancellationToken,
}

impl Machine {
    /// Returns the real one, on which the process aborts after a fault of the storage.
    #[must_use]
    pub fn of_process(config: &Config) -> Self {
        Self {
            disk: Arc::new(RealDisk),
            blocking: BlockingThread::Pool,
            clock: Arc::new(NodeClock::new()),
            randomness: Arc::new(SystemRandomness::default()),
            on_fault: FaultHandler::abort(),
            memory: Plan::of_process(config),
            removed: CancellationToken::new(),
            restart: CancellationToken::new(),
        }
    }

    /// Returns the identity for a new data directory.
    #[must_use]
    pub fn fresh_directory(&self) -> Fresh {
        let mut directory = [0; 16];
        self.randomness.fill(&mut directory);
        Fresh {
            directory,
            now: UNIX_EPOCH + self.clock.now().since(Timestamp::EPOCH),
            rejoin: false,
        }
    }
}
