//! Opens the write-ahead log and the state, on the real disk or a simulated one.

use std::path::Path;
use std::sync::Arc;

use longhaul_cluster::controller::DiskSpace;
use longhaul_engine::TableFault;
use longhaul_storage::{RocksStore, Store};
use longhaul_wal::{Identity, OpenError, RealFiles, Wal};

/// The disk of a node. Its functions may block.
pub trait Disk: Send + Sync {
    /// Opens or creates the log, and starts its writer.
    ///
    /// # Errors
    /// [`OpenError`].
    fn open_log(&self, config: longhaul_wal::Config, identity: Identity) -> Result<Wal, OpenError>;

    /// Opens or creates the state in `dir`.
    ///
    /// # Errors
    /// It is damaged, or cannot be written.
    fn open_store(
        &self,
        dir: &Path,
        config: &longhaul_storage::Config,
    ) -> Result<Arc<dyn Store>, TableFault>;

    /// Returns the size of the file system with `dir`, if it is known.
    fn space(&self, _dir: &Path) -> Option<DiskSpace> {
        None
    }
}

/// The files of the operating system, with the state in RocksDB.
pub(crate) struct RealDisk;

impl Disk for RealDisk {
    fn open_log(&self, config: longhaul_wal::Config, identity: Identity) -> Result<Wal, OpenError> {
        Wal::open(config, identity, Arc::new(RealFiles))
    }

    fn open_store(
        &self,
        dir: &Path,
        config: &longhaul_storage::Config,
    ) -> Result<Arc<dyn Store>, TableFault> {
        Ok(Arc::new(RocksStore::open(dir, config)?))
    }

    fn space(&self, dir: &Path) -> Option<DiskSpace> {
        let disk = rustix::fs::statvfs(dir).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        Some(DiskSpace {
            bytes: bytes(disk.f_blocks),
            free_bytes: bytes(disk.f_bavail),
        })
    }
}
