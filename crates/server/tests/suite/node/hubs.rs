//! Tests of task hubs that are created and deleted while the node runs.

use std::pin::pin;

use futures::poll;
use longhaul_config::Config;
use longhaul_proto::backend::v1::CompleteOrchestrationWorkItemRequest;
use longhaul_proto::backend::v1::backend_service_client::BackendServiceClient;
use longhaul_proto::sidecar::task_hub_sidecar_service_client::TaskHubSidecarServiceClient;
use longhaul_proto::sidecar::work_item::Request;
use longhaul_proto::sidecar::{
    CreateInstanceRequest, CreateTaskHubRequest, DeleteTaskHubRequest, GetInstanceRequest,
    GetWorkItemsRequest, OrchestrationStatus,
};
use longhaul_server::server::Server;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::node::support::{channel, new_dir, start, start_in};

/// Adds the header with the task hub to every call.
#[derive(Clone)]
struct OfHub(&'static str);

impl Interceptor for OfHub {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, Status> {
        let name = self.0.parse().expect("a header value");
        request.metadata_mut().insert("taskhub", name);
        Ok(request)
    }
}

type Stub = TaskHubSidecarServiceClient<InterceptedService<Channel, OfHub>>;

async fn stub(node: &Server, hub: &'static str) -> Stub {
    TaskHubSidecarServiceClient::with_interceptor(channel(node).await, OfHub(hub))
}

async fn create(stub: &mut Stub, recreate_if_exists: bool) -> Result<(), Status> {
    let request = CreateTaskHubRequest { recreate_if_exists };
    stub.create_task_hub(request).await.map(drop)
}

async fn delete(stub: &mut Stub) -> Result<(), Status> {
    stub.delete_task_hub(DeleteTaskHubRequest {})
        .await
        .map(drop)
}

async fn start_instance(stub: &mut Stub, id: &str) {
    let request = CreateInstanceRequest {
        instance_id: id.to_owned(),
        name: "Wait".to_owned(),
        ..CreateInstanceRequest::default()
    };
    stub.start_instance(request).await.expect("started");
}

async fn exists(stub: &mut Stub, id: &str) -> bool {
    let request = GetInstanceRequest {
        instance_id: id.to_owned(),
        get_inputs_and_outputs: false,
    };
    let response = stub.get_instance(request).await.expect("a response");
    response.into_inner().exists
}

fn names(node: &Server) -> Vec<String> {
    node.hubs().iter().map(ToString::to_string).collect()
}

#[track_caller]
fn check_rejected(outcome: Result<impl std::fmt::Debug, Status>, code: Code, parts: &[&str]) {
    let status = outcome.expect_err("rejected");
    assert_eq!(status.code(), code, "{status}");
    for part in parts {
        assert!(status.message().contains(part), "{part:?} in {status}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hubs_are_created_and_deleted_for_good() {
    let dir = new_dir();
    let explicit = |config: &mut Config| config.hubs.dynamic = false;
    let node = start(&dir, explicit).await.expect("starts");
    let mut orders = stub(&node, "Orders").await;
    check_rejected(orders.hello(()).await, Code::NotFound, &["Orders"]);
    delete(&mut orders).await.expect("nothing to delete");

    create(&mut orders, false).await.expect("created");
    start_instance(&mut orders, "a").await;
    create(&mut orders, false).await.expect("it exists already");
    assert!(exists(&mut orders, "a").await);
    assert_eq!(names(&node), ["default", "Orders"]);

    create(&mut orders, true).await.expect("created anew");
    assert!(!exists(&mut orders, "a").await);
    start_instance(&mut orders, "b").await;

    delete(&mut orders).await.expect("deleted");
    check_rejected(orders.hello(()).await, Code::NotFound, &["Orders"]);
    let request = GetInstanceRequest {
        instance_id: "b".to_owned(),
        get_inputs_and_outputs: false,
    };
    let response = orders.get_instance(request).await;
    check_rejected(response, Code::NotFound, &["Task hub not found: Orders"]);
    let mut default = stub(&node, "default").await;
    default.hello(()).await.expect("others stay");
    node.stop().await;

    let node = start(&dir, explicit).await.expect("starts");
    assert_eq!(names(&node), ["default"]);
    let mut orders = stub(&node, "orders").await;
    create(&mut orders, true).await.expect("created");
    for id in ["a", "b"] {
        assert!(!exists(&mut orders, id).await, "{id}");
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_streams_and_parked_callers_end_with_their_hub() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let (mut kept, mut orders) = (stub(&node, "kept").await, stub(&node, "orders").await);
    for recreate in [false, true] {
        let mut streams = Vec::new();
        for stub in [&mut kept, &mut orders] {
            create(stub, false).await.expect("created");
            let opened = stub.get_work_items(GetWorkItemsRequest::default()).await;
            let mut stream = opened.expect("served").into_inner();
            let ping = stream.message().await.expect("open").expect("a message");
            assert!(matches!(ping.request, Some(Request::HealthPing(_))));
            streams.push(stream);
        }
        // When the hub is deleted, a work item is leased and a client waits for the instance.
        start_instance(&mut orders, "a").await;
        let turn = streams[1].message().await.expect("open").expect("a turn");
        assert!(matches!(
            turn.request,
            Some(Request::OrchestratorRequest(_))
        ));
        let mut caller = orders.clone();
        let mut parked = pin!(caller.wait_for_instance_completion(GetInstanceRequest {
            instance_id: "a".to_owned(),
            get_inputs_and_outputs: false,
        }));
        assert!(poll!(&mut parked).is_pending());
        // The calls of one connection are accepted in order. Once a later call has returned, this one is waiting.
        orders.hello(()).await.expect("a response");
        assert!(poll!(&mut parked).is_pending());

        match recreate {
            true => create(&mut orders, true).await.expect("created anew"),
            false => delete(&mut orders).await.expect("deleted"),
        }
        let text = ["Task hub not found: orders"];
        check_rejected(streams[1].message().await, Code::NotFound, &text);
        check_rejected(parked.await, Code::NotFound, &text);
        let outcome = orders.hello(()).await;
        if recreate {
            outcome.expect("the new one is there");
        } else {
            // A deleted hub is not created again on its next use, because reconnecting workers would undo the deletion.
            check_rejected(outcome, Code::NotFound, &text);
        }

        start_instance(&mut kept, if recreate { "b" } else { "a" }).await;
        let turn = streams[0].message().await.expect("open").expect("a turn");
        assert!(matches!(
            turn.request,
            Some(Request::OrchestratorRequest(_))
        ));
    }
    node.stop().await;
}

/// The extended session ends with the hub, and the worker stream has the reason.
#[tokio::test(flavor = "multi_thread")]
async fn an_extended_session_ends_with_its_hub() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let mut orders = stub(&node, "orders").await;
    let mut client = BackendServiceClient::with_interceptor(channel(&node).await, OfHub("orders"));
    start_instance(&mut orders, "a").await;
    let opened = client.get_work_items(GetWorkItemsRequest::default()).await;
    let mut items = opened.expect("served").into_inner();
    let (token, turn) = loop {
        let item = items.message().await.expect("open").expect("an item");
        if let Some(Request::OrchestratorRequest(turn)) = item.request {
            break (item.completion_token, turn);
        }
    };
    let completion = CompleteOrchestrationWorkItemRequest {
        completion_token: token,
        runtime_status: OrchestrationStatus::Running.into(),
        new_history: turn.new_events,
        ..CompleteOrchestrationWorkItemRequest::default()
    };
    let kept = client.complete_orchestration_work_item_with_extended_session(completion);
    let mut kept = kept.await.expect("committed").into_inner();
    let told = kept
        .message()
        .await
        .expect("open")
        .expect("it is committed");
    assert!(told.request.is_some());
    assert!(poll!(pin!(kept.message())).is_pending());

    delete(&mut orders).await.expect("deleted");
    assert_eq!(kept.message().await.expect("no fault"), None);
    check_rejected(
        items.message().await,
        Code::NotFound,
        &["Task hub not found: orders"],
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_change_no_hubs_where_that_is_not_allowed() {
    let dir = new_dir();
    let node = start(&dir, |config| {
        config.hubs.dynamic = false;
        config.hubs.manage_over_rpc = false;
    })
    .await
    .expect("starts");
    let mut default = stub(&node, "default").await;
    start_instance(&mut default, "a").await;
    let mut orders = stub(&node, "orders").await;
    let settings = ["hubs.manage_over_rpc = true", "hubs.create"];
    for outcome in [
        create(&mut orders, false).await,
        create(&mut default, false).await,
        create(&mut default, true).await,
        delete(&mut default).await,
        delete(&mut orders).await,
    ] {
        check_rejected(outcome, Code::PermissionDenied, &settings);
    }
    assert_eq!(names(&node), ["default"]);
    assert!(exists(&mut default, "a").await);
    node.stop().await;
}
