//! One address for all nodes, like that of a Kubernetes service or a load balancer, because SDKs know only one address.
//!
//! Each client and worker has a [`Front`] of its own. A new connection goes to a node that is ready. An existing one
//! stays until its node does not respond at all, and is then closed, as by a load balancer with health checks.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::Result;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use crate::lab::{http, network::NodeIndex, node::GRPC_PORT};

const LOOKS_EVERY: Duration = Duration::from_millis(100);
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(400);
const CONNECTS_WITHIN: Duration = Duration::from_millis(200);
/// Number of consecutive failed health checks after which a node counts as gone. A single one may fail because the
/// machine is busy.
const LOOKS_FAILED: u32 = 2;
/// Index that means: not connected to any node.
const NOT_CONNECTED: usize = usize::MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Gets new connections.
    Ready,
    /// Is not ready, and keeps its connections.
    Alive,
    /// Does not respond.
    Gone,
}

/// The nodes as the service sees them.
#[derive(Debug)]
pub struct Service {
    nodes: Vec<(Ipv4Addr, watch::Receiver<State>)>,
    _watching: Vec<AbortOnDropHandle<()>>,
}

impl Service {
    /// Starts the health checks of the nodes at these addresses.
    pub fn start(nodes: &[Ipv4Addr]) -> Arc<Self> {
        let (watched, watching) = nodes
            .iter()
            .map(|address| {
                let (state, seen) = watch::channel(State::Gone);
                let watching = tokio::spawn(look(*address, state));
                ((*address, seen), AbortOnDropHandle::new(watching))
            })
            .unzip();
        Arc::new(Self {
            nodes: watched,
            _watching: watching,
        })
    }

    /// Returns the number of nodes behind the service.
    pub fn count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the ready nodes, beginning with the preferred one.
    fn ready(&self, preferred: NodeIndex) -> impl Iterator<Item = NodeIndex> {
        let count = self.nodes.len();
        (0..count)
            .map(move |offset| (preferred + offset) % count)
            .filter(|node| *self.nodes[*node].1.borrow() == State::Ready)
    }

    async fn connect(&self, preferred: NodeIndex) -> Option<(NodeIndex, TcpStream)> {
        for node in self.ready(preferred) {
            let address = SocketAddr::from((self.nodes[node].0, GRPC_PORT));
            if let Ok(Ok(stream)) = timeout(CONNECTS_WITHIN, TcpStream::connect(address)).await {
                return Some((node, stream));
            }
        }
        None
    }

    async fn gone(&self, node: NodeIndex) {
        let mut state = self.nodes[node].1.clone();
        // Fails when the health checks have ended, and then the connection may be closed as well.
        let _ = state.wait_for(|state| *state == State::Gone).await;
    }
}

async fn look(address: Ipv4Addr, state: watch::Sender<State>) {
    let mut failed = 0;
    loop {
        let seen = match http::get(address, "/readyz", RESPONSE_TIMEOUT).await {
            Ok((200, _)) => State::Ready,
            Ok(_) => State::Alive,
            Err(_) => State::Gone,
        };
        failed = if seen == State::Gone { failed + 1 } else { 0 };
        if seen != State::Gone || failed >= LOOKS_FAILED {
            state.send_if_modified(|state| std::mem::replace(state, seen) != seen);
        }
        sleep(LOOKS_EVERY).await;
    }
}

/// The service's address for one client or worker.
#[derive(Debug)]
pub struct Front {
    address: SocketAddr,
    node: Arc<AtomicUsize>,
    stop: CancellationToken,
}

impl Front {
    /// Opens the address. Connections go to the preferred node if it is ready.
    ///
    /// # Errors
    /// If no port is available.
    pub async fn open(service: Arc<Service>, preferred: NodeIndex) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let front = Self {
            address: listener.local_addr()?,
            node: Arc::new(AtomicUsize::new(NOT_CONNECTED)),
            stop: CancellationToken::new(),
        };
        let (node, stop) = (Arc::clone(&front.node), front.stop.clone());
        tokio::spawn(async move {
            stop.clone()
                .run_until_cancelled(serve(listener, service, preferred, node, stop))
                .await;
        });
        Ok(front)
    }

    /// Returns the address to connect to.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the node of the latest connection, while that is open.
    pub fn node(&self) -> Option<NodeIndex> {
        Some(self.node.load(Ordering::Relaxed)).filter(|node| *node != NOT_CONNECTED)
    }
}

impl Drop for Front {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

async fn serve(
    listener: TcpListener,
    service: Arc<Service>,
    preferred: NodeIndex,
    current: Arc<AtomicUsize>,
    stop: CancellationToken,
) {
    loop {
        let Ok((client, _)) = listener.accept().await else {
            continue;
        };
        let service = Arc::clone(&service);
        let current = Arc::clone(&current);
        let stop = stop.clone();
        tokio::spawn(async move {
            stop.run_until_cancelled(pass(client, &service, preferred, &current))
                .await;
        });
    }
}

/// Forwards bytes until either side closes the connection or the node is gone. If no node is ready, the client's
/// connection is closed.
async fn pass(
    mut client: TcpStream,
    service: &Service,
    preferred: NodeIndex,
    current: &AtomicUsize,
) {
    let Some((node, mut server)) = service.connect(preferred).await else {
        return;
    };
    // Sends small messages without delay. If the option cannot be set, the connection is only slower.
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    current.store(node, Ordering::Relaxed);
    tokio::select! {
        _ = copy_bidirectional(&mut client, &mut server) => {}
        () = service.gone(node) => {}
    }
    // Keeps the value if a newer connection has replaced it.
    let _ = current.compare_exchange(node, NOT_CONNECTED, Ordering::Relaxed, Ordering::Relaxed);
}
