//! Converts the plan of a rewind to the type of the API.

use longhaul_engine::rewind::{
    self, Before, ChildOutcome, Condition, Repeat, Restart, RewindOptions, WorkKind,
};
use longhaul_http_types::{
    Phrase, RewindCondition, RewindPlan, RewoundActivity, RewoundChild, RewoundMessage,
    RewoundOutcome, Time,
};
use longhaul_routing::{Descendant, RewindPreview};
use longhaul_types::InstanceId;

use super::advice::Situation;
use super::events::Events;
use super::{warnings, words};

/// Maximum length of each list in a plan.
const LISTED_MAX: usize = 500;

/// Everything that is known about a rewind before it is made.
pub(super) struct Facts<'a> {
    /// Name of the task hub.
    pub(super) hub: &'a str,
    pub(super) id: &'a InstanceId,
    pub(super) options: &'a RewindOptions,
    pub(super) preview: &'a RewindPreview,
    pub(super) situation: &'a Situation,
}

impl Facts<'_> {
    /// Returns the known steps that run again, each with its instance if that is a descendant.
    pub(super) fn repeats(&self) -> impl Iterator<Item = (Option<&InstanceId>, &Repeat)> + Clone {
        let own = self.preview.plan.repeats.iter().map(|it| (None, it));
        own.chain(
            self.preview
                .descendants
                .repeats
                .iter()
                .map(|(id, it)| (Some(id), it)),
        )
    }
}

pub(super) fn render(facts: &Facts<'_>, as_of: Time) -> RewindPlan {
    let RewindPreview {
        execution,
        subject,
        plan,
        descendants,
        ..
    } = facts.preview;
    let is_activity = |it: &Repeat| it.kind == WorkKind::Activity;
    let activities = facts.repeats().filter(|(_, it)| is_activity(it));
    let activities = Vec::from_iter(activities.take(LISTED_MAX).map(activity));
    let messages = facts.repeats().filter(|(_, it)| !is_activity(it));
    let messages = Vec::from_iter(messages.take(LISTED_MAX).map(message));
    let mut children = Vec::from_iter(
        descendants
            .found
            .iter()
            .filter_map(|it| child(it, facts.id)),
    );
    children.sort_by_key(|it| it.starts_again.is_none());

    let activity_count =
        plan.repeats.iter().filter(|it| is_activity(it)).count() + descendants.activity_count;
    let message_count = plan.repeats.len() + descendants.repeat_count - activity_count;
    let more = activity_count - activities.len() + children.len().saturating_sub(LISTED_MAX);
    children.truncate(LISTED_MAX);
    let results = descendants
        .found
        .iter()
        .filter(|it| it.outcome == ChildOutcome::GivesResult);
    let steps = rewind::steps(&subject.events);
    let mut calls = words::count_calls(&steps);
    calls.truncate(LISTED_MAX);
    let advice = facts
        .situation
        .advice(facts.hub, facts.id)
        .map(|it| Phrase::from("fix the error, then ") + it);
    let if_any = |count: usize| (count > 0).then_some(count as u64);
    RewindPlan {
        as_of,
        more: if_any(more),
        more_messages: if_any(message_count - messages.len()),
        activities,
        sub_orchestrations: children,
        messages,
        kept: (plan.kept + descendants.kept + results.count()) as u64,
        steps: calls.iter().map(|(name, _)| (*name).to_owned()).collect(),
        calls: calls
            .iter()
            .filter(|(_, calls)| *calls > 1)
            .map(|(name, calls)| ((*name).to_owned(), *calls))
            .collect(),
        unchecked: if_any(descendants.unchecked),
        failed_ancestor: facts.situation.failed_ancestor.as_ref().map(text),
        late_events: Events::of(facts.preview, facts.options).delivered,
        execution_id: Some(execution.as_str().to_owned()),
        rejection: facts.preview.hazard.as_ref().map(ToString::to_string),
        warnings: warnings::of(facts),
        advice: advice.as_ref().map(Phrase::plain),
        advice_parts: advice.unwrap_or_default(),
        choices: facts.situation.choices(facts.id),
    }
}

fn text(id: &InstanceId) -> String {
    id.as_str().to_owned()
}

fn activity((instance, repeat): (Option<&InstanceId>, &Repeat)) -> RewoundActivity {
    RewoundActivity {
        task_id: repeat.task_id,
        name: repeat.name.to_string(),
        call: repeat.call.map(u32::from),
        outcome: Some(outcome(repeat.before)),
        condition: Some(condition(repeat.condition)),
        version: repeat.version.as_deref().map(str::to_owned),
        failure: repeat.failure.as_ref().map(|it| it.in_short()),
        instance_id: instance.map(text),
    }
}

fn message((instance, repeat): (Option<&InstanceId>, &Repeat)) -> RewoundMessage {
    RewoundMessage {
        kind: words::kind(repeat.kind),
        task_id: repeat.task_id,
        name: repeat.name.to_string(),
        target: repeat.target.clone(),
        call: repeat.call.map(u32::from),
        outcome: outcome(repeat.before),
        condition: condition(repeat.condition),
        failure: repeat.failure.as_ref().map(|it| it.in_short()),
        instance_id: instance.map(text),
    }
}

fn outcome(before: Before) -> RewoundOutcome {
    match before {
        Before::Failed => RewoundOutcome::Failed,
        Before::Succeeded => RewoundOutcome::Succeeded,
        Before::Unknown => RewoundOutcome::Unknown,
    }
}

fn condition(condition: Condition) -> RewindCondition {
    match condition {
        Condition::Always => RewindCondition::Always,
        Condition::IfReached => RewindCondition::IfReached,
        Condition::IfReachedLater => RewindCondition::IfCalledAgain,
        Condition::IfUnsuccessful => RewindCondition::IfUnsuccessful,
    }
}

/// Describes a child of `root` that runs again, or a deeper one that starts again.
fn child(descendant: &Descendant, root: &InstanceId) -> Option<RewoundChild> {
    let Descendant {
        parent,
        child,
        outcome,
        ..
    } = descendant;
    let is_direct = parent == root;
    let starts_again = match outcome {
        ChildOutcome::Rewound | ChildOutcome::Reopened if is_direct => None,
        ChildOutcome::StartsAgain(Restart::Purged) => Some("it was purged"),
        ChildOutcome::StartsAgain(Restart::Terminated) => Some("it was terminated"),
        ChildOutcome::StartsAgain(Restart::Canceled) => Some("it was canceled"),
        ChildOutcome::StartsAgain(Restart::Replaced) => {
            Some("another instance has its ID, and is replaced")
        }
        ChildOutcome::StartsAgain(Restart::CalledAgain) => {
            Some("the rewind goes back to before its call")
        }
        ChildOutcome::Blocked => {
            Some("an unfinished instance has its ID, so the call fails unless that one ends first")
        }
        ChildOutcome::Rewound
        | ChildOutcome::Reopened
        | ChildOutcome::Continues
        | ChildOutcome::GivesResult
        | ChildOutcome::GivesFailure => return None,
    };
    Some(RewoundChild {
        task_id: child.task_id,
        name: child.name.to_string(),
        instance_id: text(&child.instance),
        parent_id: (!is_direct).then(|| text(parent)),
        failure: child
            .failure
            .as_ref()
            .filter(|_| is_direct)
            .map(|it| it.in_short()),
        condition: Some(condition(child.condition)),
        starts_again: starts_again.map(str::to_owned),
    })
}
