//! Finds the sources of RocksDB, which are in the published crate `librocksdb-sys`.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

use crate::Result;

/// The workspace whose lock file names that crate.
const WORKSPACE: &str = "sources/Cargo.toml";

/// Returns the directory of the published crate. Cargo downloads it if it is not there.
pub(crate) fn dir() -> Result<PathBuf> {
    let output = Command::new(env::var("CARGO")?)
        .args(["metadata", "--format-version=1", "--locked"])
        .args(["--filter-platform", &env::var("HOST")?])
        .arg("--manifest-path")
        .arg(Path::new(&env::var("CARGO_MANIFEST_DIR")?).join(WORKSPACE))
        .output()?;
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr);
        let advice = "to build without a network, prepare them with `cargo vendor --sync crates/rocksdb/sources/Cargo.toml`, or \
                      with `cargo fetch --manifest-path crates/rocksdb/sources/Cargo.toml`";
        return Err(
            format!("cargo cannot fetch the sources of RocksDB; {advice}\n{reason}").into(),
        );
    }
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let published = packages
        .filter(|package| package["name"] == "librocksdb-sys")
        .filter_map(|package| package["manifest_path"].as_str())
        .filter_map(|manifest| Path::new(manifest).parent())
        .next();
    Ok(published
        .ok_or("the published crate librocksdb-sys is not in the lock file of its sources")?
        .to_owned())
}
