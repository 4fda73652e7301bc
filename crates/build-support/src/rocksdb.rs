//! Describes the RocksDB libraries that can replace the bundled sources.

use std::{fmt, path::PathBuf};

use crate::cache;

/// The version of the bundled sources. The build script checks that they match.
pub const BUNDLED: Version = Version {
    major: 11,
    minor: 8,
    patch: 1,
};

/// A RocksDB version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    major: u32,
    minor: u32,
    patch: u32,
}

impl Version {
    /// Reads the version from the contents of `rocksdb/version.h`.
    #[must_use]
    pub fn from_header(header: &str) -> Option<Self> {
        let number = |part: &str| {
            let (_, rest) = header.split_once(&format!("#define ROCKSDB_{part} "))?;
            rest.split_whitespace().next()?.parse().ok()
        };
        Some(Self {
            major: number("MAJOR")?,
            minor: number("MINOR")?,
            patch: number("PATCH")?,
        })
    }

    /// Checks that this version has the C API of the bundled one. Minor releases add functions, and major ones remove them.
    ///
    /// # Errors
    /// Returns a message that names the supported versions.
    pub fn check_compatible(self) -> Result<(), String> {
        let Self { major, minor, .. } = BUNDLED;
        if self.major == major && self.minor >= minor {
            return Ok(());
        }
        Err(format!(
            "found RocksDB {self}, but Longhaul needs {major}.{minor} or a later {major}.x"
        ))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// The location of conda-forge's RocksDB in the build cache. `cargo xtask` installs it, and unoptimized builds link it.
#[derive(Debug)]
pub struct Prebuilt {
    /// The conda environment.
    pub prefix: PathBuf,
}

impl Prebuilt {
    /// Returns the location, whether or not the library is installed. Returns `None` outside Linux, or without a cache.
    #[must_use]
    pub fn locate() -> Option<Self> {
        let prefix = cache::dir()?.join(format!("prebuilt-rocksdb/{BUNDLED}"));
        cfg!(target_os = "linux").then_some(Self { prefix })
    }

    /// Returns the path of the shared library.
    #[must_use]
    pub fn library(&self) -> PathBuf {
        self.prefix.join("lib/librocksdb.so")
    }

    /// Returns the path of the file that marks the installation as complete and working.
    #[must_use]
    pub fn marker(&self) -> PathBuf {
        self.prefix.join("complete")
    }

    /// Returns whether builds can use the library.
    #[must_use]
    pub fn is_installed(&self) -> bool {
        self.marker().is_file() && self.library().is_file()
    }
}

/// Returns whether `ROCKSDB_COMPILE` requests the bundled sources, as it does for the published `librocksdb-sys`.
#[must_use]
pub fn must_compile() -> bool {
    std::env::var("ROCKSDB_COMPILE").is_ok_and(|it| it == "1" || it.eq_ignore_ascii_case("true"))
}

/// Returns the directory of the user's own library, from `ROCKSDB_LIB_DIR`.
#[must_use]
pub fn system_dir() -> Option<PathBuf> {
    let dir = std::env::var_os("ROCKSDB_LIB_DIR")?;
    (!dir.is_empty()).then(|| dir.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_or_a_later_minor_release_is_compatible() {
        let Version { major, minor, .. } = BUNDLED;
        for (major, minor, expected) in [
            (major, minor, true),
            (major, minor + 10, true),
            (major, minor - 1, false),
            (major - 1, minor + 1, false),
            (major + 1, minor, false),
        ] {
            let header = format!(
                "#define ROCKSDB_MAJOR {major}\n#define ROCKSDB_MINOR {minor}\n#define ROCKSDB_PATCH 0\n"
            );
            let version = Version::from_header(&header).expect("a version");
            assert_eq!(version.to_string(), format!("{major}.{minor}.0"));
            assert_eq!(version.check_compatible().is_ok(), expected, "{version}");
        }
        assert_eq!(Version::from_header("#define ROCKSDB_MAJOR 11\n"), None);
    }
}
