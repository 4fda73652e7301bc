//! Leases work items to workers. Tracks which items are ready, which are leased, and to which stream. This state is not
//! replicated: only the leader has it.
//!
//! ```text
//!   Dispatcher      the items of one partition: queued, delayed or leased
//!       ▲ claims, through HostedPartition
//!   WorkerStreams   the streams of this node
//!       ▲
//!   Claims          the streams that take work of other nodes, and theirs that take work from here
//! ```
//!
//! This crate contains no code for consensus, storage or gRPC. `longhaul-partition` tells a dispatcher which work is ready.

mod backlogs;
mod batch_limits;
pub mod claims;
mod command_target;
pub mod deadlocks;
mod dispatcher;
mod eligibility;
mod extensions;
mod fair_queue;
mod fan_out;
mod filters;
mod fingerprint;
mod history_fetch;
mod idle_check;
mod late_answers;
mod lease;
mod load;
mod name_stats;
mod pacing;
mod patience;
mod profile;
mod queue_age;
mod ready_counts;
mod recent_work;
mod redelivery_policy;
mod stats;
mod stream_leases;
mod stream_state;
mod suspicion;
mod tiers;
mod token;
mod token_mac;
mod tracker;
mod waits;
mod worker_streams;

pub use backlogs::{Backlogs, LedPartition};
pub use command_target::CommandTarget;
pub use dispatcher::{
    Activities, Asked, BegunTurn, ClaimRequest, ClassCounts, Continued, Delayed, Dispatcher,
    Failure, HubGate, Offer, OverdueClass, Overlong, Served, Settled, Source, StuckWork, Takeover,
    UnreadSource, UnreadTenants, ignored_priority, instant,
};
pub use dispatcher::{
    Attribution, Backlog, FailureCause, HeldWork, Holders, ItemLocation, ItemStatus, Orphans,
    QueueFigures, RECONNECT_MAX, RunningItem, StreamAddress, TenantFigures, TokenlessAnswer,
};
pub use eligibility::{Blocked, BlockedWork, Capacity, HasWorker};
pub use extensions::Extensions;
pub use fair_queue::Class;
pub use filters::{ANY_ENTITY, Filters, NameFilter, WorkSelector};
pub use history_fetch::HistoryFetch;
pub use idle_check::{IdleCheck, IdleStream, IdleTransport, MissedWork, WaitingClass};
pub use lease::ActivityOut;
pub use lease::Parts;
pub use lease::{AbandonDelay, Claimed, LeaseId, PartialTooLarge};
pub use load::Load;
use longhaul_engine::InstanceKey;
pub use longhaul_types::WorkKind;
use longhaul_waiting::ItemId;
pub use name_stats::{DurationHistogram, NameStats};
pub use pacing::ThreadPool;
pub use patience::Patience;
pub use profile::Profile;
pub use ready_counts::ReadyCounts;
pub use recent_work::{RecentWork, whole_items};
pub use redelivery_policy::RedeliveryPolicy;
pub use stats::{
    DispatchStats, FailureSample, HubStats, LatencyHistogram, QueueStats, TerminalCounts, WorkStats,
};
pub use stream_leases::{LeaseHolder, StreamLease, StreamLeases};
use stream_state::Foreign;
pub use stream_state::{Capabilities, EncodedItem, Introduction, StreamSpec, WorkerName};
pub use stream_state::{Share, StreamState};
pub use suspicion::Suspicion;
pub use token::Tokens;
pub use token_mac::{TAG_BYTES, TokenMac};
use waits::{Urgency, Wait};
pub use worker_streams::{
    HostedPartition, Probe, Reminder, StreamView, WeakWorkerStreams, WorkerStream, WorkerStreams,
};

/// Identifies a work item.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Item {
    /// A turn of an orchestration.
    Turn(InstanceKey),
    /// A batch of an entity's operations.
    Batch(InstanceKey),
    /// An activity, with its number in the instance.
    Activity(InstanceKey, u64),
}

impl From<ItemId> for Item {
    fn from((key, number): ItemId) -> Self {
        match number {
            0 => Self::main_of(&key),
            seq => Self::Activity(key, seq),
        }
    }
}

impl Item {
    /// Returns its name in the index of waiting work.
    pub(crate) fn id(&self) -> ItemId {
        match self {
            Self::Turn(key) | Self::Batch(key) => (key.clone(), 0),
            Self::Activity(key, seq) => (key.clone(), *seq),
        }
    }

    /// Returns the item of which an instance has only one: its turn, or its batch if it is an entity.
    pub(crate) fn main_of(key: &InstanceKey) -> Self {
        if key.id.is_entity() {
            Self::Batch(key.clone())
        } else {
            Self::Turn(key.clone())
        }
    }

    /// Returns its instance or entity.
    pub fn key(&self) -> &InstanceKey {
        match self {
            Self::Turn(key) | Self::Batch(key) | Self::Activity(key, _) => key,
        }
    }

    /// Returns the kind of work.
    pub fn kind(&self) -> WorkKind {
        match self {
            Self::Turn(_) => WorkKind::Orchestration,
            Self::Batch(_) => WorkKind::Entity,
            Self::Activity(..) => WorkKind::Activity,
        }
    }
}
