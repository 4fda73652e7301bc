//! A node starts again after every loss of power and every kill, and gives up only if its disk fails.

use longhaul_types::Timestamp;

use super::Invariant;
use crate::trace_event::TraceEvent;

pub(super) struct Recovery;

impl Invariant for Recovery {
    fn name(&self) -> &'static str {
        "a node recovers from every honest crash"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        match moment {
            TraceEvent::Rejected {
                reason,
                excused: false,
            } => Err(format!("it cannot start: {reason}")),
            TraceEvent::Fault {
                reason,
                excused: false,
            } => Err(format!("it gave up: {reason}")),
            TraceEvent::Survived { before, after } if before != after => Err(format!(
                "state {before:032x?} became {after:032x?} over a loss of power at rest"
            )),
            _ => Ok(()),
        }
    }
}
