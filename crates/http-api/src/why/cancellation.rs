//! Explains the cancellation of an instance, and how to get it past one that is stuck.

use longhaul_engine::Status;
use longhaul_engine::cancel::{CancellationView, EVENT, Phase};
use longhaul_http_types::{Concern, Phrase, Reason, ReasonKind, phrase};

use super::{Facts, reason, steps};
use crate::cancellation::shown;
use crate::render;

impl Facts<'_> {
    /// Puts the cancellation of an unfinished instance first, and removes the waits that it has ended.
    pub(super) fn add_cancellation(&self, reasons: &mut Vec<Reason>) {
        let Some(cancellation) = &self.inspection.cancellation else {
            return;
        };
        let phase = cancellation.phase;
        if matches!(phase, Phase::Stopping | Phase::Delivered | Phase::Ignored) {
            reasons.retain(|it| {
                !matches!(
                    it.kind,
                    ReasonKind::Timer | ReasonKind::ExternalEvent | ReasonKind::Failing
                )
            });
        }
        let (state, advice): (Phrase, _) = match phase {
            Phase::Requested | Phase::Finished => (Phrase::default(), None),
            Phase::Postponed => (" The cancellation takes effect at its next wait.".into(), None),
            Phase::Stopping => (
                " It cleans up once its calls have stopped running.".into(),
                reasons.iter().any(|it| it.kind == ReasonKind::AtWorker).then(|| {
                    self.advice_for_blocked_cleanup().unwrap_or_else(|| {
                        Phrase::from("a running activity stops early only if it sends heartbeats; ") + self.how_to_skip_cleanup()
                    })
                }),
            ),
            Phase::Delivered => (" Its code finds out in its next turn.".into(), None),
            Phase::CleaningUp => (" Its code has been told, and is still running.".into(), None),
            Phase::Ignored => (
                " Its code did not react, so it gets no further turns.".into(),
                Some(self.advice_for_ignored()),
            ),
            Phase::Deferred => (
                " Its code has caught a failure or continued as new, and may be compensating, so it keeps running.".into(),
                Some(self.advice_for_deferred()),
            ),
        };
        let text = self.request(cancellation, None) + state;
        let mut canceled = Reason {
            name: Some(self.inspection.record.name.to_string()),
            since: Some(render::time(cancellation.requested_at)),
            ..reason(ReasonKind::Canceled, text)
        };
        if matches!(phase, Phase::Ignored | Phase::Deferred) {
            canceled.severity = Concern::Attention;
        }
        reasons.insert(0, advice.into_iter().fold(canceled, Reason::with_advice));
    }

    /// Adds the cancellation of a finished instance to the reason that explains its end.
    pub(super) fn with_cancellation(&self, ending: Reason) -> Reason {
        let Some(cancellation) = &self.inspection.cancellation else {
            return ending;
        };
        let request = self.request(cancellation, self.terminated_because.as_deref());
        let text = ending.text_parts.clone() + " " + request;
        match self.inspection.record.status {
            Some(Status::Failed) => ending
                .with_text(text)
                .with_advice(self.advice_for_failed_cleanup(cancellation)),
            _ => ending.with_text(text),
        }
    }

    /// Says when, by whom and why the instance was canceled. A reason that is already `known` is left out.
    fn request(&self, cancellation: &CancellationView, known: Option<&str>) -> Phrase {
        let shown = shown(cancellation);
        let by = shown.by.map(|it| Phrase::from(" by ") + Phrase::name(it));
        let end = match shown.reason.filter(|it| Some(&**it) != known) {
            Some(because) => Phrase::from(": ") + steps::sentence(&because),
            None => ".".into(),
        };
        phrase!(
            "It was canceled {ago} ago",
            ago = self.ago(cancellation.requested_at)
        ) + by
            + end
    }

    fn advice_for_ignored(&self) -> Phrase {
        phrase!(
            "deploy code that listens for the event {event}, and run `longhaul instance retry {id} --hub {hub}`; or \
             `longhaul instance resume {id} --hub {hub}` withdraws the cancellation, and \
             `longhaul instance terminate {id} --hub {hub}` ends the instance without cleanup",
            id = Phrase::name(self.id),
            hub = Phrase::name(self.hub),
            event = EVENT
        )
    }

    fn advice_for_deferred(&self) -> Phrase {
        phrase!(
            "if it is compensating, let it finish; otherwise, `longhaul instance cancel {id} --force --hub {hub}` fails its calls, \
             and `longhaul instance resume {id} --hub {hub}` withdraws the cancellation",
            id = Phrase::name(self.id),
            hub = Phrase::name(self.hub),
        )
    }

    /// Returns the advice for an instance that is still running long after its cancellation.
    pub(super) fn advice_for_overdue(&self) -> Phrase {
        if let Some(advice) = self.advice_for_blocked_cleanup() {
            return advice;
        }
        Phrase::from(
            "check what it is waiting for, and that its code has not caught the error and carried on; ",
        ) + self.how_to_skip_cleanup()
    }

    fn how_to_skip_cleanup(&self) -> Phrase {
        phrase!(
            "`longhaul instance terminate {id} --hub {hub}` ends the instance without waiting, and skips the remaining cleanup",
            id = Phrase::name(self.id),
            hub = Phrase::name(self.hub),
        )
    }

    /// Replaces the usual advice, because a canceled instance can only be rewound from a step.
    fn advice_for_failed_cleanup(&self, cancellation: &CancellationView) -> Phrase {
        let (id, hub) = (Phrase::name(self.id), Phrase::name(self.hub));
        match &self.progress.given_up {
            Some(step)
                if step
                    .failures
                    .iter()
                    .all(|at| *at < cancellation.requested_at) =>
            {
                phrase!(
                    "{step} failed before the cancellation, so a rewind from it can resume the canceled work; check with \
                 `longhaul instance history {id} --hub {hub}` whether the cleanup is complete",
                    step = Phrase::name(&step.call.name),
                    id,
                    hub
                )
            }
            Some(step) => phrase!(
                "if {step} is part of its cleanup, fix the error, then `longhaul instance rewind {id} --from {step} --call failed --hub {hub}` \
                 runs it again; otherwise, rewind it from the first step that must run again",
                id,
                step = Phrase::name(&step.call.name),
                hub
            ),
            None => phrase!(
                "check with `longhaul instance history {id} --hub {hub}` whether its cleanup is complete; to run steps again, rewind \
                 it with --from",
                id,
                hub
            ),
        }
    }
}
