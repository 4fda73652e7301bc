//! A listener for the HTTP ports: it limits the number of open connections, and accepts TLS. Further connections wait until
//! others are closed.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use longhaul_peer::Io;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;

use crate::auth::requests::{Client, Transport};
use crate::tls::{Begins, ClientCertificate, ClientTls};

/// How long a client may take to send the first byte. Only ports with TLS need it before they accept the connection.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(30);

/// A listener that takes a permit of `free` for each connection. Listeners with the same semaphore share the limit.
pub(super) struct HttpListener {
    socket: TcpListener,
    free: Arc<Semaphore>,
    tls: Option<ClientTls>,
    /// Connections whose transport is not known yet, so that a slow client does not keep others waiting.
    opening: JoinSet<Option<(Connection, SocketAddr)>>,
}

/// A connection that returns its permit when it is dropped.
pub(super) struct Connection {
    stream: Box<dyn Io>,
    transport: Transport,
    certificate: Option<Arc<ClientCertificate>>,
    _room: OwnedSemaphorePermit,
}

impl HttpListener {
    pub(super) fn new(socket: TcpListener, free: Arc<Semaphore>, tls: Option<ClientTls>) -> Self {
        Self {
            socket,
            free,
            tls,
            opening: JoinSet::new(),
        }
    }
}

impl Listener for HttpListener {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        loop {
            let free = self.free.clone();
            let accepting = async {
                let room = free.acquire_owned().await;
                let room = room.expect("the semaphore is never closed");
                let (stream, address) = Listener::accept(&mut self.socket).await;
                (room, stream, address)
            };
            tokio::select! {
                Some(opened) = self.opening.join_next() => {
                    if let Ok(Some(connection)) = opened {
                        return connection;
                    }
                }
                (room, stream, address) = accepting => match &self.tls {
                    None => return (Connection::plain(stream, Transport::Plain, room), address),
                    Some(tls) => {
                        let opening = open(stream, address, tls.clone(), room);
                        self.opening.spawn(async move { Some((opening.await?, address)) });
                    }
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }
}

/// Opens a connection on a port with TLS. Returns `None` if the client sends nothing, or the handshake fails.
async fn open(
    stream: TcpStream,
    client: SocketAddr,
    tls: ClientTls,
    room: OwnedSemaphorePermit,
) -> Option<Connection> {
    let mut first = [0];
    let peeked = tokio::time::timeout(FIRST_BYTE_TIMEOUT, stream.peek(&mut first)).await;
    if !matches!(peeked, Ok(Ok(1))) {
        return None;
    }
    match ClientTls::begins(Some(&tls), client.ip(), first[0]) {
        Begins::WithTls(tls) => {
            let accepted = tls.accept(stream).await;
            let accepted =
                accepted.inspect_err(|error| tracing::debug!(%error, "a TLS handshake failed"));
            let (stream, certificate) = accepted.ok()?;
            Some(Connection {
                stream: Box::new(stream),
                transport: tls.transport(),
                certificate,
                _room: room,
            })
        }
        Begins::MustUseTls => Some(Connection::plain(stream, Transport::PlainButNeedsTls, room)),
        Begins::Plain | Begins::HasNoTls => Some(Connection::plain(stream, Transport::Plain, room)),
    }
}

impl Connection {
    fn plain(stream: TcpStream, transport: Transport, room: OwnedSemaphorePermit) -> Self {
        Self {
            stream: Box::new(stream),
            transport,
            certificate: None,
            _room: room,
        }
    }
}

impl Connected<IncomingStream<'_, HttpListener>> for Client {
    fn connect_info(stream: IncomingStream<'_, HttpListener>) -> Self {
        let address = stream.remote_addr();
        Self {
            address: SocketAddr::new(address.ip().to_canonical(), address.port()),
            certificate: stream.io().certificate.clone(),
            transport: stream.io().transport,
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_connection_beyond_the_limit_waits_for_another_to_end() {
        let socket = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = socket.local_addr().expect("bound");
        let mut listener = HttpListener::new(socket, Arc::new(Semaphore::new(1)), None);
        let _first = TcpStream::connect(address).await.expect("accepted");
        let _second = TcpStream::connect(address).await.expect("queued");
        let (served, _) = listener.accept().await;
        assert!(listener.accept().now_or_never().is_none());
        drop(served);
        listener.accept().await;
    }
}
