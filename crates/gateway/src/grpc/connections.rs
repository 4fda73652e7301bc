//! Accepts connections, serves them within limits, and ends them in two steps.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use longhaul_config::Grpc;
use longhaul_frontend::{ClientConnection, ConnectionClosed};
use longhaul_node::descriptors::Shares;
use longhaul_peer::CoalescingWriter;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tonic::body::Body;

use super::liveness::{Acknowledging, Heard, Lost, OnResponsiveness};
use crate::auth::requests::Transport;
use crate::long_calls::is_long;
use crate::tls::{Begins, ClientCertificate, ClientTls};
use crate::wrong_port::Reminder;

/// Pause after a failed accept. The usual reason is too many open files, and other connections may close some
/// meanwhile.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How long a new connection may take for its first call before it is asked to go away. Proxies open a connection for a call that
/// they have already, and do not repeat that call if the connection is closed.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_millis(300);

/// Maximum number of waiting connections that are still accepted when the port closes.
const LAST_CONNECTIONS_MAX: usize = 1024;

/// Number of streams that the server resets because of a client's errors before it closes the connection. Source:
/// RUSTSEC-2024-0003.
const ERROR_RESETS_MAX: usize = 256;
/// Largest HTTP/2 frame that clients may send. More than the minimum of 16 KiB, because payloads reach a megabyte.
const FRAME_BYTES_MAX: u32 = 64 << 10;
/// Maximum number of bytes buffered for a stream whose client reads slowly.
const SEND_BUFFER_BYTES: usize = 256 << 10;
/// How long an HTTP/1 client may take to send the headers of a request.
const HTTP1_HEADERS_TIMEOUT: Duration = Duration::from_secs(10);

/// A service that [`GrpcServer`] can serve: it never returns an error, and can be called on any thread.
pub trait CallService:
    Service<
        Request<Incoming>,
        Response = Response<Body>,
        Error = Infallible,
        Future: Send + 'static,
    > + Clone
    + Send
    + Sync
    + 'static
{
}

impl<S> CallService for S where
    S: Service<
            Request<Incoming>,
            Response = Response<Body>,
            Error = Infallible,
            Future: Send + 'static,
        > + Clone
        + Send
        + Sync
        + 'static
{
}

/// The listeners of the gRPC port and every connection made to them.
#[derive(Debug)]
pub struct GrpcServer {
    jobs: TaskTracker,
    /// Cancelled to accept no more connections and to send GOAWAY on the open ones, which then end with their last
    /// call.
    closing: CancellationToken,
    /// Cancelled to close connections in the middle of their calls.
    cut: CancellationToken,
    /// Notified to send GOAWAY on the open connections.
    away: Arc<watch::Sender<Kept>>,
}

/// The other end of a connection.
#[derive(Debug, Clone)]
pub struct Peer {
    /// Number of the connection, and address of the client.
    pub connection: ClientConnection,
    /// The client's certificate, if it has sent one.
    pub certificate: Option<Arc<ClientCertificate>>,
    /// Whether the connection uses TLS.
    pub(crate) transport: Transport,
}

/// The connection of a long call, in the extensions of its request.
#[derive(Debug, Clone)]
pub struct Link {
    /// The address of the client, or of a proxy in front of this server.
    pub client: IpAddr,
    open: Weak<()>,
}

impl Link {
    /// Returns a connection that is open until `open` is dropped.
    pub(crate) fn new(client: IpAddr, open: &Arc<()>) -> Self {
        Self {
            client,
            open: Arc::downgrade(open),
        }
    }

    /// Returns whether the connection is closed.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.open.strong_count() == 0
    }
}

/// How [`GrpcServer`] serves connections.
pub struct Serving<F> {
    /// Creates the service for a connection.
    pub service: F,
    /// TLS with clients; `None` if it is off.
    pub(crate) tls: Option<ClientTls>,
    /// Called when a client stops responding to pings, and when it responds again.
    pub on_responsiveness: OnResponsiveness,
}

struct Acceptor<F> {
    service: F,
    tls: Option<ClientTls>,
    /// Number of the last connection.
    last_number: Arc<AtomicU64>,
    connections: auto::Builder<TokioExecutor>,
    free: Arc<Semaphore>,
    limits: Grpc,
    acknowledging: Arc<Acknowledging>,
    on_responsiveness: OnResponsiveness,
    /// Limits the log messages about clients that use TLS.
    plain: Reminder,
    jobs: TaskTracker,
    closing: CancellationToken,
    cut: CancellationToken,
    away: Arc<watch::Sender<Kept>>,
}

/// The connections that get their GOAWAY only once their token is cancelled, by number.
type Kept = HashMap<u64, CancellationToken>;

/// Sends the clients of a server to other nodes. Clones refer to the same server.
#[derive(Clone, Debug)]
pub struct SendAway(Arc<watch::Sender<Kept>>);

impl SendAway {
    /// Sends GOAWAY on all open connections: calls in progress continue, and clients open new connections for further
    /// calls. New connections are accepted.
    pub fn send(&self) {
        self.send_except([]);
    }

    /// Does the same, but delays GOAWAY on each of the `kept` connections until its guard is dropped.
    pub(crate) fn send_except(
        &self,
        kept: impl IntoIterator<Item = u64>,
    ) -> HashMap<u64, DropGuard> {
        let kept = Kept::from_iter(kept.into_iter().map(|it| (it, CancellationToken::new())));
        let guards = kept
            .iter()
            .map(|(number, it)| (*number, it.clone().drop_guard()));
        let guards = guards.collect();
        self.0.send_replace(kept);
        guards
    }
}

impl GrpcServer {
    /// Serves every socket from now on.
    pub fn start<F, S>(sockets: Vec<TcpListener>, serving: &Serving<F>, limits: &Grpc) -> Self
    where
        F: Fn(Peer) -> S + Clone + Send + Sync + 'static,
        S: CallService,
    {
        let server = Self {
            jobs: TaskTracker::new(),
            closing: CancellationToken::new(),
            cut: CancellationToken::new(),
            away: Arc::default(),
        };
        let connections_max = limits.connections_max.min(Shares::of_process().clients);
        let free = Arc::new(Semaphore::new(connections_max as usize));
        let last_number = Arc::new(AtomicU64::new(0));
        let acknowledging = Arc::new(Acknowledging::default());
        let plain = Reminder::default();
        for socket in sockets {
            let acceptor = Acceptor {
                service: serving.service.clone(),
                tls: serving.tls.clone(),
                last_number: last_number.clone(),
                connections: connections(limits),
                free: free.clone(),
                limits: limits.clone(),
                acknowledging: acknowledging.clone(),
                on_responsiveness: serving.on_responsiveness.clone(),
                plain: plain.clone(),
                jobs: server.jobs.clone(),
                closing: server.closing.clone(),
                cut: server.cut.clone(),
                away: server.away.clone(),
            };
            server.jobs.spawn(acceptor.accept(socket));
        }
        server
    }

    /// Returns a handle that sends the clients to other nodes.
    #[must_use]
    pub fn send_away(&self) -> SendAway {
        SendAway(self.away.clone())
    }

    /// Accepts no more connections, and sends GOAWAY on the open ones. Calls in progress continue.
    pub fn close(&self) {
        self.closing.cancel();
    }

    /// Accepts no more connections, sends GOAWAY, and returns when the last calls have ended. Closes the connections
    /// that are left after `timeout`.
    pub async fn stop(self, timeout: Duration) {
        self.close();
        self.jobs.close();
        if tokio::time::timeout(timeout, self.jobs.wait())
            .await
            .is_err()
        {
            tracing::debug!(
                connections = self.jobs.len(),
                "closing connections with open calls"
            );
            self.cut.cancel();
            self.jobs.wait().await;
        }
    }
}

/// The methods that need to know their connection. Other calls do not get it, because it would cost an allocation.
const METHODS_WITH_CONNECTION: [&str; 2] = ["/GetWorkItems", "/BeginWorkerDrain"];

/// Adds the connection to requests.
struct WithConnection<S> {
    service: S,
    connection: ClientConnection,
    closed: CancellationToken,
    link: Link,
}

impl<S: CallService> Service<Request<Incoming>> for WithConnection<S> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = S::Future;

    fn call(&self, mut request: Request<Incoming>) -> Self::Future {
        let path = request.uri().path();
        if METHODS_WITH_CONNECTION
            .iter()
            .any(|method| path.ends_with(method))
        {
            request.extensions_mut().insert(self.connection);
            request
                .extensions_mut()
                .insert(ConnectionClosed(self.closed.clone()));
        }
        if is_long(request.uri().path()) {
            request.extensions_mut().insert(self.link.clone());
        }
        self.service.call(request)
    }
}

fn connections(limits: &Grpc) -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http2()
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .keep_alive_interval(limits.keepalive_interval)
        // The longest time for any client. `liveness` closes the connections of lost clients earlier.
        .keep_alive_timeout(limits.busy_timeout.max(limits.keepalive_timeout))
        .initial_stream_window_size(limits.stream_window.as_u32())
        .initial_connection_window_size(limits.connection_window.as_u32())
        .max_concurrent_streams(limits.calls_per_connection_max)
        .max_header_list_size(limits.headers_max.as_u32())
        .max_frame_size(FRAME_BYTES_MAX)
        .max_send_buf_size(SEND_BUFFER_BYTES)
        // A client may cancel all of its calls at once, before the server has seen them. If it resets more streams than
        // that, its connection is closed (CVE-2023-44487).
        .max_pending_accept_reset_streams(limits.calls_per_connection_max as usize)
        .max_local_error_reset_streams(ERROR_RESETS_MAX);
    // For probes by tools without HTTP/2.
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HTTP1_HEADERS_TIMEOUT);
    builder
}

impl<F, S> Acceptor<F>
where
    F: Fn(Peer) -> S + Clone + Send + Sync + 'static,
    S: CallService,
{
    async fn accept(self, socket: TcpListener) {
        let closing = self.closing.clone();
        let accepting = async {
            loop {
                let free = self.free.clone().acquire_owned().await;
                let free = free.expect("the semaphore is never closed");
                match socket.accept().await {
                    Ok((stream, client)) => {
                        let connection = self.serve(stream, client);
                        self.jobs.spawn(async move {
                            connection.await;
                            drop(free);
                        });
                    }
                    Err(error) => {
                        tracing::warn!(%error, "could not accept a connection; retrying in 100 ms");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                }
            }
        };
        closing.run_until_cancelled(accepting).await;
        for (stream, client) in close(socket) {
            self.jobs.spawn(self.serve(stream, client));
        }
    }

    /// Serves one connection to its end.
    fn serve(
        &self,
        stream: TcpStream,
        client: SocketAddr,
    ) -> impl Future<Output = ()> + Send + 'static {
        let connections = self.connections.clone();
        let number = self.last_number.fetch_add(1, Ordering::Relaxed) + 1;
        let connection = ClientConnection {
            number,
            // A socket for IPv6 shows clients with IPv4 as mapped addresses.
            client: SocketAddr::new(client.ip().to_canonical(), client.port()),
        };
        let (service, tls) = (self.service.clone(), self.tls.clone());
        let open = Arc::new(());
        let link = Link::new(connection.client.ip(), &open);
        let closed = CancellationToken::new();
        let closes = closed.clone().drop_guard();
        let service = move |transport, certificate| WithConnection {
            service: service(Peer {
                connection,
                certificate,
                transport,
            }),
            connection,
            closed,
            link,
        };
        let (closing, cut) = (self.closing.clone(), self.cut.clone());
        let away = self.away.subscribe();
        // Nagle's algorithm would only cause delays, because writes are coalesced already.
        let immediate = stream.set_nodelay(true);
        let stream = Heard::new(stream);
        let (acknowledging, on_responsiveness) =
            (self.acknowledging.clone(), self.on_responsiveness.clone());
        let lost = stream.lost(number, &self.limits, acknowledging, on_responsiveness);
        let plain = self.plain.clone();
        let first_call_by = Instant::now() + FIRST_CALL_TIMEOUT;
        async move {
            let too_late = async {
                closing.cancelled().await;
                tokio::time::sleep_until(first_call_by).await;
            };
            let first = tokio::select! {
                biased;
                first = stream.first_byte() => first,
                () = too_late => None,
            };
            let Some(first) = first else { return };
            let mut serving = Connection {
                number,
                certificate: None,
                connections,
                closing,
                away,
                first_call_by,
                lost,
            };
            let served = async {
                immediate?;
                match ClientTls::begins(tls.as_ref(), connection.client.ip(), first) {
                    Begins::Plain => serving.serve(stream, service(Transport::Plain, None)).await,
                    Begins::WithTls(tls) => {
                        let (stream, certificate) = tls.accept(stream).await?;
                        serving.certificate.clone_from(&certificate);
                        serving
                            .serve(stream, service(tls.transport(), certificate))
                            .await
                    }
                    Begins::MustUseTls => {
                        serving
                            .serve(stream, service(Transport::PlainButNeedsTls, None))
                            .await
                    }
                    Begins::HasNoTls => {
                        plain.remind_of_tls();
                        Ok(())
                    }
                }
            };
            let ended = cut.run_until_cancelled(served).await.unwrap_or(Ok(()));
            drop((open, closes));
            if let Err(error) = ended {
                tracing::debug!(error, "a connection ended with an error");
            }
        }
    }
}

/// Closes a port. Returns the connections that were waiting to be accepted, which closing would reset.
fn close(socket: TcpListener) -> Vec<(TcpStream, SocketAddr)> {
    // The system is asked directly, because the runtime may not have noticed the newest connections yet.
    let Ok(socket) = socket.into_std() else {
        return Vec::new();
    };
    let waiting = std::iter::from_fn(|| socket.accept().ok());
    let waiting: Vec<_> = waiting.take(LAST_CONNECTIONS_MAX).collect();
    drop(socket);
    let registered = waiting.into_iter().filter_map(|(stream, client)| {
        stream.set_nonblocking(true).ok()?;
        Some((TcpStream::from_std(stream).ok()?, client))
    });
    registered.collect()
}

/// A connection whose transport is known.
struct Connection<L> {
    number: u64,
    connections: auto::Builder<TokioExecutor>,
    closing: CancellationToken,
    away: watch::Receiver<Kept>,
    first_call_by: Instant,
    certificate: Option<Arc<ClientCertificate>>,
    /// Resolves when the client is lost.
    lost: L,
}

type Failure = Box<dyn std::error::Error + Send + Sync>;

impl<L: Future<Output = Lost>> Connection<L> {
    /// Serves the calls on a connection to its end.
    async fn serve<I, S>(mut self, io: I, service: S) -> Result<(), Failure>
    where
        I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        S: Service<Request<Incoming>, Response = Response<Body>, Error = Infallible>
            + Send
            + 'static,
        S::Future: Send + 'static,
    {
        let io = TokioIo::new(CoalescingWriter::new(io));
        let was_called = Arc::new(AtomicBool::new(false));
        let service = service_fn({
            let was_called = was_called.clone();
            move |request| {
                was_called.store(true, Ordering::Relaxed);
                service.call(request)
            }
        });
        let connection = self.connections.serve_connection(io, service);
        tokio::pin!(connection);
        let is_sent_away = async {
            let _ = self.away.changed().await;
            let kept = self.away.borrow().get(&self.number).cloned();
            if let Some(kept) = kept {
                kept.cancelled().await;
            }
        };
        let goes_away = async {
            tokio::select! {
                () = self.closing.cancelled() => {}
                () = is_sent_away => {}
                Some(()) = futures::future::OptionFuture::from(self.certificate.as_ref().map(|it| it.expiry())) => {}
            }
            if !was_called.load(Ordering::Relaxed) {
                tokio::time::sleep_until(self.first_call_by).await;
            }
        };
        tokio::select! {
            ended = connection.as_mut() => ended,
            lost = self.lost => Err(lost.into()),
            () = goes_away => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    }
}
