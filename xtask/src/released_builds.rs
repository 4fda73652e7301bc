//! `cargo xtask released-builds`: provides the servers of earlier releases, for the tests of upgrades and mixed clusters.
//!
//! Each is an archive `longhaul-COMMIT.tar.xz` with the program `longhaul`, from the first of these sources that has it:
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

/// All releases, the newest first.
const RELEASES: &[Release] = &[
    Release {
        version: "0.5.0",
        commit: "dd2dedfb",
        rocksdb: RocksDb::BuiltByCargo,
    },
    Release {
        version: "0.4.0",
        commit: "53d1c635",
        rocksdb: RocksDb::BuiltByCargo,
    },
    Release {
        version: "0.3.0",
        commit: "d1ca76b6",
        rocksdb: RocksDb::BuiltByCargo,
    },
    Release {
        version: "0.2.0",
        commit: "bc21d27f",
        rocksdb: RocksDb::BuiltByCargo,
    },
    Release {
        version: "0.1.0",
        commit: "91804ea",
        rocksdb: RocksDb::ProvidedByXtask,
    },
];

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
    // Replaces the flags of each release, so that all share the compiled libraries. Also keeps the lints of newer compilers
    // from refusing old code.
    ("CARGO_ENCODED_RUSTFLAGS", "--cap-lints=warn"),
];

const PROGRAM: &str = "longhaul";
const SHARED_ROCKSDB: &str = "librocksdb.so";

/// A released version, and how to build it.
struct Release {
    version: &'static str,
    commit: &'static str,
    rocksdb: RocksDb,
}

/// The source of the RocksDB that a release links.
enum RocksDb {
    /// Its build script compiles the library, or takes it from the cache.
    BuiltByCargo,
    /// Its own `cargo xtask env` downloads a shared library or compiles a static one, and prints the directory.
    ProvidedByXtask,
}

/// The places in which archives are found and built.
struct Store {
    repository: PathBuf,
    /// A directory with archives that were built elsewhere.
    given: Option<PathBuf>,
    cache: PathBuf,
    cargo: OsString,
}

/// Builds the missing archives, and prints the value for `LONGHAUL_RELEASED_BUILD` as the last line.
pub(crate) fn run(root: &Path) -> Result<()> {
    let store = Store::of_checkout(root)?;
    if !store.missing(RELEASES).is_empty() {
        setup::prepare()?;
        store.build_missing(RELEASES)?;
    }
    println!("{}", env::join_paths(archives(root)?)?.display());
    Ok(())
}

/// Returns the paths at which [`run`] provides the archives, the newest first. Builds nothing.
pub(crate) fn archives(root: &Path) -> Result<Vec<PathBuf>> {
    let store = Store::of_checkout(root)?;
    Ok(RELEASES.iter().map(|it| store.archive(it)).collect())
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

    fn missing<'a>(&self, releases: &'a [Release]) -> Vec<&'a Release> {
        let missing = releases.iter().filter(|it| !self.archive(it).is_file());
        missing.collect()
    }

    /// Builds all in one target directory. It is deleted afterwards, and kept after a failure, for the next attempt.
    fn build_missing(&self, releases: &[Release]) -> Result<()> {
        let work = self.cache.join("work");
        let _lock = cache::claim(&self.cache)?;
        let missing = self.missing(releases);
        for release in &missing {
            self.require_commit(release)?;
        }
        for release in missing {
            let Release {
                version, commit, ..
            } = release;
            eprintln!("building release {version} from commit {commit}, once for this machine");
            self.build(release, &work)
                .with_context(|| format!("cannot build release {version}"))?;
        }
        remove_dir(&work)
    }

    fn require_commit(&self, release: &Release) -> Result<()> {
        let Release {
            version, commit, ..
        } = release;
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
        let build = BuildEnv::with_target(&sources, target.clone());
        let cargo = |args: &[&str]| {
            let mut cargo = build.command(&self.cargo);
            cargo.args(args).envs(SETTINGS);
            cargo.env("LONGHAUL_COMMIT", release.commit);
            cargo
        };
        let mut compile = cargo(&["build", "--locked", "--release"]);
        compile.args(["--package", SERVER_PACKAGE]);

        let partial = work.join("partial.tar.xz");
        let mut pack = Command::new("tar");
        pack.env("XZ_OPT", "-1");
        pack.args(["--create", "--xz", "--file"]).arg(&partial);
        pack.arg("--directory").arg(target.join("release"));
        pack.arg(PROGRAM);

        if let RocksDb::ProvidedByXtask = release.rocksdb {
            let dir = rocksdb_dir(&output(&mut cargo(&["xtask", "env"]))?)?;
            compile.env("ROCKSDB_LIB_DIR", &dir);
            if dir.join(SHARED_ROCKSDB).is_file() {
                pack.arg("--directory").arg(&dir).arg(SHARED_ROCKSDB);
            } else {
                compile.env("ROCKSDB_STATIC", "1");
            }
        }
        output(&mut compile)?;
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
        // With the time of their commit, the files would be older than the build of the release before, and cargo would
        // take its output for theirs.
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

/// Returns the directory that the shell commands of `cargo xtask env` export.
fn rocksdb_dir(exports: &str) -> Result<PathBuf> {
    let script = format!("{exports}\nprintf %s \"$ROCKSDB_LIB_DIR\"");
    Ok(output(Command::new("sh").args(["-euc", &script]))?.into())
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
