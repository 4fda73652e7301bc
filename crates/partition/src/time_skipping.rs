//! Lets the clocks of task hubs run ahead of the real time, so that tests do not have to wait for timers.
//!
//! ```text
//!   waits, advances, applied commands ──► driver ──► survey of the records ──► HubClock ──► jump, or fire due timers
//! ```
//!
//! A task hub's time is the node's time plus an offset, which is kept only in memory. Only turns and timers use it. The node must
//! lead all partitions.

mod driver;
mod hub_clock;
mod scan;

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_dispatch::CommandTarget;
use longhaul_engine::{Effect, InstanceKey, Now};
use longhaul_types::{HubId, Timestamp};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

pub(crate) use self::driver::run;
use self::hub_clock::HubClock;
pub use self::hub_clock::{AdvanceError, JUMPS_MAX, OFFSET_MAX, Pace};
pub use self::scan::Obstacle;
use self::scan::{Depth, with_survey};
use crate::core::Shared;
use crate::partitions::Partitions;

/// The clocks of the task hubs on a node that skips time.
#[derive(Debug, Default)]
pub struct TimeSkipping {
    /// Locked after the partitions.
    hubs: Mutex<BTreeMap<HubId, Hub>>,
    /// Wakes the driver.
    changed: Notify,
}

/// A task hub whose clock has been used.
#[derive(Debug, Default)]
struct Hub {
    clock: HubClock,
    /// When the driver examines the task hub next.
    check_at: Option<Instant>,
    /// The callers of the advances in progress, by request number.
    callers: BTreeMap<u64, oneshot::Sender<Result<Duration, AdvanceError>>>,
}

/// A client's wait or advance. It stops moving the clock when it is dropped.
#[derive(Debug)]
#[must_use]
pub struct ClockRequest<'a> {
    skipping: &'a TimeSkipping,
    hub: HubId,
    number: u64,
}

/// The reasons why the clock of an instance's task hub does not jump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockStatus {
    /// The first obstacle that was found; `None` if the task hub is idle.
    pub obstacle: Option<Obstacle>,
    /// Whether a wait for the instance has caused [`JUMPS_MAX`] jumps.
    pub is_exhausted: bool,
}

impl TimeSkipping {
    /// Returns how far a task hub's clock is ahead of the real time.
    #[must_use]
    pub fn offset(&self, hub: HubId) -> Duration {
        let hubs = self.hubs.lock();
        hubs.get(&hub)
            .map_or(Duration::ZERO, |it| it.clock.offset())
    }

    /// Records that a client waits for an instance to finish, so that the clock jumps whenever the task hub is idle.
    pub fn begin_wait(&self, key: &InstanceKey) -> ClockRequest<'_> {
        let number = self.change(key.hub, |hub| hub.clock.add_wait(key.id.clone()));
        ClockRequest {
            skipping: self,
            hub: key.hub,
            number,
        }
    }

    /// Moves a task hub's clock forward, and returns the new offset once the timers on the way have fired. There is no time
    /// limit. If the future is dropped, the clock stays where it is.
    ///
    /// # Errors
    /// [`AdvanceError`].
    pub async fn advance(
        &self,
        hub: HubId,
        by: Duration,
        pace: Pace,
    ) -> Result<Duration, AdvanceError> {
        let (caller, outcome) = oneshot::channel();
        let number = self.change(hub, |hub| {
            let number = hub.clock.add_advance(by, pace)?;
            hub.callers.insert(number, caller);
            Ok::<_, AdvanceError>(number)
        })?;
        let _request = ClockRequest {
            skipping: self,
            hub,
            number,
        };
        outcome
            .await
            .expect("the sender is kept as long as the request")
    }

    /// Changes the state of a task hub, and has the driver examine it.
    fn change<R>(&self, hub: HubId, change: impl FnOnce(&mut Hub) -> R) -> R {
        let mut hubs = self.hubs.lock();
        let hub = hubs.entry(hub).or_default();
        hub.check_at = Some(Instant::now());
        self.changed.notify_one();
        change(hub)
    }

    /// Wakes the driver if an applied command has created a timer, or may have left its task hub idle. Must be called under the
    /// partition's lock, so that no survey overwrites the new timers.
    pub(crate) fn observe(&self, target: &CommandTarget, effects: &[Effect]) {
        let completed = match target {
            CommandTarget::Turn(key)
            | CommandTarget::IdleTurn(key)
            | CommandTarget::Activity(key, _)
            | CommandTarget::Batch(key) => Some((key, None)),
            CommandTarget::Other => None,
        };
        let changed = effects.iter().filter_map(|effect| match effect {
            Effect::TimerArmed { key, fire_at, .. } => Some((key, Some(*fire_at))),
            Effect::StatusChanged { key } => Some((key, None)),
            _ => None,
        });
        let mut hubs = self.hubs.lock();
        for (key, timer) in completed.into_iter().chain(changed) {
            if let Some(hub) = hubs.get_mut(&key.hub) {
                if let Some(due) = timer {
                    hub.clock.add_timer(due);
                }
                hub.check_at = Some(Instant::now());
                self.changed.notify_one();
            }
        }
    }
}

impl Drop for ClockRequest<'_> {
    fn drop(&mut self) {
        self.skipping.change(self.hub, |hub| {
            hub.clock.remove(self.number);
            hub.callers.remove(&self.number);
        });
    }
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

impl Shared {
    /// Returns how far a task hub's clock is ahead of the real time.
    pub(crate) fn skipped(&self, hub: HubId) -> Duration {
        let skipping = self.time_skipping.as_ref();
        skipping.map_or(Duration::ZERO, |it| it.offset(hub))
    }

    /// Returns a task hub's time if it is ahead of the real time. Must be called under the partition's lock, because a turn
    /// could otherwise get a timer together with a time from before the jump that fired it.
    pub(crate) fn hub_time(&self, hub: HubId) -> Option<Timestamp> {
        let skipped = self.skipped(hub);
        (!skipped.is_zero()).then(|| self.clock.now() + skipped)
    }

    /// Returns the time at which a worker's decisions take effect. The skipped time counts as being ahead, so that the engine
    /// converts the due times of scheduled signals back to the real time.
    pub(crate) fn now_in_hub(&self, hub: HubId) -> Now {
        let (now, skipped) = (self.now(), self.skipped(hub));
        match skipped.is_zero() {
            true => now,
            false => Now {
                at: now.at + skipped,
                ahead: now.ahead + skipped,
            },
        }
    }
}
