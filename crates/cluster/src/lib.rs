//! Cluster formation, metadata and placement control. See `docs/internals/cluster.md`.
//!
//! ```text
//! catalog     the state on which all nodes agree: members, task hubs, placement of replicas; pure
//! controller  computes the next steps from the catalog and the observed state of the cluster; pure
//! codec       encodes commands, replies and the catalog
//! meta        the meta group (Raft group 0): replicates the catalog to every node, runs the controller on its leader
//! formation   how nodes without an identity form a cluster or join one
//! ```

pub mod catalog;
mod codec;
pub mod controller;
pub mod durable_file;
pub mod formation;
pub mod meta;
#[cfg(test)]
mod testing;

pub use codec::{DecodeFault, decode_commands, encode_commands};
pub use durable_file::FileError;
