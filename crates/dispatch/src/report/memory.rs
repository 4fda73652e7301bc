//! Estimates the memory of a dispatcher from the numbers of its entries.
//!
//! The sizes include the unused room of maps, and ids of the length of a UUID.

use longhaul_types::HubId;

use crate::{Dispatcher, WorkKind};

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

/// A lease together with its item and its row in a window.
const WHOLE_LEASE_BYTES: usize = 1_600;

/// Estimated size of the largest kind of item in a window, in bytes: the only activity of an instance, at a gate.
pub const WINDOW_ITEM_BYTES: usize = 2_200;

/// The numbers of a task hub's classes.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClassCounts {
    /// Those of activities.
    pub of_activities: usize,
    /// Those of turns and batches.
    pub of_other_work: usize,
}

/// Returns the estimated size of the leased items in bytes. No checkpoint evicts them.
pub fn lease_bytes(dispatcher: &Dispatcher) -> usize {
    dispatcher.leases.all().len() * WHOLE_LEASE_BYTES
}

/// Returns the estimated size of the slots of instances and the accounts of their tenants in bytes. No checkpoint evicts them.
pub fn instance_slot_bytes(dispatcher: &Dispatcher) -> usize {
    let gates = dispatcher.flow_control.gates();
    gates.map(|(_, it)| it.account_bytes()).sum()
}

/// Returns the estimated size of the items that are held because of a code mismatch, in bytes. No checkpoint evicts them.
pub fn hold_bytes(dispatcher: &Dispatcher) -> usize {
    dispatcher.holds.memory_bytes()
}

/// Returns the number of a task hub's instances that hold a slot.
pub fn instance_slots_in(dispatcher: &Dispatcher, hub: HubId) -> usize {
    let gate = dispatcher.flow_control.gate(hub);
    gate.map_or(0, |it| it.holders().count())
}

/// Counts the classes of a task hub's written work.
pub fn classes_of(dispatcher: &Dispatcher, hub: HubId) -> ClassCounts {
    let mut counts = ClassCounts::default();
    for class in dispatcher.paging.windows().classes_of(hub) {
        match class.work_kind() {
            Some(WorkKind::Activity) => counts.of_activities += 1,
            _ => counts.of_other_work += 1,
        }
    }
    counts
}

/// Returns the estimated size of the classes of written work in bytes, without their items.
pub fn class_bytes(dispatcher: &Dispatcher) -> usize {
    dispatcher.paging.windows().class_count() * (CLASS_BYTES + longhaul_waiting::CLASS_BYTES)
}

/// Returns the estimated size of a dispatcher in bytes. The time that this takes depends only on the number of task hubs.
pub fn total_bytes(dispatcher: &Dispatcher) -> usize {
    let tracked = dispatcher.tracker.size();
    let queues = dispatcher.queue.all();
    let classes = queues.map(|(.., it)| it.queue.class_count() + it.given_back.class_count());
    let gates = dispatcher.flow_control.gates().map(|(_, gate)| gate.size());
    let gated = gates.map(|(lanes, items)| lanes * CLASS_BYTES + items * GATED_BYTES);
    tracked.instances * INSTANCE_BYTES
        + tracked.instances_with_activities * ACTIVITY_MAP_BYTES
        + tracked.activities * ACTIVITY_BYTES
        + classes.sum::<usize>() * CLASS_BYTES
        + gated.sum::<usize>()
        + dispatcher.tracker.delays().len() * DELAYED_BYTES
        + dispatcher.leases.all().len() * LEASED_BYTES
        + instance_slot_bytes(dispatcher)
        + hold_bytes(dispatcher)
        + dispatcher.paging.windows().memory_bytes()
}
