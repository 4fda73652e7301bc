//! Sends calls to the leader of an instance's partition, on this node or another one.
//!
//! ```text
//!                              ┌─ this node leads ────────────────────────────────► Partition
//!  frontend ─► PartitionClient ┤
//!                              └─ another node leads ─► RpcEndpoint ═══► RequestHandler ─► Partition
//!                                   ▲                                          │
//!                                   └── LeaderCache ◄────── NotLeader ◄────────┘
//! ```
//!
//! While a partition has no leader, or the leader cannot be reached, calls are retried for a limited time. A call that
//! may have taken effect can be repeated, because a request id or the command itself makes it idempotent. On a single
//! node, calls go directly to the partition.
//!
//! This crate contains no code for gRPC, storage or consensus. It uses the storage crate only to encode commands.

pub mod blobs;
mod calls;
pub mod claims;
mod cleanup;
mod codec;
mod completions;
mod deadlocks;
mod descendants;
mod errors;
#[cfg(test)]
mod faulty_links;
mod features;
mod held_entities;
mod idempotency;
mod idle_check;
mod leader_cache;
mod lists;
mod locks;
mod outbox_transport;
mod partition_client;
mod pending_results;
mod read_memory;
mod request_handler;
mod retry;
mod rewinds;
mod router;
mod shares;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod workers;

pub use blobs::{DueTombstones, TombstoneId};
pub use calls::cancellations::CancelError;
pub use calls::history::HistoryStream;
pub use cleanup::Need;
pub use completions::{CompletionHandler, CompletionKind, CompletionResult, ForwardedCompletion};
pub use descendants::TreeObstacle;
pub use errors::{ProposeError, ReadError};
pub use leader_cache::{Placement, Replicas};
pub use lists::{ListItem, ListPage, ListRequest, Listed};
pub use partition_client::PartitionClient;
pub use pending_results::{PendingGuard, PendingResult};
pub use rewinds::{
    AdvisedRewind, CheckedRewind, Compensations, Descendant, Descendants, Hazard, Parent,
    RewindPreview, RewindRejection,
};
pub use router::{ClusterSetup, Router, RouterSetup};
