//! Batches of entity operations: run whole, in part, more than once, or not at all.

use longhaul_proto::sidecar::operation_result::ResultType;
use longhaul_proto::sidecar::{
    EntityBatchResult, OperationResult, OperationResultFailure, OperationResultSuccess,
};

use super::deliveries::Batch;
use super::handler::{Call, Handler, Manner};
use crate::entities;
use crate::orchestrations::failure;
use crate::sabotage::Sabotage;
use crate::trace_event::{TraceEvent, WorkerMishap};

impl Handler {
    pub(super) async fn operate(&mut self, batch: &Batch, manner: Manner) {
        let mut operations = &batch.operations[..];
        if manner == Manner::Fails {
            return self.cannot_run().await;
        }
        if manner == Manner::InParts && operations.len() > 1 {
            self.world
                .note(TraceEvent::WorkerMishap(WorkerMishap::BatchInPart));
            let some = self.rng.between(1, operations.len() as u64 - 1);
            operations = &operations[..usize::try_from(some).expect("few")];
        }
        let trouble = if self.world.healed() {
            0
        } else {
            self.world.plan().trouble
        };
        let (entity, delivery) = (&self.delivery.item.instance, self.delivery.number);
        let outcome = entities::run(entity, batch.state.as_deref(), operations, delivery, || {
            self.rng.percent(trouble)
        });
        self.note(TraceEvent::BatchDone {
            delivery,
            state: outcome.state.clone(),
            results: outcome.results.clone(),
        });
        let sabotage = self.world.sabotage();
        let results = outcome.results.into_iter();
        let result = EntityBatchResult {
            results: results.map(|it| operation_result(it, sabotage)).collect(),
            actions: outcome.actions,
            entity_state: outcome.state,
            completion_token: self.delivery.token.clone(),
            ..Default::default()
        };
        self.complete(&[Call::Batch(result)], manner).await;
    }

    /// Reports that the batch could not be run. The empty state in this completion must not be applied.
    async fn cannot_run(&mut self) {
        self.world
            .note(TraceEvent::WorkerMishap(WorkerMishap::BatchFailed));
        let result = EntityBatchResult {
            failure_details: Some(failure("the worker cannot run this")),
            completion_token: self.delivery.token.clone(),
            ..Default::default()
        };
        self.complete(&[Call::Batch(result)], Manner::Fails).await;
    }
}

fn operation_result(result: Option<String>, sabotage: Sabotage) -> OperationResult {
    let result = match result {
        Some(mut result) => {
            if sabotage == Sabotage::WrongResult {
                result.push('0');
            }
            ResultType::Success(OperationResultSuccess {
                result: Some(result),
                ..Default::default()
            })
        }
        None => ResultType::Failure(OperationResultFailure {
            failure_details: Some(failure("random failure")),
            ..Default::default()
        }),
    };
    OperationResult {
        result_type: Some(result),
    }
}
