//! Follows the workers that may be hung: frees their [occupied](crate::occupied) slots, and stops those that an operator releases.

use longhaul_engine::InstanceKey;
use longhaul_types::HubId;

use super::WorkerStreams;
use crate::lease::fingerprint;
use crate::{Responded, StreamState};

impl WorkerStreams {
    /// Follows a worker's response to an activity, after the leader has received it. Returns whether the activity has occupied a slot
    /// on this node.
    pub fn note_response(&self, responded: &Responded) -> bool {
        match responded {
            Responded::Lease(lease) => self.0.leases.note_response(*lease),
            Responded::Task(key, task) => self.0.leases.note_response_without_token(key, *task),
        }
        self.0.occupants.vacate(responded)
    }

    /// Follows a result without a token that has counted. It may still be from an earlier delivery, so it frees a slot of the same
    /// activity on the connection on which it has arrived.
    pub fn note_counted_result(&self, key: InstanceKey, task_id: i32, connection: Option<u64>) {
        self.0.leases.note_response_without_token(&key, task_id);
        if fingerprint::part_of_alias(task_id).is_some() {
            let is_sender = |it: &StreamState| it.connection.get() == connection.as_ref();
            self.0
                .occupants
                .vacate_among(&Responded::Task(key, task_id), is_sender);
        }
    }

    /// Gives a stream no more work, because its items are about to be released. It ends once its worker has responded to all its
    /// activities.
    pub fn release(&self, hub: HubId, number: u64) {
        if let Some(stream) = self.stream(number).filter(|it| it.spec.hub == hub) {
            self.drain_streams(hub, |it| it.id == number);
            stream.occupancy.release();
            stream.waker.wake();
        }
    }
}
