//! Tests of leases that outlast their stream: a restart of the node, and results of workers that were given up on.

use std::time::Duration;

use longhaul_proto::sidecar::operation_result::ResultType;
use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType;
use longhaul_proto::sidecar::task_hub_sidecar_service_client::TaskHubSidecarServiceClient as Stub;
use longhaul_proto::sidecar::work_item::Request as Work;
use longhaul_proto::sidecar::{
    ActivityResponse, CreateInstanceRequest, EntityBatchResult, GetEntityRequest,
    GetWorkItemsRequest, OperationResult, OperationResultSuccess, OrchestratorAction,
    OrchestratorResponse, ScheduleTaskAction, SignalEntityRequest, TaskFailureDetails, WorkItem,
    history_event::EventType,
};
use longhaul_server::server::Server;
use tokio::net::{TcpListener, TcpStream};
use tonic::transport::Channel;
use tonic::{Request, Streaming};

use crate::node::scaling::start_lingering_cluster;
use crate::node::support::{channel, new_dir, start_with_grace};

/// A worker with a connection of its own, and one slot for activities.
struct Worker {
    stub: Stub<Channel>,
    stream: Streaming<WorkItem>,
}

impl Worker {
    async fn connect(node: &Server, name: &'static str, agent: &'static str) -> Self {
        Self::open(channel(node).await, name, agent).await
    }

    /// Connects a worker that cannot open a second connection.
    async fn connect_once(node: &Server, name: &'static str) -> Self {
        let port = node.ports().grpc.port;
        let socket = TcpListener::bind(("127.0.0.1", 0)).await.expect("a port");
        let url = format!("http://{}", socket.local_addr().expect("bound"));
        tokio::spawn(async move {
            let (mut worker, _) = socket.accept().await?;
            drop(socket);
            let mut node = TcpStream::connect(("127.0.0.1", port)).await?;
            tokio::io::copy_bidirectional(&mut worker, &mut node).await
        });
        let endpoint = Channel::from_shared(url).expect("a valid URL");
        Self::open(endpoint.connect().await.expect("listening"), name, "test").await
    }

    async fn open(channel: Channel, name: &'static str, agent: &'static str) -> Self {
        let mut stub = Stub::new(channel);
        let mut request = Request::new(GetWorkItemsRequest {
            max_concurrent_activity_work_items: 1,
            max_concurrent_entity_work_items: 10,
            ..GetWorkItemsRequest::default()
        });
        let headers = request.metadata_mut();
        headers.insert("workerid", name.parse().expect("a header"));
        headers.insert("x-user-agent", agent.parse().expect("a header"));
        let stream = stub
            .get_work_items(request)
            .await
            .expect("served")
            .into_inner();
        Self { stub, stream }
    }

    async fn next(&mut self) -> (Work, String) {
        loop {
            let item = self.stream.message().await.expect("open").expect("open");
            match item.request.expect("a request") {
                Work::HealthPing(_) => {}
                work => return (work, item.completion_token),
            }
        }
    }

    /// Starts an instance, and lets its first turn schedule an activity.
    async fn schedule(&mut self, id: &str) {
        let start = CreateInstanceRequest {
            instance_id: id.to_owned(),
            name: "Job".to_owned(),
            ..CreateInstanceRequest::default()
        };
        self.stub.start_instance(start).await.expect("started");
        let (work, completion_token) = self.next().await;
        assert!(matches!(work, Work::OrchestratorRequest(_)), "{work:?}");
        let task = ScheduleTaskAction {
            name: "Encode".to_owned(),
            ..ScheduleTaskAction::default()
        };
        let response = OrchestratorResponse {
            instance_id: id.to_owned(),
            completion_token,
            actions: vec![OrchestratorAction {
                id: 0,
                orchestrator_action_type: Some(OrchestratorActionType::ScheduleTask(task)),
            }],
            ..OrchestratorResponse::default()
        };
        let completed = self.stub.complete_orchestrator_task(response).await;
        completed.expect("committed");
    }

    /// Receives the activity of one of these instances, and returns its token.
    async fn activity_of(&mut self, ids: &[&str]) -> String {
        let (work, token) = self.next().await;
        let Work::ActivityRequest(activity) = &work else {
            panic!("{work:?}");
        };
        let instance = activity.orchestration_instance.as_ref();
        let id = instance.expect("an instance").instance_id.as_str();
        assert!(ids.contains(&id), "{id}");
        token
    }

    /// Returns once its calls need another connection.
    async fn until_sent_away(&mut self) {
        while self.stub.hello(()).await.is_ok() {
            // tidy: a channel shows GOAWAY only by failing a call
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Sends the result of an activity, or a failure for `None`.
    async fn finish(&mut self, token: &str, result: Option<&str>) {
        let response = ActivityResponse {
            instance_id: "a".to_owned(),
            completion_token: token.to_owned(),
            result: result.map(str::to_owned),
            failure_details: result.is_none().then(TaskFailureDetails::default),
            ..ActivityResponse::default()
        };
        let completed = self.stub.complete_activity_task(response).await;
        completed.expect("accepted");
    }
}

fn results(work: &Work) -> Vec<Option<&str>> {
    let Work::OrchestratorRequest(turn) = work else {
        panic!("{work:?}");
    };
    let events = turn.new_events.iter();
    let results = events.filter_map(|event| match event.event_type.as_ref()? {
        EventType::TaskCompleted(it) => Some(it.result.as_deref()),
        EventType::TaskFailed(_) => Some(None),
        _ => None,
    });
    results.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_gets_its_activity_and_its_batch_back_after_a_restart() {
    let dir = new_dir();
    let node = start_with_grace(&dir, Duration::ZERO).await;
    let mut worker = Worker::connect(&node, "w", "test").await;
    worker.schedule("a").await;
    let activity = worker.activity_of(&["a"]).await;
    let signal = SignalEntityRequest {
        instance_id: "@mailbox@1".to_owned(),
        name: "send".to_owned(),
        ..SignalEntityRequest::default()
    };
    worker.stub.signal_entity(signal).await.expect("accepted");
    let (_, batch) = worker.next().await;
    node.stop().await;

    let node = start_with_grace(&dir, Duration::ZERO).await;
    let mut worker = Worker::connect(&node, "w", "test").await;
    // Its only slot is taken, so it gets turns, and another worker gets a new activity but not the old one.
    worker.schedule("b").await;
    worker.schedule("c").await;
    let mut other = Worker::connect(&node, "other", "test").await;
    other.activity_of(&["b", "c"]).await;

    let success = ResultType::Success(OperationResultSuccess::default());
    let result = EntityBatchResult {
        completion_token: batch,
        entity_state: Some("\"sent\"".to_owned()),
        results: vec![OperationResult {
            result_type: Some(success),
        }],
        ..EntityBatchResult::default()
    };
    worker
        .stub
        .complete_entity_task(result)
        .await
        .expect("committed");
    let request = GetEntityRequest {
        instance_id: "@mailbox@1".to_owned(),
        include_state: true,
    };
    let entity = worker.stub.get_entity(request).await.expect("a response");
    let state = entity
        .into_inner()
        .entity
        .and_then(|it| it.serialized_state);
    assert_eq!(state.as_deref(), Some("\"sent\""));

    drop(other);
    worker.finish(&activity, Some("1")).await;
    loop {
        if let (turn @ Work::OrchestratorRequest(_), _) = worker.next().await {
            assert_eq!(results(&turn), [Some("1")]);
            break;
        }
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_activity_of_a_worker_that_ends_while_its_node_stops_does_not_wait_for_it() {
    let dir = new_dir();
    let node = start_with_grace(&dir, Duration::from_secs(60)).await;
    let mut worker = Worker::connect(&node, "w", "durabletask-dotnet/1").await;
    worker.schedule("a").await;
    worker.activity_of(&["a"]).await;
    let mut idle = Worker::connect(&node, "idle", "test").await;
    let ends = async move {
        // This stream ends when the node begins to drain.
        while let Ok(Some(_)) = idle.stream.message().await {}
        drop(worker);
    };
    tokio::join!(node.stop(), ends);

    let node = start_with_grace(&dir, Duration::ZERO).await;
    let mut other = Worker::connect(&node, "other", "test").await;
    let again = tokio::time::timeout(Duration::from_secs(60), other.activity_of(&["a"])).await;
    again.expect("it is offered before the time for reconnecting is over");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_successful_result_of_a_superseded_delivery_counts() {
    let dir = new_dir();
    let node = start_with_grace(&dir, Duration::ZERO).await;
    // A closed stream of this SDK keeps no leases.
    let mut first = Worker::connect(&node, "first", "durabletask-dotnet/1").await;
    first.schedule("a").await;
    let old = first.activity_of(&["a"]).await;
    drop(first);
    let mut second = Worker::connect(&node, "second", "test").await;
    let new = second.activity_of(&["a"]).await;

    second.finish(&old, None).await;
    second.finish(&old, Some("first")).await;
    second.finish(&new, Some("second")).await;
    assert_eq!(results(&second.next().await.0), [Some("first")]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_worker_keeps_its_connection_while_its_node_sends_the_others_away() {
    let dirs = [new_dir(), new_dir(), new_dir()];
    let mut nodes = start_lingering_cluster(&dirs, Duration::from_secs(15)).await;
    let node = nodes.remove(0);
    let mut busy = Worker::connect_once(&node, "busy").await;
    busy.schedule("a").await;
    let activity = busy.activity_of(&["a"]).await;
    let mut idle = Worker::connect_once(&node, "idle").await;
    let finishes = async move {
        idle.until_sent_away().await;
        busy.finish(&activity, Some("done")).await;
        busy.until_sent_away().await;
    };
    tokio::join!(node.stop(), finishes);

    let mut other = Worker::connect(&nodes[0], "other", "test").await;
    assert_eq!(results(&other.next().await.0), [Some("done")]);
    drop(other);
    futures::future::join_all(nodes.into_iter().map(Server::stop)).await;
}
