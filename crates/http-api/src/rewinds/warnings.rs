//! Warns about the consequences of a rewind that a user may not expect.

use std::collections::BTreeSet;

use longhaul_engine::Status;
use longhaul_engine::rewind::{
    Before, ChildOutcome, Condition, ParentCallState, Restart, WorkKind,
};
use longhaul_http_types::{Phrase, RewindWarning, phrase};

use super::advice::{Decision, Plain};
use super::events::Events;
use super::plan::Facts;
use super::words;

/// Returns the warnings, most important first.
pub(super) fn of(facts: &Facts<'_>) -> Vec<RewindWarning> {
    let all = [
        ("parent", parent(facts)),
        ("runs-nothing", runs_nothing(facts)),
        ("handled", handled(facts)),
        (
            "compensated",
            compensated_above(facts).or_else(|| compensated(facts)),
        ),
        ("blocked", blocked(facts)),
        ("repeats", repeats(facts)),
        (RewindWarning::RESTARTS, restarts(facts)),
        ("reopens", reopens(facts)),
        ("may-repeat", may_repeat(facts)),
        ("last-turn", last_turn(facts)),
        ("overdue-timers", overdue_timers(facts)),
        ("dropped-events", dropped_events(facts)),
    ];
    let found = all
        .into_iter()
        .filter_map(|(kind, text)| Some(warning(kind, text?)));
    found.collect()
}

pub(super) fn warning(kind: &str, text: Phrase) -> RewindWarning {
    RewindWarning {
        kind: kind.to_owned(),
        text: text.plain(),
        text_parts: text,
    }
}

fn parent(facts: &Facts<'_>) -> Option<Phrase> {
    let parent = facts.situation.parent.as_ref()?;
    let id = Phrase::name(&parent.instance);
    Some(match parent.call.state {
        ParentCallState::Retrying => phrase!(
            "{id} is about to retry the failed sub-orchestration from its beginning, so the work of this rewind would be done twice.",
            id
        ),
        _ => phrase!(
            "{id} handles the failure itself. It will not use the result of this rewind, and may repeat the work.",
            id
        ),
    })
}

fn runs_nothing(facts: &Facts<'_>) -> Option<Phrase> {
    let is_idle = |it: &&Decision| match it.instance == *facts.id {
        true => facts.preview.plan.runs_nothing,
        false => facts
            .preview
            .descendants
            .running_nothing
            .contains(&it.instance),
    };
    let decision = facts.situation.decisions.iter().find(is_idle)?;
    Some(phrase!(
        "The code of {id} caught the failure of {step}, so this rewind does not run that step again. Unless the code has changed, the \
         instance will fail again.",
        id = Phrase::name(&decision.instance),
        step = words::step(&decision.failed)
    ))
}

/// Warns if a plain rewind removes a failure but keeps steps that may have been the reaction to it.
fn handled(facts: &Facts<'_>) -> Option<Phrase> {
    let mut decisions = facts
        .situation
        .decisions
        .iter()
        .filter(|_| facts.options.from.is_none());
    let decision =
        decisions.find(|it| it.instance == *facts.id && it.plain == Plain::KeepsLaterSteps)?;
    Some(phrase!(
        "If {later} handled the failure of {step}, the instance will fail with a nondeterminism error. In that case, rewind from that \
         call instead.",
        later = decision.later_names(),
        step = words::step(&decision.failed)
    ))
}

/// Warns if the failed step runs again while earlier steps keep results that later ones may have undone.
fn compensated(facts: &Facts<'_>) -> Option<Phrase> {
    let decision = facts
        .situation
        .decisions
        .iter()
        .find(|it| it.instance == *facts.id)?;
    let reruns_failed = facts.options.from.is_some()
        || matches!(
            decision.plain,
            Plain::KeepsLaterSteps | Plain::KeepsLastTurn
        );
    let kept = decision.undoable.kept_by(&facts.preview.plan);
    (reruns_failed && !kept.is_empty()).then(|| {
        phrase!(
            "{later} ran after {step} failed. This rewind does not repeat {kept}. If any of that was undone, the instance will \
             continue as if it were still in effect.{restart}",
            kept = words::names(kept),
            later = decision.later_names(),
            step = words::step(&decision.failed),
            restart = decision.undoable.needs_restart.then_some(" Only a restart repeats its first signals or entity calls.")
        )
    })
}

/// Warns if an ancestor may have undone the steps on which this sub-orchestration builds.
fn compensated_above(facts: &Facts<'_>) -> Option<Phrase> {
    facts.situation.top.as_ref()?;
    let mut above = facts
        .situation
        .decisions
        .iter()
        .rev()
        .take_while(|it| it.instance != *facts.id);
    let decision = above.find(|it| it.may_have_given_up_on_child())?;
    Some(phrase!(
        "{id} ran {later} after {step} failed. If that undid earlier steps, rewind {id} from the first of those instead, which starts \
         the sub-orchestration over.",
        id = Phrase::name(&decision.instance),
        later = decision.later_names(),
        step = words::step(&decision.failed)
    ))
}

fn blocked(facts: &Facts<'_>) -> Option<Phrase> {
    let blocked = facts
        .preview
        .descendants
        .found
        .iter()
        .filter(|it| it.outcome == ChildOutcome::Blocked);
    blocked.clone().next()?;
    Some(phrase!(
        "The rewind starts sub-orchestrations under IDs that are still in use. Those calls will fail unless you terminate the running \
         instances first: {ids}.",
        ids = words::names(blocked.map(|it| it.child.instance.as_str()))
    ))
}

fn repeats(facts: &Facts<'_>) -> Option<Phrase> {
    let succeeded = facts
        .repeats()
        .map(|(_, it)| it)
        .filter(|it| it.before == Before::Succeeded && it.condition != Condition::IfReachedLater);
    succeeded.clone().next()?;
    let certain = succeeded
        .clone()
        .filter(|it| it.condition == Condition::Always);
    let certain = BTreeSet::from_iter(certain.map(|it| &it.name));
    let names = |is_certain: bool| {
        let repeats = succeeded
            .clone()
            .filter(|it| certain.contains(&it.name) == is_certain);
        Some(words::names(repeats.map(|it| &*it.name))).filter(|it| !it.is_empty())
    };
    let mut text = match (names(true), names(false)) {
        (Some(certain), Some(others)) => phrase!(
            "Steps that have already succeeded will run again: {certain}. If the code reaches them, so will {others}.",
            certain,
            others
        ),
        (Some(certain), None) => phrase!(
            "Steps that have already succeeded will run again: {certain}.",
            certain
        ),
        (None, others) => phrase!(
            "Steps that have already succeeded will run again if the code reaches them: {others}.",
            others
        ),
    };
    let mut failed = facts
        .preview
        .plan
        .repeats
        .iter()
        .filter(|it| it.before == Before::Failed);
    if let Some(from) = facts.options.from.as_ref().filter(|it| it.call.is_none())
        && let Some(call) = failed
            .rfind(|it| *it.name == from.name)
            .and_then(|it| it.call)
        && call.get() > 1
    {
        text += phrase!(
            " To keep the earlier calls of {name}, start from call {call}.",
            name = Phrase::name(&from.name),
            call = call.get()
        );
    }
    Some(text)
}

fn restarts(facts: &Facts<'_>) -> Option<Phrase> {
    let found = facts.preview.descendants.found.iter();
    let restarted = found.filter(|it| matches!(it.outcome, ChildOutcome::StartsAgain(_)));
    restarted.clone().next()?;
    let has_terminated = restarted
        .clone()
        .any(|it| it.outcome == ChildOutcome::StartsAgain(Restart::Terminated));
    Some(phrase!(
        "Sub-orchestrations that start again from their beginning also repeat their successful steps: {names}.{reopen}",
        reopen = has_terminated
            .then_some(" With --reopen, terminated ones continue where they stopped instead."),
        names = words::names(restarted.map(|it| &*it.child.name))
    ))
}

/// Warns about terminated children that continue, unless the user is undoing the termination of the whole tree.
fn reopens(facts: &Facts<'_>) -> Option<Phrase> {
    let reopened = facts
        .preview
        .descendants
        .found
        .iter()
        .filter(|it| it.outcome == ChildOutcome::Reopened);
    reopened
        .clone()
        .next()
        .filter(|_| facts.preview.subject.status != Status::Terminated)?;
    Some(phrase!(
        "Sub-orchestrations that were terminated will continue where they stopped: {ids}.",
        ids = words::names(reopened.map(|it| it.child.instance.as_str()))
    ))
}

fn may_repeat(facts: &Facts<'_>) -> Option<Phrase> {
    let unknown = facts.repeats().map(|(_, it)| it).filter(|it| {
        // An entity runs a call that the rewind still waits for only once.
        it.before == Before::Unknown
            && it.condition != Condition::IfReachedLater
            && (it.kind == WorkKind::Activity || it.condition != Condition::IfUnsuccessful)
    });
    unknown.clone().next()?;
    Some(phrase!(
        "Steps without a recorded result may have run already, and will be started again: {names}.",
        names = words::names(unknown.map(|it| &*it.name))
    ))
}

fn last_turn(facts: &Facts<'_>) -> Option<Phrase> {
    let kept = facts
        .repeats()
        .map(|(_, it)| it)
        .filter(|it| it.condition == Condition::IfReachedLater);
    kept.clone().next()?;
    Some(phrase!(
        "Steps that were started just as the instance ended stay in effect, and run again only if the code calls them after \
         another step, as a finally block would: {names}.",
        names = words::names(kept.map(|it| &*it.name))
    ))
}

fn overdue_timers(facts: &Facts<'_>) -> Option<Phrase> {
    let consequence = "will fire immediately, which can trigger a timeout.";
    match facts.preview.plan.overdue_timers.len() + facts.preview.descendants.overdue_timers.len() {
        0 => None,
        1 => Some(phrase!("1 timer is overdue and {consequence}", consequence)),
        count => Some(phrase!(
            "{count} timers are overdue and {consequence}",
            count,
            consequence
        )),
    }
}

fn dropped_events(facts: &Facts<'_>) -> Option<Phrase> {
    let plan = &facts.preview.plan;
    let late = Events::of(facts.preview, facts.options).dropped;
    let late = late.map(|it| it.kept);
    let late =
        late.map(|late| phrase!("{late} late event{s}", late, s = (late > 1).then_some("s")));
    let named = (!plan.dropped_events.is_empty())
        .then(|| words::names(plan.dropped_events.iter().map(|it| &**it)));
    let events = Phrase::join(named.into_iter().chain(late), ", and ");
    (!events.is_empty()).then(|| {
        phrase!(
            "External events will be removed, and have to be sent again: {events}.",
            events
        )
    })
}
