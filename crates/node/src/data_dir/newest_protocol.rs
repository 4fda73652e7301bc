//! Remembers the newest protocol version that the node has used, because an earlier release may be unable to read what was
//! written with it.

use longhaul_cluster::durable_file::FileError;

use super::DataDir;

/// Holds the version as text. It is not part of the identity, because earlier releases reject unknown fields there.
const FILE: &str = "newest-protocol";

impl DataDir {
    /// Notes that the node uses a protocol version from now on. Returns whether it has used a newer one before.
    ///
    /// # Errors
    /// The file cannot be read or written.
    pub(crate) fn has_used_newer(&self, version: u32) -> Result<bool, FileError> {
        let file = self.dir.file(FILE);
        let noted = file
            .read()?
            .and_then(|content| String::from_utf8(content).ok()?.parse().ok());
        if noted.is_none_or(|noted: u32| noted < version) {
            file.replace(version.to_string().as_bytes())?;
        }
        Ok(noted.is_some_and(|noted| noted > version))
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::super::Fresh;
    use super::*;

    fn directory() -> DataDir {
        let fresh = Fresh {
            directory: [1; 16],
            now: SystemTime::UNIX_EPOCH,
            rejoin: false,
        };
        DataDir::ephemeral(fresh).expect("created")
    }

    #[test]
    fn the_newest_version_is_remembered() {
        let data = directory();
        for (version, newer) in [
            (1, false),
            (4, false),
            (4, false),
            (1, true),
            (5, false),
            (4, true),
        ] {
            assert_eq!(data.has_used_newer(version).ok(), Some(newer), "{version}");
        }
    }
}
