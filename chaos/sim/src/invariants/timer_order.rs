//! The timers of an instance fire in the order of their times. This holds only for runs in which no clock is set, and no timer
//! is created in the past.

use longhaul_types::Timestamp;

use super::Invariant;
use crate::history::What;
use crate::trace_event::TraceEvent;

pub(super) struct TimerOrder;

impl Invariant for TimerOrder {
    fn name(&self) -> &'static str {
        "timers keep their order"
    }

    fn judge(&mut self, moment: &TraceEvent, _: Timestamp) -> Result<(), String> {
        let TraceEvent::TurnOut {
            instance,
            past,
            new,
            ..
        } = moment
        else {
            return Ok(());
        };
        let fired = past.iter().chain(new).filter_map(|it| match it.what {
            What::TimerFired { fire_at, .. } => Some(fire_at),
            _ => None,
        });
        let fired = Vec::from_iter(fired);
        match fired.is_sorted() {
            true => Ok(()),
            false => Err(format!("those of {instance} have fired as {fired:?}")),
        }
    }
}
