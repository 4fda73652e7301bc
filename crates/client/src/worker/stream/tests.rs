//! A worker against a server that follows a script.

use std::{
    collections::VecDeque,
    convert::Infallible,
    num::NonZeroU32,
    sync::Mutex,
    task::{Context, Poll},
};

use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use longhaul_contract::sidecar::{
    AbandonOrchestrationTaskRequest, AbandonOrchestrationTaskResponse, ActivityRequest,
    ActivityResponse, CompleteTaskResponse, EntityBatchResult, EntityFilter,
    EntityOperationSignaledEvent, EntityRequest, EventRaisedEvent, ExecutionStartedEvent,
    HealthPing, HistoryChunk, HistoryEvent, OrchestratorRequest, OrchestratorResponse,
    StreamInstanceHistoryRequest, history_event::EventType,
};
use tokio::sync::mpsc;
use tonic::{Request as Call, Response, Status, body::Body, codegen::http, server::Grpc};
use tonic_prost::{ProstCodec, prost::Message};

use super::*;
use crate::{
    Client, Worker,
    testing::{self, event},
    worker::{Operated, Operation, Registry, Turn, actions},
};

/// The items that one stream delivers. After them it ends if the last one is a status, else it stays open and silent.
type Script = Vec<Result<WorkItem, Status>>;

/// A call that the worker has made.
#[derive(Debug, Clone, PartialEq)]
enum Called {
    GetWorkItems(GetWorkItemsRequest),
    History(StreamInstanceHistoryRequest),
    Turn(OrchestratorResponse),
    Activity(ActivityResponse),
    Batch(EntityBatchResult),
    AbandonedTurn(AbandonOrchestrationTaskRequest),
}

/// A mock server that plays one script per opened stream and reports the calls it receives.
#[derive(Clone)]
struct ScriptedServer {
    scripts: Arc<Mutex<VecDeque<Script>>>,
    /// The events that `StreamInstanceHistory` returns.
    history: Arc<[HistoryEvent]>,
    calls: mpsc::Sender<Called>,
    streams: Streams,
}

/// The worker id of each stream, with a channel for further items, which closes when the worker closes the stream.
type Streams = Arc<Mutex<Vec<(String, mpsc::Sender<Result<WorkItem, Status>>)>>>;

impl ScriptedServer {
    /// Starts the server and connects a client.
    async fn start(
        scripts: impl IntoIterator<Item = Script>,
        history: Vec<HistoryEvent>,
    ) -> (Client, mpsc::Receiver<Called>, JoinHandle<()>) {
        Self::start_with(scripts, history, Streams::default()).await
    }

    async fn start_with(
        scripts: impl IntoIterator<Item = Script>,
        history: Vec<HistoryEvent>,
        streams: Streams,
    ) -> (Client, mpsc::Receiver<Called>, JoinHandle<()>) {
        let (calls, called) = mpsc::channel(64);
        let server = Self {
            scripts: Arc::new(Mutex::new(scripts.into_iter().collect())),
            history: history.into(),
            calls,
            streams,
        };
        let (client, serving) = testing::serve(server).await;
        (client, called, serving)
    }

    async fn tell(&self, called: Called) -> Result<(), Status> {
        let told = self.calls.send(called).await;
        told.map_err(|_| Status::cancelled("test over"))
    }

    async fn work_items(
        self,
        call: Call<GetWorkItemsRequest>,
    ) -> Result<Response<stream::BoxStream<'static, Result<WorkItem, Status>>>, Status> {
        let id = call
            .metadata()
            .get("workerid")
            .expect("each worker has an id");
        let id = id.to_str().expect("text").to_owned();
        let (sender, mut later) = mpsc::channel(1);
        self.streams
            .lock()
            .expect("not poisoned")
            .push((id, sender));
        self.tell(Called::GetWorkItems(call.into_inner())).await?;
        let script = self.scripts.lock().expect("not poisoned").pop_front();
        let script = script.unwrap_or_default();
        let is_ended = script.iter().any(Result::is_err);
        let items = stream::iter([Ok(ping())]).chain(stream::iter(script));
        Ok(Response::new(match is_ended {
            true => items.boxed(),
            false => items
                .chain(stream::poll_fn(move |cx| later.poll_recv(cx)))
                .boxed(),
        }))
    }

    async fn history(
        self,
        request: StreamInstanceHistoryRequest,
    ) -> Result<Response<stream::BoxStream<'static, Result<HistoryChunk, Status>>>, Status> {
        self.tell(Called::History(request)).await?;
        let chunk = HistoryChunk {
            events: self.history.to_vec(),
        };
        Ok(Response::new(stream::iter([Ok(chunk)]).boxed()))
    }

    /// Reports a unary call and returns an empty message.
    async fn unary<Q, A>(
        self,
        call: http::Request<Body>,
        called: fn(Q) -> Called,
    ) -> http::Response<Body>
    where
        Q: Message + Default + 'static,
        A: Message + Default + 'static,
    {
        let handler = tower::service_fn(move |call: Call<Q>| {
            let server = self.clone();
            async move {
                server.tell(called(call.into_inner())).await?;
                Ok::<_, Status>(Response::new(A::default()))
            }
        });
        Grpc::new(ProstCodec::default()).unary(handler, call).await
    }
}

impl tonic::server::NamedService for ScriptedServer {
    const NAME: &'static str = "TaskHubSidecarService";
}

impl tower::Service<http::Request<Body>> for ScriptedServer {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, call: http::Request<Body>) -> Self::Future {
        let server = self.clone();
        async move {
            let method = call.uri().path().rsplit('/').next().unwrap_or_default();
            Ok(match method {
                "GetWorkItems" => {
                    let open = tower::service_fn(|call: Call<GetWorkItemsRequest>| {
                        server.clone().work_items(call)
                    });
                    Grpc::new(ProstCodec::default())
                        .server_streaming(open, call)
                        .await
                }
                "StreamInstanceHistory" => {
                    let open = tower::service_fn(|call: Call<StreamInstanceHistoryRequest>| {
                        server.clone().history(call.into_inner())
                    });
                    Grpc::new(ProstCodec::default())
                        .server_streaming(open, call)
                        .await
                }
                "CompleteOrchestratorTask" => {
                    server
                        .unary::<_, CompleteTaskResponse>(call, Called::Turn)
                        .await
                }
                "CompleteActivityTask" => {
                    server
                        .unary::<_, CompleteTaskResponse>(call, Called::Activity)
                        .await
                }
                "CompleteEntityTask" => {
                    server
                        .unary::<_, CompleteTaskResponse>(call, Called::Batch)
                        .await
                }
                "AbandonTaskOrchestratorWorkItem" => {
                    server
                        .unary::<_, AbandonOrchestrationTaskResponse>(call, Called::AbandonedTurn)
                        .await
                }
                _ => Status::unimplemented("not needed here").into_http(),
            })
        }
        .boxed()
    }
}

fn work_item(token: &str, request: Request) -> WorkItem {
    WorkItem {
        request: Some(request),
        completion_token: token.to_owned(),
    }
}

fn ping() -> WorkItem {
    work_item("", Request::HealthPing(HealthPing {}))
}

fn started() -> HistoryEvent {
    event(EventType::ExecutionStarted(ExecutionStartedEvent {
        name: "greet".to_owned(),
        ..Default::default()
    }))
}

fn raised() -> HistoryEvent {
    event(EventType::EventRaised(EventRaisedEvent::default()))
}

/// Returns the first turn of an instance.
fn first_turn(token: &str) -> WorkItem {
    let request = OrchestratorRequest {
        instance_id: "i".to_owned(),
        new_events: vec![started()],
        ..Default::default()
    };
    work_item(token, Request::OrchestratorRequest(request))
}

/// Returns the second turn of an instance, without its history.
fn later_turn(token: &str) -> WorkItem {
    let request = OrchestratorRequest {
        instance_id: "i".to_owned(),
        new_events: vec![raised()],
        requires_history_streaming: true,
        ..Default::default()
    };
    work_item(token, Request::OrchestratorRequest(request))
}

/// Completes at once and outputs the number of events in the turn.
fn greet(turn: &Turn<'_>) -> Vec<longhaul_contract::sidecar::OrchestratorAction> {
    vec![actions::complete(
        1,
        Some(turn.events().count().to_string()),
    )]
}

fn shown(response: &OrchestratorResponse, events: usize) -> bool {
    response.actions == [actions::complete(1, Some(events.to_string()))]
}

#[tokio::test]
async fn a_lost_stream_is_opened_again_and_its_work_item_completed() {
    let scripts = [
        vec![
            Ok(first_turn("token 0")),
            Err(Status::unavailable("draining")),
        ],
        vec![Ok(first_turn("token 1"))],
    ];
    let (client, mut called, serving) = ScriptedServer::start(scripts, Vec::new()).await;
    let registry = Registry::default().orchestrator("greet", greet);
    let slots = Slots::of_each(NonZeroU32::MIN);
    let worker = Worker::start(client, registry, slots, History::Streamed);
    let mut tokens = Vec::new();
    while tokens.len() < 2 {
        if let Called::Turn(response) = called.recv().await.expect("the server runs") {
            assert!(shown(&response, 1), "{response:?}");
            tokens.push(response.completion_token);
        }
    }
    assert_eq!(tokens, ["token 0", "token 1"]);

    let totals = worker.stop().await;
    assert_eq!((totals.streams, totals.turns, totals.unanswered), (2, 2, 0));
    serving.abort();
}

#[tokio::test]
async fn entities_are_in_the_filters_and_their_batches_are_completed() {
    let signal = |operation: &str| {
        event(EventType::EntityOperationSignaled(
            EntityOperationSignaledEvent {
                request_id: operation.to_owned(),
                operation: operation.to_owned(),
                ..Default::default()
            },
        ))
    };
    let batch = EntityRequest {
        instance_id: "@echo@1".to_owned(),
        execution_id: "any".to_owned(),
        entity_state: None,
        operation_requests: vec![signal("a"), signal("b")],
    };
    let script = vec![Ok(work_item("token", Request::EntityRequestV2(batch)))];
    let (client, mut called, serving) = ScriptedServer::start([script], Vec::new()).await;
    let registry =
        Registry::default().entity("Echo", |state: Option<&str>, operation: &Operation<'_>| {
            Ok(Operated {
                state: Some(format!("{}{}", state.unwrap_or_default(), operation.name)),
                result: None,
            })
        });
    let slots = Slots {
        entities: NonZeroU32::new(7).expect("seven is not zero"),
        ..Slots::of_each(NonZeroU32::MIN)
    };
    let worker = Worker::start(client, registry, slots, History::Streamed);

    let Some(Called::GetWorkItems(request)) = called.recv().await else {
        panic!("a worker opens a stream first");
    };
    assert_eq!(request.max_concurrent_entity_work_items, 7);
    let filter = EntityFilter {
        name: "echo".to_owned(),
    };
    let filters = request.work_item_filters.expect("it has some");
    assert_eq!(filters.entities, [filter]);
    let Some(Called::Batch(result)) = called.recv().await else {
        panic!("the batch is completed next");
    };
    assert_eq!(
        (
            result.completion_token.as_str(),
            result.entity_state.as_deref()
        ),
        ("token", Some("ab"))
    );
    assert_eq!(result.results.len(), 2);

    let totals = worker.stop().await;
    assert_eq!(
        (totals.batches, totals.operations, totals.unanswered),
        (1, 2, 0)
    );
    assert_eq!(totals.work_items(), 1);
    serving.abort();
}

#[tokio::test]
async fn a_history_that_was_left_out_is_read_unless_it_is_not_needed() {
    let streaming = i32::from(WorkerCapability::HistoryStreaming);
    for (history, capabilities, is_read, events) in [
        (History::Inline, vec![], true, 3),
        (History::Streamed, vec![streaming], true, 3),
        (History::Unneeded, vec![streaming], false, 1),
    ] {
        let past = vec![started(), raised()];
        let script = vec![Ok(later_turn("token"))];
        let (client, mut called, serving) = ScriptedServer::start([script], past).await;
        let registry = Registry::default().orchestrator("greet", greet);
        let slots = Slots::of_each(NonZeroU32::MIN);
        let worker = Worker::start(client, registry, slots, history);

        let Some(Called::GetWorkItems(request)) = called.recv().await else {
            panic!("a worker opens a stream first");
        };
        assert_eq!(request.capabilities, capabilities, "{history:?}");
        let mut next = called.recv().await;
        if is_read {
            assert!(
                matches!(next, Some(Called::History(_))),
                "{history:?}: {next:?}"
            );
            next = called.recv().await;
        }
        let Some(Called::Turn(response)) = next else {
            panic!("{history:?}: the turn is completed next, not {next:?}");
        };
        assert!(shown(&response, events), "{history:?}: {response:?}");

        let totals = worker.stop().await;
        assert_eq!(
            (totals.turns, totals.without_history),
            (1, u64::from(!is_read)),
            "{history:?}"
        );
        serving.abort();
    }
}

#[tokio::test]
async fn a_turn_without_history_is_given_back_if_there_are_two_orchestrators() {
    let script = vec![Ok(later_turn("token"))];
    let (client, mut called, serving) = ScriptedServer::start([script], Vec::new()).await;
    let registry = Registry::default()
        .orchestrator("greet", greet)
        .orchestrator("part", greet);
    let slots = Slots::of_each(NonZeroU32::MIN);
    let worker = Worker::start(client, registry, slots, History::Unneeded);
    let abandoned = AbandonOrchestrationTaskRequest {
        completion_token: "token".to_owned(),
    };
    called.recv().await.expect("it opens a stream first");
    assert_eq!(called.recv().await, Some(Called::AbandonedTurn(abandoned)));
    let totals = worker.stop().await;
    assert_eq!((totals.turns, totals.unanswered), (0, 1));
    serving.abort();
}

#[tokio::test]
async fn an_activity_outlives_lost_streams_and_a_stop_that_takes_no_new_work() {
    let activity = Request::ActivityRequest(ActivityRequest {
        name: "long".to_owned(),
        ..Default::default()
    });
    let lost = || Err(Status::unavailable("restarting"));
    let streams = Streams::default();
    let scripts = [vec![Ok(work_item("long", activity))]];
    let (client, mut called, serving) =
        ScriptedServer::start_with(scripts, Vec::new(), streams.clone()).await;
    let stream = |nth: usize| streams.lock().expect("not poisoned")[nth].clone();
    let (began, may_end) = (CancellationToken::new(), CancellationToken::new());
    let signals = (began.clone(), may_end.clone());
    let registry = Registry::default().orchestrator("greet", greet);
    let registry = registry.activity("long", move |_| {
        let (began, may_end) = signals.clone();
        async move {
            began.cancel();
            may_end.cancelled().await;
            Ok(None)
        }
    });
    let slots = Slots::of_each(NonZeroU32::MIN);
    let worker = Worker::start(client.clone(), registry, slots, History::Streamed);
    let Some(Called::GetWorkItems(request)) = called.recv().await else {
        panic!("a worker opens a stream first");
    };
    began.cancelled().await;
    stream(0).1.send(lost()).await.expect("it is open");
    assert_eq!(
        called.recv().await,
        Some(Called::GetWorkItems(request.clone()))
    );

    let stopping = tokio::spawn(worker.stop());
    let idle = Some(Called::GetWorkItems(request_for_nothing(&request)));
    assert_eq!(called.recv().await, idle);
    stream(1).1.closed().await;
    stream(2)
        .1
        .send(Ok(first_turn("late")))
        .await
        .expect("it is open");
    let completion_token = "late".to_owned();
    let abandoned = AbandonOrchestrationTaskRequest { completion_token };
    assert_eq!(called.recv().await, Some(Called::AbandonedTurn(abandoned)));
    stream(2).1.send(lost()).await.expect("it is open");
    assert_eq!(called.recv().await, idle);

    assert!(!stopping.is_finished());
    may_end.cancel();
    let completed = called.recv().await;
    assert!(matches!(completed, Some(Called::Activity(it)) if it.completion_token == "long"));
    let totals = stopping.await.expect("no panic");
    assert_eq!((totals.activities, totals.turns), (1, 0));
    stream(3).1.closed().await;

    let _other = Worker::start(client, Registry::default(), slots, History::Streamed);
    called.recv().await.expect("it opens a stream");
    let is_same_worker = [1, 2, 3, 4].map(|nth| stream(nth).0 == stream(0).0);
    assert_eq!(is_same_worker, [true, true, true, false]);
    serving.abort();
}
