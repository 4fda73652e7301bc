//! Packs the parts of a release that serve all architectures: the chart, the NuGet packages and the crates.

use std::{fs, path::Path};

use anyhow::{Context, Result, ensure};

use super::{
    names::{self, CRATES},
    read, scratch, write,
};
use crate::steps::{Runner, Step};

/// The image in the values of the checkout's chart: the one that `cargo xtask image` writes.
const LOCAL_IMAGE: &str = "\nimage:\n  repository: longhaul\n";

/// Writes the chart and the NuGet packages to `dir`. The crates are only compiled from their packages, so that the job
/// with the credentials need not run their build scripts.
pub(super) fn run(runner: &Runner, dir: &Path) -> Result<()> {
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let chart = scratch(runner.root())?.join("chart");
    runner.run(&[Step::new("cp", &["-R", "deploy/chart"]).path(&chart)])?;
    let values = chart.join("values.yaml");
    write(&values, with_published_image(&read(&values)?)?)?;
    runner.run(&[
        Step::new("helm", &["package"])
            .path(&chart)
            .args(["--destination"])
            .path(dir),
        Step::new("dotnet/pack.sh", &[]).path(dir),
        Step::new("cargo", &["package", "--locked"])
            .args(CRATES.map(|name| format!("--package={name}"))),
    ])
}

/// Returns the chart's values with the image in the registry. Only a published chart names it, because a checkout may
/// have a version or changes that no registry has.
fn with_published_image(values: &str) -> Result<String> {
    ensure!(
        values.contains(LOCAL_IMAGE),
        "the values of the chart lack the lines {LOCAL_IMAGE:?}"
    );
    let published = format!("\nimage:\n  repository: {}\n", names::image_repository());
    Ok(values.replacen(LOCAL_IMAGE, &published, 1))
}
