//! Explains work that is held because the deployed code cannot run it, and recommends holding after such a failure.

use longhaul_dispatch::MismatchHold;
use longhaul_engine::attention::{Flag, Reason as Flagged};
use longhaul_engine::code_mismatch::{CodeMismatch, MismatchKind};
use longhaul_engine::history::failure::{PAYLOAD_TOO_LARGE, innermost};
use longhaul_http_types::{self as http, Concern, Phrase, Reason, ReasonKind, phrase};
use longhaul_partition::Awaited;
use longhaul_types::{InstanceId, Status, WorkKind};
use longhaul_work_reports::attention;

use super::steps::error_sentence;
use super::work::WorkerPool;
use super::{Facts, reason};
use crate::render;

impl Facts<'_> {
    /// Explains held work items with this name. `subject` begins the sentence, up to the word "held".
    pub(super) fn held(&self, subject: &Phrase, name: &str, hold: &MismatchHold) -> Reason {
        let CodeMismatch {
            kind,
            error_type,
            message,
        } = &hold.error;
        let (mismatch, cause) = match kind {
            MismatchKind::Nondeterminism => (
                Some(http::MismatchKind::Nondeterminism),
                "the deployed code does not match its history",
            ),
            MismatchKind::FailedReplay => (
                Some(http::MismatchKind::FailedReplay),
                "the deployed code threw an exception while replaying its history",
            ),
            MismatchKind::NotRegistered => (
                Some(http::MismatchKind::NotRegistered),
                "the deployed code has not registered it",
            ),
            MismatchKind::Signal => (None, "the next signal cannot be applied"),
        };
        let error = match (&**error_type, &**message) {
            ("", text) | (text, "") => text.to_owned(),
            _ => format!("{error_type}: {message}"),
        };
        let text = phrase!(
            "{subject} held for {time}, because {cause}: {error}",
            subject,
            time = self.ago(hold.since),
            cause,
            error = error_sentence(error_type, &error),
        );
        Reason {
            severity: Concern::Attention,
            since: Some(render::time(hold.since)),
            error: Some(error),
            mismatch,
            ..reason(ReasonKind::Held, text).with_advice(self.advice_for_hold(&hold.error, name))
        }
    }

    /// Adds the held activities of an instance that has ended, which would otherwise still run. The ending stays the first reason.
    pub(super) fn with_held_activities(&self, ending: Reason) -> Vec<Reason> {
        let is_held = |it: &&Awaited| matches!(it, Awaited::Activity { standing: Some(status), .. } if status.mismatch.is_some());
        let held = Vec::from_iter(self.inspection.awaited.iter().filter(is_held).cloned());
        let severity = ending.severity;
        let held = WorkerPool::of(self).explain_all(&held).into_iter();
        let held = held.map(|it| Reason { severity, ..it });
        [ending].into_iter().chain(held).collect()
    }

    fn advice_for_hold(&self, error: &CodeMismatch, name: &str) -> Phrase {
        let (id, hub) = (Phrase::name(self.id), Phrase::name(self.hub));
        let repair = match error.kind {
            MismatchKind::Signal => return self.advice_for_signal(&error.error_type),
            MismatchKind::NotRegistered => phrase!(
                "roll back the deployment or start a worker that has registered {name}, and the work continues",
                name = Phrase::name(name)
            ),
            MismatchKind::Nondeterminism | MismatchKind::FailedReplay => {
                "roll back the deployment or start a worker with matching code, and the instance continues; if it recorded \
                 steps under the bad build, run that build until it finishes, or terminate and restart it"
                    .into()
            }
        };
        let give_up = match self.id.is_entity() {
            true => phrase!(
                "`longhaul entity retry {id} --no-hold --hub {hub}` lets its waiting operations fail",
                id,
                hub
            ),
            false
                if self
                    .inspection
                    .record
                    .status
                    .is_some_and(Status::is_terminal) =>
            {
                phrase!(
                    "`longhaul instance retry {id} --no-hold --hub {hub}` lets the held work fail",
                    id,
                    hub
                )
            }
            false => phrase!(
                "`longhaul instance retry {id} --no-hold --hub {hub}` lets the held work fail, and \
                 `longhaul instance terminate {id} --hub {hub}` ends the instance",
                id,
                hub
            ),
        };
        phrase!("{repair}; to give up, {give_up}", repair, give_up)
    }

    fn advice_for_signal(&self, error_type: &str) -> Phrase {
        let (id, hub) = (Phrase::name(self.id), Phrase::name(self.hub));
        let repair = match error_type {
            PAYLOAD_TOO_LARGE => phrase!(
                "raise the limit with `longhaul hub set {hub} --payload-limit SIZE`, and the entity continues",
                hub
            ),
            _ => phrase!(
                "fix the error, then run `longhaul entity retry {id} --hub {hub}`",
                id,
                hub
            ),
        };
        phrase!(
            "{repair}; until then, it rejects new signals from clients; to give up, \
             `longhaul entity retry {id} --no-hold --hub {hub}` drops the held signal",
            repair,
            id,
            hub
        )
    }

    /// Makes the reasons lead to the hold for which the list shows the instance.
    pub(super) fn apply_held_flag(&self, flag: &Flag, reasons: &mut Vec<Reason>) {
        if reasons.iter().any(|it| it.kind == ReasonKind::Held) {
            return;
        }
        let is_for_entity =
            |it: &Reason| matches!(it.kind, ReasonKind::EntityCall | ReasonKind::EntityLock);
        let is_for_held_entity = |it: &Reason| {
            let id = it.instance_id.as_deref().map(InstanceId::trusted);
            is_for_entity(it) && id.is_some_and(|id| id.entity_name() == Some(&*flag.name))
        };
        // The chain of causes follows the first wait.
        if let Some(position) = reasons.iter().position(is_for_held_entity) {
            reasons[..=position].rotate_right(1);
        } else if !reasons.iter().any(is_for_entity) {
            // The history was too long to be read, or the activity is not among those that are listed.
            let flagged = attention::reason(Flagged::Held);
            let text = phrase!(
                "Needs attention: {problem}.",
                problem = flagged.text(&flag.name)
            );
            let advice = "roll back the deployment or start a worker with matching code, and the instance continues";
            reasons.push(Reason {
                severity: Concern::Attention,
                name: Some(flag.name.to_string()),
                since: Some(render::time(flag.since)),
                ..reason(ReasonKind::Held, text).with_advice(advice)
            });
        }
    }

    /// Returns the end of the advice for a failed instance, if holding would have prevented the failure.
    pub(super) fn recommend_holding(&self) -> Option<Phrase> {
        let kind = match &self.origin {
            Some(origin) => origin.mismatch,
            None => {
                let (error_type, message) = innermost(self.failure.as_deref()?)?;
                let name = &self.inspection.record.name;
                CodeMismatch::kind_of_error(WorkKind::Orchestration, name, error_type, message)
            }
        };
        (kind.is_some() && !self.holds_mismatches).then(|| {
            phrase!(
                "; to hold such instances until a rollback instead of failing them, run \
                 `longhaul hub set {hub} --on-code-mismatch hold`",
                hub = Phrase::name(self.hub)
            )
        })
    }
}
