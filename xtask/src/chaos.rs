//! `cargo xtask chaos`: injects real faults into real nodes; `docs/internals/chaos.md` lists them.

use std::{ffi::OsStr, path::Path, process::Command};

use anyhow::{Context, Result, ensure};

use crate::{
    build_env::{BuildEnv, Profile, SERVER_PACKAGE},
    setup,
};

const PACKAGE: &str = "longhaul-chaos";
/// Directory for logs when something is wrong, below the target directory.
const LOGS: &str = "chaos-logs";

/// Build profile, binary and arguments of a run.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Options {
    profile: Profile,
    /// A binary to use instead of building one.
    binary: Option<String>,
    /// The remaining arguments, for the program itself.
    run: Vec<String>,
}

impl Options {
    /// Parses the arguments after `chaos`.
    pub(crate) fn parse(args: &[&str]) -> Result<Self> {
        let mut options = Self {
            profile: Profile::Release,
            binary: None,
            run: Vec::new(),
        };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            match *arg {
                "--debug" => options.profile = Profile::Ci,
                "--bin" => {
                    let binary = args.next().context("--bin needs a path")?;
                    options.binary = Some((*binary).to_owned());
                }
                other => options.run.push(other.to_owned()),
            }
        }
        Ok(options)
    }
}

/// Builds what is needed, and injects the faults.
pub(crate) fn run(root: &Path, options: &Options) -> Result<()> {
    setup::prepare()?;
    let build = BuildEnv::of_checkout(root);
    let profile = options.profile;
    let mut cargo = build.cargo(&["build", profile.option(), "--package", PACKAGE]);
    let binary = match &options.binary {
        Some(binary) => std::path::absolute(binary)?,
        None => {
            cargo.args(["--package", SERVER_PACKAGE]);
            build.server(profile)
        }
    };
    ensure!(cargo.status()?.success(), "the build failed");
    let status = command(&build, profile, &binary, &options.run).status()?;
    ensure!(status.success(), "the run failed");
    Ok(())
}

/// Returns the command that injects faults into nodes of `binary`. `profile` is that of the chaos tool.
pub(crate) fn command(
    build: &BuildEnv,
    profile: Profile,
    binary: &Path,
    args: impl IntoIterator<Item: AsRef<OsStr>>,
) -> Command {
    let mut command = build.command(build.target().join(profile.dir()).join(PACKAGE));
    command
        .arg("run")
        .args(args)
        .arg("--bin")
        .arg(binary)
        .arg("--keep")
        .arg(build.target().join(LOGS));
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_ours_is_passed_on() {
        let line = ["K1", "--rounds", "30", "--debug", "--bin", "longhaul"];
        let options = Options::parse(&line).expect("valid");
        assert_eq!(options.profile, Profile::Ci);
        assert_eq!(options.binary.as_deref(), Some("longhaul"));
        assert_eq!(options.run, ["K1", "--rounds", "30"]);
        let options = Options::parse(&["short"]).expect("valid");
        assert_eq!(options.profile, Profile::Release);
        assert_eq!(options.binary, None);
        assert!(Options::parse(&["--bin"]).is_err());
    }
}
