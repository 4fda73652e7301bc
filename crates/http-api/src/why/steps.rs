//! Explains what the history and the leader's flag show: a failure, steps that are tried again, an ignored event.

use longhaul_engine::attention::Reason as Flagged;
use longhaul_engine::cause::Cause;
use longhaul_engine::history::progress::{NextAttempt, Step};
use longhaul_http_types::{
    ChainLink, Concern, FailedStep, HIDDEN, MESSAGE_HIDDEN, Phrase, Reason, ReasonKind, StepKind,
    WorkKind, is_non_determinism_error, phrase,
};
use longhaul_partition::Awaited;
use longhaul_types::excerpt;
use longhaul_work_reports::attention;

use super::work::CAME_BACK_ADVICE;
use super::{Facts, format, non_determinism, reason};
use crate::render;

impl Facts<'_> {
    /// Explains an instance that has failed.
    pub(super) fn failed(&self) -> Reason {
        let mismatch = self.non_determinism();
        let is_mismatch = mismatch.is_some();
        let cause = self.failure.as_deref().and_then(Cause::of);
        let error = mismatch.or_else(|| cause.as_ref().and_then(error_text));
        let error_type = cause.as_ref().map_or("", |it| &it.kind);
        let mut text = match &error {
            Some(error) if is_mismatch => {
                Phrase::from(
                    "Failed because the code does not match the history (nondeterminism): ",
                ) + error_sentence(error_type, error)
            }
            Some(error) => Phrase::from("Failed: ") + error_sentence(error_type, error),
            None => "Finished: failed.".into(),
        };
        let step = self.progress.given_up.as_ref().filter(|_| !is_mismatch);
        let origin = self.origin.as_ref().map(|it| &it.step);
        if let Some(origin) = origin {
            text += phrase!(
                " The failure originated in {step}.",
                step = self.describe(origin)
            );
        } else if let Some(step) = step {
            let attempts = format::count(step.failures.len() as u64, "attempt", "attempts");
            text += phrase!(
                " The last step that failed is {kind} {name}, after {attempts}.",
                kind = Phrase::value(kind_of(step).to_lowercase()),
                name = Phrase::name(&step.call.name),
                attempts
            );
        }
        let mut advice = self.repair(is_mismatch);
        advice += is_mismatch.then_some(non_determinism::PREVENTION);
        advice += self.recommend_holding();
        Reason {
            severity: Concern::Attention,
            name: origin
                .map(|it| it.name.clone())
                .or(step.map(|it| it.call.name.to_string())),
            error,
            non_deterministic: is_mismatch.then_some(true),
            ..reason(ReasonKind::Ended, text).with_advice(advice)
        }
    }

    /// Advises how to repair an instance that has failed.
    fn repair(&self, is_mismatch: bool) -> Phrase {
        let (remedy, effect) = match is_mismatch {
            true => (
                "deploy the previous code, or remove nondeterministic calls, such as reading the clock",
                "continues it",
            ),
            false => ("fix the error", "runs the failed steps again"),
        };
        if let Some(advice) = self.situation.advice(self.hub, self.id) {
            return phrase!("{remedy}, then {advice}", remedy, advice);
        }
        let top = self.situation.top.as_ref();
        let advice = phrase!(
            "{remedy}, then `longhaul instance rewind {id} --hub {hub}` {effect}",
            remedy,
            effect,
            id = Phrase::name(top.unwrap_or(self.id)),
            hub = Phrase::name(self.hub),
        );
        advice + top.map(|ancestor| {
            phrase!(
                "; {ancestor} failed because of this sub-orchestration, and rewinding it rewinds both",
                ancestor = Phrase::name(ancestor)
            )
        })
    }

    /// Returns the whole error, if the instance or a sub-orchestration has failed because its code does not fit its history.
    fn non_determinism(&self) -> Option<String> {
        let is_of_orchestrator = self
            .origin
            .as_ref()
            .is_none_or(|it| it.step.kind == StepKind::SubOrchestration);
        let error = Cause::of(self.failure.as_deref()?)?.text();
        let error = excerpt::beginning(&error, non_determinism::CHARS_MAX);
        (is_of_orchestrator && is_non_determinism_error(&error)).then(|| error.into_owned())
    }

    /// Names the step in which a failure began, with its instance if that is another one.
    fn describe(&self, step: &FailedStep) -> Phrase {
        let kind = match step.kind {
            StepKind::SubOrchestration => "sub-orchestration",
            StepKind::Entity => "entity operation",
            _ => "activity",
        };
        let mut text = phrase!("{kind} {name}", kind, name = Phrase::name(&step.name));
        text += step
            .number
            .map(|number| phrase!(" #{number}", number = Phrase::value(number.to_string())));
        if step.instance_id != self.id.as_str() {
            text += phrase!(" of {id}", id = Phrase::name(&step.instance_id));
        }
        text + phrase!(
            ", after {attempts}",
            attempts = format::count(step.attempts, "attempt", "attempts")
        )
    }

    /// Returns the instances that have failed with each other, if the failure began in a sub-orchestration.
    pub(super) fn chain_of_failures(&self) -> Option<Vec<ChainLink>> {
        let origin = self
            .origin
            .as_ref()
            .filter(|it| !it.descendants.is_empty())?;
        let root = (self.id.clone(), self.inspection.record.name.clone());
        let all = Vec::from_iter([&root].into_iter().chain(&origin.descendants));
        let links = all.iter().enumerate().map(|(level, (id, name))| {
            let cause = match all.get(level + 1) {
                Some((_, child)) => phrase!(
                    "with its sub-orchestration {child}",
                    child = Phrase::name(child)
                ),
                None if origin.step.instance_id == id.as_str() => {
                    phrase!("in {step}", step = Phrase::name(&origin.step.name))
                }
                None => "in its own code".into(),
            };
            let text = phrase!(
                "{name} has failed {cause}.",
                name = Phrase::name(name),
                cause
            );
            ChainLink {
                instance_id: id.as_str().to_owned(),
                kind: WorkKind::Orchestration,
                name: Some(name.to_string()),
                text: text.plain(),
                text_parts: text,
                advice: None,
                advice_parts: Phrase::default(),
                work: None,
                reason: None,
            }
        });
        Some(links.collect())
    }

    /// Explains the steps that have failed and are tried again. Of several with the same name, the one with the most failures stands
    /// for all.
    pub(super) fn retries(&self) -> Vec<Reason> {
        let mut reasons: Vec<Reason> = Vec::new();
        for (step, next) in &self.progress.retries {
            if !reasons
                .iter()
                .any(|it| it.name.as_deref() == Some(&*step.call.name))
            {
                reasons.push(self.retry(step, *next));
            }
        }
        reasons
    }

    fn retry(&self, step: &Step, next: NextAttempt) -> Reason {
        let failures = u32::try_from(step.failures.len()).unwrap_or(u32::MAX);
        let cause = step.error.as_deref().and_then(Cause::of);
        let error = cause.as_ref().and_then(error_text);
        let error_type = cause.as_ref().map_or("", |it| &it.kind);
        let (kind, name) = (kind_of(step), Phrase::name(&step.call.name));
        let mut text = phrase!("{kind} {name} has failed", kind, name);
        // Calls with other inputs may have failed, too, so this is not called the only failure.
        text += match (
            failures,
            error.as_deref().map(|it| error_sentence(error_type, it)),
        ) {
            (1, Some(error)) => phrase!(" with {error}", error),
            (1, None) => ".".into(),
            (_, Some(error)) => phrase!(" {failures} times, last with {error}", failures, error),
            (_, None) => phrase!(" {failures} times.", failures),
        };
        let until = self
            .inspection
            .awaited
            .iter()
            .find_map(|awaited| match awaited {
                Awaited::Timer { timer_id, fire_at }
                    if next == NextAttempt::AfterTimer(*timer_id) =>
                {
                    Some(*fire_at)
                }
                _ => None,
            });
        text += match (next, until.map(|due| self.when(due))) {
            (NextAttempt::Scheduled(_), _) => {
                let attempt = failures.saturating_add(1);
                phrase!(" Attempt {attempt} is scheduled.", attempt)
            }
            // After one failure, the code may as well have handled it, and wait for something else.
            (_, Some(due)) if failures == 1 => {
                phrase!(" A timer is due {due}, probably for the next attempt.", due)
            }
            (_, Some(due)) => phrase!(" The next attempt is {due}.", due),
            (_, None) => Phrase::default(),
        };
        Reason {
            work: Some(if step.call.is_child {
                WorkKind::Orchestration
            } else {
                WorkKind::Activity
            }),
            name: Some(step.call.name.to_string()),
            since: step.failures.first().copied().map(render::time),
            until: until.map(render::time),
            attempt: Some(failures.saturating_add(1)),
            error,
            ..reason(ReasonKind::Failing, text)
        }
    }

    /// Returns whether a timer is the pause before another attempt.
    pub(super) fn delays_retry(&self, timer_id: i32) -> bool {
        self.progress
            .retries
            .iter()
            .any(|(_, next)| *next == NextAttempt::AfterTimer(timer_id))
    }

    /// Explains the wait of an instance whose last external event led to no step.
    pub(super) fn ignored_event(&self) -> Option<Reason> {
        // The reason for the cancellation explains its event.
        let event = self.progress.ignored_event.as_ref();
        let (name, at) = event.filter(|(name, _)| !longhaul_engine::cancel::is_event(name))?;
        let text = phrase!(
            "The last external event, {name}, arrived {ago} ago and did not trigger a step.",
            name = Phrase::name(name),
            ago = self.ago(*at)
        );
        let advice = attention::reason(Flagged::IgnoredEvent).remedy(name);
        Some(Reason {
            name: Some(name.to_string()),
            since: Some(render::time(*at)),
            ..reason(ReasonKind::ExternalEvent, text).with_advice(advice)
        })
    }

    /// Raises the severity of the reason for which the list shows the instance, so that both agree.
    pub(super) fn apply_flag(&self, reasons: &mut Vec<Reason>) {
        let Some(flag) = &self.flag else {
            return;
        };
        let (kinds, advice): (&[ReasonKind], Phrase) = match flag.reason {
            Flagged::Retrying => (
                &[ReasonKind::Failing],
                "fix the error so that the next attempt succeeds, or terminate the instance".into(),
            ),
            Flagged::Hanging => (
                &[ReasonKind::AtWorker],
                "restart the worker, or use `longhaul instance retry --force` for an activity, to run it again; if it normally takes this long, \
                 send heartbeats or raise attention.hanging_after".into(),
            ),
            Flagged::Refused => (
                &[
                    ReasonKind::Retrying,
                    ReasonKind::AtWorker,
                    ReasonKind::Queued,
                ],
                CAME_BACK_ADVICE.into(),
            ),
            Flagged::IgnoredEvent => (
                &[ReasonKind::ExternalEvent],
                phrase!(
                    "if the name is misspelled, raise the event again with the name that the code waits for; if a bad deployment \
                     ignored it, roll back and run `longhaul instance retry {id} --replay --hub {hub}`",
                    id = Phrase::name(self.id),
                    hub = Phrase::name(self.hub),
                ),
            ),
            Flagged::Deadlocked => (
                &[ReasonKind::Limited],
                "remove the instance limit from its task queue so that it can start".into(),
            ),
            Flagged::CancelOverdue => (&[ReasonKind::Canceled], self.advice_for_overdue()),
            Flagged::Held => return self.apply_held_flag(flag, reasons),
            // The reasons for these need attention anyway.
            Flagged::Suspended | Flagged::Parked | Flagged::NoWorker | Flagged::CancelIgnored | Flagged::CancelDeferred => return,
        };
        let named = reasons
            .iter()
            .enumerate()
            .filter(|(_, it)| kinds.contains(&it.kind) && it.name.as_deref() == Some(&*flag.name));
        let index = named
            .min_by_key(|(_, it)| (std::cmp::Reverse(it.attempt), it.since))
            .map(|(index, _)| index);
        // The history was too long to be read, or the step is not among those that are listed.
        let index = index.unwrap_or_else(|| {
            let problem = attention::reason(flag.reason).text(&flag.name);
            let text = phrase!("Needs attention: {problem}.", problem);
            reasons.push(Reason {
                name: Some(flag.name.to_string()),
                since: Some(render::time(flag.since)),
                ..reason(kinds[0], text)
            });
            reasons.len() - 1
        });
        if reasons[index].severity == Concern::Ok {
            reasons[index] = Reason {
                severity: Concern::Attention,
                ..reasons[index].clone().with_advice(advice)
            };
        }
    }
}

fn kind_of(step: &Step) -> &'static str {
    match step.call.is_child {
        true => "Sub-orchestration",
        false => "Activity",
    }
}

fn error_text(cause: &Cause) -> Option<String> {
    Some(cause.in_short()).filter(|text| !text.is_empty())
}

/// Quotes a text at the end of a sentence, with a full stop unless it has an end.
pub(super) fn sentence(words: &str) -> Phrase {
    ending_quote(words, HIDDEN.into())
}

/// Like [`sentence`], for an error. Its type, which may be empty, remains for callers who cannot read the message.
pub(super) fn error_sentence(error_type: &str, error: &str) -> Phrase {
    let error_type = match error_type {
        "" => "an error".into(),
        name => Phrase::name(excerpt::of(name)),
    };
    ending_quote(error, error_type + " " + MESSAGE_HIDDEN)
}

fn ending_quote(words: &str, redacted: Phrase) -> Phrase {
    let has_end = words.ends_with(['.', '!', '?', '…']);
    Phrase::quote_or(words, redacted + has_end.then_some(".")) + (!has_end).then_some(".")
}
