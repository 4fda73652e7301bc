//! One execution in the hub for tests. Runs each turn twice, and compares the decisions.

use std::sync::Arc;
use std::time::SystemTime;

use super::cancellation::Cancellation;
use crate::Fault;
use crate::data::Payload;
use crate::executor::{Execution, silently};
use crate::fault::Problem;
use crate::history::{Decision, Ending, HistoryEvent, Name};
use crate::program::Functions;

/// Length of a history beyond which it is only replayed for the last turn, because the cost grows with its square.
const REPLAYED_EVENTS_MAX: usize = 600;

/// Identifies an execution. Results for an earlier one of the same instance are dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ExecutionId {
    pub(super) instance: String,
    pub(super) number: u64,
}

/// An execution, and the id of one of its actions.
pub(super) type StepId = (ExecutionId, i32);

pub(super) struct Instance {
    pub(super) id: ExecutionId,
    pub(super) name: Name,
    pub(super) parent: Option<StepId>,
    /// Events for the next turn.
    pub(super) inbox: Vec<HistoryEvent>,
    pub(super) history: Vec<HistoryEvent>,
    pub(super) status: Payload,
    pub(super) ending: Option<Ending>,
    pub(super) cancellation: Option<Cancellation>,
    functions: Arc<Functions>,
    /// Dropped after a fault.
    kept: Result<Execution, Fault>,
}

impl Instance {
    pub(super) fn new(
        functions: &Arc<Functions>,
        id: ExecutionId,
        name: Name,
        parent: Option<StepId>,
    ) -> Self {
        Self {
            kept: Ok(Execution::new(functions.clone(), id.instance.clone())),
            functions: functions.clone(),
            id,
            name,
            parent,
            inbox: Vec::new(),
            history: Vec::new(),
            status: None,
            ending: None,
            cancellation: None,
        }
    }

    /// Describes what the instance waits for.
    pub(super) fn pending(&self) -> Vec<String> {
        match &self.kept {
            Ok(execution) => execution.pending(),
            Err(fault) => vec![format!("corrected code: {fault}")],
        }
    }

    /// Returns whether a call has failed, other than by the instance's cancellation, and was not repeated.
    pub(super) fn has_failure(&self) -> bool {
        self.kept.as_ref().is_ok_and(Execution::has_failure)
    }

    /// Runs a turn with the events of the inbox, and appends it to the history. Returns `None` after an earlier fault.
    pub(super) fn turn(&mut self, now: SystemTime) -> Result<Option<Decision>, Fault> {
        let Ok(kept) = &mut self.kept else {
            return Ok(None);
        };
        let mut new = vec![HistoryEvent::TurnStarted(now)];
        new.append(&mut self.inbox);
        let decided = kept.turn(new.iter().cloned());
        let decided =
            decided.and_then(|decision| self.check_replay(&new, &decision).map(|()| decision));
        let decision = decided.inspect_err(|fault| self.kept = Err(fault.clone()))?;
        self.history.append(&mut new);
        let actions = decision.actions.iter().cloned();
        self.history
            .extend(actions.map(|(id, action)| HistoryEvent::Decided { id, action }));
        self.status = decision.status.clone().or(self.status.take());
        Ok(Some(decision))
    }

    fn check_replay(&self, new: &[HistoryEvent], first: &Decision) -> Result<(), Fault> {
        if self.history.len() > REPLAYED_EVENTS_MAX && first.ending.is_none() {
            return Ok(());
        }
        let mut execution = Execution::new(self.functions.clone(), self.id.instance.clone());
        execution.replay(self.history.iter().cloned())?;
        let second = silently(|| execution.turn(new.iter().cloned()))?;
        let mut parts = parts(first).zip(parts(&second));
        match parts.find(|(first, second)| first != second) {
            Some((first, second)) => {
                Err(Problem::Nondeterministic { first, second }.of(&self.name))
            }
            None => Ok(()),
        }
    }
}

/// Returns the actions and the end of a decision as texts, to compare and to show them.
fn parts(decision: &Decision) -> impl Iterator<Item = String> {
    let actions = decision.actions.iter().map(|(_, action)| canonical(action));
    actions.chain([match &decision.ending {
        Some((_, ending)) => canonical(ending),
        None => "to wait".to_owned(),
    }])
}

/// Writes a value with the keys in its payloads sorted, because a `HashMap` that is only passed on does no harm.
fn canonical(value: &impl serde::Serialize) -> String {
    use serde_json::Value;
    fn open_payloads(value: &mut Value) {
        match value {
            Value::String(text) => {
                *value = serde_json::from_str(text).unwrap_or_else(|_| text.as_str().into())
            }
            Value::Array(items) => items.iter_mut().for_each(open_payloads),
            Value::Object(fields) => fields.values_mut().for_each(open_payloads),
            _ => {}
        }
    }
    let mut value = serde_json::to_value(value).unwrap_or_default();
    open_payloads(&mut value);
    value.sort_all_objects();
    value.to_string()
}
