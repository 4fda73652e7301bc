//! Takes running items away from their workers, at an operator's request.
//!
//! Such an item counts as abandoned. So other streams get it first, and a task queue's limit of deliveries holds. The slot of an
//! activity stays [occupied](crate::occupied), because its worker has not responded.

use longhaul_engine::InstanceKey;
use longhaul_types::NodeId;

use super::Dispatcher;
use crate::StreamAddress;
use crate::lease::Body;

impl Dispatcher {
    /// Takes back the items of a stream, and returns their number. `here` is this node.
    pub fn release_stream(&mut self, stream: &StreamAddress, here: NodeId) -> u32 {
        let leases = self
            .leases
            .numbers(|it| it.stream().is_some_and(|of| of.address(here) == *stream));
        let released = leases.into_iter().map(|it| self.take_from_worker(it));
        released.map(u32::from).sum()
    }

    /// Takes back the running activity with this task ID. Returns false if there is none.
    pub fn release_activity(&mut self, key: &InstanceKey, task_id: i32) -> bool {
        let has_id =
            |body: &Body| matches!(*body, Body::Activity { task_id: it, .. } if it == task_id);
        let leases = self.tracker.activities(key);
        let leases = leases.filter_map(|it| self.leases.by_number(it.delivery()?));
        // An earlier generation may have left an activity with the same ID.
        let newest = leases.filter(|it| has_id(&it.body)).last();
        let number = newest.map(|it| it.id.number);
        number.is_some_and(|it| self.take_from_worker(it))
    }

    /// Returns whether the worker was running the item. One that is being committed stays leased.
    fn take_from_worker(&mut self, number: u64) -> bool {
        let lease = self.leases.by_number(number);
        let Some(lease) = lease.filter(|it| it.committing == 0 && !it.is_lost()) else {
            return false;
        };
        let is_running = lease.is_running();
        self.take_back(lease.id, true);
        is_running
    }
}
