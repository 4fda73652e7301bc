//! Lets the clocks of task hubs run ahead of the real time, so that tests do not have to wait for timers.
//!
//! ```text
//!   waits, advances, applied commands ──► driver ──► survey of the records ──► HubClock ──► jump, or fire due timers
//! ```
//!
//! A task hub's time is the node's time plus an offset, which is kept only in memory. Only turns and timers use it. The node must
//! lead all partitions.

mod clocks;
mod driver;
mod findings;
mod hub_clock;
mod scan;

use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_types::HubId;

pub use self::clocks::{ClockRequest, TimeSkipping};
pub(crate) use self::driver::run;
use self::findings::Depth;
pub use self::findings::Obstacle;
pub use self::hub_clock::{AdvanceError, JUMPS_MAX, OFFSET_MAX, Pace};
use self::scan::with_survey;

use crate::partitions::Partitions;

/// The reasons why the clock of an instance's task hub does not jump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockStatus {
    /// The first obstacle that was found; `None` if the task hub is idle.
    pub obstacle: Option<Obstacle>,
    /// Whether a wait for the instance has caused [`JUMPS_MAX`] jumps.
    pub is_exhausted: bool,
}

impl Partitions {
    /// Returns why the clock of an instance's task hub does not jump; `None` if this node does not skip time.
    #[must_use]
    pub fn clock_status(&self, key: &InstanceKey) -> Option<ClockStatus> {
        let is_exhausted = {
            let hubs = self.time_skipping()?.hubs.lock();
            hubs.get(&key.hub)
                .is_some_and(|it| it.clock.is_exhausted(&key.id))
        };
        Some(ClockStatus {
            obstacle: self.clock_obstacle(key.hub),
            is_exhausted,
        })
    }

    /// Returns an obstacle that keeps a task hub's clock from jumping; `None` if the task hub is idle.
    #[must_use]
    pub fn clock_obstacle(&self, hub: HubId) -> Option<Obstacle> {
        with_survey(self, hub, |scanner| {
            let question = (Duration::ZERO, Depth::UntilBusy);
            scanner.survey(question, &Default::default()).obstacle
        })
    }
}
