//! Manual pages and completions, which the binary prints from the definition of its command line.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{self, Command},
};

use anyhow::{Context, Result, ensure};

use super::VERSION;
use crate::{release_binary::ReleaseBinary, toolchain};

/// Texts that the binary has printed.
pub(super) struct Pages {
    /// Manual pages of section 1, by file name.
    pub(super) manual: BTreeMap<String, Vec<u8>>,
    pub(super) bash: Vec<u8>,
    pub(super) zsh: Vec<u8>,
    pub(super) fish: Vec<u8>,
}

impl Pages {
    /// Runs the binary. Fails if it has another version than the packages.
    pub(super) fn print(binary: &ReleaseBinary) -> Result<Self> {
        let scratch = Scratch::create()?;
        let program = scratch.0.join("longhaul");
        fs::write(&program, &binary.content)?;
        fs::set_permissions(&program, fs::Permissions::from_mode(0o700))?;
        let manual = scratch.0.join("manual");
        fs::create_dir(&manual)?;
        let run = |args: &[&Path]| run(toolchain::command(&program, binary.arch)?.args(args));
        check_version(&String::from_utf8(run(&[Path::new("--version")])?)?)?;
        run(&[Path::new("man"), &manual])?;
        let mut pages = BTreeMap::new();
        for entry in fs::read_dir(&manual)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            pages.insert(name, fs::read(entry.path())?);
        }
        let completions = |shell: &str| run(&["completions".as_ref(), shell.as_ref()]);
        Ok(Self {
            manual: pages,
            bash: completions("bash")?,
            zsh: completions("zsh")?,
            fish: completions("fish")?,
        })
    }
}

fn check_version(printed: &str) -> Result<()> {
    ensure!(
        printed.split_whitespace().nth(1) == Some(VERSION),
        "the binary is {}, but this checkout packs version {VERSION}; give a binary of that version",
        printed.trim()
    );
    Ok(())
}

fn run(command: &mut Command) -> Result<Vec<u8>> {
    let output = command.output();
    let output = output.context("cannot run the binary, which prints its manual")?;
    ensure!(
        output.status.success(),
        "the binary cannot print its manual: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(output.stdout)
}

/// A directory that is deleted in the end.
struct Scratch(PathBuf);

impl Scratch {
    fn create() -> Result<Self> {
        let dir = std::env::temp_dir().join(format!("longhaul-{}-pages", process::id()));
        fs::create_dir(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        Ok(Self(dir))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Files that stay behind in the directory for temporary files do no harm.
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binary_of_another_version_is_rejected() {
        check_version(&format!("longhaul {VERSION} (abc)\n")).expect("the same version");
        check_version("longhaul 0.3.0 (d1ca76b6b3ea)\n").expect_err("an earlier one");
    }
}
