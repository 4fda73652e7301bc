//! `cargo xtask release`: the steps of `.github/workflows/release.yml`; `docs/internals/releasing.md` describes them.
//!
//! ```text
//!              ┌─► test --all ─────────────┐
//! check TAG ───┼─► dist, image (two each) ─┼─► publish DIR ─► verify PART
//!              └─► pack DIR ───────────────┘
//! ```

mod check;
pub(crate) mod names;
mod pack;
mod publish;
#[cfg(test)]
mod tests;
mod verify;

use std::{
    fs,
    path::{self, Path, PathBuf},
};

use anyhow::{Context, Result, bail};

use crate::{elf::Arch, steps::Runner};

/// A step of a release, with its arguments.
pub(crate) enum Task<'a> {
    Check { tag: &'a str },
    Pack { dir: &'a Path },
    Publish { dir: &'a Path },
    VerifyServer(Arch),
    VerifyLibraries,
}

impl<'a> Task<'a> {
    /// Parses the arguments after `release`.
    pub(crate) fn parse(args: &[&'a str]) -> Result<Self> {
        Ok(match *args {
            ["check", tag] => Self::Check { tag },
            ["pack", dir] if !dir.starts_with('-') => Self::Pack { dir: dir.as_ref() },
            ["publish", dir] if !dir.starts_with('-') => Self::Publish { dir: dir.as_ref() },
            ["verify", "libraries"] => Self::VerifyLibraries,
            ["verify", arch] => Self::VerifyServer(Arch::parse(arch)?),
            _ => bail!(
                "usage: cargo xtask release check TAG | pack DIR | publish DIR | verify amd64|arm64|libraries"
            ),
        })
    }

    /// Runs the step.
    pub(crate) fn run(&self, runner: &Runner) -> Result<()> {
        match *self {
            Self::Check { tag } => check::run(runner.root(), tag),
            Self::Pack { dir } => pack::run(runner, &path::absolute(dir)?),
            Self::Publish { dir } => publish::run(runner, &path::absolute(dir)?),
            Self::VerifyServer(arch) => verify::server(runner, arch),
            Self::VerifyLibraries => verify::libraries(runner),
        }
    }
}

/// Returns an empty directory for the intermediate files of a step.
fn scratch(root: &Path) -> Result<PathBuf> {
    let dir = root.join("target/release-scratch");
    if dir.exists() {
        fs::remove_dir_all(&dir).with_context(|| format!("cannot delete {}", dir.display()))?;
    }
    fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    Ok(dir)
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

fn write(path: &Path, content: impl AsRef<[u8]>) -> Result<()> {
    fs::write(path, content).with_context(|| format!("cannot write {}", path.display()))
}
