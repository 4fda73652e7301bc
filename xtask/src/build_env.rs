//! The environment of every cargo call: its workspace and its target directory.

use std::{
    env,
    ffi::OsString,
    num::NonZero,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use longhaul_build_support::jobs;

/// The package of the server binary.
pub(crate) const SERVER_PACKAGE: &str = "longhaul-server";

/// Selects the packages and features of the unoptimized build. The server and the tests use the same selection, so that they share
/// every compiled crate. The only default feature in the workspace is jemalloc.
pub(crate) const QUICK_SELECTION: [&str; 2] = ["--workspace", "--no-default-features"];

/// A Cargo profile, as described in `Cargo.toml`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Profile {
    /// Unoptimized.
    Dev,
    /// Lightly optimized, with assertions.
    Ci,
    /// Optimized.
    Release,
}

impl Profile {
    /// Returns the Cargo option that selects the profile.
    pub(crate) fn option(self) -> &'static str {
        match self {
            Self::Dev => "--profile=dev",
            Self::Ci => "--profile=ci",
            Self::Release => "--profile=release",
        }
    }

    /// Returns its directory below the target directory.
    pub(crate) fn dir(self) -> &'static str {
        match self {
            Self::Dev => "debug",
            Self::Ci => "ci",
            Self::Release => "release",
        }
    }
}

/// Runs cargo in such a way that nothing is compiled twice.
#[derive(Clone, Debug)]
pub(crate) struct BuildEnv {
    root: PathBuf,
    target: PathBuf,
    variables: Vec<(&'static str, String)>,
    is_in_background: bool,
}

impl BuildEnv {
    /// Builds into `$CARGO_TARGET_DIR`, or else the checkout's own `target`.
    pub(crate) fn of_checkout(root: &Path) -> Self {
        let target = chosen_target().unwrap_or_else(|| root.join("target"));
        Self::with_target(root, target)
    }

    /// Builds into `target`.
    pub(crate) fn with_target(root: &Path, target: PathBuf) -> Self {
        let jobs = jobs::limit_below(cores()).map(|jobs| jobs.to_string());
        Self {
            root: root.to_owned(),
            target,
            variables: Vec::new(),
            is_in_background: false,
        }
        .with_default("CARGO_BUILD_JOBS", jobs.as_deref())
    }

    /// Returns this environment for programs that get only the CPU time which others leave.
    pub(crate) fn in_background(&self) -> Self {
        Self {
            is_in_background: true,
            ..self.clone()
        }
    }

    /// Sets a variable for all its programs, unless the caller has set it or there is no value.
    pub(crate) fn with_default(mut self, name: &'static str, value: Option<&str>) -> Self {
        let value = value.filter(|_| env::var_os(name).is_none());
        self.variables.extend(value.map(|it| (name, it.to_owned())));
        self
    }

    /// Returns the environment for another workspace of this checkout. It has its own directory below this target
    /// directory, because its compiler flags differ: in a shared directory, each switch would recompile everything.
    pub(crate) fn of_workspace(&self, dir: &str, target: &str) -> Self {
        Self::with_target(&self.root.join(dir), self.target.join(target))
    }

    /// Returns a command that runs a program in the workspace root with this environment.
    pub(crate) fn command(&self, program: impl Into<OsString>) -> Command {
        let mut command = if self.is_in_background {
            let mut nice = Command::new("nice");
            nice.args(["-n", "19"]).arg(program.into());
            nice
        } else {
            Command::new(program.into())
        };
        command
            .current_dir(&self.root)
            .env("CARGO_TARGET_DIR", &self.target)
            .envs(self.variables.iter().cloned());
        // `cargo run` describes this package in variables. Build scripts that watch them would run again whenever
        // cargo is started by hand.
        let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        for name in names
            .filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
        {
            command.env_remove(name);
        }
        command
    }

    /// Returns a `cargo` command with these arguments.
    pub(crate) fn cargo(&self, args: &[&str]) -> Command {
        let mut command = self.command(cargo());
        command.args(args);
        command
    }

    /// Returns the command that builds the server for this machine.
    pub(crate) fn build_server(&self, profile: Profile) -> Command {
        let mut cargo = self.cargo(&["build", "--bin=longhaul", profile.option()]);
        match profile {
            Profile::Dev => cargo.args(QUICK_SELECTION),
            // With the features of the tests, to share the compiled crates with the simulation.
            Profile::Ci => cargo.arg("--workspace"),
            Profile::Release => cargo.args(["--package", SERVER_PACKAGE]),
        };
        cargo
    }

    /// Returns the root of the workspace.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the target directory.
    pub(crate) fn target(&self) -> &Path {
        &self.target
    }

    /// Returns the path of the server binary, which may not be built yet.
    pub(crate) fn server(&self, profile: Profile) -> PathBuf {
        self.target.join(profile.dir()).join("longhaul")
    }
}

/// Returns the number of cores that this process can use.
pub(crate) fn cores() -> usize {
    thread::available_parallelism().map_or(1, NonZero::get)
}

/// Returns the cargo that runs this program.
pub(crate) fn cargo() -> OsString {
    env::var_os("CARGO").unwrap_or_else(|| "cargo".into())
}

/// Returns the target directory that the caller asks for, if any.
fn chosen_target() -> Option<PathBuf> {
    let dir = env::var_os("CARGO_TARGET_DIR").filter(|dir| !dir.is_empty())?;
    // Relative to the caller's directory, because the started programs run in another one.
    std::path::absolute(dir).ok()
}
