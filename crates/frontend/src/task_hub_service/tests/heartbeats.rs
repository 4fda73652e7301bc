//! Tests heartbeats and late results, on the leader's node and on another one.

use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_partition::Awaited;
use longhaul_proto::backend::v1::AddEventRequest;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::work_item::Request;
use longhaul_proto::sidecar::{
    ActivityResponse, EventRaisedEvent, GetWorkItemsRequest, HistoryEvent, OrchestrationInstance,
    OrchestratorAction, OrchestratorResponse, RaiseEventRequest, WorkItem,
};
use longhaul_types::{HubId, InstanceId};
use serde_json::json;
use tonic::{Code, Streaming};

use super::{start, terminate};
use crate::Config;
use crate::testing::{Client, Node, schedules, terminates};

/// A worker with one slot for activities, which responds only when it is told to.
struct SlowWorker {
    client: Client,
    items: Streaming<WorkItem>,
}

impl SlowWorker {
    async fn connect(mut client: Client) -> Self {
        let request = GetWorkItemsRequest {
            max_concurrent_activity_work_items: 1,
            ..Default::default()
        };
        let items = client
            .get_work_items(request)
            .await
            .expect("opened")
            .into_inner();
        Self { client, items }
    }

    async fn next(&mut self) -> (Request, String) {
        loop {
            let item = tokio::time::timeout(Duration::from_secs(30), self.items.message()).await;
            let item = item.expect("in time").expect("no error").expect("open");
            match item.request {
                Some(Request::HealthPing(_)) | None => {}
                Some(request) => return (request, item.completion_token),
            }
        }
    }

    async fn turn(&mut self, action: OrchestratorAction) {
        let (Request::OrchestratorRequest(turn), completion_token) = self.next().await else {
            panic!("not a turn");
        };
        let response = OrchestratorResponse {
            instance_id: turn.instance_id,
            actions: vec![action],
            completion_token,
            ..Default::default()
        };
        self.client
            .complete_orchestrator_task(response)
            .await
            .expect("committed");
    }

    /// Starts an instance, and takes its activity. Returns the completion token.
    async fn take_activity(&mut self, id: &str) -> String {
        start(&mut self.client, id).await;
        self.turn(schedules(3, "Import")).await;
        self.next().await.1
    }

    async fn heartbeat(&mut self, id: &str, data: serde_json::Value) -> Result<(), Code> {
        let request = RaiseEventRequest {
            instance_id: id.to_owned(),
            name: "Longhaul.Heartbeat".to_owned(),
            input: Some(data.to_string()),
        };
        self.client
            .raise_event(request)
            .await
            .map(drop)
            .map_err(|it| it.code())
    }
}

async fn progress(node: &Node, id: &str) -> Option<String> {
    let key = InstanceKey::new(HubId(1), InstanceId::trusted(id));
    let partitions = node.partitions.all_hosted();
    let partition = partitions
        .iter()
        .find(|it| it.range().covers(key.hashed()))?;
    let inspection = partition
        .diagnostics()
        .inspect(&key)
        .await
        .expect("it leads")?;
    match inspection.awaited.into_iter().next()? {
        Awaited::Activity { standing, .. } => Some(standing?.heartbeat?.progress?.to_string()),
        _ => None,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_heartbeat_reaches_the_leader_and_causes_no_log_entry() {
    for is_remote in [false, true] {
        let (node, neighbour) = Node::start_beside(Config::default()).await;
        let (client, mut backend) = match is_remote {
            true => (neighbour.client(), neighbour.backend()),
            false => (node.client(), node.backend()),
        };
        let mut worker = SlowWorker::connect(client).await;
        let token = worker.take_activity("a").await;
        let partitions = node.partitions.all_hosted();
        let logs = || Vec::from_iter(partitions.iter().map(|it| it.group().last_written()));
        let before = (logs(), node.state());

        for (data, shown) in [
            (json!({"task": 3, "progress": "row 1"}), "row 1".to_owned()),
            (json!({"token": token, "progress": 2}), "2".to_owned()),
            (json!("東".repeat(400)), "東".repeat(341)),
        ] {
            assert_eq!(worker.heartbeat("a", data).await, Ok(()));
            assert_eq!(progress(&node, "a").await, Some(shown));
        }
        let raised = EventType::EventRaised(EventRaisedEvent {
            name: "longhaul.heartbeat".to_owned(),
            input: Some(r#"{"Progress":"added"}"#.to_owned()),
        });
        let added = backend.add_event(AddEventRequest {
            instance: Some(OrchestrationInstance {
                instance_id: "a".to_owned(),
                execution_id: None,
            }),
            event: Some(HistoryEvent {
                event_type: Some(raised),
                ..Default::default()
            }),
        });
        added.await.expect("taken");
        assert_eq!(progress(&node, "a").await.as_deref(), Some("added"));
        for (id, data, code) in [
            ("a", json!({"task": 4}), Code::FailedPrecondition),
            ("purged", json!(null), Code::FailedPrecondition),
            ("a", json!({"task": "Import"}), Code::InvalidArgument),
        ] {
            assert_eq!(worker.heartbeat(id, data).await, Err(code));
        }
        assert_eq!((logs(), node.state()), before);
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_terminated_activity_is_told_to_stop_and_keeps_its_slot_until_it_returns() {
    for (is_remote, has_token) in [(false, true), (true, true), (false, false), (true, false)] {
        let (node, neighbour) = Node::start_beside(Config::default()).await;
        let client = if is_remote {
            neighbour.client()
        } else {
            node.client()
        };
        let mut worker = SlowWorker::connect(client).await;
        let token = worker.take_activity("a").await;
        terminate(&mut worker.client, "a").await;
        worker.turn(terminates()).await;
        assert_eq!(
            worker.heartbeat("a", json!(null)).await,
            Err(Code::FailedPrecondition)
        );

        // With a free slot, the activity of b would arrive before the turn of c.
        for id in ["b", "c"] {
            start(&mut worker.client, id).await;
            worker.turn(schedules(1, "Import")).await;
        }
        let late = ActivityResponse {
            instance_id: "a".to_owned(),
            task_id: 3,
            completion_token: if has_token { token } else { String::new() },
            ..Default::default()
        };
        worker
            .client
            .complete_activity_task(late)
            .await
            .expect("accepted");
        assert!(matches!(worker.next().await.0, Request::ActivityRequest(_)));
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_canceled_activity_is_told_to_stop_and_its_cleanup_is_not() {
    let (node, neighbour) = Node::start_beside(Config::default()).await;
    let mut worker = SlowWorker::connect(neighbour.client()).await;
    let token = worker.take_activity("a").await;
    let cancel = RaiseEventRequest {
        instance_id: "a".to_owned(),
        name: "longhaul.cancel".to_owned(),
        input: None,
    };
    worker.client.raise_event(cancel).await.expect("canceled");
    // The leader decides which calls are canceled in a commit of its own.
    let stopped = async { while worker.heartbeat("a", json!(null)).await.is_ok() {} };
    tokio::time::timeout(Duration::from_secs(30), stopped)
        .await
        .expect("in time");
    for data in [
        json!({"task": 3}),
        json!({"token": token, "progress": "stopping"}),
    ] {
        assert_eq!(
            worker.heartbeat("a", data).await,
            Err(Code::FailedPrecondition)
        );
    }
    assert_eq!(progress(&node, "a").await.as_deref(), Some("stopping"));

    let returned = ActivityResponse {
        instance_id: "a".to_owned(),
        task_id: 3,
        completion_token: token,
        ..Default::default()
    };
    worker
        .client
        .complete_activity_task(returned)
        .await
        .expect("committed");
    worker.turn(schedules(4, "Undo")).await;
    let (_, token) = worker.next().await;
    for data in [json!(null), json!({"task": 4}), json!({"token": token})] {
        assert_eq!(worker.heartbeat("a", data).await, Ok(()));
    }
    node.stop().await;
}
