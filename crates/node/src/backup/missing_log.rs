//! Avoids a gap when a leader lacks entries that are not in the bucket, because it has got a snapshot while the bucket failed. The
//! other voters may still hold them, so each of them gets the leadership once.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_partition::Partition;
use longhaul_types::{NodeId, PartitionId};
use parking_lot::Mutex;

use super::Shared;

/// For each partition, the last uploaded index, and the voters that have got the leadership at that index.
#[derive(Default)]
pub(super) struct MissingLog(Mutex<BTreeMap<PartitionId, (u64, BTreeSet<NodeId>)>>);

impl MissingLog {
    /// Hands a partition over whose entries after `uploaded` this replica lacks, once the bucket works. Returns false if no other
    /// replica can have them.
    pub(super) async fn leave_to_another_voter(
        &self,
        shared: &Shared,
        partition: &Partition,
        uploaded: u64,
    ) -> bool {
        let group = partition.group();
        // They have exceeded `backup.log_max`, which is the same on all nodes.
        if group.kept_after() > uploaded {
            return false;
        }
        let (mut voters, behind) = (group.membership().voters, group.behind());
        voters.retain(|it| *it != group.node() && !behind.contains_key(it));
        if shared.metered.cannot_write() {
            return !voters.is_empty();
        }
        let Some(voter) = self.next_voter(partition.id(), uploaded, voters) else {
            return false;
        };
        tracing::info!(partition = %partition.id(), to = %voter, "this replica lacks entries that the backup needs; transferring the leadership");
        // After a failure, the next round tries another voter.
        drop(group.transfer_leader(voter).await);
        true
    }

    fn next_voter(
        &self,
        id: PartitionId,
        uploaded: u64,
        voters: BTreeSet<NodeId>,
    ) -> Option<NodeId> {
        let mut all = self.0.lock();
        let (index, tried) = all.entry(id).or_default();
        if std::mem::replace(index, uploaded) != uploaded {
            tried.clear();
        }
        voters.into_iter().find(|it| tried.insert(*it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_voter_is_tried_once_unless_the_upload_gets_on() {
        let missing = MissingLog::default();
        let tried = [10, 10, 10, 20].map(|uploaded| {
            missing.next_voter(PartitionId(0), uploaded, [1, 2].map(NodeId).into())
        });
        assert_eq!(
            tried,
            [Some(NodeId(1)), Some(NodeId(2)), None, Some(NodeId(1))]
        );
    }
}
