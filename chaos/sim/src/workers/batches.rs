//! Batches of entity operations: run whole, in part, more than once, or not at all.

use longhaul_dispatch::{AbandonDelay, WorkKind};
use longhaul_engine::batch::{BatchAnswer, OperationResult};
use longhaul_engine::history::event::failure_details;

use super::worker_transport::{Delivery, HandedBatch, OrchestrationStep};
use super::{Manner, Worker};
use crate::entities::{self, Outcome};
use crate::sabotage::Sabotage;
use crate::trace_event::{Setback, TraceEvent};

impl Worker {
    pub(super) async fn operate(mut self, delivery: Delivery, token: String, handed: HandedBatch) {
        let HandedBatch {
            entity,
            state,
            mut operations,
            ..
        } = handed;
        let manner = self.manner();
        self.think().await;
        match manner {
            Manner::GivesBack(AbandonDelay::None) => {
                return self.cannot_run(delivery, &token).await;
            }
            Manner::GivesBack(delay) => {
                return self
                    .give_back(delivery, WorkKind::Entity, &token, delay)
                    .await;
            }
            Manner::Forgets => {
                self.world
                    .note(TraceEvent::Setback(Setback::BatchForgotten));
                return self.forget();
            }
            Manner::InParts if operations.len() > 1 => {
                self.world.note(TraceEvent::Setback(Setback::BatchInPart));
                let some = self.rng.between(1, operations.len() as u64 - 1);
                operations.truncate(usize::try_from(some).expect("few"));
            }
            Manner::Properly | Manner::Twice | Manner::InParts => {}
        }
        let trouble = match self.world.healed() {
            true => 0,
            false => self.world.plan().trouble,
        };
        let number = delivery.number;
        let outcome = entities::run(&entity, state.as_deref(), &operations, number, || {
            self.rng.percent(trouble)
        });
        let done = TraceEvent::BatchDone {
            delivery: number,
            state: outcome.state.clone(),
            results: outcome.results.clone(),
        };
        self.note(delivery, done);
        self.send_outcome(delivery, &token, &outcome).await;
        if manner == Manner::Twice {
            self.world.note(TraceEvent::Setback(Setback::Repeated));
            self.think().await;
            self.send_outcome(delivery, &token, &outcome).await;
        }
    }

    async fn send_outcome(&mut self, delivery: Delivery, token: &str, outcome: &Outcome) {
        let answer = answer(outcome, self.world.sabotage());
        self.say(
            delivery,
            token,
            WorkKind::Entity,
            OrchestrationStep::Batch(answer),
        )
        .await;
    }

    /// Reports that the batch could not be run. The empty state in this completion must not be applied.
    async fn cannot_run(&mut self, delivery: Delivery, token: &str) {
        self.world.note(TraceEvent::Setback(Setback::BatchFailed));
        let answer = BatchAnswer {
            failure: Some(failure_details("Simulated", "the worker cannot run this")),
            ..BatchAnswer::default()
        };
        self.say(
            delivery,
            token,
            WorkKind::Entity,
            OrchestrationStep::CannotRun(answer),
        )
        .await;
    }
}

fn answer(outcome: &Outcome, sabotage: Sabotage) -> BatchAnswer {
    let result = |result: &Option<String>| match result {
        Some(result) if sabotage == Sabotage::WrongAnswer => {
            OperationResult::Completed(Some(format!("{result}0").into()))
        }
        Some(result) => OperationResult::Completed(Some(result.clone().into())),
        None => OperationResult::Failed(failure_details("Simulated", "random failure (seed)")),
    };
    BatchAnswer {
        results: outcome.results.iter().map(result).collect(),
        state: outcome.state.clone().map(Into::into),
        actions: outcome.actions.clone(),
        failure: None,
        requires_state: false,
    }
}
