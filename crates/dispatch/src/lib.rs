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
//! A dispatcher coordinates components that each own their state:
//!
//! | component | owns |
//! |---|---|
//! | [`ItemTracker`] | whether each item is queued, delayed or leased, and its failures |
//! | `ReadyQueue` | the order of the items that need no permit |
//! | [`Paging`] | which waiting items are in memory |
//! | [`LeaseTable`] | leases, and the slots of their streams |
//! | [`Holds`] | the items that the deployed code cannot run |
//! | `Heartbeats` | the latest heartbeats of running activities |
//! | [`FlowControl`] | the gates of task queues, and what counts against their limits |
//! | [`Tokenless`] | the responses of workers that echo no completion tokens |
//! | [`Recorder`] | statistics |
//! | `Effects` | the things that the partition has to do next |
//!
//! This crate contains no code for consensus, storage or gRPC. `longhaul-partition` tells a dispatcher which work is ready.

mod claimable;
mod claimed;
pub mod claims;
mod command_target;
mod dispatcher;
mod early;
mod effects;
mod eligibility;
mod extensions;
mod fan_out;
mod filters;
mod flow_control;
mod heartbeats;
mod holds;
mod idle_check;
mod lease;
mod load_item;
mod occupied;
mod pacing;
mod paging;
mod profile;
mod queue;
pub mod report;
mod stream_leases;
mod stream_state;
mod tokenless;
mod waits;
mod worker_identity;
mod worker_streams;

pub use claimable::Claimable;
pub use claimed::{ActivityOut, Claimed};
pub use command_target::CommandTarget;
pub use dispatcher::{
    Activities, ClaimRequest, Continued, Dispatcher, HeldItems, LeaderTerm, NextMismatch,
    QueueWork, RECONNECT_MAX, Served, Settled, Superseded, Takeover, UNSEEN_MAX,
};
use early::EarlyTurns;
use effects::Effects;
pub use effects::{Delayed, Offer};
pub use eligibility::{Blocked, BlockedWork, Capacity, HasWorker};
pub use extensions::{Extensions, SCHEDULE_ENTITY, wakes_schedule};
pub use filters::{ANY_ENTITY, Filters, NameFilter, WorkSelector};
pub use flow_control::{Failure, FailureCause, FlowControl, HubGate, deadlocks, instant};
use heartbeats::Heartbeats;
pub use heartbeats::{Heartbeat, HeartbeatSender, LastHeartbeat};
pub use holds::Holds;
pub use idle_check::{IdleCheck, IdleStream, IdleTransport, MissedWork, WaitingClass};
use lease::batch_limits::BatchLimits;
pub use lease::doubt::{RunName, RunTimes, Runs, STOP_WAIT_MIN};
pub use lease::history_fetch::HistoryFetch;
pub use lease::redelivery_policy::RedeliveryPolicy;
pub use lease::suspicion::Suspicion;
pub use lease::token::Tokens;
pub use lease::token_mac::{TAG_BYTES, TokenMac};
pub use lease::{AbandonDelay, Asked, BegunTurn, LeaseId, LeaseTable, PartialTooLarge, Parts};
use longhaul_engine::InstanceKey;
pub use longhaul_types::WorkKind;
use longhaul_waiting::ItemId;
pub use occupied::{OccupiedSlots, Responded};
pub use pacing::ThreadPool;
pub use paging::{Pager, Paging};
pub use profile::Profile;
pub use queue::backlogs::{Backlogs, LedPartition};
pub use queue::fair_queue::Class;
pub use queue::ready_counts::ReadyCounts;
pub use queue::tracker::ItemTracker;
pub use report::load::Load;
pub use report::name_stats::{DurationHistogram, NameStats};
pub use report::recent_work::{RecentWork, whole_items};
pub use report::stats::{
    DispatchStats, FailureSample, HubStats, LatencyHistogram, QueueStats, TerminalCounts, WorkStats,
};
pub use report::thresholds::Thresholds;
pub use report::{
    Backlog, HeldWork, Holders, ItemLocation, ItemStatus, LeaseUncertainty, MismatchHold, Orphans,
    OverdueClass, Recorder, RunningItem, Source, StuckWork, TaskQueueStats, TenantStats,
    UnreadSource, UnreadTenants,
};
pub use stream_leases::{LeaseHolder, StreamLease, StreamLeases};
use stream_state::Foreign;
pub use stream_state::{
    Capabilities, EncodedItem, Introduction, Share, StreamAddress, StreamSpec, StreamState,
    WorkerName,
};
pub use tokenless::{Attribution, Tokenless, TokenlessResponse};
use waits::{Urgency, Wait};
pub use worker_identity::WorkerIdentity;
pub use worker_streams::{
    HostedPartition, Probe, Reconnects, Reminder, StreamView, WeakWorkerStreams, WorkerStream,
    WorkerStreams,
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
