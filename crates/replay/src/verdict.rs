//! Compares the replies of a worker with a history.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use longhaul_contract::sidecar::orchestrator_action::OrchestratorActionType as ActionType;
use longhaul_contract::sidecar::{
    CompleteOrchestrationAction, OrchestrationStatus, OrchestratorAction,
};
use longhaul_http_types::is_non_determinism_error;
use longhaul_types::excerpt;
use prost_types::Timestamp;
use serde_json::Value;

use crate::changed_fields::ChangedInput;
use crate::detail::{Detail, type_name};
use crate::finding::{Difference, Finding, Kind, Severity};
use crate::history::{History, State, Step, Steps};

/// Maximum length of an input in a report, in characters.
const INPUT_CHARS_MAX: usize = 80;

/// The outcome of a turn.
#[derive(Debug, Clone)]
pub(crate) enum Reply {
    Actions(Vec<OrchestratorAction>),
    /// The worker's filters exclude the turn.
    Excluded,
    /// The worker has abandoned it without a reason.
    Rejected,
    /// The worker has abandoned it for this reason.
    GivenBack(String),
    /// The history has blobs, and the worker has no store for them.
    NoBlobStore,
    /// The worker has closed its stream at a message that exceeds gRPC's default limit.
    TooLarge,
    Lost(Loss),
}

/// The reason why a program must be started again.
#[derive(Debug, Clone)]
pub(crate) enum Loss {
    Silence,
    Crash { how: String, output: String },
}

/// The state of an instance's check after the bare form.
#[derive(Debug)]
pub(crate) enum Bare {
    /// The whole form would add nothing.
    Decided(Option<Finding>),
    /// The whole form of one instance shows the [`consequence`] for all with this difference.
    Differs(Difference),
    /// The whole form decides, see [`whole`].
    Undecided(Suspicion),
}

#[derive(Debug)]
pub(crate) enum Suspicion {
    /// The steps match, apart from their inputs and times.
    None(Option<Finding>),
    Failed(Finding),
    /// A completed instance has no more steps after an event, but may still end.
    Stopped(Finding),
}

/// Judges the reply to the bare form.
pub(crate) fn bare(history: &History, reply: &Reply) -> Bare {
    let actions = match actions(history, reply) {
        Ok(actions) => actions,
        Err(found) if matches!(reply, Reply::Excluded) => return Bare::Decided(Some(found)),
        Err(found) if history.has_blobs && found.cause.kind.severity() == Severity::Error => {
            return Bare::Decided(Some(Finding::new(Kind::Blobs).with(found.details)));
        }
        Err(found) if found.cause.kind == Kind::Fails => {
            return Bare::Undecided(Suspicion::Failed(found));
        }
        Err(found) => return Bare::Decided(Some(found)),
    };
    let asked = Step::asked(actions);
    if history.is_open() {
        compare(history, &asked, ending_id(actions))
    } else if ending(actions).is_some() {
        Bare::Decided(None)
    } else {
        find_ignored_event(history, &asked)
    }
}

/// Returns what a difference leads to, from the reply to the whole form.
pub(crate) fn consequence(history: &History, reply: &Reply) -> Finding {
    match actions(history, reply) {
        Ok(actions) if ending(actions).is_some() => Finding::new(Kind::Ends),
        Err(found) if found.cause.kind.severity() == Severity::Error => found,
        Ok(_) | Err(_) => Finding::new(Kind::GoesWrong),
    }
}

/// Judges the reply to the whole form.
pub(crate) fn whole(history: &History, suspicion: Suspicion, reply: &Reply) -> Vec<Finding> {
    match (suspicion, actions(history, reply)) {
        (Suspicion::None(note), Ok(actions)) => match judge_new(history, actions) {
            Some(found) if found.cause.kind.severity() == Severity::Error => vec![found],
            Some(_)
                if note
                    .as_ref()
                    .is_some_and(|it| it.cause.kind.severity() != Severity::Note) =>
            {
                Vec::from_iter(note)
            }
            warning => warning.into_iter().chain(note).collect(),
        },
        (Suspicion::None(Some(moved)), Err(found))
            if moved.cause.kind == Kind::Moved
                && found.cause.kind.severity() != Severity::Error =>
        {
            vec![moved]
        }
        (Suspicion::None(_), Err(found)) => vec![found],
        (Suspicion::Failed(first), Ok(_)) => {
            vec![Finding::new(Kind::Incomparable).with(first.details)]
        }
        (Suspicion::Failed(first), Err(found)) if first.details == found.details => vec![found],
        // In .NET, either error can hide the cause.
        (Suspicion::Failed(first), Err(found)) => vec![found.with(first.details)],
        (Suspicion::Stopped(_), Ok([_, ..])) => Vec::new(),
        (Suspicion::Stopped(warning), Ok([]) | Err(_)) => vec![warning],
    }
}

/// Returns a warning if the orchestration's own code has thrown in this turn of a completed instance.
pub(crate) fn exception(history: &History, reply: &Reply) -> Option<Finding> {
    let found = actions(history, reply).err()?;
    let has_thrown = matches!(found.cause.kind, Kind::Fails | Kind::Stuck | Kind::Crashes);
    let is_mismatch = found.details.iter().any(Detail::is_non_determinism_error);
    // A worker also fails a turn whose payloads it cannot download.
    (has_thrown && !is_mismatch && !history.has_blobs)
        .then(|| Finding::about(Kind::Throws, found.cause.subject).with(found.details))
}

/// Returns a note if the reply to the bare form has the steps of the history, but another input.
pub(crate) fn changed_input(history: &History, reply: &Reply) -> Option<Finding> {
    let asked = Step::asked(actions(history, reply).ok()?);
    match first_difference(history, &asked, None) {
        Some(_) => None,
        None => find_other_input(history, &asked),
    }
}

/// Returns the actions of a turn that has succeeded, or else what has happened.
fn actions<'a>(history: &History, reply: &'a Reply) -> Result<&'a [OrchestratorAction], Finding> {
    Err(match reply {
        Reply::Actions(actions) => match ending(actions) {
            Some(end) if end.orchestration_status() == OrchestrationStatus::Failed => {
                let failure = end.failure_details.clone().unwrap_or_default();
                let kind = type_name(&failure.error_type).unwrap_or_default();
                let error = Detail::error(&failure.error_type, &failure.error_message);
                Finding::about(Kind::Fails, kind).with([error])
            }
            _ => return Ok(actions),
        },
        Reply::Excluded | Reply::Rejected => Finding::about(Kind::NotTaken, &history.orchestration),
        Reply::GivenBack(reason) => Finding::new(Kind::Stuck).with([Detail::error("", reason)]),
        Reply::NoBlobStore => Finding::new(Kind::Blobs),
        Reply::TooLarge => Finding::new(Kind::TooLarge),
        Reply::Lost(Loss::Silence) => Finding::new(Kind::Hangs),
        Reply::Lost(Loss::Crash { how, output }) => {
            let ended = format!("The application {how}");
            let ended = match output.is_empty() {
                true => Detail::plain(format!("{ended}.")),
                false => Detail::summarized(format!("{ended}."), &ended, "its last output"),
            };
            let output = output.lines().map(|line| Detail::data(format!("| {line}")));
            Finding::new(Kind::Crashes).with([ended]).with(output)
        }
    })
}

/// Returns the ending that a server would take: a nondeterminism error, or else the one with the lowest id. Go sends its
/// error after a successful completion.
fn ending(actions: &[OrchestratorAction]) -> Option<&CompleteOrchestrationAction> {
    let is_mismatch = |ending: &CompleteOrchestrationAction| {
        let failure = ending.failure_details.as_ref();
        failure.is_some_and(|it| {
            is_non_determinism_error(&format!("{}: {}", it.error_type, it.error_message))
        })
    };
    actions
        .iter()
        .filter_map(|it| match &it.orchestrator_action_type {
            Some(ActionType::CompleteOrchestration(ending)) => Some((it.id, ending)),
            _ => None,
        })
        .min_by_key(|(id, ending)| (!is_mismatch(ending), *id))
        .map(|(_, ending)| ending)
}

/// Returns the ID of the action that ends the orchestration.
fn ending_id(actions: &[OrchestratorAction]) -> Option<i32> {
    let is_ending = |it: &&OrchestratorAction| {
        matches!(
            it.orchestrator_action_type,
            Some(ActionType::CompleteOrchestration(_))
        )
    };
    actions.iter().filter(is_ending).map(|it| it.id).min()
}

fn compare(history: &History, asked: &Steps<'_>, ending_id: Option<i32>) -> Bare {
    if let Some(difference) = first_difference(history, asked, ending_id) {
        return Bare::Differs(difference);
    }
    let found = match find_other_input(history, asked) {
        Some(note) => Some(find_moved(history, asked).unwrap_or(note)),
        None => find_other_time(&history.steps(), asked),
    };
    Bare::Undecided(Suspicion::None(found))
}

fn first_difference(
    history: &History,
    asked: &Steps<'_>,
    ending_id: Option<i32>,
) -> Option<Difference> {
    (1..)
        .zip(history.steps())
        .find_map(|(step, (id, recorded))| match asked.get(&id) {
            Some(asked) if asked.is_like(recorded) => None,
            // SDKs withdraw the action of a timer that is cancelled, but never give its ID to the ending.
            None if (recorded.is_timer() && ending_id != Some(id))
                || !history.hides(id, recorded) =>
            {
                None
            }
            asked => Some(Difference {
                step,
                recorded: recorded.to_string(),
                asked: asked.map(Step::to_string),
            }),
        })
}

/// Looks for a call that the code has, with its input, at another position than in the history. That call gets the result of
/// its new position, which does no harm to this instance if both results are equal.
fn find_moved(history: &History, asked: &Steps<'_>) -> Option<Finding> {
    let (recorded, results) = (history.steps(), history.results());
    let [old, new] = [&recorded, asked].map(|steps| {
        let calls = steps.iter().filter_map(|(id, step)| match step {
            Step::Activity(call) | Step::Child(call) => {
                Some((*id, (call.name.to_ascii_lowercase(), canonical(call.input))))
            }
            Step::Timer(_) | Step::Message => None,
        });
        BTreeMap::from_iter(calls)
    });
    // The results that each displaced call had, where `None` means that it has not succeeded.
    let mut displaced = BTreeMap::<_, Vec<_>>::new();
    for (id, call) in &old {
        if new.get(id).is_some_and(|it| it != call) {
            let result = results.get(id).map(|it| canonical(*it));
            displaced.entry(call).or_default().push(result);
        }
    }
    let mut reordered = None;
    for (id, call) in new.iter().filter(|(id, call)| old.get(id) != Some(call)) {
        let (Some(had), Step::Activity(named) | Step::Child(named)) =
            (displaced.get(call), asked[id])
        else {
            continue;
        };
        let gets = results.get(id).map(|it| canonical(*it));
        let name = excerpt::of(named.name);
        if gets.is_none() || !had.contains(&gets) {
            return Some(Finding::about(Kind::Moved, name));
        }
        reordered.get_or_insert_with(|| Finding::about(Kind::Reordered, name));
    }
    reordered
}

/// Returns the first changed input, or else the first one that has only gained fields. It also names the other changed steps.
fn find_other_input(history: &History, asked: &Steps<'_>) -> Option<Finding> {
    let recorded = history.steps();
    let changes = recorded.iter().filter_map(|(id, step)| {
        let (Step::Activity(a) | Step::Child(a), Step::Activity(b) | Step::Child(b)) =
            (step, asked.get(id)?)
        else {
            return None;
        };
        if a.input == b.input || canonical(a.input) == canonical(b.input) {
            return None;
        }
        let values = [a.input, b.input].map(|it| serde_json::from_str::<Value>(it?).ok());
        let kind = match &values {
            [Some(old), Some(new)] if extends(old, new) => Kind::AddedFields,
            _ => Kind::OtherInput,
        };
        Some((kind, *id, step, [a, b], values))
    });
    let (changed, added): (Vec<_>, Vec<_>) = changes.partition(|it| it.0 == Kind::OtherInput);
    let (kind, id, step, [a, b], values) = changed.first().or(added.first())?;
    let fields = ChangedInput::new(history, *id, a.name, values);
    let details = [fields.with_data(), input_change(a.input, b.input)].map(Detail::data);
    let mut later = BTreeSet::from_iter(changed.iter().map(|(.., [old, _], _)| old.name));
    later.remove(a.name);
    let later = Vec::from_iter(later.iter().map(|it| format!("`{}`", excerpt::of(it))));
    let later = (!later.is_empty()).then(|| {
        let names = excerpt::message(&later.join(", ")).into_owned();
        Detail::plain(format!(
            "The inputs of later steps have changed too: {names}"
        ))
    });
    Some(Finding {
        changed_input: Some(Box::new(fields)),
        ..Finding::about(*kind, step).with(details).with(later)
    })
}

/// Returns whether `new` equals `old`, apart from additional fields in its objects.
fn extends(old: &Value, new: &Value) -> bool {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => old
            .iter()
            .all(|(key, old)| new.get(key).is_some_and(|new| extends(old, new))),
        (Value::Array(old), Value::Array(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| extends(old, new))
        }
        _ => old == new,
    }
}

fn find_other_time(recorded: &Steps<'_>, asked: &Steps<'_>) -> Option<Finding> {
    let millis = |at: Timestamp| (at.seconds, at.nanos / 1_000_000);
    recorded
        .iter()
        .find_map(|(id, step)| match (step, asked.get(id)?) {
            (Step::Timer(a), Step::Timer(b)) if a.map(millis) != b.map(millis) => {
                Some(Finding::new(Kind::OtherTime))
            }
            _ => None,
        })
}

/// Returns a payload with its JSON fields sorted, because their order can change from process to process.
fn canonical(payload: Option<&str>) -> Option<String> {
    let text = payload?;
    Some(match serde_json::from_str::<Value>(text) {
        Ok(mut json) => {
            json.sort_all_objects();
            json.to_string()
        }
        Err(_) => text.to_owned(),
    })
}

/// Shows two inputs. Long ones are cut to the part around their first difference.
fn input_change(old: Option<&str>, new: Option<&str>) -> String {
    let [old, new] = [old, new].map(|it| it.unwrap_or("(none)"));
    let common = old.chars().zip(new.chars()).take_while(|(a, b)| a == b);
    let skipped = common.count().saturating_sub(INPUT_CHARS_MAX / 2);
    let ellipsis = if skipped > 0 { "…" } else { "" };
    let [old, new] = [old, new].map(|input| {
        let rest = String::from_iter(input.chars().skip(skipped).take(INPUT_CHARS_MAX + 1));
        excerpt::beginning(&rest, INPUT_CHARS_MAX).replace(char::is_control, " ")
    });
    format!("{ellipsis}{old} → {ellipsis}{new}")
}

/// Judges the actions of the whole form. Unchanged code has none, because the turn tells it nothing new.
fn judge_new(history: &History, actions: &[OrchestratorAction]) -> Option<Finding> {
    if history.state == State::Unsettled {
        return None;
    }
    if ending(actions).is_some() {
        return Some(Finding::new(Kind::Ends));
    }
    let (recorded, asked) = (history.steps(), Step::asked(actions));
    match asked.iter().find(|(id, _)| recorded.contains_key(id)) {
        Some((_, step)) => Some(Finding::about(Kind::Repeats, step)),
        None => Some(Finding::about(Kind::GoesOn, asked.values().next()?)),
    }
}

/// Looks whether the code stops after an event at which a completed instance went on. Only this shows a renamed event,
/// because a history does not say what its instance waits for. Other differences can come from harmless changes.
fn find_ignored_event(history: &History, asked: &Steps<'_>) -> Bare {
    let mut recorded = history.steps();
    let follows =
        |(id, step): (&i32, &Step<'_>)| recorded.get(id).is_some_and(|it| it.is_like(*step));
    if !asked.iter().all(follows) {
        return Bare::Decided(None);
    }
    let last = asked.keys().next_back();
    recorded.retain(|id, step| Some(id) > last && history.hides(*id, *step));
    let Some(event) = history.event_before(recorded.keys().next().copied()) else {
        return Bare::Decided(None);
    };
    let warning = Finding::about(Kind::IgnoresEvent, excerpt::of(event));
    // Java does not end while it has actions, so the bare form does not show whether it would.
    match recorded.values().all(|step| step.is_timer()) {
        true => Bare::Undecided(Suspicion::Stopped(warning)),
        false => Bare::Decided(Some(warning)),
    }
}
