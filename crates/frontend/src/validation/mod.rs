//! Validates requests. One table defines every status and message for a bad request.
//!
//! ```text
//!   rules    condition, status, message         REQUIRED, NAME_LENGTH, TIMESTAMP, …
//!   fields   calls, field ─► rules              EVENT_NAME = [RaiseEvent] "name" [REQUIRED, NAME_LENGTH]
//!   checks   functions for the validators       EVENT_NAME.name(text)?
//! ```
//!
//! `docs/reference/limits.md` and the test cases for bad input are generated from the table.

mod checks;
pub(crate) mod fields;
#[cfg(test)]
mod page;
pub(crate) mod rules;

use std::fmt;

use longhaul_types::excerpt;
use tonic::Status;

use crate::rpc::Rpc;
use rules::{Max, Rule};

/// A field of some calls, with the rules for it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Row {
    /// The calls.
    pub(crate) rpcs: &'static [Rpc],
    /// The field's path in the request, with the names that the contract gives.
    pub(crate) field: &'static str,
    /// The rules.
    pub(crate) rules: &'static [&'static Rule],
    /// The consequence of breaking one of the rules.
    pub(crate) outcome: Outcome,
}

/// The consequence of breaking a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The call fails with the rule's status.
    Rejected,
    /// The same, if the completed work item is leased. The item stays leased, and the client may send another
    /// completion.
    RejectedOfItem,
    /// The call succeeds. The named item fails with the rule's message, because after an error the worker would only
    /// send the same completion again.
    Fails(&'static str),
}

/// A rule that a request breaks, with the value that was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RuleViolation {
    row: &'static Row,
    rule: &'static Rule,
    found: String,
    max: Option<usize>,
}

impl Row {
    /// Returns the outcome for one of the calls. AddEvent completes no work item, and is therefore always rejected.
    #[cfg(test)]
    pub(crate) fn outcome_of(&self, rpc: Rpc) -> Outcome {
        match rpc {
            Rpc::AddEvent => Outcome::Rejected,
            _ => self.outcome,
        }
    }

    /// Returns the rejection for this field, which breaks `rule` because it contains `found`.
    pub(crate) fn reject(
        &'static self,
        rule: &'static Rule,
        found: impl fmt::Display,
    ) -> RuleViolation {
        debug_assert!(self.rules.contains(&rule), "{rule:?} is not in {self:?}");
        RuleViolation {
            row: self,
            rule,
            found: excerpt::of(&found.to_string()).into_owned(),
            max: match rule.max {
                Max::Fixed(max) => Some(max),
                Max::Nothing | Max::Setting(_) => None,
            },
        }
    }

    /// Returns the rejection for a limit that the operator has set.
    fn reject_above(
        &'static self,
        rule: &'static Rule,
        found: impl fmt::Display,
        max: usize,
    ) -> RuleViolation {
        RuleViolation {
            max: Some(max),
            ..self.reject(rule, found)
        }
    }
}

impl RuleViolation {
    /// Returns whether this rule is the broken one.
    pub(crate) fn breaks(&self, rule: &'static Rule) -> bool {
        self.rule == rule
    }

    /// Returns whether the field of `row` breaks `rule`.
    #[cfg(test)]
    pub(crate) fn is(&self, row: &'static Row, rule: &'static Rule) -> bool {
        self.row == row && self.rule == rule
    }
}

impl fmt::Display for RuleViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = self.rule.text;
        while let Some((before, (name, after))) = placeholder(rest) {
            f.write_str(before)?;
            match (name, self.max) {
                ("field", _) => f.write_str(self.row.field)?,
                ("found", _) => f.write_str(&self.found)?,
                ("max", Some(max)) => write!(f, "{max}")?,
                ("setting", _) => f.write_str(self.rule.max.setting())?,
                (other, _) => write!(f, "{{{other}}}")?,
            }
            rest = after;
        }
        f.write_str(rest)
    }
}

/// Returns the text before the next placeholder, the placeholder's name, and the text after it.
fn placeholder(text: &'static str) -> Option<(&'static str, (&'static str, &'static str))> {
    let (before, from_name) = text.split_once('{')?;
    Some((before, from_name.split_once('}')?))
}

impl std::error::Error for RuleViolation {}

impl From<RuleViolation> for Status {
    fn from(rejection: RuleViolation) -> Self {
        Self::new(rejection.rule.code, rejection.to_string())
    }
}

#[cfg(test)]
mod tests;
