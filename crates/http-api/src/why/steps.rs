//! Explains what the history and the leader's flag show: a failure, steps that are tried again, an ignored event.

use longhaul_engine::attention::Reason as Flagged;
use longhaul_engine::cause::Cause;
use longhaul_engine::history::progress::{NextAttempt, Step};
use longhaul_http_types::{Concern, Reason, ReasonKind, WorkKind, command_for};
use longhaul_partition::Awaited;
use longhaul_work_reports::attention;

use super::work::CAME_BACK_ADVICE;
use super::{Facts, format, reason};
use crate::render;

impl Facts<'_> {
    /// Explains an instance that has failed.
    pub(super) fn failed(&self) -> Reason {
        let error = self.failure.as_deref().and_then(error_text);
        let mut text = match &error {
            Some(error) => format!("It has failed: {}", sentence(error)),
            None => "It has ended: failed.".to_owned(),
        };
        let step = self.progress.given_up.as_ref();
        if let Some(step) = step {
            let attempts = format::count(step.failures.len() as u64, "attempt", "attempts");
            text += &format!(
                " The last step that failed is {} {}, after {attempts}.",
                kind_of(step).to_lowercase(),
                step.call.name
            );
        }
        let rewind = command_for("instance rewind", self.id.as_str(), self.hub);
        Reason {
            severity: Concern::Attention,
            advice: Some(format!(
                "remove the cause, then `{rewind}` runs the failed steps again"
            )),
            name: step.map(|it| it.call.name.to_string()),
            error,
            ..reason(ReasonKind::Ended, text)
        }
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
        let error = step.error.as_deref().and_then(error_text);
        let mut text = format!("{} {} has failed", kind_of(step), step.call.name);
        // Calls with other inputs may have failed, too, so this is not called the only failure.
        text += &match (failures, &error) {
            (1, Some(error)) => format!(" with {}", sentence(error)),
            (1, None) => ".".to_owned(),
            (_, Some(error)) => format!(" {failures} times, last with {}", sentence(error)),
            (_, None) => format!(" {failures} times."),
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
        text += &match (next, until) {
            (NextAttempt::Scheduled(_), _) => {
                format!(" Attempt {} is scheduled.", failures.saturating_add(1))
            }
            // After one failure, the code may as well have handled it, and wait for something else.
            (_, Some(due)) if failures == 1 => format!(
                " A timer is due {}, probably for the next attempt.",
                self.when(due)
            ),
            (_, Some(due)) => format!(" The next attempt is {}.", self.when(due)),
            (_, None) => String::new(),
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
        let (name, at) = self.progress.ignored_event.as_ref()?;
        let text = format!(
            "The last external event, `{name}`, arrived {} ago and led to no step.",
            self.ago(*at)
        );
        Some(Reason {
            advice: Some(attention::reason(Flagged::IgnoredEvent).remedy(name)),
            name: Some(name.to_string()),
            since: Some(render::time(*at)),
            ..reason(ReasonKind::ExternalEvent, text)
        })
    }

    /// Raises the severity of the reason for which the list shows the instance, so that both agree.
    pub(super) fn apply_flag(&self, reasons: &mut Vec<Reason>) {
        let Some(flag) = &self.flag else {
            return;
        };
        let (kinds, advice): (&[ReasonKind], _) = match flag.reason {
            Flagged::Retrying => (
                &[ReasonKind::Failing],
                "remove the cause of the error, and the next attempt succeeds; or terminate the instance",
            ),
            Flagged::Hanging => (
                &[ReasonKind::AtWorker],
                "restart the worker, and it runs again; if it needs this long, raise attention.hanging_after",
            ),
            Flagged::Refused => (
                &[
                    ReasonKind::Retrying,
                    ReasonKind::AtWorker,
                    ReasonKind::Queued,
                ],
                CAME_BACK_ADVICE,
            ),
            Flagged::IgnoredEvent => (
                &[ReasonKind::ExternalEvent],
                "if the name is misspelt, raise the event again with the name that the code waits for",
            ),
            // The reasons for these need attention anyway.
            Flagged::Suspended | Flagged::Parked | Flagged::NoWorker => return,
        };
        let named = reasons
            .iter()
            .enumerate()
            .filter(|(_, it)| kinds.contains(&it.kind) && it.name.as_deref() == Some(&*flag.name));
        let place = named
            .min_by_key(|(_, it)| (std::cmp::Reverse(it.attempt), it.since))
            .map(|(place, _)| place);
        // The history was too long to be read, or the step is not among those that are listed.
        let place = place.unwrap_or_else(|| {
            let text = format!(
                "It needs attention: {}.",
                attention::reason(flag.reason).text(&flag.name)
            );
            reasons.push(Reason {
                name: Some(flag.name.to_string()),
                since: Some(render::time(flag.since)),
                ..reason(kinds[0], text)
            });
            reasons.len() - 1
        });
        if reasons[place].severity == Concern::Ok {
            reasons[place].severity = Concern::Attention;
            reasons[place].advice = Some(advice.to_owned());
        }
    }
}

fn kind_of(step: &Step) -> &'static str {
    match step.call.is_child {
        true => "Sub-orchestration",
        false => "Activity",
    }
}

fn error_text(failure: &[u8]) -> Option<String> {
    Some(Cause::of(failure)?.in_short()).filter(|text| !text.is_empty())
}

/// Ends a text with a full stop, unless it has an end.
fn sentence(text: &str) -> String {
    match text.ends_with(['.', '!', '?', '…']) {
        true => text.to_owned(),
        false => format!("{text}."),
    }
}
