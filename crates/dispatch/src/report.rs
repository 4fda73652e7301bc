//! Statistics, and read-only views of a dispatcher for the dashboard, the CLI and metrics.
//!
//! The views run under the partition's lock, so they must not scan all items.

mod backlog;
mod holders;
mod item_status;
pub(crate) mod load;
pub mod memory;
pub(crate) mod name_stats;
pub(crate) mod on_disk;
mod overdue;
pub(crate) mod recent_work;
mod recorder;
pub(crate) mod stats;
mod stuck;
mod stuck_on_disk;
mod task_queues;
pub(crate) mod thresholds;

pub use self::backlog::{Backlog, HeldWork, backlog, load, queued, queued_in, take_stats};
pub use self::holders::{Holders, Orphans, RunningItem, holders, leased_to, orphans};
pub use self::item_status::{
    ItemLocation, ItemStatus, LeaseUncertainty, MismatchHold, activity_status, batch_status,
    operations_out, turn_status,
};
pub use self::on_disk::{UnreadTenants, outside_windows};
pub use self::overdue::{OverdueClass, overdue_classes};
pub use self::recorder::Recorder;
pub use self::stuck::{Source, StuckWork};
pub use self::stuck_on_disk::UnreadSource;
pub use self::task_queues::{
    TaskQueueStats, TenantStats, queue_stats, tenant_stats, unknown_queues,
};
