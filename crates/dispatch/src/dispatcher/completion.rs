//! Follows a worker's completion from its arrival to its commit.
//!
//! ```text
//!   begin ──► the command is proposed ─┬─ applied ──────────────► commit
//!                                      └─ stale, or unknown ────► settle
//! ```

use std::sync::Arc;

use longhaul_engine::InstanceKey;
use longhaul_engine::batch::BatchContext;
use longhaul_types::Timestamp;

use super::{Dispatcher, Position};
use crate::lease::Body;
use crate::lease::redelivery_policy::RedeliveryReason;
use crate::queue::tracker::ItemState;
use crate::{ActivityOut, Attribution, CommandTarget, Item, LeaseId, TokenlessResponse};

/// The outcome of a completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    /// It was committed, or it came too late. The lease ends.
    Over,
    /// It is unknown whether it had an effect. The lease stays.
    Unknown,
}

impl Dispatcher {
    /// Records that the worker of a lease has echoed its token. The lease may have ended.
    pub fn note_token(&mut self, id: LeaseId) {
        match self.leases.get(id).and_then(|it| it.stream()) {
            Some(stream) => stream.note_token(),
            None => self.stalls.note_response(self.now, |lease, _| lease == id),
        }
    }

    /// Returns the lease for which a response to a turn counts that has no token. The instance was created at `created_at`.
    pub fn attribute(
        &mut self,
        key: &InstanceKey,
        created_at: Timestamp,
        response: TokenlessResponse,
    ) -> Attribution<LeaseId> {
        let lease = self.leases.of_item(&self.tracker, &Item::Turn(key.clone()));
        let attribution = self.tokenless.attribute((key, created_at), lease, response);
        match (&attribution, lease.map(|it| it.id)) {
            (Attribution::Late, _) => self.stalls.note_response(self.now, |_, of| of == key),
            (Attribution::Unconfirmed, Some(id)) => {
                // If this response was late, the response to this lease is now expected instead.
                self.leases.expect_no_response(id);
                let lease = self.end_lease(id.number).expect("just seen");
                // An early turn cannot be repeated, so it could never be confirmed. The turn waits for the commit of its message.
                self.early.remove(key);
                if self.tracker.is_leased_as(&lease.item, id.number) {
                    self.queue(lease.item, lease.class, None, Position::Front);
                }
            }
            (Attribution::Lease(_) | Attribution::Unconfirmed, _) => {}
        }
        attribution
    }

    /// Begins the completion of the activity that is leased under `id`. It lasts until [`Dispatcher::settle`].
    pub fn begin_activity(&mut self, id: LeaseId) -> Option<ActivityOut> {
        let is_own = self.leases.is_own(id);
        self.flow_control.note_late_response(id);
        let activity = self.leases.begin_commit(id, |lease| {
            let (Body::Activity { execution, task_id }, Item::Activity(key, seq)) =
                (&lease.body, &lease.item)
            else {
                return None;
            };
            Some(ActivityOut {
                leased_at: is_own.then_some(lease.since),
                is_redelivered: self.tracker.is_redelivered(&lease.item),
                name: lease.class.name.clone(),
                version: lease.class.version.clone(),
                queue: lease.class.queue.clone(),
                key: key.clone(),
                execution: execution.clone(),
                seq: *seq,
                task_id: *task_id,
            })
        })?;
        self.flow_control.end_lease(id.number);
        Some(activity)
    }

    /// Begins the completion of the batch that is leased under `id`. It lasts until [`Dispatcher::settle`].
    pub fn begin_batch(&mut self, id: LeaseId) -> Option<Arc<BatchContext>> {
        let context = self.leases.begin_commit(id, |lease| match &lease.body {
            Body::Batch(context) => Some(context.clone()),
            _ => None,
        })?;
        self.flow_control.end_lease(id.number);
        Some(context)
    }

    /// Follows the commit of a command: removes its item and ends the lease, unless the client keeps it.
    pub fn commit(&mut self, target: &CommandTarget) {
        let item = match target {
            CommandTarget::Turn(key) | CommandTarget::Batch(key) => Item::main_of(key),
            CommandTarget::Activity { key, seq, .. } => Item::Activity(key.clone(), *seq),
            CommandTarget::IdleTurn(key) => return self.end_idle_turn(key),
            CommandTarget::Other => return,
        };
        if !matches!(item, Item::Activity(..))
            && let Some(ItemState::Leased { lease }) = self.tracker.state(&item)
            && let Some((lease, since)) = self.leases.keep(lease, self.now)
        {
            self.holds.remove(&item);
            self.recorder.count_completion(lease, since, self.now);
        } else if let Some(lease) = self.remove(&item) {
            let has_failed = matches!(
                target,
                CommandTarget::Activity {
                    has_failed: true,
                    ..
                }
            );
            lease.note_response(self.now, has_failed);
            if let Some(stream) = lease.stream().filter(|_| lease.class.is_held()) {
                let work = (item.kind(), &lease.class.name);
                self.holds.trials.succeed(stream.id, work, self.now);
            }
            self.recorder
                .count_completion(&lease, lease.since, self.now);
        }
    }

    /// Follows the commit of a turn that consumed nothing. It counts as abandoned, because the worker would complete
    /// the same turn in the same way again and again.
    fn end_idle_turn(&mut self, key: &InstanceKey) {
        let item = Item::Turn(key.clone());
        if let Some(number) = self.tracker.state(&item).and_then(ItemState::delivery)
            && let Some(lease) = self.end_lease(number)
            && self.tracker.is_leased_as(&item, number)
        {
            self.redeliver(
                item,
                lease.class,
                None,
                RedeliveryReason::Abandoned { by: None },
            );
        }
    }

    /// Ends a completion that has begun, and whose command was not seen to be applied.
    pub fn settle(&mut self, id: LeaseId, settled: Settled) {
        let Some(lease) = self.leases.end_commit(id) else {
            return;
        };
        let has_no_worker = lease.committing == 0 && lease.is_lost();
        match settled {
            Settled::Over => self.release_lease(id.number),
            Settled::Unknown
                if has_no_worker && self.tracker.is_leased_as(&lease.item, id.number) =>
            {
                let lease = self.leases.end(id.number, &mut self.effects);
                let lease = lease.expect("just seen");
                self.flow_control.reserve_instance_slot(&lease.item);
                self.queue(lease.item, lease.class, None, Position::Front);
            }
            Settled::Unknown => {}
        }
    }

    /// Ends a lease without a commit. If it is the present one of its item, removes the item, so that the partition reads anew whether
    /// there is work.
    pub(super) fn release_lease(&mut self, number: u64) {
        if let Some(lease) = self.end_lease(number)
            && self.tracker.is_leased_as(&lease.item, number)
        {
            self.tracker.remove(&lease.item);
            self.holds.remove(&lease.item);
            if let Item::Turn(key) | Item::Batch(key) = lease.item {
                self.effects.released.push(key);
            }
        }
    }
}
