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

pub(crate) mod forced;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use longhaul_engine::TableFault;
use longhaul_replication::{Group, Position, Stopped};
use longhaul_storage::tables::{Checkpoint, Durability};
use longhaul_storage::{PartitionTables, RowsView};
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::Instant;

use crate::core::{Core, Shared, SharedMut};
use crate::errors::ReadError;
use crate::leader::Notifications;

/// How often a partition whose checkpoint interval is zero checks whether its log can be purged.
const WRITE_THROUGH_LOOK: Duration = Duration::from_secs(1);

/// Least pause between two checkpoints for the upkeep of the index. Otherwise it is as long as the last one has taken.
const UPKEEP_PAUSE_MIN: Duration = Duration::from_millis(10);

/// The limits and the progress of a replica's checkpoints.
pub(crate) struct Checkpoints {
    shared: SharedMut,
    /// See [`crate::Config::unwritten_bytes_max`].
    unwritten_bytes_max: AtomicU64,
    /// At least [`crate::Config::durable_checkpoint_bytes`].
    durable_bytes: AtomicU64,
    /// Held while a checkpoint is made.
    one_at_a_time: Mutex<()>,
    /// Makes the next checkpoint begin at once.
    wanted: Notify,
    /// Notified when changed records have been written to storage.
    written: Notify,
}

impl Checkpoints {
    pub(crate) fn new(shared: SharedMut) -> Self {
        let config = &shared.node.config;
        Self {
            unwritten_bytes_max: config.unwritten_bytes_max.into(),
            durable_bytes: config.durable_checkpoint_bytes.into(),
            one_at_a_time: Mutex::default(),
            wanted: Notify::new(),
            written: Notify::new(),
            shared,
        }
    }

    /// Returns how many bytes of changes may be unwritten.
    pub(crate) fn unwritten_bytes_max(&self) -> u64 {
        self.unwritten_bytes_max.load(Ordering::Relaxed)
    }

    pub(crate) fn limit_unwritten(&self, bytes_max: u64) {
        self.unwritten_bytes_max.store(bytes_max, Ordering::Relaxed);
    }

    /// Sets the bytes of log after which the rows are flushed.
    pub(crate) fn allow_unflushed_log(&self, bytes: u64) {
        let bytes = bytes.max(self.shared.node.config.durable_checkpoint_bytes);
        self.durable_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Makes everything durable that was applied before the call, and returns its position.
    pub(crate) async fn make_durable(&self, group: &Group) -> Result<Option<Position>, Stopped> {
        let _guard = self.one_at_a_time.lock().await;
        group.checkpoint().await
    }

    /// Writes the changes so far, and returns a view of the rows. Must not be cancelled.
    pub(crate) async fn write_and_view(
        self: &Arc<Self>,
        group: &Group,
    ) -> Result<Box<dyn RowsView>, ReadError> {
        let _guard = self.one_at_a_time.lock().await;
        let written = write(self, group).await;
        written.map_err(|_| ReadError::Unavailable("the partition has stopped"))??;
        let rows = self.shared.tables().rows().clone();
        Ok(rows.view()?)
    }

    /// Asks for one checkpoint after the other until `is_done` accepts the tables.
    pub(crate) async fn write_until(&self, is_done: impl Fn(&PartitionTables) -> bool) {
        loop {
            // Created before the check, so that the end of a checkpoint is not missed.
            let written = self.written.notified();
            if is_done(&self.shared.tables()) {
                return;
            }
            self.wanted.notify_one();
            written.await;
        }
    }
}

/// Changes up to one log entry that are to be written to storage.
pub(crate) struct Frozen {
    checkpoint: Option<Checkpoint>,
    durability: Durability,
    /// The [`Core::generation`] of the tables.
    generation: u64,
    /// Index of the entry.
    index: Option<u64>,
    /// Bytes of log whose changes are durable in storage once these are.
    covered: u64,
    /// Set if nothing was frozen, because the tables must not be written any more.
    refusal: Option<Refusal>,
}

enum Refusal {
    /// See [`Core::is_torn`]. The state machine reports the fault.
    Torn,
    /// See [`Core::failed_write`].
    Failed(TableFault),
}

impl Frozen {
    /// Freezes the changes so far. Must be called between two entries, while no other checkpoint is being written.
    pub(crate) fn of(shared: &Shared, core: &mut Core) -> Self {
        let refusal = match &core.failed_write {
            Some(fault) => Some(Refusal::Failed(fault.clone())),
            None => core.is_torn.then_some(Refusal::Torn),
        };
        prepare_index(shared, core);
        if !core.tables.is_checkpointing() {
            core.bytes_since_written = 0;
        }
        Self {
            checkpoint: refusal.is_none().then(|| core.tables.freeze()).flatten(),
            refusal,
            durability: core.tables.durability(),
            generation: core.generation,
            index: core.tables.applied().map(|it| it.index),
            covered: core.bytes_since_durable,
        }
    }

    /// Writes the changes in one atomic batch. The log must have stored the entry durably. Blocks.
    pub(crate) fn write(mut self, checkpoints: &Checkpoints) -> Result<(), TableFault> {
        let shared = &checkpoints.shared;
        let written = self.write_rows(checkpoints);
        self.unless_replaced(shared, written)
    }

    /// Writes the changes, and flushes them so that they survive a crash. Blocks.
    pub(crate) fn write_durably(mut self, checkpoints: &Checkpoints) -> Result<(), TableFault> {
        let shared = &checkpoints.shared;
        let written = self
            .write_rows(checkpoints)
            .and_then(|()| self.durability.flush().map(|_| ()));
        self.unless_replaced(shared, written)?;
        let mut core = shared.lock();
        if core.generation == self.generation {
            core.bytes_since_durable -= self.covered;
        }
        Ok(())
    }

    fn write_rows(&mut self, checkpoints: &Checkpoints) -> Result<(), TableFault> {
        let shared = &checkpoints.shared;
        if let Some(Refusal::Failed(fault)) = self.refusal.take() {
            return Err(fault);
        }
        let Some(checkpoint) = self.checkpoint.take() else {
            return Ok(());
        };
        let mut written = checkpoint.write().inspect_err(|fault| {
            let mut core = shared.lock();
            if core.generation == self.generation {
                core.failed_write = Some(fault.clone());
                checkpoints.written.notify_waiters();
            }
        })?;
        let (report, mut notifications) = (written.take_report(), Notifications::default());
        let (replaced, followed) = {
            let mut core = shared.lock();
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
                    tables.skipping_damage(|tables| {
                        leader.follow_checkpoint(tables, report, shared.now(), &mut notifications)
                    })
                }
                _ => Ok(()),
            };
            (replaced, followed)
        };
        shared.wake(notifications);
        checkpoints.written.notify_waiters();
        // Dropped without the lock, because there is much memory to free.
        drop(replaced);
        followed
    }

    /// Ignores an error if the tables have been replaced meanwhile, because writing to replaced rows can fail in any
    /// way.
    fn unless_replaced(
        &self,
        shared: &SharedMut,
        outcome: Result<(), TableFault>,
    ) -> Result<(), TableFault> {
        match outcome {
            Err(_) if shared.lock().generation != self.generation => Ok(()),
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
    let now = shared.node.clock.now();
    core.tables
        .prepare_index(now, shared.node.task_queues.known())
}

/// Writes checkpoints until `end` is true.
pub(crate) async fn run(
    checkpoints: Arc<Checkpoints>,
    group: Group,
    mut end: watch::Receiver<bool>,
) {
    let shared = &checkpoints.shared;
    let interval = match shared.node.config.checkpoint_interval {
        Duration::ZERO => WRITE_THROUGH_LOOK,
        interval => interval,
    };
    let mut pause = interval;
    loop {
        tokio::select! {
            biased;
            _ = end.wait_for(|end| *end) => return,
            () = checkpoints.wanted.notified() => {}
            () = tokio::time::sleep(pause) => {}
        }
        let guard = checkpoints.one_at_a_time.lock().await;
        let began = Instant::now();
        let (is_needed, not_durable) = {
            let mut core = shared.lock();
            (
                prepare_index(shared, &mut core) || core.bytes_since_written > 0,
                core.bytes_since_durable,
            )
        };
        if not_durable >= checkpoints.durable_bytes.load(Ordering::Relaxed) {
            if group.checkpoint().await.is_err() {
                return;
            }
        } else if is_needed {
            match write(&checkpoints, &group).await {
                Ok(Ok(())) => {}
                Ok(Err(fault)) => {
                    shared.report(fault);
                    return;
                }
                Err(Stopped) => return,
            }
        }
        drop(guard);
        pause = if is_needed && prepare_index(shared, &mut shared.lock()) {
            began.elapsed().max(UPKEEP_PAUSE_MIN).min(interval)
        } else {
            interval
        };
    }
}

/// Waits until no other checkpoint is being written, and freezes the changes so far.
async fn freeze(checkpoints: &Checkpoints) -> Frozen {
    let shared = &checkpoints.shared;
    loop {
        // Created before the check, so that the end of a checkpoint is not missed.
        let written = checkpoints.written.notified();
        {
            let mut core = shared.lock();
            if !core.tables.is_checkpointing() || core.failed_write.is_some() {
                return Frozen::of(shared, &mut core);
            }
        }
        written.await;
    }
}

/// Writes the changes so far. The caller must hold [`Checkpoints::one_at_a_time`].
async fn write(
    checkpoints: &Arc<Checkpoints>,
    group: &Group,
) -> Result<Result<(), TableFault>, Stopped> {
    let frozen = freeze(checkpoints).await;
    if matches!(frozen.refusal, Some(Refusal::Torn)) {
        return Err(Stopped);
    }
    if let Some(index) = frozen.index {
        group.flush_log(index).await?;
    }
    let job = checkpoints.clone();
    let written = checkpoints
        .shared
        .node
        .config
        .checkpoint_thread
        .run(move || frozen.write(&job));
    // The join fails only when the runtime shuts down.
    Ok(written.await.unwrap_or(Ok(())))
}
