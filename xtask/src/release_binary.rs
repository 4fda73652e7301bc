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
    optimisation_profile::{INSTRUMENT, Profiler},
    setup,
    toolchain::{self, Toolchain},
};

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
    let found = elf::arch(&elf::read(&path)?).with_context(|| path.display().to_string())?;
    if let Some(arch) = arch {
        ensure!(
            arch == found,
            "{} is a binary for {}, not for {}",
            path.display(),
            found.name(),
            arch.name()
        );
    }
    Ok(ReleaseBinary {
        content: strip(&path, found)?,
        arch: found,
    })
}

impl Build {
    /// Builds the optimised binary, for old distributions too, and returns its path.
    fn run(self, root: &Path, arch: Arch) -> Result<PathBuf> {
        setup::prepare()?;
        dashboard::build(root)?;
        let (build, toolchain) = (BuildEnv::of_checkout(root), choose_toolchain(arch)?);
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
                let option =
                    profiler.record(&instrumented, &build.target().join("optimisation-profile"))?;
                compile(Some(&option))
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
    let target = toolchain::target(arch);
    let mut cargo = build.cargo(&["build", "--locked", "--release"]);
    // With a target, build scripts do not get the option.
    cargo.args(["--package", SERVER_PACKAGE, "--target", &target]);
    // Debug information would be stripped.
    cargo.env("CARGO_PROFILE_RELEASE_DEBUG", "0");
    cargo.env("CARGO_PROFILE_RELEASE_SPLIT_DEBUGINFO", "off");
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
    Ok(build.target().join(target).join("release/longhaul"))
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
