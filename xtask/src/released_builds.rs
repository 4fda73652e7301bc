//! `cargo xtask released-builds`: provides the server of the previous release, for the tests of upgrades and rollbacks.
//!
//! It is an archive `longhaul-COMMIT.tar.xz` with the program `longhaul`, from the first of these sources that has it:
//!
//! ```text
//! the directory in LONGHAUL_RELEASES ─► the cache ─► a build of the commit, which is then cached
//! ```

use std::{
    env,
    ffi::OsString,
    fs,
    path::{self, Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};

use crate::{
    build_env::{self, BuildEnv, SERVER_PACKAGE},
    cache, setup,
};

const PREVIOUS: Release = Release {
    version: "0.5.0",
    commit: "dd2dedfb",
};

/// Settings of the build. It has no assertions, as the release had none, and only the optimisation that the time limits
/// of the tests need.
const SETTINGS: [(&str, &str); 8] = [
    ("CARGO_PROFILE_RELEASE_OPT_LEVEL", "1"),
    ("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "256"),
    ("CARGO_PROFILE_RELEASE_LTO", "off"),
    ("CARGO_PROFILE_RELEASE_DEBUG", "0"),
    ("CARGO_PROFILE_RELEASE_SPLIT_DEBUGINFO", "off"),
    ("CARGO_PROFILE_RELEASE_STRIP", "symbols"),
    ("CARGO_INCREMENTAL", "0"),
    // Keeps the lints of newer compilers from rejecting old code.
    ("CARGO_ENCODED_RUSTFLAGS", "--cap-lints=warn"),
];

const PROGRAM: &str = "longhaul";

/// A released version.
struct Release {
    version: &'static str,
    commit: &'static str,
}

/// The directories in which archives are found and built.
struct Store {
    repository: PathBuf,
    /// A directory with archives that were built elsewhere.
    given: Option<PathBuf>,
    cache: PathBuf,
    cargo: OsString,
}

/// Builds the archive if it is missing, and prints the value for `LONGHAUL_RELEASED_BUILD` as the last line.
pub(crate) fn run(root: &Path) -> Result<()> {
    let store = Store::of_checkout(root)?;
    if !store.archive(&PREVIOUS).is_file() {
        setup::prepare()?;
        store.build_if_missing(&PREVIOUS)?;
    }
    println!("{}", store.archive(&PREVIOUS).display());
    Ok(())
}

/// Returns the path at which [`run`] provides the archive. Builds nothing.
pub(crate) fn archive(root: &Path) -> Result<PathBuf> {
    Ok(Store::of_checkout(root)?.archive(&PREVIOUS))
}

impl Store {
    fn of_checkout(root: &Path) -> Result<Self> {
        let given = env::var_os("LONGHAUL_RELEASES").filter(|dir| !dir.is_empty());
        Ok(Self {
            repository: root.to_owned(),
            given: given.map(path::absolute).transpose()?,
            cache: path::absolute(cache::dir()?.join("released-builds"))?,
            cargo: build_env::cargo(),
        })
    }

    fn archive(&self, release: &Release) -> PathBuf {
        let name = format!("longhaul-{}.tar.xz", release.commit);
        let given = self.given.as_ref().map(|dir| dir.join(&name));
        let given = given.filter(|path| path.is_file());
        given.unwrap_or_else(|| self.cache.join(name))
    }

    /// Builds in a directory that is deleted afterwards, and kept after a failure, for the next attempt.
    fn build_if_missing(&self, release: &Release) -> Result<()> {
        let _lock = cache::claim(&self.cache)?;
        if self.archive(release).is_file() {
            return Ok(());
        }
        self.require_commit(release)?;
        let Release { version, commit } = release;
        eprintln!("building release {version} from commit {commit}, once for this machine");
        let work = self.cache.join("work");
        self.build(release, &work)
            .with_context(|| format!("cannot build release {version}"))?;
        remove_dir(&work)
    }

    fn require_commit(&self, release: &Release) -> Result<()> {
        let Release { version, commit } = release;
        let mut git = self.git(&["cat-file", "-e", &format!("{commit}^{{commit}}")]);
        let found = git.stderr(Stdio::null()).status();
        ensure!(
            found.context("cannot run git")?.success(),
            "release {version} is built from commit {commit}, which this checkout lacks; in a shallow clone, run \
             `git fetch --unshallow`, or else set LONGHAUL_RELEASES to a directory with longhaul-{commit}.tar.xz"
        );
        Ok(())
    }

    fn build(&self, release: &Release, work: &Path) -> Result<()> {
        let (sources, target) = (work.join("sources"), work.join("target"));
        self.extract(release, &sources)?;
        let mut compile = BuildEnv::with_target(&sources, target.clone()).command(&self.cargo);
        compile.args([
            "build",
            "--locked",
            "--release",
            "--package",
            SERVER_PACKAGE,
        ]);
        compile
            .envs(SETTINGS)
            .env("LONGHAUL_COMMIT", release.commit);
        output(&mut compile)?;

        let partial = work.join("partial.tar.xz");
        let mut pack = Command::new("tar");
        pack.env("XZ_OPT", "-1");
        pack.args(["--create", "--xz", "--file"]).arg(&partial);
        pack.arg("--directory").arg(target.join("release"));
        pack.arg(PROGRAM);
        output(&mut pack)?;
        fs::rename(&partial, self.archive(release)).context("cannot move the archive")
    }

    /// Replaces the content of `sources` by the files of the release.
    fn extract(&self, release: &Release, sources: &Path) -> Result<()> {
        remove_dir(sources)?;
        fs::create_dir_all(sources)?;
        let archive = sources.with_extension("tar");
        let mut git = self.git(&["archive", release.commit, "--output"]);
        output(git.arg(&archive))?;
        // With the time of their commit, the files would be older than a failed build of another commit, and cargo
        // would take its output for theirs.
        let mut tar = Command::new("tar");
        tar.args(["--extract", "--touch", "--file"]).arg(&archive);
        output(tar.arg("--directory").arg(sources))?;
        Ok(())
    }

    fn git(&self, args: &[&str]) -> Command {
        let mut git = Command::new("git");
        git.current_dir(&self.repository).args(args);
        git
    }
}

/// Runs a command, and returns its standard output.
fn output(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.with_context(|| format!("cannot run {program}"))?;
    ensure!(output.status.success(), "{program} failed");
    Ok(String::from_utf8(output.stdout)?)
}

fn remove_dir(dir: &Path) -> Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir).with_context(|| format!("cannot delete {}", dir.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
