//! Alarms of the leader: for a time of the partition, for a real time, or after a delay that does not depend on how
//! clocks are set.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::time::Duration;

use longhaul_dispatch::Offer;
use longhaul_engine::command::{DueOperation, DueTimer};
use longhaul_engine::{InstanceKey, Now};
use longhaul_types::{HubId, InstanceId, Timestamp};
use longhaul_waiting::{Alarm as Row, AlarmKind};
use tokio::time::Instant;

/// Estimated size of an alarm with its ids, in bytes.
const ALARM_BYTES: usize = 450;

/// An alarm by its instance or entity, its kind, its number and its time.
type ByKey = (InstanceKey, AlarmKind, u64, Timestamp);

/// The alarms in memory, in the order of their rows in the index of waiting work.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    /// Alarms by the partition's time.
    due: BTreeMap<Row, Alarm>,
    /// Alarms by the real time.
    planned: BTreeMap<Row, Alarm>,
    /// Where each alarm is.
    by_key: BTreeMap<ByKey, By>,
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
    /// The leader runs the batch with this number of a built-in entity.
    Run(InstanceKey, u64),
    /// The leader looks for the next step of a cancellation.
    Cancel(InstanceKey),
}

impl Alarm {
    /// Returns its name in the index if it is due at this time.
    fn row(&self, at: Timestamp) -> Row {
        let (kind, number) = match self {
            Self::Fire(timer, _) => (AlarmKind::Fire, timer.seq),
            Self::Start(_) => (AlarmKind::Start, 0),
            Self::Release(operation) => (AlarmKind::Release, operation.seq),
            Self::Expire(_) => (AlarmKind::Expire, 0),
            Self::Terminate(_) => (AlarmKind::Terminate, 0),
            Self::Cancel(_) => (AlarmKind::Cancel, 0),
            Self::Run(_, batch) => (AlarmKind::Run, *batch),
        };
        let key = self.key().clone();
        Row {
            at,
            key,
            kind,
            number,
        }
    }

    /// Returns its instance or entity.
    pub(crate) fn key(&self) -> &InstanceKey {
        match self {
            Self::Fire(DueTimer { key, .. }, _)
            | Self::Release(DueOperation { key, .. })
            | Self::Start(key)
            | Self::Expire(key)
            | Self::Terminate(key)
            | Self::Cancel(key)
            | Self::Run(key, _) => key,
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

impl By {
    pub(crate) const ALL: [Self; 2] = [Self::PartitionTime, Self::RealTime];
}

fn by_key(row: &Row) -> ByKey {
    (row.key.clone(), row.kind, row.number, row.at)
}

/// Returns a bound before the alarms of one kind of an instance or entity.
fn first_of(key: &InstanceKey, kind: AlarmKind) -> ByKey {
    (key.clone(), kind, 0, Timestamp::MIN)
}

impl Timers {
    /// Arms an alarm, in place of an equal one. Returns whether it is the first of those that go by the same time.
    pub(crate) fn arm(&mut self, by: By, at: Timestamp, alarm: Alarm) -> bool {
        let row = alarm.row(at);
        if let Some(other) = self.by_key.insert(by_key(&row), by).filter(|it| *it != by) {
            self.alarms(other).remove(&row);
        }
        let alarms = self.alarms(by);
        let is_first = alarms.keys().next().is_none_or(|first| row <= *first);
        alarms.insert(row, alarm);
        is_first
    }

    /// Arms an alarm again that was due and has failed. Such alarms keep their order and go before all others, because they
    /// get times before 1970 by the partition's time, whose alarms are taken first.
    pub(crate) fn arm_again(&mut self, alarm: Alarm) {
        self.last += 1;
        let at = Timestamp::from_nanos(i128::from(i64::MIN) + i128::from(self.last));
        self.arm(By::PartitionTime, at, alarm);
    }

    fn alarms(&mut self, by: By) -> &mut BTreeMap<Row, Alarm> {
        match by {
            By::PartitionTime => &mut self.due,
            By::RealTime => &mut self.planned,
        }
    }

    /// Returns by which time an alarm is armed, if it is.
    pub(crate) fn armed_by(&self, row: &Row) -> Option<By> {
        self.by_key.get(&by_key(row)).copied()
    }

    pub(crate) fn remove(&mut self, row: &Row) -> Option<Alarm> {
        let by = self.by_key.remove(&by_key(row))?;
        self.alarms(by).remove(row)
    }

    /// Returns the alarms of an instance or entity, from a kind on.
    fn of(&self, key: &InstanceKey, from: AlarmKind) -> impl Iterator<Item = &ByKey> {
        let alarms = self.by_key.range(first_of(key, from)..).map(|(it, _)| it);
        alarms.take_while(move |(of, ..)| of == key)
    }

    /// Returns whether an instance or entity has alarms.
    pub(crate) fn has_alarms(&self, key: &InstanceKey) -> bool {
        self.of(key, AlarmKind::ALL[0]).next().is_some()
    }

    /// Returns whether it has an alarm of a kind.
    pub(crate) fn has(&self, key: &InstanceKey, kind: AlarmKind) -> bool {
        self.of(key, kind)
            .next()
            .is_some_and(|(_, it, ..)| *it == kind)
    }

    /// Counts the alarms of a task hub, up to `max`.
    pub(crate) fn count_of_hub(&self, hub: HubId, max: usize) -> usize {
        let first = InstanceKey::new(hub, InstanceId::trusted(""));
        let alarms = self.by_key.range(first_of(&first, AlarmKind::ALL[0])..);
        alarms
            .take(max)
            .filter(|((of, ..), _)| of.hub == hub)
            .count()
    }

    /// Drops stale alarms of an instance or entity. Of its timers and operations, it looks at the oldest, and stops at the first that
    /// is not stale. So the turns of an instance with many timers cost no more than others.
    pub(crate) fn drop_stale(
        &mut self,
        key: &InstanceKey,
        is_stale: impl Fn(Timestamp, &Alarm) -> bool,
    ) {
        let mut from = Included(first_of(key, AlarmKind::ALL[0]));
        while let Some((&(ref of, kind, number, at), &by)) =
            self.by_key.range((from.as_ref(), Unbounded)).next()
            && of == key
        {
            let row = Row {
                at,
                key: key.clone(),
                kind,
                number,
            };
            if is_stale(at, &self.alarms(by)[&row]) {
                self.remove(&row);
            } else {
                let last = if number == 0 { 0 } else { u64::MAX };
                from = Excluded((row.key, kind, last, at));
            }
        }
    }

    /// Takes all alarms that go by the partition's time.
    pub(crate) fn take_by_partition_time(&mut self) -> Vec<(Timestamp, Alarm)> {
        self.by_key.retain(|_, by| *by != By::PartitionTime);
        let due = std::mem::take(&mut self.due).into_iter();
        due.map(|(row, alarm)| (row.at, alarm)).collect()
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
        let due = self.due.keys().next().map(|it| it.at.since(now.at));
        let planned = self.planned.keys().next();
        let planned = planned.map(|it| it.at.since(now.real()));
        let delayed = self.delayed.keys().next();
        let delayed = delayed.map(|(until, _)| until.saturating_duration_since(Instant::now()));
        due.into_iter().chain(planned).chain(delayed).min()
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

    /// Returns the next alarm that is due by a time.
    pub(crate) fn next_due(&self, by: By, now: Now) -> Option<&Row> {
        let (alarms, now) = match by {
            By::PartitionTime => (&self.due, now.at),
            By::RealTime => (&self.planned, now.real()),
        };
        alarms.keys().next().filter(|it| it.at <= now)
    }

    /// Takes that alarm.
    pub(crate) fn take_next_due(&mut self, by: By, now: Now) -> Option<Alarm> {
        let next = self.next_due(by, now)?.clone();
        self.remove(&next)
    }

    /// Takes up to `limit` alarms that are due at `now`.
    #[cfg(test)]
    pub(crate) fn take_due(&mut self, now: Now, limit: usize) -> Vec<Alarm> {
        let next = || {
            By::ALL
                .into_iter()
                .find_map(|by| self.take_next_due(by, now))
        };
        Vec::from_iter(std::iter::from_fn(next).take(limit))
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
    fn failed_alarms_go_before_those_that_become_due_later() {
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        let alarm = |id: &str| Alarm::Expire(InstanceKey::new(HubId(1), InstanceId::trusted(id)));
        for by in By::ALL {
            let mut timers = Timers::default();
            for (seconds, id) in [(1, "c"), (2, "b"), (3, "a")] {
                timers.arm(by, at(seconds), alarm(id));
            }
            for now in 1..=3 {
                for failed in timers.take_due(at(now).into(), 10) {
                    timers.arm_again(failed);
                }
            }
            let due = timers.take_due(at(3).into(), 10);
            let ids = Vec::from_iter(due.iter().map(|it| it.key().id.as_str()));
            assert_eq!(ids, ["c", "b", "a"], "{by:?}");
        }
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
