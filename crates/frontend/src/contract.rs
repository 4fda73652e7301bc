//! Serves the services of the public contract, and selects one of them by the path of the call.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::{Request, Response};
use longhaul_proto::codec::{Trim, trimming};
use longhaul_proto::large_payloads::large_payload_purge_server::LargePayloadPurgeServer;
use longhaul_proto::preencoded::backend_service_server::BackendServiceServer;
use longhaul_proto::preencoded::task_hub_sidecar_service_server::TaskHubSidecarServiceServer;
use longhaul_proto::sidecar::{ActivityResponse, OrchestratorResponse};
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::codegen::{Body as HttpBody, BoxFuture, Service, StdError};
use tonic::server::NamedService;

use crate::backend_service::BackendService;
use crate::large_payloads::LargePayloads;
use crate::task_hub_service::{Completion, TaskHubService};
use crate::{fast_path, lists};

/// The names of the services that are served.
pub const SERVICES: [&str; 3] = [
    <TaskHubSidecarServiceServer<TaskHubService> as NamedService>::NAME,
    <BackendServiceServer<BackendService> as NamedService>::NAME,
    <LargePayloadPurgeServer<LargePayloads> as NamedService>::NAME,
];

/// All services.
#[derive(Clone)]
pub struct Contract(Arc<Servers>);

struct Servers {
    service: Arc<TaskHubService>,
    message_bytes_max: usize,
    sidecar: TaskHubSidecarServiceServer<TaskHubService>,
    backend: BackendServiceServer<BackendService>,
    large_payloads: LargePayloadPurgeServer<LargePayloads>,
}

impl Contract {
    /// Creates the services. `message_bytes_max` limits received messages, both before and after decompression.
    pub(crate) fn new(service: TaskHubService, message_bytes_max: usize) -> Self {
        let service = Arc::new(service);
        let backend = BackendService(service.clone());
        Self(Arc::new(Servers {
            service: service.clone(),
            message_bytes_max,
            large_payloads: LargePayloadPurgeServer::new(LargePayloads(service.clone()))
                .accept_compressed(CompressionEncoding::Gzip)
                .max_decoding_message_size(message_bytes_max),
            sidecar: TaskHubSidecarServiceServer::from_arc(service)
                .accept_compressed(CompressionEncoding::Gzip)
                .max_decoding_message_size(message_bytes_max)
                .max_encoding_message_size(usize::MAX),
            backend: BackendServiceServer::new(backend)
                .accept_compressed(CompressionEncoding::Gzip)
                .max_decoding_message_size(message_bytes_max)
                .max_encoding_message_size(usize::MAX),
        }))
    }

    /// Serves a completion on the [fast path](fast_path), if its form allows that.
    fn complete<M, B>(&self, request: Request<B>) -> BoxFuture<Response<Body>, Infallible>
    where
        M: Completion,
        B: HttpBody<Data = Bytes, Error = StdError> + Unpin + Send + 'static,
    {
        if !fast_path::is_uncompressed(request.headers()) {
            return self.0.call(&self.0.sidecar, request);
        }
        let (servers, (head, body)) = (self.0.clone(), request.into_parts());
        Box::pin(async move {
            let bytes_max = servers.message_bytes_max.min(lists::UNCHECKED_BYTES_MAX);
            match fast_path::read(body, bytes_max).await {
                Ok(message) => {
                    let request = tonic::Request::from_http(Request::from_parts(head, message));
                    let outcome = M::serve(&servers.service, request).await;
                    Ok(outcome
                        .map_or_else(tonic::Status::into_http, |_| fast_path::empty_response()))
                }
                Err(body) => {
                    let request = Request::from_parts(head, body);
                    servers.call(&servers.sidecar, request).await
                }
            }
        })
    }
}

impl Servers {
    /// Passes a call to a generated server, which decodes its [lists] only up to their limits.
    fn call<S, B>(&self, server: &S, request: Request<B>) -> BoxFuture<Response<Body>, Infallible>
    where
        S: Service<Request<B>, Future = BoxFuture<Response<Body>, Infallible>> + Clone,
    {
        let (uri, limits) = (
            request.uri().clone(),
            self.service.completions.limits.clone(),
        );
        let trim: Trim = Box::new(move |encoded| lists::trim(uri.path(), encoded, &limits));
        Box::pin(trimming(trim, server.clone().call(request)))
    }
}

impl NamedService for Contract {
    const NAME: &'static str = SERVICES[0];
}

impl<B> Service<Request<B>> for Contract
where
    B: HttpBody<Data = Bytes, Error = StdError> + Unpin + Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Response<Body>, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        match request.uri().path().get(1..).unwrap_or_default() {
            "TaskHubSidecarService/CompleteOrchestratorTask" => {
                self.complete::<OrchestratorResponse, _>(request)
            }
            "TaskHubSidecarService/CompleteActivityTask" => {
                self.complete::<ActivityResponse, _>(request)
            }
            path if path.starts_with(SERVICES[1]) => self.0.call(&self.0.backend, request),
            path if path.starts_with(SERVICES[2]) => self.0.call(&self.0.large_payloads, request),
            _ => self.0.call(&self.0.sidecar, request),
        }
    }
}
