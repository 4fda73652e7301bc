//! Lists the source files of a checkout, without the output of builds and tests.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};

use crate::dashboard;

/// Directories that are never part of the sources.
const SKIPPED: [&str; 4] = ["node_modules", "longhaul-data", "__pycache__", "venv"];

/// Returns every source file below `root`, relative to it and sorted. Hidden directories are left out, except those
/// that hold sources.
pub(crate) fn sources(root: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut open = vec![root.to_owned()];
    while let Some(dir) = open.pop() {
        let entries = fs::read_dir(&dir).with_context(|| format!("no {}", dir.display()))?;
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name();
            let kind = entry.file_type()?;
            if kind.is_dir()
                && is_source_dir(&name.to_string_lossy())
                && !is_output(root, &entry.path())
            {
                open.push(entry.path());
            } else if kind.is_file() {
                let path = entry.path();
                found.push(
                    path.strip_prefix(root)
                        .context("below the root")?
                        .to_owned(),
                );
            }
        }
    }
    found.sort();
    Ok(found)
}

/// Returns whether builds or tests write a directory whose name sources have, too.
fn is_output(root: &Path, dir: &Path) -> bool {
    let is_of_dotnet =
        (dir.ends_with("bin") || dir.ends_with("obj")) && dir.with_file_name("obj").is_dir();
    let is_target = dir.ends_with("target")
        && ["Cargo.toml", "pom.xml"]
            .iter()
            .any(|manifest| dir.with_file_name(manifest).is_file());
    is_of_dotnet
        || is_target
        || [dashboard::BUILT, "ui/test/out"]
            .iter()
            .any(|output| dir == root.join(output))
}

fn is_source_dir(name: &str) -> bool {
    let hidden = name.starts_with('.') && ![".ci", ".cargo", ".github"].contains(&name);
    !hidden && !SKIPPED.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_and_hidden_directories_are_left_out() {
        let dir = tempfile::tempdir().expect("temporary directory");
        for path in [
            "a/b.rs",
            "a/target/module.rs",
            "Cargo.toml",
            "target/x.rs",
            ".git/config",
            ".ci/run",
            "ui/node_modules/m.js",
            "ui/dist/index.html",
            "xtask/dist/deb.rs",
        ] {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().expect("parent")).expect("create");
            fs::write(path, "").expect("write");
        }
        let found = sources(dir.path()).expect("listed");
        assert_eq!(
            found,
            [
                ".ci/run",
                "Cargo.toml",
                "a/b.rs",
                "a/target/module.rs",
                "xtask/dist/deb.rs"
            ]
            .map(PathBuf::from)
        );
    }
}
