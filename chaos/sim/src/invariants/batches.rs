//! The state of an entity changes only by workers' completions, one batch after another: every state that is read is
//! the result that a worker computed from the state before. A batch whose completion was accepted is never handed out
//! again. The operations that it left undone come first in the next batches.

use std::collections::BTreeMap;

use longhaul_types::Timestamp;

use super::Invariant;
use crate::history::Operation;
use crate::plan::Plan;
use crate::trace_event::{ClientResponse, Request, TraceEvent};

pub(super) struct Batches {
    /// Whether there is one node only. Then a call without a response has ended by the time a later call gets one.
    alone: bool,
    entities: BTreeMap<String, Entity>,
    /// The entity and the batch of each delivery.
    deliveries: BTreeMap<u64, (String, String)>,
    /// Number of purge calls without a response, by entity.
    purging: BTreeMap<String, u64>,
}

#[derive(Default)]
struct Entity {
    /// The batch that was handed out last, and the state that came with it.
    batch: String,
    before: Option<String>,
    /// All operations that were handed out with it, or are known to come next.
    operations: Vec<Operation>,
    /// Workers' completions of it: the new state, and the number of operations done.
    completions: Vec<(Option<String>, usize)>,
    /// Whether one of them was accepted.
    over: bool,
    /// The state after the batch, once a read has shown it.
    after: Option<Option<String>>,
    /// The entity may have been purged since the batch was handed out.
    purged: bool,
}

impl Batches {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            alone: plan.alone,
            entities: BTreeMap::new(),
            deliveries: BTreeMap::new(),
            purging: BTreeMap::new(),
        }
    }
}

impl Entity {
    /// Checks a state that was read after the batch was handed out.
    fn seen(&mut self, state: Option<&str>) -> Result<(), String> {
        let shown = state.map(str::to_owned);
        if !self.over && self.after.is_none() && shown == self.before {
            return Ok(());
        }
        let known = self.after.as_ref().is_none_or(|after| *after == shown);
        let is_computed = self.completions.iter().any(|(state, _)| *state == shown);
        if self.purged && shown.is_none() || known && is_computed {
            self.after = Some(shown);
            return Ok(());
        }
        // No batch was handed out yet.
        if self.batch.is_empty() && shown.is_none() {
            return Ok(());
        }
        Err(format!(
            "state {shown:?} after batch {} with {:?}, taken: {}, seen: {:?}, completions: {:?}",
            self.batch, self.before, self.over, self.after, self.completions
        ))
    }

    fn handed_out_again(
        &mut self,
        state: Option<&str>,
        operations: &[Operation],
    ) -> Result<(), String> {
        if self.over || self.after.is_some() {
            return Err(format!("batch {} is over", self.batch));
        }
        if self.before.as_deref() != state {
            return Err(format!("batch {} with another state", self.batch));
        }
        let shorter = self.operations.len().min(operations.len());
        if !are_same(&self.operations[..shorter], &operations[..shorter]) {
            return Err(format!(
                "batch {} has other operations than {:?}",
                self.batch, self.operations
            ));
        }
        if operations.len() > self.operations.len() {
            self.operations = operations.to_vec();
        }
        Ok(())
    }

    /// Checks that a batch begins with the operations that the previous one left undone. Returns the operations that are known
    /// to be next, because the batch may be too small for all of those.
    fn followed_by(
        &self,
        state: Option<&str>,
        operations: &[Operation],
    ) -> Result<Vec<Operation>, String> {
        if self.purged || self.completions.is_empty() {
            return Ok(operations.to_vec());
        }
        let of_completion = self
            .completions
            .iter()
            .filter(|(after, _)| after.as_deref() == state)
            .map(|(_, done)| *done);
        // Completions that leave the same state have done the same operations, except for those that failed.
        let left = of_completion.map(|done| &self.operations[done..]);
        let fitting = left.filter(|left| are_same(left, operations));
        if let Some(left) = fitting.max_by_key(|left| left.len()) {
            let beyond = left.iter().skip(operations.len());
            return Ok(operations.iter().chain(beyond).cloned().collect());
        }
        Err(format!(
            "after a batch of {:?} and the completions {:?} comes {operations:?}",
            self.operations, self.completions
        ))
    }
}

/// Returns whether two lists of operations begin with the same requests.
fn are_same(some: &[Operation], others: &[Operation]) -> bool {
    let mut pairs = some.iter().zip(others);
    pairs.all(|(one, other)| one.is_same_request(other))
}

impl Invariant for Batches {
    fn name(&self) -> &'static str {
        "states of entities change by committed batches"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        match moment {
            TraceEvent::BatchOut {
                delivery,
                entity: id,
                batch,
                state,
                operations,
            } => {
                let names = (id.clone(), batch.clone());
                self.deliveries.insert(*delivery, names);
                let entity = self.entities.entry(id.clone()).or_default();
                if entity.batch == *batch {
                    let again = entity.handed_out_again(state.as_deref(), operations);
                    return again.map_err(|problem| format!("{id}: {problem}"));
                }
                entity.over = true;
                let follows = entity
                    .seen(state.as_deref())
                    .and_then(|()| entity.followed_by(state.as_deref(), operations));
                let operations = follows.map_err(|problem| format!("{id}: {problem}"))?;
                *entity = Entity {
                    batch: batch.clone(),
                    before: state.clone(),
                    operations,
                    purged: self.purging.contains_key(id),
                    ..Entity::default()
                };
                Ok(())
            }
            TraceEvent::BatchDone {
                delivery,
                state,
                results,
            } => {
                let (id, batch) = &self.deliveries[delivery];
                let entity = self.entities.get_mut(id).expect("handed out");
                if entity.batch == *batch {
                    entity.completions.push((state.clone(), results.len()));
                }
                Ok(())
            }
            TraceEvent::BatchTaken { delivery } => {
                let (id, batch) = &self.deliveries[delivery];
                let entity = self.entities.get_mut(id).expect("handed out");
                entity.over |= entity.batch == *batch;
                Ok(())
            }
            TraceEvent::Asked {
                request: Request::Purge { instance },
                ..
            } => {
                *self.purging.entry(instance.clone()).or_default() += 1;
                if let Some(entity) = self.entities.get_mut(instance) {
                    entity.purged = true;
                }
                Ok(())
            }
            TraceEvent::Responded {
                request: Request::Purge { instance },
                response: ClientResponse::Done | ClientResponse::NotFound,
                ..
            } => {
                let left = self.purging.remove(instance).unwrap_or(1) - 1;
                if left > 0 && !self.alone {
                    self.purging.insert(instance.clone(), left);
                }
                Ok(())
            }
            TraceEvent::EntitySeen { entity: id, view } => {
                let entity = self.entities.entry(id.clone()).or_default();
                let state = view.as_ref().and_then(|view| view.state.as_deref());
                let seen = entity.seen(state);
                seen.map_err(|problem| format!("{id}: {problem}"))
            }
            _ => Ok(()),
        }
    }
}
