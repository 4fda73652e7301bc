//! A call of an entity gets one result: that of the batch whose completion was committed.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_types::Timestamp;

use super::Invariant;
use crate::entities::applied;
use crate::history::{Entry, Operation, What};
use crate::trace_event::TraceEvent;

#[derive(Default)]
pub(super) struct Calls {
    /// The called entity, by request id.
    asked: BTreeMap<String, String>,
    /// Results that workers sent, by request id.
    sent: BTreeMap<String, BTreeSet<Option<String>>>,
    /// The result that the caller got, by request id.
    heard: BTreeMap<String, Option<String>>,
    deliveries: BTreeMap<u64, Vec<Operation>>,
    states: BTreeMap<String, String>,
}

impl Calls {
    fn read(&mut self, history: &[Entry]) -> Result<(), String> {
        for entry in history {
            match &entry.what {
                What::Operation(operation) if operation.caller.is_some() => {
                    let entity = operation.target.clone();
                    self.asked.insert(operation.request.clone(), entity);
                }
                What::OperationEnded { request, result } => self.ended(request, result)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn ended(&mut self, request: &str, result: &Option<String>) -> Result<(), String> {
        let sent = self.sent.get(request);
        if !sent.is_some_and(|sent| sent.contains(result)) {
            return Err(format!(
                "{request} has the result {result:?}, of those sent: {sent:?}"
            ));
        }
        let heard = self.heard.insert(request.to_owned(), result.clone());
        match heard {
            Some(before) if before != *result => Err(format!(
                "{request} has the result {result:?}, and had {before:?}"
            )),
            _ => Ok(()),
        }
    }

    /// Checks that the entities' states contain the results that callers got.
    fn compare(&self) -> Result<(), String> {
        for (request, result) in &self.heard {
            let (Some(entity), Some(result)) = (self.asked.get(request), result) else {
                continue;
            };
            let state = self.states.get(entity).map_or("", String::as_str);
            let stands = applied(state).any(|it| format!("{}#{}", it.tag, it.delivery) == *result);
            if !stands {
                return Err(format!(
                    "{request} had the result {result}, and {entity} has {state:?}"
                ));
            }
        }
        Ok(())
    }
}

impl Invariant for Calls {
    fn name(&self) -> &'static str {
        "calls get their results from the batch that was committed"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        match moment {
            TraceEvent::BatchOut {
                delivery,
                operations,
                ..
            } => {
                self.deliveries.insert(*delivery, operations.clone());
                Ok(())
            }
            TraceEvent::BatchDone {
                delivery, results, ..
            } => {
                for (operation, result) in self.deliveries[delivery].iter().zip(results) {
                    let sent = self.sent.entry(operation.request.clone()).or_default();
                    sent.insert(result.clone());
                }
                Ok(())
            }
            TraceEvent::TurnOut { past, new, .. } => {
                self.read(past)?;
                self.read(new)
            }
            TraceEvent::Read { history, .. } => self.read(history),
            TraceEvent::EntitySeen { entity, view } => {
                let state = view.as_ref().and_then(|view| view.state.clone());
                self.states
                    .insert(entity.clone(), state.unwrap_or_default());
                Ok(())
            }
            TraceEvent::Rest { .. } => self.compare(),
            _ => Ok(()),
        }
    }
}
