//! Holds the work items that the deployed code cannot run, in the task hubs that are set to do so. All task hubs hold the signals
//! that cannot be applied.

use std::sync::Arc;

use longhaul_dispatch::{HeldItems, LeaseId, NextMismatch};
use longhaul_engine::InstanceKey;
use longhaul_engine::batch::BatchContext;
use longhaul_engine::code_mismatch::CodeMismatch;
use longhaul_types::{HubId, Timestamp};

use crate::errors::{ProposeError, ReadError};
use crate::hold_policy::HoldPolicy;
use crate::partition::Partition;
use crate::partitions::Partitions;

impl Partitions {
    /// Sets which task hubs hold work on a code mismatch. The held items of the others are delivered again.
    pub fn set_hold_policy(&self, policy: HoldPolicy) {
        let known = &self.code_mismatches().policy;
        if std::mem::replace(&mut *known.write(), policy.clone()) != policy {
            for partition in self.all_hosted() {
                partition.shared.with_dispatcher(|it| {
                    HeldItems(it).release(|hub| known.read().holds(hub));
                });
            }
        }
    }

    /// Offers the held operations of a task hub's entities again, because its payload limit has changed.
    pub fn retry_held_entities(&self, hub: HubId) {
        for partition in self.all_hosted() {
            let shared = &partition.shared;
            shared.with_dispatcher(|it| HeldItems(it).renew_entities(hub));
        }
    }

    /// Returns which task hubs hold work on a code mismatch.
    #[must_use]
    pub fn hold_policy(&self) -> HoldPolicy {
        self.code_mismatches().policy.read().clone()
    }

    /// Sets the names of the entities that have held work in any partition, so that their callers are listed as held.
    pub fn set_held_entities(
        &self,
        names: impl IntoIterator<Item = (HubId, Arc<str>)>,
        now: Timestamp,
    ) {
        let mut known = self.code_mismatches().held_entities.write();
        let names = names.into_iter().map(|name| {
            let since = known.get(&name).copied().unwrap_or(now);
            (name, since)
        });
        let names = names.collect();
        *known = names;
    }
}

impl Partition {
    /// Delivers the held work items of an instance or entity again now, and returns their number.
    ///
    /// # Errors
    /// [`ReadError`] if this replica does not lead.
    pub fn retry_held(&self, key: &InstanceKey, next: NextMismatch) -> Result<u32, ReadError> {
        let retried = self
            .shared
            .with_dispatcher(|it| HeldItems(it).retry(key, next));
        retried.ok_or_else(|| self.not_leading())
    }

    /// Returns whether a task hub holds work on a code mismatch.
    #[must_use]
    pub fn holds_mismatches(&self, hub: HubId) -> bool {
        self.shared.node.code_mismatches.policy.read().holds(hub)
    }

    /// Holds a leased batch instead of failing it with these encoded `TaskFailureDetails`, if that would drop a signal. Returns
    /// whether it has.
    pub(crate) fn hold_signal(
        &self,
        (batch, lease): (&BatchContext, LeaseId),
        failure: &[u8],
    ) -> Result<bool, ProposeError> {
        let Some(reason) = CodeMismatch::of_signal(batch, failure) else {
            return Ok(false);
        };
        let bytes_max = self.shared.waiting_limits().hold_bytes;
        let is_held = self
            .shared
            .with_dispatcher(|it| HeldItems(it).hold(lease, reason, bytes_max));
        is_held.ok_or_else(|| self.not_leading().into())
    }

    /// Holds a leased item if its response reports a `mismatch`. Returns whether the response has to be discarded.
    pub(crate) fn hold_on_mismatch(
        &self,
        (hub, lease): (HubId, LeaseId),
        mismatch: Option<CodeMismatch>,
    ) -> Result<bool, ProposeError> {
        let Some(mismatch) = mismatch.filter(|_| self.holds_mismatches(hub)) else {
            return Ok(false);
        };
        let bytes_max = self.shared.waiting_limits().hold_bytes;
        // Reads the setting again under the lock, so that a change to `fail` cannot miss this item.
        let is_held = self.shared.with_dispatcher(|it| {
            self.holds_mismatches(hub) && HeldItems(it).hold(lease, mismatch, bytes_max)
        });
        is_held.ok_or_else(|| self.not_leading().into())
    }
}
