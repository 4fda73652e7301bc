//! Carries the [claims](longhaul_dispatch::claims) of worker streams between nodes. Encodes and sends, and decides nothing.

#[cfg(test)]
mod tests;
mod transport;
mod wire;

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::Claimed;
use longhaul_dispatch::claims::Claims;
use longhaul_partition::Partitions;
use longhaul_peer::{ConnectionEvents, RpcCaller, RpcCallerId, RpcEndpoint};
use longhaul_types::NodeId;

use self::transport::RpcTransport;
pub use self::wire::stored::{encode_stored_leases, restore_leases};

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

/// Connects the claims of this node to its links. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ClaimEndpoint {
    pub(crate) claims: Claims,
    transport: Arc<RpcTransport>,
}

impl ClaimEndpoint {
    /// Must be called once per node, within a tokio runtime.
    pub(crate) fn start(partitions: &Partitions, encoder: Arc<dyn Encoder>) -> Self {
        let transport = Arc::new(RpcTransport::new(encoder));
        Self {
            claims: Claims::start(partitions.worker_streams(), transport.clone()),
            transport,
        }
    }

    /// Returns the handler for the notices of other nodes, and for links that open or break.
    pub(crate) fn events(&self) -> Arc<dyn ConnectionEvents> {
        Arc::new(self.clone())
    }

    /// Sets the endpoint on which claims are sent. It must report to [`ClaimEndpoint::events`], and must not have opened a
    /// link yet.
    pub(crate) fn serve(&self, rpc: &RpcEndpoint) {
        self.transport.serve(rpc);
    }

    /// Returns this endpoint, or `None` before it is set and after it was dropped.
    pub(crate) fn rpc(&self) -> Option<RpcEndpoint> {
        self.transport.rpc()
    }

    /// Handles a request of another node, without its first byte.
    pub(crate) fn handle(&self, caller: RpcCaller, request: Bytes) -> BoxFuture<'static, Bytes> {
        let Self { claims, transport } = self.clone();
        async move {
            let caller = transport.add_caller(caller);
            match wire::decode_ask(request) {
                Ok(ask) => wire::encode_response(claims.handle(caller, ask)),
                Err(malformed) => {
                    tracing::error!(node = %caller.node, %malformed, "could not decode a claim");
                    Bytes::new()
                }
            }
        }
        .boxed()
    }

    /// Handles a new leader's request for leases, without its first byte.
    pub(crate) fn tell_leases(&self, leader: NodeId, request: Bytes) -> BoxFuture<'static, Bytes> {
        let claims = self.claims.clone();
        async move {
            match wire::decode_request(request) {
                Ok(request) => claims.tell_leases(leader, request).await,
                Err(malformed) => {
                    tracing::error!(%leader, %malformed, "could not decode a request for leases");
                }
            }
            Bytes::new()
        }
        .boxed()
    }

    /// See [`Claims::announce_stop`].
    pub(crate) async fn announce_stop(&self) {
        self.claims.announce_stop().await;
    }

    /// See [`Claims::caller_lost`].
    pub(crate) fn caller_lost(&self, caller: RpcCallerId) {
        self.claims
            .caller_lost(self.transport.remove_caller(caller));
    }
}

impl ConnectionEvents for ClaimEndpoint {
    fn opened(&self, node: NodeId) {
        if let Some(link) = self.transport.add_channel(node) {
            self.claims.link_opened(link);
        }
    }

    fn on_notice(&self, node: NodeId, notice: Bytes) {
        match wire::decode_notice(notice) {
            Ok(notice) => self.claims.on_notice(node, notice),
            Err(malformed) => tracing::error!(%node, %malformed, "could not decode a notice"),
        }
    }

    fn lost(&self, node: NodeId) {
        self.claims.link_lost(node);
        self.transport.remove_channel(node);
    }
}
