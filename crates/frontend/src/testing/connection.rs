//! HTTP/2 over a pipe in memory. Tests build the requests themselves, so that any part of them can be wrong.

use std::time::Duration;

use bytes::{Buf, Bytes};
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::SendRequest;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use tokio::io::DuplexStream;
use tonic::{Code, Status};

use crate::rpc::{Rpc, Service};
use crate::{SERVICES, Server};

const PIPE_BYTES: usize = 1 << 20;

/// Maximum time to wait for a response; far longer than any takes.
const TIMEOUT: Duration = Duration::from_secs(20);

/// One connection to a node.
#[derive(Clone)]
pub(crate) struct Connection(SendRequest<Full<Bytes>>);

/// The response to a call.
#[derive(Debug)]
pub(crate) struct CallResponse {
    pub(crate) http: StatusCode,
    pub(crate) status: Option<Status>,
    /// The first message.
    pub(crate) message: Option<Bytes>,
}

impl CallResponse {
    /// Returns the gRPC status, if there is one.
    pub(crate) fn code(&self) -> Option<Code> {
        self.status.as_ref().map(Status::code)
    }
}

impl Connection {
    pub(crate) async fn open(service: Server) -> Self {
        let pipe = serve(service);
        let (requests, connection) =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), pipe)
                .await
                .expect("HTTP/2");
        tokio::spawn(connection);
        Self(requests)
    }

    /// Makes a well-formed call with one message.
    pub(crate) async fn call(&self, rpc: Rpc, message: &[u8]) -> CallResponse {
        self.send(request(rpc, framed(message))).await
    }

    pub(crate) async fn send(&self, request: Request<Full<Bytes>>) -> CallResponse {
        let mut requests = self.0.clone();
        let call = async {
            requests.ready().await.expect("the connection is open");
            let response = requests.send_request(request).await;
            read(response.expect("a response")).await
        };
        tokio::time::timeout(TIMEOUT, call)
            .await
            .expect("a response in time")
    }
}

/// Creates a pipe to `service`, and returns the client's end.
pub(super) fn serve(service: Server) -> TokioIo<DuplexStream> {
    let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
    let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
    let served = server.serve_connection(TokioIo::new(theirs), TowerToHyperService::new(service));
    tokio::spawn(served);
    TokioIo::new(ours)
}

fn service(rpc: Rpc) -> &'static str {
    match rpc.service() {
        Service::Sidecar => SERVICES[0],
        Service::Backend => SERVICES[1],
        Service::LargePayloads => SERVICES[2],
    }
}

/// Returns the request for a call, as clients send it.
pub(crate) fn request(rpc: Rpc, body: Vec<u8>) -> Request<Full<Bytes>> {
    Request::builder()
        .method(Method::POST)
        .uri(format!("http://node/{}/{}", service(rpc), rpc.name()))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Full::new(Bytes::from(body)))
        .expect("a valid request")
}

/// Returns the frame for a message.
pub(crate) fn framed(message: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0];
    let len = u32::try_from(message.len()).expect("short");
    bytes.extend(len.to_be_bytes());
    bytes.extend(message);
    bytes
}

/// Reads a response up to its first message, or to its end if it has none.
async fn read(response: Response<Incoming>) -> CallResponse {
    let (head, mut body) = response.into_parts();
    let mut outcome = CallResponse {
        http: head.status,
        status: Status::from_header_map(&head.headers),
        message: None,
    };
    let mut bytes = Vec::new();
    while outcome.status.is_none() && outcome.message.is_none() {
        let Some(frame) = body.frame().await else {
            break;
        };
        let frame = frame.expect("not cut off");
        match frame.into_data() {
            Ok(data) => {
                bytes.extend_from_slice(data.chunk());
                outcome.message = whole(&bytes);
            }
            Err(frame) => outcome.status = trailers(frame.trailers_ref()),
        }
    }
    if outcome.message.is_some() && outcome.status.is_none() {
        outcome.status = Some(Status::ok(""));
    }
    outcome
}

fn trailers(trailers: Option<&HeaderMap>) -> Option<Status> {
    Status::from_header_map(trailers?)
}

/// Returns the message of a frame; `None` if it is incomplete.
fn whole(bytes: &[u8]) -> Option<Bytes> {
    let (head, rest) = bytes.split_first_chunk::<5>()?;
    let [_, len @ ..] = head;
    let len = usize::try_from(u32::from_be_bytes(*len)).ok()?;
    rest.get(..len).map(Bytes::copy_from_slice)
}
