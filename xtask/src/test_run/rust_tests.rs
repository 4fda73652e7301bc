//! Builds the test programs of the workspace, and runs several at a time. `cargo test` would run them one after another,
//! and leave the machine idle while a test waits for an election.

use std::{
    cmp::Reverse,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process::Command,
    sync::Mutex,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use serde_json::Value;

use super::{Run, counts::Counts, log::Log};
use crate::build_env::BuildEnv;

/// Cargo's messages about the built files, in the directory of the logs.
const MESSAGES: &str = "build.json";

/// Threads of each test program for each core. Many tests wait for timers.
const THREADS_PER_CORE: usize = 2;

/// One executable with tests.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Program {
    /// The directory of its package and the name of its target, such as `server/binary`.
    pub(super) name: String,
    path: PathBuf,
    package_dir: PathBuf,
}

/// Builds all test programs, and with them the server and the chaos tool.
pub(super) fn build(run: &Run, log: &mut Log) -> Result<Counts> {
    let args = [
        "test",
        "--workspace",
        "--no-run",
        "--message-format=json-render-diagnostics",
    ];
    let mut cargo = run.build.cargo_in_background(&args);
    cargo.stdout(File::create(run.logs().join(MESSAGES))?);
    log.check_errors_of(cargo)
}

/// Runs the built programs for which `wanted` is true, with these arguments and variables. `launch` decides their priority.
pub(super) fn run(
    run: &Run,
    log: &mut Log,
    launch: fn(&BuildEnv, PathBuf) -> Command,
    wanted: fn(&Program) -> bool,
    args: &[&str],
    variables: &[(&str, &str)],
) -> Result<Counts> {
    let mut programs = programs(&fs::read_to_string(run.logs().join(MESSAGES))?);
    programs.retain(wanted);
    // The largest programs tend to run longest. They begin first, so that none runs alone at the end.
    programs.sort_by_cached_key(|program| {
        Reverse(program.path.metadata().map_or(0, |file| file.len()))
    });
    let queue = Mutex::new(programs.iter());
    let next = || queue.lock().expect("no thread panics").next();
    let run_one = |program: &Program| -> Result<(Counts, String)> {
        let output = Log::create(program.path.with_extension("log"), Duration::MAX)?;
        let mut command = launch(&run.build, program.path.clone());
        command
            .current_dir(&program.package_dir)
            .env("CARGO_MANIFEST_DIR", &program.package_dir)
            .env(
                "RUST_TEST_THREADS",
                (run.cores * THREADS_PER_CORE).to_string(),
            )
            .envs(variables.iter().copied())
            .args(args);
        let started = Instant::now();
        let counts = output.rust_tests(command);
        let seconds = started.elapsed().as_secs();
        let heading = format!("{} ran for {seconds} s", program.name);
        Ok(match counts {
            Ok(counts) => (counts, format!("{heading}{}", output.read()?)),
            Err(error) => (
                Counts::of_check(false),
                format!(
                    "{heading}{}FAILED {}: {error}\n",
                    output.read()?,
                    program.name
                ),
            ),
        })
    };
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
        log.write_all(output.as_bytes())?;
        sum = sum + counts;
    }
    Ok(sum)
}

/// Returns the test programs in cargo's messages.
fn programs(messages: &str) -> Vec<Program> {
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
            package_dir: package_dir.to_owned(),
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
            package_dir: "/checkout/crates/server".into(),
        };
        assert_eq!(
            programs(&messages.map(|it| it.to_string()).join("\n")),
            [expected]
        );
    }
}
