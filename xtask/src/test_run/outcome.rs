//! Decides whether a phase has passed. A phase that ran less than usual has not.

use anyhow::{Error, Result};

use super::{counts::Counts, phase::Phase};

/// Begins the reason of a skip in the output of a suite. Each skipped check has one such line.
const SKIPPED: &str = "SKIPPED: ";

/// Failed tests that the summary names for each phase.
const NAMED_FAILURES_MAX: usize = 20;

/// Lines at the end of its output that are printed for a failed phase.
const TAIL_LINES: usize = 300;

/// The result of one phase.
#[derive(Debug, Default)]
pub(super) struct PhaseResult {
    pub(super) counts: Counts,
    /// Failed tests, and other reasons why the phase has failed.
    pub(super) failures: Vec<String>,
    /// Reasons of the skipped checks.
    pub(super) skips: Vec<String>,
    /// The end of the output, if the phase has failed.
    pub(super) tail: String,
}

/// The skips that are no failure in CI: pairs of a phase and a part of the reason.
#[derive(Clone)]
pub(super) struct ExpectedSkips(Vec<(String, String)>);

impl ExpectedSkips {
    /// Parses lines such as `quickstarts: Connect-java`. Lines that begin with `#` are comments.
    pub(super) fn parse(list: &str) -> Self {
        let lines = list.lines().filter(|line| !line.starts_with('#'));
        let pairs = lines.filter_map(|line| line.split_once(": "));
        Self(
            pairs
                .map(|(phase, part)| (phase.to_owned(), part.to_owned()))
                .collect(),
        )
    }

    fn has(&self, phase: &str, reason: &str) -> bool {
        self.0
            .iter()
            .any(|(name, part)| name == phase && reason.contains(part))
    }
}

impl PhaseResult {
    /// Judges a phase by its counts and its output. With `expected`, every other skip is a failure.
    pub(super) fn of(
        phase: &Phase,
        counts: Result<Counts>,
        output: &str,
        expected: Option<&ExpectedSkips>,
    ) -> Self {
        let mut result = match counts {
            Ok(counts) => Self {
                counts,
                ..Self::default()
            },
            Err(error) => Self::of_error(error),
        };
        let failed_tests = output
            .lines()
            .map(str::trim)
            .filter(|line| names_failed_test(line));
        let failed_tests = failed_tests.take(NAMED_FAILURES_MAX).map(str::to_owned);
        if !result.has_passed() {
            result.failures.extend(failed_tests);
        }
        result.skips = output.lines().filter_map(skip_reason).collect();
        let named = result.skips.len() as u64;
        let unnamed = result.counts.skipped.saturating_sub(named);
        result.counts.skipped = named + unnamed;

        let Counts {
            passed,
            failed,
            skipped,
        } = result.counts;
        let is_wholly_skipped = passed == 0 && skipped > 0;
        if failed == 0 && !is_wholly_skipped && passed + skipped < phase.checks_min {
            result.fail(format!(
                "ran {} checks instead of at least {}; if tests were removed on purpose, lower the number in the table of phases",
                passed + skipped,
                phase.checks_min
            ));
        }
        if let Some(expected) = expected {
            for reason in result.skips.clone() {
                if !expected.has(phase.name, &reason) {
                    result.fail(format!(
                        "skip that {} does not list: {reason}",
                        super::EXPECTED_SKIPS
                    ));
                }
            }
            if unnamed > 0 {
                result.fail(format!(
                    "{unnamed} checks were skipped without a line `{SKIPPED}reason`"
                ));
            }
        }
        if !result.has_passed() {
            let lines = Vec::from_iter(output.lines().filter(|line| !line.ends_with(" ... ok")));
            result.tail = lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n");
        }
        result
    }

    /// Returns the result of a phase that could not run to its end.
    pub(super) fn of_error(error: Error) -> Self {
        let mut result = Self::default();
        result.fail(format!("{error:#}"));
        result
    }

    pub(super) fn has_passed(&self) -> bool {
        self.counts.failed == 0
    }

    /// Returns whether the phase has skipped a check that CI would not let it skip.
    pub(super) fn has_unexpected_skip(&self, phase: &str, expected: &ExpectedSkips) -> bool {
        let listed = self.skips.iter().filter(|skip| expected.has(phase, skip));
        (listed.count() as u64) < self.counts.skipped
    }

    fn fail(&mut self, reason: String) {
        self.counts.failed += 1;
        self.failures.push(reason);
    }
}

/// Returns the reason of a skip that a line reports, as a suite or Rust's test harness writes it.
fn skip_reason(line: &str) -> Option<String> {
    let ignored = || {
        line.strip_prefix("test ")
            .filter(|rest| rest.contains(" ... ignored"))
    };
    let reason = line.split_once(SKIPPED).map(|(_, reason)| reason);
    reason.or_else(ignored).map(str::to_owned)
}

/// Returns whether a line names a failed test, as the test tools of the suites' languages write it.
fn names_failed_test(line: &str) -> bool {
    let starts = ["FAILED", "--- FAIL: ", "not ok ", "[ERROR] Tests run: "];
    let ends = [" ... FAILED", " [FAIL]"];
    starts.iter().any(|start| line.starts_with(start)) || ends.iter().any(|end| line.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::{super::phase::example, *};

    /// Judges a suite of at least 10 checks by its output, and returns the reasons why it has failed.
    fn failures(output: &str, expected: Option<&str>) -> Vec<String> {
        let phase = Phase {
            checks_min: 10,
            ..example("java")
        };
        let counts = output
            .lines()
            .find_map(Counts::from_suite_line)
            .expect("counts");
        let expected = expected.map(ExpectedSkips::parse);
        let result = PhaseResult::of(&phase, Ok(counts), output, expected.as_ref());
        assert_eq!(result.has_passed(), result.failures.is_empty());
        result.failures
    }

    #[test]
    fn phase_that_ran_too_few_checks_fails() {
        assert!(failures("10 passed, 0 failed", None).is_empty());
        assert!(failures("9 passed, 0 failed, 1 skipped", None).is_empty());
        assert!(failures("9 passed, 0 failed", None)[0].contains("ran 9 checks"));
        assert!(failures("0 passed, 0 failed", None)[0].contains("ran 0 checks"));
    }

    #[test]
    fn only_listed_skips_pass_in_ci() {
        let output = "SKIPPED: Maven is missing\n0 passed, 0 failed, 1 skipped";
        assert!(failures(output, None).is_empty());
        assert!(failures(output, Some("# Why.\njava: Maven")).is_empty());
        for list in ["", "go: Maven", "java: registry", "# java: Maven"] {
            assert_eq!(failures(output, Some(list)).len(), 1, "{list}");
        }
    }

    #[test]
    fn skips_count_in_ci_if_only_the_counts_or_only_a_line_has_them() {
        for output in [
            "SKIPPED: Maven is missing\n10 passed, 0 failed, 2 skipped",
            "test full_disk ... SKIPPED: needs root\n10 passed, 0 failed",
            "test slow ... ignored\n10 passed, 0 failed, 1 skipped",
        ] {
            assert_eq!(failures(output, Some("java: Maven")).len(), 1, "{output}");
        }
    }

    #[test]
    fn failed_tests_are_named() {
        let output = "test a ... ok\ntest b ... FAILED\n  FAILED test_timers.py::test_long\n1 passed, 2 failed";
        assert_eq!(
            failures(output, None),
            ["test b ... FAILED", "FAILED test_timers.py::test_long"]
        );
    }
}
