//! Decides from the manifests of bases which times can be restored, and from which bases.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Base, Millis};

/// A base that is this much older than the restored time has nothing that another partition has sent after that time, even if
/// the clocks of nodes differ.
const MARGIN: Duration = Duration::from_secs(60);

/// Times that can be restored, with both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// The first.
    pub from: Millis,
    /// The last.
    pub to: Millis,
}

/// The complete bases of a backup.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    /// See [`super::Description::partitions`].
    roots: u32,
    /// By partition, oldest first, each with its folder.
    bases: BTreeMap<u32, Vec<(String, Base)>>,
}

impl Timeline {
    /// Creates the timeline of these bases, each with its folder.
    pub fn new(roots: u32, all: impl IntoIterator<Item = (String, Base)>) -> Self {
        let mut bases: BTreeMap<u32, Vec<(String, Base)>> = BTreeMap::new();
        for (folder, base) in all {
            bases
                .entry(base.partition)
                .or_default()
                .push((folder, base));
        }
        for of_partition in bases.values_mut() {
            of_partition.sort_by_key(|(_, base)| (base.index, base.time));
        }
        Self { roots, bases }
    }

    /// Forgets a base, because it is damaged.
    pub fn remove(&mut self, folder: &str) {
        for bases in self.bases.values_mut() {
            bases.retain(|(it, _)| it != folder);
        }
    }

    /// Returns the newest base of a partition.
    #[must_use]
    pub fn newest(&self, partition: u32) -> Option<&(String, Base)> {
        self.bases.get(&partition)?.last()
    }

    /// Returns the bases from which the log leads to `time`; `None` if that is too early, or in a gap. A partition without one
    /// is split off its parent on the way.
    #[must_use]
    pub fn bases_for(&self, time: Millis) -> Option<Vec<&(String, Base)>> {
        let mut chosen = BTreeMap::new();
        // Children have higher numbers than their parents.
        for (partition, bases) in self.bases.iter().rev() {
            let gaps = bases.iter().filter(|(_, it)| it.gap_from < time.0);
            let since = gaps.clone().map(|(_, it)| it.since).max().unwrap_or(0);
            let mut usable = bases.iter().filter(|(_, it)| {
                let has_children = it.children.iter().all(|child| chosen.contains_key(child));
                it.time <= time.0 && it.index + 1 >= since && has_children
            });
            let is_old = |(_, it): &&(String, Base)| Millis(it.time) + MARGIN <= time;
            match usable.clone().rfind(is_old).or_else(|| usable.next()) {
                Some(base) => drop(chosen.insert(*partition, base)),
                None if gaps.clone().any(|(_, it)| it.gap_from > 0) => return None,
                None => {}
            }
        }
        let has_roots = (0..self.roots).all(|it| chosen.contains_key(&it));
        has_roots.then(|| chosen.into_values().collect())
    }

    /// Returns all times that can be restored, if the log reaches `safe`.
    #[must_use]
    pub fn windows(&self, safe: Millis) -> Vec<Window> {
        let bases = self.bases.values().flatten();
        let changes = bases.flat_map(|(_, it)| [it.time, it.gap_from + 1].map(Millis));
        let mut windows: Vec<Window> = Vec::new();
        let mut is_open = false;
        for time in BTreeSet::from_iter(changes.filter(|it| *it <= safe)) {
            let was_open = std::mem::replace(&mut is_open, self.bases_for(time).is_some());
            match (was_open, is_open, windows.last_mut()) {
                (false, true, _) => windows.push(Window {
                    from: time,
                    to: safe,
                }),
                (true, false, Some(window)) => window.to = Millis(time.0 - 1),
                _ => {}
            }
        }
        windows
    }

    /// Returns the newest time up to `time` that has bases.
    #[must_use]
    pub fn newest_until(&self, time: Millis) -> Option<Millis> {
        self.windows(time).last().map(|it| it.to)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::names;
    use super::*;

    pub(in super::super) fn seconds(seconds: u64) -> Millis {
        Millis(seconds * 1_000)
    }

    /// Returns a base whose index is its time in seconds.
    pub(in super::super) fn base(partition: u32, at: u64) -> Base {
        Base {
            partition,
            index: at,
            began: seconds(at).0,
            time: seconds(at).0,
            since: 1,
            ..Base::default()
        }
    }

    pub(in super::super) fn timeline(roots: u32, bases: &[Base]) -> Timeline {
        Timeline::new(roots, bases.iter().map(|it| (names::base(it), it.clone())))
    }

    fn chosen(timeline: &Timeline, at: u64) -> Option<Vec<(u32, u64)>> {
        let bases = timeline.bases_for(seconds(at))?.into_iter();
        Some(bases.map(|(_, it)| (it.partition, it.index)).collect())
    }

    fn windows(timeline: &Timeline, safe: u64) -> Vec<(u64, u64)> {
        let windows = timeline.windows(seconds(safe)).into_iter();
        Vec::from_iter(windows.map(|it| (it.from.0 / 1_000, it.to.0 / 1_000)))
    }

    #[test]
    fn the_newest_base_from_a_minute_before_is_chosen_or_else_the_first() {
        let timeline = timeline(2, &[base(0, 10), base(1, 20), base(0, 100)]);
        assert_eq!(chosen(&timeline, 19), None);
        assert_eq!(chosen(&timeline, 20), Some(vec![(0, 10), (1, 20)]));
        assert_eq!(chosen(&timeline, 159), Some(vec![(0, 10), (1, 20)]));
        assert_eq!(chosen(&timeline, 160), Some(vec![(0, 100), (1, 20)]));
        assert_eq!(windows(&timeline, 500), [(20, 500)]);
        assert_eq!(windows(&timeline, 15), []);
    }

    #[test]
    fn a_gap_lasts_until_the_next_base() {
        let after_gap = Base {
            since: 290,
            gap_from: seconds(200).0,
            ..base(1, 300)
        };
        for roots in [1, 2] {
            let timeline = timeline(roots, &[base(0, 20), base(1, 20), after_gap.clone()]);
            assert_eq!(windows(&timeline, 500), [(20, 200), (300, 500)]);
            assert_eq!(chosen(&timeline, 301), Some(vec![(0, 20), (1, 300)]));
            assert_eq!(timeline.newest_until(seconds(250)), Some(seconds(200)));
        }
    }

    #[test]
    fn a_child_without_a_base_needs_one_of_its_parent_from_before_the_split() {
        let after_split = Base {
            children: vec![1],
            ..base(0, 100)
        };
        let both = timeline(1, &[base(0, 10), after_split.clone(), base(1, 400)]);
        assert_eq!(chosen(&both, 300), Some(vec![(0, 10)]));
        assert_eq!(chosen(&both, 400), Some(vec![(0, 100), (1, 400)]));
        let later = timeline(1, &[after_split, base(1, 400)]);
        assert_eq!(windows(&later, 500), [(400, 500)]);
    }
}
