//! A dispatcher against a mock server whose script loses connections and rejects completions.

use std::{
    collections::VecDeque,
    convert::Infallible,
    num::NonZeroU32,
    sync::Mutex,
    task::{Context, Poll},
    time::Duration,
};

use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use longhaul_contract::{
    backend::v1::{
        AbandonOrchestrationWorkItemRequest, AbandonOrchestrationWorkItemResponse,
        CompleteInstanceWorkItemResponse, CompleteOrchestrationWorkItemResponse,
        GetOrchestrationRuntimeStateRequest, GetOrchestrationRuntimeStateResponse,
        ReleaseOrchestrationWorkItemRequest, ReleaseOrchestrationWorkItemResponse,
        complete_instance_work_item_response::Request as Sent,
    },
    sidecar::{
        EventRaisedEvent, ExecutionStartedEvent, HistoryChunk, OrchestrationStatus,
        OrchestratorAction,
    },
};
use tokio::{sync::mpsc, task::JoinHandle};
use tonic::{Request as Call, Response, Status, body::Body, codegen::http, server::Grpc};
use tonic_prost::{ProstCodec, prost::Message};

use super::*;
use crate::{
    Client, Dispatcher,
    testing::{event, serve},
    worker::{Progress, Slots, Turn, actions},
};

/// The responses to one completion. The stream ends after a status or if the script has a single response; otherwise it
/// stays open.
type Script = Vec<Result<Sent, Status>>;

/// A call that the dispatcher has made.
#[derive(Debug, Clone, PartialEq)]
enum Called {
    /// The count of the completion, the length of its new history, and its status.
    Completed(i32, usize, OrchestrationStatus),
    Abandoned,
    Released,
}

#[derive(Clone)]
struct ScriptedServer {
    work: Arc<Mutex<Option<WorkItem>>>,
    scripts: Arc<Mutex<VecDeque<Script>>>,
    calls: mpsc::Sender<Called>,
}

impl ScriptedServer {
    /// Starts a server that delivers one work item and responds to its completions with the scripts.
    async fn start(
        scripts: impl IntoIterator<Item = Script>,
    ) -> (Client, mpsc::Receiver<Called>, JoinHandle<()>) {
        let (calls, called) = mpsc::channel(64);
        let server = Self {
            work: Arc::new(Mutex::new(Some(first_episode()))),
            scripts: Arc::new(Mutex::new(scripts.into_iter().collect())),
            calls,
        };
        let (client, serving) = serve(server).await;
        (client, called, serving)
    }

    async fn tell(&self, called: Called) -> Result<(), Status> {
        let told = self.calls.send(called).await;
        told.map_err(|_| Status::cancelled("test over"))
    }

    async fn work_items(
        self,
    ) -> Result<Response<stream::BoxStream<'static, Result<WorkItem, Status>>>, Status> {
        let item = self.work.lock().expect("not poisoned").take();
        let items = stream::iter(item.map(Ok)).chain(stream::pending());
        Ok(Response::new(items.boxed()))
    }

    async fn complete(
        self,
        request: CompleteOrchestrationWorkItemRequest,
    ) -> Result<
        Response<stream::BoxStream<'static, Result<CompleteInstanceWorkItemResponse, Status>>>,
        Status,
    > {
        let (count, events) = (request.completion_count, request.new_history.len());
        self.tell(Called::Completed(count, events, request.runtime_status()))
            .await?;
        let script = self.scripts.lock().expect("not poisoned").pop_front();
        let mut script = script.unwrap_or_default();
        if let [Err(_)] = &script[..] {
            return Err(script.remove(0).expect_err("the pattern matched an error"));
        }
        let is_over = script.len() == 1 || script.iter().any(Result::is_err);
        let sent = script.into_iter().map(|sent| {
            sent.map(|request| CompleteInstanceWorkItemResponse {
                request: Some(request),
            })
        });
        let sent = stream::iter(sent.collect::<Vec<_>>());
        Ok(Response::new(match is_over {
            true => sent.boxed(),
            false => sent.chain(stream::pending()).boxed(),
        }))
    }

    /// Reports a unary call and returns an empty message.
    async fn unary<Q, A>(
        self,
        call: http::Request<Body>,
        called: Option<Called>,
    ) -> http::Response<Body>
    where
        Q: Message + Default + 'static,
        A: Message + Default + 'static,
    {
        let handler = tower::service_fn(move |_: Call<Q>| {
            let (server, called) = (self.clone(), called.clone());
            async move {
                if let Some(called) = called {
                    server.tell(called).await?;
                }
                Ok::<_, Status>(Response::new(A::default()))
            }
        });
        Grpc::new(ProstCodec::default()).unary(handler, call).await
    }
}

impl tonic::server::NamedService for ScriptedServer {
    const NAME: &'static str = "durabletask.protos.backend.v1.BackendService";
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
                    let open = tower::service_fn(|_: Call<GetWorkItemsRequest>| {
                        server.clone().work_items()
                    });
                    Grpc::new(ProstCodec::default())
                        .server_streaming(open, call)
                        .await
                }
                "CompleteOrchestrationWorkItemWithExtendedSession" => {
                    let open = tower::service_fn(
                        |call: Call<CompleteOrchestrationWorkItemRequest>| {
                            server.clone().complete(call.into_inner())
                        },
                    );
                    Grpc::new(ProstCodec::default())
                        .server_streaming(open, call)
                        .await
                }
                "GetOrchestrationRuntimeState" => {
                    server
                        .unary::<GetOrchestrationRuntimeStateRequest, GetOrchestrationRuntimeStateResponse>(
                            call, None,
                        )
                        .await
                }
                "AbandonOrchestrationWorkItem" => {
                    server
                        .unary::<AbandonOrchestrationWorkItemRequest, AbandonOrchestrationWorkItemResponse>(
                            call,
                            Some(Called::Abandoned),
                        )
                        .await
                }
                "ReleaseOrchestrationWorkItem" => {
                    server
                        .unary::<ReleaseOrchestrationWorkItemRequest, ReleaseOrchestrationWorkItemResponse>(
                            call,
                            Some(Called::Released),
                        )
                        .await
                }
                _ => Status::unimplemented("not needed here").into_http(),
            })
        }
        .boxed()
    }
}

fn first_episode() -> WorkItem {
    let started = EventType::ExecutionStarted(ExecutionStartedEvent {
        name: "wait".to_owned(),
        ..ExecutionStartedEvent::default()
    });
    WorkItem {
        request: Some(Request::OrchestratorRequest(OrchestratorRequest {
            instance_id: "i".to_owned(),
            new_events: vec![event(started)],
            ..OrchestratorRequest::default()
        })),
        completion_token: "token".to_owned(),
    }
}

fn committed() -> Result<Sent, Status> {
    Ok(Sent::OrchestratorResponse(
        CompleteOrchestrationWorkItemResponse {},
    ))
}

fn raised() -> Result<Sent, Status> {
    Ok(Sent::NewMessages(HistoryChunk {
        events: vec![event(EventType::EventRaised(EventRaisedEvent::default()))],
    }))
}

/// Completes with the first event.
fn wait(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    match Progress::of(turn).events_raised {
        0 => Vec::new(),
        _ => vec![actions::complete(1, None)],
    }
}

async fn check(scripts: Vec<Script>, expected: &[Called], unanswered: u64) {
    let (client, mut called, serving) = ScriptedServer::start(scripts).await;
    let registry = Registry::default().orchestrator("wait", wait);
    let slots = Slots::of_each(NonZeroU32::MIN);
    let sessions = Sessions::Extended(Duration::from_secs(600));
    let dispatcher = Dispatcher::start(client.backend(), registry, slots, sessions);
    for expected in expected {
        assert_eq!(called.recv().await.as_ref(), Some(expected));
    }
    let totals = dispatcher.stop().await;
    assert_eq!(totals.unanswered, unanswered);
    assert!(called.try_recv().is_err(), "nothing more was called");
    serving.abort();
}

#[tokio::test]
async fn a_session_continues_after_a_lost_connection() {
    // The first turn has three events: its start, one message and its end. The last one has a fourth, the completion.
    let (first, last) = (
        Called::Completed(0, 3, OrchestrationStatus::Running),
        Called::Completed(1, 4, OrchestrationStatus::Completed),
    );
    let lost = || Err(Status::unavailable("connection lost"));
    check(
        vec![
            vec![lost()],
            vec![committed(), lost()],
            vec![committed(), raised()],
            vec![lost()],
            vec![committed()],
        ],
        &[
            first.clone(),
            first.clone(),
            first,
            last.clone(),
            last,
            Called::Released,
        ],
        0,
    )
    .await;
}

#[tokio::test]
async fn a_rejected_completion_is_given_back() {
    let rejected = Err(Status::not_found("a newer delivery exists"));
    check(
        vec![vec![rejected]],
        &[
            Called::Completed(0, 3, OrchestrationStatus::Running),
            Called::Abandoned,
            Called::Released,
        ],
        1,
    )
    .await;
}
