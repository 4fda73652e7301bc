//! Checks that the commands exist which messages, advice and documents name.

use std::path::{Path, PathBuf};

use clap::Parser;
use clap::error::ErrorKind;

use super::Cli;

/// Directories whose texts name commands.
const DIRECTORIES: [&str; 4] = ["crates", "docs", "deploy", "ui/src"];

/// Returns the files below a directory with texts for users, without those of tests.
fn files(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).expect("readable").flatten() {
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        if path.is_dir() && name != "tests" {
            files(&path, found);
        } else if name.contains(".test.") || name == "mentions.rs" {
            continue;
        } else if ["rs", "md", "ts", "tsx", "yaml", "txt"]
            .iter()
            .any(|it| path.extension().is_some_and(|extension| extension == *it))
        {
            found.push(path);
        }
    }
}

/// Splits a command into words and removes their quotes, as a shell does.
pub(super) fn shell_words(command: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quote = None;
    for character in command.chars() {
        match (quote, character) {
            (None, '\'' | '"') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            (None, _) if character.is_whitespace() => words.push(String::new()),
            _ => words.last_mut().expect("one").push(character),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

/// Returns the words of a command. What is filled in later, such as `{name}` or `NAME…`, stays as it is: any value does.
fn words(command: &str) -> Vec<String> {
    let mut words = shell_words(command);
    for word in &mut words {
        // A text that is filled in directly behind a word has further options.
        if let Some(at) = word.find('{').filter(|at| *at > 0) {
            word.truncate(at);
        }
    }
    words
}

/// Returns why the command line rejects a command; `None` if it accepts it, or only lacks arguments.
fn rejection(command: &str) -> Option<String> {
    let rejected = Cli::try_parse_from(words(command)).err()?;
    let is_unknown = matches!(
        rejected.kind(),
        ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument
    );
    is_unknown.then(|| rejected.to_string())
}

#[test]
fn commands_in_messages_and_documents_exist() {
    let root = Path::new("../..");
    let mut texts = Vec::new();
    for directory in DIRECTORIES {
        files(&root.join(directory), &mut texts);
    }
    let mut count = 0;
    let mut rejected = Vec::new();
    for path in texts {
        let text = std::fs::read_to_string(&path).expect("readable");
        for (index, begin) in text.match_indices("`longhaul ") {
            let rest = &text[index + 1..];
            let command = rest.split('`').next().unwrap_or_default();
            // Long texts in source code continue on the next line.
            let command = command.replace("\\\n", " ");
            // `…` stands for any subcommand, and a text without an end is no command.
            if command.contains(['…', '\n', '|', '<', '>']) || command.len() < begin.len() {
                continue;
            }
            count += 1;
            rejected.extend(
                rejection(&command).map(|why| format!("{}: {command}: {why}", path.display())),
            );
        }
    }
    assert!(count > 50, "only {count} commands were found");
    assert!(rejected.is_empty(), "{}", rejected.join("\n"));
}

#[test]
fn unknown_commands_are_recognised() {
    assert_eq!(rejection("longhaul node replace n3"), None);
    assert_eq!(rejection("longhaul instance causes -q 'ended>-1h'"), None);
    assert!(rejection("longhaul instance vanish").is_some());
    assert!(rejection("longhaul instance list --nothing").is_some());
}
