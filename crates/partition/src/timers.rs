//! Alarms of the leader: for a time of the partition, for a real time, or after a delay that does not depend on how
//! clocks are set.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_dispatch::Offer;
use longhaul_engine::command::{DueOperation, DueTimer};
use longhaul_engine::{InstanceKey, Now};
use longhaul_types::Timestamp;
use tokio::time::Instant;

/// Alarms by time. Those with equal times keep their order.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    /// Alarms by the partition's time.
    due: BTreeMap<(Timestamp, u64), Alarm>,
    /// Alarms by the real time.
    planned: BTreeMap<(Timestamp, u64), Alarm>,
    /// Delayed work items by the time at which they are offered again.
    delayed: BTreeMap<(Instant, u64), Offer>,
    last: u64,
}

#[derive(Debug)]
pub(crate) enum Alarm {
    /// A durable timer fires. The time is when it was due by the partition's time, even if firing it is tried again.
    Fire(DueTimer, Timestamp),
    /// An instance may begin.
    Start(InstanceKey),
    /// A scheduled operation of an entity joins its queue.
    Release(DueOperation),
    /// The record of an entity expires.
    Expire(InstanceKey),
    /// The server ends an instance whose termination no worker has processed.
    Terminate(InstanceKey),
}

impl Alarm {
    /// Returns its instance or entity.
    pub(crate) fn key(&self) -> &InstanceKey {
        match self {
            Self::Fire(DueTimer { key, .. }, _)
            | Self::Release(DueOperation { key, .. })
            | Self::Start(key)
            | Self::Expire(key)
            | Self::Terminate(key) => key,
        }
    }
}

/// The time by which an alarm is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum By {
    /// The partition's time, for timers that count from a turn.
    PartitionTime,
    /// The real time, for everything that is scheduled for a point in time.
    RealTime,
}

impl Timers {
    /// Arms an alarm. Returns whether it is the first of those that go by the same time.
    pub(crate) fn arm(&mut self, by: By, at: Timestamp, alarm: Alarm) -> bool {
        self.last += 1;
        let key = (at, self.last);
        let alarms = match by {
            By::PartitionTime => &mut self.due,
            By::RealTime => &mut self.planned,
        };
        alarms.insert(key, alarm);
        alarms.keys().next() == Some(&key)
    }

    /// Takes all alarms that go by the partition's time.
    pub(crate) fn take_by_partition_time(&mut self) -> Vec<(Timestamp, Alarm)> {
        let due = std::mem::take(&mut self.due).into_iter();
        due.map(|((at, _), alarm)| (at, alarm)).collect()
    }

    /// Delays a work item. Returns whether it is the first of them to be offered again.
    pub(crate) fn delay(&mut self, delay: Duration, offer: Offer) -> bool {
        self.last += 1;
        let key = (Instant::now() + delay, self.last);
        self.delayed.insert(key, offer);
        self.delayed.keys().next() == Some(&key)
    }

    /// Returns the time until the next alarm or the end of the next delay; `None` if there is neither.
    pub(crate) fn idle(&self, now: Now) -> Option<Duration> {
        let due = self.due.keys().next().map(|(at, _)| at.since(now.at));
        let planned = self.planned.keys().next();
        let planned = planned.map(|(at, _)| at.since(now.real()));
        let delayed = self.delayed.keys().next();
        let delayed = delayed.map(|(until, _)| until.saturating_duration_since(Instant::now()));
        due.into_iter().chain(planned).chain(delayed).min()
    }

    /// Returns when the next scheduled operation of an entity is due. Looks at all earlier alarms.
    pub(crate) fn next_operation(&self, key: &InstanceKey) -> Option<Timestamp> {
        let is_of_it = |alarm: &Alarm| matches!(alarm, Alarm::Release(it) if it.key == *key);
        self.planned
            .iter()
            .find(|(_, alarm)| is_of_it(alarm))
            .map(|((at, _), _)| *at)
    }

    pub(crate) fn len(&self) -> usize {
        self.due.len() + self.planned.len() + self.delayed.len()
    }

    /// Takes the next item whose delay is over.
    pub(crate) fn take_delayed(&mut self) -> Option<Offer> {
        let first = self.delayed.first_entry()?;
        (first.key().0 <= Instant::now()).then(|| first.remove())
    }

    /// Takes the next alarm that is due at `now`.
    pub(crate) fn take_next_due(&mut self, now: Now) -> Option<Alarm> {
        let by_time = [(&mut self.due, now.at), (&mut self.planned, now.real())];
        by_time.into_iter().find_map(|(alarms, now)| {
            let first = alarms.first_entry()?;
            (first.key().0 <= now).then(|| first.remove())
        })
    }

    /// Takes up to `limit` alarms that are due at `now`.
    #[cfg(test)]
    pub(crate) fn take_due(&mut self, now: Now, limit: usize) -> Vec<Alarm> {
        Vec::from_iter(std::iter::from_fn(|| self.take_next_due(now)).take(limit))
    }
}

#[cfg(test)]
mod tests {
    use longhaul_types::{HubId, InstanceId};

    use super::*;

    #[test]
    fn alarms_come_in_order_never_early_and_equal_times_all_come() {
        let mut timers = Timers::default();
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        let start = |id: &str| Alarm::Start(InstanceKey::new(HubId(1), InstanceId::trusted(id)));
        for (seconds, id) in [(5, "c"), (1, "a"), (1, "b")] {
            timers.arm(By::RealTime, at(seconds), start(id));
        }
        assert_eq!(timers.idle(at(0).into()), Some(Duration::from_secs(1)));
        assert!(timers.take_due(at(0).into(), 10).is_empty());
        let ids: Vec<String> = timers
            .take_due(at(4).into(), 10)
            .iter()
            .map(|it| format!("{it:?}"))
            .collect();
        assert_eq!(ids.len(), 2);
        assert!(ids[0].contains("\"a\"") || ids[0].contains("1/a"));
        assert_eq!(timers.len(), 1);
        assert_eq!(timers.take_due(at(5).into(), 10).len(), 1);
    }

    #[test]
    fn only_alarms_for_a_point_in_time_go_by_the_real_time() {
        let mut timers = Timers::default();
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        let key = InstanceKey::new(HubId(1), InstanceId::trusted("a"));
        timers.arm(By::PartitionTime, at(110), Alarm::Expire(key.clone()));
        timers.arm(By::RealTime, at(50), Alarm::Start(key));
        let ahead = |seconds| Now {
            at: at(seconds),
            ahead: Duration::from_secs(80),
        };
        assert_eq!(timers.idle(ahead(100)), Some(Duration::from_secs(10)));
        let due = timers.take_due(ahead(110), 10);
        assert!(matches!(due[..], [Alarm::Expire(_)]));
        assert_eq!(timers.idle(ahead(110)), Some(Duration::from_secs(20)));
        assert!(matches!(
            timers.take_due(ahead(130), 10)[..],
            [Alarm::Start(_)]
        ));
    }
}
