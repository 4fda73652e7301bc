//! The gRPC port on loopback that the program takes for its server.
//!
//! It serves the calls that a worker needs for turns. Every other call is held without a response, because programs with
//! a client usually end at an error.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::future::ready;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use futures::StreamExt;
use longhaul_contract::{ABANDON_REASON_HEADER, sidecar as proto};
use longhaul_types::excerpt;
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::server::Grpc;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::service_fn;

/// Maximum number of turns that the program has at a time.
pub(crate) const TURNS_MAX: usize = 16;
/// The reply to the bare form has the inputs of all steps, so it can be much larger than any real one.
const MESSAGE_BYTES_MAX: usize = 1 << 30;
const HELD_NAMES_MAX: usize = 32;

/// The port, which stays the same for all starts of the program.
pub(crate) struct Endpoint {
    listeners: Vec<TcpListener>,
    pub(crate) address: String,
    held: Arc<Mutex<BTreeSet<String>>>,
}

/// The calls of one start of the program. Late calls of an earlier one do not arrive here.
pub(crate) struct Calls {
    pub(crate) received: mpsc::Receiver<Call>,
    pub(crate) streamed: Streamed,
    _servers: JoinSet<Result<(), tonic::transport::Error>>,
}

/// The histories that the worker may fetch, by instance id.
type Streamed = Arc<Mutex<HashMap<String, Vec<proto::HistoryEvent>>>>;

pub(crate) enum Call {
    Connected(Stream),
    Completed(proto::OrchestratorResponse),
    Abandoned {
        token: String,
        reason: Option<String>,
    },
}

/// A stream of work items.
pub(crate) struct Stream {
    /// The task hub that the worker has named.
    pub(crate) hub: Option<String>,
    pub(crate) wants: proto::GetWorkItemsRequest,
    pub(crate) items: mpsc::Sender<proto::WorkItem>,
}

#[derive(Clone)]
struct Service {
    calls: mpsc::Sender<Call>,
    streamed: Streamed,
    held: Arc<Mutex<BTreeSet<String>>>,
}

impl Endpoint {
    /// Listens on `port`, or on any free one.
    pub(crate) fn bind(port: Option<u16>) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port.unwrap_or(0)))?;
        let mut address = listener.local_addr()?.to_string();
        let mut listeners = vec![listener];
        if let Some(port) = port {
            // Microsoft's samples sign in unless the endpoint is exactly `http://localhost:8080`.
            address = format!("localhost:{port}");
            match TcpListener::bind((Ipv6Addr::LOCALHOST, port)) {
                // That may be a real server, which the program would reach by this name.
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
                // Not every machine has IPv6.
                bound => listeners.extend(bound),
            }
        }
        Ok(Self {
            listeners,
            address,
            held: Arc::default(),
        })
    }

    /// Accepts connections until the result is dropped.
    pub(crate) fn serve(&self) -> io::Result<Calls> {
        let (calls, received) = mpsc::channel(TURNS_MAX);
        let service = Service {
            calls,
            streamed: Arc::default(),
            held: self.held.clone(),
        };
        let mut servers = JoinSet::new();
        for listener in &self.listeners {
            listener.set_nonblocking(true)?;
            let listener = tokio::net::TcpListener::from_std(listener.try_clone()?)?;
            let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
            let service = service.clone();
            let service = service_fn(move |call| service.clone().respond(call));
            servers.spawn(Server::builder().serve_with_incoming(service, incoming));
        }
        Ok(Calls {
            received,
            streamed: service.streamed,
            _servers: servers,
        })
    }

    /// Returns the addresses at which it listens.
    pub(crate) fn local_addresses(&self) -> io::Result<Vec<SocketAddr>> {
        self.listeners.iter().map(TcpListener::local_addr).collect()
    }

    /// Returns the names of the calls that were held.
    pub(crate) fn held(&self) -> BTreeSet<String> {
        self.held.lock().clone()
    }
}

impl Service {
    async fn respond(self, call: http::Request<Body>) -> Result<http::Response<Body>, Infallible> {
        let path = call.uri().path().to_owned();
        Ok(match path.trim_start_matches("/TaskHubSidecarService/") {
            "Hello" => {
                let hello = service_fn(|_: Request<()>| ready(Ok(Response::new(()))));
                grpc().unary(hello, call).await
            }
            "GetWorkItems" => {
                let connect = service_fn(|it| self.clone().connect(it));
                grpc().server_streaming(connect, call).await
            }
            "StreamInstanceHistory" => {
                let history = service_fn(|it| self.clone().history(it));
                grpc().server_streaming(history, call).await
            }
            "CompleteOrchestratorTask" => {
                let complete = |it: Request<_>| self.clone().pass(Call::Completed(it.into_inner()));
                grpc().unary(service_fn(complete), call).await
            }
            "AbandonTaskOrchestratorWorkItem" => {
                let abandon = service_fn(|it| self.clone().pass(abandoned(it)));
                grpc().unary(abandon, call).await
            }
            other => self.hold(other).await,
        })
    }

    /// Passes a call on, and responds with an empty message.
    async fn pass(self, call: Call) -> Result<Response<()>, Status> {
        let sent = self.calls.send(call).await;
        sent.map(Response::new)
            .map_err(|_| Status::unavailable("the replay has ended"))
    }

    async fn connect(
        self,
        request: Request<proto::GetWorkItemsRequest>,
    ) -> Result<Response<Messages<proto::WorkItem>>, Status> {
        let hub = request.metadata().get("taskhub");
        let hub = hub.and_then(|it| it.to_str().ok()).map(str::to_owned);
        let (wants, (items, sent)) = (request.into_inner(), mpsc::channel(TURNS_MAX));
        self.pass(Call::Connected(Stream { hub, wants, items }))
            .await?;
        Ok(Response::new(ReceiverStream::new(sent).map(Ok).boxed()))
    }

    async fn history(
        self,
        request: Request<proto::StreamInstanceHistoryRequest>,
    ) -> Result<Response<Messages<proto::HistoryChunk>>, Status> {
        let events = self
            .streamed
            .lock()
            .get(&request.get_ref().instance_id)
            .cloned();
        let Some(events) = events else {
            return self.hold("StreamInstanceHistory").await;
        };
        let chunks = events
            .into_iter()
            .map(|it| proto::HistoryChunk { events: vec![it] });
        Ok(Response::new(futures::stream::iter(chunks).map(Ok).boxed()))
    }

    async fn hold<T>(&self, name: &str) -> T {
        {
            let mut held = self.held.lock();
            if held.len() < HELD_NAMES_MAX {
                held.insert(excerpt::of(name).into_owned());
            }
        }
        std::future::pending().await
    }
}

type Messages<T> = futures::stream::BoxStream<'static, Result<T, Status>>;

fn grpc<T: Message + 'static, U: Message + Default + 'static>() -> Grpc<ProstCodec<T, U>> {
    Grpc::new(ProstCodec::default())
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
}

fn abandoned(request: Request<proto::AbandonOrchestrationTaskRequest>) -> Call {
    let reason = request.metadata().get_bin(ABANDON_REASON_HEADER);
    let reason = reason.and_then(|it| it.to_bytes().ok());
    Call::Abandoned {
        reason: reason.map(|it| String::from_utf8_lossy(&it).into_owned()),
        token: request.into_inner().completion_token,
    }
}
