//! Estimates the memory of a dispatcher from the numbers of its entries.
//!
//! The sizes include the unused room of maps, and ids of the length of a UUID.

use foldhash::HashSet;
use longhaul_types::HubId;

use super::Dispatcher;
use crate::{Item, WorkKind};

/// An instance or entity that has items, with its turn or batch.
const INSTANCE_BYTES: usize = 740;
/// The map of an instance's activities.
const ACTIVITY_MAP_BYTES: usize = 600;
const ACTIVITY_BYTES: usize = 285;
/// The queue of a class, or a lane at a gate.
const CLASS_BYTES: usize = 2_000;
/// Further bytes of an item in each of these states.
const GATED_BYTES: usize = 200;
const DELAYED_BYTES: usize = 600;
const LEASED_BYTES: usize = 500;
/// An instance that counts against the limit of a task queue.
const PLACE_BYTES: usize = 250;

/// A lease together with its item and its row in a window.
const WHOLE_LEASE_BYTES: usize = 1_600;

/// Numbers of leases that a partition, and a stream for each kind of work, get even if memory is full, so that the node can drain.
const PARTITION_LEASES_MIN: usize = 512;
pub(crate) const STREAM_LEASES_MIN: u32 = 16;

/// The numbers of a task hub's classes.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClassCounts {
    /// Those of activities.
    pub of_activities: usize,
    /// Those of turns and batches.
    pub of_other_work: usize,
}

impl Dispatcher {
    /// Estimated size of the largest kind of item in a window, in bytes: the only activity of an instance, at a gate.
    pub const WINDOW_ITEM_BYTES: usize = 2_200;

    /// Returns the estimated size of the leased items in bytes. No checkpoint evicts them.
    pub fn lease_bytes(&self) -> usize {
        self.leases.len() * WHOLE_LEASE_BYTES
    }

    /// Records whether the node's memory for waiting work has no room for further leases.
    pub fn set_memory_full(&mut self, is_full: bool) {
        self.is_memory_full = is_full;
    }

    /// Returns whether the node's memory is full, and leases take most of this partition's.
    pub(crate) fn is_full_of_leases(&self) -> bool {
        // Without the lost ones, which would hold back the workers that have to take them again.
        let at_streams = || self.by_stream.values().map(HashSet::len).sum::<usize>();
        self.is_memory_full
            && at_streams() >= PARTITION_LEASES_MIN
            && 2 * self.lease_bytes() >= self.memory_bytes()
    }

    /// Returns the number of a task hub's items that wait in memory for a worker or a permit.
    pub fn queued_in(&self, hub: HubId) -> usize {
        let queues = WorkKind::ALL
            .into_iter()
            .filter_map(|kind| self.queues.get(&(hub, kind)));
        let queued: usize = queues.map(|it| it.queue.len() + it.given_back.len()).sum();
        queued + self.task_queues.gate(hub).map_or(0, |gate| gate.size().1)
    }

    /// Counts the classes of a task hub's written work.
    pub fn classes_of(&self, hub: HubId) -> ClassCounts {
        let mut counts = ClassCounts::default();
        for class in self.windows.classes_of(hub) {
            match class.work_kind() {
                Some(WorkKind::Activity) => counts.of_activities += 1,
                _ => counts.of_other_work += 1,
            }
        }
        counts
    }

    /// Returns whether a class of written work ends with this item.
    pub fn is_last_of_class(&self, item: &Item) -> bool {
        self.windows.is_last_of_class(&item.id())
    }

    /// Returns the estimated size of the classes of written work in bytes, without their items.
    pub fn class_bytes(&self) -> usize {
        self.windows.class_count() * (CLASS_BYTES + longhaul_waiting::CLASS_BYTES)
    }

    /// Returns its estimated size in bytes. The time that this takes depends only on the number of task hubs.
    pub fn memory_bytes(&self) -> usize {
        let tracked = self.tracker.size();
        let queues = self.queues.values();
        let classes = queues.map(|it| it.queue.class_count() + it.given_back.class_count());
        let gates = self.task_queues.gates().map(|(_, gate)| gate.size());
        let gated = gates.map(|(lanes, items)| lanes * CLASS_BYTES + items * GATED_BYTES);
        tracked.instances * INSTANCE_BYTES
            + tracked.instances_with_activities * ACTIVITY_MAP_BYTES
            + tracked.activities * ACTIVITY_BYTES
            + classes.sum::<usize>() * CLASS_BYTES
            + gated.sum::<usize>()
            + self.delays.len() * DELAYED_BYTES
            + self.leases.len() * LEASED_BYTES
            + self.task_queues.place_count() * PLACE_BYTES
            + self.windows.memory_bytes()
    }
}
