//! Requests and responses between nodes, over the links of one class.
//!
//! ```text
//!   call(node, request) ─► client.rs ══ link, opened here ══► server.rs ─► RpcHandler::handle
//!      response, notice ◄─          ◄═══════════════════════           ◄─ RpcCaller::notify
//! ```
//!
//! An endpoint keeps one link with each node that it is told to, sends its requests on that link and opens it again
//! whenever it breaks. Many requests can be open at once, and responses come in any order. A notice is a message that
//! the handler sends without a request; notices and responses keep their order. The requests of other nodes arrive on
//! links that those nodes have opened. This module does not interpret the bodies of messages.
//!
//! Memory is bounded: a caller waits for room in the window of the other node, and a handler is not polled while too
//! many responses wait to be sent.

mod client;
mod message;
mod server;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use longhaul_types::NodeId;
use parking_lot::Mutex;
use tokio::{runtime::Handle, task::JoinSet};

use self::{
    client::{PeerChannel, Session},
    server::Outgoing,
};
use crate::identity::Versions;
use crate::link::{Class, Links};

/// The parameters of [`RpcEndpoint::start`].
pub struct RpcSetup {
    /// The node's links.
    pub links: Arc<dyn Links>,
    /// The class of the links. No other part of the node may use it.
    pub class: Class,
    /// Handles the requests of other nodes.
    pub handler: Arc<dyn RpcHandler>,
    /// Receives notices, and the events of the links that this node opens.
    pub events: Arc<dyn ConnectionEvents>,
}

/// Handles the requests of other nodes.
pub trait RpcHandler: Send + Sync + 'static {
    /// Handles a request. Called for the requests of one link in their order; the responses may come in any order. The
    /// future is dropped when the caller stops waiting or is lost. Must not block.
    fn handle(&self, caller: RpcCaller, request: Bytes) -> BoxFuture<'static, Bytes>;

    /// Called once for each link after it is lost, when no request of that link is being handled any more.
    fn caller_lost(&self, caller: RpcCallerId);
}

/// Observes the links on which this node sends requests. Calls for one node are never concurrent. Must not block.
pub trait ConnectionEvents: Send + Sync + 'static {
    /// A link is open, so the node can be called from now on.
    fn opened(&self, node: NodeId);
    /// The node has sent a notice. Responses that it sent before have been delivered to their callers.
    fn on_notice(&self, node: NodeId, notice: Bytes);
    /// The last opened link is lost, and all requests on it have failed.
    fn lost(&self, node: NodeId);
}

/// The reason why there is no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// The other node has not seen the request.
    #[error("the request was not sent: {0}")]
    NotSent(String),
    /// The other node may have handled the request.
    #[error("no response, but the request may have been handled: {0}")]
    Unknown(String),
}

/// Whether there is a link with a node, and for how long that has been so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contact {
    /// There has been a link for this long.
    Up(Duration),
    /// There has been no link for this long.
    Down(Duration),
}

/// Identifies a calling node and its link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RpcCallerId {
    /// The node.
    pub node: NodeId,
    /// Number of the link, which no other link of this endpoint has.
    pub link: u64,
}

/// The sender of a request. Notices can be sent to it while its link lives.
#[derive(Clone)]
pub struct RpcCaller {
    /// The node and its link.
    pub id: RpcCallerId,
    outgoing: Arc<Outgoing>,
}

impl RpcCaller {
    /// Sends a notice: after earlier responses and before later ones. It is lost if the link is lost. A caller that
    /// does not read its notices loses its link.
    pub fn notify(&self, notice: Bytes) {
        self.outgoing.notify(notice);
    }
}

impl fmt::Debug for RpcCaller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RpcCaller").field(&self.id).finish()
    }
}

/// Sends and handles requests over the links of one class. Clones share their state. It ends with the last clone.
#[derive(Clone)]
pub struct RpcEndpoint(Arc<Running>);

struct Running {
    links: Arc<dyn Links>,
    class: Class,
    events: Arc<dyn ConnectionEvents>,
    runtime: Handle,
    kept: Mutex<BTreeMap<NodeId, PeerEntry>>,
    _serving: JoinSet<()>,
}

/// A node with which a link is kept.
struct PeerEntry {
    channel: Arc<PeerChannel>,
    _job: JoinSet<()>,
}

impl RpcEndpoint {
    /// Handles requests from now on, and keeps no links yet. Must be called within a tokio runtime.
    #[must_use]
    pub fn start(setup: RpcSetup) -> Self {
        let incoming = setup.links.accept(setup.class);
        let mut serving = JoinSet::new();
        serving.spawn(server::accept(incoming, setup.handler));
        Self(Arc::new(Running {
            links: setup.links,
            class: setup.class,
            events: setup.events,
            runtime: Handle::current(),
            kept: Mutex::default(),
            _serving: serving,
        }))
    }

    /// Sets the nodes with which links are kept. Links with other nodes are closed.
    pub fn keep(&self, nodes: BTreeSet<NodeId>) {
        let mut kept = self.0.kept.lock();
        let (stay, mut go) = std::mem::take(&mut *kept)
            .into_iter()
            .partition(|(node, _)| nodes.contains(node));
        *kept = stay;
        for node in nodes {
            kept.entry(node).or_insert_with(|| self.0.begin(node));
        }
        drop(kept);
        go.clear();
    }

    /// Sends a request to a node with which a link is kept. Waits for room if too many requests to the node are open,
    /// and then for the response, without a timeout. Requests that are sent one after another arrive in that order. If
    /// the future is dropped, the request is cancelled: the other node drops its handler's future.
    ///
    /// # Errors
    /// [`RpcError`]; at once, if there is no link.
    pub async fn call(&self, to: NodeId, request: Bytes) -> Result<Bytes, RpcError> {
        let channel = self.0.kept.lock().get(&to).map(|kept| kept.channel.clone());
        let channel =
            channel.ok_or_else(|| RpcError::NotSent(format!("no link is kept with node {to}")))?;
        let session = channel.session().map_err(RpcError::NotSent)?;
        session.call(request).await
    }

    /// Returns the current link with a node, if there is one.
    #[must_use]
    pub fn channel(&self, to: NodeId) -> Option<RpcChannel> {
        let kept = self.0.kept.lock();
        let session = kept.get(&to)?.channel.session();
        session.ok().map(RpcChannel)
    }

    /// Returns a weak reference, which does not keep this endpoint alive.
    #[must_use]
    pub fn downgrade(&self) -> WeakRpcEndpoint {
        WeakRpcEndpoint(Arc::downgrade(&self.0))
    }

    /// Returns the nodes with which links are kept, and whether there is a link now.
    #[must_use]
    pub fn contacts(&self) -> BTreeMap<NodeId, Contact> {
        let kept = self.0.kept.lock();
        let contacts = kept
            .iter()
            .map(|(node, kept)| (*node, kept.channel.contact()));
        contacts.collect()
    }

    /// Returns the nodes to which requests are pending.
    #[must_use]
    pub fn awaited(&self) -> BTreeSet<NodeId> {
        let kept = self.0.kept.lock();
        let awaited = kept
            .iter()
            .filter(|(_, it)| it.channel.session().is_ok_and(|it| it.has_open_requests()));
        awaited.map(|(node, _)| *node).collect()
    }
}

impl RpcEndpoint {
    /// Returns the newest protocol version that this node and all nodes with kept links speak. A node that has not been
    /// met since this node's start counts as the oldest version, a node that has gone as the version it spoke last.
    #[must_use]
    pub fn common_version(&self) -> u32 {
        let kept = self.0.kept.lock();
        let versions = kept.values().map(|kept| kept.channel.version());
        versions
            .map(|version| version.unwrap_or(Versions::OURS.oldest))
            .chain([self.0.links.speaks().newest])
            .min()
            .expect("this node's own version is among them")
    }
}

impl Running {
    fn begin(&self, node: NodeId) -> PeerEntry {
        let channel = Arc::new(PeerChannel::new(node));
        let mut job = JoinSet::new();
        let keeping = client::keep(
            channel.clone(),
            self.links.clone(),
            self.class,
            self.events.clone(),
        );
        job.spawn_on(keeping, &self.runtime);
        PeerEntry { channel, _job: job }
    }
}

/// One link with a node, for callers that need to know which link they use. Clones are the same link.
#[derive(Clone)]
pub struct RpcChannel(Arc<Session>);

impl RpcChannel {
    /// Sends a request like [`RpcEndpoint::call`], but on this link only.
    ///
    /// # Errors
    /// [`RpcError`]; at once, if the link is gone.
    pub async fn call(&self, request: Bytes) -> Result<Bytes, RpcError> {
        self.0.call(request).await
    }
}

impl fmt::Debug for RpcChannel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RpcChannel")
    }
}

/// A weak reference to an [`RpcEndpoint`].
#[derive(Clone)]
pub struct WeakRpcEndpoint(Weak<Running>);

impl WeakRpcEndpoint {
    /// Returns the endpoint, if it has not ended.
    #[must_use]
    pub fn upgrade(&self) -> Option<RpcEndpoint> {
        self.0.upgrade().map(RpcEndpoint)
    }
}

impl fmt::Debug for WeakRpcEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WeakRpcEndpoint")
    }
}

impl fmt::Debug for RpcEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RpcEndpoint").field(&self.0.class).finish()
    }
}
