//! The interface by which claims reach other nodes.

use bytes::Bytes;
use futures::future::BoxFuture;
use longhaul_types::{HubId, NodeId};

use super::LeasesRequest;
use super::messages::{Ask, Claim, Given, Leased, Notice};
use crate::Claimed;

/// Identifies a link with another node. Each direction of requests has its own link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LinkId {
    /// The other node.
    pub node: NodeId,
    /// Distinguishes the link from earlier ones in the same direction.
    pub number: u64,
}

/// The reason why a request has no valid response. The other node may have handled it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NoResponse(pub String);

/// The outcome of a request. It has no timeout, and fails when the link is lost.
pub type Sent<T> = BoxFuture<'static, Result<T, NoResponse>>;

/// Encodes and sends the messages of [`Claims`](super::Claims). No method may block, because a partition may be locked.
pub trait ClaimTransport: Send + Sync + 'static {
    /// Sends a claim for a stream of a task hub. The response has a result for each kind with slots, and no more items than slots.
    fn claim(&self, leader: LinkId, hub: HubId, claim: Claim) -> Sent<Given>;

    /// Reports leases to a new leader. Returns the numbers of those that have ended.
    fn report_leases(&self, leader: LinkId, leased: Leased) -> Sent<Vec<u64>>;

    /// Sends a request whose response is empty.
    fn tell(&self, leader: LinkId, ask: Ask) -> Sent<()>;

    /// Asks a node to report its leases in a partition that this node leads from now on. Returns when it has done so.
    fn request_leases(&self, node: LinkId, request: LeasesRequest) -> Sent<()>;

    /// Sends a notice on the link on which a node claims. Notices keep their order, and are lost only with the link.
    fn notify(&self, caller: LinkId, notice: Notice);

    /// Returns an item as its worker receives it.
    ///
    /// # Errors
    /// The reason why the item cannot be encoded.
    fn encode(&self, claimed: &Claimed) -> Result<Bytes, String>;
}
