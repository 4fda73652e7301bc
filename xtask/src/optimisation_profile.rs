//! Profile-guided optimisation: runs the benchmarks with a binary that counts its branches, for the compiler of the final one.
//!
//! A profile fits only its sources, its compiler and its architecture, so none is kept in the repository.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};

use crate::{build_env::BuildEnv, cache, elf::Arch, setup, toolchain};

/// The option of rustc for the binary that counts.
pub(crate) const INSTRUMENT: &str = "-Cprofile-generate";

/// The arguments of `longhaul bench run`. They give amounts and no times, so that every machine weighs the loads alike.
const LOADS: [&str; 14] = [
    "hello5 --concurrency 256 --orchestrations 8000",
    "hello5 --concurrency 1 --orchestrations 500",
    "hello5 --payload-bytes 10000 --workers 8 --orchestrations 500",
    "hello5 --random-ids --document-bytes 1000 --concurrency 256 --orchestrations 6000",
    "hello5 --random-ids --document-bytes 10000 --concurrency 256 --orchestrations 1000",
    // The delay makes instances outlast a checkpoint, and the run outlast two retention passes, even on a fast machine.
    "hello5 --random-ids --document-bytes 1000 --activity-delay 250ms --retention 5s --concurrency 256 --orchestrations 3500",
    "hello5 --service backend --orchestrations 2000",
    "sequence 100 --service backend --extended-sessions 10s --orchestrations 50",
    "fanout 2000 --orchestrations 5",
    "suborch --orchestrations 500",
    "timers --orchestrations 1000",
    "events --orchestrations 1000",
    "entity-calls --orchestrations 1000",
    "entity-signals --orchestrations 10000",
];

/// The arguments of `longhaul-measure`. The compiler makes code that never runs small instead of fast. A killed server
/// counts nothing, so `waiting` drains more than half, after which it does not kill its server again.
const BENCHMARKS: [&str; 4] = [
    "scale 3 --orchestrations 3000",
    "cluster hello5 --concurrency 64 --duration 5s --warmup 0s --rounds 1",
    "waiting instances --thousands 30 --drain-thousands 20",
    "stored --instances 10000 --live 1000 --concurrency 8 --duration 3s --warmup 0s --settle 0s --unit-duration 0s --rounds 1",
];

/// LLVM's tool that merges the counts of several processes.
pub(crate) struct Profiler(PathBuf);

impl Profiler {
    /// Finds the tool of the compiler's own LLVM, or installs it.
    pub(crate) fn install() -> Result<Self> {
        let of_rustup = toolchain::rust_libraries(Arch::HOST)?.join("bin/llvm-profdata");
        if of_rustup.exists() {
            return Ok(Self(of_rustup));
        }
        let version = toolchain::ask_rustc(&["--version", "--verbose"])?;
        let major = llvm_major(&version).context("rustc does not name its version of LLVM")?;
        let dir = cache::dir()?.join(format!("llvm-tools-{major}"));
        let of_conda = dir.join("bin/llvm-profdata");
        if of_conda.exists()
            || toolchain::install_from_conda(&dir, &[format!("llvm-tools={major}")])?
        {
            return Ok(Self(of_conda));
        }
        ensure!(
            setup::succeeds(&["rustup", "component", "add", "llvm-tools"]),
            "install micromamba or rustup, which fetch llvm-profdata; or add --fast, for a server that needs more CPU time"
        );
        Ok(Self(of_rustup))
    }

    /// Records the profile of an [instrumented](INSTRUMENT) binary in `dir`, and returns the option of rustc that uses it. The same
    /// binary keeps its profile, so that the packages and the image share one build. `measure` is from [`build_measure`].
    pub(crate) fn record(&self, binary: &Path, measure: &Path, dir: &Path) -> Result<String> {
        let content = fs::read(binary).with_context(|| binary.display().to_string())?;
        let profile = dir.join(format!(
            "{}.profdata",
            HEXLOWER.encode(&Sha256::digest(content))
        ));
        if !profile.exists() {
            if dir.exists() {
                fs::remove_dir_all(dir)?;
            }
            let (counts, merged) = (dir.join("counts"), dir.join("merged"));
            fs::create_dir_all(&counts)?;
            run_benchmarks(binary, measure, &counts)?;
            let mut merge = Command::new(&self.0);
            toolchain::run(merge.arg("merge").arg(&counts).arg("--output").arg(&merged))?;
            fs::rename(merged, &profile)?;
        }
        Ok(format!("-Cprofile-use={}", profile.display()))
    }
}

/// Compiles `longhaul-measure` for this machine, and returns its path.
pub(crate) fn build_measure(build: &BuildEnv) -> Result<PathBuf> {
    const NAME: &str = "longhaul-measure";
    toolchain::run(&mut build.cargo(&["build", "--locked", "--release", "--package", NAME]))?;
    Ok(build.target().join("release").join(NAME))
}

/// Runs the benchmarks, which start servers of their own. Each process adds its counts to a file in `counts` when it ends.
fn run_benchmarks(binary: &Path, measure: &Path, counts: &Path) -> Result<()> {
    let loads = LOADS.map(|load| {
        (
            binary,
            format!("bench run {load} --spawn --unit-duration 0s"),
        )
    });
    let others = BENCHMARKS.map(|args| (measure, args.to_owned()));
    for (program, args) in loads.into_iter().chain(others) {
        eprintln!("recording the profile: {args}");
        let mut bench = Command::new(program);
        bench.args(args.split(' '));
        // Settings of the caller would change the profile.
        bench.env_clear().envs(
            std::env::vars_os()
                .filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"LONGHAUL_")),
        );
        bench.env("LONGHAUL_BIN", binary);
        bench.env("LLVM_PROFILE_FILE", counts.join("%m.profraw"));
        let output = bench.stderr(Stdio::inherit()).output();
        let output = output.with_context(|| format!("cannot run {}", program.display()))?;
        ensure!(
            output.status.success(),
            "the benchmark failed; try again on an idle machine, or add --fast\n{}",
            String::from_utf8_lossy(&output.stdout)
        );
        ensure!(
            fs::read_dir(counts)?.next().is_some(),
            "the binary has counted nothing"
        );
    }
    Ok(())
}

/// Returns the major version of LLVM in the verbose version of rustc.
fn llvm_major(rustc_version: &str) -> Option<&str> {
    let (_, version) = rustc_version.split_once("LLVM version: ")?;
    Some(version.split_once('.')?.0)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn script(path: PathBuf, text: &str) -> PathBuf {
        // Written by another process, because a file cannot be run while a child of another test has inherited it.
        let mut write = Command::new("sh");
        write.args(["-c", r#"printf '#!/bin/sh\n%s\n' "$0" > "$1""#, text]);
        toolchain::run(write.arg(&path)).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    #[test]
    fn a_profile_is_recorded_once_for_each_binary_that_counts_and_passes_all_benchmarks() {
        let temporary = tempfile::tempdir().unwrap();
        let path = |name| temporary.path().join(name);
        let profiler = Profiler(script(path("merge"), r#"cat "$2"/* > "$4""#));
        let measure = script(path("measure"), r#"exec "$LONGHAUL_BIN" for "$@""#);
        let record = |text: &str| {
            let server = script(path("server"), text);
            let option = profiler.record(&server, &measure, &path("profile")).ok()?;
            fs::read_to_string(option.strip_prefix("-Cprofile-use=")?).ok()
        };
        let counting = r#"echo $$ >> "$LLVM_PROFILE_FILE""#;
        let first = record(counting).unwrap();
        assert_eq!(first.lines().count(), LOADS.len() + BENCHMARKS.len());
        assert_eq!(record(counting).unwrap(), first);
        assert!(
            !record(&format!("{counting} # changed"))
                .unwrap()
                .contains(&first)
        );
        assert_eq!(record(&format!("{counting}; [ $2 != scale ]")), None);
        assert_eq!(record("true"), None);
    }
}
