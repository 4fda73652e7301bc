//! Lets the worker streams of one node take work items of partitions that another node leads.
//!
//! ```text
//!   the stream's node                               the leader's node
//!   WorkerStream ─ look ─► Client ──── claim ────► Server ─► RemoteStream ─► Partition
//!                ◄─ hand ─        ◄─── items ─────
//!                ◄─ hand ─        ◄─── Pushed ────        ◄─ WorkSubscription, on credit
//!                ◄─ wake ─        ◄─── Ready ─────        ◄─ WorkSubscription
//!                ◄─ release ─     ◄─── Freed ─────        ◄─ leases that have ended
//! ```
//!
//! A stream first takes the items that are ready on its own node, unless those of another node have an earlier priority or have
//! waited clearly longer. For the slots that are left, it claims items of other nodes. The leader responds to a claim at once.
//! If it had fewer items than were requested, it pushes the next few items when they are ready, and after those sends a notice of work.
//!
//! The leader keeps the lease, on a [`RemoteStream`](longhaul_dispatch::RemoteStream) that represents the worker
//! stream. If the stream ends or the link between the nodes breaks, the leader offers the item again. If the link
//! breaks, the slots of the items also become free on the stream's node.
//!
//! A new leader of a partition asks every node which activities its streams have leased, and offers only the others.
//! Before a node stops, it tells the leaders, so that its workers can complete their items through other nodes.

mod availability;
mod client;
mod registry;
mod server;
#[cfg(test)]
mod tests;
mod wire;

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::Claimed;
use longhaul_partition::Partitions;
use longhaul_peer::{ConnectionEvents, RpcCaller, RpcCallerId, RpcEndpoint};
use longhaul_types::NodeId;
use tokio::task::JoinSet;

use self::{client::Client, server::Server};

/// The first byte of a `ClaimRequest`.
pub const KIND: u8 = 1;
/// The first byte of a new leader's request for the leases of its partition.
pub const LEASES_KIND: u8 = 4;

/// Encodes work items for the workers of other nodes.
pub trait Encoder: Send + Sync + 'static {
    /// Returns the item as an encoded `WorkItem` message.
    ///
    /// # Errors
    /// The reason why the item cannot be encoded. Its lease then ends, and it is offered again later.
    fn encode(&self, claimed: &Claimed) -> Result<Bytes, String>;
}

/// Sends the claims of this node, and handles those of other nodes. Cheap to clone.
#[derive(Clone)]
pub struct Claims {
    client: Client,
    server: Server,
    _reminding: Arc<JoinSet<()>>,
}

impl Claims {
    /// Lets all streams that open from now on claim work of other nodes. Must be called once per node, within a tokio
    /// runtime.
    #[must_use]
    pub fn start(partitions: &Partitions, encoder: Arc<dyn Encoder>) -> Self {
        let worker_streams = partitions.worker_streams().clone();
        let client = Client::new(
            worker_streams.leases().clone(),
            partitions.map().with_only(0),
        );
        worker_streams.set_remote_work(Arc::new(client.clone()));
        let mut reminding = JoinSet::new();
        reminding.spawn(client.remind_streams());
        Self {
            client,
            server: Server::start(worker_streams, encoder),
            _reminding: Arc::new(reminding),
        }
    }

    /// Returns the handler for the notices of other nodes, and for links that open or break.
    #[must_use]
    pub fn events(&self) -> Arc<dyn ConnectionEvents> {
        Arc::new(self.client.clone())
    }

    /// Sets the endpoint on which claims are sent. It must report to [`Claims::events`], and must not have opened a
    /// link yet.
    pub fn serve(&self, rpc: &RpcEndpoint) {
        self.client.serve(rpc);
    }

    /// Returns this endpoint, or `None` before it is set and after it was dropped.
    #[must_use]
    pub fn rpc(&self) -> Option<RpcEndpoint> {
        self.client.rpc()
    }

    /// Handles a request of another node, without its first byte.
    #[must_use]
    pub fn handle(&self, caller: RpcCaller, request: Bytes) -> BoxFuture<'static, Bytes> {
        self.server.handle(caller, request)
    }

    /// Handles a new leader's request for leases, without its first byte.
    #[must_use]
    pub fn tell_leases(&self, leader: NodeId, request: Bytes) -> BoxFuture<'static, Bytes> {
        let (client, server) = (self.client.clone(), self.server.clone());
        async move {
            match wire::decode_request(request) {
                Ok((partition, range)) => {
                    server.step_down(partition).await;
                    client.tell_leases(leader, partition, range).await;
                }
                Err(malformed) => {
                    tracing::error!(%leader, %malformed, "could not decode a request for leases");
                }
            }
            Bytes::new()
        }
        .boxed()
    }

    /// Tells leaders that this node stops, so that they keep the leases of its workers while these connect to other
    /// nodes.
    pub async fn announce_stop(&self) {
        let leases = self.server.leases_at_stop();
        self.client.announce_stop(leases).await;
    }

    /// Ends the streams that have claimed on a link that is lost. Their items are offered again, unless the node has
    /// announced that it stops.
    pub fn caller_lost(&self, caller: RpcCallerId) {
        self.server.caller_lost(caller);
    }
}
