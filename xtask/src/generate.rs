//! `cargo xtask generate`: rewrites all generated files. Tests and `tidy` fail while one of them is outdated.

use std::{fs, path::Path};

use anyhow::{Context, Result, ensure};

use crate::{
    build_env::{BuildEnv, QUICK_SELECTION},
    prebuilt_rocksdb, setup,
    tidy::code_map,
};

/// Files of `deploy/monitoring` that the chart has copies of, because Helm reads only files below the chart.
const MONITORING: [&str; 2] = ["alerts.yml", "longhaul.json"];

/// Writes the code map, the chart's copies, and the files of the tests named `generated_files…`.
pub(crate) fn run(root: &Path) -> Result<()> {
    setup::prepare()?;
    prebuilt_rocksdb::provide();
    code_map::write(root)?;
    for name in MONITORING {
        let [from, to] =
            ["deploy/monitoring", "deploy/chart/monitoring"].map(|dir| root.join(dir).join(name));
        fs::copy(from, to).with_context(|| format!("cannot copy {name} into the chart"))?;
    }
    // The contract's code comes first, because all other crates are compiled with it. Naming the whole workspace keeps
    // the features of the dependencies, and so their builds.
    for targets in ["--test=wire_contract", "--lib"] {
        let args = ["test", targets, "generated_files"];
        let output = BuildEnv::of_checkout(root)
            .cargo(&args)
            .args(QUICK_SELECTION)
            .env("LONGHAUL_REWRITE", "1")
            .stderr(std::io::stderr())
            .output();
        let output = output.context("cannot run cargo")?;
        ensure!(
            output.status.success(),
            "cannot write the files\n{}",
            String::from_utf8_lossy(&output.stdout)
        );
    }
    Ok(())
}
