//! A committed turn begins with the message that its worker got, also if that was not committed when the turn was handed out.

use std::collections::BTreeMap;

use longhaul_types::Timestamp;

use super::Invariant;
use crate::history::{Entry, What};
use crate::trace_event::TraceEvent;

/// A turn of an execution: the number of events before it, and its start.
type Turn = (usize, Timestamp);

#[derive(Default)]
pub(super) struct TurnMessages {
    /// The first message of each delivery of the turns that no history has shown yet, by instance and execution.
    handed_out: BTreeMap<(String, String), BTreeMap<Turn, Vec<Entry>>>,
}

impl TurnMessages {
    fn compare(&mut self, execution: (String, String), history: &[Entry]) -> Result<(), String> {
        let Some(turns) = self.handed_out.get_mut(&execution) else {
            return Ok(());
        };
        let history: Vec<&Entry> = history
            .iter()
            .filter(|it| it.what != What::Rewound)
            .collect();
        let later = turns.split_off(&(history.len().saturating_sub(1), Timestamp::EPOCH));
        for ((before, at), got) in std::mem::replace(turns, later) {
            let (start, first) = (history[before], history[before + 1]);
            if start.what == What::TurnStarted && start.at == at && !got.contains(first) {
                return Err(format!(
                    "a turn of {execution:?} has consumed {first:?}, but its worker got {got:?}"
                ));
            }
        }
        Ok(())
    }
}

impl Invariant for TurnMessages {
    fn name(&self) -> &'static str {
        "a turn consumes the message that its worker got"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        match moment {
            TraceEvent::Read {
                instance,
                execution,
                history,
            } => self.compare((instance.clone(), execution.clone()), history),
            TraceEvent::TurnOut {
                instance,
                execution,
                started_at,
                past,
                new,
                ..
            } => {
                let execution = (instance.clone(), execution.clone());
                if let Some(first) = new.first() {
                    let turns = self.handed_out.entry(execution.clone()).or_default();
                    turns
                        .entry((past.len(), *started_at))
                        .or_default()
                        .push(first.clone());
                }
                self.compare(execution, past)
            }
            _ => Ok(()),
        }
    }
}
