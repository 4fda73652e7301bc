//! The part of a worker that handles one item: how long that takes, what goes wrong, and its calls.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use longhaul_dispatch::WorkKind;
use longhaul_proto::sidecar::{
    AbandonActivityTaskRequest, AbandonEntityTaskRequest, AbandonOrchestrationTaskRequest,
    ActivityResponse, EntityBatchResult, OrchestratorResponse,
};
use tokio::time::{Instant, sleep, sleep_until};
use tonic::Status;

use super::deliveries::{Delivery, Work};
use crate::frontend::Frontend;
use crate::rng::Rng;
use crate::trace_event::{AtWorker, TraceEvent, WorkerMishap};
use crate::world::World;

/// Handles one delivery.
pub(super) struct Handler {
    pub(super) world: World,
    pub(super) frontend: Frontend,
    pub(super) rng: Rng,
    pub(super) delivery: Arc<Delivery>,
    /// Whether its worker gives this item back every time.
    pub(super) is_rejected: bool,
    /// When its worker goes on after it has frozen.
    pub(super) thaws: Arc<OnceLock<Instant>>,
}

/// How a handler treats its item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Manner {
    Properly,
    Twice,
    InParts,
    /// It says that it cannot run the item as it is.
    Fails,
    /// It reports a code mismatch.
    Mismatches,
    Abandons,
    Forgets,
}

/// A worker's call about its item.
#[derive(Clone)]
pub(super) enum Call {
    Turn(OrchestratorResponse),
    Activity(ActivityResponse),
    Batch(EntityBatchResult),
    Abandon,
}

impl Handler {
    /// Handles the item in a task of its own.
    pub(super) fn spawn(self) {
        tokio::spawn(self.run());
    }

    async fn run(mut self) {
        let (delivery, manner) = (self.delivery.clone(), self.manner());
        if self.is_rejected {
            self.world
                .note(TraceEvent::WorkerMishap(WorkerMishap::Rejected));
        } else {
            self.work().await;
        }
        self.think().await;
        self.world.note_at_worker(|| AtWorker::Finishes {
            delivery: delivery.number,
        });
        match (manner, &delivery.item.work) {
            (Manner::Abandons, _) | (Manner::Fails, Work::Activity(_)) => {
                self.world
                    .note(TraceEvent::WorkerMishap(WorkerMishap::Abandoned));
                self.call(Call::Abandon).await;
            }
            (Manner::Mismatches, _) => {
                self.world
                    .note(TraceEvent::WorkerMishap(WorkerMishap::Mismatch));
                self.call(super::mismatches::unknown_name(&delivery)).await;
            }
            (Manner::Forgets, work) => {
                if matches!(work, Work::Batch(_)) {
                    let forgotten = TraceEvent::WorkerMishap(WorkerMishap::BatchForgotten);
                    self.world.note(forgotten);
                }
                self.world
                    .note(TraceEvent::WorkerMishap(WorkerMishap::Forgotten));
            }
            (_, Work::Turn(turn)) => self.orchestrate(turn, manner).await,
            (_, Work::Batch(batch)) => self.operate(batch, manner).await,
            (_, Work::Activity(activity)) => {
                let result = Call::Activity(self.run_activity(activity));
                self.complete(&[result], manner).await;
            }
        }
        self.world.note_at_worker(|| AtWorker::Releases {
            delivery: delivery.number,
            is_given_back: manner == Manner::Abandons,
        });
    }

    /// Records an event about the delivery, unless that is stale.
    pub(super) fn note(&self, moment: TraceEvent) {
        self.delivery.note(&self.world, moment);
    }

    /// Sends a completion that consists of these calls.
    pub(super) async fn complete(&mut self, calls: &[Call], manner: Manner) {
        let (last, parts) = calls.split_last().expect("at least one call");
        for time in 0..=u32::from(manner == Manner::Twice) {
            if time > 0 {
                self.world
                    .note(TraceEvent::WorkerMishap(WorkerMishap::Repeated));
                self.think().await;
            }
            for part in parts {
                self.call(part.clone()).await;
                sleep(self.rng.millis(0, 200)).await;
            }
            let commits = self.commits();
            self.call(last.clone()).await;
            if self.commits() == commits {
                self.world.note(TraceEvent::WorkerMishap(match last {
                    Call::Batch(_) => WorkerMishap::BatchStale,
                    _ => WorkerMishap::Stale,
                }));
            }
        }
    }

    pub(super) fn commits(&self) -> u32 {
        self.delivery.commits.load(Ordering::Relaxed)
    }

    /// Repeats a call until it succeeds.
    pub(super) async fn call(&mut self, call: Call) {
        while self.call_once(call.clone()).await.is_err() {
            sleep(self.rng.millis(5, 200)).await;
        }
    }

    pub(super) async fn call_once(&self, call: Call) -> Result<(), Status> {
        let mut stub = self.frontend.stub();
        let completion_token = self.delivery.token.clone();
        match (call, self.delivery.item.kind()) {
            (Call::Turn(it), _) => drop(stub.complete_orchestrator_task(it).await?),
            (Call::Activity(it), _) => drop(stub.complete_activity_task(it).await?),
            (Call::Batch(it), _) => drop(stub.complete_entity_task(it).await?),
            (Call::Abandon, WorkKind::Orchestration) => {
                let request = AbandonOrchestrationTaskRequest { completion_token };
                stub.abandon_task_orchestrator_work_item(request).await?;
            }
            (Call::Abandon, WorkKind::Activity) => {
                let request = AbandonActivityTaskRequest { completion_token };
                stub.abandon_task_activity_work_item(request).await?;
            }
            (Call::Abandon, WorkKind::Entity) => {
                let request = AbandonEntityTaskRequest { completion_token };
                stub.abandon_task_entity_work_item(request).await?;
            }
        }
        Ok(())
    }

    fn manner(&mut self) -> Manner {
        if self.is_rejected {
            return Manner::Abandons;
        }
        if self.world.plan().has_mismatches && !self.world.healed() && self.rng.percent(30) {
            return Manner::Mismatches;
        }
        if self.world.healed() || !self.rng.percent(self.world.plan().trouble) {
            return Manner::Properly;
        }
        match self.rng.below(10) {
            0..3 => Manner::Twice,
            3..6 => Manner::InParts,
            6 => Manner::Fails,
            7 | 8 => Manner::Abandons,
            _ => Manner::Forgets,
        }
    }

    /// Takes the time that the plan gives to this item, unless the faults end meanwhile.
    async fn work(&mut self) {
        const STEP: Duration = Duration::from_millis(500);
        let mut left = match &self.delivery.item.work {
            Work::Activity(activity) => super::activities::duration(activity, &mut self.rng),
            Work::Turn(_) => super::turns::duration(&self.delivery.item, self.world.plan()),
            Work::Batch(_) => Duration::ZERO,
        };
        while !left.is_zero() && !self.world.healed() {
            sleep(left.min(STEP)).await;
            left = left.saturating_sub(STEP);
        }
    }

    async fn think(&mut self) {
        match self.rng.below(20) {
            0 if !self.world.healed() => sleep(self.rng.millis(500, 6_000)).await,
            1..8 => sleep(self.rng.millis(1, 80)).await,
            _ => tokio::task::yield_now().await,
        }
        if let Some(thaws) = self.thaws.get().filter(|it| **it > Instant::now()) {
            sleep_until(*thaws).await;
        }
    }
}
