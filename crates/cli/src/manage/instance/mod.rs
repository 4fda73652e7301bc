//! `longhaul instance`: lists, shows, starts and changes orchestration instances.

mod attention;
mod cancel;
pub(super) mod change;
mod explain;
mod read;
mod removed;
pub(super) mod tables;
mod versions;

use clap::{Args, Subcommand, ValueEnum};
use longhaul_http_types::{RetryRequest, Status};

use super::input::{Input, tag};
use super::selection::Selection;
use super::{Api, Identified, Watched, shown};
use crate::exit_code::{Failure, Outcome};
use crate::session::Session;
use crate::target::{InHub, WatchedHub};

/// Subcommands of `longhaul instance`.
#[derive(Debug, Subcommand)]
pub enum InstanceCommand {
    /// List instances, newest first
    List(ListArgs),
    /// Show an instance's status, input, output and what it is waiting for
    Get(Watched),
    /// Explain why an instance is waiting or has failed
    Why(Watched),
    /// Summarize stuck instances by reason, with suggested fixes
    Attention(WatchedHub),
    /// Group failed instances by cause
    Causes(CausesArgs),
    /// Show which versions are in use, or wait for a version to drain
    ///
    /// Counts the unfinished instances and the queued or running activities of each version, and shows the workers that
    /// accept them. A version has drained when it has neither.
    Versions(versions::VersionsArgs),
    /// Compare two instances step by step to see where they differ
    Compare {
        /// The instance
        #[command(flatten)]
        named: Identified,
        /// ID of the instance to compare with
        #[arg(value_name = "OTHER")]
        other: String,
    },
    /// Show an instance's event history
    ///
    /// In a terminal, OrchestratorStarted events are hidden unless you pass -o wide.
    History(HistoryArgs),
    /// Export an instance's full history and payloads as JSON Lines
    Export(Identified),
    /// Show an instance and its sub-orchestrations as a tree
    Tree(Identified),
    /// Start an orchestration
    Start(StartArgs),
    /// Wait for an instance to complete or reach a given state
    ///
    /// Exits with 7 if the instance finishes in a different state.
    Wait(WaitArgs),
    /// Send an external event to an instance
    RaiseEvent {
        /// The instance
        #[command(flatten)]
        named: Identified,
        /// Event name
        #[arg(value_name = "NAME")]
        event: String,
        /// The event's input
        #[command(flatten)]
        input: Input,
        /// If the instance has failed, keep the event until the instance is rewound, instead of exiting with an error
        #[arg(long)]
        keep_for_rewind: bool,
    },
    /// Suspend an instance until it is resumed
    Suspend(Reasoned),
    /// Resume a suspended instance, or withdraw a cancellation that is ignored or deferred
    Resume(Reasoned),
    /// Cancel an instance and its sub-orchestrations, and let their code clean up
    ///
    /// The calls that the instance is waiting for fail once they have stopped running, so its `catch` and `finally` blocks
    /// run. Later calls run normally. To cancel many instances, use `longhaul batch create --op cancel`.
    Cancel(cancel::CancelArgs),
    /// Terminate an instance and its sub-orchestrations, or stop the work that a finished instance has left
    ///
    /// The instance's `catch` and `finally` blocks do not run. To let it clean up, use `longhaul instance cancel` instead.
    Terminate {
        /// The instance, and the reason
        #[command(flatten)]
        reasoned: Reasoned,
        /// Leave sub-orchestrations running
        #[arg(long)]
        keep_children: bool,
    },
    /// Run a finished instance again with the same input
    Restart {
        /// The instance
        #[command(flatten)]
        named: Identified,
        /// Reuse the instance ID, replacing the original instance [default: use a new ID, except for a run of a cron schedule]
        #[arg(long)]
        same_id: bool,
        /// Skip the confirmation prompt, and start a second instance even if this one has not finished
        #[arg(short, long)]
        yes: bool,
    },
    /// Resume a finished instance from its failure or from an earlier step
    Rewind {
        /// The instance, and the reason
        #[command(flatten)]
        reasoned: Reasoned,
        /// Where to start
        #[command(flatten)]
        options: super::rewind::RewindArgs,
        /// Show which steps would run again, without rewinding
        #[arg(long)]
        dry_run: bool,
        /// Do not ask for confirmation if sub-orchestrations would start over
        #[arg(short, long)]
        yes: bool,
    },
    /// Skip the retry backoff and dispatch parked or held work immediately
    ///
    /// If the instance's code has ignored a cancellation, this offers the cancellation to the deployed code again.
    Retry {
        /// The instance
        #[command(flatten)]
        named: Identified,
        /// Also fire a timer that follows a failure but does not match the earlier backoff pattern. Such a timer could
        /// be a sleep or timeout in your code. If nothing waits for a retry, redeliver the running activity, which may then run twice
        #[arg(long)]
        force: bool,
        /// With --force, only redeliver the running activity with this task ID
        #[arg(long, value_name = "ID", requires = "force", conflicts_with = "replay")]
        task: Option<i32>,
        /// Also have a worker replay the instance, even if it has no new events. Use this for an instance that has stalled since
        /// you rolled back a deployment
        #[arg(long)]
        replay: bool,
        /// Give up on work that is held because of a code mismatch: retry only that work, and let it fail if the code still does not
        /// match
        #[arg(long, conflicts_with_all = ["force", "replay"])]
        no_hold: bool,
    },
    /// Delete a finished instance and its history
    Purge {
        /// The instance
        #[command(flatten)]
        named: Identified,
        /// Also delete its sub-orchestrations
        #[arg(long)]
        recursive: bool,
    },
}

/// Arguments of `longhaul instance list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    selection: Selection,

    /// Include sub-orchestrations, which are otherwise hidden from unfiltered tables in a terminal
    #[arg(long, conflicts_with = "root")]
    children: bool,

    /// List only instances that need attention, including sub-orchestrations; same as `-q attention:any`
    #[arg(long)]
    attention: bool,

    /// Maximum number of instances; 0 for all
    #[arg(long, value_name = "N", default_value_t = 50)]
    limit: usize,

    /// List the oldest instances first
    #[arg(long)]
    oldest: bool,

    /// Watch for changes until you press Ctrl-C
    #[arg(short, long)]
    watch: bool,

    #[command(flatten)]
    target: InHub,
}

/// Arguments of `longhaul instance causes`.
#[derive(Debug, Args)]
pub struct CausesArgs {
    #[command(flatten)]
    selection: Selection,

    /// Include sub-orchestrations, which are excluded by default because their parents usually fail too
    #[arg(long, conflicts_with = "root")]
    children: bool,

    /// Watch for changes until you press Ctrl-C
    #[arg(short, long)]
    watch: bool,

    #[command(flatten)]
    target: InHub,
}

/// Arguments of `longhaul instance history`.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    #[command(flatten)]
    named: Identified,

    /// Keep printing new events until the instance finishes
    #[arg(short, long)]
    follow: bool,

    /// Show the events that rewinds have removed, and how the instance had ended before each rewind
    #[arg(long, conflicts_with = "follow")]
    removed: bool,
}

/// Arguments of `longhaul instance start`.
#[derive(Debug, Args)]
pub struct StartArgs {
    /// Orchestration name
    #[arg(value_name = "NAME")]
    name: String,

    /// Instance ID [default: a new unique ID]
    #[arg(long, visible_alias = "instance-id")]
    id: Option<String>,

    #[command(flatten)]
    input: Input,

    /// Orchestration version
    #[arg(long)]
    version: Option<String>,

    /// Start time: `2026-12-18T10:00:00Z`, or `10m` for ten minutes from now [default: now]
    #[arg(long, value_name = "TIME", value_parser = crate::typed::maybe_duration)]
    at: Option<String>,

    /// Tag to add to the instance; can be repeated
    #[arg(long = "tag", value_name = "KEY=VALUE", value_parser = tag)]
    tags: Vec<(String, String)>,

    /// Replace an existing instance with this ID, but only if it has finished
    #[arg(long, requires = "id", conflicts_with = "replace")]
    replace_finished: bool,

    /// Replace an existing instance with this ID, even if it is running
    #[arg(long, requires = "id")]
    replace: bool,

    /// Wait for the instance to finish and print its output. Exits with 7 unless it completes successfully
    #[arg(long)]
    wait: bool,

    /// With --wait, give up and exit with 6 after this long, such as `5m` [default: no limit]
    #[arg(long, value_name = "DURATION", requires = "wait", value_parser = crate::typed::duration)]
    timeout: Option<std::time::Duration>,

    #[command(flatten)]
    target: InHub,
}

/// Arguments of `longhaul instance wait`.
#[derive(Debug, Args)]
pub struct WaitArgs {
    #[command(flatten)]
    named: Identified,

    /// State to wait for
    #[arg(long = "for", value_enum, ignore_case = true, default_value_t = Goal::Completed)]
    goal: Goal,

    /// Give up and exit with 6 after this long, such as `5m` [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration)]
    timeout: Option<std::time::Duration>,
}

/// A state of an instance to wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Goal {
    /// The orchestrator has started
    Started,
    /// The instance has finished, successfully or not
    Ended,
    /// The instance has completed successfully
    Completed,
}

impl Goal {
    /// Returns whether an instance with this status has reached the state, or `None` if it may still do so.
    pub(super) fn reached(self, status: Status) -> Option<bool> {
        match self {
            Self::Started => (status != Status::Pending).then_some(true),
            Self::Ended => status.is_terminal().then_some(true),
            Self::Completed => status.is_terminal().then_some(status == Status::Completed),
        }
    }
}

/// An instance to change, and the reason.
#[derive(Debug, Args)]
pub struct Reasoned {
    #[command(flatten)]
    named: Identified,

    /// Reason to record in the instance's history
    #[arg(long)]
    reason: Option<String>,
}

pub(super) async fn execute(
    command: InstanceCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        InstanceCommand::List(args) => read::list(args, session).await,
        InstanceCommand::Get(watched) => read::get(watched, session).await,
        InstanceCommand::Why(watched) => super::wait::why(watched, "orchestrations", session).await,
        InstanceCommand::History(args) => read::history(args, session).await,
        InstanceCommand::Export(named) => read::export(named, session).await,
        InstanceCommand::Tree(named) => super::tree::show(named, session).await,
        InstanceCommand::Wait(args) => read::wait(args, session).await,
        InstanceCommand::Start(args) => change::start(args, session).await,
        InstanceCommand::RaiseEvent {
            named,
            event,
            input,
            keep_for_rewind,
        } => change::raise_event(named, event, &input, keep_for_rewind, session).await,
        InstanceCommand::Suspend(it) => {
            change::for_reason(it, "suspend", "suspended", session).await
        }
        InstanceCommand::Resume(it) => change::for_reason(it, "resume", "resumed", session).await,
        InstanceCommand::Rewind {
            reasoned,
            options,
            dry_run,
            yes,
        } => match dry_run {
            true => explain::rewind_plan(reasoned.named, &options, session).await,
            false => change::rewind(reasoned, &options, yes, session).await,
        },
        InstanceCommand::Retry {
            named,
            force,
            task,
            replay,
            no_hold,
        } => {
            let request = RetryRequest {
                force: force.then_some(true),
                task,
                replay: replay.then_some(true),
                no_hold: no_hold.then_some(true),
            };
            change::retry(named, "orchestrations", request, session).await
        }
        InstanceCommand::Attention(args) => attention::show(args, session).await,
        InstanceCommand::Versions(args) => versions::execute(args, session).await,
        InstanceCommand::Causes(args) => explain::causes(args, session).await,
        InstanceCommand::Compare { named, other } => explain::compare(named, &other, session).await,
        InstanceCommand::Cancel(args) => cancel::execute(args, session).await,
        InstanceCommand::Terminate {
            reasoned,
            keep_children,
        } => change::terminate(reasoned, keep_children, session).await,
        InstanceCommand::Restart {
            named,
            same_id,
            yes,
        } => change::restart(named, same_id, yes, session).await,
        InstanceCommand::Purge { named, recursive } => {
            change::purge(named, recursive, session).await
        }
    }
}
