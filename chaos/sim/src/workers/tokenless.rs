//! Workers that echo no completion tokens, are slow, and run their turns and activities one after the other.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::WorkKind;
use longhaul_frontend::CompletionContext;
use longhaul_partition::{Partition, ProposeError};
use longhaul_proto::sidecar::OrchestratorResponse;
use longhaul_routing::{CompletionHandler, CompletionKind, CompletionResult, ForwardedCompletion};
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::deliveries::{Delivery, Turn, Work};
use super::handler::{Call, Handler, Manner};
use super::{USER_AGENT, Worker};
use crate::clients::key_of;
use crate::sabotage::Sabotage;
use crate::trace_event::{TraceEvent, WorkerMishap};
use crate::world::{HUB, World};

/// The user agent of Go 0.6, whose activities get aliases.
const GO: &str = "grpc-go/1.53.0";

/// A slow item takes up to 100 times as long, unless the faults end meanwhile.
const SLOW_STEP: Duration = Duration::from_millis(100);

/// Far more items than a stream gets while its worker runs one.
const QUEUED_MAX: usize = 10_000;

impl Worker {
    /// Opens a stream, and runs its items in order, also after it has ended. Batches of entities always have tokens.
    pub(super) async fn serve_in_order(&mut self) {
        let agent = match self.world.sabotage() {
            Sabotage::NoTaskAliases => USER_AGENT,
            _ => GO,
        };
        let (queue, mut queued) = mpsc::channel(QUEUED_MAX);
        let receiving = self.serve(agent, move |handler| {
            if handler.delivery.item.kind() == WorkKind::Entity {
                handler.spawn();
            } else {
                let has_room = queue.try_send(handler).is_ok();
                assert!(has_room, "a worker has more than {QUEUED_MAX} items");
            }
        });
        let running = async {
            while let Some(handler) = queued.recv().await {
                Handler::run_without_token(handler).await;
            }
        };
        tokio::join!(biased; receiving, running);
    }
}

impl Handler {
    async fn run_without_token(mut self) {
        let steps = match self.rng.below(30) {
            0 => self.rng.between(5, 100),
            1..4 => self.rng.between(1, 5),
            _ => 0,
        };
        for _ in 0..steps {
            if !self.world.healed() {
                sleep(SLOW_STEP).await;
            }
        }
        let delivery = self.delivery.clone();
        match &delivery.item.work {
            Work::Turn(turn) => self.orchestrate_without_token(turn).await,
            Work::Activity(activity) => {
                let mut response = self.run_activity(activity);
                response.completion_token.clear();
                let calls = [Call::Activity(response)];
                self.complete(&calls, Manner::Properly).await;
            }
            Work::Batch(_) => unreachable!("batches are not queued"),
        }
    }

    /// Completes a turn once. The leader counts such completions, and could not recognise a repetition.
    async fn orchestrate_without_token(&mut self, turn: &Turn) {
        let Some(mut response) = self.run_orchestrator(turn, turn.new.len()) else {
            return;
        };
        response.completion_token = match self.world.sabotage() {
            Sabotage::UnconfirmedCompletion => self.latest_token(),
            _ => String::new(),
        };
        let key = key_of(&self.delivery.item.instance);
        let leader = self.frontend.router.client(&key).here();
        if leader
            .as_ref()
            .is_some_and(|it| !is_within_promise(&self.world, it, &self.delivery))
        {
            return self
                .world
                .note(TraceEvent::WorkerMishap(WorkerMishap::Stale));
        }
        let is_leased = leader.is_some_and(|it| it.knows(self.delivery.lease));
        let commits = self.commits();
        if self.call_once(Call::Turn(response)).await.is_ok() && self.commits() == commits {
            self.world.note(TraceEvent::WorkerMishap(if is_leased {
                WorkerMishap::Unconfirmed
            } else {
                WorkerMishap::Stale
            }));
        }
    }
}

/// Returns whether a leader may get a completion without a token. The promise covers one completion for each instance to the
/// turns of earlier leaders. Further ones get lost.
fn is_within_promise(world: &World, leader: &Partition, completed: &Delivery) -> bool {
    let inherits = |it| world.deliveries().inherit(it, &completed.item.instance);
    leader.successor_of(completed.lease).is_none_or(inherits)
}

/// Handles forwarded completions as a server does, except for those that [`is_within_promise`] excludes.
pub(crate) struct WithinPromise(pub(crate) World, pub(crate) CompletionContext);

impl WithinPromise {
    /// Returns the turn that a completion is for, if it has no token.
    fn tokenless_turn(&self, completion: &ForwardedCompletion) -> Option<Arc<Delivery>> {
        if !self.0.plan().without_tokens || completion.kind != CompletionKind::Turn {
            return None;
        }
        let response = OrchestratorResponse::decode(completion.message.clone()).ok();
        let response = response.filter(|it| it.completion_token.is_empty())?;
        let signed = response.orchestration_trace_context?.span_id?;
        self.0.deliveries().named_in(&signed)
    }
}

impl CompletionHandler for WithinPromise {
    fn complete(
        &self,
        partition: Partition,
        completion: ForwardedCompletion,
    ) -> BoxFuture<'static, Result<CompletionResult, ProposeError>> {
        let completed = self.tokenless_turn(&completion);
        if completed.is_none_or(|it| is_within_promise(&self.0, &partition, &it)) {
            return self.1.complete(partition, completion);
        }
        async move {
            partition.reject_stale(HUB, WorkKind::Orchestration).await?;
            Ok(CompletionResult::Nothing)
        }
        .boxed()
    }
}
