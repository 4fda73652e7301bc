//! Lets the clocks of task hubs run ahead of the real time, so that tests do not have to wait for timers.
//!
//! ```text
//!   waits, advances, applied commands ──► driver ──► scan of the records ──► HubClock ──► jump, or fire due timers
//! ```
//!
//! A task hub's time is the node's time plus an offset, which is kept only in memory. Only turns and timers use it. The node must
//! lead all partitions.

mod driver;
mod scan;

use std::time::Duration;

use longhaul_types::HubId;

pub(crate) use self::driver::run;
use self::scan::with_scan;
pub(crate) use self::scan::{Host, Replica};
use crate::hub_clocks::findings::{Depth, Obstacle};

/// The reasons why the clock of an instance's task hub does not jump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockStatus {
    /// The first obstacle that was found; `None` if the task hub is idle.
    pub obstacle: Option<Obstacle>,
    /// Whether a wait for the instance has caused [`JUMPS_MAX`](crate::JUMPS_MAX) jumps.
    pub is_exhausted: bool,
}

/// Returns an obstacle that keeps a task hub's clock from jumping; `None` if the task hub is idle.
pub(crate) fn obstacle(host: &impl Host, hub: HubId) -> Option<Obstacle> {
    with_scan(host, hub, |scanner| {
        let extent = (Duration::ZERO, Depth::UntilBusy);
        scanner.scan(extent, &Default::default()).obstacle
    })
}
