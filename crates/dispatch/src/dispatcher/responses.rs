//! Matches the responses of workers with their leases, and keeps the parts of incomplete ones.

use bytes::Bytes;
use longhaul_engine::InstanceKey;
use longhaul_engine::turn::TurnResponse;
use longhaul_types::Timestamp;

use super::Dispatcher;
use crate::{Attribution, BegunTurn, LeaseId, PartialTooLarge, TokenlessResponse};

impl Dispatcher {
    /// Begins the completion of a leased turn. It lasts until [`Dispatcher::settle`].
    pub fn begin_turn(&mut self, id: LeaseId) -> Option<BegunTurn> {
        self.leases.begin_turn(id)
    }

    /// Does the same if a response without a token counts for the instance's leased turn. Must be called once for each response.
    pub fn begin_tokenless_turn(
        &mut self,
        key: &InstanceKey,
        created_at: Timestamp,
        response: TokenlessResponse,
    ) -> Attribution<BegunTurn> {
        self.tokenless.note_worker(key.hub);
        let attribution = self.attribute(key, created_at, response);
        attribution.and_then(|id| self.leases.begin_turn(id))
    }

    /// Returns the lease for the result of an activity without a token. `task_id` is the one that its worker got. Returns `None`
    /// unless exactly one lease of the instance matches.
    pub fn attribute_result(&mut self, key: &InstanceKey, task_id: i32) -> Option<LeaseId> {
        self.tokenless.note_worker(key.hub);
        let lease = self.leases.of_task(&self.tracker, key, task_id);
        if lease.is_none() {
            self.flow_control.note_late_response_of(key, task_id);
        }
        lease
    }

    /// Buffers a part of a turn's completion until the lease ends. Does nothing if it has.
    ///
    /// # Errors
    /// [`PartialTooLarge`]: all parts so far are dropped.
    pub fn buffer_part(
        &mut self,
        id: LeaseId,
        index: i32,
        part: TurnResponse,
        bytes: usize,
    ) -> Result<(), PartialTooLarge> {
        self.leases.buffer_part(id, index, part, bytes)
    }

    /// Does the same for an encoded part, from a client that computes turns.
    ///
    /// # Errors
    /// [`PartialTooLarge`]: all parts so far are dropped.
    pub fn buffer_encoded(
        &mut self,
        id: LeaseId,
        index: i32,
        part: Bytes,
    ) -> Result<(), PartialTooLarge> {
        self.leases.buffer_encoded(id, index, part)
    }

    /// Records that the whole history was sent to the worker that has the instance's turn.
    pub fn note_history_sent(&mut self, key: &InstanceKey) {
        self.leases.note_history_sent(&self.tracker, key);
    }
}
