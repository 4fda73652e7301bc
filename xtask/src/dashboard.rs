//! The dashboard's files, which the server embeds.

use std::{path::Path, process::Command};

use anyhow::{Result, ensure};

use crate::{progress, setup};

/// Programs that its build needs. Without them, the server shows a notice instead of the dashboard.
pub(crate) const NEEDS: &[&str] = &["node", "npm"];

/// The directory of the built files, in a checkout.
pub(crate) const BUILT: &str = "ui/dist";

/// Returns the command that builds the files, unless they are up to date.
pub(crate) fn command(root: &Path) -> Command {
    let mut bash = Command::new("bash");
    bash.arg(root.join("ui/build.sh"));
    bash
}

/// Builds the files, unless they are up to date.
pub(crate) fn build(root: &Path) -> Result<()> {
    for program in NEEDS {
        ensure!(
            setup::is_on_path(program),
            "the dashboard's build needs {program}, which is not installed"
        );
    }
    ensure!(
        progress::during("building the dashboard", || command(root).status())?.success(),
        "the dashboard's build failed"
    );
    Ok(())
}
