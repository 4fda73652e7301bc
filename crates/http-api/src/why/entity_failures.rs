//! Explains the failed operations and dropped signals of an entity, and warns of a state that is near its limit.
//!
//! All of these reasons have the kind `failing`.

use longhaul_engine::entity::{DROPPED_WINDOW, FailureCount};
use longhaul_engine::history::failure::{PAYLOAD_TOO_LARGE, innermost};
use longhaul_http_types::{Concern, Phrase, Reason, ReasonKind, StateSize, WorkKind, phrase};
use longhaul_types::excerpt;

use super::steps::error_sentence;
use super::{Facts, format, reason};
use crate::render;

/// Maximum length of an error in a reason. `entity get` has the whole.
const ERROR_MAX: usize = 300;

impl Facts<'_> {
    /// Returns the reasons about the failures and the size of the entity.
    pub(super) fn entity_failures(&self) -> Vec<Reason> {
        let Some(limit) = self.state_limit else {
            return Vec::new();
        };
        let record = &self.inspection.record;
        let size = StateSize::new(record.state_bytes, limit);
        let reasons = [
            record
                .failures
                .dropped
                .as_deref()
                .map(|it| self.dropped(it)),
            record
                .failures
                .failed
                .as_deref()
                .map(|it| self.failed_operations(it)),
            size.near_limit.then(|| self.near_limit(size)),
        ];
        let reasons = reasons.into_iter().flatten().map(|reason| Reason {
            work: Some(WorkKind::Entity),
            ..reason
        });
        reasons.collect()
    }

    fn dropped(&self, dropped: &FailureCount) -> Reason {
        let count = format::count(dropped.count, "signal was", "signals were");
        let remedy = match is_too_large(dropped) {
            true => self.size_remedy(),
            false => "fix the error".into(),
        };
        let is_recent = self.inspection.at.since(dropped.at) < DROPPED_WINDOW;
        let reason = self.last_failure(phrase!("{count} dropped without effect", count), dropped);
        Reason {
            severity: if is_recent {
                Concern::Attention
            } else {
                Concern::Ok
            },
            ..reason.with_advice(remedy + "; then send the signals again")
        }
    }

    fn failed_operations(&self, failed: &FailureCount) -> Reason {
        let count = format::count(failed.count, "operation has", "operations have");
        let reason = self.last_failure(count + " failed", failed);
        match is_too_large(failed) {
            true => reason.with_advice(self.size_remedy()),
            false => reason,
        }
    }

    fn last_failure(&self, what: Phrase, failures: &FailureCount) -> Reason {
        let (error_type, message) = innermost(&failures.details).unwrap_or_default();
        let error = match (error_type, message) {
            ("", "") => "no error was reported".to_owned(),
            ("", text) | (text, "") => text.to_owned(),
            (kind, message) => format!("{kind}: {message}"),
        };
        let error = excerpt::beginning(&error, ERROR_MAX);
        let text = phrase!(
            "{what}. The last was {operation}, {ago} ago: {said}",
            what,
            operation = Phrase::name(&failures.operation),
            ago = self.ago(failures.at),
            said = error_sentence(error_type, &error),
        );
        Reason {
            since: Some(render::time(failures.at)),
            ..reason(ReasonKind::Failing, text)
        }
    }

    fn near_limit(&self, size: StateSize) -> Reason {
        let text = phrase!(
            "Its state uses {percent}% of the limit of {limit} bytes. A call that exceeds the limit fails, and a signal is held.",
            percent = size.percent(),
            limit = size.limit,
        );
        Reason {
            severity: Concern::Attention,
            ..reason(ReasonKind::Failing, text).with_advice(self.size_remedy())
        }
    }

    fn size_remedy(&self) -> Phrase {
        phrase!(
            "keep large data elsewhere, or raise the limit with `longhaul hub set {hub} --payload-limit SIZE`",
            hub = Phrase::name(self.hub),
        )
    }
}

/// Returns whether the last failure is the server's rejection of a payload.
fn is_too_large(failures: &FailureCount) -> bool {
    innermost(&failures.details).is_some_and(|(error_type, _)| error_type == PAYLOAD_TOO_LARGE)
}
