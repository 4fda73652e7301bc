//! One step of a test run: when it runs, what it needs, and how it uses the machine.

use std::time::Duration;

use anyhow::Result;

use super::{Run, counts::Counts, log::Log};
use crate::setup;

/// Among the prerequisites of a phase, stands for the phase that builds the [`Server`] of the run.
pub(super) const SERVER: &str = "the server";

/// The longest suite takes two thirds of this on two slow cores, beside others.
const SUITE_TIME_MAX: Duration = Duration::from_secs(30 * 60);

/// Each phase of the soak has to end within two hours, and may compile before.
const SOAK_TIME_MAX: Duration = Duration::from_secs(3 * 60 * 60);

/// A row of the [table of phases](super::phases).
pub(super) struct Phase {
    /// The name on the command line.
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) tier: Tier,
    pub(super) load: Load,
    /// Phases that must have passed before this one starts.
    pub(super) after: &'static [&'static str],
    /// Beginnings of the paths whose change makes an optional phase run, beside the directory of its script.
    pub(super) inputs: &'static [&'static str],
    /// The phase fails if it has fewer checks, because some of its tests were not found or did not start then.
    pub(super) checks_min: u64,
    /// Programs without which the phase is skipped.
    pub(super) needs: &'static [&'static str],
    pub(super) work: Work,
}

/// When a phase runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tier {
    /// In `cargo xtask test`. Needs only the tools of the build, and Python.
    Quick,
    /// In every run of CI.
    Always,
    /// In the complete run, and in CI if its inputs have changed since then.
    Optional,
    /// Only in the complete run.
    Complete,
    /// In `cargo xtask soak`. A phase that takes more than two hours on two cores is to be shortened.
    Soak,
    /// If another phase needs it.
    Prerequisite,
}

/// The binary that the suites of a run test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Server {
    /// One that checks the engine's invariants: unoptimized for the quick phases, and lightly optimized for the others.
    WithAssertions,
    /// The one that `--binary` names.
    Given,
    /// The one that `cargo xtask dev` runs.
    Optimised,
}

/// How a phase uses the machine. It decides which phases run side by side.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Load {
    /// Runs cargo, with the lowest priority, so that tests beside it keep their time limits.
    Compiles,
    /// Keeps about two cores busy.
    Computes,
    /// Has no time limits, and runs beside all others with the lowest priority.
    Background,
    /// Waits most of the time, or is short.
    Waits,
    /// Measures, or has time limits that hold only on an idle machine.
    Alone,
}

/// The programs of a phase.
pub(super) enum Work {
    /// A cargo command whose exit status decides.
    Cargo(&'static [&'static str]),
    /// A script with its arguments. It ends with a line of counts.
    Suite(&'static [&'static str]),
    /// Anything else.
    Call(fn(&Run, &mut Log) -> Result<Counts>),
}

impl Phase {
    pub(super) const fn new(
        tier: Tier,
        name: &'static str,
        load: Load,
        about: &'static str,
        work: Work,
    ) -> Self {
        Self {
            name,
            about,
            tier,
            load,
            after: &[],
            inputs: &[],
            checks_min: 1,
            needs: &[],
            work,
        }
    }

    pub(super) const fn after(self, after: &'static [&'static str]) -> Self {
        Self { after, ..self }
    }

    /// Makes the phase optional.
    pub(super) const fn inputs(self, inputs: &'static [&'static str]) -> Self {
        Self {
            tier: Tier::Optional,
            inputs,
            ..self
        }
    }

    pub(super) const fn only_in_complete_run(self) -> Self {
        Self {
            tier: Tier::Complete,
            ..self
        }
    }

    pub(super) const fn checks(self, checks_min: u64) -> Self {
        Self { checks_min, ..self }
    }

    pub(super) const fn needs(self, needs: &'static [&'static str]) -> Self {
        Self { needs, ..self }
    }

    /// Returns the phases that must have passed before this one starts, in a run with this server.
    pub(super) fn prerequisites(&self, server: Server) -> impl Iterator<Item = &str> {
        self.after.iter().map(move |name| match (*name, server) {
            (SERVER, Server::WithAssertions) if self.tier != Tier::Quick => "ci-server",
            (SERVER, Server::WithAssertions | Server::Given) => "build",
            (SERVER, Server::Optimised) => "release",
            (name, _) => name,
        })
    }

    /// Returns its inputs, with the directory of its script.
    pub(super) fn all_inputs(&self) -> Vec<&'static str> {
        let own = match self.work {
            Work::Suite([script, ..]) => script.rfind('/').map(|slash| &script[..=slash]),
            _ => None,
        };
        own.into_iter().chain(self.inputs.iter().copied()).collect()
    }

    /// Returns after what time one of its programs counts as hanging. Compilers and programs in the background may take any time.
    pub(super) fn time_limit(&self) -> Duration {
        match self.load {
            Load::Computes | Load::Waits => SUITE_TIME_MAX,
            Load::Alone => SOAK_TIME_MAX,
            Load::Compiles | Load::Background => Duration::MAX,
        }
    }

    /// Runs the phase, and returns the counts of its checks.
    pub(super) fn run(&self, run: &Run, log: &mut Log) -> Result<Counts> {
        let mut programs = self.needs.iter();
        if let Some(program) = programs.find(|program| !setup::is_on_path(program)) {
            return log.skip(&format!("{program} is not installed"));
        }
        match self.work {
            Work::Cargo(args) => log.check(run.build.cargo(args)),
            Work::Suite(command) => log.suite(run.script(command)?),
            Work::Call(work) => work(run, log),
        }
    }
}

impl Tier {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Quick => "quick",
            Self::Always => "always",
            Self::Optional => "optional",
            Self::Complete => "complete",
            Self::Soak => "soak",
            Self::Prerequisite => "if needed",
        }
    }
}

/// Returns a phase for tests, which never runs.
#[cfg(test)]
pub(super) fn example(name: &'static str) -> Phase {
    Phase::new(Tier::Quick, name, Load::Waits, "", Work::Cargo(&[]))
}
