//! Formats plans, jobs and outcomes. The word "failed" is used only for instances that have this status.

use longhaul_http_types::{
    Batch, BatchAction, BatchFailures, BatchList, BatchOutcome, BatchOutcomeCounts, BatchPlan,
    BatchRequest, BatchState, ReasonRequest,
};

use super::super::{instance, rewind};
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::text::{one_line, or_dash};

/// Returns lines that name the listed ids without an instance; `None` if there are none.
pub(super) fn not_found(plan: &BatchPlan) -> Option<String> {
    let heading = match plan.not_found.len() {
        0 => return None,
        1 => "1 ID was not found:".to_owned(),
        count => format!("{count} IDs were not found:"),
    };
    let ids = plan.not_found.iter().map(|id| format!("\n  {id}"));
    Some(heading + &ids.collect::<String>())
}

/// Returns how many instances have each status, first those that have ended without completing.
pub(super) fn counted(outcome: &BatchOutcomeCounts) -> String {
    let mut counts: Vec<_> = outcome.by_status.iter().collect();
    counts.sort_by_key(|(status, _)| {
        (
            !status.is_terminal(),
            **status == longhaul_http_types::Status::Completed,
        )
    });
    let counts = counts
        .iter()
        .map(|(status, count)| format!("{count} {}", status.name().to_lowercase()));
    let gone = (outcome.gone > 0).then(|| format!("{} purged", outcome.gone));
    counts.chain(gone).collect::<Vec<_>>().join(", ")
}

/// Returns the same as [`counted`], and says if the job has changed further instances.
fn outcome_of(changed: u64, outcome: &BatchOutcomeCounts) -> String {
    match outcome.followed < changed {
        true => format!("{} of the first {}", counted(outcome), outcome.followed),
        false => counted(outcome),
    }
}

/// `longhaul batch outcome`.
pub(super) fn ends(outcome: &BatchOutcome, clock: &Clock) -> Document {
    let changed = changed(outcome.changed, outcome.interrupted);
    let mut document = Document::facts([
        (
            "changed",
            format!("{changed} {}", instances(outcome.changed)),
        ),
        ("now", outcome_of(outcome.changed, &outcome.counts())),
    ]);
    if !outcome.items.is_empty() {
        document.push("\n");
        document.push(instance::tables::rows(&outcome.items, false, clock));
    }
    document
}

/// `longhaul batch failures`.
pub(super) fn unchanged(found: &BatchFailures) -> Document {
    let rows = found.items.iter().map(|failure| {
        let how = if failure.skipped { "skipped" } else { "error" };
        vec![
            failure.instance_id.clone(),
            how.to_owned(),
            failure.reason.clone(),
        ]
    });
    let mut table = Document::table(
        &["INSTANCE", "HOW", "WHY"],
        rows.collect(),
        Fit {
            optional: &["HOW"],
            names: &[],
            sentence: Some("WHY"),
        },
    );
    if let Some(more) = found.more {
        table.push(format!("and {more} more\n"));
    }
    table
}

/// Formats a plan. The note says whether the selection has sub-orchestrations.
pub(super) fn planned(
    plan: &BatchPlan,
    request: &BatchRequest,
    note: Option<&str>,
    clock: &Clock,
) -> Document {
    let at_least = if plan.complete { "" } else { "at least " };
    let (action, eligible) = (request.action.name(), plan.eligible);
    let mut text: Document = match (plan.matches, eligible) {
        (1, 0) => format!("{at_least}1 instance matches; {action} is not possible in its current state\n"),
        (1, _) => format!("{at_least}1 instance matches; {action} is possible in its current state\n"),
        (matches, _) => format!(
            "{at_least}{matches} instances match; {action} is possible for {eligible} of them in their current state\n"
        ),
    }
    .into();
    if let Some(note) = note {
        text.push(format!("{note}\n"));
    }
    match request.action {
        BatchAction::Cancel if request.force == Some(true) => text.push(
            "Canceling an instance also cancels its sub-orchestrations. Their calls fail even if they are part of a compensation.\n",
        ),
        BatchAction::Cancel => {
            text.push("Canceling an instance also cancels its sub-orchestrations.\n")
        }
        BatchAction::Terminate => {
            text.push("Terminating an instance also terminates its sub-orchestrations.\n")
        }
        BatchAction::Rewind if note.is_some() => {
            text.push("A rewind includes the sub-orchestrations that caused an instance to fail.\n")
        }
        BatchAction::Retry if request.no_hold == Some(true) => {
            text.push("Only held work is retried, and it fails if the code still does not match.\n")
        }
        BatchAction::Retry if request.force == Some(true) => text.push(
            "Every timer that follows a failure fires, even if the code handled the error and is waiting on purpose.\n",
        ),
        BatchAction::Retry if plan.sample.iter().any(may_need_force) => text.push(
            "Steps that have failed only once or twice are usually skipped; use --force to retry them too.\n",
        ),
        BatchAction::Purge if request.recursive == Some(true) => {
            text.push("Each instance is purged with its sub-orchestrations.\n")
        }
        _ => {}
    }
    if let Some(step) = &request.from {
        text.push(format!(
            "Those that have not called {} are skipped.\n",
            one_line(step)
        ));
    }
    if let Some(missing) = not_found(plan) {
        text.push(format!("\n{missing}\n"));
    }
    if !plan.sample.is_empty() {
        text.push(match request.instance_ids {
            _ if plan.matches == 1 => "\n",
            Some(_) => "\nThe first of them:\n",
            None => "\nThe newest of them:\n",
        });
        text.push(instance::tables::rows(&plan.sample, false, clock));
    }
    if let Some(rewinds) = &plan.rewinds {
        text.push(rewind::batch_planned(
            rewinds,
            request.from.is_some() || request.only_failed.is_some(),
        ));
    }
    text
}

/// Returns whether a step has too few earlier backoffs for the server to recognize its current one.
fn may_need_force(row: &longhaul_http_types::OrchestrationRow) -> bool {
    row.last_error.as_ref().is_some_and(|it| it.failures <= 2)
}

/// Returns the noun that follows a number of instances.
pub(super) fn instances(count: u64) -> &'static str {
    if count == 1 { "instance" } else { "instances" }
}

/// Formats a number of changed instances, which is a lower bound if the job was interrupted.
fn changed(count: u64, interrupted: Option<bool>) -> String {
    match interrupted {
        Some(true) => format!("at least {count}"),
        _ => count.to_string(),
    }
}

fn is_interrupted(job: &Batch) -> bool {
    job.interrupted == Some(true)
}

pub(super) fn progress(job: &Batch) -> String {
    let expected = job.expected.map(|expected| format!(" of {expected}"));
    let mut text = format!(
        "{}{} changed",
        changed(job.done, job.interrupted),
        expected.unwrap_or_default()
    );
    let with_parent = job.with_parent.unwrap_or(0);
    for (count, what) in [
        (with_parent, "rewound with a parent"),
        (job.skipped, "skipped"),
        (job.failed, "unchanged after an error"),
        (
            job.unmatched.unwrap_or(0).saturating_sub(with_parent),
            "no longer matched",
        ),
    ] {
        if count > 0 {
            text.push_str(&format!(", {count} {what}"));
        }
    }
    text
}

/// Returns the state of a job, in other words than those for the status of its instances.
fn state(job: &Batch) -> &'static str {
    match job.state {
        BatchState::Running => "running",
        BatchState::Completed => "finished",
        BatchState::Canceled => "canceled",
        BatchState::Failed => "aborted",
    }
}

fn which(job: &Batch) -> String {
    match (&job.terms, job.instance_ids) {
        (_, Some(1)) => "1 listed instance".to_owned(),
        (_, Some(count)) => format!("{count} listed instances"),
        (Some(terms), None) if !terms.is_empty() => {
            let terms: Vec<&str> = terms.iter().map(|term| term.text.as_str()).collect();
            terms.join(" ")
        }
        _ => "all instances".to_owned(),
    }
}

/// `longhaul batch get`.
pub(super) fn one(job: &Batch) -> Document {
    let how = match job.no_hold {
        Some(true) => ", giving up on held work",
        _ if job.force == Some(true) => ", forced",
        _ => "",
    };
    let options = ReasonRequest {
        from: job.from.clone(),
        call: job.call,
        failed_call: job.failed_call,
        drop_events: job.drop_events,
        only_failed: job.only_failed,
        reopen: job.reopen,
        ..ReasonRequest::default()
    };
    let flags = rewind::Flags(&options);
    let mut said = vec![
        ("job", job.id.clone()),
        (
            "does",
            format!("{} {}{flags}{how}", job.action.name(), which(job)),
        ),
        ("state", state(job).to_owned()),
        ("progress", progress(job)),
    ];
    if is_interrupted(job) {
        let note =
            "the job was interrupted; changes made just before the interruption are not counted";
        said.push(("note", note.to_owned()));
    }
    said.extend(
        job.outcome
            .as_ref()
            .map(|it| ("outcome", outcome_of(job.done, it))),
    );
    said.extend(job.created_by.clone().map(|by| ("created by", by)));
    said.extend(job.error.clone().map(|error| ("error", error)));
    if job.failed + job.skipped > 0 {
        let command = longhaul_http_types::command_for("batch failures", &job.id, &job.hub);
        said.push(("reasons", command));
    }
    if job.done > 0 && job.action != BatchAction::Purge {
        let command = longhaul_http_types::command_for("batch outcome", &job.id, &job.hub);
        said.push(("details", command));
    }
    Document::facts(said)
}

/// `longhaul batch list`.
pub(super) fn list(found: &BatchList, clock: &Clock) -> Document {
    let rows = found.items.iter().map(|job| {
        let outcome = job.outcome.as_ref().map(|it| outcome_of(job.done, it));
        vec![
            job.id.clone(),
            job.action.name().to_owned(),
            state(job).to_owned(),
            format!("{}{}", job.done, if is_interrupted(job) { "+" } else { "" }),
            job.skipped.to_string(),
            job.failed.to_string(),
            clock.age(job.created_at),
            or_dash(outcome.as_deref()),
            or_dash(job.reason.as_deref()),
        ]
    });
    let heading = [
        "JOB", "ACTION", "STATE", "CHANGED", "SKIPPED", "ERRORS", "AGE", "OUTCOME", "REASON",
    ];
    Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["REASON", "SKIPPED", "AGE", "CHANGED", "ERRORS"],
            names: &["REASON"],
            sentence: Some("OUTCOME"),
        },
    )
}
