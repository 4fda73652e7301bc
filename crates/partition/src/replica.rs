//! The interface of a partition for the management of replicas, and for the outboxes of other partitions.

use longhaul_engine::command::Batch;
use longhaul_engine::outbox::Delivery;
use longhaul_engine::{Command, Now};
use longhaul_replication::{Group, Leadership, Position, Stopped};
use longhaul_storage::records::encode_batch;
use longhaul_types::{HashRange, NodeId, PartitionMap, Timestamp};
use tokio::sync::watch;

use crate::errors::ProposeError;
use crate::outbox;
use crate::partition::Partition;

impl Partition {
    /// Returns the replica's Raft group. Checkpoints must be made with [`Partition::checkpoint`], not through the
    /// group.
    #[must_use]
    pub fn group(&self) -> &Group {
        &self.handles.group
    }

    /// Returns the current leader, and every change. It names this replica only after the leader's state was built. The
    /// channel closes when the replica has stopped.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.handles.leadership.clone()
    }

    /// Makes everything durable that was applied before the call, so that the log can be purged up to there. Returns
    /// the position of the durable state.
    ///
    /// # Errors
    /// The replica has stopped.
    pub async fn checkpoint(&self) -> Result<Option<Position>, Stopped> {
        self.handles.checkpoints.make_durable(self.group()).await
    }

    /// Returns about how many bytes this replica has removed from its rows since it has opened them.
    #[must_use]
    pub fn removed_bytes(&self) -> u64 {
        self.shared.tables().removed_bytes()
    }

    /// Returns the size of the replica's files in bytes.
    #[must_use]
    pub fn file_bytes(&self) -> u64 {
        self.handles
            .store
            .as_ref()
            .map_or(0, |store| store.file_bytes(self.id()))
    }

    /// Returns how many commands this replica has applied per second, in about the last half minute.
    #[must_use]
    pub fn commands_per_second(&self) -> u64 {
        self.shared.command_rate.per_second()
    }

    /// Receives messages from the outbox of another partition. Returns the number of the last
    /// message that this partition has.
    ///
    /// # Errors
    /// [`ProposeError`]: the same messages may be sent again.
    pub async fn deliver(&self, delivery: Delivery) -> Result<u64, ProposeError> {
        let reply = self.propose(delivery.into()).await?;
        Ok(outbox::received(&reply))
    }

    /// Returns the hashes that this replica owns, as of its last applied entry.
    #[must_use]
    pub fn range(&self) -> HashRange {
        *self.shared.range.read()
    }

    /// Returns [`PartitionMap::halvings`] of that range.
    #[must_use]
    pub fn halvings(&self) -> u8 {
        self.range().bits() - self.shared.node.map.0.borrow().first().get().ilog2() as u8
    }

    /// Begins to prepare the last split of `map` in the background, unless this replica has begun or applied it. Returns whether
    /// applying it takes only a moment.
    pub fn prepare_split(&self, map: &PartitionMap) -> bool {
        self.handles.splitter.prepare(map)
    }

    /// Returns whether this replica prepares a split.
    #[must_use]
    pub fn is_splitting(&self) -> bool {
        self.handles.splitter.is_preparing()
    }

    /// Makes the last split of `map`, unless it was made before. The child's group begins with these voters.
    ///
    /// # Errors
    /// [`ProposeError`]: it may be asked for again.
    pub async fn split(&self, map: PartitionMap, voters: Vec<NodeId>) -> Result<(), ProposeError> {
        if !self.shared.is_before(&map) {
            return Ok(());
        }
        self.submit(Command::Route(map.with_only(map.count() - 1)))
            .await?;
        let batch = Batch {
            now: Now::from(Timestamp::EPOCH),
            proposer: 0,
            number: 0,
            commands: vec![Command::Split {
                map: map.clone(),
                voters,
            }],
        };
        let term = self.leadership().borrow().term;
        let proposed = self.group().propose(term, encode_batch(&batch)).await;
        match self.shared.is_before(&map) {
            false => Ok(()),
            true if proposed.is_ok() => Err(ProposeError::NotApplied(
                "the split does not follow from the partition's state",
            )),
            true => Err(ProposeError::Unknown(
                "leadership was lost during the split",
            )),
        }
    }
}
