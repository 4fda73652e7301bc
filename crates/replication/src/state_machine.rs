//! Adapts a [`Machine`] to openraft's state machine trait.

use std::{io, thread};

use futures::{Stream, TryStreamExt};
use openraft::{
    EntryPayload, OptionalSend,
    storage::{EntryResponder, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine},
    type_config::alias::SnapshotOf,
};
use parking_lot::Mutex;
use tokio::{sync::watch, task::coop};

use crate::{
    codec,
    config::BlockingThread,
    divergence::{self, DigestChain, Finished},
    fault::{Faults, GroupFault, StateLost},
    log_store::LogStore,
    machine::{Applied, Checkpoint, Machine, MachineFault, Snapshot, SnapshotContent},
    types::{Content, Entry, LogId, Position, SnapshotMeta, StoredMembership, TypeConfig},
};

/// The positions that a machine has reached, for other tasks. The channel closes when the machine and all of its
/// checkpoints have been dropped.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct MachineProgress {
    /// The last applied entry. An update notifies receivers only if the term has changed.
    pub(crate) applied: Option<Position>,
    /// The position of the newest durable checkpoint.
    pub(crate) durable: Option<Position>,
}

/// Drives one [`Machine`]. Owned by openraft's apply task.
pub(crate) struct StateMachine {
    // Only accessed through `get_mut`. The mutex makes a `Send` machine `Sync`, which openraft requires.
    machine: Mutex<Box<dyn Machine>>,
    applied: Option<LogId>,
    membership: StoredMembership,
    progress: watch::Sender<MachineProgress>,
    chain: DigestChain,
    finished: watch::Sender<Finished>,
    log: LogStore,
    checkpoint_thread: BlockingThread,
    faults: Faults,
}

impl StateMachine {
    /// # Errors
    /// The membership in the machine's storage cannot be decoded.
    pub(crate) fn new(
        machine: Box<dyn Machine>,
        log: LogStore,
        checkpoint_thread: BlockingThread,
        faults: Faults,
    ) -> Result<Self, codec::DecodeFault> {
        let Applied {
            position,
            membership,
        } = machine.applied();
        let membership = membership
            .map(codec::decode_membership)
            .transpose()?
            .unwrap_or_default();
        let progress = MachineProgress {
            applied: position,
            durable: position,
        };
        Ok(Self {
            chain: DigestChain::new(machine.outcome_scheme()),
            finished: watch::Sender::default(),
            machine: Mutex::new(machine),
            applied: position.map(Position::log_id),
            membership,
            progress: watch::Sender::new(progress),
            log,
            checkpoint_thread,
            faults,
        })
    }

    pub(crate) fn progress(&self) -> watch::Receiver<MachineProgress> {
        self.progress.subscribe()
    }

    /// Returns a channel with the digests of the last finished ranges of the log.
    pub(crate) fn finished(&self) -> watch::Receiver<Finished> {
        self.finished.subscribe()
    }

    /// Applies again the entries that were committed when the process ended, a few at a time. openraft would do that
    /// too, but with 64 entries in memory at once, however large they are.
    ///
    /// # Errors
    /// [`StateLost`] if an entry that is needed has been purged from the log.
    pub(crate) async fn recover(&mut self) -> io::Result<()> {
        let mut log = self.log.clone();
        let purged = log.get_log_state().await?.last_purged_log_id;
        let next = self.applied.map_or(0, |id| id.index() + 1);
        if purged.is_some_and(|purged| purged.index() >= next) {
            return Err(io::Error::other(StateLost { first_lost: next }));
        }
        let Some(committed) = log.read_committed().await? else {
            return Ok(());
        };
        let entries = log.stream(next, committed.index() + 1);
        self.apply(Box::pin(entries.map_ok(|entry| (entry, None))))
            .await
    }

    fn apply_entry(&mut self, entry: Entry) -> Result<(), MachineFault> {
        let machine = self.machine.get_mut();
        let id = entry.log_id;
        let position = Position::of(id);
        let content = divergence::digest_of(&entry.payload);
        let mut outcome = 0;
        match entry.payload {
            EntryPayload::Blank | EntryPayload::Normal(Content::Check(_)) => {
                machine.advance(position)?;
            }
            EntryPayload::Normal(Content::Commands(commands)) => {
                machine.apply(position, commands)?;
                outcome = machine.outcome();
            }
            EntryPayload::Normal(Content::InLog) => unreachable!("the commands have been loaded"),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(id), membership);
                machine.apply_membership(position, codec::encode_membership(&self.membership))?;
            }
        }
        if let Some(check) = self.chain.add(position, content, outcome) {
            self.finished.send_modify(|finished| finished.push(check));
        }
        self.applied = Some(id);
        self.progress.send_if_modified(|progress| {
            let before = progress.applied.replace(position);
            before.is_none_or(|before| before.term != position.term)
        });
        Ok(())
    }

    /// Compares this replica's digest with the majority's, if the entry carries one.
    ///
    /// # Errors
    /// The digests differ. This has been recorded durably by then.
    async fn compare(&self, entry: &Entry) -> io::Result<()> {
        let EntryPayload::Normal(Content::Check(theirs)) = &entry.payload else {
            return Ok(());
        };
        let diverged = self.finished.borrow().compare(*theirs);
        let Some(diverged) = diverged else {
            return Ok(());
        };
        self.log.mark_diverged(diverged).await?;
        self.faults
            .report(GroupFault::Diverged(diverged.to_string()));
        Err(io::Error::other(diverged.to_string()))
    }

    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.applied,
            last_membership: self.membership.clone(),
        }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotContent;
    type SnapshotBuilder = CheckpointWriter;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.compare(&entry).await?;
            if let Some(checkpoint) = self.machine.get_mut().forced_checkpoint() {
                checkpoint
                    .await
                    .map_err(|fault| self.faults.report_machine(fault))?;
            }
            let entry = self.log.load(entry)?;
            if let EntryPayload::Normal(Content::Commands(commands)) = &entry.payload {
                let prefetch = self.machine.get_mut().prefetch(commands);
                if let Some(read) = prefetch.map_err(|fault| self.faults.report_machine(fault))? {
                    read.await
                        .map_err(|fault| self.faults.report_machine(fault))?;
                }
            }
            self.apply_entry(entry)
                .map_err(|fault| self.faults.report_machine(fault))?;
            if let Some(rest) = self.machine.get_mut().rest_of_entry() {
                rest.await
                    .map_err(|fault| self.faults.report_machine(fault))?;
            }
            if let Some(responder) = responder {
                responder.send(());
            }
            // After a long absence there are very many entries. Yield now and then, because other tasks need this
            // thread.
            coop::consume_budget().await;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> CheckpointWriter {
        CheckpointWriter {
            checkpoint: Mutex::new(Some(self.machine.get_mut().checkpoint())),
            meta: self.meta(),
            progress: self.progress.clone(),
            log: self.log.clone(),
            thread: self.checkpoint_thread,
            faults: self.faults.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        content: SnapshotContent,
    ) -> io::Result<()> {
        let applied = Applied {
            position: meta.last_log_id.map(Position::of),
            membership: meta
                .last_membership
                .log_id()
                .map(|_| codec::encode_membership(&meta.last_membership)),
        };
        let position = applied.position;
        // openraft has removed the log entries that contradict the new state. Make that durable first, so that they do
        // not reappear after a crash that finds the new state.
        self.log.flush().await?;
        let machine = self.machine.get_mut();
        let state = content
            .stage(&*machine.staging())
            .map_err(MachineFault::new);
        let installed = state.and_then(|state| machine.install(applied, state));
        installed.map_err(|fault| self.faults.report_machine(fault))?;
        self.chain.restart();
        self.finished.send_replace(Finished::default());
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.progress.send_replace(MachineProgress {
            applied: position,
            durable: position,
        });
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<SnapshotOf<TypeConfig, SnapshotContent>>> {
        let exported = self
            .machine
            .get_mut()
            .export()
            .map_err(|fault| self.faults.report_machine(fault))?;
        let Some(Snapshot { applied, chunks }) = exported else {
            return Ok(None);
        };
        let membership = applied.membership.map(codec::decode_membership).transpose();
        let last_membership = membership
            .map_err(|fault| self.faults.report_machine(MachineFault::new(fault)))?
            .unwrap_or_default();
        let meta = SnapshotMeta {
            last_log_id: applied.position.map(Position::log_id),
            last_membership,
        };
        Ok(Some(SnapshotOf::<TypeConfig, _> {
            meta,
            snapshot: SnapshotContent::Exported(chunks),
        }))
    }
}

impl Drop for StateMachine {
    fn drop(&mut self) {
        // openraft notices that its apply task has died only when it has another entry to apply.
        if thread::panicking() {
            self.faults.report(GroupFault::MachinePanicked);
        }
    }
}

/// Writes one checkpoint. To openraft it is a snapshot without content, which allows the log to be purged. A follower
/// that needs the content gets it from [`Machine::export`].
pub(crate) struct CheckpointWriter {
    checkpoint: Mutex<Option<Result<Checkpoint, MachineFault>>>,
    meta: SnapshotMeta,
    progress: watch::Sender<MachineProgress>,
    log: LogStore,
    thread: BlockingThread,
    faults: Faults,
}

impl CheckpointWriter {
    async fn write(&mut self) -> Result<(), MachineFault> {
        let Some(checkpoint) = self.checkpoint.get_mut().take() else {
            return Ok(());
        };
        let written = self.thread.run(checkpoint?).await;
        written.unwrap_or_else(|failed| Err(MachineFault::new(failed)))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for CheckpointWriter {
    type SnapshotData = SnapshotContent;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<TypeConfig, SnapshotContent>> {
        // Entries that a majority without this node has committed may not be durable in this node's log yet. The stored
        // state must never be ahead of the log that it comes from.
        if self
            .meta
            .last_log_id
            .is_some_and(|last| !self.log.is_durable(last.index()))
        {
            self.log.flush().await?;
        }
        self.write()
            .await
            .map_err(|fault| self.faults.report_machine(fault))?;
        let durable = self.meta.last_log_id.map(Position::of);
        self.progress
            .send_modify(|progress| progress.durable = progress.durable.max(durable));
        Ok(SnapshotOf::<TypeConfig, _> {
            meta: self.meta.clone(),
            snapshot: SnapshotContent::Checkpoint,
        })
    }
}
