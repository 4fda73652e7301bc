//! Reads the tombstones of a task hub's blobs: see [`longhaul_engine::blobs`].

use std::collections::BTreeSet;
use std::sync::Arc;

use longhaul_engine::blobs::{self, BlobChange, Tombstone};
use longhaul_engine::{Command, InstanceKey};
use longhaul_types::{HubId, InstanceId};

use crate::errors::{ProposeError, ReadError};
use crate::partition::Partition;

/// The references among those asked for whose blobs must not be deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NeededBlobs {
    /// Those that are kept for good.
    pub kept: BTreeSet<Arc<str>>,
    /// Those that a record has at present.
    pub in_use: BTreeSet<Arc<str>>,
}

impl Partition {
    /// Returns up to `limit` tombstones that are due, with their numbers.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn tombstones(
        &self,
        hub: HubId,
        limit: usize,
    ) -> Result<Vec<(u64, Tombstone)>, ReadError> {
        self.barrier().await?;
        if self
            .shared
            .node
            .task_queues
            .of(hub)
            .pause_of_restore()
            .is_some()
        {
            return Ok(Vec::new());
        }
        let now = self.shared.now().real() - self.shared.node.config.tombstone_delay;
        Ok(blobs::due(&mut *self.shared.tables(), hub, now, limit)?)
    }

    /// Returns which of the references this partition keeps, and which one of the `sharers` has.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn needed_blobs(
        &self,
        hub: HubId,
        references: &BTreeSet<Arc<str>>,
        sharers: &[InstanceId],
    ) -> Result<NeededBlobs, ReadError> {
        self.barrier().await?;
        let mut needed = NeededBlobs::default();
        for reference in references {
            if blobs::is_kept(&mut *self.shared.tables(), hub, reference)? {
                needed.kept.insert(reference.clone());
            }
        }
        for sharer in sharers {
            let key = InstanceKey::new(hub, sharer.clone());
            let found = blobs::in_use(&mut *self.shared.tables(), &key)?;
            needed
                .in_use
                .extend(found.intersection(references).cloned());
            // A history may be long, and commands wait for the lock.
            tokio::task::yield_now().await;
        }
        Ok(needed)
    }

    /// Removes the tombstones and the setting of a task hub that was deleted.
    pub(crate) async fn forget_blobs(&self, hub: HubId) -> Result<(), ProposeError> {
        let has_ledger = self
            .shared
            .with_leader(|_, tables, _| blobs::has_ledger(tables, hub));
        if has_ledger.ok_or(ProposeError::NotLeader { leader: None })? {
            let change = BlobChange::Forget;
            self.propose(Command::Blobs { hub, change }).await?;
        }
        Ok(())
    }
}
