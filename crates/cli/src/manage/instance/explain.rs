//! Explains failures: their causes, what a rewind would do, and how two runs differ.

use std::collections::BTreeSet;

use longhaul_http_types::{
    Breakdown, ComparedStep, Comparison, Difference, Field, Phrase, RewindPlan, Step, StepKind,
    StepOutcome, Term,
};

use super::super::rewind::{self, RewindArgs};
use super::super::selection::{Warnings, list_command};
use super::super::wait::other_failure;
use super::{Api, CausesArgs, Identified, shown};
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, Outcome};
use crate::session::Session;
use crate::text::or_dash;

pub(super) async fn causes(
    args: CausesArgs,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&args.target)?;
    let path = api.in_hub(&["breakdown"]);
    let query = args.selection.filter_with("status:failed");
    let warnings = Warnings::new(args.watch);
    let look = async |clock: Clock| {
        let parameters = [
            ("q", query.trim()),
            ("root", if args.children { "" } else { "true" }),
            ("zone", &clock.zone_parameter()),
        ];
        let mut found: Breakdown = api.get(&path, &parameters).await?;
        // The filter of the server finds a cause only among the instances of this request.
        let of_roots = !args.children && !found.terms.iter().any(overrides_root);
        let root = if of_roots { " root:true" } else { "" };
        for cause in &mut found.causes {
            cause.q = format!("{}{root} {}", query.trim(), cause.q);
        }
        let mut table = groups(&found, api.hub(), &clock);
        if of_roots && !args.selection.root {
            table.push("Sub-orchestrations are hidden; use --children to include them.\n");
        }
        warnings.note(&found.terms, &mut table);
        Ok(shown(&found, table))
    };
    let output = args.target.target.output;
    session.show(output, args.watch, look).await?;
    warnings.tell(session);
    Ok(Outcome::Done)
}

/// Returns whether the server ignores the parameter `root` for a filter with this term.
fn overrides_root(term: &Term) -> bool {
    match term.field {
        Field::Root => true,
        Field::Parent => !term.text.starts_with('-'),
        _ => false,
    }
}

fn groups(found: &Breakdown, hub: &str, clock: &Clock) -> Document {
    let rows = found.causes.iter().map(|cause| {
        vec![
            cause.count.to_string(),
            clock.age(cause.last),
            cause.orchestrations.join(", "),
            cause.instance_id.clone(),
            or_dash(cause.step.as_deref()),
            cause.cause.clone(),
        ]
    });
    let heading = [
        "FAILED",
        "LAST",
        "ORCHESTRATIONS",
        "LAST INSTANCE",
        "STEP",
        "CAUSE",
    ];
    let commands = found.causes.iter().map(|cause| list_command(&cause.q, hub));
    let mut document = Document::table_with_notes(
        &heading,
        rows.collect(),
        commands.collect(),
        Fit {
            optional: &["ORCHESTRATIONS", "LAST INSTANCE", "LAST", "STEP"],
            names: &["ORCHESTRATIONS", "STEP"],
            sentence: Some("CAUSE"),
        },
    );
    let mut seen = BTreeSet::new();
    let mut redacted = found.causes.iter().filter(|it| it.lacks_message());
    if redacted.any(|it| !seen.insert(&it.cause)) {
        document.push(
            "Rows with the same cause differ in their error messages, which require the \"read\" permission.\n",
        );
    }
    for cause in &found.causes {
        if let Some(others) = &cause.other_failed_steps {
            let id = Phrase::name(&cause.instance_id).for_terminal();
            document.push(format!("Other failures in {id}:\n"));
            let lines = others.iter().map(|it| ("also", other_failure(it)));
            document.push(Document::sentences(lines));
        }
    }
    let listed: u64 = found.causes.iter().map(|cause| cause.count).sum();
    if listed < found.total {
        document.push(format!(
            "and {} more failed instances\n",
            found.total - listed
        ));
    }
    if let Some(time) = found.searched_to {
        document.push(format!(
            "Only the newest instances were counted, back to {}.\n",
            clock.time(time)
        ));
    }
    document
}

pub(super) async fn rewind_plan(
    named: Identified,
    options: &RewindArgs,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let plan = read_plan(&named, options).await?;
    session.say(
        named.target.target.output,
        shown(&plan, rewind::planned(&plan, options)),
    )?;
    Ok(Outcome::Done)
}

pub(super) async fn read_plan(
    named: &Identified,
    options: &RewindArgs,
) -> Result<RewindPlan, Failure> {
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["orchestrations", &named.id, "rewind-plan"]);
    let parameters = options.parameters();
    let parameters = Vec::from_iter(
        parameters
            .iter()
            .map(|(name, value)| (*name, value.as_str())),
    );
    api.get(&path, &parameters).await
}

pub(super) async fn compare(
    named: Identified,
    other: &str,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["orchestrations", &named.id, "comparison", other]);
    let comparison: Comparison = api.get(&path, &[]).await?;
    let table = side_by_side(&comparison);
    session.say(named.target.target.output, shown(&comparison, table))?;
    Ok(Outcome::Done)
}

fn side_by_side(comparison: &Comparison) -> Document {
    let rows = comparison.steps.iter().enumerate().map(|(position, step)| {
        let is_first = comparison.first_difference == Some(position as u64);
        vec![
            if is_first { "→" } else { "" }.to_owned(),
            kind(step.kind).to_owned(),
            step.name.clone(),
            described(step.left.as_ref()),
            described(step.right.as_ref()),
            difference(step),
        ]
    });
    let heading = ["", "STEP", "NAME", "FIRST", "SECOND", "DIFFERENCE"];
    let (left, right) = (&comparison.left, &comparison.right);
    let mut document = Document::facts([
        (
            "first",
            format!("{}, {}", left.instance_id, left.status.name()),
        ),
        (
            "second",
            format!("{}, {}", right.instance_id, right.status.name()),
        ),
    ]);
    document.push("\n");
    document.push(Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["STEP"],
            names: &["NAME"],
            sentence: Some("DIFFERENCE"),
        },
    ));
    if let Some(more) = comparison.more {
        document.push(format!("and {more} more steps\n"));
    }
    document
}

fn kind(kind: StepKind) -> &'static str {
    match kind {
        StepKind::Activity => "activity",
        StepKind::SubOrchestration => "sub-orchestration",
        StepKind::Timer => "timer",
        StepKind::Event => "event",
        StepKind::Entity => "entity",
        StepKind::Lock => "lock",
        StepKind::Suspension => "suspension",
        StepKind::Rewind => "rewind",
    }
}

fn described(step: Option<&Step>) -> String {
    let Some(step) = step else {
        return "-".to_owned();
    };
    let took = step.scheduled_at.zip(step.ended_at);
    let took = took.map(|(begin, end)| end.milliseconds() - begin.milliseconds());
    match (step.outcome, took) {
        (StepOutcome::Pending, _) => "pending".to_owned(),
        (StepOutcome::Completed, Some(took)) => format!("{took} ms"),
        (StepOutcome::Failed, Some(took)) => format!("failed after {took} ms"),
        (StepOutcome::Completed, None) => "completed".to_owned(),
        (StepOutcome::Failed, None) => "failed".to_owned(),
    }
}

fn difference(step: &ComparedStep) -> String {
    let failure = |step: &Option<Step>| step.as_ref().and_then(|step| step.failure.clone());
    match step.difference {
        None => String::new(),
        Some(Difference::OnlyLeft) => "only in the first".to_owned(),
        Some(Difference::OnlyRight) => "only in the second".to_owned(),
        Some(Difference::Outcome) => {
            let failure = failure(&step.left).or_else(|| failure(&step.right));
            failure.unwrap_or_else(|| "one has not ended".to_owned())
        }
        Some(Difference::Duration) => "took much longer".to_owned(),
        Some(Difference::Input) => "different input".to_owned(),
        Some(Difference::Result) => "different result".to_owned(),
    }
}
