//! Tests the traces that the server starts for instances without a trace context.

use std::collections::BTreeSet;

use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::operation_action::OperationActionType;
use longhaul_proto::sidecar::operation_result::ResultType;
use longhaul_proto::sidecar::{
    EntityBatchResult, OperationAction, OperationResult, SignalEntityRequest,
    StartNewOrchestrationAction, TraceContext,
};
use longhaul_types::TraceParent;

use super::start;
use crate::Config;
use crate::testing::{Node, Worker, completes};

/// Completes the next instance, and returns its `traceparent`.
async fn next_trace(worker: &mut Worker) -> Option<String> {
    let mut found = None;
    let turn = worker.turn(|turn| {
        found = turn
            .new_events
            .iter()
            .find_map(|event| match &event.event_type {
                Some(EventType::ExecutionStarted(it)) => it.parent_trace_context.clone(),
                _ => None,
            });
        vec![completes("1")]
    });
    turn.await;
    found.map(|it| it.trace_parent)
}

/// Has an entity start instances with these contexts, as a schedule does.
async fn start_by_entity(node: &Node, worker: &mut Worker, contexts: Vec<Option<TraceContext>>) {
    let signal = SignalEntityRequest {
        instance_id: "@schedule@s".to_owned(),
        name: "Run".to_owned(),
        ..Default::default()
    };
    node.client().signal_entity(signal).await.expect("taken");
    let actions = (0..).zip(contexts).map(|(id, parent_trace_context)| {
        let start = StartNewOrchestrationAction {
            name: "Order".to_owned(),
            parent_trace_context,
            ..Default::default()
        };
        OperationAction {
            id,
            operation_action_type: Some(OperationActionType::StartNewOrchestration(start)),
        }
    });
    let result = EntityBatchResult {
        results: vec![OperationResult {
            result_type: Some(ResultType::Success(Default::default())),
        }],
        actions: actions.collect(),
        ..Default::default()
    };
    worker.batch(|_| result).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn instances_without_a_context_get_traces_of_their_own_only_if_configured() {
    let given = TraceContext {
        trace_parent: TraceParent::start("caller", 0).to_string(),
        ..Default::default()
    };
    for (start_trace_percent, expected) in [(0, 0), (100, 3)] {
        let config = Config {
            start_trace_percent,
            ..Config::default()
        };
        let node = Node::start(config).await;
        let mut worker = Worker::connect(node.client()).await;
        start_by_entity(&node, &mut worker, vec![None, None, Some(given.clone())]).await;
        start(&mut node.client(), "a").await;
        let mut traces = BTreeSet::new();
        for _ in 0..4 {
            traces.extend(next_trace(&mut worker).await);
        }
        assert!(traces.remove(&given.trace_parent), "{traces:?}");
        assert_eq!(traces.len(), expected, "{traces:?}");
        assert!(traces.iter().all(|it| it.ends_with("-01")), "{traces:?}");
        node.stop().await;
    }
}
