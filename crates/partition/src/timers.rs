//! Alarms of the leader: for a time of the partition, for a real time, or after a delay that does not depend on how
//! clocks are set.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_dispatch::Offer;
use longhaul_engine::command::{DueOperation, DueTimer};
use longhaul_engine::{InstanceKey, Now};
use longhaul_types::{HubId, InstanceId, Timestamp};
use tokio::time::Instant;

/// Estimated size of an alarm with its ids, in bytes.
const ALARM_BYTES: usize = 450;

/// Alarms by time. Those with equal times keep their order.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    /// Alarms by the partition's time.
    due: BTreeMap<(Timestamp, u64), Alarm>,
    /// Alarms by the real time.
    planned: BTreeMap<(Timestamp, u64), Alarm>,
    /// Where each alarm is, by its instance or entity, its kind and its number.
    by_key: BTreeMap<(InstanceKey, Kind, u64), (By, Timestamp)>,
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

/// The variants of [`Alarm`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Fire,
    Start,
    Release,
    Expire,
    Terminate,
}

impl Kind {
    const FIRST: Self = Self::Fire;
}

impl Alarm {
    /// Returns its key in [`Timers::by_key`].
    fn index_key(&self, number: u64) -> (InstanceKey, Kind, u64) {
        let kind = match self {
            Self::Fire(..) => Kind::Fire,
            Self::Start(_) => Kind::Start,
            Self::Release(_) => Kind::Release,
            Self::Expire(_) => Kind::Expire,
            Self::Terminate(_) => Kind::Terminate,
        };
        (self.key().clone(), kind, number)
    }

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
        self.by_key.insert(alarm.index_key(self.last), (by, at));
        let alarms = self.alarms(by);
        alarms.insert(key, alarm);
        alarms.keys().next() == Some(&key)
    }

    fn alarms(&mut self, by: By) -> &mut BTreeMap<(Timestamp, u64), Alarm> {
        match by {
            By::PartitionTime => &mut self.due,
            By::RealTime => &mut self.planned,
        }
    }

    fn remove(&mut self, by: By, (at, number): (Timestamp, u64)) -> Option<Alarm> {
        let alarm = self.alarms(by).remove(&(at, number))?;
        self.by_key.remove(&alarm.index_key(number));
        Some(alarm)
    }

    /// Returns whether an instance or entity has alarms.
    pub(crate) fn has_alarms(&self, key: &InstanceKey) -> bool {
        let next = self.by_key.range((key.clone(), Kind::FIRST, 0)..).next();
        next.is_some_and(|((of, ..), _)| of == key)
    }

    /// Counts the alarms of a task hub, up to `max`.
    pub(crate) fn count_of_hub(&self, hub: HubId, max: usize) -> usize {
        let first = InstanceKey::new(hub, InstanceId::trusted(""));
        let alarms = self.by_key.range((first, Kind::FIRST, 0)..);
        alarms
            .take(max)
            .filter(|((of, ..), _)| of.hub == hub)
            .count()
    }

    /// Drops stale alarms of an instance or entity. Of each kind, it looks at them in the order in which they were armed, and stops
    /// at the first that is not stale. So the turns of an instance with many timers cost no more than others.
    pub(crate) fn drop_stale(
        &mut self,
        key: &InstanceKey,
        is_stale: impl Fn(Timestamp, &Alarm) -> bool,
    ) {
        let mut from = (key.clone(), Kind::FIRST, 0);
        while let Some((&(ref of, kind, number), &(by, at))) = self.by_key.range(&from..).next()
            && of == key
        {
            if is_stale(at, &self.alarms(by)[&(at, number)]) {
                self.remove(by, (at, number));
            } else {
                (from.1, from.2) = (kind, u64::MAX);
            }
        }
    }

    /// Takes all alarms that go by the partition's time.
    pub(crate) fn take_by_partition_time(&mut self) -> Vec<(Timestamp, Alarm)> {
        self.by_key.retain(|_, (by, _)| *by != By::PartitionTime);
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

    /// Returns when the next scheduled operation of an entity is due.
    pub(crate) fn next_operation(&self, key: &InstanceKey) -> Option<Timestamp> {
        let [first, last] = [0, u64::MAX].map(|number| (key.clone(), Kind::Release, number));
        self.by_key
            .range(first..=last)
            .map(|(_, (_, at))| *at)
            .min()
    }

    /// Returns the estimated size of the alarms in bytes. The dispatcher counts the delayed items.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.by_key.len() * ALARM_BYTES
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
        let by_time = [(By::PartitionTime, now.at), (By::RealTime, now.real())];
        by_time.into_iter().find_map(|(by, now)| {
            let first = *self.alarms(by).keys().next().filter(|(at, _)| *at <= now)?;
            self.remove(by, first)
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
