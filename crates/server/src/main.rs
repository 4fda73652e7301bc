//! The `longhaul` binary.

use std::io::Write;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue};
use clap::{CommandFactory, FromArgMatches};
use longhaul_backup::BackupLocation;
use longhaul_cli::{kubernetes, manage, operate, probe};
use longhaul_server::args::{
    Cli, ClusterCommand, Command, ConfigCommand, KubernetesCommand, VERSION,
};
use longhaul_server::{
    cluster_init, config_command, invocation, kubernetes_credentials, recover_command,
    restore_command, run, standby_command,
};
use longhaul_types::build::{FULL_SPEED_ADVICE, IS_UNOPTIMIZED};
use longhaul_types::excerpt;

/// Buffers are often allocated on one thread and freed on another. With glibc's malloc, this causes contention and
/// memory that is never returned to the system.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    let cli = longhaul_server::args::command()
        .try_get_matches()
        .and_then(|mut matches| Cli::from_arg_matches_mut(&mut matches))
        .unwrap_or_else(|error| shortened(without_unlikely_tips(error)).exit());
    let is_node = matches!(cli.command, Command::Dev(_) | Command::Server(_));
    let executed = execute(cli.command);
    longhaul_telemetry::log_queue::flush();
    let code = match executed {
        Ok(code) => code,
        Err(error) => {
            eprintln!("longhaul: {}", longhaul_node::error_text(&error));
            ExitCode::FAILURE
        }
    };
    if !is_node {
        invocation::print_path_hint();
    }
    code
}

/// Keeps only the suggested commands that start with the same letter as the unknown one. Otherwise, clap can suggest the
/// opposite of what the user wants, such as `pause` for `unpause`.
fn without_unlikely_tips(mut error: clap::Error) -> clap::Error {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    let initial = word.chars().next().map(|it| it.to_ascii_lowercase());
    let kind = ContextKind::SuggestedSubcommand;
    if let Some(ContextValue::Strings(mut tips)) = error.remove(kind) {
        tips.retain(|tip| tip.chars().next() == initial);
        if !tips.is_empty() {
            error.insert(kind, ContextValue::Strings(tips));
        }
    }
    error
}

/// Returns the error with only the beginning of the word that was rejected.
fn shortened(mut error: clap::Error) -> clap::Error {
    for kind in [
        ContextKind::InvalidValue,
        ContextKind::InvalidArg,
        ContextKind::InvalidSubcommand,
    ] {
        if let Some(ContextValue::String(word)) = error.get(kind) {
            let beginning = match word.split_once("://") {
                // It may have a key.
                Some((scheme, rest)) if rest.contains(['@', '?']) => {
                    format!("{}://…", excerpt::of(scheme))
                }
                _ => excerpt::of(word).into_owned(),
            };
            if beginning != *word {
                // The advice repeats the word.
                error.remove(ContextKind::Suggested);
                error.insert(kind, ContextValue::String(beginning));
            }
        }
    }
    error
}

fn execute(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Dev(args) => return run::dev(&args),
        Command::Server(args) => return run::server(&args),
        Command::Instance(command) => return manage::run(manage::Command::Instance(command)),
        Command::Entity(command) => return manage::run(manage::Command::Entity(command)),
        Command::Agent(command) => return manage::run(manage::Command::Agent(command)),
        Command::Schedule(command) => return manage::run(manage::Command::Schedule(command)),
        Command::Queue(command) => return manage::run(manage::Command::Queue(command)),
        Command::Batch(command) => return manage::run(manage::Command::Batch(command)),
        Command::Worker(command) => return manage::run(manage::Command::Worker(command)),
        Command::Backlog(args) => return manage::run(manage::Command::Backlog(args)),
        Command::Tail(args) => return manage::run(manage::Command::Tail(args)),
        Command::Replay(args) => return manage::run(manage::Command::Replay(args)),
        Command::Hub(command) => return manage::run(manage::Command::Hub(command)),
        Command::Context(command) => return manage::run(manage::Command::Context(command)),
        Command::Key(command) => return manage::run(manage::Command::Key(command)),
        Command::Auth(command) => return manage::run(manage::Command::Auth(command)),
        Command::Debug(command) => return manage::run(manage::Command::Debug(command)),
        Command::Cluster(ClusterCommand::Init(args)) => return cluster_init::run(&args),
        Command::Cluster(ClusterCommand::Running(command)) => {
            return operate::run(operate::Command::Cluster(command));
        }
        Command::Node(command) => return operate::run(operate::Command::Node(command)),
        Command::Partition(command) => return operate::run(operate::Command::Partition(command)),
        Command::Backup(command) => {
            if let operate::BackupCommand::Verify(args) = &command
                && let BackupLocation::Bucket(url) = &args.location
            {
                return restore_command::verify(url, args);
            }
            return operate::run(operate::Command::Backup(command));
        }
        Command::Standby(command) => return standby_command::run(&command),
        Command::Recover(args) => return recover_command::run(&args),
        Command::Restore(args) => return restore_command::run(&args),
        Command::Kubernetes(KubernetesCommand::Credentials(args)) => {
            return kubernetes_credentials::run(&args);
        }
        Command::Kubernetes(KubernetesCommand::Running(command)) => {
            return kubernetes::run(command);
        }
        Command::Probe(args) => return probe::run(args),
        Command::Bench(args) => return longhaul_bench::run(args),
        Command::Config { command } => match command {
            ConfigCommand::Check(config) => print(&config_command::check(&config)?)?,
            ConfigCommand::KeepAccess(config) => print(&config_command::keep_access(&config)?)?,
            ConfigCommand::Show { origin, config } => {
                print(&config.load()?.without_secrets().show(origin))?;
            }
            ConfigCommand::Schema => print(&longhaul_config::schema())?,
        },
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "longhaul", &mut script);
            print(&String::from_utf8_lossy(&script))?;
        }
        Command::Man { dir } => clap_mangen::generate_to(Cli::command(), dir)?,
        Command::Version => {
            print(&format!("longhaul {VERSION}\n"))?;
            if IS_UNOPTIMIZED {
                eprintln!("this build is unoptimized; {FULL_SPEED_ADVICE}");
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints to standard output. Returns an error instead of panicking if it is closed.
fn print(text: &str) -> std::io::Result<()> {
    std::io::stdout().write_all(text.as_bytes())
}
