//! The runtime around the engine: replicates the commands of the partitions, and leases the resulting work to workers.
//!
//! ```text
//!  propose ─► Proposer ─► Group (replication) ─► Machine ─► engine::apply ─► replies to callers
//!                                                  │ effects, if this replica leads
//!        WorkerStreams ◄── wakes ── Leader { Dispatcher, Timers, Waiters, outbox hints }
//!              │ claim                                │
//!           workers                           jobs: timers, outbox, checkpoints, task queues
//! ```
//!
//! The state of [`leader`](crate) is not replicated. It is built from the partition's state when leadership begins, and
//! dropped when it ends. This crate contains no gRPC, no HTTP, and no decisions about the effects of commands.

mod attention;
mod backup;
mod blobs;
mod built_in;
mod calls;
mod checkpoint;
mod children;
mod clock;
mod code_mismatches;
mod command_queue;
mod completion_guard;
mod computed;
mod config;
mod core;
mod deletion;
mod diagnostics;
mod endings;
mod entities;
mod entry_limit;
mod errors;
#[cfg(feature = "testing")]
pub mod fuzzing;
mod history;
mod hold_policy;
mod hosted_partition;
mod hub_clocks;
mod jobs;
mod known_map;
mod known_queues;
mod leader;
mod leadership;
mod lease_checks;
mod leases;
mod limiters;
mod machine;
mod memory;
mod node_context;
mod outbox;
pub mod paging;
mod partition;
mod partitions;
mod preparation;
mod proposer;
mod rate;
mod rebuild;
mod replica;
mod retention;
mod running_work;
mod split;
mod takeover;
mod task_queues;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod time;
mod time_skipping;
mod timers;
mod tokenless;
mod transfer;
mod waiters;
mod wakers;

pub use backup::BackupState;
pub use blobs::NeededBlobs;
pub use clock::{Clock, Randomness, SystemClock, SystemRandomness};
pub use computed::{CompletionRef, ComputedOutcome, Next};
pub use config::Config;
pub use deletion::purge_targets;
pub use diagnostics::{
    AWAITED_MAX, Awaited, Diagnostics, Inspection, NextOperation, PartitionQueueStats,
    PartitionStats, Recorded,
};
pub use errors::{ProposeError, ReadError};
pub use history::{HistoryOutline, HistoryPage, HistoryPosition, RunStart};
pub use hold_policy::HoldPolicy;
pub use hub_clocks::{
    AdvanceError, ClockRequest, JUMPS_MAX, OFFSET_MAX, Obstacle, Pace, TimeSkipping,
};
pub use known_queues::{LimiterTransport, TaskQueues, limiter_hash};
pub use leases::{ActivityLease, BatchLease, TurnLease};
pub use limiters::LimiterStats;
pub use longhaul_storage::{ActivityGap, OpenActivities, OpenGroup, OpenInstances, Running};
pub use longhaul_waiting::Definitions;
pub use memory::{Budget, FullBudget, Memory};
pub use outbox::OutboxTransport;
pub use partition::{ActivityResult, Partition};
pub use partitions::{DiscardError, Partitions, ReplicaSetup, Setup, StartError, WeakPartitions};
pub use retention::{IsSelected, Keeper};
pub use time_skipping::ClockStatus;
pub use waiters::WaitFor;
