//! The clocks of a node's task hubs, and the requests of clients that move them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use longhaul_dispatch::CommandTarget;
use longhaul_engine::{Effect, InstanceKey};
use longhaul_types::{HubId, InstanceId, Timestamp};
use parking_lot::Mutex;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::findings::{Depth, DueTimer, HubScan};
use super::hub_clock::{AdvanceError, HubClock, JUMPS_MAX, Notice, Pace};
use crate::clock::Clock;

/// Maximum pause between two checks of a task hub, which keeps the deadlines for distant timers in range.
const PAUSE_MAX: Duration = Duration::from_secs(3_600);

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
    /// partition's lock, so that no scan overwrites the new timers.
    pub(crate) fn observe(&self, target: &CommandTarget, effects: &[Effect]) {
        let completed = match target {
            CommandTarget::Turn(key)
            | CommandTarget::IdleTurn(key)
            | CommandTarget::Activity { key, .. }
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

    /// Returns whether a wait for an instance has caused [`JUMPS_MAX`] jumps.
    pub(crate) fn is_exhausted(&self, key: &InstanceKey) -> bool {
        let hubs = self.hubs.lock();
        hubs.get(&key.hub)
            .is_some_and(|it| it.clock.is_exhausted(&key.id))
    }

    /// Returns a future that ends when the driver has to examine a task hub sooner than planned.
    pub(crate) fn changed(&self) -> Notified<'_> {
        self.changed.notified()
    }

    /// Returns the task hubs whose check is due, and cancels those checks.
    pub(crate) fn hubs_to_check(&self, now: Instant) -> Vec<HubId> {
        let mut hubs = self.hubs.lock();
        let due = hubs.iter_mut().filter_map(|(id, hub)| {
            hub.check_at.take_if(|at| *at <= now)?;
            Some(*id)
        });
        due.collect()
    }

    pub(crate) fn next_check(&self) -> Option<Instant> {
        self.hubs.lock().values().filter_map(|it| it.check_at).min()
    }

    /// Returns whether the next step in a task hub needs a scan. If not, schedules the next check.
    pub(crate) fn needs_scan(&self, id: HubId, clock: &dyn Clock) -> bool {
        let (mut hubs, real) = (self.hubs.lock(), clock.now());
        hubs.entry(id).or_default().scan_or_pause(real).is_some()
    }

    /// Takes one step in a task hub, and schedules the next one. Returns the timers that are due. All partitions must stay locked
    /// until the commands that fire them are queued.
    pub(crate) fn step(
        &self,
        id: HubId,
        real: Timestamp,
        read: impl FnOnce((Duration, Depth), &BTreeSet<InstanceId>) -> HubScan,
    ) -> Vec<DueTimer> {
        let mut hubs = self.hubs.lock();
        let hub = hubs.entry(id).or_default();
        let Some(depth) = hub.scan_or_pause(real) else {
            return Vec::new();
        };
        let scan = read((hub.clock.offset(), depth), &hub.clock.awaited());
        let mut notices = Vec::new();
        let has_jumped = hub.clock.step(real, &scan, &mut notices);
        for notice in notices {
            hub.announce(id, notice);
        }
        hub.check_after(match has_jumped || !scan.due.is_empty() {
            true => Some(Duration::ZERO),
            false => hub.clock.pause(real, scan.obstacle.as_ref()),
        });
        scan.due
    }
}

impl Hub {
    /// Returns the scan that the next step needs. If there is none, schedules the next check.
    fn scan_or_pause(&mut self, real: Timestamp) -> Option<Depth> {
        let wanted = self.clock.wanted_scan(real);
        if wanted.is_none() {
            self.check_after(self.clock.pause(real, None));
        }
        wanted
    }

    /// Schedules the next check, unless an earlier one is scheduled.
    fn check_after(&mut self, pause: Option<Duration>) {
        let at = pause.map(|it| Instant::now() + it.min(PAUSE_MAX));
        self.check_at = self.check_at.into_iter().chain(at).min();
    }

    fn announce(&mut self, id: HubId, notice: Notice) {
        match notice {
            Notice::Advanced(number, outcome) => {
                if let Some(caller) = self.callers.remove(&number) {
                    // The caller may have gone.
                    let _ = caller.send(outcome);
                }
            }
            Notice::Exhausted(instance) => tracing::warn!(
                hub = id.0,
                %instance,
                "the instance has not finished after {JUMPS_MAX} clock jumps, so this wait continues in real time; \
                 to test an eternal orchestration, use `longhaul hub advance`"
            ),
            Notice::WorkerClock => tracing::warn!(
                hub = id.0,
                "time is not skipped in this task hub, because Durable Functions and Durable Task Framework workers use \
                 their own clock"
            ),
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
