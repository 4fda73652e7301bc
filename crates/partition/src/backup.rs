//! Support for backups: a view of a partition's rows, a way to pause its outbox meanwhile, and the progress of its upload.

use std::sync::atomic::{AtomicUsize, Ordering};

use longhaul_engine::Tables;
use longhaul_engine::seal::Seal;
use longhaul_engine::upload::UploadMark;
use longhaul_storage::RowsView;
use longhaul_types::PartitionId;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::checkpoint;
use crate::errors::ReadError;
use crate::partition::Partition;

/// Pauses the outbox, and counts its deliveries in progress.
pub(crate) struct OutboxPause {
    held_until: watch::Sender<Option<Instant>>,
    /// Number of deliveries in progress. A delivery is counted before it reads `held_until`. So a backup that first
    /// sets `held_until` and then reads this number misses no delivery.
    under_way: AtomicUsize,
}

/// Counts a delivery as in progress until it is dropped: from before it is sent until its outcome is known.
pub(crate) struct UnderWay<'a>(&'a OutboxPause);

impl OutboxPause {
    pub(crate) fn new() -> Self {
        Self {
            held_until: watch::Sender::new(None),
            under_way: AtomicUsize::new(0),
        }
    }

    /// Takes over the pause of another outbox.
    pub(crate) fn hold_like(&self, other: &Self) {
        self.held_until.send_replace(*other.held_until.borrow());
    }

    /// Waits until the outbox is not paused, and begins a delivery.
    pub(crate) async fn begin(&self) -> UnderWay<'_> {
        loop {
            self.under_way.fetch_add(1, Ordering::SeqCst);
            let under_way = UnderWay(self);
            let held = *self.held_until.borrow();
            let Some(until) = held.filter(|until| *until > Instant::now()) else {
                return under_way;
            };
            drop(under_way);
            let mut hold = self.held_until.subscribe();
            if *hold.borrow_and_update() != held {
                continue;
            }
            tokio::select! {
                () = tokio::time::sleep_until(until) => {}
                _ = hold.changed() => {}
            }
        }
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.0.under_way.fetch_sub(1, Ordering::SeqCst);
    }
}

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
        self.shared.core.lock().tables.partition().seal
    }

    /// Returns the state as of the last applied entry.
    #[must_use]
    pub fn backup_state(&self) -> BackupState {
        let core = self.shared.core.lock();
        let state = core.tables.partition();
        BackupState {
            applied: core.tables.applied().map_or(0, |it| it.index),
            children: state.map.children(state.id).collect(),
            seal: state.seal,
            upload: state.upload.clone(),
        }
    }

    /// Pauses the outbox until this time, which replaces the time of an earlier call. A replica that does not lead
    /// remembers the pause, too, so that it outlasts a change of leaders.
    pub fn pause_outbox(&self, until: Instant) {
        self.shared
            .outbox_pause
            .held_until
            .send_replace(Some(until));
    }

    /// Returns the number of deliveries to other partitions that have begun and not ended.
    #[must_use]
    pub fn deliveries_in_progress(&self) -> usize {
        self.shared.outbox_pause.under_way.load(Ordering::SeqCst)
    }

    /// Returns a view of the partition's rows that includes everything acknowledged before the call. It may also
    /// include entries that are applied during the call, each of them completely.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn pin(&self) -> Result<Box<dyn RowsView>, ReadError> {
        self.barrier().await?;
        // In a task of its own: the caller may give up, but a checkpoint that has begun must be written.
        let pinned = tokio::spawn(self.clone().write_and_view()).await;
        pinned.unwrap_or(Err(ReadError::Unavailable("the node is stopping")))
    }

    async fn write_and_view(self) -> Result<Box<dyn RowsView>, ReadError> {
        let _guard = self.shared.checkpointing.lock().await;
        let written = checkpoint::write(&self.shared, &self.group).await;
        written.map_err(|_| ReadError::Unavailable("the partition has stopped"))??;
        let rows = self.shared.core.lock().tables.rows().clone();
        Ok(rows.view()?)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;

    use super::*;
    use crate::Config;
    use crate::testing::Node;

    fn hold(outbox_pause: &OutboxPause, time: Duration) {
        outbox_pause
            .held_until
            .send_replace(Some(Instant::now() + time));
    }

    fn under_way(outbox_pause: &OutboxPause) -> usize {
        outbox_pause.under_way.load(Ordering::SeqCst)
    }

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

    #[tokio::test(start_paused = true)]
    async fn nothing_begins_while_it_is_held() {
        let outbox_pause = OutboxPause::new();
        let first = outbox_pause
            .begin()
            .now_or_never()
            .expect("nothing holds it");
        assert_eq!(under_way(&outbox_pause), 1);
        hold(&outbox_pause, Duration::from_secs(5));
        drop(first);
        let began = Instant::now();
        let mut second = Box::pin(outbox_pause.begin());
        assert!(second.as_mut().now_or_never().is_none());
        assert_eq!(under_way(&outbox_pause), 0);
        let _second = second.await;
        assert!(began.elapsed() >= Duration::from_secs(5));
        assert_eq!(under_way(&outbox_pause), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_hold_is_prolonged_and_ended() {
        let outbox_pause = OutboxPause::new();
        hold(&outbox_pause, Duration::from_secs(1));
        let began = Instant::now();
        let mut held = Box::pin(outbox_pause.begin());
        assert!(held.as_mut().now_or_never().is_none());
        hold(&outbox_pause, Duration::from_secs(60));
        let soon = tokio::time::timeout(Duration::from_secs(2), held.as_mut()).await;
        assert!(soon.is_err());
        hold(&outbox_pause, Duration::ZERO);
        held.await;
        assert!(began.elapsed() < Duration::from_secs(3));
    }
}
