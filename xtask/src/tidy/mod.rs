//! Checks of what the compiler does not see: structure, style and links.
//!
//! Each rule looks at the whole checkout and returns one line per violation.

pub(crate) mod code_map;
mod crates;
mod dependencies;
mod links;
mod manual;
mod sources;
mod wording;

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::{build_env, files};

/// Runs every rule, and prints the violations. Returns for each rule whether it holds.
pub(crate) fn check(root: &Path, out: &mut impl Write) -> Result<Vec<bool>> {
    let sources = read_texts(root)?;
    let metadata = metadata(root)?;
    let crates = crates::parse(&metadata)?;
    let rules = [
        (
            "dependencies respect the layers and bans",
            dependencies::violations(&crates),
        ),
        (
            "every module opens with what it is",
            sources::without_module_doc(&sources),
        ),
        ("no source file is too long", sources::too_long(&sources)),
        (
            "no test sleeps without a reason",
            sources::unexplained_sleeps(&sources),
        ),
        ("no unfinished code", sources::unfinished(&sources)),
        (
            "links in documents lead somewhere",
            links::broken(root, &sources),
        ),
        (
            "comments name the component that they mean",
            wording::vague(&sources),
        ),
        (
            "pages that the code names exist",
            links::missing_pages(root, &sources),
        ),
        (
            "every page is in the table of contents",
            manual::unlisted(&sources),
        ),
        (
            "pages for users name no source file",
            manual::source_paths(&sources),
        ),
        (
            "every alert has a remedy",
            manual::alerts_without_remedy(&sources),
        ),
        (
            "the code map is up to date",
            code_map::outdated(root, &crates)?,
        ),
        ("the licence is there", missing_licence(root)),
    ];
    let mut held = Vec::new();
    for (rule, violations) in rules {
        for violation in &violations {
            writeln!(out, "{violation}")?;
        }
        let holds = violations.is_empty();
        writeln!(out, "{rule} ... {}", if holds { "ok" } else { "FAILED" })?;
        held.push(holds);
    }
    Ok(held)
}

/// A text file of the checkout.
#[derive(Debug)]
struct Text {
    /// Relative to the root.
    path: PathBuf,
    content: String,
}

impl Text {
    fn has_extension(&self, extension: &str) -> bool {
        self.path
            .extension()
            .is_some_and(|found| found == extension)
    }

    /// Returns the lines of a Markdown document outside blocks of code, with their indexes.
    fn prose(&self) -> impl Iterator<Item = (usize, &str)> {
        let mut in_code = false;
        self.content.lines().enumerate().filter(move |(_, line)| {
            let fence = line.trim_start().starts_with("```");
            in_code ^= fence;
            !in_code && !fence
        })
    }

    /// How a violation in this file begins.
    fn at(&self, line_index: usize) -> String {
        format!("{}:{}", self.path.display(), line_index + 1)
    }
}

/// Returns the files that hold text.
fn read_texts(root: &Path) -> Result<Vec<Text>> {
    let mut texts = Vec::new();
    for path in files::sources(root)? {
        let bytes = fs::read(root.join(&path));
        let bytes = bytes.with_context(|| format!("cannot read {}", path.display()))?;
        texts.extend(String::from_utf8(bytes).map(|content| Text { path, content }));
    }
    Ok(texts)
}

fn metadata(root: &Path) -> Result<Value> {
    let output = Command::new(build_env::cargo())
        .args(["metadata", "--no-deps", "--format-version", "1"])
        .current_dir(root)
        .output()
        .context("cannot run cargo metadata")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "cargo metadata failed: {errors}");
    serde_json::from_slice(&output.stdout).context("cargo metadata printed no JSON")
}

fn missing_licence(root: &Path) -> Vec<String> {
    let text = fs::read_to_string(root.join("LICENSE")).unwrap_or_default();
    if text.contains("Apache License") {
        vec![]
    } else {
        vec!["LICENSE is not the Apache License".to_owned()]
    }
}

#[cfg(test)]
fn text(path: &str, content: &str) -> Text {
    Text {
        path: path.into(),
        content: content.to_owned(),
    }
}
