//! Links the library in `ROCKSDB_LIB_DIR`, with the same variables as the published `librocksdb-sys`.

use std::{
    env,
    path::{Path, PathBuf},
};

use crate::{Result, headers, library};

/// Checks the library's version, and links it.
pub(crate) fn link(dir: &Path, out: &Path) -> Result<()> {
    let is_static = env::var_os("ROCKSDB_STATIC").is_some();
    let include = check_library(dir, is_static).and_then(|()| compatible_headers(dir));
    let include = include.map_err(|problem| {
        format!(
            "cannot use ROCKSDB_LIB_DIR={}: {problem}\nTo use the bundled RocksDB instead, unset ROCKSDB_LIB_DIR.",
            dir.display()
        )
    })?;
    println!("cargo::rerun-if-changed={}/rocksdb", include.display());
    headers::write_bindings(&include, out)?;
    println!("cargo::rustc-link-search=native={}", dir.display());
    if is_static {
        println!("cargo::rustc-link-lib=static=rocksdb");
        library::link_standard_library();
    } else {
        println!("cargo::rustc-link-lib=dylib=rocksdb");
    }
    Ok(())
}

fn check_library(dir: &Path, is_static: bool) -> Result<()> {
    let file = match is_static {
        true => "librocksdb.a".to_owned(),
        false => format!("librocksdb{}", env::consts::DLL_SUFFIX),
    };
    if dir.is_relative() {
        Err("the path must be absolute".into())
    } else if !dir.join(&file).is_file() {
        Err(format!("the directory does not contain {file}").into())
    } else {
        Ok(())
    }
}

/// Returns the include directory, which is next to the library in a build tree, or above it in an installation.
fn compatible_headers(dir: &Path) -> Result<PathBuf> {
    let candidates = match env::var_os("ROCKSDB_INCLUDE_DIR") {
        Some(include) => vec![include.into()],
        None => Vec::from_iter(dir.ancestors().take(3).map(|it| it.join("include"))),
    };
    let (version, include) = candidates
        .into_iter()
        .find_map(|include| Some((headers::version(&include)?, include)))
        .ok_or("cannot find the headers; set ROCKSDB_INCLUDE_DIR to the directory that contains rocksdb/version.h")?;
    version.check_compatible()?;
    Ok(include)
}
