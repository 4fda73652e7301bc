//! Accepts the connections of other nodes.

use std::{convert::Infallible, io, sync::Arc, time::Duration};

use hyper::{body::Incoming, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use longhaul_proto::peer::v1::peer_server::{self, PeerServer};
use rustls::pki_types::CertificateDer;
use tokio::{task::JoinSet, time};
use tonic::{Status, body::Body, service::Routes};
use tower::Service;

use super::{
    GrpcConfig, Guard, Shared, Socket, dial::MESSAGE_OVERHEAD, service::PeerService,
    warnings::RecentWarnings,
};
use crate::{
    link::FRAME_BYTES_MAX,
    meters,
    sockets::{Io, Listen},
};

/// Wait after a failed accept, for example with too many open files, so that other connections can close.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// HTTP/2 streams of one connection. It carries one link; a few more streams may be ending.
const STREAMS_MAX: u32 = 8;
/// Streams that a peer may reset before they are handled. Source: CVE-2023-44487.
const PENDING_RESETS_MAX: usize = 20;
/// Streams that may be reset because of a peer's errors. Source: RUSTSEC-2024-0003.
const ERROR_RESETS_MAX: usize = 64;
/// Size of the headers of one call, in bytes. Calls between nodes have few.
const HEADERS_BYTES_MAX: u32 = 8 << 10;
/// Largest HTTP/2 frame, in bytes. More than the default of 16 KiB, because the frames of links reach a megabyte.
const HTTP_FRAME_BYTES_MAX: u32 = 64 << 10;

/// The caller of a stream, as far as its connection shows.
#[derive(Debug, Clone, Default)]
pub(super) struct Caller {
    /// The certificate, issued by the nodes' authority. Absent without TLS.
    pub(super) certificate: Option<CertificateDer<'static>>,
}

/// The services behind the port.
#[derive(Clone)]
pub(super) struct PortServices {
    pub(super) config: GrpcConfig,
    pub(super) guard: Guard,
    /// The links. Absent while the node has no id.
    pub(super) links: Option<Arc<Shared>>,
    /// The other services of the port.
    pub(super) also: Option<Routes>,
}

impl PortServices {
    async fn respond(
        self,
        caller: Caller,
        mut request: http::Request<Incoming>,
    ) -> Result<http::Response<Body>, Infallible> {
        let about_links = path_is_of(peer_server::SERVICE_NAME, request.uri().path());
        // No check of readiness is needed, because tonic's services are always ready.
        match (self.links, self.also) {
            (Some(links), also) if about_links || also.is_none() => {
                let limit = FRAME_BYTES_MAX + MESSAGE_OVERHEAD;
                let mut server = PeerServer::new(PeerService::new(links))
                    .max_decoding_message_size(limit)
                    .max_encoding_message_size(limit);
                request.extensions_mut().insert(caller);
                server.call(request).await
            }
            (_, Some(mut also)) if !about_links => {
                if self.guard.knows(&caller) {
                    also.call(request).await
                } else {
                    let status = Status::permission_denied("the certificate is not that of a node");
                    Ok(status.into_http())
                }
            }
            _ => {
                let status = Status::unavailable("this node has not joined a cluster yet");
                Ok(status.into_http())
            }
        }
    }
}

fn path_is_of(service: &str, path: &str) -> bool {
    let called = path
        .strip_prefix('/')
        .and_then(|rest| rest.split('/').next());
    called == Some(service)
}

/// Accepts and serves connections. Never returns; if the future is dropped, all connections are closed.
pub(super) async fn serve(services: PortServices, listen: &mut dyn Listen) {
    let (mut connections, warnings) = (JoinSet::new(), RecentWarnings::default());
    loop {
        let full = connections.len() >= services.config.connections_max;
        tokio::select! {
            Some(_) = connections.join_next() => {}
            socket = listen.accept(), if !full => match socket {
                Ok(socket) => {
                    connections.spawn(connection(services.clone(), socket, warnings.clone()));
                }
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "could not accept a connection from a node; trying again"
                    );
                    time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
}

/// Serves one connection until it ends.
async fn connection(services: PortServices, socket: Socket, warnings: RecentWarnings) {
    let peer = socket.peer;
    if let Err(rejection) = services.guard.admit(peer) {
        meters::rejected(&rejection);
        if warnings.is_due(peer.ip().to_string()) {
            tracing::warn!(%peer, %rejection, "a node's connection was refused");
        }
        return;
    }
    let protected = time::timeout(
        services.config.handshake_timeout,
        protect(&services.guard, socket.io),
    );
    let (io, caller) = match protected.await {
        Ok(Ok(protected)) => protected,
        Ok(Err(error)) => {
            // Texts about expired certificates contain the present time.
            let reason = error
                .to_string()
                .replace(|it: char| it.is_ascii_digit(), "");
            if warnings.is_due(format!("{} {reason}", peer.ip())) {
                tracing::warn!(%peer, %error, "the TLS handshake with a node failed; closing the connection");
            }
            return;
        }
        Err(_) => {
            return tracing::debug!(
                %peer,
                "a node did not complete its TLS handshake in time; closing the connection"
            );
        }
    };
    let served = builder(&services.config).serve_connection(
        TokioIo::new(io),
        service_fn(move |request| services.clone().respond(caller.clone(), request)),
    );
    if let Err(error) = served.await {
        tracing::debug!(%peer, %error, "a node's connection ended with an error");
    }
}

async fn protect(guard: &Guard, io: Box<dyn Io>) -> io::Result<(Box<dyn Io>, Caller)> {
    match guard {
        Guard::PlainText { .. } => Ok((io, Caller::default())),
        Guard::Tls(tls) => {
            let (io, certificate) = tls.accept(io).await?;
            let certificate = Some(certificate);
            Ok((io, Caller { certificate }))
        }
    }
}

fn builder(config: &GrpcConfig) -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(config.keepalive_interval)
        .keep_alive_timeout(config.keepalive_timeout)
        .initial_stream_window_size(config.window_bytes)
        .initial_connection_window_size(config.window_bytes)
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEADERS_BYTES_MAX)
        .max_frame_size(HTTP_FRAME_BYTES_MAX)
        .max_pending_accept_reset_streams(PENDING_RESETS_MAX)
        .max_local_error_reset_streams(ERROR_RESETS_MAX);
    builder
}
