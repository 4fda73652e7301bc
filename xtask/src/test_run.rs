//! `cargo xtask test` and `cargo xtask soak`: runs phases side by side, and reports them by time.
//!
//! ```text
//! phases     the table: what each phase runs, in which tier, and after which others
//! changes    which files differ from those of the last complete run
//! selection  which phases a command line selects, and with which server
//! schedule   which phase starts next
//! log        the output of one phase, and the counts in it
//! status     the progress of a running phase
//! outcome    whether a phase passed: no failure, enough checks, and in CI no unexpected skip
//! report     the summary
//! ```

mod changes;
mod child;
mod counts;
mod features;
mod log;
mod outcome;
mod phase;
mod phases;
mod report;
mod rust_tests;
mod schedule;
mod selection;
mod shared_target;
mod source_copy;
mod status;
mod work;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};

pub(crate) use self::selection::Selection;
use self::{
    changes::Changes,
    log::Log,
    outcome::{ExpectedSkips, PhaseResult},
    phase::{Phase, Server, Tier},
    phases::PHASES,
    report::{Report, Times},
    schedule::Schedule,
    selection::Plan,
    shared_target::SharedTarget,
};
use crate::{
    build_env::{self, BuildEnv, Profile},
    cache, prebuilt_rocksdb, progress, released_builds, setup,
};

/// Lists the skips that CI accepts.
const EXPECTED_SKIPS: &str = ".ci/expected-skips";

/// Everything that the phases of one run share.
struct Run {
    root: PathBuf,
    /// Runs tests and scripts, in the checkout.
    checkout: BuildEnv,
    /// Compiles, with the lowest priority: in CI from a [copy of the sources](source_copy), elsewhere in the checkout.
    build: BuildEnv,
    /// The server that the suites test.
    server: PathBuf,
    /// The server that the quick phases test.
    quick_server: PathBuf,
    cores: usize,
    /// In CI and in the soak, only these skips pass. Elsewhere all do, because a contributor need not have every language.
    expected_skips: Option<ExpectedSkips>,
}

/// Runs the selected phases. A failed phase stops only those that need it, so that one run shows all failures.
pub(crate) fn run(root: &Path, selection: &Selection) -> Result<ExitCode> {
    ensure!(
        root.join(".git").exists(),
        "the tests need a Git clone with its history, and this is a source archive; run `git clone {}`",
        env!("CARGO_PKG_REPOSITORY")
    );
    selection::check_variables(|name| env::var_os(name).is_some())?;
    let changes = Changes::of(root);
    let plan = selection.plan(PHASES, &changes)?;
    if let (Selection::Rest, Changes::All { reason }) = (selection, &changes) {
        println!("all optional phases run, because {reason}");
    }
    if !plan.left_out.is_empty() {
        let names = Vec::from_iter(plan.left_out.iter().map(|(name, _)| *name));
        println!(
            "left out, because their inputs have not changed: {}",
            names.join(", ")
        );
    }
    let expected_skips = fs::read_to_string(root.join(EXPECTED_SKIPS)).context(EXPECTED_SKIPS)?;
    let expected_skips = ExpectedSkips::parse(&expected_skips);
    setup::prepare_tests()?;
    prebuilt_rocksdb::provide();
    let in_ci = env::var_os("CI").is_some_and(|value| !value.is_empty());
    let (checkout, build, _shared_target) = if in_ci {
        let target = SharedTarget::claim(cache::dir()?.join("test-target"))?;
        target.make_room()?;
        let build = BuildEnv::with_target(&target.sources(), target.dir().to_owned())
            // For `longhaul version`, because the copy is not a repository.
            .with_default("LONGHAUL_COMMIT", changes::head(root).as_deref())
            // Most runs find the previous commit's build here.
            .with_default("CARGO_PROFILE_DEV_INCREMENTAL", Some("true"));
        let checkout = BuildEnv::with_target(root, target.dir().to_owned());
        (checkout, build, Some(target))
    } else {
        let checkout = BuildEnv::of_checkout(root);
        shared_target::warn_if_nearly_full(checkout.target());
        (checkout.clone(), checkout, None)
    };
    let tested_commit = changes::clean_head(root);
    let is_soak = plan.phases.iter().any(|phase| phase.tier == Tier::Soak);
    let server = |usual| match (selection, plan.server) {
        (Selection::CompleteWith(binary), _) => binary.clone(),
        (_, Server::Optimised) => checkout.server(Profile::Release),
        _ => checkout.server(usual),
    };
    let run = Run {
        root: root.to_owned(),
        server: server(Profile::Ci),
        quick_server: server(Profile::Dev),
        checkout,
        build: build.in_background(),
        cores: build_env::cores(),
        expected_skips: (in_ci || is_soak).then(|| expected_skips.clone()),
    };
    let _logs = cache::claim(&run.logs())?;
    println!("the output of each phase is in {}", run.logs().display());
    let report = run.all(plan);
    if *selection == Selection::Complete && report.has_passed() {
        record_complete_run(root, tested_commit, &report, &expected_skips)?;
    }
    Ok(report.finish())
}

/// Records a complete run that has passed, if it has tested everything, and exactly one commit.
fn record_complete_run(
    root: &Path,
    tested_commit: Option<String>,
    report: &Report,
    expected_skips: &ExpectedSkips,
) -> Result<()> {
    let record = changes::RECORD;
    let commit = tested_commit.filter(|commit| changes::clean_head(root).as_ref() == Some(commit));
    match (commit, report.unexpectedly_skipped(expected_skips)) {
        (None, _) => {
            println!("{record} stays as it is, because the checkout had uncommitted changes")
        }
        (_, Some(phase)) => println!("{record} stays as it is, because {phase} has skipped tests"),
        (Some(commit), None) => {
            changes::record(root, &commit)?;
            println!(
                "{record} now names this commit; commit it, to make the next runs of CI shorter"
            );
        }
    }
    Ok(())
}

/// Prints the table of phases, and marks those that `--rest` would leave out.
pub(crate) fn list(root: &Path) -> Result<()> {
    let rest = Selection::Rest.plan(PHASES, &Changes::of(root))?;
    let rows = PHASES.iter().map(|phase| {
        let (name, tier) = (phase.name, phase.tier.name());
        let mark = if rest.left_out.iter().any(|(it, _)| *it == name) {
            " (inputs unchanged)"
        } else {
            ""
        };
        format!("{name:<18} {tier:<9} {}{mark}\n", phase.about)
    });
    print!("{}", String::from_iter(rows));
    Ok(())
}

impl Run {
    fn logs(&self) -> PathBuf {
        self.checkout.target().join("test-logs")
    }

    /// Returns the command that runs a script of this repository with the server.
    fn script(&self, command: &[&str]) -> Result<Command> {
        let released = released_builds::archive(&self.root)?;
        let mut bash = self.checkout.command("bash");
        bash.args(command)
            .env("LONGHAUL_BIN", &self.server)
            .env("LONGHAUL_RELEASED_BUILD", released)
            // In CI, `cargo xtask` in a script would compile it again, in the shared target directory.
            .env("XTASK", env::current_exe()?);
        Ok(bash)
    }

    fn all(&self, plan: Plan) -> Report {
        let mut report = Report::new(plan.left_out);
        let (finished, results) = mpsc::sync_channel(plan.phases.len());
        let mut schedule = Schedule::new(plan.phases, plan.server, self.cores);
        let mut running = Vec::new();
        thread::scope(|scope| {
            loop {
                while let Some(phase) = schedule.start_next() {
                    println!("=== {}: {}", phase.name, phase.about);
                    running.push((phase.name, Instant::now()));
                    let finished = finished.clone();
                    scope.spawn(move || {
                        let started = Instant::now();
                        let failed = |error| (PhaseResult::of_error(error), Duration::ZERO);
                        let (result, cpu) = self.one(phase).unwrap_or_else(failed);
                        let elapsed = started.elapsed();
                        let sent = finished.send((phase, result, Times { elapsed, cpu }));
                        sent.expect("the results are read until no phase runs");
                    });
                }
                if !schedule.is_running() {
                    break;
                }
                let Ok((phase, result, times)) = results.recv_timeout(progress::INTERVAL) else {
                    self.print_status(&running);
                    continue;
                };
                running.retain(|(name, _)| *name != phase.name);
                schedule.finish(phase, result.has_passed());
                report.add(phase.name, result, times);
            }
        });
        for phase in schedule.never_started() {
            report.add_not_run(phase.name);
        }
        report
    }

    fn print_status(&self, running: &[(&str, Instant)]) {
        for (name, started) in running {
            let status = status::summarize(&log::read_with_parts(&self.log_of(name)));
            println!(
                "    {name} ({}): {status}",
                progress::clock(started.elapsed())
            );
        }
    }

    fn log_of(&self, phase: &str) -> PathBuf {
        self.logs().join(format!("{phase}.log"))
    }

    /// Runs a phase, and returns its result and its CPU time.
    fn one(&self, phase: &Phase) -> Result<(PhaseResult, Duration)> {
        let mut log = Log::create(self.log_of(phase.name), phase.time_limit())?;
        let counts = phase.run(self, &mut log);
        let expected = self.expected_skips.as_ref();
        let result = PhaseResult::of(phase, counts, &log.read()?, expected);
        Ok((result, log.cpu_time()))
    }
}
