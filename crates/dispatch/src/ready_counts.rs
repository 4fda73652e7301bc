//! Numbers of waiting items in a partition, which can be read without its lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use longhaul_limiter::Priority;

use super::WorkKind;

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
    /// The items among them in each of these [tiers](crate::tiers). They decide only the order of a stream's claims.
    passing: Table<AtomicUsize>,
    backlog: Table<AtomicUsize>,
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

    pub(crate) fn add(&self, kind: WorkKind, priority: Priority) {
        self.0.all[kind as usize][priority.index()].fetch_add(1, Ordering::SeqCst);
    }

    pub(crate) fn subtract(&self, kind: WorkKind, priority: Priority, items: usize) {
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
    pub(crate) fn replace(&self, old: &Offered, new: &Offered) {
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
        } = &*self.0;
        for count in [all, passing, backlog]
            .into_iter()
            .flat_map(|it| it.as_flattened())
        {
            count.store(0, Ordering::SeqCst);
        }
    }
}
