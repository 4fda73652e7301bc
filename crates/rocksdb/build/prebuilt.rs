//! Links the prebuilt shared library in the build cache.
//!
//! The server and every test program must find the library without `LD_LIBRARY_PATH`, but Cargo does not let a dependency
//! set their rpath. So they link against an import library: a stub with the same functions, whose soname is the absolute
//! path of the real library. The linker records that path, and the stub is never loaded.

use std::{env, fs, path::Path};

use longhaul_build_support::rocksdb::Prebuilt;

use crate::{Result, headers};

/// Returns the library if it is installed and this is an unoptimized, native build.
pub(crate) fn for_this_build() -> Result<Option<Prebuilt>> {
    let applies = env::var("PROFILE")? == "debug"
        && env::var("OPT_LEVEL")? == "0"
        && env::var("TARGET")? == env::var("HOST")?;
    Ok(Prebuilt::locate().filter(|prebuilt| applies && prebuilt.is_installed()))
}

/// Builds the import library, and links it.
pub(crate) fn link(prebuilt: &Prebuilt, out: &Path) -> Result<()> {
    // If the cache is deleted, the next build chooses again.
    println!("cargo::rerun-if-changed={}", prebuilt.library().display());
    let bindings = headers::write_bindings(&prebuilt.prefix.join("include"), out)?;
    let declarations = bindings.split("pub fn ").skip(1);
    let names = declarations.filter_map(|it| it.split('(').next());
    let stubs = String::from_iter(names.map(|name| format!("void {name}(void) {{}}\n")));
    fs::write(out.join("import.c"), stubs)?;
    let status = cc::Build::new()
        .try_get_compiler()?
        .to_command()
        .current_dir(out)
        .args(["-shared", "import.c", "-o", "librocksdb_import.so"])
        .args(["-Xlinker", "-soname", "-Xlinker"])
        .arg(prebuilt.library())
        .status()?;
    if !status.success() {
        return Err("cannot link the prebuilt RocksDB; set ROCKSDB_COMPILE=1 to compile the bundled sources".into());
    }
    println!("cargo::rustc-link-search=native={}", out.display());
    println!("cargo::rustc-link-lib=dylib=rocksdb_import");
    Ok(())
}
