//! The port for other nodes before this node has an id, and calls to nodes of which only the address is known.
//!
//! Both are protected in the same way as links. If each node has its own name in its certificate, the name is not
//! checked, because the ids are not known yet. It is enough that the nodes' authority issued the certificate.

use std::{fmt, io, net::SocketAddr, sync::Arc};

use tokio::{task::JoinSet, time};
use tonic::{service::Routes, transport::Channel};

use super::{
    Dial, GrpcConfig, Guard, Listen, Rejection, Security, StartError, dial,
    serve::{self, PortServices},
};

/// The parameters of [`Port::open`].
pub struct PortSetup {
    /// Timeouts and limits.
    pub config: GrpcConfig,
    /// How the calls are protected.
    pub security: Security,
    /// Opens connections to other nodes.
    pub dial: Arc<dyn Dial>,
    /// Accepts connections from other nodes.
    pub listen: Box<dyn Listen>,
}

/// The port for other nodes, without links.
pub struct Port {
    calls: Calls,
    listen: Box<dyn Listen>,
}

/// Makes calls to nodes whose ids are not known. Clones share their state.
#[derive(Clone)]
pub struct Calls(Arc<Dialer>);

struct Dialer {
    config: GrpcConfig,
    guard: Guard,
    dial: Arc<dyn Dial>,
    _jobs: JoinSet<()>,
}

/// The reason why a node cannot be called.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The connection or its TLS handshake failed.
    #[error(transparent)]
    Connection(#[from] io::Error),
    /// The HTTP/2 connection failed.
    #[error(transparent)]
    Transport(#[from] tonic::transport::Error),
    /// The address must not be called.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The node did not respond within the handshake timeout.
    #[error("no answer in time")]
    Late,
}

impl Port {
    /// Opens the port. It serves nothing yet. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// [`StartError`].
    pub fn open(setup: PortSetup) -> Result<Self, StartError> {
        let guard = Guard::new(setup.security)?;
        let address = setup.listen.local_address()?;
        guard
            .admit(address)
            .map_err(|_| StartError::PlainText(address))?;
        let mut jobs = JoinSet::new();
        if let Guard::Tls(tls) = &guard {
            jobs.spawn(tls.clone().keep_fresh());
        }
        let dialer = Dialer {
            config: setup.config,
            guard,
            dial: setup.dial,
            _jobs: jobs,
        };
        Ok(Self {
            calls: Calls(Arc::new(dialer)),
            listen: setup.listen,
        })
    }

    /// Returns the address of the port.
    ///
    /// # Errors
    /// The system does not know the address.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.listen.local_address()
    }

    /// Returns a client for calls to other nodes, protected like this port.
    #[must_use]
    pub fn calls(&self) -> Calls {
        self.calls.clone()
    }

    /// Serves calls, but no links, until `until` resolves, and returns its result. Calls in progress at that time are
    /// lost.
    pub async fn serve<T>(&mut self, routes: Routes, until: impl Future<Output = T>) -> T {
        let services = PortServices {
            config: self.calls.0.config,
            guard: self.calls.0.guard.clone(),
            links: None,
            also: Some(routes),
        };
        tokio::select! {
            () = serve::serve(services, &mut *self.listen) => unreachable!("it never returns"),
            happened = until => happened,
        }
    }

    /// Returns the listener, so that links can use the same port.
    #[must_use]
    pub fn into_listen(self) -> Box<dyn Listen> {
        self.listen
    }
}

impl Calls {
    /// Connects to the node at `host:port`. The connection ends when the last clone of the channel is dropped.
    ///
    /// # Errors
    /// [`CallError`].
    pub async fn channel(&self, address: &str) -> Result<Channel, CallError> {
        let connected = time::timeout(self.0.config.handshake_timeout, self.connect(address));
        connected.await.map_err(|_| CallError::Late)?
    }

    async fn connect(&self, address: &str) -> Result<Channel, CallError> {
        let socket = self.0.dial.dial(address.to_owned()).await?;
        self.0.guard.admit(socket.peer)?;
        let io = match &self.0.guard {
            Guard::PlainText { .. } => socket.io,
            Guard::Tls(tls) => tls.connect_to_any(socket.io).await?,
        };
        Ok(dial::channel(&self.0.config, io).await?)
    }
}

impl fmt::Debug for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Port")
    }
}

impl fmt::Debug for Calls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Calls")
    }
}
