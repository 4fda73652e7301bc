//! `longhaul batch`: jobs in which the server applies one action to many instances.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use longhaul_api::{
    Batch, BatchAction, BatchFailures, BatchList, BatchOutcome, BatchPlan, BatchRequest, BatchState,
};
use serde_json::json;

use super::{Api, Identified, Watched, instance, shown};
use crate::clock::Clock;
use crate::document::Document;
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::session::Session;
use crate::target::{InHub, WatchedHub};
use crate::text::or_dash;
use crate::text_file;

/// Subcommands of `longhaul batch`.
#[derive(Debug, Subcommand)]
pub enum BatchCommand {
    /// List the batch jobs, the newest first
    List(WatchedHub),
    /// Show the progress of a batch job
    Get(Watched),
    /// Apply one action to many instances; without --yes, the command prints their number and asks for confirmation on
    /// a terminal
    Create(CreateArgs),
    /// Cancel a batch job; actions already applied are not undone
    Cancel(Identified),
    /// Show how the instances that a batch job has changed or started ended, and list those that have not completed
    Outcome(Watched),
    /// List the instances to which a batch job could not apply its action, with the reasons
    Failures(Identified),
}

/// Arguments of `longhaul batch create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Action to apply to the selected instances
    #[arg(long, value_enum, ignore_case = true, value_name = "ACTION")]
    op: Op,

    /// Select the instances that match a filter, such as `status:running name:Order*`; instances created later are
    /// not included
    #[arg(short, long, value_name = "FILTER", required_unless_present_any = ["ids", "ids_from", "all"])]
    query: Option<String>,

    /// Select the instance with this id; may be repeated, at most 1000 times
    #[arg(long, value_name = "ID", conflicts_with = "query")]
    ids: Option<Vec<String>>,

    /// Select the instances whose ids are in this file, one on each line, at most 1000; `-` reads standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["query", "ids"])]
    ids_from: Option<PathBuf>,

    /// Select all instances that exist now
    #[arg(long, conflicts_with_all = ["query", "ids", "ids_from"])]
    all: bool,

    /// Exclude sub-orchestrations from the selection
    #[arg(long)]
    root: bool,

    /// Reason, recorded in the history of each instance
    #[arg(long)]
    reason: Option<String>,

    /// With --op restart: replace the selected instances and their histories by new ones with the same ids [default: keep
    /// them, and start new instances]
    #[arg(long)]
    same_id: bool,

    /// With --op rewind: run the first call of this activity or sub-orchestration again, and all later steps [default: only
    /// the steps that failed]
    #[arg(long, value_name = "STEP", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    from: Option<String>,

    /// Apply the action to the sub-orchestrations of the selected instances, too
    #[arg(long)]
    recursive: bool,

    /// Only print how many instances are selected
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,

    /// Wait until the job has ended, and print its progress; exits with 7 if the action was not applied to all
    /// instances
    #[arg(long)]
    wait: bool,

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
    /// Terminate running instances
    Terminate,
    /// Start ended instances again with the same inputs
    Restart,
    /// Resume failed instances from the point before their failure
    Rewind,
    /// Delete ended instances with their histories
    Purge,
}

impl Op {
    fn action(self) -> BatchAction {
        match self {
            Self::Suspend => BatchAction::Suspend,
            Self::Resume => BatchAction::Resume,
            Self::Terminate => BatchAction::Terminate,
            Self::Restart => BatchAction::Restart,
            Self::Rewind => BatchAction::Rewind,
            Self::Purge => BatchAction::Purge,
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
            let path = api.in_hub(&["batches", &named.id]);
            let look = async |_| {
                let job: Batch = api.get(&path, &[]).await?;
                let table = one(&job);
                Ok(shown(&job, table))
            };
            session
                .show(named.target.target.output, watch, look)
                .await?;
        }
        BatchCommand::Outcome(Watched { named, watch }) => {
            let api = Api::open_hub(&named.target)?;
            let path = api.in_hub(&["batches", &named.id, "outcome"]);
            let look = async |clock| {
                let outcome: BatchOutcome = api.get(&path, &[]).await?;
                Ok(shown(&outcome, ends(&outcome, &clock)))
            };
            let output = named.target.target.output;
            session.show(output, watch, look).await?;
        }
        BatchCommand::Cancel(named) => {
            let api = Api::open_hub(&named.target)?;
            let path = api.in_hub(&["batches", &named.id, "cancel"]);
            let job: Batch = api.post(&path, &json!({})).await?;
            session.say(named.target.target.output, shown(&job, one(&job)))?;
        }
        BatchCommand::Failures(named) => {
            let api = Api::open_hub(&named.target)?;
            let path = api.in_hub(&["batches", &named.id, "failures"]);
            let found: BatchFailures = api.get(&path, &[]).await?;
            let rows = found.items.iter().map(|failure| {
                let how = if failure.skipped { "skipped" } else { "failed" };
                vec![
                    failure.instance_id.clone(),
                    how.to_owned(),
                    failure.reason.clone(),
                ]
            });
            let mut table = Document::table(&["INSTANCE", "HOW", "WHY"], rows.collect());
            if let Some(more) = found.more {
                table.push(format!("and {more} more\n"));
            }
            session.say(named.target.target.output, shown(&found, table))?;
        }
    }
    Ok(Outcome::Done)
}

async fn create(args: CreateArgs, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    // This happens with `--query "$FILTER"` in a script that has not set the variable.
    if args.query.as_ref().is_some_and(|it| it.trim().is_empty()) {
        return Err(Failure::mistyped(
            "an empty --query would match every instance; if that is what you mean, write --all",
        ));
    }
    if args.from.is_some() && args.op != Op::Rewind {
        return Err(Failure::mistyped("--from goes with --op rewind"));
    }
    if args.same_id && args.op != Op::Restart {
        return Err(Failure::mistyped("--same-id goes with --op restart"));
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
        // Servers of earlier releases refuse fields that they do not know.
        zone,
        new_instance_ids: args.same_id.then_some(false),
        from: args.from,
        as_of: None,
        dry_run: Some(true),
        confirm: None,
    };
    if args.yes && request.instance_ids.is_some() {
        let plan: BatchPlan = api.post(&path, &request).await?;
        if let Some(missing) = not_found(&plan) {
            session.tell(missing);
        }
    }
    if !args.yes {
        let plan: BatchPlan = api.post(&path, &request).await?;
        session.say(
            output,
            shown(&plan, planned(&plan, request.action, &session.clock())),
        )?;
        if args.dry_run {
            return Ok(Outcome::Done);
        }
        let at_least = if plan.complete { "" } else { "at least " };
        let what = format!(
            "{} {at_least}{} instances of task hub {}",
            request.action.name(),
            plan.matches,
            api.hub
        );
        session.confirm(&what, &api.hub, output).await?;
    }
    request.dry_run = None;
    request.confirm = Some(api.hub.clone());
    let mut job: Batch = api.post(&path, &request).await?;
    if args.wait {
        let of_job = api.in_hub(&["batches", &job.id]);
        while job.state == BatchState::Running {
            let tried = job.done + job.skipped + job.failed;
            match job.expected {
                Some(expected) => session.tell_share(tried, expected, progress(&job)),
                None => session.tell(progress(&job)),
            }
            tokio::time::sleep(session.look_interval).await;
            match api.get(&of_job, &[]).await {
                Ok(newer) => job = newer,
                // Retry, because another node will soon take over the job.
                Err(failure) if failure.kind == FailureKind::Unreachable => {
                    session.tell(failure.message);
                }
                Err(failure) => return Err(failure),
            }
        }
    }
    session.say(output, shown(&job, one(&job)))?;
    let whole = job.state == BatchState::Completed && job.failed + job.skipped == 0;
    Ok(match args.wait && !whole {
        true => Outcome::Otherwise,
        false => Outcome::Done,
    })
}

/// Returns the ids in a file that has one on each line.
fn ids_in(file: &Path) -> Result<Vec<String>, Failure> {
    let text = text_file::trimmed(file)?;
    let ids = text.lines().filter(|line| !line.is_empty());
    let ids: Vec<String> = ids.map(str::to_owned).collect();
    if ids.is_empty() {
        let name = text_file::name(file);
        return Err(Failure::mistyped(format!(
            "{name} has no ids; write one on each line"
        )));
    }
    Ok(ids)
}

/// Returns lines that name the listed ids without an instance; `None` if there are none.
fn not_found(plan: &BatchPlan) -> Option<String> {
    let heading = match plan.not_found.len() {
        0 => return None,
        1 => "1 id is not found:".to_owned(),
        count => format!("{count} ids are not found:"),
    };
    let ids = plan.not_found.iter().map(|id| format!("\n  {id}"));
    Some(heading + &ids.collect::<String>())
}

/// Returns whether a filter may name days, which depend on the time zone.
fn has_days(query: &str) -> bool {
    let query = query.to_ascii_lowercase();
    ["created", "ended"]
        .iter()
        .any(|field| query.contains(field))
}

/// `longhaul batch outcome`.
fn ends(outcome: &BatchOutcome, clock: &Clock) -> Document {
    let counts = outcome.by_status.iter();
    let mut counts: Vec<String> = counts
        .map(|(status, count)| format!("{count} {}", status.name().to_lowercase()))
        .collect();
    if outcome.gone > 0 {
        counts.push(format!("{} purged", outcome.gone));
    }
    let mut facts = vec![
        ("changed", format!("{} instances", outcome.changed)),
        ("now", counts.join(", ")),
    ];
    if outcome.followed < outcome.changed {
        let followed = format!("only the first {} instances are followed", outcome.followed);
        facts.push(("", followed));
    }
    let mut document = Document::facts(facts);
    if !outcome.items.is_empty() {
        document.push("\n");
        document.push(instance::tables::rows(&outcome.items, false, clock));
    }
    document
}

fn planned(plan: &BatchPlan, action: BatchAction, clock: &Clock) -> Document {
    let at_least = if plan.complete { "" } else { "at least " };
    let mut text: Document = format!(
        "{at_least}{} instances match; {} is possible for {} of them in their current state\n",
        plan.matches,
        action.name(),
        plan.eligible
    )
    .into();
    if let Some(missing) = not_found(plan) {
        text.push(format!("\n{missing}\n"));
    }
    let rows = plan.sample.iter().map(|row| {
        vec![
            row.instance_id.clone(),
            row.name.clone(),
            row.status.name().to_owned(),
            clock.age(row.created_at),
        ]
    });
    let rows: Vec<_> = rows.collect();
    if !rows.is_empty() {
        text.push("\nThe newest of them:\n");
        text.push(Document::table(
            &["INSTANCE", "NAME", "STATUS", "AGE"],
            rows,
        ));
    }
    text
}

fn progress(job: &Batch) -> String {
    let expected = job.expected.map(|expected| format!(" of {expected}"));
    format!(
        "{} done{}, {} skipped, {} failed",
        job.done,
        expected.unwrap_or_default(),
        job.skipped,
        job.failed
    )
}

fn state(job: &Batch) -> &'static str {
    match job.state {
        BatchState::Running => "running",
        BatchState::Completed => "completed",
        BatchState::Canceled => "canceled",
        BatchState::Failed => "failed",
    }
}

fn which(job: &Batch) -> String {
    match (&job.terms, job.instance_ids) {
        (_, Some(count)) => format!("{count} listed instances"),
        (Some(terms), None) if !terms.is_empty() => {
            let terms: Vec<&str> = terms.iter().map(|term| term.text.as_str()).collect();
            terms.join(" ")
        }
        _ => "all instances".to_owned(),
    }
}

fn one(job: &Batch) -> Document {
    let mut said = vec![
        ("job", job.id.clone()),
        ("does", format!("{} {}", job.action.name(), which(job))),
        ("state", state(job).to_owned()),
        ("progress", progress(job)),
    ];
    said.extend(job.created_by.clone().map(|by| ("created by", by)));
    said.extend(job.error.clone().map(|error| ("error", error)));
    if job.failed + job.skipped > 0 {
        let command = longhaul_api::command_for("batch failures", &job.id, &job.hub);
        said.push(("reasons", command));
    }
    if job.done > 0 && job.action != BatchAction::Purge {
        let command = longhaul_api::command_for("batch outcome", &job.id, &job.hub);
        said.push(("outcome", command));
    }
    Document::facts(said)
}

fn list(found: &BatchList, clock: &Clock) -> Document {
    let rows = found.items.iter().map(|job| {
        vec![
            job.id.clone(),
            job.action.name().to_owned(),
            state(job).to_owned(),
            job.done.to_string(),
            job.skipped.to_string(),
            job.failed.to_string(),
            clock.age(job.created_at),
            or_dash(job.reason.as_deref()),
        ]
    });
    let heading = [
        "JOB", "ACTION", "STATE", "DONE", "SKIPPED", "FAILED", "AGE", "REASON",
    ];
    Document::table(&heading, rows.collect())
}
