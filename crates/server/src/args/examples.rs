//! The examples in `--help` and in the CLI reference.

/// Each `== COMMAND` line starts the examples of a command, which are written as shell code.
const EXAMPLES: &str = include_str!("examples.txt");

/// Returns the examples of a command, such as `longhaul instance list`.
pub(super) fn of(path: &str) -> Option<&'static str> {
    all().find_map(|(command, examples)| (command == path).then_some(examples.trim_end()))
}

fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    EXAMPLES
        .split("== ")
        .filter_map(|entry| entry.split_once('\n'))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::FromArgMatches;

    use super::*;
    use crate::args::help::GROUPS;
    use crate::args::mentions::shell_words;
    use crate::args::{Cli, command};

    #[test]
    fn every_example_parses_and_runs_its_own_command() {
        let mut seen = BTreeSet::new();
        for (path, examples) in all() {
            assert!(seen.insert(path), "{path} is listed twice");
            let examples = examples.replace("\\\n", " ");
            let lines = examples.lines();
            for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
                let words = shell_words(line).into_iter().take_while(|word| word != ">");
                let matches = command().try_get_matches_from(words);
                let matches = matches.unwrap_or_else(|error| panic!("{line}\n{error}"));
                Cli::from_arg_matches(&matches).expect(line);
                let mut names = path.split(' ').skip(1);
                let found = names.try_fold(&matches, |it, name| it.subcommand_matches(name));
                assert!(line.starts_with(path) && found.is_some(), "{path}: {line}");
            }
        }
    }

    #[test]
    fn every_listed_command_has_examples() {
        for (name, _) in GROUPS.iter().flat_map(|(_, commands)| *commands) {
            assert!(of(&format!("longhaul {name}")).is_some(), "{name}");
        }
    }

    /// Clap wraps longer lines, which breaks a command that is copied from the help.
    #[test]
    fn indented_examples_fit_in_80_columns() {
        for line in EXAMPLES.lines() {
            assert!(line.len() <= 78, "{line}");
        }
    }
}
