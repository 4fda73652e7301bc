//! The server binary that packages and images contain.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{self, Command},
};

use anyhow::{Context, Result, bail, ensure};

use crate::{
    build_env::{BuildEnv, SERVER_PACKAGE},
    dashboard,
    elf::{self, Arch},
    setup,
    toolchain::{self, Toolchain},
};

/// A binary without symbols and debug information.
pub(crate) struct ReleaseBinary {
    pub(crate) content: Vec<u8>,
    pub(crate) arch: Arch,
}

/// Reads the binary at `given`, or builds one. With `arch`, it must be for this architecture.
pub(crate) fn obtain(
    root: &Path,
    given: Option<&Path>,
    arch: Option<Arch>,
) -> Result<ReleaseBinary> {
    let path = match given {
        Some(path) => path.to_owned(),
        None => build(root, arch.unwrap_or(Arch::HOST))?,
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

/// Builds the optimised binary, for old distributions too, and returns its path.
fn build(root: &Path, arch: Arch) -> Result<PathBuf> {
    setup::prepare()?;
    dashboard::build(root)?;
    let build = BuildEnv::of_checkout(root);
    let mut cargo = build.cargo(&[
        "build",
        "--locked",
        "--release",
        "--package",
        SERVER_PACKAGE,
    ]);
    let target = toolchain::target(arch);
    let binary = match Toolchain::install(arch)? {
        Some(toolchain) => {
            toolchain::add_rust_target(arch)?;
            toolchain.apply(&mut cargo);
            cargo.args(["--target", &target]);
            build.target().join(target).join("release/longhaul")
        }
        None if arch == Arch::HOST => {
            eprintln!(
                "the binary needs the glibc of this machine or a newer one; install micromamba to support older ones"
            );
            build.binary()
        }
        None => bail!(
            "install micromamba, which fetches compilers for {}",
            arch.name()
        ),
    };
    let status = cargo.status().context("cannot run cargo")?;
    ensure!(status.success(), "the build failed");
    Ok(binary)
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
    let copy = std::env::temp_dir().join(format!("longhaul-{}-stripped", process::id()));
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
