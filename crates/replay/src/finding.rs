//! The things that a check can find out about an instance, with their words and remedies.

use serde::Serialize;

use crate::changed_fields::ChangedInput;
use crate::detail::Detail;

/// The weight of a finding, the heaviest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Severity {
    Error,
    /// The instance could not be checked, so the check cannot pass.
    Unchecked,
    Warning,
    Note,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    Fails,
    Crashes,
    Hangs,
    /// The code differs from the history, and the SDK does not notice it.
    GoesWrong,
    /// The code differs from the history, and the SDK was not asked what it would do.
    Differs,
    Ends,
    Repeats,
    /// The worker gives the turn back with a reason, as the SDK for Rust does.
    Stuck,
    NotTaken,
    /// Calls of one name have exchanged their inputs, which no SDK notices.
    Moved,
    Unreadable,
    Blobs,
    TooLarge,
    /// Only the bare form fails.
    Incomparable,
    /// Other instances of the orchestration have crashed or blocked the worker too often.
    GivenUp,
    GoesOn,
    IgnoresEvent,
    /// The code throws on the path of a completed instance, although its steps match up to there.
    Throws,
    /// Like [`Kind::Moved`], but the calls had equal results.
    Reordered,
    /// All open instances of the orchestration are pending, so nothing shows that the build has it.
    NotBegun,
    OtherInput,
    /// The new input has all values of the old one, and additional fields.
    AddedFields,
    OtherTime,
}

/// The first point at which the code leaves the history.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Difference {
    /// The position among the steps of the history, from 1. Ids begin differently in each SDK.
    pub(crate) step: usize,
    pub(crate) recorded: String,
    /// The step of the code; `None` if it has none there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) asked: Option<String>,
}

/// The part of a finding by which instances are grouped.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Cause {
    pub(crate) kind: Kind,
    #[serde(flatten)]
    pub(crate) difference: Option<Box<Difference>>,
    /// The step, event or type of error that it is about.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) subject: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Finding {
    #[serde(flatten)]
    pub(crate) cause: Cause,
    /// Errors, program output and changed inputs. These vary by instance, so they do not affect grouping.
    #[serde(skip)]
    pub(crate) details: Vec<Detail>,
    /// The changed fields. A search at the end of the check decides which of them are named by default.
    #[serde(skip)]
    pub(crate) changed_input: Option<Box<ChangedInput>>,
}

impl Finding {
    pub(crate) fn new(kind: Kind) -> Self {
        Self::about(kind, "")
    }

    pub(crate) fn about(kind: Kind, subject: impl ToString) -> Self {
        let cause = Cause {
            kind,
            difference: None,
            subject: subject.to_string(),
        };
        Self {
            cause,
            details: Vec::new(),
            changed_input: None,
        }
    }

    pub(crate) fn with(mut self, details: impl IntoIterator<Item = Detail>) -> Self {
        self.details.extend(details);
        self
    }

    pub(crate) fn at(mut self, difference: Difference) -> Self {
        self.cause.difference = Some(Box::new(difference));
        self
    }
}

impl Severity {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Unchecked => "unchecked",
            Self::Warning => "warning",
            Self::Note => "note",
        }
    }
}

impl Kind {
    pub(crate) fn severity(self) -> Severity {
        match self {
            Self::Fails
            | Self::Crashes
            | Self::Hangs
            | Self::GoesWrong
            | Self::Differs
            | Self::Ends
            | Self::Repeats
            | Self::Stuck
            | Self::NotTaken
            | Self::Moved => Severity::Error,
            Self::Unreadable
            | Self::Blobs
            | Self::TooLarge
            | Self::Incomparable
            | Self::GivenUp => Severity::Unchecked,
            Self::GoesOn | Self::IgnoresEvent | Self::Throws | Self::Reordered | Self::NotBegun => {
                Severity::Warning
            }
            Self::OtherInput | Self::AddedFields | Self::OtherTime => Severity::Note,
        }
    }

    /// Returns whether the code passes another input to a step than the history has. Added fields do not count.
    pub(crate) fn is_changed_input(self) -> bool {
        matches!(self, Self::Moved | Self::Reordered | Self::OtherInput)
    }

    #[rustfmt::skip]
    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Self::Fails | Self::Crashes | Self::GoesWrong | Self::Differs | Self::Ends | Self::Repeats | Self::Stuck | Self::Moved =>
                "Keep the old code as a version, or let these instances finish first.",
            Self::Hangs => "Look for a loop or a blocking call. If the code is only slow, raise --turn-timeout.",
            Self::NotTaken => "If other workers keep running them, exclude them with --query.",
            Self::Unreadable => "Export it again with `longhaul instance export`, or remove it.",
            Self::Blobs => "Give the application access to its large payload store. If it already has access, check its code.",
            Self::TooLarge => "Increase the worker's maximum gRPC message size.",
            Self::Incomparable => "Check that the orchestration code is deterministic.",
            Self::GivenUp => "Fix that error, and check again.",
            Self::GoesOn => "That happens at their next turn. If it is not intended, keep the old code as a version.",
            Self::IgnoresEvent => "If the event was renamed, open instances continue only when it is sent under its new name.",
            Self::Throws => "Open instances that take the same path would break. Keep supporting the old inputs and results, or keep the old code as a version.",
            Self::Reordered => "These calls had equal results. If results can differ, keep the old order.",
            Self::NotBegun => "Make sure that the build has this name and version, or exclude them with --query.",
            Self::OtherInput => "The step keeps the result of its old input. Keep the old code as a version, or let these instances finish first.",
            Self::AddedFields => "The step keeps its old result.",
            Self::OtherTime => "The timer keeps its old time.",
        }
    }
}

impl Cause {
    /// Returns the rest of a sentence that begins with the instances.
    pub(crate) fn predicate(&self) -> String {
        let subject = &self.subject;
        #[rustfmt::skip]
        let predicate = match self.kind {
            Kind::Fails => "would fail",
            Kind::Crashes => "would crash the worker",
            Kind::Hangs => "would get no response from the worker",
            Kind::GoesWrong => "would hang or continue with wrong results",
            Kind::Differs => "would diverge from their history",
            Kind::Ends => "would end early",
            Kind::Repeats => &format!("would start {subject} instead of a step that has already started"),
            Kind::Stuck => "would be stuck",
            Kind::NotTaken => &format!("would have no worker: this build does not accept {subject}"),
            Kind::Unreadable => "could not be read",
            Kind::Blobs => "could not be replayed with payloads that are stored elsewhere",
            Kind::TooLarge => "could not be replayed: the worker rejects a history this large",
            Kind::Incomparable => "could not be compared: only one of two replays succeeded",
            Kind::GivenUp => "could not be replayed, because others kept crashing or blocking the worker",
            Kind::GoesOn => &format!("would continue with {subject}, where they now wait"),
            Kind::IgnoresEvent => &format!("continued after event {subject}, where the code now stops"),
            Kind::Moved => &format!("would mix up the results of different calls to {subject}"),
            Kind::Throws => "took a path on which the code now throws an error",
            Kind::Reordered => &format!("would make the calls to {subject} in a different order"),
            Kind::NotBegun => "had no turn yet, and no other one could be checked",
            Kind::OtherInput => &format!("would have passed a different input to {subject}"),
            Kind::AddedFields => &format!("would have passed additional fields to {subject}"),
            Kind::OtherTime => "would have set a timer for a different time",
        };
        match self.difference.as_deref() {
            Some(Difference { step, .. }) => format!("{predicate} at step {step}"),
            None => predicate.to_owned(),
        }
    }
}

impl Difference {
    pub(crate) fn sentences(&self) -> String {
        let recorded = &self.recorded;
        match &self.asked {
            Some(asked) => format!("The history has {recorded}. The code now has {asked}."),
            None => format!("The history has {recorded}. The code now waits or ends before it."),
        }
    }
}
