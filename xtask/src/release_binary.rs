//! The server binary that packages and images contain.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{self, Command},
};

use anyhow::{Context, Result, bail, ensure};

use crate::{
    build_env::{BuildEnv, SERVER_PACKAGE},
    dashboard,
    elf::{self, Arch},
    optimisation_profile::{INSTRUMENT, Profiler, build_measure},
    setup,
    toolchain::{self, Toolchain},
};

/// The Cargo profile for packages and images, which also names the output directory.
const PROFILE: &str = "dist";

/// The prefix of jemalloc's error messages. RocksDB also mentions jemalloc, so the name alone proves nothing.
const JEMALLOC_MESSAGE: &str = "<jemalloc>: ";

/// A binary without symbols and debug information.
pub(crate) struct ReleaseBinary {
    pub(crate) content: Vec<u8>,
    pub(crate) arch: Arch,
}

/// How the binary is built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Build {
    /// Twice, the second time with a [profile](crate::optimisation_profile).
    WithProfile,
    /// Once.
    Fast,
}

/// Reads the binary at `given`, or builds one. With `arch`, it must be for this architecture.
pub(crate) fn obtain(
    root: &Path,
    given: Option<&Path>,
    arch: Option<Arch>,
    build: Build,
) -> Result<ReleaseBinary> {
    let path = match given {
        Some(path) => path.to_owned(),
        None => build.run(root, arch.unwrap_or(Arch::HOST))?,
    };
    let content = elf::read(&path)?;
    let found = elf::arch(&content).with_context(|| path.display().to_string())?;
    if let Some(arch) = arch {
        ensure!(
            arch == found,
            "{} is a binary for {}, not for {}",
            path.display(),
            found.name(),
            arch.name()
        );
    }
    check_packable(&path, &content)?;
    Ok(ReleaseBinary {
        content: strip(&path, found)?,
        arch: found,
    })
}

/// Rejects a binary that lacks the bundled RocksDB or jemalloc, such as a quick build.
fn check_packable(path: &Path, binary: &[u8]) -> Result<()> {
    let libraries = elf::requirements(binary)?.libraries;
    let local = libraries
        .iter()
        .find(|it| it.contains('/') || it.contains("rocksdb"));
    let problem = match local {
        Some(library) => format!("it loads {library}, which other machines do not have"),
        None if elf::has_string(binary, JEMALLOC_MESSAGE)? => return Ok(()),
        None => "it was built without jemalloc".to_owned(),
    };
    bail!(
        "cannot package {}: {problem}. Packages and images need the bundled RocksDB and jemalloc, which a quick build leaves out. \
         Omit --binary, or run `ROCKSDB_COMPILE=1 cargo build --release` and pass `--binary target/release/longhaul`",
        path.display()
    )
}

impl Build {
    /// Builds the optimised binary, for old distributions too, and returns its path.
    fn run(self, root: &Path, arch: Arch) -> Result<PathBuf> {
        setup::prepare()?;
        dashboard::build(root)?;
        // Otherwise, Cargo would put this profile's build scripts in `target/dist`, among the packages.
        let target = BuildEnv::of_checkout(root).target().join("dist-build");
        let (build, toolchain) = (BuildEnv::with_target(root, target), choose_toolchain(arch)?);
        let compile = |option: Option<&str>| compile(&build, arch, toolchain.as_ref(), option);
        match self {
            Self::Fast => compile(None),
            Self::WithProfile if arch != Arch::HOST => {
                eprintln!(
                    "building without a profile, which only a machine with {} can record",
                    arch.name()
                );
                compile(None)
            }
            Self::WithProfile => {
                let profiler = Profiler::install()?;
                let instrumented = compile(Some(INSTRUMENT))?;
                let measure = build_measure(&BuildEnv::of_checkout(root))?;
                let dir = build.target().join("optimisation-profile");
                compile(Some(&profiler.record(&instrumented, &measure, &dir)?))
            }
        }
    }
}

/// Returns the compilers for old distributions; `None` if this machine's own have to do.
fn choose_toolchain(arch: Arch) -> Result<Option<Toolchain>> {
    let toolchain = Toolchain::install(arch)?;
    match toolchain {
        Some(_) => toolchain::add_rust_target(arch)?,
        None if arch == Arch::HOST => eprintln!(
            "the binary needs the glibc of this machine or a newer one; install micromamba to support older ones"
        ),
        None => bail!(
            "install micromamba, which fetches compilers for {}",
            arch.name()
        ),
    }
    Ok(toolchain)
}

/// Compiles the server with a further option of rustc, and returns its path.
fn compile(
    build: &BuildEnv,
    arch: Arch,
    toolchain: Option<&Toolchain>,
    option: Option<&str>,
) -> Result<PathBuf> {
    let (mut cargo, output) = build_command(build, arch);
    if let Some(toolchain) = toolchain {
        toolchain.apply(&mut cargo);
    }
    if let Some(option) = option {
        let own = env::var("RUSTFLAGS").unwrap_or_default();
        let options = Vec::from_iter(own.split_whitespace().chain([option]));
        cargo.env("CARGO_ENCODED_RUSTFLAGS", options.join("\x1f"));
    }
    let status = cargo.status().context("cannot run cargo")?;
    ensure!(status.success(), "the build failed");
    Ok(output)
}

/// Returns the Cargo command that builds the server, and the path of its output.
fn build_command(build: &BuildEnv, arch: Arch) -> (Command, PathBuf) {
    let target = toolchain::target(arch);
    let mut cargo = build.cargo(&["build", "--locked", "--profile", PROFILE]);
    // With an explicit target, build scripts do not get the options for rustc.
    cargo.args(["--package", SERVER_PACKAGE, "--target", &target]);
    // Overrides both the prebuilt library and the user's ROCKSDB_LIB_DIR.
    cargo.env("ROCKSDB_COMPILE", "1");
    (
        cargo,
        build.target().join(target).join(PROFILE).join("longhaul"),
    )
}

/// Returns a copy of a binary without symbols and debug information.
fn strip(binary: &Path, arch: Arch) -> Result<Vec<u8>> {
    let program = match arch == Arch::HOST {
        true => PathBuf::from("strip"),
        false => Toolchain::install(arch)?
            .with_context(|| {
                format!(
                    "install micromamba, which fetches tools for {}",
                    arch.name()
                )
            })?
            .program("strip"),
    };
    let copy = env::temp_dir().join(format!("longhaul-{}-stripped", process::id()));
    let status = Command::new(&program)
        .arg("--strip-all")
        .arg("-o")
        .args([&copy, binary])
        .status()
        .with_context(|| {
            format!(
                "cannot run {}, which is part of binutils",
                program.display()
            )
        })?;
    let stripped = fs::read(&copy);
    // The copy is not there if the program failed.
    let _ = fs::remove_file(&copy);
    ensure!(
        status.success(),
        "{} failed for {}",
        program.display(),
        binary.display()
    );
    stripped.with_context(|| format!("cannot read {}", copy.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compiles a C program that contains `text` and links a library with this soname, and passes it as `--binary`.
    fn package(text: &str, soname: &str) -> Result<ReleaseBinary> {
        let dir = tempfile::tempdir().unwrap();
        let main = format!("int f(const char *); int main(void) {{ return f({text:?}); }}");
        fs::write(dir.path().join("main.c"), main).unwrap();
        fs::write(
            dir.path().join("f.c"),
            "int f(const char *s) { return *s; }",
        )
        .unwrap();
        let cc = |args: &[&str]| {
            toolchain::run(Command::new("cc").current_dir(&dir).args(args)).unwrap()
        };
        cc(&[
            "-shared",
            "f.c",
            "-o",
            "f.so",
            &format!("-Wl,-soname,{soname}"),
        ]);
        cc(&["-s", "main.c", "f.so", "-o", "server"]);
        obtain(
            dir.path(),
            Some(&dir.path().join("server")),
            None,
            Build::Fast,
        )
    }

    #[test]
    fn binary_without_jemalloc_or_with_a_shared_rocksdb_is_rejected_with_a_fix() {
        package(JEMALLOC_MESSAGE, "libm.so.6").expect("accepted");
        for (text, soname, reason) in [
            (
                "JemallocNodumpAllocator jemalloc",
                "libm.so.6",
                "without jemalloc",
            ),
            (
                JEMALLOC_MESSAGE,
                "/cache/librocksdb.so",
                "loads /cache/librocksdb.so",
            ),
            (
                JEMALLOC_MESSAGE,
                "librocksdb.so.11",
                "loads librocksdb.so.11",
            ),
        ] {
            let error = package(text, soname).err().expect(reason).to_string();
            assert!(
                error.contains(reason) && error.contains("cargo build --release"),
                "{error}"
            );
        }
    }

    #[test]
    fn build_selects_the_dist_profile_and_the_bundled_rocksdb() {
        let dir = tempfile::tempdir().unwrap();
        let package = format!("name = {SERVER_PACKAGE:?}\nversion = \"1.0.0\"\n");
        let manifest = format!(
            "[workspace]\n[package]\n{package}edition = '2021'\n[[bin]]\nname = 'longhaul'\npath = 'main.rs'\n\
             [profile.dist]\ninherits = 'release'\n"
        );
        for (name, content) in [
            ("Cargo.toml", manifest.as_str()),
            (
                "Cargo.lock",
                &format!("version = 3\n\n[[package]]\n{package}"),
            ),
            (
                "main.rs",
                r#"fn main() { print!(env!("ROCKSDB_COMPILE")) }"#,
            ),
        ] {
            fs::write(dir.path().join(name), content).unwrap();
        }
        let build = BuildEnv::with_target(dir.path(), dir.path().join("target"));
        let (mut cargo, server) = build_command(&build, Arch::HOST);
        toolchain::run(cargo.arg("--quiet")).unwrap();
        assert!(server.ends_with("dist/longhaul"));
        assert_eq!(Command::new(server).output().unwrap().stdout, b"1");
    }
}
