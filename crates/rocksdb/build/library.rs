//! Compiles `librocksdb.a`.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use longhaul_build_support::jobs;
use xxhash_rust::xxh3::xxh3_64;

use crate::{Result, cache};

/// Number of source files that are compiled as one. Each unit reads RocksDB's headers once, which is most of the work.
const FILES_PER_UNIT: usize = 24;

/// The file name that the linker looks for.
const ARCHIVE: &str = "librocksdb.a";

/// The list of source files in the published crate.
const LIST: &str = "rocksdb_lib_sources.txt";

/// RocksDB's own file for its version. The published crate has a complete one.
const VERSION_TEMPLATE: &str = "util/build_version.cc";

/// Macros for Linux, as RocksDB's makefile finds them there.
const LINUX: [&str; 7] = [
    "OS_LINUX",
    "ROCKSDB_PLATFORM_POSIX",
    "ROCKSDB_LIB_IO_POSIX",
    "ROCKSDB_SCHED_GETCPU_PRESENT",
    "ROCKSDB_AUXV_GETAUXVAL_PRESENT",
    "ROCKSDB_FALLOCATE_PRESENT",
    "ROCKSDB_RANGESYNC_PRESENT",
];

/// Macros for macOS.
const MACOS: [&str; 3] = [
    "OS_MACOSX",
    "ROCKSDB_PLATFORM_POSIX",
    "ROCKSDB_LIB_IO_POSIX",
];

/// Compiles the library, or takes it from the cache, and links it.
pub(crate) fn link(sources: &Path, out: &Path) -> Result<()> {
    let archive = out.join(ARCHIVE);
    let build = configuration(sources)?;
    match cache::entry(&key(&build, sources)?) {
        // Builds that run at the same time wait for the first of them.
        Some(entry) => {
            if !entry.file(ARCHIVE).is_file() {
                compile(build, sources, out)?;
                entry.store(&archive)?;
            }
            fs::copy(entry.file(ARCHIVE), &archive)?;
        }
        None => compile(build, sources, out)?,
    }
    println!("cargo::rustc-link-search=native={}", out.display());
    println!("cargo::rustc-link-lib=static=rocksdb");
    link_standard_library();
    Ok(())
}

fn compile(mut build: cc::Build, sources: &Path, out: &Path) -> Result<()> {
    let units = write_units(sources, &out.join("units"))?;
    build.cargo_metadata(false).out_dir(out);
    // `cc` runs as many compilers as Cargo allows. If they would not fit in memory, it gets fewer files at a time.
    let batch_size = jobs::limit_below(env::var("NUM_JOBS")?.parse()?).unwrap_or(units.len());
    let mut objects = Vec::new();
    for batch in units.chunks(batch_size) {
        objects.extend(build.clone().files(batch).try_compile_intermediates()?);
    }
    Ok(build.objects(objects).try_compile("rocksdb")?)
}

/// Returns the compiler's settings, which do not depend on cargo's profile, so that all profiles share the library.
fn configuration(sources: &Path) -> Result<cc::Build> {
    let rocksdb = sources.join("rocksdb");
    let mut build = cc::Build::new();
    build
        .cpp(true)
        .cpp_link_stdlib(None)
        .std("c++20")
        .opt_level(2)
        .debug(false)
        .warnings(false)
        .flag("-include")
        .flag("cstdint")
        .include(rocksdb.join("include"))
        .include(&rocksdb)
        .define("NDEBUG", "1")
        .define("HAVE_ALIGNED_NEW", None)
        .define("HAVE_UINT128_EXTENSION", None);
    let (os, arch) = (
        env::var("CARGO_CFG_TARGET_OS")?,
        env::var("CARGO_CFG_TARGET_ARCH")?,
    );
    let platform = match &*os {
        "linux" => LINUX.as_slice(),
        "macos" => MACOS.as_slice(),
        _ => return Err(format!("Longhaul does not run on {os}").into()),
    };
    for name in platform {
        build.define(name, None);
    }
    // On Arm, RocksDB asks the processor before it uses these instructions. On x86-64 it would not ask, and the default
    // processors of virtual machines lack SSE 4.2 or PCLMULQDQ. Its tables are checked with XXH3, which needs neither.
    if arch == "aarch64" {
        build.flag("-march=armv8-a+crc+aes+crypto");
    }
    for (library, headers) in [("LZ4", "DEP_LZ4_INCLUDE"), ("ZSTD", "DEP_ZSTD_INCLUDE")] {
        build.define(library, "1");
        build.includes(env::split_paths(&env::var_os(headers).unwrap_or_default()));
    }
    Ok(build)
}

/// Writes files that include the sources.
fn write_units(sources: &Path, dir: &Path) -> Result<Vec<PathBuf>> {
    fs::create_dir_all(dir)?;
    let list = fs::read_to_string(sources.join(LIST))?;
    let mut files: Vec<PathBuf> = list
        .lines()
        .map(str::trim)
        .filter(|file| !file.is_empty() && *file != VERSION_TEMPLATE)
        .map(|file| sources.join("rocksdb").join(file))
        .collect();
    files.push(sources.join("build_version.cc"));
    let mut units = Vec::new();
    for (number, files) in files.chunks(FILES_PER_UNIT).enumerate() {
        let includes = files
            .iter()
            .map(|file| format!("#include \"{}\"\n", file.display()));
        let unit = dir.join(format!("unit-{number:02}.cc"));
        fs::write(&unit, includes.collect::<String>())?;
        units.push(unit);
    }
    Ok(units)
}

/// Identifies the library by all that decides its content: the release, the target, the compiler and this program.
fn key(build: &cc::Build, sources: &Path) -> Result<String> {
    let compiler = build
        .try_get_compiler()?
        .to_command()
        .arg("--version")
        .output()?;
    let this = [include_bytes!("library.rs").as_slice(), &compiler.stdout].concat();
    let release = sources.file_name().unwrap_or_default().to_string_lossy();
    Ok(format!(
        "{release}-{}-{:016x}",
        env::var("TARGET")?,
        xxh3_64(&this)
    ))
}

/// Links the C++ standard library, statically if the compiler has it so, because servers often lack it.
pub(crate) fn link_standard_library() {
    let compiler = cc::Build::new().cpp(true).get_compiler();
    let found = compiler
        .to_command()
        .arg("-print-file-name=libstdc++.a")
        .output();
    let path = found.map(|found| PathBuf::from(String::from_utf8_lossy(&found.stdout).trim()));
    match path.as_deref().map(Path::parent) {
        Ok(Some(dir)) if dir.is_absolute() => {
            println!("cargo::rustc-link-search=native={}", dir.display());
            println!("cargo::rustc-link-lib=static:-bundle=stdc++");
        }
        _ if env::var("CARGO_CFG_TARGET_OS").is_ok_and(|os| os == "macos") => {
            println!("cargo::rustc-link-lib=dylib=c++");
        }
        _ => println!("cargo::rustc-link-lib=dylib=stdc++"),
    }
}
