//! Summarizes the output of a running phase in one line.

/// The longest excerpt from a log, in characters.
const EXCERPT_MAX: usize = 80;

/// Returns the progress that a phase's output shows.
pub(super) fn summarize(output: &str) -> String {
    let lines = || output.lines().map(str::trim).filter(|it| !it.is_empty());
    let crates = Vec::from_iter(lines().filter_map(compiled_crate));
    let last = lines().next_back().unwrap_or("running");
    let is_result = |line: &&str| line.starts_with("test ") && line.contains(" ... ");
    match (compiled_crate(last), lines().filter(is_result).count()) {
        (Some(name), _) => format!("compiling crate {} ({name})", crates.len()),
        (None, 0) => last
            .chars()
            .filter(|it| !it.is_control())
            .take(EXCERPT_MAX)
            .collect(),
        (None, tests) => format!("{tests} tests done"),
    }
}

fn compiled_crate(line: &str) -> Option<&str> {
    let mut words = line.split(' ');
    let is_build = matches!(words.next()?, "Compiling" | "Checking" | "Documenting");
    words.next().filter(|_| is_build)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_and_rust_tests_are_counted_and_other_output_is_quoted() {
        for (output, expected) in [
            ("", "running"),
            (
                "   Compiling a v1\n    Checking b v2\n",
                "compiling crate 2 (b)",
            ),
            (
                "test a ... ok\ntest b ... FAILED\ntest result: FAILED.\n",
                "2 tests done",
            ),
            ("collected 9 items\n... [ 33%]\n\n", "... [ 33%]"),
        ] {
            assert_eq!(summarize(output), expected);
        }
        assert_eq!(summarize(&"é".repeat(200)), "é".repeat(EXCERPT_MAX));
    }
}
