//! The options, plans and warnings of rewinds, for single instances and batch jobs.

use std::fmt;
use std::num::NonZeroU32;

use clap::Args;
use longhaul_http_types::{
    BatchRewinds, LateEvents, Phrase, ReasonRequest, RewindChoice, RewindCondition, RewindPlan,
    RewindWarning, Rewound, RewoundKind, RewoundOutcome, shell_word,
};

use crate::document::{Document, Fit};
use crate::text::{one_line, or_dash};

/// Options of a rewind.
#[derive(Debug, Default, PartialEq, Eq, Args)]
pub struct RewindArgs {
    /// Rewind from the first call to this activity or sub-orchestration, and rerun everything after it [default: only the failed steps]
    #[arg(long, value_name = "STEP", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    from: Option<String>,

    /// Rewind from the Nth call to that step instead, or from its last failed call with `failed`. Steps that ran in parallel with
    /// the call keep their results. The step can also be an entity operation
    #[arg(long, value_name = "N|failed", requires = "from", value_parser = call)]
    call: Option<Call>,

    /// Drop the external events that were kept for the rewind, instead of delivering them. With --from, also remove those that arrived
    /// after that step
    #[arg(long)]
    drop_events: bool,

    /// Rerun only the failed steps, even if the code went on after the failure. Use this if those later steps undid nothing
    #[arg(long, conflicts_with = "from")]
    only_failed: bool,

    /// Also rewind completed and terminated instances. A completed instance needs --from
    #[arg(long)]
    reopen: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Number(NonZeroU32),
    Failed,
}

fn call(text: &str) -> Result<Call, &'static str> {
    match text.eq_ignore_ascii_case("failed") {
        true => Ok(Call::Failed),
        false => text
            .parse()
            .map(Call::Number)
            .map_err(|_| "expected a call number, starting at 1, or `failed`"),
    }
}

impl RewindArgs {
    /// Returns a request that omits unset options.
    pub(super) fn request(&self) -> ReasonRequest {
        ReasonRequest {
            from: self.from.clone(),
            call: match self.call {
                Some(Call::Number(number)) => Some(number.get()),
                _ => None,
            },
            failed_call: (self.call == Some(Call::Failed)).then_some(true),
            drop_events: self.drop_events.then_some(true),
            only_failed: self.only_failed.then_some(true),
            reopen: self.reopen.then_some(true),
            ..ReasonRequest::default()
        }
    }

    /// Returns whether the user has chosen where the rewind starts.
    fn has_start(&self) -> bool {
        self.from.is_some() || self.only_failed
    }

    /// Returns the query parameters for a plan.
    pub(super) fn parameters(&self) -> Vec<(&'static str, String)> {
        let request = self.request();
        let flag = |flag: Option<bool>| flag.map(|it| it.to_string());
        let all = [
            ("from", request.from),
            ("call", request.call.map(|it| it.to_string())),
            ("failedCall", flag(request.failed_call)),
            ("dropEvents", flag(request.drop_events)),
            ("onlyFailed", flag(request.only_failed)),
            ("reopen", flag(request.reopen)),
        ];
        all.into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .collect()
    }
}

/// Formats rewind options as they are typed, each with a leading space.
pub(super) struct Flags<'a>(pub(super) &'a ReasonRequest);

impl fmt::Display for Flags<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let request = self.0;
        let flags = [
            request.reopen.map(|_| "--reopen".to_owned()),
            request
                .from
                .as_deref()
                .map(|it| format!("--from {}", shell_word(it))),
            request
                .failed_call
                .map(|_| "--call failed".to_owned())
                .or(request.call.map(|it| format!("--call {it}"))),
            request.drop_events.map(|_| "--drop-events".to_owned()),
            request.only_failed.map(|_| "--only-failed".to_owned()),
        ];
        flags
            .iter()
            .flatten()
            .try_for_each(|flag| write!(out, " {flag}"))
    }
}

fn line(text: &Phrase) -> String {
    one_line(&text.for_terminal())
}

/// Lists the names of late events after a colon, such as `: approval, payment (2)`. Returns nothing if they are unknown.
pub(super) fn event_names(events: &LateEvents) -> String {
    if events.names.is_empty() {
        return String::new();
    }
    let names = events.names.iter().map(|(name, count)| match count {
        1 => one_line(name),
        _ => format!("{} ({count})", one_line(name)),
    });
    let others = events.kept.saturating_sub(events.names.values().sum());
    let others = (others > 0).then(|| format!("and {others} more"));
    format!(": {}", Vec::from_iter(names.chain(others)).join(", "))
}

/// Says what becomes of late events.
fn late_events(events: &LateEvents, outcome: &str) -> String {
    let noun = if events.kept == 1 { "event" } else { "events" };
    format!(
        "{} late {noun} {outcome}{}",
        events.kept,
        event_names(events)
    )
}

/// Formats the result of a rewind.
pub(super) fn done(rewound: &Rewound) -> String {
    let outcomes = [
        (&rewound.delivered_events, "delivered"),
        (&rewound.dropped_events, "dropped"),
    ];
    let events = outcomes
        .into_iter()
        .filter_map(|(events, outcome)| Some(late_events(events.as_ref()?, outcome)));
    let rewound = format!("{}: rewound", one_line(&rewound.instance_id));
    Vec::from_iter([rewound].into_iter().chain(events)).join("; ")
}

/// Returns the warnings of a plan, one per line; `None` if there are none.
pub(super) fn warnings(plan: &RewindPlan) -> Option<String> {
    let lines = Vec::from_iter(
        plan.warnings
            .iter()
            .map(|it| format!("warning: {}", line(&it.text_parts))),
    );
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Removes the warning that needs a confirmation from a plan, and returns it as a sentence without a period.
pub(super) fn take_question(plan: &mut RewindPlan) -> Option<String> {
    let mut kinds = plan.warnings.iter().map(|it| &it.kind);
    let position = kinds.position(|it| it == RewindWarning::RESTARTS)?;
    let warning = line(&plan.warnings.remove(position).text_parts);
    Some(warning.trim_end_matches('.').to_owned())
}

/// Formats the warnings for a batch job.
pub(super) fn batch_warnings(rewinds: &BatchRewinds) -> Option<String> {
    let lines = Vec::from_iter(rewinds.warnings.iter().map(|it| {
        let (id, text) = (one_line(&it.instance_id), line(&it.warning.text_parts));
        format!(
            "warning for {} of {} checked instances, such as {id}: {text}",
            it.count, rewinds.checked
        )
    }));
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Formats the plan of a rewind with these options.
pub(super) fn planned(plan: &RewindPlan, options: &RewindArgs) -> Document {
    let mut document = repeated(plan);
    if let Some(more) = plan
        .more
        .into_iter()
        .chain(plan.more_messages)
        .reduce(|a, b| a + b)
    {
        document.push(format!("and {more} more\n"));
    }
    for child in &plan.sub_orchestrations {
        if let Some(because) = &child.starts_again {
            let parent = child.parent_id.as_ref().map(|id| format!(", below {id},"));
            let (id, parent) = (&child.instance_id, parent.unwrap_or_default());
            let line = one_line(&format!(
                "{id}{parent} starts again from its beginning: {because}."
            ));
            document.push(format!("{line}\n"));
        }
    }
    if let Some(unchecked) = plan.unchecked {
        document.push(format!(
            "Additional sub-orchestrations were not checked and may start again: {unchecked}.\n"
        ));
    }
    if let Some(ancestor) = plan.failed_ancestor.as_deref().map(one_line) {
        document.push(format!("{ancestor} also failed as a result, and stays failed. Rewind it to recover both instances.\n"));
    }
    document.push(match plan.kept {
        1 => "1 result is kept.\n".to_owned(),
        kept => format!("{kept} results are kept.\n"),
    });
    if let Some(events) = &plan.late_events {
        document.push(format!("{}.\n", late_events(events, "will be delivered")));
    }
    if !plan.steps.is_empty() {
        let steps = plan.steps.iter().map(|name| match plan.calls.get(name) {
            Some(calls) => format!("{name} ({calls} calls)"),
            None => name.clone(),
        });
        document.push(format!(
            "Steps for --from: {}\n",
            one_line(&Vec::from_iter(steps).join(", "))
        ));
    }
    if let Some(warnings) = warnings(plan) {
        document.push(format!("\n{warnings}\n"));
    }
    if let Some(rejection) = &plan.rejection {
        document.push(format!(
            "\nThis rewind is rejected: {}.\n",
            one_line(rejection)
        ));
    }
    let has_chosen = options.has_start()
        && plan.rejection.is_none()
        && plan
            .choices
            .windows(2)
            .all(|it| it[0].instance_id == it[1].instance_id);
    if !plan.advice_parts.is_empty() && !has_chosen {
        document.push(format!("\nadvice: {}\n", line(&plan.advice_parts)));
    }
    document
}

/// Lists the steps that run again.
fn repeated(plan: &RewindPlan) -> Document {
    let row = |kind: RewoundKind,
               task_id: i32,
               name: String,
               condition: Option<RewindCondition>,
               before: String| {
        let again = match condition {
            None | Some(RewindCondition::Always) => "yes",
            Some(RewindCondition::IfReached) => "if reached",
            Some(RewindCondition::IfCalledAgain) => "if called again",
            Some(RewindCondition::IfUnsuccessful) => "unless it succeeded",
        };
        vec![
            kind.name().to_owned(),
            format!("#{task_id}"),
            name,
            again.to_owned(),
            before,
        ]
    };
    let name = |name: &str, call: Option<u32>, instance: &Option<String>| {
        let call =
            call.filter(|it| *it > 1 || (instance.is_none() && plan.calls.contains_key(name)));
        let call = call.map(|it| format!(" (call {it})")).unwrap_or_default();
        let instance = instance
            .as_ref()
            .map(|id| format!(" in {id}"))
            .unwrap_or_default();
        format!("{name}{call}{instance}")
    };
    let before = |outcome, failure: &Option<String>| match (outcome, failure) {
        (Some(RewoundOutcome::Succeeded), _) => "succeeded".to_owned(),
        (Some(RewoundOutcome::Unknown), _) => "no result".to_owned(),
        (_, failure) => or_dash(failure.as_deref()),
    };
    let activities = plan.activities.iter().map(|it| {
        let name = name(&it.name, it.call, &it.instance_id);
        row(
            RewoundKind::Activity,
            it.task_id,
            name,
            it.condition,
            before(it.outcome, &it.failure),
        )
    });
    let children = plan.sub_orchestrations.iter().map(|it| {
        let how = if it.starts_again.is_some() {
            "starts over"
        } else {
            "continues"
        };
        let name = format!("{} {} ({how})", it.name, it.instance_id);
        row(
            RewoundKind::SubOrchestration,
            it.task_id,
            name,
            it.condition,
            before(None, &it.failure),
        )
    });
    let messages = plan.messages.iter().map(|it| {
        let sent = it
            .target
            .as_ref()
            .map_or(it.name.clone(), |target| format!("{} to {target}", it.name));
        let name = name(&sent, it.call, &it.instance_id);
        row(
            it.kind,
            it.task_id,
            name,
            Some(it.condition),
            before(Some(it.outcome), &it.failure),
        )
    });
    let rows = Vec::from_iter(activities.chain(children).chain(messages));
    if rows.is_empty() {
        return Document::from("No step runs again.\n");
    }
    let mut document = Document::from("These run again:\n");
    let fit = Fit {
        optional: &["TASK", "KIND"],
        names: &[],
        sentence: Some("BEFORE"),
    };
    document.push(Document::table(
        &["KIND", "TASK", "NAME", "AGAIN", "BEFORE"],
        rows,
        fit,
    ));
    document
}

/// Formats the combined plans of a batch job. The choices are shown if the user has not chosen where to start yet.
pub(super) fn batch_planned(rewinds: &BatchRewinds, has_start: bool) -> Document {
    let checked = match rewinds.checked {
        0 => return Document::from(""),
        1 => "the 1 instance that was checked".to_owned(),
        checked => format!("the {checked} instances that were checked"),
    };
    let mut document = Document::from(match rewinds.steps.is_empty() {
        true => format!("\nNo step runs again in {checked}.\n"),
        false => format!("\nThese run again in {checked}:\n"),
    });
    if !rewinds.steps.is_empty() {
        let rows = rewinds.steps.iter().map(|it| {
            vec![
                it.kind.name().to_owned(),
                it.name.clone(),
                it.count.to_string(),
                it.succeeded.to_string(),
            ]
        });
        let fit = Fit {
            optional: &["KIND"],
            names: &["NAME"],
            sentence: None,
        };
        document.push(Document::table(
            &["KIND", "NAME", "STEPS", "HAD SUCCEEDED"],
            rows.collect(),
            fit,
        ));
    }
    if let Some(events) = &rewinds.late_events {
        document.push(format!("{}.\n", late_events(events, "will be delivered")));
    }
    if let Some(warnings) = batch_warnings(rewinds) {
        document.push(format!("\n{warnings}\n"));
    }
    for RewindChoice {
        from,
        call,
        failed_call,
        only_failed,
        reopen,
        text_parts,
        ..
    } in rewinds.choices.iter().filter(|_| !has_start)
    {
        let request = ReasonRequest {
            from: from.clone(),
            call: *call,
            failed_call: *failed_call,
            only_failed: *only_failed,
            reopen: *reopen,
            ..ReasonRequest::default()
        };
        document.push(match Flags(&request).to_string().as_str() {
            "" => format!("{}: add no option\n", line(text_parts)),
            flags => format!("{}: add{flags}\n", line(text_parts)),
        });
    }
    document
}
