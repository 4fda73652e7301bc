//! Nothing happens before its time: no timer fires, no delayed start begins and no delayed operation runs before a
//! node's clock has shown the time at which it was due. Once there are no more faults, timers are not late either, even
//! if clocks were set before.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_types::Timestamp;

use super::Invariant;
use crate::history::{Entry, What};
use crate::trace_event::{Request, TraceEvent};

/// How much earlier an operation may run, because the clocks of clients differ from the server's.
const TOLERANCE: Duration = Duration::from_millis(100);

/// How much later a worker may see a timer fire when there are no faults.
const LATE_MAX: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Timers {
    not_before: BTreeMap<String, Timestamp>,
    /// The times at which signals are due, by request id.
    due: BTreeMap<String, Timestamp>,
    healed: bool,
    /// Turns that were accepted since the faults ended, by execution: the number of events before each of them, and the
    /// time of acceptance.
    turns: BTreeMap<String, Vec<(usize, Timestamp)>>,
}

impl Timers {
    /// Returns how much later than planned the timer fired, if it was created after the faults had ended.
    fn lateness(
        &self,
        execution: &str,
        past: &[Entry],
        timer: i32,
        now: Timestamp,
    ) -> Option<Duration> {
        let is_it = |it: &Entry| it.id == timer && matches!(it.what, What::TimerCreated { .. });
        let index = past.iter().rposition(is_it)?;
        let What::TimerCreated { fire_at } = past[index].what else {
            return None;
        };
        let began = past[..index].iter().rev();
        let began = began.into_iter().find(|it| it.what == What::TurnStarted)?;
        let turns = self.turns.get(execution)?;
        let (_, made) = turns.iter().rev().find(|(before, _)| *before <= index)?;
        Some(now.since(*made + fire_at.since(began.at)))
    }
}

impl Invariant for Timers {
    fn name(&self) -> &'static str {
        "nothing happens before its time"
    }

    fn judge(&mut self, moment: &TraceEvent, high: Timestamp) -> Result<(), String> {
        match moment {
            TraceEvent::Asked {
                request:
                    Request::Start {
                        execution,
                        not_before: Some(time),
                        ..
                    },
                ..
            } => {
                self.not_before.insert(execution.clone(), *time);
                Ok(())
            }
            TraceEvent::Asked {
                request:
                    Request::Signal {
                        request,
                        due: Some(time),
                        ..
                    },
                ..
            } => {
                self.due.insert(request.clone(), *time);
                Ok(())
            }
            TraceEvent::TurnOut {
                instance,
                execution,
                past,
                new,
                ..
            } => {
                if let Some(time) = self.not_before.get(execution)
                    && *time > high
                {
                    return Err(format!(
                        "{instance} begins by {high} and was to wait until {time}"
                    ));
                }
                for entry in new {
                    if let What::TimerFired { timer, fire_at } = &entry.what
                        && *fire_at > high
                    {
                        return Err(format!(
                            "timer {timer} of {instance} was due at {fire_at} and fired by {high}"
                        ));
                    }
                }
                // A suspended instance gets its timers when it is resumed.
                let sleeps = |it: &Entry| matches!(it.what, What::Suspended | What::Resumed);
                if new.iter().any(sleeps) {
                    return Ok(());
                }
                for entry in new {
                    if let What::TimerFired { timer, .. } = entry.what
                        && let Some(late) = self.lateness(execution, past, timer, high)
                        && late > LATE_MAX
                    {
                        return Err(format!("timer {timer} of {instance} fired {late:?} late"));
                    }
                }
                Ok(())
            }
            TraceEvent::Healed => {
                self.healed = true;
                Ok(())
            }
            TraceEvent::TurnTaken {
                execution, past, ..
            } if self.healed => {
                let turns = self.turns.entry(execution.clone()).or_default();
                turns.push((*past, high));
                Ok(())
            }
            TraceEvent::BatchOut {
                entity, operations, ..
            } => {
                let early = operations
                    .iter()
                    .find(|it| self.due.get(&it.request) > Some(&(high + TOLERANCE)));
                match early {
                    Some(early) => Err(format!("{entity} is to run {early:?} by {high}")),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}
