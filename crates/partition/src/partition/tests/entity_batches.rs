//! Batches that are lost or rejected come back smaller, and a signal that is at fault is held.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use longhaul_dispatch::{Capabilities, Claimed, NextMismatch, StreamSpec, WorkKind, WorkerStream};
use longhaul_engine::Command;
use longhaul_engine::batch::{BatchResponse, OperationResult};
use longhaul_engine::history::entity_event::{self, OperationText};
use longhaul_engine::history::event::{self, INBOUND};
use longhaul_types::Timestamp;
use tokio::time::timeout;

use crate::testing::cluster::Cluster;
use crate::testing::{HUB, key};
use crate::{BatchLease, Config, Partition, ProposeError};

const ENTITY: &str = "@chat@ann";

fn signal(name: &str) -> Command {
    let text = OperationText {
        request_id: name,
        operation: name,
        scheduled: None,
        input: None,
        target: ENTITY,
    };
    Command::SignalEntity {
        key: key(ENTITY),
        request_id: name.into(),
        event: entity_event::operation_signaled(INBOUND, Timestamp::EPOCH, text),
        due: None,
    }
}

/// One node, whose replica can crash.
struct Stage(Cluster);

impl Stage {
    /// Starts a node on which signals of these names wait.
    async fn with(names: &str) -> Self {
        let stage = Self(Cluster::start(1, Config::default()).await);
        stage.0.leader(&[0]).await;
        stage.signal(names).await;
        stage
    }

    fn partition(&self) -> Partition {
        self.0.members[0].partition()
    }

    async fn propose(&self, command: Command) {
        self.partition().propose(command).await.expect("committed");
    }

    async fn signal(&self, names: &str) {
        for name in names.split(' ') {
            self.propose(signal(name)).await;
        }
    }

    fn worker(&self) -> WorkerStream {
        self.0.members[0]
            .partitions
            .worker_streams()
            .open(StreamSpec {
                hub: HUB,
                worker_id: None,
                limits: [1; 3],
                filters: None,
                capabilities: Capabilities::default(),
            })
    }

    /// Waits for the next batch. Returns its token and the names of its operations.
    async fn claim(worker: &mut WorkerStream) -> (String, Vec<String>) {
        match worker.next().await {
            Some(Claimed::Batch { token, batch }) => (token, batch.context.names),
            other => panic!("no batch: {other:?}"),
        }
    }

    fn lease(&self, token: &str) -> BatchLease {
        let lease = self.0.members[0]
            .partitions
            .open_token(HUB, WorkKind::Entity, token);
        self.partition()
            .batch_lease(lease.expect("ours"))
            .expect("leased")
    }

    /// Runs batches until no operation waits or one is held, and returns them. The outcome of a batch with `large` cannot be committed, and
    /// a batch with `poison` cannot be run.
    async fn work_off(&self) -> Vec<String> {
        let (partition, mut worker, mut batches) = (self.partition(), self.worker(), Vec::new());
        while self.record().await.pending > 0 && !self.is_held() {
            let (token, names) = Self::claim(&mut worker).await;
            let (batch, lease) = (names.join(" "), self.lease(&token));
            let failure = event::failure_details("Error", "no");
            let response = match batch.contains("poison") {
                true => BatchResponse {
                    failure: Some(failure.clone()),
                    ..BatchResponse::default()
                },
                false => BatchResponse {
                    results: vec![OperationResult::Completed(None); names.len()],
                    state: Some(Bytes::from_static(b"state")),
                    ..BatchResponse::default()
                },
            };
            let done = match batch.contains("large") {
                true => partition.reject_batch(lease, failure).await,
                false => partition.complete_batch(lease, response).await,
            };
            done.expect("committed");
            batches.push(batch);
        }
        batches
    }

    fn is_held(&self) -> bool {
        let shared = &self.partition().shared;
        shared.with_dispatcher(|it| it.holds_signal(&key(ENTITY))) == Some(true)
    }

    fn give_up(&self) {
        let held = self
            .partition()
            .retry_held(&key(ENTITY), NextMismatch::Fails);
        assert_eq!(held.expect("it leads"), 1);
    }

    async fn record(&self) -> crate::Recorded {
        let inspection = self.partition().diagnostics().inspect(&key(ENTITY)).await;
        inspection.expect("it leads").expect("it exists").record
    }

    /// Returns the number of dropped signals that the entity keeps, and the name of the last one.
    async fn dropped(&self) -> (u64, String) {
        let dropped = self.record().await.failures.dropped.expect("kept");
        (dropped.count, dropped.operation.to_string())
    }

    async fn restart(&mut self) {
        self.0.members[0].crash().await;
        self.0.leader(&[0]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_inspection_lists_operations_until_they_are_committed() {
    let stage = Stage::with("a b").await;
    let mut worker = stage.worker();
    Stage::claim(&mut worker).await;
    let next = stage.record().await.next_operations;
    assert_eq!(Vec::from_iter(next.iter().map(|it| &*it.name)), ["a", "b"]);
    drop(worker);
    stage.work_off().await;
    assert_eq!(stage.record().await.next_operations, []);
}

#[tokio::test(start_paused = true)]
async fn a_rejected_signal_is_dropped_and_counted_only_once_an_operator_gives_up() {
    let mut stage = Stage::with("large").await;
    assert_eq!(stage.work_off().await, ["large"]);
    stage.restart().await;
    assert_eq!(stage.work_off().await, ["large"]);
    assert_eq!(stage.record().await.failures.dropped, None);
    stage.give_up();
    assert_eq!(stage.work_off().await, ["large"]);
    let stats = stage
        .partition()
        .diagnostics()
        .take_stats()
        .expect("it leads");
    let counted = &stats.failing[&(HUB, WorkKind::Entity, "chat".into())];
    assert_eq!((counted.count, counted.dropped), (1, 1));
    stage.restart().await;
    assert_eq!(stage.dropped().await, (1, "large".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_held_signal_is_offered_again_when_the_payload_limit_changes() {
    let stage = Stage::with("large").await;
    let mut worker = stage.worker();
    let (token, _) = Stage::claim(&mut worker).await;
    let (partition, failure) = (stage.partition(), event::failure_details("Error", "no"));
    let rejected = partition.reject_batch(stage.lease(&token), failure);
    rejected.await.expect("held");
    let limit = Duration::from_secs(60);
    assert!(timeout(limit, worker.next()).await.is_err());
    stage.0.members[0].partitions.retry_held_entities(HUB);
    let claimed = timeout(limit, Stage::claim(&mut worker)).await;
    assert_eq!(claimed.expect("offered").1, ["large"]);
}

#[tokio::test(start_paused = true)]
async fn a_rejected_batch_is_held_at_the_operation_at_fault_and_new_signals_are_rejected() {
    let stage = Stage::with("a large b").await;
    assert_eq!(stage.work_off().await, ["a large b", "a", "large"]);
    let new = stage.partition().propose(signal("new")).await;
    assert!(matches!(new, Err(ProposeError::EntityHeld)), "{new:?}");
    // The repetition of a signal that was accepted succeeds.
    stage.signal("b").await;
    stage.give_up();
    assert_eq!(stage.work_off().await, ["large", "b"]);
    assert_eq!(stage.dropped().await, (1, "large".to_owned()));
    stage.signal("c d e").await;
    assert_eq!(stage.work_off().await, ["c d e"]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_no_worker_can_run_is_held_at_the_operation_at_fault() {
    let stage = Stage::with("a poison b").await;
    let expected = ["a poison b", "a", "poison b", "poison", "poison"];
    assert_eq!(stage.work_off().await, expected);
    stage.give_up();
    assert_eq!(stage.work_off().await, ["poison", "b"]);
    assert_eq!(stage.dropped().await, (1, "poison".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_was_lost_with_its_worker_comes_back_smaller() {
    let stage = Stage::with("a b c d e f g h").await;
    let (_, lost) = Stage::claim(&mut stage.worker()).await;
    assert_eq!(lost.len(), 8);
    assert_eq!(stage.work_off().await, ["a", "b c", "d e f g", "h"]);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_begins_with_small_batches() {
    let mut stage = Stage::with("a b c d").await;
    stage.restart().await;
    assert_eq!(stage.work_off().await, ["a", "b c", "d"]);
}
