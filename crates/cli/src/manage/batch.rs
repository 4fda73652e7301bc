//! `longhaul batch`: jobs in which the server applies one action to many instances.

mod tables;
mod wait;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use longhaul_http_types::{
    Batch, BatchAction, BatchFailures, BatchList, BatchOutcome, BatchPlan, BatchRequest, Field,
};
use serde_json::json;

use self::tables::{ends, instances, list, not_found, one, planned, unchanged};
use super::rewind::{self, RewindArgs};
use super::selection;
use super::{Api, Identified, Watched, shown};
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::session::Session;
use crate::target::{InHub, WatchedHub};
use crate::text_file;

/// Subcommands of `longhaul batch`.
#[derive(Debug, Subcommand)]
pub enum BatchCommand {
    /// List batch jobs, newest first
    List(WatchedHub),
    /// Show a batch job's progress and outcome
    ///
    /// All batch commands accept a unique prefix of the job ID.
    Get(Watched),
    /// Apply an action to many instances
    ///
    /// Shows how many instances match and asks for confirmation. In scripts, pass --yes.
    Create(CreateArgs),
    /// Cancel a batch job; actions already applied are not undone
    Cancel(Identified),
    /// Show how a batch job's instances ended, and list any that did not complete
    Outcome(Watched),
    /// List the instances that a batch job could not change, and why
    Failures(Identified),
}

/// Arguments of `longhaul batch create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Action to apply to the selected instances
    #[arg(long, value_enum, ignore_case = true, value_name = "ACTION")]
    op: Op,

    /// Select instances with a filter, such as `status:failed -error:declined`. Instances that are created or finish
    /// after the matches are counted are skipped
    #[arg(short, long, value_name = "FILTER", allow_hyphen_values = true, value_parser = selection::filter,
        required_unless_present_any = ["ids", "ids_from", "all"])]
    query: Option<String>,

    /// Select an instance by ID; can be repeated up to 1000 times
    #[arg(long, value_name = "ID", conflicts_with = "query")]
    ids: Option<Vec<String>>,

    /// Read up to 1000 instance IDs from a file, one per line, or `-` for standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["query", "ids"])]
    ids_from: Option<PathBuf>,

    /// Select all existing instances
    #[arg(long, conflicts_with_all = ["query", "ids", "ids_from"])]
    all: bool,

    /// Exclude sub-orchestrations from the selection
    #[arg(long)]
    root: bool,

    /// Reason to record in each instance's history
    #[arg(long)]
    reason: Option<String>,

    /// With --op restart, reuse the instance IDs, replacing the original instances and their histories [default: use
    /// new IDs]
    #[arg(long)]
    same_id: bool,

    /// With --op retry, give up on work that is held because of a code mismatch: retry only that work, and let it fail if the code
    /// still does not match
    #[arg(long)]
    no_hold: bool,

    /// With --op retry, fire every timer that follows a failure, even if it is not known to be a retry backoff. Steps that have
    /// failed only once or twice usually need this. With --op cancel, fail calls even if that may interrupt a compensation
    #[arg(long, conflicts_with = "no_hold")]
    force: bool,

    /// Also apply the action to sub-orchestrations of the selected instances
    #[arg(long)]
    recursive: bool,

    /// Show how many instances match without changing them
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,

    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,

    /// Wait for the job and any canceled, rewound or restarted instances to finish, then print the outcome. Exits with 7 if the
    /// action was not applied to every instance that still matched
    #[arg(long)]
    wait: bool,

    /// With --wait, give up and exit with 6 after this long, such as `5m` [default: no limit for the job; stop waiting
    /// for its instances when none has finished for 30s]
    #[arg(long, value_name = "DURATION", requires = "wait", value_parser = crate::typed::duration)]
    timeout: Option<Duration>,

    #[command(flatten)]
    rewind: RewindArgs,

    #[command(flatten)]
    target: InHub,
}

/// An action that can be applied to many instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Op {
    /// Suspend running instances
    Suspend,
    /// Resume suspended instances
    Resume,
    /// Cancel running instances, and let their code clean up
    Cancel,
    /// Terminate running instances without cleanup
    Terminate,
    /// Run finished instances again with the same input
    Restart,
    /// Resume instances from their failure or from an earlier step
    Rewind,
    /// Delete finished instances and their histories
    Purge,
    /// Immediately retry steps that are in backoff, and parked or held work items
    Retry,
}

impl Op {
    fn action(self) -> BatchAction {
        match self {
            Self::Suspend => BatchAction::Suspend,
            Self::Resume => BatchAction::Resume,
            Self::Cancel => BatchAction::Cancel,
            Self::Terminate => BatchAction::Terminate,
            Self::Restart => BatchAction::Restart,
            Self::Rewind => BatchAction::Rewind,
            Self::Purge => BatchAction::Purge,
            Self::Retry => BatchAction::Retry,
        }
    }
}

pub(super) async fn execute(
    command: BatchCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        BatchCommand::Create(args) => return create(args, session).await,
        BatchCommand::List(WatchedHub { watch, target }) => {
            let api = Api::open_hub(&target)?;
            let path = api.in_hub(&["batches"]);
            let look = async |clock| {
                let found: BatchList = api.get(&path, &[]).await?;
                let table = list(&found, &clock);
                Ok(shown(&found, table))
            };
            session.show(target.target.output, watch, look).await?;
        }
        BatchCommand::Get(Watched { named, watch }) => {
            let api = Api::open_hub(&named.target)?;
            let get = async |id: &str| api.get(&api.in_hub(&["batches", id]), &[]).await;
            let look = async |_| {
                let job: Batch = for_job(&api, &named.id, &get).await?;
                let table = one(&job);
                Ok(shown(&job, table))
            };
            session
                .show(named.target.target.output, watch, look)
                .await?;
        }
        BatchCommand::Outcome(Watched { named, watch }) => {
            let api = Api::open_hub(&named.target)?;
            let get = async |id: &str| api.get(&api.in_hub(&["batches", id, "outcome"]), &[]).await;
            let look = async |clock| {
                let outcome: BatchOutcome = for_job(&api, &named.id, &get).await?;
                Ok(shown(&outcome, ends(&outcome, &clock)))
            };
            let output = named.target.target.output;
            session.show(output, watch, look).await?;
        }
        BatchCommand::Cancel(named) => {
            let api = Api::open_hub(&named.target)?;
            let cancel = async |id: &str| {
                api.post(&api.in_hub(&["batches", id, "cancel"]), &json!({}))
                    .await
            };
            let job: Batch = for_job(&api, &named.id, cancel).await?;
            session.say(named.target.target.output, shown(&job, one(&job)))?;
        }
        BatchCommand::Failures(named) => {
            let api = Api::open_hub(&named.target)?;
            let get = async |id: &str| {
                api.get(&api.in_hub(&["batches", id, "failures"]), &[])
                    .await
            };
            let found: BatchFailures = for_job(&api, &named.id, get).await?;
            let table = unchanged(&found);
            session.say(named.target.target.output, shown(&found, table))?;
        }
    }
    Ok(Outcome::Done)
}

async fn create(args: CreateArgs, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    // This happens with `--query "$FILTER"` in a script that has not set the variable.
    if args.query.as_ref().is_some_and(|it| it.trim().is_empty()) {
        return Err(Failure::mistyped(
            "an empty --query would match every instance; use --all if that is what you want",
        ));
    }
    let rewind = args.rewind.request();
    if args.rewind != RewindArgs::default() && args.op != Op::Rewind {
        let flag = if rewind.from.is_some() {
            "--from"
        } else if rewind.only_failed.is_some() {
            "--only-failed"
        } else {
            "--reopen"
        };
        return Err(Failure::mistyped(format!("{flag} requires --op rewind")));
    }
    if args.same_id && args.op != Op::Restart {
        return Err(Failure::mistyped("--same-id requires --op restart"));
    }
    if args.no_hold && args.op != Op::Retry {
        return Err(Failure::mistyped("--no-hold requires --op retry"));
    }
    if args.force && !matches!(args.op, Op::Retry | Op::Cancel) {
        return Err(Failure::mistyped(
            "--force requires --op retry or --op cancel; to skip the confirmation, use --yes",
        ));
    }
    let listed = args.ids_from.as_deref().map(ids_in).transpose()?;
    let api = Api::open_hub(&args.target)?;
    let output = args.target.target.output;
    let path = api.in_hub(&["batches"]);
    let has_days = args.query.as_deref().is_some_and(has_days);
    let zone = Some(session.clock().zone_parameter());
    let zone = zone.filter(|zone| has_days && !zone.is_empty());
    let mut request = BatchRequest {
        action: args.op.action(),
        reason: args.reason,
        recursive: args.recursive.then_some(true),
        q: args.query.or_else(|| args.all.then(String::new)),
        root: args.root.then_some(true),
        instance_ids: listed.or(args.ids),
        zone,
        new_instance_ids: args.same_id.then_some(false),
        from: rewind.from,
        call: rewind.call,
        failed_call: rewind.failed_call,
        drop_events: rewind.drop_events,
        only_failed: rewind.only_failed,
        reopen: rewind.reopen,
        no_hold: args.no_hold.then_some(true),
        force: args.force.then_some(true),
        as_of: None,
        at_most: None,
        dry_run: Some(true),
        confirm: None,
    };
    let checked: Option<BatchPlan> = match args.yes {
        true if request.instance_ids.is_some() => Some(api.post(&path, &request).await?),
        // The plan only supplies warnings, so the job starts without it.
        true if args.op == Op::Rewind => api.post(&path, &request).await.ok(),
        _ => None,
    };
    if let Some(plan) = checked {
        if let Some(missing) = not_found(&plan) {
            session.tell(missing);
        }
        if let Some(warnings) = plan.rewinds.as_ref().and_then(rewind::batch_warnings) {
            session.tell(warnings);
        }
    }
    if !args.yes {
        let plan: BatchPlan = api.post(&path, &request).await?;
        let is_decided = args.root
            || plan
                .terms
                .iter()
                .any(|term| matches!(term.field, Field::Root | Field::Parent));
        let note = (request.q.is_some() && !is_decided)
            .then_some("Sub-orchestrations are included; use --root to exclude them.");
        let text = planned(&plan, &request, note, &session.clock());
        session.say(output, shown(&plan, text))?;
        if let Some(warnings) = selection::warnings(&plan.terms) {
            session.tell(warnings);
        }
        if args.dry_run {
            return Ok(Outcome::Done);
        }
        if plan.complete && plan.eligible == 0 {
            let action = request.action.name();
            return Err(Failure::new(
                FailureKind::Rejected,
                format!("nothing was changed; there is no instance to {action}"),
            ));
        }
        let at_least = if plan.complete { "" } else { "at least " };
        let what = format!(
            "{} {at_least}{} {} of task hub {}",
            request.action.name(),
            plan.eligible,
            instances(plan.eligible),
            api.hub
        );
        session.confirm(&what, &api.hub, output).await?;
        request.as_of = plan.as_of;
        // Servers that send no time know neither field.
        request.at_most = (plan.complete && plan.as_of.is_some()).then_some(plan.eligible);
    }
    request.dry_run = None;
    request.confirm = Some(api.hub.clone());
    let job: Batch = api.post(&path, &request).await?;
    let warnings = job.terms.as_deref().and_then(selection::warnings);
    if let Some(warnings) = warnings.filter(|_| args.yes) {
        session.tell(warnings);
    }
    if args.wait {
        return wait::until_ended(&api, job, args.timeout, output, session).await;
    }
    session.say(output, shown(&job, one(&job)))?;
    Ok(Outcome::Done)
}

/// Returns the ids in a file that has one on each line.
fn ids_in(file: &Path) -> Result<Vec<String>, Failure> {
    let text = text_file::trimmed(file)?;
    let ids = text.lines().filter(|line| !line.is_empty());
    let ids: Vec<String> = ids.map(str::to_owned).collect();
    if ids.is_empty() {
        let name = text_file::name(file);
        return Err(Failure::mistyped(format!(
            "{name} contains no instance IDs; list one per line"
        )));
    }
    Ok(ids)
}

/// Runs a request for the job that has this id, or else for the only one whose id begins with it.
async fn for_job<T>(
    api: &Api,
    id: &str,
    request: impl AsyncFn(&str) -> Result<T, Failure>,
) -> Result<T, Failure> {
    if id.is_empty() {
        return Err(Failure::new(
            FailureKind::NotFound,
            "the job ID is empty; run `longhaul batch list` to find it",
        ));
    }
    let missing = match request(id).await {
        Err(failure) if failure.kind == FailureKind::NotFound => failure,
        result => return result,
    };
    let jobs: BatchList = api.get(&api.in_hub(&["batches"]), &[]).await?;
    let ids = jobs.items.iter().map(|job| job.id.as_str());
    match ids.filter(|it| it.starts_with(id)).collect::<Vec<_>>()[..] {
        [] => Err(missing),
        [only] => request(only).await,
        ref several => Err(Failure::mistyped(format!(
            "job ID prefix {id} is ambiguous; use one of {}",
            several.join(", ")
        ))),
    }
}

/// Returns whether a filter may name days or local times, which depend on the time zone.
fn has_days(query: &str) -> bool {
    let query = query.to_ascii_lowercase();
    ["created", "ended"]
        .iter()
        .any(|field| query.contains(field))
}
