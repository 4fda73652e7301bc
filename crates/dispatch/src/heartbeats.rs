//! Keeps the latest heartbeat of each running activity. See `docs/internals/heartbeats.md`.

use std::sync::Arc;
use std::time::Instant;

use foldhash::HashMap;
use longhaul_engine::InstanceKey;
use longhaul_types::Timestamp;

use crate::lease::Lease;
use crate::{Item, ItemTracker, LeaseId, LeaseTable, instant};

/// A running activity's sign of life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// The instance that has scheduled the activity.
    pub key: InstanceKey,
    /// The activity.
    pub sender: HeartbeatSender,
    /// Its progress, of at most [`Heartbeat::PROGRESS_BYTES_MAX`]; `None` keeps the earlier one.
    pub progress: Option<Arc<str>>,
}

impl Heartbeat {
    /// Maximum size of the progress, in bytes.
    pub const PROGRESS_BYTES_MAX: usize = 1_024;

    /// Returns whether an event with this name is a heartbeat. The SDKs ignore the case of event names.
    #[must_use]
    pub fn is_event(name: &str) -> bool {
        name.eq_ignore_ascii_case("longhaul.heartbeat")
    }
}

/// Identifies the activity that sends a heartbeat, as far as its SDK lets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatSender {
    /// It is any running activity of the instance.
    Any,
    /// It has this task ID.
    Task(i32),
    /// It was delivered under this lease.
    Lease(LeaseId),
}

/// The latest heartbeat of an activity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastHeartbeat {
    /// When it arrived.
    pub at: Timestamp,
    /// The progress that the activity has last reported.
    pub progress: Option<Arc<str>>,
}

#[derive(Debug)]
pub(crate) struct Received {
    pub(crate) last: LastHeartbeat,
    /// The same time on the clock of the timeouts.
    pub(crate) instant: Instant,
    /// Whether it has arrived since the last sweep.
    is_new: bool,
}

/// The heartbeats of one partition's leases.
#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    by_lease: HashMap<u64, Received>,
    /// Those that name no activity. Each one counts for the leases that had begun when it arrived.
    by_instance: HashMap<InstanceKey, Received>,
}

impl Heartbeats {
    /// Records a heartbeat of the activity under a lease.
    pub(crate) fn record(&mut self, lease: &Lease, heartbeat: &Heartbeat, at: Timestamp) {
        let earlier = || self.of(lease)?.last.progress.clone();
        let progress = heartbeat.progress.clone().or_else(earlier);
        let received = Received {
            last: LastHeartbeat { at, progress },
            instant: instant(),
            is_new: true,
        };
        match heartbeat.sender {
            HeartbeatSender::Any => self.by_instance.insert(heartbeat.key.clone(), received),
            _ => self.by_lease.insert(lease.id.number, received),
        };
    }

    /// Returns the latest heartbeat that counts for a lease.
    pub(crate) fn of(&self, lease: &Lease) -> Option<&Received> {
        let Item::Activity(key, _) = &lease.item else {
            return None;
        };
        let shared = self.by_instance.get(key);
        let shared = shared.filter(|it| it.last.at >= lease.since);
        let all = shared
            .into_iter()
            .chain(self.by_lease.get(&lease.id.number));
        all.max_by_key(|it| it.instant)
    }

    /// Forgets the heartbeats that only counted for a lease that has ended. Its item must have left the tracker, if it is done.
    pub(crate) fn note_ended(&mut self, lease: &Lease, tracker: &ItemTracker) {
        if !self.by_lease.is_empty() {
            self.by_lease.remove(&lease.id.number);
        }
        let key = lease.item.key();
        if !self.by_instance.is_empty() && tracker.activities(key).next().is_none() {
            self.by_instance.remove(key);
        }
    }

    /// Forgets all heartbeats that count for no lease. Returns the numbers of the leases for which a new one without a sender counts.
    pub(crate) fn sweep(&mut self, leases: &LeaseTable, tracker: &ItemTracker) -> Vec<u64> {
        self.by_lease
            .retain(|number, _| leases.by_number(*number).is_some());
        let mut heard = Vec::new();
        self.by_instance.retain(|key, received| {
            let held = || {
                let states = tracker.activities(key);
                states.filter_map(|it| leases.by_number(it.delivery()?))
            };
            if std::mem::take(&mut received.is_new) {
                let earlier = held().filter(|it| it.since <= received.last.at);
                heard.extend(earlier.map(|it| it.id.number));
            }
            held().next().is_some()
        });
        heard
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.by_lease.is_empty() && self.by_instance.is_empty()
    }
}
