//! Removes what applications and their users have written from responses: payloads, error messages, filters and reasons. IDs, names,
//! tags and the types of errors remain.

use crate::{
    Batch, Cause, ChainLink, FailedStep, OrchestrationRow, Overview, PartKind, Phrase, Reason,
    Schedule, ScheduleProblem, Why,
};

/// Stands for a text that was removed.
pub const HIDDEN: &str = "(hidden)";
/// Follows the type of an error whose message was removed.
pub const MESSAGE_HIDDEN: &str = "(message hidden)";

/// A response that can be shown without access to payloads.
pub trait Redact {
    /// Removes the payloads, error messages, filters and reasons.
    fn redact(&mut self);
}

impl<T: Redact> Redact for Vec<T> {
    fn redact(&mut self) {
        self.iter_mut().for_each(T::redact);
    }
}

impl<T: Redact> Redact for Option<T> {
    fn redact(&mut self) {
        self.iter_mut().for_each(T::redact);
    }
}

/// Redacts a text that is given both plain and in parts.
fn text(plain: &mut String, parts: &mut Phrase) {
    *parts = parts.without_quotes();
    *plain = parts.plain();
}

fn optional_text(plain: &mut Option<String>, parts: &mut Phrase) {
    plain.iter_mut().for_each(|plain| text(plain, parts));
}

/// Returns what remains of an error.
fn type_or_hidden(error_type: Option<&str>) -> String {
    error_type.unwrap_or(HIDDEN).to_owned()
}

impl Why {
    /// Returns whether an error message or a reason was removed from it.
    #[must_use]
    pub fn has_hidden_text(&self) -> bool {
        let reasons = self.reasons.iter().map(|it| &it.text_parts);
        let links = self.chain.iter().flatten().map(|it| &it.text_parts);
        let parts = reasons.chain(links).flat_map(Phrase::parts);
        let mut ours = parts.filter(|it| it.kind == PartKind::Text);
        ours.any(|it| it.text.contains(HIDDEN) || it.text.contains(MESSAGE_HIDDEN))
    }
}

impl Cause {
    /// Returns whether `cause` lacks the error's message.
    #[must_use]
    pub fn lacks_message(&self) -> bool {
        self.cause == self.error_type.as_deref().unwrap_or(HIDDEN)
    }
}

impl Redact for Why {
    fn redact(&mut self) {
        text(&mut self.summary, &mut self.summary_parts);
        self.reasons.redact();
        self.chain.redact();
        self.failed_step.redact();
        self.other_failed_steps.redact();
    }
}

impl Redact for Reason {
    fn redact(&mut self) {
        text(&mut self.text, &mut self.text_parts);
        optional_text(&mut self.advice, &mut self.advice_parts);
        self.error = None;
        self.heartbeat.iter_mut().for_each(|it| it.progress = None);
    }
}

impl Redact for ChainLink {
    fn redact(&mut self) {
        text(&mut self.text, &mut self.text_parts);
        optional_text(&mut self.advice, &mut self.advice_parts);
        self.reason.redact();
    }
}

impl Redact for FailedStep {
    fn redact(&mut self) {
        (self.input, self.failure) = (None, None);
    }
}

impl Redact for Cause {
    fn redact(&mut self) {
        self.cause = type_or_hidden(self.error_type.as_deref());
        // It has a hash of the message, from which a short one could be guessed.
        self.q.clear();
        self.other_failed_steps.redact();
    }
}

impl Redact for Schedule {
    fn redact(&mut self) {
        self.orchestration_input = None;
        self.problems.redact();
        self.runs.redact();
    }
}

impl Redact for ScheduleProblem {
    fn redact(&mut self) {
        text(&mut self.what, &mut self.what_parts);
        text(&mut self.advice, &mut self.advice_parts);
    }
}

impl Redact for OrchestrationRow {
    fn redact(&mut self) {
        (self.custom_status, self.failure) = (None, None);
        if let Some(cause) = &mut self.cause {
            *cause = type_or_hidden(self.error_type.as_deref());
        }
        if let Some(cancellation) = &mut self.cancellation {
            cancellation.reason = None;
        }
        if let Some(error) = &mut self.last_error {
            error.cause = type_or_hidden(error.error_type.as_deref());
        }
    }
}

impl Redact for Overview {
    fn redact(&mut self) {
        self.failing
            .iter_mut()
            .for_each(|it| it.last_message = None);
        self.causes.redact();
    }
}

impl Redact for Batch {
    fn redact(&mut self) {
        (self.reason, self.terms, self.error) = (None, None, None);
    }
}
