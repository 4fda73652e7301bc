//! Puts the commit and the settings of the allocator into the binary.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Characters of the commit's id that `longhaul version` prints.
const COMMIT_LENGTH: usize = 12;

/// Holds the commit's id in archives that `git archive` makes, such as those of a release page.
const ARCHIVED_COMMIT: &str = "src/commit.txt";

const ALLOCATOR_SETTINGS: &str = "src/allocator.c";

fn main() {
    link_allocator_settings();
    name_commit();
}

/// Links them as an object file. The linker would not look into a library, because jemalloc has a default of its own.
fn link_allocator_settings() {
    println!("cargo::rerun-if-changed={ALLOCATOR_SETTINGS}");
    for object in cc::Build::new()
        .file(ALLOCATOR_SETTINGS)
        .compile_intermediates()
    {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}

fn name_commit() {
    println!("cargo::rerun-if-env-changed=LONGHAUL_COMMIT");
    println!("cargo::rerun-if-changed={ARCHIVED_COMMIT}");
    let named = env::var("LONGHAUL_COMMIT").ok();
    let archived = || fs::read_to_string(ARCHIVED_COMMIT).ok();
    let commit = named.and_then(|it| commit_id(&it));
    let commit = commit.or_else(|| commit_id(&archived()?));
    let commit = commit.or_else(|| commit_id(&checked_out()?));
    let commit = commit.as_deref().unwrap_or("unknown");
    println!("cargo::rustc-env=LONGHAUL_BUILD_COMMIT={commit}");
}

/// Returns the beginning of a commit's id; `None` if the text is not one.
fn commit_id(text: &str) -> Option<String> {
    let text = text.trim();
    let is_id = text.len() >= 7 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_id.then(|| text.chars().take(COMMIT_LENGTH).collect())
}

/// Returns the commit that is checked out, if these sources are a git checkout rather than a part of another one.
fn checked_out() -> Option<String> {
    let workspace = Path::new("../..").canonicalize().ok()?;
    let top = PathBuf::from(git(&["rev-parse", "--show-toplevel"])?);
    if top.canonicalize().ok()? != workspace {
        return None;
    }
    // The second changes with every commit, the first with every checkout.
    for file in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", file])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok()?;
    let printed = String::from_utf8(output.stdout).ok()?;
    output
        .status
        .success()
        .then(|| printed.trim_end().to_owned())
}
