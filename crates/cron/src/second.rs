//! The time of a schedule, whose resolution is one second.

use std::fmt;

use longhaul_types::Timestamp;
use serde::{Deserialize, Serialize};

/// A point in time, in whole seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Second(pub i64);

impl Second {
    pub(crate) fn plus(self, seconds: i64) -> Self {
        Self(self.0.saturating_add(seconds))
    }
}

impl From<Timestamp> for Second {
    /// Rounds down.
    fn from(at: Timestamp) -> Self {
        Self(at.seconds)
    }
}

impl From<Second> for Timestamp {
    fn from(Second(seconds): Second) -> Self {
        Self { seconds, nanos: 0 }
    }
}

impl fmt::Display for Second {
    /// Writes the time in UTC, such as `2027-01-04T05:00:00Z`. Run IDs contain this text, so it must not change.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match jiff::Timestamp::from_second(self.0) {
            Ok(at) => write!(f, "{}", at.strftime("%Y-%m-%dT%H:%M:%SZ")),
            Err(_) => write!(f, "{}", self.0),
        }
    }
}
