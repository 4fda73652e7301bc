//! Tests clients that compute turns, on a node in memory.

mod cancellations;
mod deliveries;
mod entities;
mod events;
mod load;
mod sessions;
mod together;
mod turns;

use std::time::Duration;

use longhaul_proto::backend::v1::*;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::work_item::Request as Item;
use longhaul_proto::sidecar::*;
use tonic::Streaming;
use tonic::metadata::MetadataValue;

use crate::Config;
use crate::testing::{BackendClient, Node};

/// Maximum time to wait; far longer than anything takes.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A client with a worker stream.
struct Host {
    client: BackendClient,
    items: Streaming<WorkItem>,
}

impl Host {
    async fn connect(client: BackendClient) -> Self {
        Self::named(client, "host").await
    }

    async fn named(mut client: BackendClient, worker_id: &'static str) -> Self {
        let mut request = tonic::Request::new(GetWorkItemsRequest::default());
        let name = MetadataValue::from_static(worker_id);
        request.metadata_mut().insert("workerid", name);
        let items = client.get_work_items(request).await;
        let items = items.expect("opened").into_inner();
        Self { client, items }
    }

    /// Returns the next item that is not a ping.
    async fn next(&mut self) -> (Item, String) {
        loop {
            let item = tokio::time::timeout(TIMEOUT, self.items.message()).await;
            let item = item.expect("in time").expect("no error").expect("goes on");
            match item.request {
                Some(Item::HealthPing(_)) | None => {}
                Some(request) => return (request, item.completion_token),
            }
        }
    }

    async fn turn(&mut self) -> (OrchestratorRequest, String) {
        match self.next().await {
            (Item::OrchestratorRequest(turn), token) => (turn, token),
            (other, _) => panic!("not a turn: {other:?}"),
        }
    }

    async fn activity(&mut self) -> (ActivityRequest, String) {
        match self.next().await {
            (Item::ActivityRequest(activity), token) => (activity, token),
            (other, _) => panic!("not an activity: {other:?}"),
        }
    }

    async fn batch(&mut self) -> (EntityRequest, String) {
        match self.next().await {
            (Item::EntityRequestV2(batch), token) => (batch, token),
            (other, _) => panic!("not a batch: {other:?}"),
        }
    }

    async fn complete(&mut self, request: CompleteOrchestrationWorkItemRequest) {
        let completed = self.client.complete_orchestration_work_item(request).await;
        completed.expect("committed");
    }
}

fn event(event_id: i32, event_type: EventType) -> HistoryEvent {
    HistoryEvent {
        event_id,
        timestamp: Some(prost_types::Timestamp {
            seconds: 1_700_000_000,
            nanos: 0,
        }),
        event_type: Some(event_type),
    }
}

fn raised(name: &str) -> HistoryEvent {
    event(
        -1,
        EventType::EventRaised(EventRaisedEvent {
            name: name.to_owned(),
            input: None,
        }),
    )
}

/// Returns a completion that adds the new events to the history, and does nothing else.
fn completion(turn: &OrchestratorRequest, token: &str) -> CompleteOrchestrationWorkItemRequest {
    taken(&turn.new_events, token)
}

fn taken(new_events: &[HistoryEvent], token: &str) -> CompleteOrchestrationWorkItemRequest {
    let started = EventType::OrchestratorStarted(OrchestratorStartedEvent {});
    let mut new_history = vec![event(-1, started)];
    new_history.extend_from_slice(new_events);
    CompleteOrchestrationWorkItemRequest {
        completion_token: token.to_owned(),
        new_history,
        ..Default::default()
    }
}

/// Adds the end of the orchestration to a completion.
fn ending(
    mut completion: CompleteOrchestrationWorkItemRequest,
) -> CompleteOrchestrationWorkItemRequest {
    let completed = EventType::ExecutionCompleted(ExecutionCompletedEvent {
        orchestration_status: OrchestrationStatus::Completed as i32,
        result: Some("done".to_owned()),
        failure_details: None,
    });
    completion.new_history.push(event(9, completed));
    completion.runtime_status = OrchestrationStatus::Completed as i32;
    completion
}

async fn create(client: &mut BackendClient, id: &str) {
    let request = CreateInstanceRequest {
        instance_id: id.to_owned(),
        name: "Order".to_owned(),
        execution_id: Some(format!("execution of {id}")),
        ..Default::default()
    };
    client.create_instance(request).await.expect("created");
}

async fn state(client: &mut BackendClient, id: &str) -> Option<OrchestrationState> {
    let request = GetInstanceRequest {
        instance_id: id.to_owned(),
        get_inputs_and_outputs: true,
    };
    let response = client.get_instance(request).await.expect("a response");
    response.into_inner().orchestration_state
}

async fn add(
    client: &mut BackendClient,
    id: &str,
    event: HistoryEvent,
) -> Result<(), tonic::Status> {
    let request = AddEventRequest {
        instance: Some(OrchestrationInstance {
            instance_id: id.to_owned(),
            execution_id: None,
        }),
        event: Some(event),
    };
    client.add_event(request).await.map(drop)
}

async fn node() -> Node {
    Node::start(Config::default()).await
}
