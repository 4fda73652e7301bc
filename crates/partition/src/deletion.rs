//! Deletes many instances in small batches, and reads their records without holding the partition's lock.
//!
//! The leader sizes each batch on a snapshot, which also warms its block cache. Every replica then prefetches the records before it
//! applies the command. Each search continues after the previous batch, so that it does not scan that batch's tombstones.

use std::sync::Arc;

use futures::FutureExt;
use longhaul_engine::command::PurgeTarget;
use longhaul_engine::{Command, InstanceKey, Reply};
use longhaul_replication::{ForcedCheckpoint, MachineFault};
use longhaul_types::HubId;

use crate::config::DELETION_BATCH_MAX;
use crate::core::Shared;
use crate::errors::ProposeError;
use crate::partition::Partition;

impl Partition {
    /// Proposes a command like [`Partition::propose`]. If it purges more than one command should, the first targets are purged in
    /// batches of their own. A repeated call counts only the instances of the last batch.
    ///
    /// # Errors
    /// [`ProposeError`]: some instances may have been deleted.
    pub async fn propose_in_batches(&self, mut command: Command) -> Result<Reply, ProposeError> {
        let (mut deleted, mut skipped) = (0, 0);
        while let Some(targets) = purge_targets(&mut command).filter(|it| it.len() > 1) {
            let keys = Vec::from_iter(targets.iter().map(|it| it.key.clone()));
            let reads_payloads = self.diagnostics().purge_reads_payloads(keys[0].hub);
            let len = self
                .diagnostics()
                .read_local_snapshot(move |it| it.deletion_batch_len(keys, reads_payloads));
            let len = len.await?;
            if len == targets.len() {
                break;
            }
            let targets = targets.drain(..len).collect();
            match self.propose(Command::Purge { targets }).await? {
                Reply::Purged { count, live } => {
                    (deleted, skipped) = (deleted + count, skipped + live)
                }
                other => return Ok(other),
            }
        }
        Ok(match self.propose(command).await? {
            Reply::Purged { count, live } => Reply::Purged {
                count: deleted + count,
                live: skipped + live,
            },
            other => other,
        })
    }

    /// Deletes all instances and entities of a task hub in this partition, a few at a time.
    ///
    /// # Errors
    /// [`ProposeError`]: some instances and entities may be left.
    pub async fn remove_hub(&self, hub: HubId) -> Result<(), ProposeError> {
        let mut cursor: Option<InstanceKey> = None;
        loop {
            let after = cursor.take();
            let batch = self.diagnostics().read_snapshot(move |snapshot| {
                let mut keys = snapshot.keys(hub, after.as_ref(), DELETION_BATCH_MAX)?;
                if keys.is_empty() && after.is_some() {
                    // Messages in transit may have created records behind the cursor.
                    keys = snapshot.keys(hub, None, DELETION_BATCH_MAX)?;
                }
                keys.truncate(snapshot.deletion_batch_len(keys.iter().cloned(), true)?);
                Ok(keys)
            });
            let keys = batch.await?;
            if keys.is_empty() {
                return self.forget_blobs(hub).await;
            }
            cursor = keys.last().cloned();
            self.propose(Command::Remove { keys }).await?;
        }
    }
}

/// Returns the targets of a command if it is a purge.
pub fn purge_targets(command: &mut Command) -> Option<&mut Vec<PurgeTarget>> {
    match command {
        Command::Purge { targets } => Some(targets),
        Command::Once { command, .. } => purge_targets(command),
        _ => None,
    }
}

/// Returns a future that loads the records that these commands delete, unless they are already in memory.
pub(crate) fn prefetch(shared: &Arc<Shared>, commands: &[Command]) -> Option<ForcedCheckpoint> {
    let (mut removed, mut purged) = (Vec::new(), Vec::new());
    for command in commands {
        add_deleted_keys(command, &mut removed, &mut purged);
    }
    if removed.is_empty() && purged.is_empty() {
        return None;
    }
    let prefetch = shared.tables().prefetch(removed, purged)?;
    let shared = shared.clone();
    let load = async move {
        let read = shared
            .node
            .config
            .checkpoint_thread
            .run(move || prefetch.read());
        let read = read.await.map_err(MachineFault::new)?;
        let prefetched = read.map_err(MachineFault::new)?;
        shared.tables().load(prefetched);
        Ok(())
    };
    Some(load.boxed())
}

fn add_deleted_keys<'a>(
    command: &'a Command,
    removed: &mut Vec<&'a InstanceKey>,
    purged: &mut Vec<&'a InstanceKey>,
) {
    match command {
        Command::Purge { targets } => purged.extend(targets.iter().map(|it| &it.key)),
        Command::Remove { keys } => removed.extend(keys),
        Command::Once { command, .. } => add_deleted_keys(command, removed, purged),
        _ => {}
    }
}
