//! Advises how to repair a failed instance. The server cannot know what a step did, so it offers choices if the code may have
//! compensated for the failure.

use bytes::Bytes;
use longhaul_engine::rewind::{
    Advice, FromStep, ParentCallState, Repeat, Step, Undoable, WorkKind,
};
use longhaul_engine::{InstanceKey, Status};
use longhaul_http_types::{Phrase, RewindChoice, phrase};
use longhaul_routing::{Parent, ReadError, Router};
use longhaul_types::InstanceId;

use super::words;

/// Maximum number of instances whose choices are spelled out.
const DECISIONS_MAX: usize = 3;
/// Maximum number of parents that are followed although they have caught the failure.
const CATCHING_PARENTS_MAX: usize = 20;

/// The facts about an instance's tree that decide which rewinds repair it.
#[derive(Debug, Default)]
pub(crate) struct Situation {
    /// The topmost ancestor whose plain rewind reaches the instance.
    pub(crate) failed_ancestor: Option<InstanceId>,
    /// The topmost ancestor that has failed with the instance, even after catching its failure.
    pub(crate) top: Option<InstanceId>,
    /// The parent of `top`, or else of the instance, if it will retry the call or has gone on without it.
    pub(crate) parent: Option<Parent>,
    /// The instances for which a plain rewind is not enough or not safe, in the order in which to rewind them.
    pub(crate) decisions: Vec<Decision>,
    /// Number of further ones.
    pub(crate) more: usize,
    /// Whether sub-orchestrations were terminated, which only continue with `--reopen`.
    pub(crate) reopen: bool,
}

/// An instance whose code went on after a step had failed.
#[derive(Debug)]
pub(crate) struct Decision {
    pub(crate) instance: InstanceId,
    pub(crate) failed: Step,
    /// The steps that started after the failure.
    pub(crate) later: Vec<Repeat>,
    pub(crate) plain: Plain,
    /// The actions that the later ones could have undone.
    pub(crate) undoable: Undoable,
}

/// The effect of a plain rewind on an instance whose code went on after a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Plain {
    /// None: the instance fails again with the error of the step.
    Useless,
    /// It runs no step, but the instance's error may be unrelated to the step.
    ForFixedCode,
    /// It runs the failed step, and keeps the later ones.
    KeepsLaterSteps,
    /// It runs the failed step. The later ones were started in the turn that failed, and stay in effect.
    KeepsLastTurn,
}

/// A rewind, and when to choose it.
pub(super) struct Choice {
    /// `None` if only the failed steps run again.
    from: Option<FromStep>,
    text: Phrase,
}

impl Situation {
    /// Reads the situation of an instance. It is empty unless the instance has failed.
    pub(crate) async fn read(router: &Router, key: &InstanceKey) -> Result<Self, ReadError> {
        let in_hub = |id: &InstanceId| InstanceKey::new(key.hub, id.clone());
        let view = router.client(key).view(key).await?;
        if view.is_none_or(|it| it.status != Status::Failed) {
            return Ok(Self::default());
        }
        let failed_ancestor = router.topmost_failed_ancestor(key).await?;
        let mut top = failed_ancestor.as_ref().map_or_else(|| key.clone(), in_hub);
        let mut parent = router.parent_of(&top).await?;
        for _ in 0..CATCHING_PARENTS_MAX {
            let Some(failed) = parent.take_if(|it| {
                it.status == Status::Failed && it.call.state == ParentCallState::Handled
            }) else {
                break;
            };
            top = in_hub(&failed.instance);
            top = router
                .topmost_failed_ancestor(&top)
                .await?
                .as_ref()
                .map_or(top, in_hub);
            parent = router.parent_of(&top).await?;
        }
        let advised = router.advise_rewind(&top).await?;
        let reopen = advised.iter().any(|it| it.reopen);
        let mut decisions = Vec::from_iter(
            advised
                .into_iter()
                .filter_map(|it| Decision::of(it.instance, it.advice)),
        );
        for decision in &mut decisions {
            if let Some((_, subject)) = router.rewind_subject(&in_hub(&decision.instance)).await? {
                decision.find_undoable(&subject.events);
            }
        }
        decisions.retain(Decision::is_needed);
        let more = decisions.len().saturating_sub(DECISIONS_MAX);
        if more > 0 {
            // The last one may be `top`, whose rewind is needed in any case.
            decisions.drain(DECISIONS_MAX - 1..decisions.len() - 1);
        }
        let has_gone_on = |it: &Parent| {
            matches!(
                it.call.state,
                ParentCallState::Awaited
                    | ParentCallState::Retrying
                    | ParentCallState::Handled
                    | ParentCallState::Recovered
            )
        };
        Ok(Self {
            failed_ancestor,
            top: (top != *key).then_some(top.id),
            parent: parent.filter(has_gone_on),
            decisions,
            more,
            reopen,
        })
    }

    /// Returns the advice for the instance `id`, which follows "fix the error, then"; `None` if a plain rewind of it, or of `top`, is enough.
    pub(crate) fn advice(&self, hub: &str, id: &InstanceId) -> Option<Phrase> {
        if let Some(parent) = &self.parent {
            return Some(leave_to(hub, parent));
        }
        let top = self.top.as_ref().unwrap_or(id);
        let plain = words::command(hub, top, None, self.reopen);
        let Some(last) = self.decisions.last() else {
            return self.reopen.then(|| {
                phrase!(
                    "{plain} continues the terminated sub-orchestrations where they stopped",
                    plain
                )
            });
        };
        let mut text = Phrase::from("choose where to rewind from");
        let whose = |decision: &Decision| {
            (decision.instance != *id)
                .then(|| phrase!(" of {id}", id = Phrase::name(&decision.instance)))
        };
        for decision in self.overriding() {
            text += phrase!(
                ". The code{whose} {what}",
                whose = whose(decision),
                what = decision.describe()
            );
            text += decision.offer_redo(hub, top);
            text += phrase!(
                ". That starts its sub-orchestrations over, so skip the rewinds below for them and for {id}",
                id = Phrase::name(&decision.instance)
            );
        }
        for (position, decision) in self.decisions.iter().enumerate() {
            if self.more > 0 && position + 1 == self.decisions.len() {
                text += phrase!(
                    ". Do the same for at least {more}, which `longhaul instance why` names once these are rewound",
                    more = sub_orchestrations(self.more)
                );
            }
            let (name, what) = (Phrase::name(&decision.instance), decision.describe());
            let is_overriding = self.overriding().any(|it| it.instance == decision.instance);
            text += match (position, self.overriding().next()) {
                (0, None) => phrase!(". The code{whose} {what}", whose = whose(decision), what),
                (0, Some(_)) => phrase!(
                    ". Otherwise, first rewind {name}, whose code {what}",
                    name,
                    what
                ),
                _ if is_overriding => phrase!(". Then rewind {name}", name),
                _ => phrase!(". Then rewind {name}, whose code {what}", name, what),
            };
            for choice in decision.choices() {
                text += decision.offer(hub, &choice, self.reopen);
            }
            text += (!is_overriding).then(|| decision.offer_redo(hub, top));
        }
        if last.instance != *top {
            text += phrase!(". Finally, run {plain}", plain);
        }
        Some(text)
    }

    /// Returns the decisions that have to be made before any rewind, topmost first. If such an instance repeats its earlier steps, it
    /// starts its sub-orchestrations over, so rewinding those first would do their work twice.
    fn overriding(&self) -> impl Iterator<Item = &Decision> {
        self.decisions
            .iter()
            .skip(1)
            .rev()
            .filter(|it| it.may_have_given_up_on_child())
    }

    /// Returns the choices that [`Self::advice`] offers, in its order.
    pub(super) fn choices(&self, id: &InstanceId) -> Vec<RewindChoice> {
        if self.parent.is_some() {
            return Vec::new();
        }
        if self.reopen && self.decisions.is_empty() {
            let text =
                Phrase::from("Continue the terminated sub-orchestrations where they stopped");
            return vec![self.publish(
                self.top.as_ref().unwrap_or(id),
                Choice { from: None, text },
                None,
            )];
        }
        let mut all = Vec::from_iter(self.overriding().filter_map(|it| Some((it, it.redo()?))));
        for decision in &self.decisions {
            let is_overriding = self.overriding().any(|it| it.instance == decision.instance);
            let choices = decision
                .choices()
                .into_iter()
                .chain(decision.redo().filter(|_| !is_overriding));
            all.extend(choices.map(|it| (decision, it)));
        }
        let all = all.into_iter();
        all.map(|(it, choice)| self.publish(&it.instance, choice, Some(&it.failed)))
            .collect()
    }

    fn publish(
        &self,
        instance: &InstanceId,
        Choice { from, text }: Choice,
        failed: Option<&Step>,
    ) -> RewindChoice {
        RewindChoice {
            instance_id: instance.as_str().to_owned(),
            call: from.as_ref().and_then(|it| Some(it.call?.get())),
            failed_call: failed
                .is_some_and(|it| from == Some(it.as_start()))
                .then_some(true),
            only_failed: (failed.is_some() && from.is_none()).then_some(true),
            from: from.map(|it| it.name),
            reopen: self.reopen.then_some(true),
            text: text.plain(),
            text_parts: text,
        }
    }
}

fn sub_orchestrations(count: usize) -> Phrase {
    phrase!(
        "{count} more sub-orchestration{s}",
        count,
        s = (count > 1).then_some("s")
    )
}

/// Advises on a sub-orchestration whose parent has not failed with it.
fn leave_to(hub: &str, parent: &Parent) -> Phrase {
    let (id, hub_name) = (Phrase::name(&parent.instance), Phrase::name(hub));
    match parent.call.state {
        ParentCallState::Retrying => phrase!(
            "let {id} retry the sub-orchestration, because a rewind would run it twice. To retry now, run `longhaul instance retry {id} \
             --force --hub {hub}`",
            id,
            hub = hub_name
        ),
        ParentCallState::Recovered => phrase!(
            "repair {id} instead, because it handled this failure and failed later in another step. To see how, run `longhaul \
             instance why {id} --hub {hub}`",
            id,
            hub = hub_name
        ),
        ParentCallState::Handled if parent.status.is_terminal() => {
            let command = words::command(
                hub,
                &parent.instance,
                Some(&parent.call.step.as_start()),
                true,
            );
            phrase!(
                "check whether {id} needs repair, because it handled this failure and has finished. To run this call and all later steps \
                 again, use {command}, and preview that with --dry-run first",
                id,
                command
            )
        }
        _ => phrase!(
            "check on {id} with `longhaul instance why {id} --hub {hub}`. It is still running and handles this failure itself, so a \
             rewind could repeat work",
            id,
            hub = hub_name
        ),
    }
}

impl Decision {
    pub(crate) fn of(instance: InstanceId, advice: Advice) -> Option<Self> {
        let (failed, later, plain) = match advice {
            Advice::Rewind | Advice::FixCode => return None,
            Advice::FromCall {
                failed,
                later,
                is_cause: true,
            } => (failed, later, Plain::Useless),
            Advice::FromCall {
                failed,
                later,
                is_cause: false,
            } => (failed, later, Plain::ForFixedCode),
            Advice::RewindUnlessUndone { failed, later } => (failed, later, Plain::KeepsLastTurn),
            Advice::RewindOrFromCall { failed, later } => (failed, later, Plain::KeepsLaterSteps),
        };
        Some(Self {
            instance,
            failed,
            later,
            plain,
            undoable: Undoable::default(),
        })
    }

    pub(super) fn find_undoable(&mut self, events: &[Bytes]) {
        if let Some(first) = self.later.first() {
            self.undoable = Undoable::before(events, first.index);
        }
    }

    /// Returns whether it handled the failure of a sub-orchestration in a way that may have undone earlier steps.
    pub(super) fn may_have_given_up_on_child(&self) -> bool {
        self.failed.kind == WorkKind::Child && !self.undoable.is_empty()
    }

    /// Returns false if a plain rewind is safe after all.
    pub(super) fn is_needed(&self) -> bool {
        self.plain != Plain::KeepsLastTurn || !self.undoable.is_empty()
    }

    pub(super) fn later_names(&self) -> Phrase {
        words::names(self.later.iter().map(|it| &*it.name))
    }

    /// Says what the code did.
    fn describe(&self) -> Phrase {
        let (failed, later) = (words::step(&self.failed), self.later_names());
        match self.plain {
            Plain::KeepsLaterSteps | Plain::KeepsLastTurn => {
                phrase!("ran {later} after {failed} failed", later, failed)
            }
            _ if self.later.is_empty() => phrase!("caught the failure of {failed}", failed),
            _ => phrase!(
                "caught the failure of {failed} and then ran {later}",
                failed,
                later
            ),
        }
    }

    /// Returns the choices that keep the earlier steps.
    fn choices(&self) -> Vec<Choice> {
        let later = self.later_names();
        let mut choices = Vec::new();
        let mut offer = |from, text| choices.push(Choice { from, text });
        if self.plain == Plain::KeepsLaterSteps {
            offer(
                None,
                phrase!(
                    "If {later} had nothing to do with the failure, rerun only what failed",
                    later
                ),
            );
        }
        let text = match (self.undoable.is_empty(), self.plain) {
            (false, _) => phrase!(
                "If {later} did not undo any earlier step, continue from the failed call",
                later
            ),
            (true, Plain::Useless) => "Continue from the failed call".into(),
            (true, _) => {
                "If the code was reacting to that failure, continue from the failed call".into()
            }
        };
        // Unless the error comes straight from the step, the later steps may be regular ones, as in a loop that continues on errors.
        let may_repeat = !self.later.is_empty()
            && self.plain != Plain::KeepsLastTurn
            && (self.plain != Plain::Useless
                || self.later.iter().any(|it| it.name == self.failed.name));
        let text = text
            + may_repeat.then(|| {
                phrase!(
                    " (this repeats {later} if the code reaches it again)",
                    later
                )
            });
        offer(
            (self.plain != Plain::KeepsLastTurn).then(|| self.failed.as_start()),
            text,
        );
        if self.plain == Plain::ForFixedCode {
            offer(
                None,
                "If the error was a bug in the orchestration code, keep all steps and continue"
                    .into(),
            );
        }
        choices
    }

    /// Returns the choice that repeats the earlier steps.
    fn redo(&self) -> Option<Choice> {
        let first = self.undoable.first.clone()?;
        let text = phrase!(
            "If {later} undid earlier steps, go back to the first one that was undone, or repeat everything from {first}",
            later = self.later_names(),
            first = Phrase::name(&first.name)
        );
        Some(Choice {
            from: Some(first),
            text,
        })
    }

    fn offer(&self, hub: &str, choice: &Choice, reopen: bool) -> Phrase {
        let command = match &choice.from {
            Some(from) => words::command(hub, &self.instance, Some(from), reopen),
            None => words::command_for_failed(hub, &self.instance, reopen),
        };
        phrase!(". {text} with {command}", text = choice.text, command)
    }

    /// Spells out the ways to repeat the earlier steps. Only the `top` instance can be restarted without losing its parent.
    fn offer_redo(&self, hub: &str, top: &InstanceId) -> Phrase {
        let restart = self.undoable.needs_restart.then(|| {
            phrase!(
                ". If {later} undid one of the first signals or entity calls, no rewind can repeat that, so start over with \
                 `longhaul instance restart {top} --hub {hub}`",
                later = self.later_names(),
                top = Phrase::name(top),
                hub = Phrase::name(hub)
            )
        });
        self.redo()
            .map(|it| self.offer(hub, &it, false))
            .unwrap_or_default()
            + restart
    }
}
