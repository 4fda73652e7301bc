//! Replicated logs of opaque bytes: one [`Group`] per partition and node, over the node's write-ahead log.
//!
//! ```text
//!            propose ─►┌────────┐ append ┌───────────┐ one fsync for all groups
//!  runtime ───────────►│ Group  ├───────►│ LogStore  ├────► longhaul-wal
//!     ▲  leadership    │ (Raft) │        └───────────┘
//!     └────────────────┤        │ apply  ┌──────────────┐
//!                      │        ├───────►│ StateMachine ├─► impl Machine (the partition's state)
//!                      └───┬────┘        └──────────────┘
//!                          └─ network: other nodes' replicas of the same group
//! ```
//!
//! This is the only crate that uses the consensus library, openraft. It knows neither commands nor tables: entries are
//! opaque bytes, and the owner of the replicated state implements [`Machine`].

mod bootstrap;
mod codec;
mod comparison;
mod config;
mod divergence;
mod election_guard;
mod fault;
mod followers;
#[cfg(feature = "testing")]
pub mod fuzzing;
mod group;
mod leadership;
mod log_store;
mod machine;
mod network;
mod quiet_periods;
mod replacement;
mod replica_record;
mod server_state;
mod single_voter;
mod state_machine;
#[cfg(test)]
mod testing;
mod types;

pub use bootstrap::initial_state;
pub use config::{BlockingThread, GroupConfig};
pub use fault::{GroupFault, OnFault, RolledBack, StateLost};
pub use group::{
    ChangeError, Group, GroupSetup, LogHold, Membership, Progress, ProposeError, ReadError,
    StartError, Stopped, read_commands,
};
pub use leadership::Leadership;
pub use longhaul_wal::{GroupId, GroupLog};
pub use machine::{
    Applied, Checkpoint, CompressionFilter, ForcedCheckpoint, Machine, MachineFault, Snapshot,
    SnapshotReader, Stage, StagedState, Staging,
};
pub use network::{HeartbeatClock, Network, Offer, RemoteConfig};
pub use replacement::Replacement;
pub use replica_record::{destroy_log, is_rolled_back};
pub use types::{NodeId, Position};
