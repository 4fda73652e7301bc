//! Lets the worker streams of one node take work items of partitions that another node leads.
//!
//! ```text
//!   the stream's node                               the leader's node
//!   WorkerStream ─ poll ─► Client ──── claim ────► Server ─► RemoteStream ─► Partition
//!                ◄─ hand ─        ◄─── items ─────
//!                ◄─ hand ─        ◄─── Pushed ────        ◄─ Subscription, on credit
//!                ◄─ wake ─        ◄─── Ready ─────        ◄─ Subscription
//!                ◄─ free ─        ◄─── Freed ─────        ◄─ leases that have ended
//! ```
//!
//! A stream first takes the items that are ready on its own node, unless those of another node have an earlier priority or have
//! waited clearly longer. For the slots that are left, it claims items of other nodes. The leader responds to a claim at once.
//! If it had fewer items than were requested, it pushes the next few items when they are ready, and after those sends a notice of work.
//!
//! The leader keeps the lease, on a `RemoteStream` that represents the worker
//! stream. If the stream ends or the link between the nodes breaks, the leader offers the item again. If the link
//! breaks, the slots of the items also become free on the stream's node.
//!
//! A new leader of a partition asks every node which activities and batches its streams have leased, and offers only the others.
//! Before a node stops, it tells all others, so that its workers keep their items while they connect to any of them.

mod availability;
mod client;
mod leases_request;
mod messages;
mod registry;
mod server;
mod transport;

use std::sync::Arc;

use longhaul_types::NodeId;
use tokio::task::JoinSet;

pub(crate) use self::client::{Client, RemotePoller};
pub use self::leases_request::LeasesRequest;
pub use self::messages::{
    Ask, ByKind, Claim, Freed, Given, Gone, Leased, LeasedByStream, Notice, PollSeq, Polled,
    Pushed, Response, Returned,
};
use self::server::Server;
pub(crate) use self::server::Subscription;
pub use self::transport::{ClaimTransport, LinkId, NoResponse, Sent};
use crate::WorkerStreams;

/// Sends the claims of this node, and handles those of other nodes. Cheap to clone.
#[derive(Clone)]
pub struct Claims {
    client: Client,
    server: Server,
    _reminding: Arc<JoinSet<()>>,
}

impl Claims {
    /// Lets all streams that open from now on claim work of other nodes. Must be called once per node, within a tokio runtime.
    #[must_use]
    pub fn start(worker_streams: &WorkerStreams, transport: Arc<dyn ClaimTransport>) -> Self {
        let client = Client::new(worker_streams.leases().clone(), transport.clone());
        worker_streams.set_client(client.clone());
        let mut reminding = JoinSet::new();
        reminding.spawn(client.remind_streams());
        Self {
            client,
            server: Server::start(worker_streams.clone(), transport),
            _reminding: Arc::new(reminding),
        }
    }

    /// Adds a link on which this node claims. It must be the only one with its node.
    pub fn link_opened(&self, link: LinkId) {
        self.client.link_opened(link);
    }

    /// Handles a notice that has arrived on such a link.
    pub fn on_notice(&self, node: NodeId, notice: Notice) {
        self.client.on_notice(node, notice);
    }

    /// Removes such a link, and frees the slots of the items that have arrived on it.
    pub fn link_lost(&self, node: NodeId) {
        self.client.link_lost(node);
    }

    /// Handles a request of another node.
    #[must_use]
    pub fn handle(&self, caller: LinkId, ask: Ask) -> Response {
        self.server.handle(caller, ask)
    }

    /// Handles a new leader's request for leases. Returns when the leader has taken them over.
    pub async fn tell_leases(&self, leader: NodeId, request: LeasesRequest) {
        self.server.yield_to(&request);
        self.client
            .tell_leases(leader, request.partition, request.range)
            .await;
    }

    /// Tells leaders that this node stops, so that they keep the leases of its workers while these connect to other
    /// nodes.
    pub async fn announce_stop(&self) {
        let leases = self.server.leases_at_stop();
        self.client.announce_stop(leases).await;
    }

    /// Ends the streams that have claimed on a link that is lost. Their items are offered again, unless the node has
    /// announced that it stops.
    pub fn caller_lost(&self, caller: LinkId) {
        self.server.caller_lost(caller);
    }

    /// Returns the number of profiles of other nodes that are subscribed here.
    #[must_use]
    pub fn subscriptions(&self) -> usize {
        self.server.subscriptions()
    }
}
