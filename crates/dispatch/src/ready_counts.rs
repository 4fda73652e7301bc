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
pub struct ReadyCounts(Arc<[[AtomicUsize; 5]; 3]>);

impl ReadyCounts {
    pub(crate) fn count(&self, kind: WorkKind) -> usize {
        self.0[kind as usize]
            .iter()
            .map(|it| it.load(Ordering::SeqCst))
            .sum()
    }

    pub(crate) fn has(&self, kind: WorkKind, priority: Priority) -> bool {
        self.0[kind as usize][priority.index()].load(Ordering::SeqCst) > 0
    }

    pub(crate) fn add(&self, kind: WorkKind, priority: Priority) {
        self.0[kind as usize][priority.index()].fetch_add(1, Ordering::SeqCst);
    }

    pub(crate) fn subtract(&self, kind: WorkKind, priority: Priority, items: usize) {
        self.0[kind as usize][priority.index()].fetch_sub(items, Ordering::SeqCst);
    }

    /// Replaces a part of the numbers.
    pub(crate) fn replace(&self, old: &[[usize; 5]; 3], new: &[[usize; 5]; 3]) {
        let parts = old.as_flattened().iter().zip(new.as_flattened());
        for (count, (old, new)) in self
            .0
            .as_flattened()
            .iter()
            .zip(parts)
            .filter(|(_, (old, new))| old != new)
        {
            count.fetch_add(new.wrapping_sub(*old), Ordering::SeqCst);
        }
    }

    pub(crate) fn clear(&self) {
        for count in self.0.as_flattened() {
            count.store(0, Ordering::SeqCst);
        }
    }
}
