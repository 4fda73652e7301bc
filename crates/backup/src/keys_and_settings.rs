//! The file of a backup with the hashes of keys, the lock-outs and the settings of task hubs: 8 bytes of XXH3, big-endian, and
//! then the content, which only servers read.
//!
//! The manifest does not list it, because release 0.2 rejects manifests with unknown fields, and has to read the backups that are
//! taken during an upgrade. The release in the manifest tells whether it has to be there. An empty file stands for no keys.

use std::io::{self, Write};
use std::path::Path;

use xxhash_rust::xxh3::xxh3_64;

use super::Problem;
use super::directory::create_file;
use super::manifest::Manifest;

const FILE_NAME: &str = "keys-and-settings";

/// Beginnings of the releases whose backups lack the file.
const RELEASES_WITHOUT: [&str; 2] = ["0.1.", "0.2."];

const MISSING: &str = "it is missing, because it was not copied or a CLI before 0.3 took the backup; to do without \
                       keys, lock-outs and settings of task hubs, create an empty file of this name";

/// Writes the file into the backup in `dir`.
pub fn write(dir: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = create_file(&dir.join(FILE_NAME))?;
    file.write_all(&xxh3_64(content).to_be_bytes())?;
    file.write_all(content)?;
    file.sync_all()
}

/// Returns the content; `None` if the backup in `dir` has no keys, as those of releases before 0.3.
///
/// # Errors
/// The file is missing, damaged or cannot be read.
pub fn read(dir: &Path, manifest: &Manifest) -> Result<Option<Vec<u8>>, Problem> {
    let file = FILE_NAME.to_owned();
    let bytes = match std::fs::read(dir.join(FILE_NAME)) {
        Ok(bytes) if bytes.is_empty() => return Ok(None),
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            if RELEASES_WITHOUT
                .iter()
                .any(|it| manifest.version.starts_with(it))
            {
                return Ok(None);
            }
            let reason = MISSING.to_owned();
            return Err(Problem::Unreadable { file, reason });
        }
        Err(error) => {
            let reason = error.to_string();
            return Err(Problem::Unreadable { file, reason });
        }
    };
    match bytes.split_first_chunk() {
        Some((checksum, content)) if u64::from_be_bytes(*checksum) == xxh3_64(content) => {
            Ok(Some(content.to_vec()))
        }
        _ => {
            let reason = "its checksum differs".to_owned();
            Err(Problem::Damaged { file, reason })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_backups_of_earlier_releases_may_lack_the_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let read_as = |version: &str| {
            let version = version.to_owned();
            read(
                dir.path(),
                &Manifest {
                    version,
                    ..Manifest::default()
                },
            )
        };
        assert_eq!(read_as("0.2.0"), Ok(None));
        for later in ["0.3.0", "0.20.0"] {
            let problem = read_as(later).expect_err("missing").to_string();
            assert!(problem.contains("create an empty file"), "{problem}");
        }
        std::fs::write(dir.path().join(FILE_NAME), "").expect("written");
        assert_eq!(read_as("0.3.0"), Ok(None));
    }
}
