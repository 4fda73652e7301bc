//! Links between processes: gRPC streams over HTTP/2, each on a connection of its own.
//!
//! ```text
//! dial.rs      opens links: address ─► socket ─► TLS ─► HTTP/2 ─► hello ─► Link
//! serve.rs     accepts connections: socket ─► TLS ─► HTTP/2 ─► service.rs
//! service.rs   checks the hello and hands the Link to the part of this node that accepts its class
//! frames.rs    converts between messages and frames, and counts them
//! port.rs      serves plain calls on the same port, also before the node belongs to a cluster
//! ```

mod dial;
mod frames;
mod port;
mod serve;
mod service;
#[cfg(test)]
pub(crate) mod tests;
mod warnings;

use std::{collections::BTreeMap, fmt, io, net::SocketAddr, sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use longhaul_types::NodeId;
use parking_lot::Mutex;
use tokio::{
    sync::{SetOnce, mpsc},
    task::JoinSet,
};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

pub use self::port::{CallError, Calls, Port, PortSetup};
use self::serve::{Caller, PortServices};

use crate::{
    addresses::Addresses,
    backoff::BackoffConfig,
    handshake::{Acquaintances, Rejection},
    identity::{Identity, Versions},
    link::{Class, Incoming, LINKS_WAITING, Link, Links, OpenError},
    meters::ClassMeters,
    sockets::{Dial, Listen, Socket},
    tls::{Tls, TlsError, TlsFiles},
};

/// Timeouts and limits of links.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GrpcConfig {
    /// Time limit for opening a link, from the first packet to the last hello.
    pub handshake_timeout: Duration,
    /// After this time without traffic on a connection, a ping checks whether it still works.
    pub keepalive_interval: Duration,
    /// How long the response to a ping may take. After that the connection is closed.
    pub keepalive_timeout: Duration,
    /// The waits between attempts to open links.
    pub backoff: BackoffConfig,
    /// HTTP/2 flow control window of a link, in bytes.
    pub window_bytes: u32,
    /// Number of connections from other nodes at the same time; further ones wait. Each node opens up to four, and
    /// as many for each node to which this one relays its links.
    pub connections_max: usize,
    /// Seed for the jitter of the backoff.
    pub seed: u64,
}

impl Default for GrpcConfig {
    fn default() -> Self {
        Self {
            handshake_timeout: Duration::from_secs(5),
            keepalive_interval: Duration::from_secs(2),
            keepalive_timeout: Duration::from_secs(3),
            backoff: BackoffConfig::default(),
            window_bytes: 4 << 20,
            connections_max: 512,
            seed: 0,
        }
    }
}

/// How links are protected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Security {
    /// Not at all. Only addresses of this machine are allowed.
    PlainTextOnLoopback,
    /// Not at all. Any process that reaches the port can act as a node.
    PlainText,
    /// Mutual TLS.
    Tls(TlsFiles),
}

/// The parameters of [`GrpcLinks::start`].
pub struct GrpcSetup {
    /// The identity of this node.
    pub identity: Identity,
    /// Timeouts and limits.
    pub config: GrpcConfig,
    /// How links are protected.
    pub security: Security,
    /// The addresses of the other nodes.
    pub addresses: Arc<dyn Addresses>,
    /// Opens connections to other nodes.
    pub dial: Arc<dyn Dial>,
    /// Accepts connections from other nodes.
    pub listen: Box<dyn Listen>,
}

/// The reason why links cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The address of the listener is not known.
    #[error("cannot get the address of the port for other nodes: {0}")]
    Listener(#[from] io::Error),
    /// Links in plain text would be reachable from other machines.
    #[error(
        "{0} can be reached from other machines: configure TLS between nodes, or allow plain text"
    )]
    PlainText(SocketAddr),
    /// The certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Links over gRPC. Clones share them. All links end with the last clone.
#[derive(Clone)]
pub struct GrpcLinks(Arc<Running>);

struct Running {
    shared: Arc<Shared>,
    _jobs: JoinSet<()>,
}

/// The state that all links of a node share.
struct Shared {
    identity: Identity,
    config: GrpcConfig,
    guard: Guard,
    addresses: Arc<dyn Addresses>,
    dial: Arc<dyn Dial>,
    known: Mutex<Acquaintances>,
    acceptors: Mutex<BTreeMap<Class, mpsc::Sender<Link>>>,
    slots: Mutex<BTreeMap<(NodeId, Class), Arc<dial::Slot>>>,
    meters: BTreeMap<Class, ClassMeters>,
    warnings: warnings::RecentWarnings,
    /// See [`Links::older_member`].
    older_member: SetOnce<NodeId>,
    /// Cancelled to end every link.
    closing: CancellationToken,
}

/// [`Security`] with its certificates loaded.
#[derive(Debug, Clone)]
enum Guard {
    PlainText { anywhere: bool },
    Tls(Tls),
}

impl GrpcLinks {
    /// Accepts links from other nodes from now on. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// [`StartError`].
    pub fn start(setup: GrpcSetup) -> Result<Self, StartError> {
        Self::begin(setup, None)
    }

    /// Starts links like [`GrpcLinks::start`], and serves `also` on the same port, for the [`Calls`] of other nodes.
    ///
    /// # Errors
    /// [`StartError`].
    pub fn start_beside(setup: GrpcSetup, also: Routes) -> Result<Self, StartError> {
        Self::begin(setup, Some(also))
    }

    fn begin(setup: GrpcSetup, also: Option<Routes>) -> Result<Self, StartError> {
        let guard = Guard::new(setup.security)?;
        let address = setup.listen.local_address()?;
        guard
            .admit(address)
            .map_err(|_| StartError::PlainText(address))?;
        let meters = Class::ALL.map(|class| (class, ClassMeters::of(class)));
        let shared = Arc::new(Shared {
            identity: setup.identity,
            config: setup.config,
            guard,
            addresses: setup.addresses,
            dial: setup.dial,
            known: Mutex::default(),
            acceptors: Mutex::default(),
            slots: Mutex::default(),
            meters: meters.into(),
            warnings: warnings::RecentWarnings::default(),
            older_member: SetOnce::new(),
            closing: CancellationToken::new(),
        });
        let mut jobs = JoinSet::new();
        let services = PortServices {
            config: shared.config,
            guard: shared.guard.clone(),
            links: Some(shared.clone()),
            also,
        };
        let mut listen = setup.listen;
        jobs.spawn(async move { serve::serve(services, &mut *listen).await });
        if let Guard::Tls(tls) = &shared.guard {
            jobs.spawn(tls.clone().keep_fresh());
        }
        Ok(Self(Arc::new(Running {
            shared,
            _jobs: jobs,
        })))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.shared.closing.cancel();
    }
}

impl Links for GrpcLinks {
    fn open(&self, to: NodeId, class: Class) -> BoxFuture<'static, Result<Link, OpenError>> {
        dial::open(self.0.shared.clone(), to, class).boxed()
    }

    fn accept(&self, class: Class) -> Incoming {
        let (acceptor, incoming) = mpsc::channel(LINKS_WAITING);
        self.0.shared.acceptors.lock().insert(class, acceptor);
        incoming
    }

    fn speaks(&self) -> Versions {
        self.0.shared.identity.speaks
    }

    fn older_member(&self) -> BoxFuture<'static, NodeId> {
        let shared = self.0.shared.clone();
        async move { *shared.older_member.wait().await }.boxed()
    }

    fn give_up(&self, node: NodeId) {
        let Shared { known, closing, .. } = &*self.0.shared;
        known.lock().end_links(node, closing);
    }
}

impl fmt::Debug for GrpcLinks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("GrpcLinks")
            .field(&self.0.shared.identity)
            .finish()
    }
}

impl Guard {
    fn new(security: Security) -> Result<Self, TlsError> {
        Ok(match security {
            Security::PlainTextOnLoopback => Self::PlainText { anywhere: false },
            Security::PlainText => Self::PlainText { anywhere: true },
            Security::Tls(files) => Self::Tls(Tls::load(files)?),
        })
    }

    /// Returns an error if frames may not go to or come from an address.
    fn admit(&self, address: SocketAddr) -> Result<(), Rejection> {
        match self {
            Self::PlainText { anywhere: false } if !address.ip().is_loopback() => {
                Err(Rejection::PlainText(address))
            }
            Self::PlainText { .. } | Self::Tls(_) => Ok(()),
        }
    }

    /// Returns whether a caller is a node of the cluster. Its id need not be known.
    fn knows(&self, caller: &Caller) -> bool {
        match self {
            Self::PlainText { .. } => true,
            Self::Tls(tls) => caller
                .certificate
                .as_ref()
                .is_some_and(|certificate| tls.is_of_a_node(certificate)),
        }
    }
}

impl Shared {
    fn meters(&self, class: Class) -> &ClassMeters {
        &self.meters[&class]
    }
}
