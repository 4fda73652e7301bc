//! Decides when the clock of one task hub jumps, and how far. Pure: the real time and the state of the task hub are arguments.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use longhaul_types::{InstanceId, Timestamp};

use super::findings::{Depth, HubScan, Obstacle};

/// Maximum number of jumps that one wait causes, because an eternal orchestration would otherwise run without a pause.
pub const JUMPS_MAX: u32 = 10_000;

/// Maximum offset of a clock: 100 years. Applications use later timers to mean "never", and SDKs overflow beyond them.
pub const OFFSET_MAX: Duration = Duration::from_secs(36_525 * 86_400);

/// How far a jump goes beyond a timer. Source: the Java SDK creates another timer unless the turn is strictly later than the due
/// time.
const OVERSHOOT: Duration = Duration::from_millis(1);

/// Intervals between scans while a client waits. Completed work triggers a scan at once, but a delivered message or a
/// disconnected worker does not.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(1);
const INTERVAL: Duration = Duration::from_millis(250);

/// The way in which an advance reaches its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// It lets the task hub become idle at the start, after each timer, and at the target.
    Stepwise,
    /// It jumps to the target immediately, even while work is in progress.
    Immediate,
}

/// The reason why a clock was not advanced to its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdvanceError {
    /// The offset would exceed [`OFFSET_MAX`].
    #[error("the clock of a task hub cannot be more than 100 years ahead")]
    TooFar,
    /// See [`Obstacle::WorkerClock`].
    #[error(
        "the task hub is used by Durable Functions or the Durable Task Framework, whose workers use their own clock"
    )]
    WorkerClock,
}

/// The clock of a task hub, and the requests that move it.
#[derive(Debug, Default)]
pub(super) struct HubClock {
    offset: Duration,
    /// No timer is due before this time, as long as the offset is not zero.
    first_timer: Option<Timestamp>,
    /// By request number.
    waits: BTreeMap<u64, Wait>,
    advances: BTreeMap<u64, Advance>,
    last_number: u64,
    has_reported_worker_clock: bool,
}

#[derive(Debug)]
struct Wait {
    instance: InstanceId,
    jumps: u32,
}

#[derive(Debug)]
struct Advance {
    /// The offset to reach.
    target: Duration,
    pace: Pace,
}

/// An outcome of [`HubClock::step`] for clients or the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Notice {
    /// The advance with this number has ended.
    Advanced(u64, Result<Duration, AdvanceError>),
    /// A wait for this instance has caused its last jump.
    Exhausted(InstanceId),
    /// A client waits, but the task hub cannot skip time: see [`Obstacle::WorkerClock`]. Reported once.
    WorkerClock,
}

impl HubClock {
    pub(super) fn offset(&self) -> Duration {
        self.offset
    }

    /// Adds a client that waits for an instance to finish, and returns the request number.
    pub(super) fn add_wait(&mut self, instance: InstanceId) -> u64 {
        self.last_number += 1;
        let wait = Wait { instance, jumps: 0 };
        self.waits.insert(self.last_number, wait);
        self.last_number
    }

    /// Adds a request to move the clock, and returns its number.
    pub(super) fn add_advance(&mut self, by: Duration, pace: Pace) -> Result<u64, AdvanceError> {
        let target = self.offset.saturating_add(by);
        if target > OFFSET_MAX {
            return Err(AdvanceError::TooFar);
        }
        self.last_number += 1;
        self.advances
            .insert(self.last_number, Advance { target, pace });
        Ok(self.last_number)
    }

    /// Removes a wait or an advance.
    pub(super) fn remove(&mut self, number: u64) {
        self.waits.remove(&number);
        self.advances.remove(&number);
    }

    /// Records a timer that was created since the last scan.
    pub(super) fn add_timer(&mut self, due: Timestamp) {
        self.first_timer = Some(self.first_timer.map_or(due, |it| it.min(due)));
    }

    /// Returns the instances whose waits can still cause jumps.
    pub(super) fn awaited(&self) -> BTreeSet<InstanceId> {
        let waits = self.waits.values().filter(|it| it.jumps < JUMPS_MAX);
        waits.map(|it| it.instance.clone()).collect()
    }

    pub(super) fn is_exhausted(&self, instance: &InstanceId) -> bool {
        let mut waits = self.waits.values();
        waits.any(|it| it.instance == *instance && it.jumps == JUMPS_MAX)
    }

    fn has_requests(&self) -> bool {
        !self.advances.is_empty() || self.waits.values().any(|it| it.jumps < JUMPS_MAX)
    }

    /// Returns the time until the first timer has to be fired. Without an offset, the partitions fire all timers themselves.
    fn until_first_timer(&self, real: Timestamp) -> Option<Duration> {
        let first = self.first_timer.filter(|_| !self.offset.is_zero())?;
        Some(first.since(real + self.offset))
    }

    /// Returns the scan that the next step needs; `None` if there is nothing to decide.
    pub(super) fn wanted_scan(&self, real: Timestamp) -> Option<Depth> {
        let is_forced = self.advances.values().any(|it| it.pace == Pace::Immediate);
        if is_forced || self.until_first_timer(real) == Some(Duration::ZERO) {
            return Some(Depth::Full);
        }
        self.has_requests().then_some(Depth::UntilBusy)
    }

    /// Returns how long the next step can wait if no work is completed; `None` for no limit. `obstacle` is that of the last scan.
    pub(super) fn pause(&self, real: Timestamp, obstacle: Option<&Obstacle>) -> Option<Duration> {
        let interval = match obstacle {
            // The timers are unknown.
            Some(Obstacle::Partition) => return Some(INTERVAL),
            Some(Obstacle::Message) => MESSAGE_INTERVAL,
            _ => INTERVAL,
        };
        let interval = self.has_requests().then_some(interval);
        self.until_first_timer(real)
            .into_iter()
            .chain(interval)
            .min()
    }

    /// Moves the clock by at most one jump, and returns whether it has. While the scan has due timers, which the caller must
    /// fire, the clock does not move and no advance ends.
    pub(super) fn step(
        &mut self,
        real: Timestamp,
        scan: &HubScan,
        notices: &mut Vec<Notice>,
    ) -> bool {
        if scan.is_complete {
            self.first_timer = scan.first_timer;
        }
        if !scan.due.is_empty() {
            return false;
        }
        if scan.obstacle == Some(Obstacle::WorkerClock) {
            self.reject(notices);
            return false;
        }
        if !scan.is_complete {
            return false;
        }
        let (offset, is_idle) = (self.offset, scan.obstacle.is_none());
        self.advances.retain(|number, it| {
            let has_arrived = it.target <= offset && (is_idle || it.pace == Pace::Immediate);
            notices.extend(has_arrived.then_some(Notice::Advanced(*number, Ok(offset))));
            !has_arrived
        });
        let advances = self.advances.values();
        let immediate = advances.filter(|it| it.pace == Pace::Immediate);
        let target = match immediate.map(|it| it.target).min() {
            None if is_idle => self.next_stop(real, scan, notices),
            target => target,
        };
        self.offset = offset.max(target.unwrap_or(offset));
        target.is_some()
    }

    /// Returns the offset to which an idle task hub jumps, if any. Counts the jump for the waits that cause it.
    fn next_stop(
        &mut self,
        real: Timestamp,
        scan: &HubScan,
        notices: &mut Vec<Notice>,
    ) -> Option<Duration> {
        let timer = scan.first_waking_timer;
        let timer = timer.map(|due| due.since(real).saturating_add(OVERSHOOT));
        if let Some(target) = self.advances.values().map(|it| it.target).min() {
            return Some(timer.map_or(target, |it| it.min(target)));
        }
        let timer = timer.filter(|it| *it <= OFFSET_MAX)?;
        let mut is_wanted = false;
        for wait in self.waits.values_mut() {
            if wait.jumps < JUMPS_MAX && scan.running.contains(&wait.instance) {
                is_wanted = true;
                wait.jumps += 1;
                if wait.jumps == JUMPS_MAX {
                    notices.push(Notice::Exhausted(wait.instance.clone()));
                }
            }
        }
        is_wanted.then_some(timer)
    }

    fn reject(&mut self, notices: &mut Vec<Notice>) {
        let advances = std::mem::take(&mut self.advances).into_keys();
        notices.extend(advances.map(|it| Notice::Advanced(it, Err(AdvanceError::WorkerClock))));
        if !self.waits.is_empty() && !std::mem::replace(&mut self.has_reported_worker_clock, true) {
            notices.push(Notice::WorkerClock);
        }
    }
}

#[cfg(test)]
mod tests;
