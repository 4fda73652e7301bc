//! The file of a backup with the hashes of keys, the lock-outs and the settings of task hubs: 8 bytes of XXH3, big-endian, and
//! then the content, which only servers read.
//!
//! The manifest does not list it, because release 0.2 refuses manifests with unknown fields, and has to read the backups that are
//! taken during an upgrade.

use std::io::{self, Write};
use std::path::Path;

use xxhash_rust::xxh3::xxh3_64;

use super::Problem;
use super::directory::create_file;

const FILE_NAME: &str = "keys-and-settings";

/// Writes the file into the backup in `dir`.
pub fn write(dir: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = create_file(&dir.join(FILE_NAME))?;
    file.write_all(&xxh3_64(content).to_be_bytes())?;
    file.write_all(content)?;
    file.sync_all()
}

/// Returns the content; `None` if the backup in `dir` has no such file, as those of releases before 0.3.
///
/// # Errors
/// The file is damaged or cannot be read.
pub fn read(dir: &Path) -> Result<Option<Vec<u8>>, Problem> {
    let file = FILE_NAME.to_owned();
    let bytes = match std::fs::read(dir.join(FILE_NAME)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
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
