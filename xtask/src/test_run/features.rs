//! Checks that the quick server and each crate's tests use the same features as the whole workspace. Otherwise Cargo compiles
//! the differing crates, and everything that depends on them, a second time.

use std::{collections::BTreeSet, io::Write};

use anyhow::{Result, ensure};

use super::{Run, counts::Counts, log::Log};
use crate::{elf::Arch, toolchain};

/// Members without tests.
const UNTESTED: [&str; 2] = ["librocksdb-sys", "longhaul-workspace-hack"];

const ADVICE: &str = "Enable the missing features of libraries in xtask/workspace-hack/Cargo.toml, and `testing` in the crate's \
                      dev-dependencies. `cargo tree --workspace --format '{p} {f}'` shows the expected ones.";

/// Compares the features of each selection of packages with those of `cargo xtask test`.
pub(super) fn check(run: &Run, log: &mut Log) -> Result<Counts> {
    let expected = packages(run, "--workspace")?;
    let members = packages(run, "--workspace --depth=0")?;
    let names = members.iter().filter_map(|line| line.split(' ').next());
    let tested = names.filter(|name| !UNTESTED.contains(name));
    let selections = tested.map(|name| format!("--package={name}"));
    let mut counts = Counts::default();
    for selection in selections.chain(["--workspace --edges=no-dev".to_owned()]) {
        let actual = packages(run, &selection)?;
        for package in actual.difference(&expected) {
            writeln!(log, "FAILED `{selection}` recompiles {package}")?;
        }
        counts = counts + Counts::of_check(actual.is_subset(&expected));
    }
    if counts.failed > 0 {
        writeln!(log, "{ADVICE}")?;
    }
    Ok(counts)
}

/// Returns one line for each package that a selection compiles, with its features.
fn packages(run: &Run, selection: &str) -> Result<BTreeSet<String>> {
    let args = [
        "tree",
        "--locked",
        "--color=never",
        "--prefix=none",
        "--format={p} [{f}]",
    ];
    let output = run
        .checkout
        .cargo(&args)
        // Without a target, Cargo merges some build dependencies with the normal ones, and hides their features.
        .args(["--target", &toolchain::target(Arch::HOST)])
        .args(selection.split(' '))
        .output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "cargo tree failed: {errors}");
    let tree = String::from_utf8(output.stdout)?;
    let lines = tree.lines().filter(|line| !line.is_empty());
    Ok(lines.map(|line| line.replace(" (*)", "")).collect())
}
