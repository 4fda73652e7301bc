//! The layout of `--help`: commands grouped by task, common options described once, and examples.
//!
//! Shell completions, man pages and the reference page use the plain [`Cli`] definition, so they still cover the
//! commands and options that are hidden here.

use clap::builder::styling::Styles;
use clap::{Arg, Args, Command, CommandFactory};
use longhaul_cli::{COMMON_OPTIONS, InHub};
use longhaul_config::MANUAL_URL;

use super::{Cli, examples};

/// The top-level commands that `--help` lists, each with the manual page that explains it.
#[rustfmt::skip]
pub(super) const GROUPS: &[(&str, &[(&str, &str)])] = &[
    ("Server", &[
        ("dev", "start/quickstart.md"),
        ("server", "operate/production.md"),
        ("config", "reference/configuration.md"),
    ]),
    ("Workflow", &[
        ("instance", "reference/cli.md"),
        ("entity", "develop/entities.md"),
        ("schedule", "develop/schedules.md"),
        ("agent", "develop/agents.md"),
        ("batch", "develop/rewinding.md"),
        ("tail", "reference/cli.md"),
        ("replay", "develop/replay.md"),
    ]),
    ("Task hub and worker", &[
        ("hub", "reference/cli.md"),
        ("queue", "operate/task-queues.md"),
        ("worker", "reference/cli.md"),
        ("backlog", "reference/cli.md"),
    ]),
    ("Cluster", &[
        ("cluster", "operate/cluster.md"),
        ("node", "operate/cluster.md"),
        ("partition", "operate/growing.md"),
    ]),
    ("Disaster recovery", &[
        ("backup", "operate/backups.md"),
        ("restore", "operate/restoring.md"),
        ("standby", "operate/standby.md"),
        ("recover", "operate/recovery.md"),
    ]),
    ("Access", &[
        ("context", "reference/cli.md"),
        ("key", "operate/security.md"),
        ("auth", "operate/security.md"),
    ]),
    ("Other", &[
        ("bench", "operate/load-testing.md"),
        ("debug", "operate/troubleshooting.md"),
        ("completions", "reference/cli.md"),
    ]),
];

/// Commands that users rarely type: containers run the first two, and `--version` replaces the third.
const UNLISTED: [&str; 3] = ["kubernetes", "probe", "version"];

const STYLES: Styles = Styles::styled();

/// Returns the parser for [`Cli`], with the help layout that users see.
#[must_use]
pub fn command() -> Command {
    let root = Cli::command().mut_subcommands(|command| with_footer(command, "longhaul"));
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{}\n{}\n{}{{after-help}}",
        command_groups(&root),
        section(
            &format!("{COMMON_OPTIONS} (use after a client command)"),
            &common_options()
        ),
        section("Options", "{options}").trim_end(),
    );
    root.help_template(template).after_help(format!(
        "{}\nRun `longhaul <COMMAND> --help` for more options and examples.\n\n{}",
        example_section("longhaul").unwrap_or_default(),
        documentation("SUMMARY.md"),
    ))
}

/// Lists the top-level commands under several headings, which clap does not support.
fn command_groups(root: &Command) -> String {
    let literal = *STYLES.get_literal();
    let groups = GROUPS.iter().map(|(title, commands)| {
        let rows = commands.iter().filter_map(|(name, _)| {
            let about = root.find_subcommand(name)?.get_about()?;
            Some(format!("  {literal}{name:11}{literal:#}  {about}\n"))
        });
        section(&format!("{title} commands"), &String::from_iter(rows))
    });
    Vec::from_iter(groups).join("\n")
}

fn common_options() -> String {
    let mut options = InHub::augment_args(Command::new("longhaul"))
        .disable_help_flag(true)
        .help_template("{options}");
    options.render_help().ansi().to_string()
}

/// Replaces the descriptions of common options with a list of their names, and appends examples and a link to the manual.
fn with_footer(command: Command, parent: &str) -> Command {
    let path = format!("{parent} {}", command.get_name());
    let top_level = path.split(' ').nth(1).unwrap_or_default();
    let mut footer = Vec::new();

    let common = command.get_arguments().filter(|arg| is_common(arg));
    let common = Vec::from_iter(common.filter_map(Arg::get_long));
    if !common.is_empty() {
        footer.push(section(
            &format!("{COMMON_OPTIONS} (see `longhaul --help`)"),
            &format!("  --{}", common.join(", --")),
        ));
    }
    footer.extend(example_section(&path));
    let mut pages = GROUPS.iter().flat_map(|(_, commands)| *commands);
    let page = pages.find(|(name, _)| *name == top_level);
    footer.push(documentation(
        page.map_or("reference/cli.md", |(_, page)| *page),
    ));

    let is_hidden =
        command.is_hide_set() || (parent == "longhaul" && UNLISTED.contains(&top_level));
    command
        .hide(is_hidden)
        .after_help(footer.join("\n"))
        .mut_args(|arg| if is_common(&arg) { arg.hide(true) } else { arg })
        .mut_subcommands(|command| with_footer(command, &path))
}

fn is_common(arg: &Arg) -> bool {
    arg.get_help_heading() == Some(COMMON_OPTIONS)
}

fn example_section(path: &str) -> Option<String> {
    let lines = examples::of(path)?.lines().map(|line| match line {
        "" => "\n".to_owned(),
        _ => format!("  {line}\n"),
    });
    Some(section("Examples", &String::from_iter(lines)))
}

fn documentation(page: &str) -> String {
    section("Documentation", &format!("  {MANUAL_URL}{page}"))
}

fn section(heading: &str, body: &str) -> String {
    let style = *STYLES.get_header();
    format!("{style}{heading}:{style:#}\n{}\n", body.trim_end())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use clap::error::ErrorKind;

    use super::*;

    fn help(path: &str) -> String {
        let words = path.split(' ').chain(["--help"]);
        let help = command()
            .term_width(100)
            .try_get_matches_from(words)
            .expect_err("prints help");
        assert_eq!(help.kind(), ErrorKind::DisplayHelp, "{help}");
        help.to_string()
    }

    #[test]
    fn every_visible_command_has_a_group_and_a_manual_page() {
        let root = command();
        let mut grouped = BTreeSet::new();
        for (name, page) in GROUPS.iter().flat_map(|(_, commands)| *commands) {
            assert!(grouped.insert(*name), "{name} is listed twice");
            assert!(Path::new("../../docs").join(page).exists(), "{page}");
        }
        let visible = root.get_subcommands().filter(|it| !it.is_hide_set());
        assert_eq!(grouped, BTreeSet::from_iter(visible.map(Command::get_name)));
    }

    #[test]
    fn unlisted_commands_still_have_help() {
        for name in UNLISTED {
            assert!(
                !help("longhaul").contains(&format!("\n  {name} ")),
                "{name}"
            );
            let path = format!("longhaul {name}");
            assert!(help(&path).contains(&format!("Usage: {path}")), "{name}");
        }
    }

    #[test]
    fn common_options_are_described_once_and_named_where_they_apply() {
        assert!(help("longhaul").contains("--endpoint <URL>"));
        let list = help("longhaul instance list");
        assert!(list.contains("--hub, --endpoint, "), "{list}");
        assert!(!list.contains("--endpoint <URL>"), "{list}");
        assert!(!help("longhaul node list").contains("--hub"));
    }

    #[test]
    fn help_shows_examples() {
        let start = help("longhaul instance start");
        assert!(start.contains("\nExamples:\n  # "), "{start}");
        assert!(start.contains("\n  longhaul instance start "), "{start}");
    }

    #[test]
    fn options_with_two_spellings_accept_both_everywhere() {
        let root = command();
        let mut commands = vec![&root];
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands());
            for arg in command.get_arguments() {
                let names = arg.get_long_and_visible_aliases().unwrap_or_default();
                for (a, b) in [
                    ("hub", "task-hub"),
                    ("key-file", "token-file"),
                    ("data", "data-dir"),
                ] {
                    assert_eq!(
                        names.contains(&a),
                        names.contains(&b),
                        "{command}: {names:?}"
                    );
                }
                if names.contains(&"yes") {
                    assert_eq!(arg.get_short(), Some('y'), "{command}");
                }
            }
        }
    }
}
