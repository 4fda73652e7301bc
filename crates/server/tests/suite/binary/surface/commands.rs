//! Lists the commands and options of a binary by reading its help.
//!
//! Only the top-level help describes the common options, and each command names the ones that it accepts.

use super::{Build, REQUIRES, Surface};

/// Commands that work, although the help of their parents does not list them.
const HIDDEN_COMMANDS: &[&str] = &["bench empty-server", "kubernetes", "probe", "version"];

/// The beginning of the heading above the common options.
const COMMON: &str = "Common options";

/// A heading of the help, and a term with its description below that heading.
type Entry<'a> = (&'a str, String);

impl Build {
    /// Adds all commands, including the hidden ones.
    pub(super) fn add_commands(&self, surface: &mut Surface) {
        let help = self.output("-h");
        let mut common = entries(&help);
        common.retain(|(heading, _)| heading.starts_with(COMMON));
        self.add_command("longhaul", &common, surface);
        for hidden in HIDDEN_COMMANDS {
            self.add_command(&format!("longhaul {hidden}"), &common, surface);
        }
    }

    /// Adds a command, its arguments and its subcommands, as its help shows them.
    fn add_command(&self, name: &str, common: &[Entry<'_>], surface: &mut Surface) {
        let (_, args) = name.split_once(' ').unwrap_or_default();
        let help = self.output(&format!("{args} -h"));
        let Some(usage) = help.lines().find_map(|line| line.strip_prefix("Usage: ")) else {
            return;
        };
        surface.insert(name.to_owned());
        let mut entries = entries(&help);
        if !args.is_empty() {
            entries.extend(accepted_common_options(&entries, common));
        }
        let mut arguments = 0;
        for (heading, entry) in &entries {
            let (term, description) = entry.split_once("  ").unwrap_or((entry.as_str(), ""));
            let argument = match *heading {
                _ if heading.to_lowercase().ends_with("commands:") && term != "help" => {
                    self.add_command(&format!("{name} {term}"), common, surface);
                    continue;
                }
                "Arguments:" => {
                    arguments += 1;
                    surface.insert(format!("{name} ARGUMENT{arguments}"));
                    format!("ARGUMENT{arguments}")
                }
                "Options:" | "Connection:" if !term.contains("--help") => {
                    let value = if term.contains('<') { " VALUE" } else { "" };
                    let names = term.split([' ', ',']).filter(|word| word.starts_with('-'));
                    let names = Vec::from_iter(names);
                    let aliases = noted(description, "alias").into_iter();
                    for option in aliases.chain(names.iter().copied()) {
                        surface.insert(format!("{name} {option}{value}"));
                    }
                    names.last().copied().unwrap_or_default().to_owned()
                }
                _ => continue,
            };
            for value in noted(description, "possible values") {
                surface.insert(format!("{name} {argument}={value}"));
            }
            for variable in noted(description, "env") {
                let variable = variable.trim_end_matches('=');
                surface.insert(format!("variable {variable} sets {name} {argument}"));
            }
        }

        let mut words = usage.trim_start_matches(name).split_whitespace();
        let (mut arguments, mut depth) = (0, 0);
        while let Some(word) = words.next() {
            // A choice such as `<--a <A>|--b <B>>` is one requirement, however many alternatives it has.
            let is_alternative = depth > 0;
            depth = depth + word.matches('<').count() - word.matches('>').count();
            if is_alternative {
                continue;
            }
            if word == "[--" {
                // The arguments in `[-- <COMMAND>...]` are optional.
                break;
            }
            if word.starts_with('-') {
                surface.insert(format!("{name}{REQUIRES}{word}"));
                words.next();
            } else if word.starts_with('<') && word != "<COMMAND>" {
                arguments += 1;
                surface.insert(format!("{name}{REQUIRES}ARGUMENT{arguments}"));
            }
        }
    }
}

fn entries(help: &str) -> Vec<Entry<'_>> {
    let mut heading = "";
    // Each entry is a term and its description, which is on the same line or, indented further, on the next one.
    let mut entries: Vec<(&str, String)> = Vec::new();
    for line in help.lines() {
        let indentation = line.len() - line.trim_start().len();
        if indentation == 0 {
            heading = line;
        } else if indentation < 10 {
            entries.push((heading, line.trim().to_owned()));
        } else if let Some((_, entry)) = entries.last_mut() {
            *entry += "  ";
            *entry += line.trim();
        }
    }
    entries
}

/// Returns the descriptions of the common options that a command names, as if they were its own options.
fn accepted_common_options(entries: &[Entry<'_>], common: &[Entry<'_>]) -> Vec<Entry<'static>> {
    let lists = entries
        .iter()
        .filter(|(heading, _)| heading.starts_with(COMMON));
    let names = lists.flat_map(|(_, names)| names.split(", "));
    let described = names.map(|name| {
        let found = common
            .iter()
            .find(|(_, entry)| entry.split_whitespace().take(2).any(|it| it == name));
        let (_, entry) = found.unwrap_or_else(|| panic!("the top-level help lacks {name}"));
        ("Options:", entry.clone())
    });
    described.collect()
}

/// Returns the items of a note such as `[possible values: a, b]` in the description of an argument.
fn noted<'a>(description: &'a str, label: &str) -> Vec<&'a str> {
    let notes = description.split('[').skip(1);
    let mut notes = notes.filter_map(|note| note.split(']').next()?.split_once(": "));
    let items = notes.find(|(name, _)| name.starts_with(label));
    items.map_or_else(Vec::new, |(_, items)| items.split(", ").collect())
}
