//! Numbers of waiting items in a partition, which can be read without its lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use longhaul_limiter::Priority;
use longhaul_types::HubId;

use crate::WorkKind;

/// Numbers of waiting items by kind and priority. Clones share them.
///
/// All accesses are sequentially consistent. A stream first announces that it polls, and then reads these numbers. The
/// dispatcher first counts a new item, and then checks whether a stream has announced a poll. So at least one of them
/// sees the other.
#[derive(Clone, Debug, Default)]
pub struct ReadyCounts(Arc<Counts>);

/// Numbers by kind and priority.
pub(crate) type Table<T> = [[T; 5]; 3];

#[derive(Debug, Default)]
struct Counts {
    all: Table<AtomicUsize>,
    /// The items among them in each of these [tiers](crate::queue::tiers). They decide only the order of a stream's claims.
    passing: Table<AtomicUsize>,
    backlog: Table<AtomicUsize>,
    by_hub: HubCounts,
}

/// Task hubs have consecutive IDs, so few of them share a counter. Sharing one only causes claims that find nothing.
const HUB_COUNTERS: usize = 256;

/// Numbers by task hub and kind.
#[derive(Debug)]
struct HubCounts([[AtomicUsize; 3]; HUB_COUNTERS]);

impl Default for HubCounts {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Default::default()))
    }
}

impl HubCounts {
    fn of(&self, hub: HubId, kind: WorkKind) -> &AtomicUsize {
        &self.0[hub.0 as usize % HUB_COUNTERS][kind as usize]
    }
}

/// The part of the numbers that a gate offers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Offered {
    pub(crate) all: Table<usize>,
    pub(crate) passing: Table<usize>,
}

fn load(table: &Table<AtomicUsize>, kind: WorkKind, priority: Priority) -> usize {
    table[kind as usize][priority.index()].load(Ordering::SeqCst)
}

fn replace(count: &AtomicUsize, old: usize, new: usize) {
    if old != new {
        count.fetch_add(new.wrapping_sub(old), Ordering::SeqCst);
    }
}

impl ReadyCounts {
    pub(crate) fn count(&self, kind: WorkKind) -> usize {
        self.0.all[kind as usize]
            .iter()
            .map(|it| it.load(Ordering::SeqCst))
            .sum()
    }

    /// Returns false if the task hub has no ready items of this kind.
    pub(crate) fn may_have(&self, hub: HubId, kind: WorkKind) -> bool {
        self.0.by_hub.of(hub, kind).load(Ordering::SeqCst) > 0
    }

    pub(crate) fn has(&self, kind: WorkKind, priority: Priority) -> bool {
        load(&self.0.all, kind, priority) > 0
    }

    pub(crate) fn has_passing(&self, kind: WorkKind, priority: Priority) -> bool {
        load(&self.0.passing, kind, priority) > 0
    }

    pub(crate) fn has_backlog(&self, kind: WorkKind, priority: Priority) -> bool {
        load(&self.0.backlog, kind, priority) > 0
    }

    /// Returns whether there are items that are not part of a backlog.
    pub(crate) fn has_ordinary(&self, kind: WorkKind, priority: Priority) -> bool {
        load(&self.0.all, kind, priority) > load(&self.0.backlog, kind, priority)
    }

    pub(crate) fn add(&self, hub: HubId, kind: WorkKind, priority: Priority) {
        self.0.by_hub.of(hub, kind).fetch_add(1, Ordering::SeqCst);
        self.0.all[kind as usize][priority.index()].fetch_add(1, Ordering::SeqCst);
    }

    pub(crate) fn subtract(&self, hub: HubId, kind: WorkKind, priority: Priority, items: usize) {
        self.0
            .by_hub
            .of(hub, kind)
            .fetch_sub(items, Ordering::SeqCst);
        self.0.all[kind as usize][priority.index()].fetch_sub(items, Ordering::SeqCst);
    }

    /// Replaces a part of the number of items in backlogs.
    pub(crate) fn replace_backlog(
        &self,
        kind: WorkKind,
        priority: Priority,
        old: usize,
        new: usize,
    ) {
        replace(&self.0.backlog[kind as usize][priority.index()], old, new);
    }

    /// Replaces a gate's part of the numbers.
    pub(crate) fn replace(&self, hub: HubId, old: &Offered, new: &Offered) {
        for kind in WorkKind::ALL {
            let total = |it: &Offered| it.all[kind as usize].iter().sum();
            replace(self.0.by_hub.of(hub, kind), total(old), total(new));
        }
        for (counts, old, new) in [
            (&self.0.passing, &old.passing, &new.passing),
            (&self.0.all, &old.all, &new.all),
        ] {
            let parts = old.as_flattened().iter().zip(new.as_flattened());
            for (count, (old, new)) in counts.as_flattened().iter().zip(parts) {
                replace(count, *old, *new);
            }
        }
    }

    pub(crate) fn clear(&self) {
        let Counts {
            all,
            passing,
            backlog,
            by_hub,
        } = &*self.0;
        for count in [all, passing, backlog]
            .into_iter()
            .flat_map(|it| it.as_flattened())
            .chain(by_hub.0.as_flattened())
        {
            count.store(0, Ordering::SeqCst);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: WorkKind = WorkKind::Activity;

    #[test]
    fn work_is_only_visible_to_its_own_task_hub() {
        let counts = ReadyCounts::default();
        let visible = || [1, 2].map(|hub| counts.may_have(HubId(hub), KIND));
        counts.add(HubId(1), KIND, Priority::DEFAULT);
        assert_eq!(visible(), [true, false]);
        assert!(!counts.may_have(HubId(1), WorkKind::Entity));

        let mut offered = Offered::default();
        offered.all[KIND as usize][0] = 2;
        counts.replace(HubId(2), &Offered::default(), &offered);
        counts.subtract(HubId(1), KIND, Priority::DEFAULT, 1);
        assert_eq!(visible(), [false, true]);

        counts.clear();
        assert_eq!(visible(), [false, false]);
    }
}
