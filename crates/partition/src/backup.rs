//! Support for backups: a view of a partition's rows, a way to pause its outbox meanwhile, and the progress of its upload.

use longhaul_engine::Tables;
use longhaul_engine::seal::Seal;
use longhaul_engine::upload::UploadMark;
use longhaul_storage::RowsView;
use longhaul_types::PartitionId;
use tokio::time::Instant;

use crate::errors::ReadError;
use crate::partition::Partition;

/// The state of a replica that the continuous backup needs, as of one entry.
#[derive(Clone, Debug)]
pub struct BackupState {
    /// Index of that entry.
    pub applied: u64,
    /// The partitions that were split off this one.
    pub children: Vec<PartitionId>,
    /// Whether it accepts changes.
    pub seal: Seal,
    /// The progress of the upload that was last noted.
    pub upload: Option<UploadMark>,
}

impl Partition {
    /// Returns whether this replica accepts changes, as of its last applied entry.
    #[must_use]
    pub fn seal(&self) -> Seal {
        self.shared.tables().partition().seal
    }

    /// Returns the state as of the last applied entry.
    #[must_use]
    pub fn backup_state(&self) -> BackupState {
        let tables = self.shared.tables();
        let state = tables.partition();
        BackupState {
            applied: tables.applied().map_or(0, |it| it.index),
            children: state.map.children(state.id).collect(),
            seal: state.seal,
            upload: state.upload.clone(),
        }
    }

    /// Pauses the outbox until this time, which replaces the time of an earlier call. A replica that does not lead
    /// remembers the pause, too, so that it outlasts a change of leaders.
    pub fn pause_outbox(&self, until: Instant) {
        self.handles.outbox_pause.hold_until(until);
    }

    /// Returns the number of deliveries to other partitions that have begun and not ended.
    #[must_use]
    pub fn deliveries_in_progress(&self) -> usize {
        self.handles.outbox_pause.under_way()
    }

    /// Returns a view of the partition's rows that includes everything acknowledged before the call. It may also
    /// include entries that are applied during the call, each of them completely.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn pin(&self) -> Result<Box<dyn RowsView>, ReadError> {
        self.barrier().await?;
        // In a task of its own: the caller may give up, but a checkpoint that has begun must be written.
        let (checkpoints, group) = (self.handles.checkpoints.clone(), self.group().clone());
        let pinned = tokio::spawn(async move { checkpoints.write_and_view(&group).await }).await;
        pinned.unwrap_or(Err(ReadError::Unavailable("the node is stopping")))
    }
}

#[cfg(test)]
mod tests {

    use futures::FutureExt;

    use crate::Config;
    use crate::testing::Node;

    #[tokio::test(start_paused = true)]
    async fn a_view_whose_caller_gives_up_does_not_block_checkpoints() {
        let node = Node::start(Config::default()).await;
        node.create("a").await;
        let partition = node.partition();
        let pinned = Box::pin(partition.pin()).now_or_never();
        assert!(pinned.is_none(), "it is made by a job of its own");
        partition.checkpoint().await.expect("it still runs");
        drop(partition.pin().await.expect("it leads"));
    }
}
