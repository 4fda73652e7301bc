//! Reads the RocksDB headers in an include directory.

use std::{fs, path::Path};

use longhaul_build_support::rocksdb::Version;

use crate::Result;

/// Returns the version, or `None` if the directory has no RocksDB headers.
pub(crate) fn version(include: &Path) -> Option<Version> {
    Version::from_header(&fs::read_to_string(include.join("rocksdb/version.h")).ok()?)
}

/// Writes `bindings.rs`, and returns its contents.
pub(crate) fn write_bindings(include: &Path, out: &Path) -> Result<String> {
    let bindings = bindgen::Builder::default()
        .header(format!("{}/rocksdb/c.h", include.display()))
        .derive_debug(false)
        .generate_comments(false)
        .layout_tests(false)
        .blocklist_type("max_align_t")
        .ctypes_prefix("libc")
        .generate()?
        .to_string();
    fs::write(out.join("bindings.rs"), &bindings)?;
    Ok(bindings)
}
