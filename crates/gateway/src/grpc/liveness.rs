//! Distinguishes busy clients from lost ones.
//!
//! While a program computes on its only thread, as in Node.js, it responds to no HTTP/2 pings, but its machine still
//! acknowledges TCP segments. Its connection must stay open, because otherwise other workers would repeat its work.
//!
//! ```text
//!   something was received ◄─────────────────────────────┐
//!     │ nothing for keepalive_interval + keepalive_timeout│
//!     ▼                                                  │
//!   unresponsive: gets no new work ──────────────────────┘
//!     │ its machine acknowledges nothing either, or busy_timeout has passed
//!     ▼
//!   lost: the connection is closed
//! ```

use std::collections::HashSet;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use longhaul_config::Grpc;
use longhaul_process::tcp_table;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

/// How often an unresponsive connection is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Number of TCP retransmissions without an acknowledgement after which the client's machine counts as unreachable.
/// They are 0.2, 0.4, 0.8 … s apart, or more on slow links.
const UNACKNOWLEDGED_MAX: u32 = 5;

/// Called with the number of a connection when its client stops responding to pings, and when it responds again.
pub type OnResponsiveness = Arc<dyn Fn(u64, Responsiveness) + Send + Sync>;

/// Whether a client responds to pings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Responsiveness {
    /// The client responds.
    Responsive,
    /// The client has not responded for a while, because its program is busy or suspended.
    Unresponsive,
}

/// A connection that records when data was received.
pub(super) struct Heard {
    stream: TcpStream,
    last: Arc<LastHeard>,
}

/// The time at which data was last received.
struct LastHeard {
    opened: Instant,
    after_ms: AtomicU64,
}

impl LastHeard {
    fn note(&self) {
        let after = u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.after_ms.store(after, Ordering::Relaxed);
    }

    fn silence(&self) -> Duration {
        let after = Duration::from_millis(self.after_ms.load(Ordering::Relaxed));
        self.opened.elapsed().saturating_sub(after)
    }
}

impl Heard {
    pub(super) fn new(stream: TcpStream) -> Self {
        let last = Arc::new(LastHeard {
            opened: Instant::now(),
            after_ms: AtomicU64::new(0),
        });
        Self { stream, last }
    }

    /// Waits for the first byte without consuming it. Returns `None` if the client closes the connection before.
    pub(super) async fn first_byte(&self) -> Option<u8> {
        let mut first = [0];
        let peeked = self.stream.peek(&mut first).await;
        peeked.is_ok_and(|bytes| bytes == 1).then_some(first[0])
    }

    /// Watches the connection `number`. Returns when the client is lost.
    pub(super) fn lost(
        &self,
        number: u64,
        limits: &Grpc,
        acknowledging: Arc<Acknowledging>,
        on_responsiveness: OnResponsiveness,
    ) -> impl Future<Output = Lost> + Send + use<> {
        let (last, socket) = (Arc::clone(&self.last), self.stream.as_raw_fd());
        let pings = limits.keepalive_interval + limits.keepalive_timeout;
        let busy = limits.busy_timeout.max(pings);
        async move {
            loop {
                while last.silence() < pings {
                    sleep(pings.saturating_sub(last.silence())).await;
                }
                on_responsiveness(number, Responsiveness::Unresponsive);
                while last.silence() >= pings {
                    if last.silence() >= busy {
                        return Lost::Silent;
                    }
                    if !acknowledging.includes(socket) {
                        return Lost::Unreachable;
                    }
                    sleep(CHECK_INTERVAL).await;
                }
                on_responsiveness(number, Responsiveness::Responsive);
            }
        }
    }
}

/// The reason why a client counts as lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Lost {
    #[error("the client answered no pings for longer than grpc.busy_timeout")]
    Silent,
    #[error("the client answers no pings, and its machine acknowledges nothing")]
    Unreachable,
}

/// The sockets whose other end acknowledges TCP segments, from the kernel's table. All connections share it, and it is
/// read at most once per [`CHECK_INTERVAL`].
#[derive(Default)]
pub(super) struct Acknowledging(Mutex<Table>);

#[derive(Default)]
struct Table {
    read: Option<Instant>,
    inodes: HashSet<u64>,
}

impl Acknowledging {
    /// Returns whether the machine at the other end of a socket acknowledges segments. Returns false if the kernel has
    /// no information.
    fn includes(&self, socket: RawFd) -> bool {
        let Some(inode) = tcp_table::inode(socket) else {
            return false;
        };
        let mut table = self.0.lock();
        if table
            .read
            .is_none_or(|read| read.elapsed() >= CHECK_INTERVAL)
        {
            let sockets = tcp_table::sockets().into_iter();
            let alive = sockets.filter(|socket| socket.unacknowledged < UNACKNOWLEDGED_MAX);
            table.inodes = alive.map(|socket| socket.inode).collect();
            table.read = Some(Instant::now());
        }
        table.inodes.contains(&inode)
    }
}

impl AsyncRead for Heard {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if read.is_ready() {
            self.last.note();
        }
        read
    }
}

impl AsyncWrite for Heard {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
