//! `longhaul instance cancel`, and the cancellation in the output of other commands.

use std::time::Duration;

use clap::Args;
use longhaul_http_types::{
    CallOutcome, CancelEffect, CancelPlan, CancelRequest, Cancellation, CancellationState,
    OpenCall, Orchestration, OrchestrationRow, Phrase, Status, StepKind, phrase,
};

use super::super::wait;
use super::{Api, Identified, shown, tables};
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, Outcome};
use crate::session::Session;
use crate::text::one_line;

/// Arguments of `longhaul instance cancel`.
#[derive(Debug, Args)]
pub struct CancelArgs {
    #[command(flatten)]
    named: Identified,

    /// Reason to pass to the code and record with the instance
    #[arg(long)]
    reason: Option<String>,

    /// Fail its calls even if the code has caught an earlier failure. This interrupts any compensation for that failure
    #[arg(long)]
    force: bool,

    /// Show which calls would fail, without canceling
    #[arg(long)]
    dry_run: bool,

    /// Wait for the instance to clean up and finish. Exits with 7 if it fails, or if the cancellation does not take effect
    #[arg(long, conflicts_with = "dry_run")]
    wait: bool,

    /// With --wait, give up and exit with 6 after this long, such as `5m` [default: no limit]
    #[arg(long, value_name = "DURATION", requires = "wait", value_parser = crate::typed::duration)]
    timeout: Option<Duration>,
}

pub(super) async fn execute(
    args: CancelArgs,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let (id, output) = (&args.named.id, args.named.target.target.output);
    let api = Api::open_hub(&args.named.target)?;
    let request = CancelRequest {
        reason: args.reason,
        force: args.force.then_some(true),
        dry_run: args.dry_run.then_some(true),
    };
    let path = api.in_hub(&["orchestrations", id, "cancel"]);
    let plan: CancelPlan = api.post(&path, &request).await?;
    if !args.wait {
        session.say(output, shown(&plan, planned(&plan, args.dry_run)))?;
        return Ok(Outcome::Done);
    }
    session.tell(headline(&plan, false));
    let ending = |it: &Orchestration| has_succeeded(&it.row, plan.effect);
    let (instance, is_success) = wait::poll(&api, id, ending, false, args.timeout, session).await?;
    session.say(output, shown(&instance, ended(&instance)))?;
    Ok(match is_success {
        true => Outcome::Done,
        false => Outcome::Otherwise,
    })
}

/// Returns whether a cancellation has ended an instance in an orderly way, or `None` if it may still do so.
fn has_succeeded(row: &OrchestrationRow, effect: CancelEffect) -> Option<bool> {
    match row.cancellation.as_ref().map(|it| it.state) {
        // Without a cancellation, it was withdrawn or the instance was replaced.
        None | Some(CancellationState::Ignored) => Some(false),
        Some(CancellationState::Finished) => Some(match row.status {
            _ if effect == CancelEffect::StopsLeftWork => true,
            // Code whose calls have not failed may have done all its work.
            Status::Completed => effect != CancelEffect::Deferred,
            status => status != Status::Failed,
        }),
        Some(_) => None,
    }
}

fn headline(plan: &CancelPlan, is_dry_run: bool) -> String {
    let done = match (is_dry_run, plan.effect) {
        (true, _) => "dry run",
        (false, CancelEffect::Unchanged) => "already canceled",
        (false, CancelEffect::Deferred) => "cancellation deferred",
        (false, CancelEffect::Ends) => "canceled",
        (false, _) => "canceling",
    };
    let summary = plan.summary_parts.or_plain(&plan.summary).for_terminal();
    one_line(&format!("{}: {done}. {summary}", plan.instance_id))
}

fn planned(plan: &CancelPlan, is_dry_run: bool) -> Document {
    let mut document = Document::from(headline(plan, is_dry_run) + "\n");
    if !plan.calls.is_empty() {
        let fit = Fit {
            optional: &["KIND"],
            names: &["CALL"],
            sentence: Some("EFFECT"),
        };
        let rows = plan.calls.iter().map(call_row).collect();
        document.push("\n");
        document.push(Document::table(&["CALL", "KIND", "EFFECT"], rows, fit));
    }
    if let Some(more) = plan.more {
        document.push(format!("and {more} more\n"));
    }
    document
}

fn call_row(call: &OpenCall) -> Vec<String> {
    let (name, kind) = match (call.kind, &call.instance_id) {
        (StepKind::Entity, Some(entity)) => (format!("{} of {entity}", call.name), "entity call"),
        (StepKind::SubOrchestration, id) => (
            id.clone().unwrap_or_else(|| call.name.clone()),
            "sub-orchestration",
        ),
        _ => (call.name.clone(), "activity"),
    };
    let effect = match call.outcome {
        CallOutcome::Dropped => "fails right away",
        CallOutcome::Awaited => "fails after it returns",
        CallOutcome::Canceled => "is canceled too",
        CallOutcome::Kept => "runs and keeps its result",
    };
    vec![name, kind.to_owned(), effect.to_owned()]
}

/// Describes an instance for which the wait is over.
fn ended(instance: &Orchestration) -> String {
    let row = &instance.row;
    let (id, hub) = (Phrase::name(&row.instance_id), Phrase::name(&instance.hub));
    let remark = match row.cancellation.as_ref().map(|it| it.state) {
        None => "; it is no longer canceled".into(),
        Some(CancellationState::Ignored) => phrase!(
            "; its code ignored the cancellation, see `longhaul instance why {id} --hub {hub}`",
            id,
            hub
        ),
        Some(_) => Phrase::default(),
    };
    let (status, remark) = (row.status.name(), remark.for_terminal());
    let first = one_line(&format!("{}: {status}{remark}", row.instance_id));
    let causes = tables::causes(instance.failure_details.as_ref());
    Vec::from_iter([first].into_iter().chain(causes)).join("\n")
}

/// Returns the time, the caller and the reason of a cancellation.
pub(super) fn details(cancellation: &Cancellation, clock: &Clock) -> String {
    let by = cancellation.by.as_ref().map(Phrase::name);
    let reason = cancellation.reason.as_ref().map(Phrase::quote);
    let text = Phrase::value(clock.time_and_age(cancellation.at))
        + by.map(|it| Phrase::from(" by ") + it)
        + reason.map(|it| Phrase::from(": ") + it);
    text.for_terminal()
}

/// Returns the note for an instance in a list.
pub(super) fn in_short(cancellation: &Cancellation) -> &'static str {
    match cancellation.state {
        CancellationState::Stopping => "canceled, waiting for its calls",
        CancellationState::CleaningUp => "canceled, cleaning up",
        CancellationState::Deferred => "cancellation deferred",
        CancellationState::Ignored => "cancellation ignored",
        CancellationState::Finished => "canceled",
    }
}
