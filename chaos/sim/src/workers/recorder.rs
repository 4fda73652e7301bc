//! Records work items when their leader hands them out, and completions when it commits them. Workers learn of the first
//! late, and cannot tell an accepted completion from a stale one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::{Claimed, LeaseId, WorkKind};
use longhaul_engine::batch::BatchResponse;
use longhaul_engine::turn::TurnResponse;
use longhaul_frontend::{CommitInterceptor, RemoteEncoder};
use longhaul_partition::{
    ActivityLease, ActivityResult, BatchLease, Partition, Partitions, ProposeError, TurnLease,
};
use longhaul_proto::sidecar::{OrchestrationTraceContext, TaskFailureDetails, WorkItem};
use longhaul_routing::claims::Encoder;
use parking_lot::Mutex;
use prost::Message;

use super::deliveries::{Delivery, Item};
use super::mismatches;
use crate::clients::key_of;
use crate::sabotage::Sabotage;
use crate::trace_event::{TraceEvent, WorkerMishap};
use crate::world::{HUB, ProcessId, World};

const PROMISE: &str = "a completion counts only for its own work";

/// Records what one process does with work items.
#[derive(Clone)]
pub(crate) struct Recorder {
    world: World,
    pub(super) process: ProcessId,
    partitions: Partitions,
}

impl Recorder {
    pub(crate) fn new(world: &World, process: ProcessId, partitions: &Partitions) -> Self {
        Self {
            world: world.clone(),
            process,
            partitions: partitions.clone(),
        }
    }

    /// Returns the delivery of an item that a stream of this process has just yielded.
    pub(super) fn arrived(&self, item: WorkItem) -> Result<Arc<Delivery>, String> {
        match self.by_token(&item.completion_token) {
            Some(delivery) if delivery.travels => {
                self.world.note(TraceEvent::Travelled {
                    delivery: delivery.number,
                });
                Ok(delivery)
            }
            _ => self.hand_out(item, false),
        }
    }

    fn by_token(&self, token: &str) -> Option<Arc<Delivery>> {
        let key = self.partitions.instance_of_token(HUB, token)?;
        let deliveries = self.world.deliveries();
        deliveries.latest(key.id.as_str(), |it| it.token == token)
    }

    /// Records that an item of a partition that this process leads was handed out.
    fn hand_out(&self, item: WorkItem, travels: bool) -> Result<Arc<Delivery>, String> {
        let token = item.completion_token;
        let item = Item::read(item.request.ok_or("a work item is empty")?)?;
        let lease = self.partitions.open_token(HUB, item.kind(), &token);
        let number = self.world.number();
        let late = !self.leads(&item.instance);
        // The result of an activity is accepted while the orchestration waits for it, even if a deposed leader handed
        // the activity out.
        let is_stale = late && item.kind() != WorkKind::Activity;
        if late {
            self.world
                .note(TraceEvent::WorkerMishap(WorkerMishap::HandedOutLate));
        }
        let delivery = Arc::new(Delivery {
            number,
            unrecorded: Mutex::new(is_stale.then(Vec::new)),
            travels,
            token,
            lease: lease.ok_or("a work item has an invalid token")?,
            item,
            commits: AtomicU32::new(0),
        });
        delivery.note(&self.world, delivery.item.handed_out(number, late));
        self.world.deliveries().add(&delivery);
        Ok(delivery)
    }

    fn leads(&self, instance: &str) -> bool {
        if self.world.plan().alone {
            return true;
        }
        let key = key_of(instance);
        // The replica that has leased the item may not have applied a split that this node knows of.
        let owner = self
            .partitions
            .all_hosted()
            .into_iter()
            .rfind(|it| it.range().covers(key.hashed()) && it.diagnostics().stats().leads);
        let id = owner.map_or_else(|| self.partitions.map().at(key.hashed()), |it| it.id());
        if let Some(partition) = self.partitions.hosted(id) {
            let leadership = *partition.leadership().borrow();
            self.world.observe(self.process, id, &leadership);
        }
        self.world.leader(id) == Some(self.process)
    }

    /// Returns the delivery whose lease a completion has found, and checks that it could have got no other completion. `signed`
    /// names the delivery that was completed.
    fn leased(&self, signed: &str, lease: LeaseId) -> Arc<Delivery> {
        let deliveries = self.world.deliveries();
        let completed = deliveries.named_in(signed).expect("completions are signed");
        completed.commits.fetch_add(1, Ordering::Relaxed);
        if completed.lease == lease {
            return completed;
        }
        let leased = deliveries.latest(&completed.item.instance, |it| it.lease == lease);
        // The result of a superseded delivery has no lease, only the fingerprint of its activity.
        let superseded = || {
            let is_same = |it: &Delivery| it.lease.nonce == lease.nonce;
            deliveries.latest(&completed.item.instance, is_same)
        };
        let leased = leased.or_else(superseded).expect("every lease is recorded");
        if !completed.item.is_completed_like(&leased.item) {
            let (leased, completed) = (leased.number, completed.number);
            let text = format!("delivery {leased} gets the completion of delivery {completed}");
            self.world.broken(PROMISE, text);
        }
        leased
    }

    /// Waits for a commit, and records if its outcome is unknown.
    async fn commit<T>(
        &self,
        committing: impl Future<Output = Result<T, ProposeError>>,
    ) -> Result<T, ProposeError> {
        let outcome = committing.await;
        if matches!(outcome, Err(ProposeError::Unknown(_))) {
            self.world
                .note(TraceEvent::WorkerMishap(WorkerMishap::NoOutcome));
        }
        outcome
    }

    /// Records that a completion was accepted.
    fn note_taken(&self, delivery: &Delivery) {
        let taken = delivery.item.taken(delivery.number);
        if delivery.is_stale() {
            let promise = "deposed leaders commit nothing";
            self.world.broken(promise, taken.to_string());
        } else {
            self.world.note(taken);
        }
    }
}

impl Encoder for Recorder {
    fn encode(&self, claimed: &Claimed) -> Result<Bytes, String> {
        let encoded = RemoteEncoder.encode(claimed)?;
        if !self.world.plan().records_work {
            return Ok(encoded);
        }
        let item = WorkItem::decode(encoded.clone()).map_err(|error| error.to_string());
        if let Err(problem) = item.and_then(|item| self.hand_out(item, true)) {
            self.world.broken("work items can be read", problem);
        }
        Ok(encoded)
    }
}

impl CommitInterceptor for Recorder {
    fn turn<'a>(
        &'a self,
        partition: &'a Partition,
        mut lease: TurnLease,
        mut response: TurnResponse,
    ) -> BoxFuture<'a, Result<(), ProposeError>> {
        let trace = OrchestrationTraceContext::decode(response.trace.clone().unwrap_or_default());
        let signed = trace.ok().and_then(|it| it.span_id).unwrap_or_default();
        if signed == mismatches::SIGNATURE {
            return async move { partition.complete_turn(lease, response).await.map(drop) }.boxed();
        }
        let delivery = self.leased(&signed, lease.id());
        match self.world.sabotage() {
            Sabotage::TornTurn => response.actions.truncate(1),
            Sabotage::UncheckedEarlyTurn => lease.forget_early_message(),
            _ => {}
        }
        async move {
            if self
                .commit(partition.complete_turn(lease, response))
                .await?
            {
                self.note_taken(&delivery);
            } else {
                let dropped = TraceEvent::WorkerMishap(WorkerMishap::EarlyTurnDropped);
                self.world.note(dropped);
            }
            Ok(())
        }
        .boxed()
    }

    fn activity<'a>(
        &'a self,
        partition: &'a Partition,
        lease: ActivityLease,
        result: ActivityResult,
    ) -> BoxFuture<'a, Result<(), ProposeError>> {
        let signed = match &result {
            ActivityResult::Completed(result) => {
                String::from_utf8_lossy(result.as_deref().unwrap_or_default()).into_owned()
            }
            ActivityResult::Failed(failure) => {
                let failure = TaskFailureDetails::decode(failure.clone());
                failure.unwrap_or_default().error_message
            }
        };
        if signed.ends_with(mismatches::SIGNATURE) {
            return partition.complete_activity(lease, result).boxed();
        }
        let delivery = self.leased(&signed, lease.id());
        async move {
            if self.world.sabotage() != Sabotage::LostResult {
                self.commit(partition.complete_activity(lease, result))
                    .await?;
            }
            self.note_taken(&delivery);
            Ok(())
        }
        .boxed()
    }

    fn batch<'a>(
        &'a self,
        partition: &'a Partition,
        token: &'a str,
        lease: BatchLease,
        response: BatchResponse,
    ) -> BoxFuture<'a, Result<(), ProposeError>> {
        let delivery = self.by_token(token).expect("every lease is recorded");
        delivery.commits.fetch_add(1, Ordering::Relaxed);
        if delivery.is_stale() && self.leads(&delivery.item.instance) {
            let unrecorded = delivery.unrecorded.lock().take();
            for moment in unrecorded.into_iter().flatten() {
                self.world.note(moment);
            }
        }
        let has_run = response.failure.is_none() && !mismatches::is_in_batch(&response);
        async move {
            if !has_run || self.world.sabotage() != Sabotage::LostBatch {
                self.commit(partition.complete_batch(lease, response))
                    .await?;
            }
            if has_run {
                self.note_taken(&delivery);
            }
            Ok(())
        }
        .boxed()
    }
}
