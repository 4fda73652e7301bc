//! A fixed set of HTTP/2 connections to one server, used round-robin.
//!
//! Several connections are useful because a single one is driven by one thread and carries only as many concurrent
//! calls as the server allows (often 200). The next call on a lost connection opens it again.

use std::{
    fmt,
    future::Future,
    io,
    num::NonZeroUsize,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use hyper_util::rt::TokioIo;
use longhaul_contract::{
    backend::v1::backend_service_client::BackendServiceClient,
    sidecar::task_hub_sidecar_service_client::TaskHubSidecarServiceClient,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::transport::{Channel, Uri};
use tower::service_fn;

use crate::{call_error::ConnectError, endpoint::Endpoint};

/// The generated client of `TaskHubSidecarService`, which the SDKs use, over one connection.
pub(crate) type Stub = TaskHubSidecarServiceClient<Channel>;
/// The generated client of `BackendService`, for hosts that write histories themselves, over one connection.
pub(crate) type BackendStub = BackendServiceClient<Channel>;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const PING_INTERVAL: Duration = Duration::from_secs(20);
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// Histories and payloads may be far larger than gRPC's default of 4 MiB.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// Returns a further channel to the same server, which connects at its first call.
type Opener = Arc<dyn Fn() -> Channel + Send + Sync>;

#[derive(Clone)]
pub(crate) struct ChannelPool {
    stubs: Arc<[(Stub, BackendStub)]>,
    next: Arc<AtomicUsize>,
    opener: Opener,
}

impl fmt::Debug for ChannelPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChannelPool")
            .field("connections", &self.stubs.len())
            .finish_non_exhaustive()
    }
}

impl ChannelPool {
    pub(crate) async fn connect(
        endpoint: &Endpoint,
        connections: NonZeroUsize,
    ) -> Result<Self, ConnectError> {
        let settings = settings_of(endpoint)?;
        let mut channels = Vec::with_capacity(connections.get());
        for _ in 0..connections.get() {
            let opened = settings.connect().await;
            channels
                .push(opened.map_err(|fault| ConnectError::unreachable(endpoint.url(), &fault))?);
        }
        Ok(Self::of(
            channels,
            Arc::new(move || settings.connect_lazy()),
        ))
    }

    /// Returns a pool of as many other connections to the same server.
    pub(crate) fn sibling(&self) -> Self {
        let channels = self.stubs.iter().map(|_| (self.opener)());
        Self::of(channels.collect(), self.opener.clone())
    }

    fn of(channels: Vec<Channel>, opener: Opener) -> Self {
        let stubs = channels.into_iter().map(|channel| {
            (
                Stub::new(channel.clone())
                    .max_decoding_message_size(MESSAGE_BYTES_MAX)
                    .max_encoding_message_size(MESSAGE_BYTES_MAX),
                BackendStub::new(channel)
                    .max_decoding_message_size(MESSAGE_BYTES_MAX)
                    .max_encoding_message_size(MESSAGE_BYTES_MAX),
            )
        });
        Self {
            stubs: stubs.collect(),
            next: Arc::default(),
            opener,
        }
    }

    /// Uses one connection, which `connect` opens, and opens again when it is lost.
    pub(crate) async fn connect_over<C, F, I>(connect: C) -> Result<Self, ConnectError>
    where
        C: Fn() -> F + Clone + Send + Sync + 'static,
        F: Future<Output = io::Result<I>> + Send + 'static,
        I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        const URL: &str = "http://localhost";
        let opening = service_fn(move |_: Uri| {
            let opening = connect();
            async move { opening.await.map(TokioIo::new) }
        });
        let settings = settings(URL)?;
        let channel = settings.connect_with_connector(opening.clone()).await;
        let channel = channel.map_err(|fault| ConnectError::unreachable(URL, &fault))?;
        let opener = move || settings.connect_with_connector_lazy(opening.clone());
        Ok(Self::of(vec![channel], Arc::new(opener)))
    }

    /// Returns the next connection for `TaskHubSidecarService`.
    pub(crate) fn stub(&self) -> Stub {
        self.next().0.clone()
    }

    /// Returns the next connection for `BackendService`.
    pub(crate) fn backend_stub(&self) -> BackendStub {
        self.next().1.clone()
    }

    fn next(&self) -> &(Stub, BackendStub) {
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        &self.stubs[turn % self.stubs.len()]
    }
}

fn settings_of(endpoint: &Endpoint) -> Result<tonic::transport::Endpoint, ConnectError> {
    let url = endpoint.url();
    let mut settings = settings(url)?;
    if let Some(tls) = endpoint.tls() {
        let with_tls = settings.tls_config(tls);
        settings = with_tls.map_err(|fault| ConnectError::unreachable(url, &fault))?;
    }
    Ok(settings)
}

fn settings(url: &str) -> Result<tonic::transport::Endpoint, ConnectError> {
    let endpoint = tonic::transport::Endpoint::from_shared(url.to_owned());
    let endpoint = endpoint.map_err(|fault| ConnectError::unreachable(url, &fault))?;
    Ok(endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_INTERVAL)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES))
}
