//! Limits the memory of the lists and histories that a node is reading, however many callers there are.
//!
//! The memory is divided into slots, each with room for one reply of a partition. A read takes all its slots at once, and waits
//! for them in the order of arrival. It never waits for a client or for further slots while it holds them.

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::router::Router;

/// Size of a slot. A reply has about half of this, plus the record that filled it.
const SLOT_BYTES: usize = 4 << 20;

/// Number of reads that always fit side by side, so that the two searches of the HTTP API cannot hold up the SDKs.
const READS_MIN: usize = 3;

/// Bounds of the number of slots.
const SLOTS: (usize, usize) = (4 * READS_MIN, 128);

/// The slots of a node.
pub(crate) struct ReadMemory {
    free: Semaphore,
    slots: usize,
}

impl ReadMemory {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let slots = (bytes_max / SLOT_BYTES).clamp(SLOTS.0, SLOTS.1);
        Self {
            free: Semaphore::new(slots),
            slots,
        }
    }

    /// Reserves a page of a list and replies of partitions. Returns how many of `partitions` the list may read at once.
    pub(crate) async fn for_list(&self, partitions: usize) -> (SemaphorePermit<'_>, usize) {
        let at_once = partitions.clamp(1, self.slots / READS_MIN - 1);
        (self.take(at_once + 1).await, at_once)
    }

    async fn take(&self, slots: usize) -> SemaphorePermit<'_> {
        let slots = u32::try_from(slots.min(self.slots)).expect("there are few slots");
        let taken = self.free.acquire_many(slots).await;
        taken.expect("the semaphore is never closed")
    }
}

impl Router {
    /// Waits until a read can have this many bytes, or all of the memory for reads if that is less. The caller must not start a
    /// list or a fold of a history while it holds the permit.
    pub async fn reserve_for_read(&self, bytes: u64) -> SemaphorePermit<'_> {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        self.0.read_memory.take(bytes.div_ceil(SLOT_BYTES)).await
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn lists_wait_for_each_other_however_many_partitions_they_read() {
        for (mib, partitions, at_once, lists) in [
            (32, 1, 1, 6),
            (32, 1_024, 3, 3),
            (256, 8, 8, 7),
            (256, 1_024, 20, 3),
        ] {
            let memory = ReadMemory::new(mib << 20);
            let next = || memory.for_list(partitions).now_or_never();
            let mut running = Vec::from_iter(std::iter::from_fn(next));
            assert_eq!((running[0].1, running.len()), (at_once, lists));
            running.pop();
            assert!(memory.for_list(partitions).now_or_never().is_some());
        }
    }
}
