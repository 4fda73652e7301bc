//! Decides which finished instances an export may list, so that its key never passes one that can still appear. See
//! [`longhaul_engine::horizon`] for the rules that partitions follow.

use std::time::Duration;

use longhaul_engine::horizon::{HorizonReading, SKEW_MAX};
use longhaul_engine::query::{Span, TimePosition};
use longhaul_types::Timestamp;

use crate::paging::Position;

/// The smallest difference between two times.
const INSTANT: Duration = Duration::from_nanos(1);

/// Separates the era from the instance ID in a key. It never occurs in UTF-8.
const ERA_MARK: u8 = 0xff;

/// The position of an export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExportKey {
    /// The last instance that was listed.
    pub(crate) last: TimePosition,
    /// The era of all partitions at that time.
    pub(crate) era: u32,
}

/// The first era is not written, so keys of that era are the same in all releases.
impl Position for ExportKey {
    fn put(&self, out: &mut Vec<u8>) {
        self.last.put(out);
        if self.era > 0 {
            out.push(ERA_MARK);
            out.extend_from_slice(&self.era.to_le_bytes());
        }
    }

    fn take(bytes: &[u8]) -> Option<Self> {
        if let Some(last) = TimePosition::take(bytes) {
            return Some(Self { last, era: 0 });
        }
        let (rest, era) = bytes.split_last_chunk()?;
        Some(Self {
            last: TimePosition::take(rest.strip_suffix(&[ERA_MARK])?)?,
            era: u32::from_le_bytes(*era),
        })
    }
}

/// The part of the finished instances from which a page is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Window {
    pub(crate) after: Option<TimePosition>,
    pub(crate) completed: Span,
}

impl Window {
    /// Leaves out the instances that end at or after a time.
    pub(crate) fn before(mut self, end: Timestamp) -> Self {
        self.completed.to = Some(self.completed.to.map_or(end, |to| to.min(end)));
        self
    }
}

/// The horizons of all partitions, as one export sees them.
pub(crate) struct Horizons<'a> {
    pub(crate) readings: Vec<HorizonReading>,
    /// The key from which the export resumes.
    pub(crate) key: Option<&'a ExportKey>,
}

impl Horizons<'_> {
    /// Returns the highest era. That is the key's if the cluster was restored from an older backup.
    pub(crate) fn era(&self) -> u32 {
        let eras = self.readings.iter().map(|it| it.horizon.era);
        eras.chain(self.key.map(|it| it.era)).max().unwrap_or(0)
    }

    /// Returns the time to which the horizons may advance. It is after the instances that have just finished, but never so far
    /// ahead of a leader's clock that the leader would have to set its horizon back.
    pub(crate) fn reach(&self) -> Timestamp {
        let readings = self.readings.iter();
        let slowest = readings.clone().map(|it| it.real + SKEW_MAX / 2).min();
        let newest = readings.map(|it| it.horizon.completion_time(it.real) + INSTANT);
        newest.max().min(slowest).unwrap_or(Timestamp::MIN)
    }

    /// Returns where the export continues: after its key, or at the earliest time to which a horizon has been set back since.
    pub(crate) fn resume(&self, mut completed: Span) -> Window {
        let after = self.key.and_then(|key| {
            let setbacks = self.readings.iter().flat_map(|it| &it.horizon.setbacks);
            let missed = setbacks.filter(|it| it.era > key.era && it.to <= key.last.at);
            let earliest = missed.map(|it| it.to).min();
            completed.from = completed.from.max(earliest);
            earliest.is_none().then(|| key.last.clone())
        });
        Window { after, completed }
    }

    /// Returns whether a page that was read after these horizons can no longer change. `to` is the end of the requested span, if
    /// that has passed: the caller takes an empty page for the end of its export then.
    pub(crate) fn cover(&self, last: Option<&TimePosition>, to: Option<Timestamp>) -> bool {
        let (needed, era) = (last.map(|it| it.at + INSTANT).max(to), self.era());
        let mut horizons = self.readings.iter().map(|it| &it.horizon);
        needed.is_none() || horizons.all(|it| it.era == era && it.closed >= needed)
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::horizon::{Horizon, Setback};
    use longhaul_types::InstanceId;

    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp { seconds, nanos: 0 }
    }

    fn key(seconds: i64, era: u32) -> ExportKey {
        let (at, id) = (at(seconds), InstanceId::trusted("größe-1"));
        let last = TimePosition { at, id };
        ExportKey { last, era }
    }

    fn reading(real: i64, closed: i64, era: u32) -> HorizonReading {
        let horizon = Horizon {
            closed: Some(at(closed)),
            era,
            setbacks: Vec::new(),
        };
        let real = at(real);
        HorizonReading { horizon, real }
    }

    fn of<const N: usize>(readings: [HorizonReading; N]) -> Horizons<'static> {
        let (readings, key) = (readings.into(), None);
        Horizons { readings, key }
    }

    fn encoded(position: &impl Position) -> Vec<u8> {
        let mut bytes = Vec::new();
        position.put(&mut bytes);
        bytes
    }

    #[test]
    fn keys_keep_their_era_and_the_layout_of_earlier_releases() {
        for era in [0, 1, 0xff, u32::MAX] {
            let key = key(-1, era);
            assert_eq!(ExportKey::take(&encoded(&key)), Some(key));
        }
        assert_eq!(encoded(&key(7, 0)), encoded(&key(7, 0).last));
    }

    #[test]
    fn horizons_reach_past_the_newest_instance_unless_a_clock_is_far_behind() {
        let reach = |other| of([reading(100, 0, 0), other]).reach();
        assert_eq!(reach(reading(101, 0, 0)), at(101) + INSTANT);
        assert_eq!(reach(reading(100, 102, 0)), at(102) + INSTANT);
        assert_eq!(reach(reading(100, 9_000, 0)), at(100) + INSTANT);
        assert_eq!(reach(reading(9_000, 0, 0)), at(100) + SKEW_MAX / 2);
    }

    #[test]
    fn a_page_is_final_once_every_partition_has_passed_it_in_the_same_era() {
        let horizons = of([reading(100, 90, 0), reading(100, 80, 0)]);
        assert!(horizons.cover(Some(&key(79, 0).last), None));
        assert!(!horizons.cover(Some(&key(80, 0).last), None));
        assert!(horizons.cover(None, Some(at(80))));
        assert!(!horizons.cover(None, Some(at(81))));
        let horizons = of([reading(100, 90, 0), reading(100, 90, 1)]);
        assert!(!horizons.cover(Some(&key(10, 0).last), None));
        assert!(horizons.cover(None, None), "polling writes nothing");
    }

    #[test]
    fn a_key_goes_back_only_for_later_setbacks_that_went_behind_it() {
        let mut set_back = reading(100, 90, 2);
        let setbacks = [(1, 20), (2, 40)].map(|(era, to)| Setback { era, to: at(to) });
        set_back.horizon.setbacks = setbacks.into();
        for (key, from) in [
            (key(50, 0), Some(20)),
            (key(50, 1), Some(40)),
            (key(40, 1), Some(40)),
            (key(39, 1), None),
            (key(50, 2), None),
        ] {
            let horizons = Horizons {
                readings: vec![reading(100, 90, 0), set_back.clone()],
                key: Some(&key),
            };
            let window = horizons.resume(Span::default());
            assert_eq!(window.completed.from, from.map(at), "{key:?}");
            assert_eq!(window.after.is_some(), from.is_none(), "{key:?}");
        }
    }
}
