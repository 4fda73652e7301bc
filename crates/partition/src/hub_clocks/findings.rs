//! The findings of a scan of a task hub, from which its clock decides whether to jump.

use std::collections::BTreeSet;
use std::sync::Arc;

use longhaul_engine::InstanceKey;
use longhaul_types::{ExecutionId, InstanceId, Timestamp};

/// A reason why a task hub's clock cannot jump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The task hub has a Durable Functions or Durable Task Framework worker, or an unfinished instance that one has run. These
    /// workers use their own clock.
    WorkerClock,
    /// The instance has a turn to run.
    Turn(InstanceId),
    /// An activity has not finished.
    Activity {
        /// The instance that has called it.
        instance: InstanceId,
        /// Its name.
        name: Arc<str>,
    },
    /// The entity has operations to run.
    Operations(InstanceId),
    /// A message is on its way to another partition.
    Message,
    /// A partition is starting, stopping or being split.
    Partition,
}

/// How much of a task hub a scan reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    /// It ends at the first obstacle.
    UntilBusy,
    /// It reads all timers.
    Full,
}

/// A timer that is due by its task hub's clock.
#[derive(Clone, Debug)]
pub(crate) struct DueTimer {
    /// Index of its partition among those that were scanned.
    pub(crate) partition: usize,
    pub(crate) key: InstanceKey,
    pub(crate) execution: ExecutionId,
    pub(crate) seq: u64,
    pub(crate) timer_id: i32,
    pub(crate) fire_at: Timestamp,
}

/// The state of a task hub at one moment.
#[derive(Debug, Default)]
pub(crate) struct HubScan {
    /// `None` if the task hub is idle.
    pub(crate) obstacle: Option<Obstacle>,
    /// Whether all records were read. This is always so if the task hub is idle.
    pub(crate) is_complete: bool,
    /// The timers that are due, in the order in which they fire.
    pub(crate) due: Vec<DueTimer>,
    /// The earliest due time of all timers.
    pub(crate) first_timer: Option<Timestamp>,
    /// The same without suspended instances, which a timer does not wake.
    pub(crate) first_waking_timer: Option<Timestamp>,
    /// The awaited instances that skipping can bring closer to their end: they exist, have started, and are not suspended.
    pub(crate) running: BTreeSet<InstanceId>,
}
