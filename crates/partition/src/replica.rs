//! The interface of a partition for the management of replicas, and for the outboxes of other partitions.

use longhaul_engine::outbox::Delivery;
use longhaul_replication::{Group, Leadership, Position, Stopped};
use tokio::sync::watch;

use crate::errors::ProposeError;
use crate::outbox;
use crate::partition::Partition;

impl Partition {
    /// Returns the replica's Raft group. Checkpoints must be made with [`Partition::checkpoint`], not through the
    /// group.
    #[must_use]
    pub fn group(&self) -> &Group {
        &self.group
    }

    /// Returns the current leader, and every change. It names this replica only after the leader's state was built. The
    /// channel closes when the replica has stopped.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.shared.leadership.clone()
    }

    /// Makes everything durable that was applied before the call, so that the log can be purged up to there. Returns
    /// the position of the durable state.
    ///
    /// # Errors
    /// The replica has stopped.
    pub async fn checkpoint(&self) -> Result<Option<Position>, Stopped> {
        let _guard = self.shared.checkpointing.lock().await;
        self.group.checkpoint().await
    }

    /// Returns about how many bytes this replica has removed from its rows since it has opened them.
    #[must_use]
    pub fn removed_bytes(&self) -> u64 {
        self.shared.core.lock().tables.removed_bytes()
    }

    /// Returns the size of the replica's files in bytes.
    #[must_use]
    pub fn file_bytes(&self) -> u64 {
        self.shared
            .store
            .as_ref()
            .map_or(0, |store| store.file_bytes(self.id()))
    }

    /// Returns how many commands this replica has applied per second, in about the last half minute.
    #[must_use]
    pub fn commands_per_second(&self) -> u64 {
        self.shared.commands.per_second()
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
}
