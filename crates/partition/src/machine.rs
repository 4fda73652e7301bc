//! Applies the replicated log to the partition's state.

mod apply_digest;

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use longhaul_dispatch::CommandTarget;
use longhaul_engine::command::Batch;
use longhaul_engine::seal::Seal;
use longhaul_engine::{Command, Reply, Tables, apply};
use longhaul_replication::{
    Applied, Checkpoint, ForcedCheckpoint, GroupLog, Machine, MachineFault, Position, Snapshot,
    StagedState, Staging,
};
use longhaul_storage::records::decode_batch;
use longhaul_types::PartitionId;

use crate::checkpoint::{Checkpoints, Frozen, forced};
use crate::core::{Core, SharedMut};
use crate::errors::ProposeError;
use crate::leader::Notifications;
use crate::split::{self, Splitter};
use crate::transfer::storage_position;
use crate::{deletion, transfer};

pub(crate) struct PartitionMachine {
    shared: SharedMut,
    log: GroupLog,
    /// Identifies the batches that this process has proposed.
    proposer: u64,
    checkpoints: Arc<Checkpoints>,
    splitter: Arc<Splitter>,
    staging: Arc<dyn Staging>,
    /// The next entry, if [`Machine::prefetch`] has decoded it.
    decoded: Option<Batch>,
    /// The part of the last entry that is still to be applied.
    rest: Option<ForcedCheckpoint>,
    metrics: ApplyMetrics,
    /// The value of [`Core::unwritten_bytes`] after the last entry.
    unwritten: u64,
    /// Digest of the last entry's outcome.
    outcome: u64,
}

struct ApplyMetrics {
    commands: metrics::Counter,
    entries: metrics::Counter,
    installed: metrics::Counter,
}

impl PartitionMachine {
    /// Creates the state machine of the replica that has this log.
    pub(crate) fn new(
        shared: SharedMut,
        log: GroupLog,
        proposer: u64,
        checkpoints: Arc<Checkpoints>,
        splitter: Arc<Splitter>,
        staging: Arc<dyn Staging>,
    ) -> Self {
        Self {
            metrics: ApplyMetrics::register(shared.id),
            shared,
            log,
            proposer,
            checkpoints,
            splitter,
            staging,
            decoded: None,
            rest: None,
            unwritten: 0,
            outcome: 0,
        }
    }

    /// Writes the changes of the entry at this position if the log has stored the entry, because rows must not be ahead
    /// of the log. Otherwise they are written with a later entry.
    fn write_through(&self, position: Position) -> Result<(), MachineFault> {
        let durable = self.log.durable_index();
        if durable.is_none_or(|durable| durable < position.index) {
            return Ok(());
        }
        let frozen = {
            let mut core = self.shared.lock();
            if core.tables.is_checkpointing() {
                return Ok(());
            }
            Frozen::of(&self.shared, &mut core)
        };
        frozen.write(&self.checkpoints).map_err(MachineFault::new)
    }
}

impl ApplyMetrics {
    fn register(id: PartitionId) -> Self {
        const COMMANDS: &str = "longhaul_partition_commands_applied_total";
        const ENTRIES: &str = "longhaul_partition_entries_applied_total";
        const INSTALLED: &str = "longhaul_partition_snapshots_installed_total";
        let partition = id.to_string();
        Self {
            commands: metrics::counter!(COMMANDS, "partition" => partition.clone()),
            entries: metrics::counter!(ENTRIES, "partition" => partition.clone()),
            installed: metrics::counter!(INSTALLED, "partition" => partition),
        }
    }
}

impl Machine for PartitionMachine {
    fn applied(&self) -> Applied {
        let tables = self.shared.tables();
        Applied {
            position: tables.applied().map(|it| Position {
                term: it.term,
                index: it.index,
            }),
            membership: tables.membership().cloned(),
        }
    }

    fn compression_filter(&self) -> longhaul_replication::CompressionFilter {
        longhaul_storage::records::has_large_commands
    }

    fn forced_checkpoint(&mut self) -> Option<ForcedCheckpoint> {
        let max = self.checkpoints.unwritten_bytes_max();
        if self.unwritten <= max {
            return None;
        }
        // A checkpoint may have been written since the last entry.
        self.unwritten = self.shared.lock().unwritten_bytes();
        (self.unwritten > max)
            .then(|| forced::run(self.checkpoints.clone(), self.log.clone()).boxed())
    }

    fn prefetch(&mut self, commands: &Bytes) -> Result<Option<ForcedCheckpoint>, MachineFault> {
        let batch = decode_batch(commands.clone()).map_err(MachineFault::new)?;
        let batch = self.decoded.insert(batch);
        Ok(deletion::prefetch(
            self.shared.restricted(),
            &batch.commands,
        ))
    }

    fn apply(&mut self, position: Position, commands: Bytes) -> Result<(), MachineFault> {
        let bytes = commands.len() as u64;
        let batch = match self.decoded.take() {
            Some(batch) => batch,
            None => decode_batch(commands).map_err(MachineFault::new)?,
        };
        if let [Command::Split { map, voters }] = &batch.commands[..]
            && let Some(rest) = split::apply(&self.splitter, &self.log, position, map, voters)?
        {
            (self.rest, self.outcome) = (Some(rest), 0);
            return Ok(());
        }
        let count = batch.commands.len() as u64;
        self.shared
            .command_rate
            .add(count, self.shared.node.clock.now().since(batch.now.at));
        let mut notifications = Notifications::default();
        let (mut replies, mut is_unsealed) = (Vec::new(), false);
        let mut digest = apply_digest::ApplyDigest::default();
        {
            let mut core = self.shared.lock();
            core.is_torn = true;
            let Core {
                tables,
                leader,
                calls,
                bytes_since_durable,
                bytes_since_written,
                ..
            } = &mut *core;
            let mine = batch.proposer == self.proposer;
            let mut callers = mine
                .then(|| calls.remove(&batch.number))
                .flatten()
                .unwrap_or_default()
                .into_iter();
            for command in batch.commands {
                let target = CommandTarget::of(&command)
                    .before(tables)
                    .map_err(MachineFault::new)?;
                let rejection = tables.partition().seal.rejection(&command);
                is_unsealed |= is_unsealing(&command);
                let outcome = apply(tables, batch.now, command).map_err(MachineFault::new)?;
                digest
                    .add(&target, &outcome, tables)
                    .map_err(MachineFault::new)?;
                if let Some(skipping) = &self.shared.node.time_skipping {
                    skipping.observe(&target, &outcome.effects);
                }
                if let Some(leader) = leader {
                    leader
                        .observe(
                            tables,
                            &target,
                            &outcome.reply,
                            outcome.effects,
                            batch.now,
                            &mut notifications,
                        )
                        .map_err(MachineFault::new)?;
                }
                if let Some(Some(caller)) = callers.next() {
                    let reply = match (rejection, outcome.reply) {
                        (Some(reason), _) => Err(ProposeError::NotApplied(reason)),
                        (None, Reply::Moved) => Err(ProposeError::Moved),
                        (None, reply) => Ok(reply),
                    };
                    replies.push((caller, reply));
                }
            }
            if let Some(leader) = leader.as_mut().filter(|_| mine) {
                leader.dispatcher.entry_ended(batch.number);
            }
            if let Some(leader) = leader {
                tables
                    .skipping_damage(|it| leader.end_access(it, || batch.now, &mut notifications))
                    .map_err(MachineFault::new)?;
                leader.count_memory();
            }
            self.outcome = digest.finish(tables.partition());
            self.shared.follow_time(tables.partition().clock);
            tables.set_applied(storage_position(position));
            *bytes_since_durable += bytes;
            *bytes_since_written += bytes;
            self.unwritten = core.unwritten_bytes();
            core.is_torn = false;
        }
        if self.shared.node.config.checkpoint_interval.is_zero() {
            self.write_through(position)?;
        }
        self.metrics.entries.increment(1);
        self.metrics.commands.increment(count);
        for (caller, reply) in replies {
            // The caller may have gone.
            drop(caller.send(reply));
        }
        self.shared.wake(notifications);
        if is_unsealed {
            self.shared.wake_more(usize::MAX);
        }
        Ok(())
    }

    fn rest_of_entry(&mut self) -> Option<ForcedCheckpoint> {
        self.rest.take()
    }

    fn apply_membership(
        &mut self,
        position: Position,
        membership: Bytes,
    ) -> Result<(), MachineFault> {
        let mut tables = self.shared.tables();
        tables.set_membership(&membership);
        tables.set_applied(storage_position(position));
        Ok(())
    }

    fn advance(&mut self, position: Position) -> Result<(), MachineFault> {
        self.shared.tables().set_applied(storage_position(position));
        Ok(())
    }

    fn outcome(&self) -> u64 {
        self.outcome
    }

    fn outcome_scheme(&self) -> u32 {
        apply_digest::SCHEME
    }

    fn checkpoint(&mut self) -> Result<Checkpoint, MachineFault> {
        let (shared, checkpoints) = (&self.shared, self.checkpoints.clone());
        let frozen = {
            let mut core = shared.lock();
            if core.tables.is_checkpointing() && core.failed_write.is_none() {
                return Err(MachineFault::new(
                    "a checkpoint was requested while another one is being written",
                ));
            }
            Frozen::of(shared, &mut core)
        };
        Ok(Box::new(move || {
            frozen
                .write_durably(&checkpoints)
                .map_err(MachineFault::new)
        }))
    }

    fn export(&mut self) -> Result<Option<Snapshot>, MachineFault> {
        let rows = self.shared.tables().rows().clone();
        let exported = transfer::export(&*rows).map_err(MachineFault::new)?;
        // Entries without commands cause no checkpoint, but a damaged replica may need a snapshot that includes them.
        let position = exported.as_ref().and_then(|it| it.applied.position);
        let mut core = self.shared.lock();
        if position.map(storage_position) != core.tables.applied() {
            core.bytes_since_written = core.bytes_since_written.max(1);
        }
        Ok(exported)
    }

    fn staging(&self) -> Arc<dyn Staging> {
        self.staging.clone()
    }

    fn install(&mut self, applied: Applied, state: StagedState) -> Result<(), MachineFault> {
        let arrived = transfer::arrived(&applied, state).map_err(MachineFault::new)?;
        let leader = {
            let mut core = self.shared.lock();
            // From now on, the results of writes to the old rows are ignored.
            core.generation += 1;
            core.leader.take()
        };
        if let Some(leader) = leader {
            self.shared.end_leadership(leader);
        }
        let rows = arrived.install().map_err(MachineFault::new)?;
        let replaced = {
            let mut core = self.shared.lock();
            let replaced = self
                .shared
                .replace_tables(&mut core, rows)
                .map_err(MachineFault::new)?;
            self.shared.follow_time(core.tables.partition().clock);
            self.shared.node.map.follow(&core.tables.partition().map);
            core.bytes_since_durable = 0;
            replaced
        };
        // Dropped without the lock, because there is much memory to free.
        drop(replaced);
        self.metrics.installed.increment(1);
        tracing::info!(
            partition = %self.shared.id,
            position = ?applied.position,
            "installed a snapshot of another replica"
        );
        Ok(())
    }
}

fn is_unsealing(command: &Command) -> bool {
    match command {
        Command::Once { command, .. } => is_unsealing(command),
        command => matches!(command, Command::Seal(Seal::Open)),
    }
}
