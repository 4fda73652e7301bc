//! The clocks of the task hubs on a node that skips time. Partitions read them, and [`crate::time_skipping`] drives them.

mod clocks;
pub(crate) mod findings;
mod hub_clock;

pub use self::clocks::{ClockRequest, TimeSkipping};
pub use self::findings::Obstacle;
pub use self::hub_clock::{AdvanceError, JUMPS_MAX, OFFSET_MAX, Pace};
