//! `cargo xtask test` and `cargo xtask soak`: runs phases side by side, and reports them by time.
//!
//! ```text
//! phases     the table: what each phase runs, in which tier, and after which others
//! schedule   which phases a command line selects, and which one starts next
//! log        the output of one phase, and the counts in it
//! verdict    whether a phase passed: no failure, enough checks, and in CI no unexpected skip
//! report     the summary
//! ```

mod counts;
mod log;
mod phases;
mod report;
mod rust_tests;
mod schedule;
mod shared_target;
mod source_copy;
mod time_limit;
mod verdict;

use std::{
    env, fs,
    num::NonZero,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::mpsc,
    thread,
    time::Instant,
};

use anyhow::{Context, Result};

pub(crate) use self::schedule::Selection;
use self::{
    log::Log,
    phases::{PHASES, Phase},
    report::Report,
    schedule::Schedule,
    shared_target::SharedTarget,
    verdict::{ExpectedSkips, Verdict},
};
use crate::{
    build_env::{self, BuildEnv},
    cache, setup,
};

/// Lists the skips that CI accepts.
const EXPECTED_SKIPS: &str = ".ci/expected-skips";

/// Everything that the phases of one run share.
struct Run {
    root: PathBuf,
    build: BuildEnv,
    /// The target directory of all checkouts, unless the caller has chosen another one.
    shared: Option<SharedTarget>,
    cores: usize,
    /// In CI, only these skips pass. Elsewhere all do, because a contributor need not have every language.
    expected_skips: Option<ExpectedSkips>,
}

/// Runs the selected phases. A failed phase stops only those that need it, so that one run shows all failures.
pub(crate) fn run(root: &Path, selection: &Selection) -> Result<ExitCode> {
    let selected = selection.phases(PHASES)?;
    setup::prepare()?;
    let shared = match build_env::chosen_target() {
        Some(_) => None,
        None => Some(SharedTarget::claim(
            cache::dir()?.join("test-target"),
            root,
        )?),
    };
    let build = match &shared {
        Some(shared) => {
            shared.make_room()?;
            BuildEnv::with_target(root, shared.dir().to_owned())
        }
        None => BuildEnv::of_checkout(root),
    };
    let in_ci = env::var_os("CI").is_some_and(|value| !value.is_empty());
    let expected_skips = in_ci.then(|| fs::read_to_string(root.join(EXPECTED_SKIPS)));
    let expected_skips = expected_skips.transpose().context(EXPECTED_SKIPS)?;
    let run = Run {
        root: root.to_owned(),
        build,
        shared,
        cores: thread::available_parallelism().map_or(1, NonZero::get),
        expected_skips: expected_skips.as_deref().map(ExpectedSkips::parse),
    };
    fs::create_dir_all(run.logs())?;
    println!("the output of each phase is in {}", run.logs().display());
    Ok(run.all(selected).finish())
}

/// Prints the table of phases.
pub(crate) fn list() {
    for phase in PHASES {
        println!(
            "{:<18} {:<6} {}",
            phase.name,
            phase.tier.name(),
            phase.about
        );
    }
}

impl Run {
    fn logs(&self) -> PathBuf {
        self.build.target().join("test-logs")
    }

    fn all(&self, phases: Vec<&'static Phase>) -> Report {
        let mut report = Report::new();
        let (finished, results) = mpsc::sync_channel(phases.len());
        let mut schedule = Schedule::new(phases, self.cores);
        thread::scope(|scope| {
            loop {
                while let Some(phase) = schedule.start_next() {
                    println!("=== {}: {}", phase.name, phase.about);
                    let finished = finished.clone();
                    scope.spawn(move || {
                        let started = Instant::now();
                        let verdict = self.one(phase).unwrap_or_else(Verdict::of_error);
                        finished.send((phase, verdict, started.elapsed()))
                    });
                }
                if !schedule.is_running() {
                    break;
                }
                let (phase, verdict, took) = results.recv().expect("this function has a sender");
                schedule.finish(phase, verdict.has_passed());
                report.add(phase.name, verdict, took);
            }
        });
        for phase in schedule.never_started() {
            report.add_not_run(phase.name);
        }
        report
    }

    fn one(&self, phase: &Phase) -> Result<Verdict> {
        let path = self.logs().join(format!("{}.log", phase.name));
        let mut log = Log::create(path, phase.time_limit())?;
        let counts = phase.run(self, &mut log);
        let expected = self.expected_skips.as_ref();
        Ok(Verdict::of(phase, counts, &log.read()?, expected))
    }
}
