//! Checkpoints: writes changed records to storage in the background.
//!
//! ```text
//!   every interval                freeze (locked, short) ─► wait for the log ─► write one batch ─► mark clean, evict
//!   sooner, while the index of waiting work needs upkeep
//!   after much log, and at stop   … then flush storage, and let the log be purged
//! ```
//!
//! Rows must never be ahead of the log of this node. An entry that a majority of other nodes has stored is applied here
//! before it is durable here. So frozen changes are written only when this node's log has stored their entries.
//!
//! The tables may be replaced by those of another replica while a checkpoint of the old ones is written. The result of
//! that checkpoint is ignored.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use longhaul_engine::TableFault;
use longhaul_replication::{Group, Stopped};
use longhaul_storage::tables::{Checkpoint, Durability};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::core::{Core, Shared};
use crate::leader::Notifications;
use crate::relief;

/// How often a partition whose checkpoint interval is zero checks whether its log can be purged.
const WRITE_THROUGH_LOOK: Duration = Duration::from_secs(1);

/// Least pause between two checkpoints for the upkeep of the index. Otherwise it is as long as the last one has taken.
const UPKEEP_PAUSE_MIN: Duration = Duration::from_millis(10);

/// Changes up to one log entry that are to be written to storage.
pub(crate) struct Frozen {
    checkpoint: Option<Checkpoint>,
    durability: Durability,
    /// The [`Core::generation`] of the tables.
    generation: u64,
    /// Index of the entry.
    pub(crate) index: Option<u64>,
    /// Bytes of log whose changes are durable in storage once these are.
    covered: u64,
}

impl Frozen {
    /// Freezes the changes so far. Must be called between two entries, while no other checkpoint is being written.
    pub(crate) fn of(shared: &Shared, core: &mut Core) -> Self {
        prepare_index(shared, core);
        if !core.tables.is_checkpointing() {
            core.bytes_since_written = 0;
        }
        Self {
            checkpoint: core.tables.freeze(),
            durability: core.tables.durability(),
            generation: core.generation,
            index: core.tables.applied().map(|it| it.index),
            covered: core.bytes_since_durable,
        }
    }

    /// Writes the changes in one atomic batch. The log must have stored the entry durably. Blocks.
    pub(crate) fn write(mut self, shared: &Shared) -> Result<(), TableFault> {
        let written = self.write_rows(shared);
        self.unless_replaced(shared, written)
    }

    /// Writes the changes, and flushes them so that they survive a crash. Blocks.
    pub(crate) fn write_durably(mut self, shared: &Shared) -> Result<(), TableFault> {
        let written = self
            .write_rows(shared)
            .and_then(|()| self.durability.flush().map(|_| ()));
        self.unless_replaced(shared, written)?;
        let mut core = shared.core.lock();
        if core.generation == self.generation {
            core.bytes_since_durable -= self.covered;
        }
        Ok(())
    }

    fn write_rows(&mut self, shared: &Shared) -> Result<(), TableFault> {
        let Some(checkpoint) = self.checkpoint.take() else {
            return Ok(());
        };
        let mut written = checkpoint.write()?;
        let (report, mut notifications) = (written.take_report(), Notifications::default());
        let (replaced, followed) = {
            let mut core = shared.core.lock();
            let before = core.tables.index().map(|(_, state)| state.is_complete);
            log_build(
                shared,
                before,
                report.as_ref().map(|it| it.state.is_complete),
            );
            let was_building = core.tables.is_building_search_index();
            let replaced =
                (core.generation == self.generation).then(|| core.tables.complete(written));
            match (was_building, core.tables.is_building_search_index()) {
                (false, true) => {
                    tracing::info!(partition = %shared.id, "building the search index")
                }
                (true, false) => tracing::info!(partition = %shared.id, "built the search index"),
                _ => {}
            }
            let Core { tables, leader, .. } = &mut *core;
            let followed = match (leader, &report, &replaced) {
                (Some(leader), Some(report), Some(_)) => {
                    let report = (report, shared.waiting_limits());
                    leader.follow_checkpoint(tables, report, shared.now(), &mut notifications)
                }
                _ => Ok(()),
            };
            (replaced, followed)
        };
        shared.wake(notifications);
        shared.written.notify_waiters();
        // Dropped without the lock, because there is much memory to free.
        drop(replaced);
        followed
    }

    /// Ignores an error if the tables have been replaced meanwhile, because writing to replaced rows can fail in any
    /// way.
    fn unless_replaced(
        &self,
        shared: &Shared,
        outcome: Result<(), TableFault>,
    ) -> Result<(), TableFault> {
        match outcome {
            Err(_) if shared.core.lock().generation != self.generation => Ok(()),
            outcome => outcome,
        }
    }
}

/// Logs a build of the index of waiting work that takes several checkpoints. The arguments say whether the index, if any, is complete.
fn log_build(shared: &Shared, before: Option<bool>, after: Option<bool>) {
    let partition = shared.id;
    match (before, after) {
        (None, Some(false)) => tracing::info!(%partition, "building the index of waiting work"),
        (Some(false), Some(true)) => tracing::info!(%partition, "built the index of waiting work"),
        _ => {}
    }
}

/// Sets the inputs of the index of waiting work. Returns whether it needs a checkpoint for its upkeep.
fn prepare_index(shared: &Shared, core: &mut Core) -> bool {
    let now = shared.clock.now();
    core.tables.prepare_index(now, shared.task_queues.known())
}

/// Writes checkpoints until `end` is true.
pub(crate) async fn run(shared: Arc<Shared>, group: Group, mut end: watch::Receiver<bool>) {
    let interval = match shared.config.checkpoint_interval {
        Duration::ZERO => WRITE_THROUGH_LOOK,
        interval => interval,
    };
    let mut pause = interval;
    loop {
        tokio::select! {
            biased;
            _ = end.wait_for(|end| *end) => return,
            () = shared.checkpoint_wanted.notified() => {}
            () = tokio::time::sleep(pause) => {}
        }
        let guard = shared.checkpointing.lock().await;
        let began = Instant::now();
        let (is_needed, not_durable) = {
            let mut core = shared.core.lock();
            (
                prepare_index(&shared, &mut core) || core.bytes_since_written > 0,
                core.bytes_since_durable,
            )
        };
        if not_durable >= shared.durable_checkpoint_bytes.load(Ordering::Relaxed) {
            if group.checkpoint().await.is_err() {
                return;
            }
        } else if is_needed {
            match write(&shared, &group).await {
                Ok(Ok(())) => {}
                Ok(Err(fault)) => {
                    (shared.on_fault)(shared.id, fault);
                    return;
                }
                Err(Stopped) => return,
            }
        }
        drop(guard);
        pause = if is_needed && prepare_index(&shared, &mut shared.core.lock()) {
            began.elapsed().max(UPKEEP_PAUSE_MIN).min(interval)
        } else {
            interval
        };
    }
}

/// Writes the changes so far. The caller must hold [`Shared::checkpointing`].
pub(crate) async fn write(
    shared: &Arc<Shared>,
    group: &Group,
) -> Result<Result<(), TableFault>, Stopped> {
    let frozen = relief::freeze(shared).await;
    if let Some(index) = frozen.index {
        group.flush_log(index).await?;
    }
    let job = shared.clone();
    let written = shared
        .config
        .checkpoint_thread
        .run(move || frozen.write(&job));
    // The join fails only when the runtime shuts down.
    Ok(written.await.unwrap_or(Ok(())))
}
