//! The inputs of the benchmark's orchestrations ([`Plan`]) and of the steps of a relay ([`Leg`]).

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

/// The input of every scenario's orchestration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan<'a> {
    /// The number of steps.
    pub count: usize,
    /// The duration of each timer.
    pub delay_ms: u32,
    /// Text that is part of the instance's input, and of the input and the result of every step.
    #[serde(borrow)]
    pub payload: Cow<'a, str>,
    /// The id of the entity to call, if the steps are entity calls.
    #[serde(borrow, default, skip_serializing_if = "str::is_empty")]
    pub entity: Cow<'a, str>,
}

impl<'a> Plan<'a> {
    pub(super) fn from_json(json: &'a str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(json)
    }

    /// Returns the plan as the input of an instance.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("numbers and text are JSON")
    }

    /// Returns the input of step `nth`, which is JSON, as in the SDKs.
    pub(super) fn greeting(&self, nth: usize) -> String {
        match self.payload.is_empty() {
            true => format!("\"hello {nth}\""),
            false => format!("\"hello {nth} {}\"", self.payload),
        }
    }
}

/// The input and the result of one step of a relay. It contains everything that the next turn needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Leg<'a> {
    /// The number of the step, from 1, which is also the id of its action.
    pub(super) nth: i32,
    /// The number of the last step.
    pub(super) of: i32,
    /// Text that makes the history large. Only the first step has one.
    #[serde(borrow, default, skip_serializing_if = "str::is_empty")]
    pub(super) ballast: Cow<'a, str>,
}

impl<'a> Leg<'a> {
    /// Returns the state before the first step.
    pub(super) fn start(plan: Plan<'a>) -> Self {
        Self {
            nth: 0,
            of: i32::try_from(plan.count).unwrap_or(i32::MAX),
            ballast: plan.payload,
        }
    }

    pub(super) fn from_json(json: &'a str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(json)
    }

    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("numbers and text are JSON")
    }

    /// Returns the next step, or `None` if this was the last one.
    pub(super) fn next(self) -> Option<Self> {
        (self.nth < self.of).then(|| Self {
            nth: self.nth + 1,
            ballast: match self.nth {
                0 => self.ballast,
                _ => Cow::Borrowed(""),
            },
            ..self
        })
    }
}
