//! Tells damage from the other reasons why a start fails: a wrong directory, missing permissions, a newer format or a full disk.
//! An error counts as damage only if it is listed here.

use std::error::Error;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

use longhaul_cluster::formation::FormationError;
use longhaul_cluster::{DecodeFault, meta};
use longhaul_engine::TableFault;
use longhaul_replication::{RolledBack, StateLost};
use longhaul_storage::means_damage;
use longhaul_wal::OpenError;
use serde::{Deserialize, Serialize};

use crate::data_dir::DataDir;
use crate::files::StateMissing;

/// Lost data in a data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Damage {
    /// The id of the data directory.
    pub(crate) directory: [u8; 16],
    /// The path of the damaged file, or of its directory if the file is not known.
    pub(crate) file: String,
    /// The error that has revealed it.
    pub(crate) problem: String,
}

impl Damage {
    pub(crate) fn new(directory: [u8; 16], file: &Path, problem: &dyn Display) -> Self {
        Self {
            directory,
            file: file.display().to_string(),
            problem: problem.to_string(),
        }
    }

    /// Returns the damage that has caused the error of a start, if any has.
    pub(super) fn behind(error: &anyhow::Error, data: &DataDir) -> Option<Self> {
        let of_catalog = error.is::<meta::StartError>();
        let mut causes = error.chain();
        let file = causes.find_map(|cause| damaged_file(cause, of_catalog, data))?;
        let problem = crate::error_text(error);
        Some(Self::new(data.identity().directory, &file, &problem))
    }
}

fn damaged_file(
    cause: &(dyn Error + 'static),
    of_catalog: bool,
    data: &DataDir,
) -> Option<PathBuf> {
    if let Some(error) = cause.downcast_ref::<OpenError>() {
        return error.damaged_file().map(Path::to_owned);
    }
    if let Some(fault) = cause.downcast_ref::<TableFault>() {
        return damaged_file_of_state(&fault.reason, data.state_dir());
    }
    if let Some(error) = cause.downcast_ref::<FormationError>() {
        return match error {
            FormationError::Record(fault) if fault.is_damage() => {
                Some(data.formation_record().path)
            }
            FormationError::OtherRecord { .. } => Some(data.identity_file()),
            _ => None,
        };
    }
    if let Some(fault) = cause.downcast_ref::<DecodeFault>() {
        return fault.is_damage().then(|| data.catalog_file().path);
    }
    // The chain of causes skips the error inside an `io::Error`.
    let inner = cause
        .downcast_ref::<io::Error>()
        .and_then(io::Error::get_ref);
    let is_state_lost = cause.is::<StateMissing>() || inner.is_some_and(|it| it.is::<StateLost>());
    match is_state_lost {
        true if of_catalog => Some(data.catalog_file().path),
        true => Some(data.state_dir()),
        false => cause.is::<RolledBack>().then(|| data.path().to_owned()),
    }
}

/// Returns the first file that an error of RocksDB names, or else `dir`, if the error means damage.
fn damaged_file_of_state(reason: &str, dir: PathBuf) -> Option<PathBuf> {
    let prefix = format!("{}/", dir.display());
    let named = reason
        .split_once(&prefix)
        .and_then(|(_, rest)| rest.split([' ', ':']).next());
    means_damage(reason).then(|| match named {
        Some(name) => dir.join(name),
        None => dir,
    })
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use anyhow::anyhow;
    use longhaul_replication::StartError;

    use super::*;
    use crate::data_dir::Fresh;

    #[test]
    fn only_lost_bytes_of_the_database_are_damage() {
        let open = "While open a file for random read: /d/state/000031.sst";
        let blame = "The file /d/state/MANIFEST-000021 may be corrupted.";
        let of_table = |cause: &str| format!("Corruption: IO error: {cause}  {blame}");
        for (reason, expected) in [
            (
                format!("Corruption: checksum mismatch  {blame}"),
                Some("/d/state/MANIFEST-000021"),
            ),
            (
                "Corruption: CURRENT file corrupted".to_owned(),
                Some("/d/state"),
            ),
            (
                of_table(&format!(
                    "No such file or directory: {open}: No such file or directory"
                )),
                Some("/d/state/000031.sst"),
            ),
            (of_table(&format!("{open}: Permission denied")), None),
            (of_table(&format!("{open}: Too many open files")), None),
            (
                "IO error: No space left on device: While appending to file: /d/state/000032.log"
                    .to_owned(),
                None,
            ),
            (
                "IO error: While fsync: /d/state: Input/output error".to_owned(),
                None,
            ),
            (
                "IO error: While lock file: /d/state/LOCK: Resource temporarily unavailable"
                    .to_owned(),
                None,
            ),
        ] {
            let found = damaged_file_of_state(&reason, "/d/state".into());
            assert_eq!(found, expected.map(PathBuf::from), "{reason}");
        }
    }

    #[test]
    fn damage_is_found_among_the_causes_of_an_error() {
        let fresh = Fresh {
            directory: [1; 16],
            now: SystemTime::UNIX_EPOCH,
            rejoin: false,
        };
        let data = DataDir::ephemeral(fresh).expect("created");
        let lost = || StartError::Recovery(io::Error::other(StateLost { first_lost: 3 }).into());
        let denied = io::Error::from(io::ErrorKind::PermissionDenied);
        for (error, expected) in [
            (anyhow::Error::new(lost()), Some(data.state_dir())),
            (
                anyhow::Error::new(meta::StartError::Group(lost())),
                Some(data.catalog_file().path),
            ),
            (anyhow::Error::new(StateMissing), Some(data.state_dir())),
            (anyhow!(RolledBack), Some(data.path().to_owned())),
            (anyhow::Error::new(denied), None),
            (anyhow!("belongs to another node"), None),
        ] {
            let error = error.context("cannot start");
            let found = Damage::behind(&error, &data).map(|it| PathBuf::from(it.file));
            assert_eq!(found, expected, "{error:#}");
        }
    }
}
