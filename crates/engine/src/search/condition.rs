//! Conditions of a search that can be negated and combined.

use std::time::Duration;

use longhaul_types::Timestamp;

use super::{Parent, Tag, Text, Traits};
use crate::cause::CauseId;
use crate::history::failure;
use crate::query::Span;

/// A test of one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Its failure has this cause.
    Cause(CauseId),
    /// The time from its creation to its end, or to `now` if that is earlier, is longer than `duration`.
    LongerThan {
        /// The limit.
        duration: Duration,
        /// The time of the search. All partitions and all pages use the same.
        now: Timestamp,
    },
    /// Its custom status contains this text, in any case.
    Custom(String),
    /// Its input contains this text, in any case.
    Input(String),
    /// Its failure has this text, see [`failure::mentions`].
    Error(String),
    /// The [last error](crate::history::retries) of a step that it is retrying has this text. An empty text matches any error.
    LastError(String),
    /// Its id matches.
    Id(Text),
    /// Its name matches.
    Name(Text),
    /// It has this version, or none.
    Version(Option<String>),
    /// It has this tag.
    Tag(Tag),
    /// Its parent matches.
    Parent(Parent),
    /// It was created in this span.
    Created(Span),
    /// It has ended in this span.
    Ended(Span),
    /// It has a [cancellation](crate::cancel). Needs [`longhaul_types::Feature::Cancellation`].
    Canceled,
    /// At least one of these conditions holds.
    Any(Vec<Condition>),
    /// This condition does not hold.
    Not(Box<Condition>),
}

impl Condition {
    /// Returns the condition that holds for all other instances.
    #[must_use]
    pub fn negated(self) -> Self {
        match self {
            Self::Not(condition) => *condition,
            condition => Self::Not(Box::new(condition)),
        }
    }

    /// Returns whether only the partition can test the condition, because the views that a search returns lack the data.
    #[must_use]
    pub fn needs_partition(&self) -> bool {
        match self {
            Self::Input(_) | Self::LastError(_) => true,
            Self::Any(conditions) => conditions.iter().any(Self::needs_partition),
            Self::Not(condition) => condition.needs_partition(),
            Self::Cause(_)
            | Self::LongerThan { .. }
            | Self::Custom(_)
            | Self::Error(_)
            | Self::Id(_)
            | Self::Name(_)
            | Self::Version(_)
            | Self::Tag(_)
            | Self::Parent(_)
            | Self::Created(_)
            | Self::Canceled
            | Self::Ended(_) => false,
        }
    }

    /// Returns whether testing the condition requires the instance's history.
    #[must_use]
    pub fn needs_history(&self) -> bool {
        match self {
            Self::Any(conditions) => conditions.iter().any(Self::needs_history),
            Self::Not(condition) => condition.needs_history(),
            other => matches!(other, Self::LastError(_)),
        }
    }

    pub(super) fn holds(&self, traits: &Traits<'_>) -> bool {
        match self {
            Self::Cause(cause) => traits.failure.is_some_and(|it| cause.matches(it)),
            Self::LongerThan { duration, now } => {
                let end = traits.end().map_or(*now, |end| end.min(*now));
                end.since(traits.created_at) > *duration
            }
            Self::Custom(text) => contains(traits.custom_status, text),
            Self::Input(text) => contains(traits.input, text),
            Self::Error(text) => traits.failure.is_some_and(|it| failure::mentions(it, text)),
            Self::LastError(text) => {
                let mut errors = traits.last_errors.iter();
                errors.any(|it| text.is_empty() || failure::mentions(&it.failure, text))
            }
            Self::Id(id) => id.matches(traits.id.as_str()),
            Self::Name(name) => name.matches(traits.name),
            Self::Version(version) => version.as_deref() == traits.version,
            Self::Tag(tag) => traits.tags.is_some_and(|tags| tag.is_among(tags)),
            Self::Parent(parent) => parent.matches(traits.parent),
            Self::Created(span) => span.contains(traits.created_at),
            Self::Ended(span) => traits.end().is_some_and(|end| span.contains(end)),
            Self::Canceled => traits.is_canceled,
            Self::Any(conditions) => conditions.iter().any(|it| it.holds(traits)),
            Self::Not(condition) => !condition.holds(traits),
        }
    }
}

fn contains(payload: Option<&[u8]>, text: &str) -> bool {
    payload.is_some_and(|payload| {
        let payload = String::from_utf8_lossy(payload).to_lowercase();
        payload.contains(&text.to_lowercase())
    })
}
