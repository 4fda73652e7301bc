//! Collects the tombstones of a task hub's blobs from all partitions: see [`longhaul_engine::blobs`].

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::try_join_all;
use longhaul_engine::blobs::{self, BlobChange, Disposition, Tombstone};
use longhaul_engine::{Command, InstanceKey};
use longhaul_partition::NeededBlobs;
use longhaul_types::{HashRange, HubId, PartitionId};

use crate::calls::blobs::{FindNeededBlobs, Tombstones};
use crate::errors::{ProposeError, ReadError};
use crate::partition_client::PartitionClient;
use crate::router::Router;

/// Identifies a tombstone within its task hub.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TombstoneId {
    /// Its number in its partition. Numbers begin with the time at which it is due.
    pub number: u64,
    /// The partition.
    pub partition: PartitionId,
}

/// Tombstones that are due, sorted by whether their blobs are still needed.
#[derive(Debug, Default)]
pub struct DueTombstones {
    /// Those whose blobs may be deleted, with their references.
    pub deletable: Vec<(TombstoneId, Arc<str>)>,
    /// The others, with the outcome that is to be recorded for each.
    pub needed: Vec<(TombstoneId, Disposition)>,
}

impl Router {
    /// Sets in all partitions whether deletions leave tombstones.
    ///
    /// # Errors
    /// [`ProposeError`]: some partitions may have the new setting.
    pub async fn purge_blobs(&self, hub: HubId, enabled: bool) -> Result<(), ProposeError> {
        let change = BlobChange::Enable(enabled);
        let (partitions, command) = (self.all(), Command::Blobs { hub, change });
        let proposed = partitions.iter().map(|it| it.propose(command.clone()));
        try_join_all(proposed).await.map(drop)
    }

    /// Keeps the blob of an instance's payload for good, if it is in one, because a copy of the instance is about to use it.
    ///
    /// # Errors
    /// [`ProposeError`]: the copy must not be started.
    pub async fn keep_blob(
        &self,
        key: &InstanceKey,
        payload: Option<&[u8]>,
    ) -> Result<(), ProposeError> {
        let Some(reference) = payload.and_then(blobs::reference) else {
            return Ok(());
        };
        let change = BlobChange::Keep(reference.into());
        self.client(key)
            .propose(Command::Blobs {
                hub: key.hub,
                change,
            })
            .await
            .map(drop)
    }

    /// Returns the oldest tombstones that are due, at most `limit`.
    ///
    /// # Errors
    /// [`ReadError`]: also if one partition cannot say which blobs it needs.
    pub async fn due_tombstones(
        &self,
        hub: HubId,
        limit: usize,
    ) -> Result<DueTombstones, ReadError> {
        let is_delayed = self.partitions().delays_tombstones();
        let partitions = self.with_tombstones();
        let asked = partitions
            .iter()
            .map(|it| it.call(Tombstones { hub, limit }));
        let mut due = Vec::new();
        for (client, found) in partitions.iter().zip(try_join_all(asked).await?) {
            let partition = client.id();
            due.extend(
                found
                    .into_iter()
                    .map(|(number, it)| (TombstoneId { number, partition }, it)),
            );
        }
        due.sort_unstable_by_key(|(id, _)| *id);
        due.truncate(limit);
        let mut sorted = DueTombstones::default();
        if due.is_empty() {
            return Ok(sorted);
        }
        let needed = self.needed_blobs(hub, &due).await?;
        for (id, tombstone) in due {
            match outcome_if_needed(&tombstone, &needed, is_delayed) {
                Some(outcome) => sorted.needed.push((id, outcome)),
                None => sorted.deletable.push((id, tombstone.reference)),
            }
        }
        Ok(sorted)
    }

    /// Returns clients that do not follow splits, because a parent keeps its tombstones.
    fn with_tombstones(&self) -> Vec<PartitionClient> {
        self.partitions()
            .map()
            .all()
            .map(|id| self.partition(id))
            .collect()
    }

    async fn needed_blobs(
        &self,
        hub: HubId,
        due: &[(TombstoneId, Tombstone)],
    ) -> Result<NeededBlobs, ReadError> {
        let references: BTreeSet<_> = due.iter().map(|(_, it)| it.reference.clone()).collect();
        let sharers: BTreeSet<_> = due
            .iter()
            .flat_map(|(_, it)| &it.sharers)
            .map(|it| &it.id)
            .collect();
        let partitions = self.all();
        let asked = partitions.iter().map(|client| {
            let there = sharers
                .iter()
                .filter(|id| client.reaches(HashRange::of(hub, id)));
            client.call(FindNeededBlobs {
                hub,
                references: references.clone(),
                sharers: there.copied().cloned().collect(),
            })
        });
        let mut all = NeededBlobs::default();
        for needed in try_join_all(asked).await? {
            all.kept.extend(needed.kept);
            all.in_use.extend(needed.in_use);
        }
        Ok(all)
    }

    /// Records the outcomes of tombstones. Unknown ones are ignored.
    ///
    /// # Errors
    /// [`ProposeError`]: the same outcomes may be reported again.
    pub async fn resolve_tombstones(
        &self,
        hub: HubId,
        outcomes: &[(TombstoneId, Disposition)],
    ) -> Result<(), ProposeError> {
        let partitions = self.with_tombstones();
        let proposed = partitions.iter().filter_map(|client| {
            let there = outcomes
                .iter()
                .filter(|(id, _)| id.partition == client.id());
            let there: Vec<_> = there
                .map(|(id, disposition)| (id.number, *disposition))
                .collect();
            let change = (!there.is_empty()).then_some(BlobChange::Resolve(there))?;
            Some(client.propose(Command::Blobs { hub, change }))
        });
        try_join_all(proposed).await.map(drop)
    }
}

/// Returns the outcome of a due tombstone, unless its blob may be deleted.
///
/// A sharer may have dropped the reference a moment ago, so a backup still restores times that need the blob. Therefore, a tombstone
/// that `is_delayed` for a backup waits once more after its sharers were found without the reference.
fn outcome_if_needed(
    tombstone: &Tombstone,
    needed: &NeededBlobs,
    is_delayed: bool,
) -> Option<Disposition> {
    if needed.kept.contains(&tombstone.reference) {
        Some(Disposition::Done)
    } else if needed.in_use.contains(&tombstone.reference) {
        Some(Disposition::Retry)
    } else if is_delayed && !tombstone.sharers.is_empty() {
        Some(Disposition::Unshared)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::blobs::Sharer;
    use longhaul_types::InstanceId;

    use super::*;

    #[test]
    fn with_a_backup_a_blob_is_deleted_only_after_its_sharers_were_found_without_it() {
        let needed = NeededBlobs {
            kept: ["kept".into()].into(),
            in_use: ["used".into()].into(),
        };
        let sharer = Sharer {
            id: InstanceId::trusted("child"),
            sent: 0,
        };
        for (reference, sharers, is_delayed, expected) in [
            ("dropped", 1, false, None),
            ("dropped", 1, true, Some(Disposition::Unshared)),
            ("dropped", 0, true, None),
            ("used", 1, true, Some(Disposition::Retry)),
            ("kept", 1, true, Some(Disposition::Done)),
            ("kept", 0, true, Some(Disposition::Done)),
        ] {
            let tombstone = Tombstone {
                reference: reference.into(),
                sharers: vec![sharer.clone(); sharers],
                attempts: 0,
            };
            assert_eq!(
                outcome_if_needed(&tombstone, &needed, is_delayed),
                expected,
                "{tombstone:?}, {is_delayed}"
            );
        }
    }
}
