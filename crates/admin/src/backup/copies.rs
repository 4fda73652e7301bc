//! The views that this node has pinned for backups, and the hold of messages between partitions.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use longhaul_partition::{Partition, Partitions, ReadError};
use longhaul_proto::admin::v1 as wire;
use longhaul_types::PartitionId;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use wire::node_answer::Kind as NodeResponse;

use super::pinned::Pinned;

/// The views of a backup are released after this time without a request for it.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Maximum duration of a hold, because messages between partitions wait for its end.
const HOLD_MAX: Duration = Duration::from_secs(10);

/// How long a hold waits for messages that are being sent already.
const SETTLE_MAX: Duration = Duration::from_secs(1);
/// How often it checks whether they have arrived.
const SETTLE_POLL: Duration = Duration::from_millis(5);

/// The pinned views, by backup and partition.
pub(crate) struct Copies {
    partitions: Partitions,
    backups: Backups,
}

type Backups = Arc<Mutex<HashMap<u64, Backup>>>;

struct Backup {
    heard: Instant,
    views: HashMap<u32, Arc<Pinned>>,
}

impl Copies {
    pub(crate) fn new(partitions: Partitions) -> Self {
        Self {
            partitions,
            backups: Backups::default(),
        }
    }

    /// Stops the partitions on this node from sending messages to other partitions for `time`, and waits until messages
    /// that are being sent have arrived.
    pub(crate) async fn hold(&self, time: Duration) {
        let until = Instant::now() + time.min(HOLD_MAX);
        let runtime = self.partitions.all_hosted();
        for partition in &runtime {
            partition.pause_outbox(until);
        }
        let settled = async {
            while Instant::now() < until && runtime.iter().any(|it| it.deliveries_in_progress() > 0)
            {
                tokio::time::sleep(SETTLE_POLL).await;
            }
        };
        // If some have not arrived, the copies may be inconsistent, which the coordinator detects.
        let _ = tokio::time::timeout(SETTLE_MAX, settled).await;
    }

    /// Pins a view of the present state of a partition, if this node leads it.
    pub(crate) async fn pin(&self, backup: u64, partition: u32) -> NodeResponse {
        let runtime = u16::try_from(partition)
            .ok()
            .and_then(|id| self.partitions.hosted(PartitionId(id)));
        let Some(runtime) = runtime else {
            return NodeResponse::NotLeader(wire::NotLeader { leader: None });
        };
        match pin(&runtime).await {
            Ok(pinned) => {
                let copy = pinned.copy().clone();
                let mut backups = self.backups.lock();
                let kept = backups.entry(backup).or_insert_with(|| {
                    tokio::spawn(end_after_silence(Arc::downgrade(&self.backups), backup));
                    Backup::new()
                });
                kept.heard = Instant::now();
                kept.views.insert(partition, Arc::new(pinned));
                NodeResponse::Pinned(copy)
            }
            Err(response) => response,
        }
    }

    /// Returns the next rows of a pinned view.
    pub(crate) async fn read(&self, read: wire::ReadRequest) -> NodeResponse {
        let view = {
            let mut backups = self.backups.lock();
            backups.get_mut(&read.backup).and_then(|backup| {
                backup.heard = Instant::now();
                backup.views.get(&read.partition).cloned()
            })
        };
        let Some(view) = view else {
            return NodeResponse::Failed("the copy of this partition was released".to_owned());
        };
        let rows = spawn_blocking(move || view.read(&read.after)).await;
        match rows.expect("reading does not panic") {
            Ok(rows) => NodeResponse::Rows(rows),
            Err(failure) => NodeResponse::Failed(failure.to_string()),
        }
    }

    /// Records that a backup continues, so that its views are not released.
    pub(crate) fn keep(&self, backup: u64) -> NodeResponse {
        match self.backups.lock().get_mut(&backup) {
            Some(backup) => {
                backup.heard = Instant::now();
                NodeResponse::Done(wire::Done {})
            }
            None => NodeResponse::Failed("the copies of this backup were released".to_owned()),
        }
    }

    /// Releases the views of a backup.
    pub(crate) fn release(&self, backup: u64) {
        // Dropped outside of the lock, because freeing views takes a while.
        let ended = self.backups.lock().remove(&backup);
        drop(ended);
    }
}

/// Releases the views of a backup after [`SILENCE_MAX`] without a request, because the coordinator may have stopped
/// without releasing them.
async fn end_after_silence(backups: Weak<Mutex<HashMap<u64, Backup>>>, backup: u64) {
    let mut heard = Instant::now();
    loop {
        tokio::time::sleep_until(heard + SILENCE_MAX).await;
        let Some(backups) = backups.upgrade() else {
            return;
        };
        let mut backups = backups.lock();
        match backups.get(&backup) {
            Some(kept) if kept.heard > heard => heard = kept.heard,
            Some(_) => {
                backups.remove(&backup);
                return;
            }
            None => return,
        }
    }
}

impl Backup {
    fn new() -> Self {
        Self {
            heard: Instant::now(),
            views: HashMap::new(),
        }
    }
}

#[expect(clippy::result_large_err, reason = "the error is the response to send")]
async fn pin(partition: &Partition) -> Result<Pinned, NodeResponse> {
    let view = partition.pin().await.map_err(|error| match error {
        ReadError::NotLeader { leader } => NodeResponse::NotLeader(wire::NotLeader {
            leader: leader.map(|node| node.0),
        }),
        error => NodeResponse::Failed(error.to_string()),
    })?;
    let pinned = spawn_blocking(|| Pinned::new(view)).await;
    let pinned = pinned.expect("reading does not panic");
    pinned.map_err(|failure| NodeResponse::Failed(failure.to_string()))
}
