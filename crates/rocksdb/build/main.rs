//! Links RocksDB and generates the bindings for its C API. The first library that applies is used:
//!
//! ```text
//! system     the user's own, in ROCKSDB_LIB_DIR
//! prebuilt   conda-forge's, for unoptimized builds, if `cargo xtask` has installed it
//! library    the bundled sources, compiled once per machine; ROCKSDB_COMPILE=1 always selects these
//! ```

mod cache;
mod headers;
mod library;
mod prebuilt;
mod sources;
mod system;

use std::{
    env,
    error::Error,
    path::{Path, PathBuf},
    process::ExitCode,
};

use longhaul_build_support::rocksdb::{self, BUNDLED};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Environment variables that affect the choice of library.
const VARIABLES: [&str; 5] = [
    "LONGHAUL_CACHE",
    "ROCKSDB_COMPILE",
    "ROCKSDB_INCLUDE_DIR",
    "ROCKSDB_LIB_DIR",
    "ROCKSDB_STATIC",
];

fn main() -> ExitCode {
    println!("cargo::rerun-if-changed=build");
    for name in VARIABLES {
        println!("cargo::rerun-if-env-changed={name}");
    }
    match link() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn link() -> Result<()> {
    let out = PathBuf::from(env::var("OUT_DIR")?);
    if rocksdb::must_compile() {
        link_bundled(&out)
    } else if let Some(dir) = rocksdb::system_dir() {
        system::link(&dir, &out)
    } else if let Some(prebuilt) = prebuilt::for_this_build()? {
        prebuilt::link(&prebuilt, &out)
    } else {
        link_bundled(&out)
    }
}

fn link_bundled(out: &Path) -> Result<()> {
    let sources = sources::dir()?;
    let include = sources.join("rocksdb/include");
    if headers::version(&include) != Some(BUNDLED) {
        return Err("update `BUNDLED` in crates/build-support to match the RocksDB sources".into());
    }
    headers::write_bindings(&include, out)?;
    library::link(&sources, out)
}
