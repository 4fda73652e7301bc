//! Builds the test programs of the workspace, and runs several at a time. `cargo test` would run them one after another,
//! and leave the machine idle while a test waits for an election.

use std::{
    cmp::Reverse,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    sync::Mutex,
    thread,
    time::Instant,
};

use anyhow::{Context, Result};
use serde_json::Value;

use super::{Run, counts::Counts, log::Log};
use crate::build_env::{Profile, QUICK_SELECTION};

/// Threads of each test program for each core. Many tests wait for timers.
const THREADS_PER_CORE: usize = 2;

/// One executable with tests.
#[derive(Debug, PartialEq, Eq)]
struct Program {
    /// The directory of its package and the name of its target, such as `server/suite`.
    name: String,
    path: PathBuf,
    /// The directory of its package, relative to the workspace.
    package_dir: PathBuf,
}

/// A choice among the built tests.
pub(super) struct Tests<'a> {
    pub(super) profile: Profile,
    /// Selects the programs by their names, such as `server/suite`.
    pub(super) programs: fn(&str) -> bool,
    /// Arguments of each program, such as filters.
    pub(super) args: &'a [&'a str],
    pub(super) variables: &'a [(&'a str, &'a str)],
    /// Whether they get only the CPU time that other programs leave.
    pub(super) in_background: bool,
}

/// Builds all test programs without optimization, and with them the server and the chaos tool.
pub(super) fn build(run: &Run, log: &mut Log) -> Result<Counts> {
    build_selected(run, log, Profile::Dev, &QUICK_SELECTION)
}

/// Builds some test programs. [`Tests`] chooses among those of a profile's latest build.
pub(super) fn build_selected(
    run: &Run,
    log: &mut Log,
    profile: Profile,
    selection: &[&str],
) -> Result<Counts> {
    let mut cargo = run.build.cargo(&["test", "--no-run", profile.option()]);
    cargo
        .args(selection)
        .arg("--message-format=json-render-diagnostics")
        .stdout(File::create(messages_file(run, profile))?);
    log.check_errors_of(cargo)
}

/// Returns the file with Cargo's messages about the built programs.
fn messages_file(run: &Run, profile: Profile) -> PathBuf {
    run.logs().join(format!("build-{}.json", profile.dir()))
}

impl Tests<'_> {
    /// All tests of all programs.
    pub(super) const ALL: Self = Self {
        profile: Profile::Dev,
        programs: |_| true,
        args: &[],
        variables: &[],
        in_background: false,
    };

    /// Runs the tests, and appends the output of each program to the log.
    pub(super) fn run(&self, run: &Run, log: &mut Log) -> Result<Counts> {
        let messages = fs::read_to_string(messages_file(run, self.profile))?;
        let mut programs = programs(&messages, &run.build.root().canonicalize()?);
        programs.retain(|program| (self.programs)(&program.name));
        // The largest programs tend to run longest. They begin first, so that none runs alone at the end.
        programs.sort_by_cached_key(|program| {
            Reverse(program.path.metadata().map_or(0, |file| file.len()))
        });
        let queue = Mutex::new(programs.iter());
        let next = || queue.lock().expect("no thread panics").next();
        let run_one = |program| self.run_one(run, program, log);
        let mut results = Vec::new();
        thread::scope(|scope| -> Result<()> {
            let work = || Result::<Vec<_>>::from_iter(std::iter::from_fn(next).map(run_one));
            let threads = Vec::from_iter((0..=run.cores).map(|_| scope.spawn(work)));
            for thread in threads {
                results.extend(thread.join().ok().context("a thread has panicked")??);
            }
            Ok(())
        })?;
        // Failed programs come last, because the end of the log is printed.
        results.sort_by_key(|(counts, _)| counts.failed);
        let mut sum = Counts::default();
        for (counts, output) in results {
            log.append(&output)?;
            sum = sum + counts;
        }
        Ok(sum)
    }

    fn run_one(&self, run: &Run, program: &Program, phase: &Log) -> Result<(Counts, Log)> {
        let name = &program.name;
        let mut output = phase.part(&name.replace('/', "-"))?;
        let mut command = if self.in_background {
            run.checkout.in_background().command(&program.path)
        } else {
            run.checkout.command(&program.path)
        };
        // As under cargo. The tests read and write the files of the checkout, and not those of the copy.
        let package_dir = run.root.join(&program.package_dir);
        let threads = run.cores * THREADS_PER_CORE;
        command
            .current_dir(&package_dir)
            .env("CARGO_MANIFEST_DIR", &package_dir)
            .env("RUST_TEST_THREADS", threads.to_string())
            .envs(self.variables.iter().copied())
            .args(self.args);
        writeln!(output, "{name}:")?;
        let started = Instant::now();
        let counts = match output.rust_tests(command) {
            Ok(counts) => counts,
            Err(error) => {
                writeln!(output, "FAILED {name}: {error}")?;
                Counts::of_check(false)
            }
        };
        let (elapsed, cpu) = (started.elapsed().as_secs(), output.cpu_time().as_secs());
        writeln!(
            output,
            "{name} ran for {elapsed} s, with {cpu} s of CPU time\n"
        )?;
        Ok((counts, output))
    }
}

/// Returns the test programs in the messages of cargo about this workspace.
fn programs(messages: &str, workspace: &Path) -> Vec<Program> {
    let messages = messages
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let program = |message: Value| {
        let package_dir = Path::new(message["manifest_path"].as_str()?).parent()?;
        let (package, target) = (
            package_dir.file_name()?.display(),
            message["target"]["name"].as_str()?,
        );
        Some(Program {
            name: format!("{package}/{target}"),
            path: message["executable"].as_str()?.into(),
            package_dir: package_dir.strip_prefix(workspace).ok()?.to_owned(),
        })
    };
    messages
        .filter(|message| message["profile"]["test"] == true)
        .filter_map(program)
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_executables_with_tests_are_programs() {
        let artifact = |test: bool, executable: Option<&str>| {
            json!({
                "manifest_path": "/checkout/crates/server/Cargo.toml",
                "target": { "name": "binary" },
                "profile": { "test": test },
                "executable": executable,
            })
        };
        let messages = [
            artifact(false, None),
            artifact(false, Some("/target/longhaul")),
            artifact(true, Some("/target/binary-1")),
            json!({ "reason": "build-finished" }),
        ];
        let expected = Program {
            name: "server/binary".to_owned(),
            path: "/target/binary-1".into(),
            package_dir: "crates/server".into(),
        };
        assert_eq!(
            programs(
                &messages.map(|it| it.to_string()).join("\n"),
                Path::new("/checkout")
            ),
            [expected]
        );
    }
}
