//! The failures that an entity keeps, and for how long.

use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::batch::{
    BatchContext, BatchDecision, BatchResponse, ComputedBatch, EntityAction, OperationResult,
    from_computed, give_up,
};
use longhaul_engine::client_messages::{ClientMessage, Content, Request};
use longhaul_engine::command::{CompleteBatch, PurgeTarget};
use longhaul_engine::entity::{Caller, DROPPED_WINDOW, FAILED_WINDOW, Failures, Operation};
use longhaul_engine::history::entity_event::{self, OperationText};
use longhaul_engine::history::event::{self, INBOUND};
use longhaul_engine::history::failure::innermost;
use longhaul_engine::message::{Message, MessageBody};
use longhaul_engine::{Command, Effect, FeatureLevel, Reply};
use longhaul_types::{ExecutionId, InstanceId};

use crate::support::{Cluster, START};

const ENTITY: &str = "@chat@ann";

/// Sends operations of these names, and takes their batch. A name that ends with `?` is a call. It is also the request's id.
fn batch(cluster: &mut Cluster, names: &[&str]) -> BatchContext {
    for name in names {
        let text = OperationText {
            request_id: name,
            operation: name,
            scheduled: None,
            input: None,
            target: ENTITY,
        };
        let caller = name.ends_with('?').then(|| Caller {
            instance: InstanceId::trusted("caller"),
            execution: ExecutionId::new("its-execution"),
        });
        let event = match &caller {
            Some(it) => {
                entity_event::operation_called(INBOUND, START, text, (&it.instance, &it.execution))
            }
            None => entity_event::operation_signaled(INBOUND, START, text),
        };
        let operation = Operation {
            caller,
            request_id: (*name).into(),
            event,
        };
        let message = Message {
            target: Cluster::key(ENTITY),
            body: MessageBody::Operation {
                operation,
                sender: None,
                due: None,
            },
        };
        cluster.apply(0, Command::Send(Box::new(message)));
    }
    cluster.take_batch(ENTITY).expect("ready").context
}

fn error(message: &str) -> Bytes {
    event::failure_details("Error", message)
}

/// Commits a batch, and returns the failures that the leader is told.
fn commit(cluster: &mut Cluster, batch: CompleteBatch) -> [String; 2] {
    let outcome = cluster.apply(0, Command::CompleteBatch(Box::new(batch)));
    let told = outcome.effects.into_iter().find_map(|effect| match effect {
        Effect::OperationsFailed { failures, .. } => Some(failures),
        _ => None,
    });
    texts(&told.unwrap_or_default())
}

fn run(cluster: &mut Cluster, names: &[&str], response: BatchResponse) -> [String; 2] {
    let context = batch(cluster, names);
    match cluster.judge(&context, response) {
        BatchDecision::Commit(batch) => commit(cluster, *batch),
        other => panic!("not committed: {other:?}"),
    }
}

fn reject(cluster: &mut Cluster, names: &[&str]) -> [String; 2] {
    let batch = give_up(&batch(cluster, names), &error("too large"), cluster.now);
    commit(cluster, batch)
}

fn response_with(results: Vec<OperationResult>, state: Option<&'static str>) -> BatchResponse {
    BatchResponse {
        results,
        state: state.map(Into::into),
        ..BatchResponse::default()
    }
}

fn thrown(message: &str) -> OperationResult {
    OperationResult::Failed(error(message))
}

const DONE: OperationResult = OperationResult::Completed(None);

/// Returns the failed operations and the dropped signals as texts.
fn texts(failures: &Failures) -> [String; 2] {
    [&failures.failed, &failures.dropped].map(|counted| {
        counted.as_ref().map_or_else(String::new, |it| {
            let (_, message) = innermost(&it.details).expect("well-formed");
            format!("{} {}: {message}", it.count, it.operation)
        })
    })
}

fn kept(cluster: &Cluster) -> [String; 2] {
    texts(&cluster.entity(ENTITY).expect("it has a record").failures)
}

#[test]
fn failures_add_up_and_neither_a_success_nor_an_error_hides_a_dropped_signal() {
    let mut cluster = Cluster::new(1);
    let told = reject(&mut cluster, &["one", "ask?", "two"]);
    assert_eq!(told, ["1 ask?: too large", "2 two: too large"]);
    let results = vec![thrown("first"), thrown("second"), DONE];
    let told = run(
        &mut cluster,
        &["get?", "add", "fine"],
        response_with(results, Some("1")),
    );
    assert_eq!(told, ["2 add: second", ""]);
    assert_eq!(
        run(
            &mut cluster,
            &["fine"],
            response_with(vec![DONE], Some("2"))
        ),
        ["", ""]
    );
    assert_eq!(kept(&cluster), ["3 add: second", "2 two: too large"]);
}

#[test]
fn a_stale_completion_counts_no_failure() {
    let mut cluster = Cluster::new(1);
    let batch = give_up(&batch(&mut cluster, &["say"]), &error("too large"), START);
    commit(&mut cluster, batch.clone());
    assert_eq!(commit(&mut cluster, batch), ["", ""]);
    assert_eq!(kept(&cluster), ["", "1 say: too large"]);
}

#[test]
fn a_result_that_is_too_large_fails_a_call_but_no_signal() {
    let results = vec![OperationResult::TooLarge(error("too large")); 2];
    let told = run(
        &mut Cluster::new(1),
        &["get?", "add"],
        response_with(results, Some("1")),
    );
    assert_eq!(told, ["1 get?: too large", ""]);
}

#[test]
fn a_signal_to_an_invalid_id_counts_as_dropped_by_its_sender() {
    let signal = |target: &str| EntityAction::Signal {
        target: target.into(),
        operation: "notify".into(),
        input: None,
        scheduled: None,
    };
    let response = BatchResponse {
        actions: vec![
            signal(&format!("@user@{}", "x".repeat(100))),
            signal("@user@bob"),
        ],
        ..response_with(vec![DONE], Some("1"))
    };
    let [failed, dropped] = run(&mut Cluster::new(1), &["say"], response);
    assert_eq!(failed, "");
    assert!(
        dropped.starts_with("1 notify: ") && dropped.ends_with("this one has 106"),
        "{dropped}"
    );
}

#[test]
fn the_failed_calls_and_dropped_signals_of_a_client_are_kept_too() {
    let mut cluster = Cluster::new(1);
    let context = batch(&mut cluster, &["good?", "bad?"]);
    let message = |content| ClientMessage {
        target: "caller".into(),
        execution: None,
        content,
    };
    let contents = [
        Content::Event(entity_event::operation_failed(START, "bad?", &error("no"))),
        Content::Event(entity_event::operation_completed(START, "good?", None)),
        Content::Operation(Request {
            caller: None,
            id: String::new(),
            operation: "notify".into(),
            input: None,
            scheduled: None,
        }),
    ];
    let computed = ComputedBatch {
        done: 2,
        state: Some("1".into()),
        messages: contents.map(message).into(),
        response_id: 9,
    };
    let batch = from_computed(&context, computed, START, &mut || cluster.fresh());
    commit(&mut cluster, batch.expect("it fits"));
    let [failed, dropped] = kept(&cluster);
    assert_eq!(failed, "1 bad?: no");
    assert!(dropped.starts_with("1 notify: "), "{dropped}");
}

#[test]
fn before_the_upgrade_the_leader_is_told_but_the_record_is_that_of_earlier_releases() {
    let (mut told, mut untold) = (Cluster::new(1), Cluster::new(1));
    told.set_level(FeatureLevel::V0_3);
    untold.set_level(FeatureLevel::V0_3);
    assert_eq!(reject(&mut told, &["say"]), ["", "1 say: too large"]);
    let earlier = CompleteBatch {
        failures: Failures::default(),
        ..give_up(&batch(&mut untold, &["say"]), &error("too large"), START)
    };
    commit(&mut untold, earlier);
    assert_eq!(told.entity(ENTITY), untold.entity(ENTITY));
}

#[test]
fn failures_keep_the_record_of_an_entity_without_a_state_for_a_while() {
    let (mut failed, mut dropped) = (Cluster::new(1), Cluster::new(1));
    run(
        &mut failed,
        &["say"],
        response_with(vec![thrown("no")], None),
    );
    reject(&mut dropped, &["say"]);
    for (mut cluster, window) in [(failed, FAILED_WINDOW), (dropped, DROPPED_WINDOW)] {
        let mut exists_after = |time| {
            cluster.pass(time);
            cluster.apply(0, Command::ExpireEntities(vec![Cluster::key(ENTITY)]));
            cluster.entity(ENTITY).is_some()
        };
        assert!(exists_after(window - Duration::from_secs(1)));
        assert!(!exists_after(Duration::from_secs(61)));
    }
}

#[test]
fn a_deletion_forgets_the_failures() {
    let purge = || Command::Purge {
        targets: vec![PurgeTarget {
            key: Cluster::key(ENTITY),
            completed_at: None,
        }],
    };
    for (state, count) in [(Some("1"), 1), (None, 0)] {
        let mut cluster = Cluster::new(1);
        run(
            &mut cluster,
            &["say"],
            response_with(vec![thrown("no")], state),
        );
        assert_eq!(
            cluster.apply(0, purge()).reply,
            Reply::Purged { count, live: 0 }
        );
        assert_eq!(kept(&cluster), ["", ""]);
    }
    let mut cluster = Cluster::new(1);
    run(
        &mut cluster,
        &["say"],
        response_with(vec![thrown("no")], Some("1")),
    );
    run(&mut cluster, &["delete"], response_with(vec![DONE], None));
    assert_eq!(kept(&cluster), ["", ""]);
}
