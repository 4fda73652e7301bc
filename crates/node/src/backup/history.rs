//! Notices that the bucket has entries that the cluster does not have, as after its disks were rolled back to a snapshot.
//!
//! A node reads where the logs in the bucket end before its first upload, and compares each with its own when it first leads that
//! partition. After a difference, nothing more is uploaded to this URL. So the bucket keeps the history that the cluster has lost.

use std::collections::BTreeMap;

use bytes::Bytes;
use longhaul_backup::in_bucket::{LogEnd, ReadError, Segment, Tail, TailLimits};
use longhaul_bucket::BucketError;
use longhaul_partition::BackupState;
use longhaul_recovery::Diverged;
use longhaul_replication::read_commands;
use longhaul_types::PartitionId;

use super::Shared;
use crate::files::Files;
use crate::replicas::group_of;

/// Number of the segments that are read, if the upload of some partition stands still.
const SEGMENTS_MAX: usize = 256;

/// Number of the last entries that are compared. Those of Raft itself are all alike.
const COMPARED: usize = 8;

const REJECTION: &str = "the bucket has another history of this cluster";

/// The comparisons of one process.
#[derive(Default)]
pub(super) struct History {
    /// The ends that have not been compared; `None` until they are read.
    ends: Option<BTreeMap<u32, LogEnd>>,
}

impl History {
    /// Reads the ends of the logs, once. Call it before the read barriers, so that a leader has applied all that it finds.
    pub(super) async fn read(&mut self, shared: &Shared) -> Result<(), ReadError> {
        if self.ends.is_none() {
            let limits = TailLimits {
                segments_max: Some(SEGMENTS_MAX),
                ..TailLimits::default()
            };
            // A key that may only write still makes a backup.
            let ends = Tail::read(&shared.source, limits)
                .await
                .map(|it| Some(it.ends));
            self.ends = ends.or_else(BucketError::unless_forbidden)?;
        }
        reject_if_diverged(shared)
    }

    /// Compares the logs of the partitions that this node leads for the first time.
    pub(super) async fn compare(
        &mut self,
        shared: &Shared,
        files: &Files,
        led: &[(PartitionId, BackupState)],
    ) -> Result<(), ReadError> {
        let Some(ends) = &mut self.ends else {
            return Ok(());
        };
        let mut last_read = (String::new(), Segment::default());
        for (id, state) in led {
            let partition = id.0.into();
            let Some(end) = ends.get(&partition) else {
                continue;
            };
            let noted = state
                .upload
                .as_ref()
                .filter(|it| it.destination == shared.destination);
            let mut differing = (end.next > state.applied + 1).then_some(state.applied + 1);
            // The log has the noted entries, and at least the note after them.
            if differing.is_none()
                && !end.object.is_empty()
                && noted.is_none_or(|it| end.next > it.index + 2)
            {
                if last_read.0 != end.object {
                    let segment = shared.source.try_message(&end.object).await?;
                    last_read = (end.object.clone(), segment.unwrap_or_default());
                }
                differing = first_difference(files, *id, &last_read.1).await;
            }
            if let Some(index) = differing {
                stop_uploads(shared, Diverged { partition, index });
            }
            ends.remove(&partition);
        }
        reject_if_diverged(shared)
    }
}

/// Returns the index of one of the last entries in `segment` that is another one in the partition's log, as far as that has them.
async fn first_difference(files: &Files, id: PartitionId, segment: &Segment) -> Option<u64> {
    let slice = segment
        .slices
        .iter()
        .find(|it| it.partition == u32::from(id.0))?;
    let skipped = slice.entries.len().saturating_sub(COMPARED);
    let indexes =
        slice.first + skipped as u64..=slice.first + slice.entries.len().checked_sub(1)? as u64;
    let (log, range) = (files.wal.group(group_of(id)), indexes.clone());
    let own: Vec<Bytes> = files
        .blocking
        .run(move || read_commands(&log, range, u64::MAX))
        .await
        .ok()?
        .ok()?;
    let mut pairs = indexes.zip(own.iter().zip(&slice.entries[skipped..]));
    pairs
        .find(|(_, (own, uploaded))| own != uploaded)
        .map(|it| it.0)
}

pub(super) fn reject_if_diverged(shared: &Shared) -> Result<(), ReadError> {
    shared
        .diverged
        .get()
        .map_or(Ok(()), |_| Err(ReadError::Unusable(REJECTION.to_owned())))
}

/// Ends the uploads of this node.
pub(super) fn stop_uploads(shared: &Shared, diverged: Diverged) {
    if shared.diverged.set(diverged).is_ok() {
        let Diverged { partition, index } = diverged;
        tracing::error!(
            partition,
            index,
            "{REJECTION}; nothing is uploaded until backup.url names another place"
        );
    }
}
