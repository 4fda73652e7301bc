//! Decides from when on an instance needs attention.

use std::time::Duration;

use longhaul_engine::attention::{Flag, Reason};
use longhaul_engine::cancel;
use longhaul_types::Timestamp;

/// From when on an instance needs attention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Thresholds {
    /// How long work may wait that no worker accepts, and an instance after an event that led to no step.
    pub waiting: Duration,
    /// How long a worker may have a work item.
    pub hanging: Duration,
    /// Number of failures in a row at which a step that is tried again counts.
    pub attempts: u32,
}

impl Default for Thresholds {
    fn default() -> Self {
        Self {
            waiting: Duration::from_secs(60),
            hanging: Duration::from_secs(600),
            attempts: 5,
        }
    }
}

impl Thresholds {
    /// Returns when a flag is raised.
    pub fn ends(self, flag: &Flag) -> Timestamp {
        match flag.reason {
            Reason::NoWorker | Reason::IgnoredEvent => flag.since + self.waiting,
            Reason::Hanging => flag.since + self.hanging,
            Reason::CancelOverdue => flag.since + cancel::OVERDUE,
            Reason::Suspended
            | Reason::CancelIgnored
            | Reason::CancelDeferred
            | Reason::Held
            | Reason::Parked
            | Reason::Refused
            | Reason::Retrying
            | Reason::Deadlocked => flag.since,
        }
    }
}
