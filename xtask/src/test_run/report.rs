//! Prints the result of each phase when it ends, and at last all phases by time.

use std::{
    cmp::Reverse,
    fmt::Write,
    process::ExitCode,
    time::{Duration, Instant},
};

use super::{
    counts::Counts,
    outcome::{ExpectedSkips, PhaseResult},
};

/// The times that a phase took.
#[derive(Debug, Clone, Copy)]
pub(super) struct Times {
    pub(super) elapsed: Duration,
    pub(super) cpu: Duration,
}

/// Results of the phases so far.
pub(super) struct Report {
    started: Instant,
    phases: Vec<(&'static str, PhaseResult, Times)>,
    /// Optional phases that do not run, each with the reason.
    left_out: Vec<(&'static str, String)>,
    /// Phases that needed a failed one.
    not_run: Vec<&'static str>,
}

impl Report {
    pub(super) fn new(left_out: Vec<(&'static str, String)>) -> Self {
        Self {
            started: Instant::now(),
            phases: Vec::new(),
            left_out,
            not_run: Vec::new(),
        }
    }

    /// Prints and records the result of a phase.
    pub(super) fn add(&mut self, name: &'static str, result: PhaseResult, times: Times) {
        if !result.tail.is_empty() {
            println!(
                "\n{name} has failed. Its output ends with:\n{}\n",
                result.tail
            );
        }
        let (elapsed, cpu) = (clock(times.elapsed), clock(times.cpu));
        println!(
            "--- {name}: {} in {elapsed}, with {cpu} of CPU time",
            result.counts
        );
        self.phases.push((name, result, times));
    }

    pub(super) fn add_not_run(&mut self, name: &'static str) {
        self.not_run.push(name);
    }

    pub(super) fn has_passed(&self) -> bool {
        let mut results = self.phases.iter().map(|(_, result, _)| result);
        results.all(PhaseResult::has_passed)
    }

    /// Returns a phase that has skipped a check which CI would not let it skip.
    pub(super) fn unexpectedly_skipped(&self, expected: &ExpectedSkips) -> Option<&'static str> {
        let mut phases = self.phases.iter();
        let found = phases.find(|(name, result, _)| result.has_unexpected_skip(name, expected));
        found.map(|(name, _, _)| *name)
    }

    /// Prints the summary; its last line holds the counts of all phases.
    pub(super) fn finish(mut self) -> ExitCode {
        print!("{}", self.summary(self.started.elapsed()));
        if self.has_passed() {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        }
    }

    fn summary(&mut self, took: Duration) -> String {
        self.phases
            .sort_by_key(|(_, _, times)| Reverse(times.elapsed));
        let cpu = self.phases.iter().map(|(_, _, times)| times.cpu).sum();
        let mut text = format!(
            "\ndone in {}, with {} of CPU time; phases by time, some side by side:\n elapsed     CPU\n",
            clock(took),
            clock(cpu)
        );
        let mut line = |line: String| writeln!(text, "{line}").expect("a string takes everything");
        for (name, result, times) in &self.phases {
            let (elapsed, cpu) = (clock(times.elapsed), clock(times.cpu));
            line(format!(
                "{elapsed:>8}{cpu:>8}  {name:<18} {}",
                result.counts
            ));
        }
        for (name, reason) in &self.left_out {
            line(format!("left out {name}: {reason}"));
        }
        for (name, result, _) in &self.phases {
            for reason in &result.skips {
                line(format!("skipped in {name}: {reason}"));
            }
        }
        let failed = self
            .phases
            .iter()
            .filter(|(_, result, _)| !result.has_passed());
        for (name, result, _) in failed {
            line(format!("FAILED: {name}"));
            for failure in &result.failures {
                line(format!("  {failure}"));
            }
        }
        if !self.not_run.is_empty() {
            line(format!(
                "not run, because they need a failed phase: {}",
                self.not_run.join(", ")
            ));
        }
        let all = self.phases.iter().map(|(_, result, _)| result.counts);
        line(
            all.fold(Counts::default(), |sum, more| sum + more)
                .to_string(),
        );
        text
    }
}

/// Returns minutes and seconds, as `4:07`.
fn clock(time: Duration) -> String {
    format!("{}:{:02}", time.as_secs() / 60, time.as_secs() % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(elapsed: u64, cpu: u64) -> Times {
        Times {
            elapsed: Duration::from_secs(elapsed),
            cpu: Duration::from_secs(cpu),
        }
    }

    #[test]
    fn skips_that_ci_does_not_expect_are_found_in_a_run_that_has_passed() {
        let expected = ExpectedSkips::parse("rust: btrfs");
        for (phase, skips, is_found) in [
            ("rust", &["no btrfs"][..], false),
            ("java", &["no btrfs"], true),
            ("rust", &["no root"], true),
            ("rust", &[], true),
        ] {
            let mut report = Report::new(Vec::new());
            let result = PhaseResult {
                counts: Counts::ONE_SKIPPED,
                skips: skips.iter().map(|skip| (*skip).to_owned()).collect(),
                ..PhaseResult::default()
            };
            report.add(phase, result, times(1, 1));
            assert!(report.has_passed());
            assert_eq!(
                report.unexpectedly_skipped(&expected),
                is_found.then_some(phase)
            );
        }
    }

    #[test]
    fn summary_has_the_phases_by_time_and_ends_with_all_counts() {
        let mut report = Report::new(vec![("proxies", "nothing has changed".to_owned())]);
        let passed = PhaseResult {
            counts: Counts::of_check(true),
            ..PhaseResult::default()
        };
        report.add("format", passed, times(4, 3));
        report.add(
            "build",
            PhaseResult::of_error(anyhow::anyhow!("on purpose")),
            times(67, 125),
        );
        report.add_not_run("rust");
        let expected = "
done in 1:10, with 2:08 of CPU time; phases by time, some side by side:
 elapsed     CPU
    1:07    2:05  build              0 passed, 1 failed
    0:04    0:03  format             1 passed, 0 failed
left out proxies: nothing has changed
FAILED: build
  on purpose
not run, because they need a failed phase: rust
1 passed, 1 failed
";
        assert_eq!(report.summary(Duration::from_secs(70)), expected);
        assert_eq!(report.finish(), ExitCode::FAILURE);
    }
}
