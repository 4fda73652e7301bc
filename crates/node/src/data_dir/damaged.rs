//! Replaces the damaged data of a member with the identity of a new node.
//!
//! ```text
//! rejoin.json written ─► .damaged/ created ─► the data moves into it ─► new identity.json ─► .damaged/ becomes damaged/
//! ```
//!
//! While `.damaged/` exists, opening the directory completes these steps, so no node ever runs with a part of the old data. Only
//! the files of the old node move. Credentials, marks and the files of operators stay.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use longhaul_cluster::durable_file::{DurableFile, FileError, Sync, failed};
use longhaul_cluster::formation::{Peer, recorded_members};
use longhaul_wal::RealFiles;
use serde::{Deserialize, Serialize};

use super::identity::FILE_NAME as IDENTITY;
use super::lock::DirLock;
use super::{
    DATA, DataDir, Directory, FORMATION_RECORD, Fresh, Identity, IdentityError, OpenError, Reserve,
    create, remove,
};
use crate::rejoin::Damage;

/// The directory with the damaged data.
const ASIDE: &str = "damaged";
/// The same while the data moves into it.
pub(super) const MOVING: &str = ".damaged";
const RECORD: &str = "rejoin.json";

/// The directories that an operator may have put on volumes of their own.
const VOLUMES: [&str; 2] = ["wal", "state"];

/// Why and where a node has joined as a new one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RejoinRecord {
    pub(crate) damage: Damage,
    /// The only cluster that the node may join.
    pub(crate) cluster_id: [u8; 16],
    /// The names and addresses of its members, because the configuration may list none.
    pub(crate) members: Vec<(String, String)>,
    /// How many times in a row the node has rejoined without finishing a rebuild, including this time.
    pub(crate) attempt: u32,
    /// When the replicas were rebuilt, in seconds since 1970.
    pub(crate) rebuilt_at: Option<u64>,
}

impl RejoinRecord {
    pub(crate) fn members(&self) -> impl Iterator<Item = Peer> {
        self.members.iter().map(|(name, address)| Peer {
            name: name.as_str().into(),
            address: address.as_str().into(),
        })
    }
}

/// The damaged data in a data directory, and its record. Neither has to exist. All functions may block.
#[derive(Debug, Clone)]
pub(crate) struct DamagedData(Directory);

impl DamagedData {
    /// Returns the directory of the damaged data.
    pub(crate) fn path(&self) -> PathBuf {
        self.0.path.join(ASIDE)
    }

    pub(crate) fn exists(&self) -> bool {
        self.0.file(ASIDE).exists()
    }

    pub(crate) fn delete(&self) -> Result<(), FileError> {
        remove(&self.path())
    }

    pub(crate) fn record(&self) -> anyhow::Result<Option<RejoinRecord>> {
        let file = self.0.file(RECORD);
        let record = file.read()?.map(|it| serde_json::from_slice(&it));
        let record = record.transpose();
        record.with_context(|| format!("{} cannot be read", file.path.display()))
    }

    pub(crate) fn write_record(&self, record: &RejoinRecord) -> Result<(), FileError> {
        let content = serde_json::to_vec(record).expect("plain fields have a JSON form");
        self.0.file(RECORD).replace(&content)
    }

    pub(crate) fn delete_record(&self) -> Result<(), FileError> {
        remove(&self.0.path.join(RECORD))
    }

    /// Moves the node's data here, in place of earlier damaged data, and writes a new identity. May be repeated after an error.
    pub(crate) fn set_aside(&self, record: &RejoinRecord, fresh: Fresh) -> Result<(), FileError> {
        self.delete()?;
        self.write_record(record)?;
        create(&self.0.path.join(MOVING))?;
        finish_moving(&self.0.path, fresh, self.0.sync)
    }
}

/// Completes [`DamagedData::set_aside`], if it has begun.
pub(super) fn finish_moving(dir: &Path, fresh: Fresh, sync: Sync) -> Result<(), FileError> {
    let moving = dir.join(MOVING);
    if !moving.exists() {
        return Ok(());
    }
    for name in DATA
        .into_iter()
        .chain([FORMATION_RECORD, "leases", IDENTITY])
    {
        let (from, to) = (dir.join(name), moving.join(name));
        // An identity in both places is the new one of an interrupted attempt.
        if from.exists() && !to.exists() {
            fs::rename(&from, &to).map_err(failed("move", &from))?;
        }
    }
    let identity = DurableFile::real(dir.join(IDENTITY), sync);
    DurableFile::real(moving.join(IDENTITY), sync).sync_directory()?;
    identity.sync_directory()?;
    new_identity(fresh).write(&identity)?;
    fs::rename(&moving, dir.join(ASIDE)).map_err(failed("move", &moving))?;
    identity.sync_directory()
}

fn new_identity(fresh: Fresh) -> Identity {
    Identity {
        incarnation: 1,
        ..Identity::create(fresh.directory, fresh.now)
    }
}

impl DataDir {
    /// As [`DataDir::open`], but also opens a directory whose identity is damaged or missing, if its formation record names its
    /// cluster. See [`DataDir::identity_damage`].
    pub(crate) fn open_of_member(path: &Path, fresh: Fresh) -> Result<Self, OpenError> {
        let error = match Self::open(path, fresh) {
            Err(error) => error,
            opened => return opened,
        };
        let problem = match &error {
            OpenError::Identity(IdentityError::Damaged { reason, .. }) => {
                format!("{IDENTITY} is damaged: {reason}")
            }
            OpenError::Orphaned { .. } => format!("{IDENTITY} is missing"),
            _ => return Err(error),
        };
        let dir = Directory {
            files: Arc::new(RealFiles),
            path: path.canonicalize().map_err(failed("find", path))?,
            sync: Sync::Always,
        };
        if !matches!(recorded_members(&dir.file(FORMATION_RECORD)), Ok(Some(_))) {
            return Err(error);
        }
        Ok(Self {
            _lock: Some(DirLock::take(&dir.path)?),
            reserve: Reserve::of(&dir.path),
            dir,
            identity: new_identity(fresh),
            identity_damage: Some(problem),
            ephemeral: None,
        })
    }

    /// Returns the damage to its identity, if there is any. The node must not start before its data has been set aside.
    pub(crate) fn identity_damage(&self) -> Option<Damage> {
        let problem = self.identity_damage.as_ref()?;
        Some(Damage::new(
            self.identity.directory,
            &self.identity_file(),
            problem,
        ))
    }

    pub(crate) fn identity_file(&self) -> PathBuf {
        self.dir.path.join(IDENTITY)
    }

    pub(crate) fn damaged_data(&self) -> DamagedData {
        DamagedData(self.dir.clone())
    }

    /// Continues with the identity that [`DamagedData::set_aside`] has written.
    pub(crate) fn begin_anew(&mut self, fresh: Fresh) {
        (self.identity, self.identity_damage) = (new_identity(fresh), None);
    }

    /// Rejects a log or a state that looks like a volume that is not mounted. Opening it would create files there, and report its
    /// data as lost.
    pub(crate) fn check_volumes(&self) -> anyhow::Result<()> {
        // A simulated directory has no lock, and no real path.
        if !self.identity.has_log || self._lock.is_none() {
            return Ok(());
        }
        for path in VOLUMES.map(|name| self.dir.path.join(name)) {
            let is_empty = fs::read_dir(&path).is_ok_and(|mut it| it.next().is_none());
            let leads_nowhere = path.is_symlink() && !path.exists();
            ensure!(
                !is_empty && !leads_nowhere,
                "{} has no files, although the node has run before; mount its volume, or remove it if its data is lost",
                path.display()
            );
        }
        Ok(())
    }

    /// Checks that the data can be set aside by renaming, and would be created on the same volumes again.
    pub(crate) fn check_movable(&self) -> anyhow::Result<()> {
        let device = |path: &Path| fs::metadata(path).ok().map(|it| it.dev());
        let ours = device(&self.dir.path);
        for path in VOLUMES.map(|name| self.dir.path.join(name)) {
            ensure!(
                !path.is_symlink() && device(&path).is_none_or(|it| Some(it) == ours),
                "{} is a link or a volume of its own, so the node cannot set its data aside; replace the node",
                path.display()
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use longhaul_types::NodeId;

    use super::super::{CREDENTIALS, Membership};
    use super::*;

    fn fresh(directory: u8) -> Fresh {
        Fresh {
            directory: [directory; 16],
            now: SystemTime::UNIX_EPOCH,
            rejoin: false,
        }
    }

    fn record() -> RejoinRecord {
        RejoinRecord {
            damage: Damage::new([1; 16], Path::new("wal"), &"it is damaged"),
            cluster_id: [7; 16],
            members: vec![("n2".to_owned(), "n2:8081".to_owned())],
            attempt: 1,
            rebuilt_at: None,
        }
    }

    const OLD: [&str; 5] = ["wal", "wal.watermark", "state", "catalog", FORMATION_RECORD];
    const KEPT: [&str; 3] = [CREDENTIALS, "node.toml", "before-recovery"];

    /// Returns the directory of a member, in which each file has its name as its content.
    fn of_member(dir: &Path) -> DataDir {
        let mut data = DataDir::open(dir, fresh(1)).expect("created");
        let membership = Membership {
            cluster_id: [7; 16],
            node: NodeId(1),
        };
        data.become_member(membership).expect("written");
        data.note_log().expect("written");
        for name in OLD.into_iter().chain(KEPT) {
            fs::write(dir.join(name), name).expect("written");
        }
        data
    }

    fn check_set_aside(dir: &Path) {
        let data = DataDir::open(dir, fresh(2)).expect("opens");
        let identity = data.identity();
        assert_eq!((identity.directory, identity.membership), ([2; 16], None));
        assert_eq!(data.damaged_data().record().expect("read"), Some(record()));
        for name in OLD {
            assert!(!dir.join(name).exists(), "{name}");
            let moved = fs::read_to_string(dir.join(ASIDE).join(name));
            assert_eq!(moved.expect("moved"), name);
        }
        assert!(KEPT.iter().all(|name| dir.join(name).exists()));
        let old = DataDir::open(&dir.join(ASIDE), fresh(3)).expect("a whole directory");
        assert_eq!(old.identity().directory, [1; 16]);
    }

    #[test]
    fn the_data_replaces_earlier_damaged_data_and_the_credentials_stay() {
        let dir = tempfile::tempdir().expect("a directory");
        let damaged = of_member(dir.path()).damaged_data();
        fs::create_dir_all(damaged.path().join("earlier")).expect("created");
        damaged.set_aside(&record(), fresh(2)).expect("set aside");
        assert!(!damaged.path().join("earlier").exists());
        check_set_aside(dir.path());
    }

    #[test]
    fn the_next_start_finishes_after_a_crash_at_any_step() {
        let names = Vec::from_iter(OLD.into_iter().chain([IDENTITY]));
        for steps in 0..=names.len() + 1 {
            let dir = tempfile::tempdir().expect("a directory");
            let damaged = of_member(dir.path()).damaged_data();
            damaged.write_record(&record()).expect("written");
            let moving = dir.path().join(MOVING);
            fs::create_dir(&moving).expect("created");
            for name in names.iter().take(steps) {
                fs::rename(dir.path().join(name), moving.join(name)).expect("moved");
            }
            if steps > names.len() {
                let file = DurableFile::real(dir.path().join(IDENTITY), Sync::Never);
                new_identity(fresh(9)).write(&file).expect("written");
            }
            assert!(super::super::has_data(dir.path()));
            check_set_aside(dir.path());
        }
    }

    #[test]
    fn a_volume_that_is_not_mounted_is_not_taken_for_damage() {
        let dir = tempfile::tempdir().expect("a directory");
        let (data, log) = (of_member(dir.path()), dir.path().join("wal"));
        fs::remove_file(&log).expect("removed");
        data.check_volumes().expect("lost, which opening reports");
        data.check_movable().expect("on one volume");
        fs::create_dir(&log).expect("created");
        data.check_volumes().expect_err("an empty mount point");
        fs::remove_dir(&log).expect("removed");
        std::os::unix::fs::symlink(dir.path().join("elsewhere"), &log).expect("linked");
        data.check_volumes().expect_err("a link to nothing");
        data.check_movable().expect_err("a link");
    }
}
