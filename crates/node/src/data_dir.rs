//! The data directory of a node. It is locked by one process, and belongs to one node of one cluster.
//!
//! ```text
//! longhaul-data/
//!   LOCK            held while a process uses the directory; its process id
//!   identity.json   format, id of the directory, cluster and node, number of starts
//!   founding.json   how this node joined or formed its cluster
//!   catalog         this node's copy of the replicated catalog: members, placement, task hubs, key of tokens
//!   wal/            the write-ahead log       wal.watermark   its minimum length, to detect truncation
//!   state/          the state of instances, as of the last checkpoint
//!   reserve/        disk space reserved for a start on a full disk; may be missing
//!   last-backup     time of the last backup of the cluster, for metrics; may be missing
//!   backup-check.json the last result of the checks of the continuous backup
//!   asks-for-sign-in marks a directory that a release with sign-in has created
//!   credentials/    the keys and certificates that the node has generated
//!   newest-protocol the newest protocol version that was used
//!   .restoring/     the data while `longhaul restore` writes it
//!   restored        marks such data until its first start
//!   standby/        the data of a standby, instead of all the above; `promoted` marks the directory afterwards
//!   predecessor     the cluster that this one has taken over from, until `promoted.json` says so in the bucket
//!   before-recovery/ the data before `longhaul recover`
//!   delete-when-unlocked marks the directory of `longhaul dev --ephemeral`
//!   removed         marks the data of a node that was removed from its cluster
//!   gone-*/         such data, after the node has joined as a new one; deleted after a day
//!   damaged/        damaged data, from when the node joins as a new one until its replicas are rebuilt
//!   rejoin.json     the damage, and the cluster to join; deleted a day after the replicas were rebuilt
//! ```
//!
//! A node detects at its start if another part was lost. A member of a cluster then [rejoins](crate::rejoin).

mod damaged;
mod ephemeral;
mod identity;
mod lock;
mod newest_protocol;
mod removed;
mod reserve;
mod restoring;

#[cfg(test)]
mod tests;

use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use longhaul_types::NodeId;
use longhaul_wal::{Files, RealFiles};

pub(crate) use damaged::{DamagedData, RejoinRecord};
pub use ephemeral::remove_abandoned;
pub use identity::{Identity, IdentityError, Membership, hex};
pub use lock::LockError;
pub use longhaul_cluster::durable_file::{FileError, Sync};
pub(crate) use reserve::{PAUSE as RESERVE_PAUSE, Reserve, occupy};
pub(crate) use restoring::{Restoring, Scratch, finish_moving, has_data, move_aside, remove};

use ephemeral::EphemeralDir;
use lock::DirLock;
use longhaul_cluster::durable_file::{DurableFile, failed};

/// A data directory that this process has locked. Dropping it releases the lock, and deletes the directory if it is
/// ephemeral.
#[derive(Debug)]
pub struct DataDir {
    dir: Directory,
    identity: Identity,
    /// Why the stored identity cannot be used. The node must not start with the one above then.
    identity_damage: Option<String>,
    reserve: Reserve,
    /// Declared before the lock, so that the directory is deleted while it is still locked.
    ephemeral: Option<EphemeralDir>,
    _lock: Option<DirLock>,
}

/// A directory in a file system.
#[derive(Debug, Clone)]
struct Directory {
    files: Arc<dyn Files>,
    path: PathBuf,
    sync: Sync,
}

impl Directory {
    fn file(&self, name: &str) -> DurableFile {
        DurableFile {
            files: self.files.clone(),
            path: self.path.join(name),
            sync: self.sync,
        }
    }
}

/// The reason why a directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A file operation failed.
    #[error(transparent)]
    File(#[from] FileError),
    /// Another process uses it.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// Its identity cannot be read.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// It has data, but no identity.
    #[error(
        "{dir} contains {found} but no identity.json, which says which node the data belongs to; restore the file, or choose another data directory with --data"
    )]
    Orphaned {
        /// The directory.
        dir: PathBuf,
        /// The data that was found in it.
        found: &'static str,
    },
    /// A restore into it has not ended.
    #[error(
        "the restore into {dir} was interrupted; run `longhaul restore` again, or empty the directory to start without the backup"
    )]
    HalfRestored {
        /// The directory.
        dir: PathBuf,
    },
    /// A recovery in it has not ended.
    #[error(
        "the recovery in {dir} was interrupted; run `longhaul recover` again, and delete nothing: the directory may have the last replica"
    )]
    HalfRecovered {
        /// The directory.
        dir: PathBuf,
    },
    /// It belongs to a standby.
    #[error(
        "{dir} has the data of a standby; run it with `longhaul standby run`, and make it serve with `longhaul standby promote`"
    )]
    Standby {
        /// The directory.
        dir: PathBuf,
    },
    /// A backup cannot be restored into it, because it has data.
    #[error(
        "{dir} is not empty: it has the data of a node; move its content away, or choose another directory with --data"
    )]
    NotEmpty {
        /// The directory.
        dir: PathBuf,
    },
    /// Its node was removed from the cluster.
    #[error(
        "{dir} belongs to a node that was removed from its cluster; to join as a new node, set node.rejoin = true, or choose another data directory with --data"
    )]
    Removed {
        /// The directory.
        dir: PathBuf,
    },
    /// It already belongs to another node or cluster.
    #[error(
        "{dir} belongs to node {node} of cluster {cluster} and cannot be used for another node; choose another data directory with --data"
    )]
    Taken {
        /// The directory.
        dir: PathBuf,
        /// The node that it belongs to.
        node: NodeId,
        /// The id of the cluster that it belongs to.
        cluster: String,
    },
}

/// Without this file, release 0.5 would open the node to everyone after a rollback.
const ASKS_FOR_SIGN_IN: &str = "asks-for-sign-in";

/// The directory with the keys and certificates that the node has generated. It stays when the data is replaced.
pub const CREDENTIALS: &str = "credentials";

/// See [`DataDir::predecessor_file`].
const PREDECESSOR: &str = "predecessor";

/// The directory in which the old data of a node stays after a recovery.
pub const BEFORE_RECOVERY: &str = "before-recovery";

/// The directory with the data of a standby.
pub(crate) const STANDBY: &str = "standby";

/// The entries that hold the data of a node.
const DATA: [&str; 4] = ["wal", "wal.watermark", "state", "catalog"];

/// The record of how the node joined or formed its cluster.
const FORMATION_RECORD: &str = "founding.json";

/// Values for the identity of a new directory.
#[derive(Debug, Clone, Copy)]
pub struct Fresh {
    /// Its id.
    pub directory: [u8; 16],
    /// The current time.
    pub now: SystemTime,
    /// Whether to begin anew in the directory of a node that was removed from its cluster.
    pub rejoin: bool,
}

impl DataDir {
    /// Opens and locks `path`. Creates it if it does not exist, with the identity from `fresh`.
    ///
    /// # Errors
    /// It is in use, has another format, or is damaged: see [`OpenError`].
    pub fn open(path: &Path, fresh: Fresh) -> Result<Self, OpenError> {
        create(path)?;
        // An absolute path, because messages may be read in another working directory.
        let path = path.canonicalize().map_err(failed("find", path))?;
        let lock = DirLock::take(&path)?;
        ephemeral::keep(&path)?;
        Self::open_in(path, lock, fresh, Sync::Always, None)
    }

    /// Creates a temporary directory, in which nothing is synced and which is deleted when it is dropped. First deletes
    /// the ones that killed processes have left.
    ///
    /// # Errors
    /// It cannot be created.
    pub fn ephemeral(fresh: Fresh) -> Result<Self, OpenError> {
        let parent = std::env::temp_dir();
        remove_abandoned(&parent);
        let (dir, lock) = EphemeralDir::create(&parent)?;
        Self::open_in(dir.path().to_owned(), lock, fresh, Sync::Never, Some(dir))
    }

    fn open_in(
        path: PathBuf,
        lock: DirLock,
        fresh: Fresh,
        sync: Sync,
        ephemeral: Option<EphemeralDir>,
    ) -> Result<Self, OpenError> {
        if removed::is_marked(&path) {
            if !fresh.rejoin {
                return Err(OpenError::Removed { dir: path });
            }
            removed::set_aside(&path, fresh.now, sync)?;
        }
        removed::clean(&path, fresh.now)?;
        damaged::finish_moving(&path, fresh, sync)?;
        let (files, reserve) = (Arc::new(RealFiles), Reserve::of(&path));
        Ok(Self {
            reserve,
            _lock: Some(lock),
            ephemeral,
            ..Self::begin(Directory { files, path, sync }, fresh)?
        })
    }

    /// Opens a directory of a simulated file system, which needs neither a lock nor a reserve.
    ///
    /// # Errors
    /// It has another format, or is damaged: see [`OpenError`].
    pub fn simulated(files: Arc<dyn Files>, path: &Path, fresh: Fresh) -> Result<Self, OpenError> {
        let (path, sync) = (path.to_owned(), Sync::Always);
        Self::begin(Directory { files, path, sync }, fresh)
    }

    /// Reads or creates the identity, and counts this start.
    fn begin(dir: Directory, fresh: Fresh) -> Result<Self, OpenError> {
        let file = dir.file(identity::FILE_NAME);
        let mut identity = match Identity::read(&file)? {
            Some(identity) => identity,
            None => {
                check_empty(&dir)?;
                dir.file(ASKS_FOR_SIGN_IN).create_empty()?;
                Identity::create(fresh.directory, fresh.now)
            }
        };
        // Written before it is used, so that no two starts have the same incarnation.
        identity.incarnation += 1;
        identity.write(&file)?;
        Ok(Self {
            dir,
            identity,
            identity_damage: None,
            reserve: Reserve::default(),
            _lock: None,
            ephemeral: None,
        })
    }

    /// Returns its identity.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Records permanently which node the directory belongs to. Does nothing if the same node is recorded already.
    ///
    /// # Errors
    /// It belongs to another node, or the identity cannot be written.
    pub fn become_member(&mut self, membership: Membership) -> Result<(), OpenError> {
        match self.identity.membership {
            Some(known) if known == membership => Ok(()),
            Some(known) => Err(OpenError::Taken {
                dir: self.dir.path.clone(),
                node: known.node,
                cluster: hex(&known.cluster_id),
            }),
            None => Ok(self.change(|identity| identity.membership = Some(membership))?),
        }
    }

    /// Records that the write-ahead log was created. If it is missing at a later start, the node does not start.
    ///
    /// # Errors
    /// The identity cannot be written.
    pub fn note_log(&mut self) -> Result<(), FileError> {
        if self.identity.has_log {
            return Ok(());
        }
        self.change(|identity| identity.has_log = true)
    }

    /// Records `format`, unless the directory already has a later one.
    pub(crate) fn raise_format(&mut self, format: u32) -> Result<(), FileError> {
        self.change(|identity| identity.format = identity.format.max(format))
    }

    /// Returns a handle that raises the format. The identity must not change in other ways from now on.
    pub(crate) fn format_raiser(&self) -> FormatRaiser {
        FormatRaiser {
            file: self.dir.file(identity::FILE_NAME),
            identity: self.identity.clone(),
        }
    }

    fn change(&mut self, change: impl FnOnce(&mut Identity)) -> Result<(), FileError> {
        let mut identity = self.identity.clone();
        change(&mut identity);
        identity.write(&self.dir.file(identity::FILE_NAME))?;
        self.identity = identity;
        Ok(())
    }

    /// Returns whether the data was restored from a backup, and has not been served yet.
    pub(crate) fn is_newly_restored(&self) -> bool {
        self.dir.file(restoring::MARK).exists()
    }

    /// Records that the restored data is served from now on.
    pub(crate) fn keep_restored(&self) -> Result<(), FileError> {
        restoring::unmark(&self.dir.path, self.dir.sync)
    }

    /// Deletes the restored data, so that the directory is that of a new node. After a crash, it is still newly restored.
    pub(crate) fn discard_restored(&mut self, fresh: Fresh) -> Result<(), FileError> {
        restoring::remove_data(&self.dir.path)?;
        self.change(|identity| {
            *identity = Identity {
                incarnation: 1,
                ..Identity::create(fresh.directory, fresh.now)
            };
        })?;
        restoring::unmark(&self.dir.path, self.dir.sync)
    }

    /// Returns the file to create when this node is removed from its cluster. The next start does not use the data then.
    pub(crate) fn removal_mark(&self) -> DurableFile {
        self.dir.file(removed::MARK)
    }

    /// Returns whether it is deleted at the end.
    #[must_use]
    pub fn is_ephemeral(&self) -> bool {
        self.ephemeral.is_some()
    }

    /// Returns whether its files are synced.
    #[must_use]
    pub fn sync(&self) -> Sync {
        self.dir.sync
    }

    /// Returns its path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.dir.path
    }

    /// Returns the disk space that is reserved for a start on a full disk.
    #[must_use]
    pub(crate) fn reserve(&self) -> Reserve {
        self.reserve.clone()
    }

    /// Returns the record of how this node joined or formed its cluster.
    #[must_use]
    pub fn formation_record(&self) -> DurableFile {
        self.dir.file(FORMATION_RECORD)
    }

    /// Returns the file with the id of the cluster that this one has taken over from, while that one has not been told.
    pub(crate) fn predecessor_file(&self) -> DurableFile {
        self.dir.file(PREDECESSOR)
    }

    /// Returns the file with the versions of the catalog that wait for the bucket.
    pub(crate) fn waiting_catalogs_file(&self) -> DurableFile {
        self.dir.file("waiting-catalogs")
    }

    /// Returns the file with the last result of the backup's checks.
    pub(crate) fn last_check_file(&self) -> DurableFile {
        self.dir.file("backup-check.json")
    }

    /// Returns the file with the leases that workers had when the node stopped.
    pub(crate) fn leases_file(&self) -> DurableFile {
        self.dir.file("leases")
    }

    /// Returns this node's copy of the catalog.
    #[must_use]
    pub fn catalog_file(&self) -> DurableFile {
        self.dir.file("catalog")
    }

    /// Returns the directory of the write-ahead log.
    #[must_use]
    pub fn wal_dir(&self) -> PathBuf {
        self.dir.path.join("wal")
    }

    /// Returns the directory of the state.
    #[must_use]
    pub fn state_dir(&self) -> PathBuf {
        self.dir.path.join("state")
    }
}

/// Raises the format of a data directory, so that the releases which cannot read its content reject it.
#[derive(Clone)]
pub(crate) struct FormatRaiser {
    file: DurableFile,
    identity: Identity,
}

impl FormatRaiser {
    /// Writes `format`, unless the directory had it or a later one when this handle was made. Later calls must not name a lower one.
    pub(crate) fn raise(mut self, format: u32) -> Result<(), FileError> {
        if self.identity.format >= format {
            return Ok(());
        }
        self.identity.format = format;
        self.identity.write(&self.file)
    }
}

/// Returns whether a process uses the directory.
pub(crate) fn is_in_use(dir: &Path) -> bool {
    DirLock::is_held(dir)
}

/// Creates a directory that only its owner can read, unless it exists.
///
/// # Errors
/// It cannot be created.
pub fn create(path: &Path) -> Result<(), FileError> {
    if path.exists() {
        return Ok(());
    }
    let path = &std::path::absolute(path).map_err(failed("find", path))?;
    let created = fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path);
    created.map_err(failed("create", path))?;
    DurableFile::real(path, Sync::Always).sync_directory()
}

/// Checks that a directory without an identity has no data of a node. Other files are allowed, because volumes have
/// directories of their own, such as `lost+found`.
fn check_empty(dir: &Directory) -> Result<(), OpenError> {
    if [BEFORE_RECOVERY, restoring::MOVING]
        .iter()
        .any(|it| dir.file(it).exists())
    {
        return Err(OpenError::HalfRecovered {
            dir: dir.path.clone(),
        });
    }
    if dir.file(STANDBY).exists() {
        return Err(OpenError::Standby {
            dir: dir.path.clone(),
        });
    }
    if dir.file(restoring::DRAFT).exists() {
        return Err(OpenError::HalfRestored {
            dir: dir.path.clone(),
        });
    }
    match DATA.into_iter().find(|name| dir.file(name).exists()) {
        Some(found) => Err(OpenError::Orphaned {
            dir: dir.path.clone(),
            found,
        }),
        None => Ok(()),
    }
}
