//! The clocks of a node's task hubs, and the requests of clients that move them.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_dispatch::CommandTarget;
use longhaul_engine::{Effect, InstanceKey};
use longhaul_types::HubId;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::hub_clock::{AdvanceError, HubClock, Pace};

/// The clocks of the task hubs on a node that skips time.
#[derive(Debug, Default)]
pub struct TimeSkipping {
    /// Locked after the partitions.
    pub(super) hubs: Mutex<BTreeMap<HubId, Hub>>,
    /// Wakes the driver.
    pub(super) changed: Notify,
}

/// A task hub whose clock has been used.
#[derive(Debug, Default)]
pub(super) struct Hub {
    pub(super) clock: HubClock,
    /// When the driver examines the task hub next.
    pub(super) check_at: Option<Instant>,
    /// The callers of the advances in progress, by request number.
    pub(super) callers: BTreeMap<u64, oneshot::Sender<Result<Duration, AdvanceError>>>,
}

/// A client's wait or advance. It stops moving the clock when it is dropped.
#[derive(Debug)]
#[must_use]
pub struct ClockRequest<'a> {
    skipping: &'a TimeSkipping,
    hub: HubId,
    number: u64,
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
