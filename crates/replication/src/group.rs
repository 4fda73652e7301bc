//! One replica of a group: propose, read, follow leadership, checkpoint, stop.

mod backup;
mod full_disk;
mod held_log;
mod members;
mod read_index;

use std::{
    collections::BTreeSet, error::Error, fmt, future::Future, io, mem, sync::Arc, time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};

use longhaul_wal::{GroupId, GroupLog};
use openraft::{
    async_runtime::WatchReceiver,
    errors::{ClientWriteError, ForwardReason, ForwardToLeader, InitializeError, RaftError},
    impls::ProgressResponder,
};
use tokio::{
    sync::{Mutex, watch},
    task::coop,
    time::Instant,
};

pub use self::backup::read_commands;
pub use self::held_log::LogHold;
pub use self::members::{ChangeError, Membership};
use self::read_index::ReadIndexBatches;
use crate::{
    comparison::Comparison,
    config::GroupConfig,
    election_guard::ElectionGuard,
    fault::{Faults, OnFault, RolledBack},
    followers::SentSnapshots,
    leadership::{Leadership, ReplicaMonitor},
    log_store::LogStore,
    machine::Machine,
    network::{Attached, MatchIndexes, Network},
    quiet_periods::QuietPeriods,
    replica_record::ReplicaRecord,
    single_voter::SingleVoter,
    state_machine::{MachineProgress, StateMachine},
    types::{Content, LeaderTerm, NodeId, Position, Raft, Runtime, TypeConfig},
};

/// A running replica of a group. Clones refer to the same replica. It stops with [`Group::stop`], or in the background
/// when the last clone is dropped.
#[derive(Clone)]
pub struct Group(Arc<Replica>);

struct Replica {
    id: GroupId,
    node: NodeId,
    raft: Raft,
    log: LogStore,
    guard: ElectionGuard,
    quiet: QuietPeriods,
    solo: SingleVoter,
    rounds: ReadIndexBatches,
    machine: watch::Receiver<MachineProgress>,
    leadership: watch::Receiver<Leadership>,
    stop: watch::Sender<bool>,
    election_timeout_max: Duration,
    /// The end of the last checkpoint, made by this process or an earlier one. Locked while a checkpoint is being made.
    checkpoint: Mutex<Option<Position>>,
    /// See [`GroupConfig::keeps_log`].
    keeps_log: bool,
    /// See [`GroupConfig::holds_log`].
    holds_log: bool,
    /// Index up to which the log is purged once no other replica needs it.
    purgeable: parking_lot::Mutex<Option<u64>>,
    /// See [`Group::keep_for_backup`].
    kept_after: parking_lot::Mutex<u64>,
    /// Has a clone in each [`LogHold`].
    holds: Arc<()>,
    snapshots: SentSnapshots,
    catching_up: parking_lot::Mutex<CatchingUp>,
}

/// A replica has caught up once it applies entries within this time after it has heard of their commit.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(2);

/// See [`Group::has_caught_up`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CatchingUp {
    /// No commit was heard of yet.
    NotBegun,
    /// To the index that was committed at this time.
    To(u64, Instant),
    Done,
}

impl CatchingUp {
    fn after(self, committed: u64, applied: u64, now: Instant) -> Self {
        match self {
            Self::Done => self,
            Self::To(index, _) if applied < index => self,
            Self::To(_, since) if now - since <= CAUGHT_UP_WITHIN => Self::Done,
            Self::To(..) | Self::NotBegun if applied >= committed => Self::Done,
            Self::To(..) | Self::NotBegun => Self::To(committed, now),
        }
    }
}

/// Parameters of a replica that is to be started.
pub struct GroupSetup {
    /// The group.
    pub id: GroupId,
    /// This node.
    pub node: NodeId,
    /// Timing and sizes.
    pub config: GroupConfig,
    /// The group's part of the node's write-ahead log. No other component may write to it.
    pub log: GroupLog,
    /// The state machine, with the state that storage holds.
    pub machine: Box<dyn Machine>,
    /// Connects the replica to the group's other replicas.
    pub network: Network,
    /// Seed of the random election timeouts.
    pub seed: u64,
    /// Called if the replica stops because of a fault, even while it starts.
    pub on_fault: OnFault,
}

/// The reason why a replica cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The settings contradict each other.
    #[error("invalid configuration of the group: {0}")]
    Config(#[source] Box<dyn Error + Send + Sync>),
    /// The stored state is invalid.
    #[error("the stored state is invalid: {0}")]
    State(#[source] io::Error),
    /// This process or an earlier one has found that the state differs from the majority's. Once the replica's data has
    /// been removed from this node, the replica is rebuilt from others.
    #[error("the replica must be rebuilt from another one: {0}")]
    Diverged(String),
    /// An earlier process has found that the node lacks entries that it had acknowledged.
    #[error(transparent)]
    RolledBack(#[from] RolledBack),
    /// The log and the state do not match, or one of them failed while entries were applied again.
    #[error("the replica cannot recover: {0}")]
    Recovery(#[source] Box<dyn Error + Send + Sync>),
}

/// The replica has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the replica has stopped")]
pub struct Stopped;

/// The reason why a proposal has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Not applied: this replica does not lead, or not in the term the proposal was made for.
    #[error("another replica leads, or another term has begun")]
    NotLeader {
        /// The leader, if known. May be this node, in a newer term.
        leader: Option<NodeId>,
    },
    /// Not applied: this replica leads but temporarily accepts no proposals, because it has not heard from a majority
    /// or is handing leadership over. Retry here.
    #[error("the leader temporarily accepts no proposals; retry")]
    RetryHere,
    /// Not applied: the replica had already stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
    /// Possibly applied, now or later: leadership was lost, or the replica stopped, while the entry was being
    /// replicated.
    #[error("the outcome of the proposal is unknown")]
    Unknown,
}

/// The reason why a read may be stale.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// This replica does not lead.
    #[error("another replica leads")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// No majority confirmed in time that this replica still leads. Retry here.
    #[error("no majority confirmed the leadership in time; retry")]
    RetryHere,
    /// The replica has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Log indexes that a replica has reached, for display and metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    /// The last entry, perhaps not yet committed.
    pub last: Option<u64>,
    /// The last entry known to be committed.
    pub committed: Option<u64>,
    /// The last entry applied here.
    pub applied: Option<u64>,
    /// The last entry in the newest checkpoint.
    pub checkpoint: Option<u64>,
    /// The last entry removed from the log.
    pub purged: Option<u64>,
}

impl Group {
    /// Starts a replica: recovers the committed entries, then takes part in the group.
    ///
    /// Must be called within a tokio runtime, in which the replica keeps running.
    ///
    /// # Errors
    /// [`StartError`]. A retry does not help with any of them.
    #[inline(never)]
    pub fn start(setup: GroupSetup) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let GroupSetup {
                id,
                node,
                config,
                log,
                machine,
                network,
                seed,
                on_fault,
            } = setup;
            let settings = config
                .to_openraft()
                .map_err(|error| StartError::Config(error.into()))?;
            let faults = Faults::new(id, on_fault);
            let solo = SingleVoter::default();
            let (matched, snapshots) = (MatchIndexes::default(), SentSnapshots::default());
            let note =
                ReplicaRecord::of(&log).map_err(|fault| StartError::Recovery(fault.into()))?;
            if note.rolled_back {
                return Err(RolledBack.into());
            }
            if let Some(diverged) = note.diverged {
                return Err(StartError::Diverged(diverged.to_string()));
            }
            let guard = ElectionGuard::new(note.previous_end);
            let quiet = QuietPeriods::new(&config);
            let mut log = LogStore::new(log, solo.clone(), matched.clone(), faults.clone());
            log.set_compression_filter(machine.compression_filter());
            log.recall_leader(node)
                .map_err(|error| StartError::Recovery(error.into()))?;
            let staging = machine.staging();
            let mut machine = StateMachine::new(
                machine,
                log.clone(),
                config.checkpoint_thread,
                faults.clone(),
            )
            .map_err(|fault| StartError::State(fault.into()))?;
            let progress = machine.progress();
            let recovered = progress.borrow().durable;
            let finished = machine.finished();
            let replayed = machine.recover().await;
            replayed.map_err(|error| StartError::Recovery(error.into()))?;
            let raft = Raft::new(
                node,
                Arc::new(settings),
                network.of(id, node, matched, snapshots.clone()),
                log.clone(),
                machine,
            );
            let raft = Runtime::scope(seed, raft)
                .await
                .map_err(|fatal| StartError::Recovery(fatal.into()))?;

            let (leadership_sender, leadership) = watch::channel(Leadership::default());
            let (stop, stop_receiver) = watch::channel(false);
            let follow = ReplicaMonitor {
                node,
                raft: raft.clone(),
                machine: progress.clone(),
                leadership: leadership_sender,
                solo: solo.clone(),
                faults,
                stop: stop_receiver,
                attachment: network.attach(
                    id,
                    node,
                    Attached::new(
                        raft.clone(),
                        guard.clone(),
                        quiet.clone(),
                        staging,
                        log.clone(),
                        finished.clone(),
                    ),
                ),
                guard: guard.clone(),
                stored_leader: log.stored_leader(),
                given_up: None,
            };
            tokio::spawn(follow.run());
            let comparison = Comparison {
                group: id,
                node,
                raft: raft.clone(),
                network,
                leadership: leadership.clone(),
                finished,
            };
            tokio::spawn(comparison.run());
            Ok(Self(Arc::new(Replica {
                id,
                node,
                raft,
                log,
                guard,
                quiet,
                solo,
                rounds: ReadIndexBatches::default(),
                machine: progress,
                leadership,
                stop,
                election_timeout_max: config.election_timeout_max,
                checkpoint: Mutex::new(recovered),
                keeps_log: config.keeps_log,
                holds_log: config.holds_log,
                purgeable: parking_lot::Mutex::default(),
                kept_after: parking_lot::Mutex::new(if config.has_backup { 0 } else { u64::MAX }),
                holds: Arc::default(),
                snapshots,
                catching_up: parking_lot::Mutex::new(CatchingUp::NotBegun),
            })))
        })
    }

    /// Returns the group's id.
    #[must_use]
    pub fn id(&self) -> GroupId {
        self.0.id
    }

    /// Returns the node that this replica runs on.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.0.node
    }

    /// Initializes the group with this node as its only voter. Does nothing if it is already initialized.
    ///
    /// # Errors
    /// The replica has stopped.
    pub async fn initialize_single(&self) -> Result<(), Stopped> {
        self.initialize(BTreeSet::from([self.0.node])).await
    }

    /// Initializes the group with these voters, of which this node must be one. Does nothing if it is already
    /// initialized.
    ///
    /// Calling this on one of the voters is enough. If it is called on several, all must be given the same voters.
    ///
    /// # Errors
    /// The replica has stopped.
    ///
    /// # Panics
    /// If this node is not one of the voters.
    pub async fn initialize(&self, voters: BTreeSet<NodeId>) -> Result<(), Stopped> {
        assert!(
            voters.contains(&self.0.node),
            "node {} is not one of the voters {voters:?}",
            self.0.node
        );
        // An earlier replica on this node means that the group was already initialized.
        if self.0.guard.had_earlier_replica() {
            return Ok(());
        }
        match self.0.raft.initialize(voters).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
            Err(RaftError::APIError(InitializeError::NotInMembers(rejected))) => {
                unreachable!("this node is one of the voters, but {rejected}")
            }
            Err(RaftError::APIError(InitializeError::InvalidMembership(rejected))) => {
                unreachable!("any set of voters with this node is valid, but {rejected}")
            }
            Err(RaftError::Fatal(_)) => return Err(Stopped),
        }
        // If a concurrent call has initialized the group, the first entry may not be durable yet.
        self.0.log.flush().await.map_err(|_| Stopped)
    }

    /// Returns a channel with the leader of the group and its changes. It closes when the replica has stopped.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.leadership.clone()
    }

    /// Waits until this replica leads.
    ///
    /// # Errors
    /// The replica has stopped.
    pub async fn wait_for_leadership(&self) -> Result<Leadership, Stopped> {
        let mut leadership = self.leadership();
        let leads = leadership.wait_for(|leadership| leadership.is_leader).await;
        leads.map(|leadership| *leadership).map_err(|_| Stopped)
    }

    /// Proposes one entry on behalf of the leadership of `term`. Resolves when this replica has applied the entry.
    ///
    /// The entry is submitted before this function returns, so entries of one caller are appended in the order of its
    /// calls. Dropping the future discards the result, not the entry.
    ///
    /// # Errors
    /// Each [`ProposeError`] says whether the entry may have been applied.
    pub fn propose(
        &self,
        term: u64,
        commands: Bytes,
    ) -> impl Future<Output = Result<Position, ProposeError>> + Send + use<> {
        let (responder, outcome) = ProgressResponder::complete_only();
        let raft = self.0.raft.clone();
        let cut_off = self.is_cut_off();
        let mut submission = Box::pin(async move {
            let write = raft
                .write(Content::Commands(commands))
                .with_leader(LeaderTerm::new(term));
            write.responder(responder).await
        });
        // The submission waits only if openraft's queue is full. Later proposals then wait behind it.
        let submitted = (!cut_off).then(|| coop::unconstrained(&mut submission).now_or_never());
        async move {
            let Some(submitted) = submitted else {
                return Err(ProposeError::RetryHere);
            };
            let submitted = match submitted {
                Some(submitted) => submitted,
                None => submission.await,
            };
            submitted.map_err(|_| Stopped)?;
            match outcome.await {
                Ok(Ok(written)) => Ok(Position::of(written.log_id)),
                Ok(Err(error)) => Err(error.into()),
                Err(_) => Err(ProposeError::Unknown),
            }
        }
    }

    /// Waits until the state here includes every entry that any replica acknowledged before this call. Costs a round
    /// trip to a majority, which concurrent calls share, or next to nothing if this node is the only voter.
    ///
    /// # Errors
    /// [`ReadError`]: the state here may be stale.
    pub async fn read_barrier(&self) -> Result<(), ReadError> {
        if self.0.solo.leads() {
            return Ok(());
        }
        if self.is_cut_off() || self.0.quiet.is_quiet(&self.0.raft) {
            return Err(ReadError::RetryHere);
        }
        // Boxed, because the future of every call would otherwise have room for this one.
        Box::pin(self.0.rounds.wait(&self.0.raft)).await
    }

    /// Returns the index of the last entry that this replica has written.
    #[must_use]
    pub fn last_written(&self) -> u64 {
        self.0.log.last_index()
    }

    /// Returns whether this replica has applied an entry of `term` after index `written`.
    ///
    /// If it has, and led in `term`, it was still the leader after [`Group::last_written`] had returned `written`.
    /// State that it has read since then includes everything that was acknowledged before, as after
    /// [`Group::read_barrier`], but without a round trip.
    #[must_use]
    pub fn has_led_since(&self, term: u64, written: u64) -> bool {
        let applied = self.0.machine.borrow().applied;
        applied.is_some_and(|it| it.term == term && it.index > written)
    }

    /// Returns whether this replica leads but has not heard from a majority of its voters lately. It then accepts no
    /// proposals, because they might never be committed and their outcome would be unknown.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.0.guard.is_cut_off() && self.0.leadership.borrow().is_leader
    }

    /// Waits until this node's log holds the entry at `index` durably. An entry can be committed and applied earlier,
    /// because a majority without this node is enough.
    ///
    /// # Errors
    /// The replica has stopped, possibly because its log failed.
    pub async fn flush_log(&self, index: u64) -> Result<(), Stopped> {
        if self.0.log.is_durable(index) {
            return Ok(());
        }
        self.0.log.flush().await.map_err(|_| Stopped)
    }

    /// Makes everything durable that was applied before the call. Then allows the log to be purged up to there or, with
    /// [`GroupConfig::keeps_log`], up to the previous checkpoint. Returns how far the durable state reaches. Concurrent
    /// calls wait for each other.
    ///
    /// # Errors
    /// The replica has stopped, possibly because the state's storage failed.
    pub async fn checkpoint(&self) -> Result<Option<Position>, Stopped> {
        let mut last = self.0.checkpoint.lock().await;
        let mut machine = self.0.machine.clone();
        let target = machine.borrow().applied;
        loop {
            let snapshot = self.0.raft.data_metrics().borrow_watched().snapshot;
            let durable = machine.borrow().durable;
            // After a start, openraft treats all applied entries as part of a snapshot, even if they are not durable
            // yet.
            let believed = snapshot.map(Position::of);
            let reached = believed.min(durable);
            if reached >= target {
                let before = mem::replace(&mut *last, reached);
                if before != reached {
                    let keeps_log = self.0.keeps_log && !self.0.solo.leads();
                    let purgeable = if keeps_log { before } else { reached };
                    *self.0.purgeable.lock() = purgeable.map(|it| it.index);
                    self.purge_received().await?;
                }
                return Ok(durable);
            }
            self.0
                .raft
                .trigger()
                .snapshot()
                .await
                .map_err(|_| Stopped)?;
            // A checkpoint that was already running may finish first, short of the target.
            let ended = self.0.raft.wait(None);
            let ended = ended.metrics(
                |seen| seen.snapshot != snapshot || seen.running_state.is_err(),
                "checkpoint",
            );
            tokio::select! {
                ended = ended => ended.map_err(|_| Stopped)?.running_state.map_err(|_| Stopped)?,
                // openraft reports no change when the snapshot that it assumed after the start becomes durable.
                seen = machine.wait_for(|it| durable < believed && it.durable >= believed) => {
                    seen.map_err(|_| Stopped)?;
                }
            }
        }
    }

    /// Allows the log to be purged up to a position that [`Group::checkpoint`] has returned, also with
    /// [`GroupConfig::keeps_log`] or [`GroupConfig::holds_log`]. Entries that a backup needs stay.
    ///
    /// # Errors
    /// The replica has stopped.
    pub async fn purge(&self, upto: Option<Position>) -> Result<(), Stopped> {
        let Some(upto) = upto.filter(|_| !self.is_log_held()) else {
            return Ok(());
        };
        let upto = upto.index.min(self.kept_after());
        let purged = self.0.raft.trigger().purge_log(upto).await;
        purged.map_err(|_| Stopped)
    }

    /// Returns openraft's handle, for tests that need more than this type offers.
    #[cfg(test)]
    pub(crate) fn raft(&self) -> &Raft {
        &self.0.raft
    }

    /// Returns how far the log has got.
    #[must_use]
    pub fn progress(&self) -> Progress {
        let seen = self.0.raft.data_metrics().borrow_watched().clone();
        Progress {
            last: seen.last_log.map(|id| id.index()),
            committed: seen.local_committed.map(|id| id.index()),
            applied: seen.last_applied.map(|id| id.index()),
            checkpoint: self
                .0
                .machine
                .borrow()
                .durable
                .map(|position| position.index),
            purged: seen.purged.map(|id| id.index()),
        }
    }

    /// Returns whether this replica has applied what it missed while it was down, and what was committed while it did so. Once
    /// true, this stays true. Must be called at least once a second until then.
    #[must_use]
    pub fn has_caught_up(&self) -> bool {
        let data = self.0.raft.data_metrics();
        let heard = data.borrow_watched().cluster_committed.map(|id| id.index());
        let Some(heard) = heard else { return false };
        let applied = self.0.machine.borrow().applied.map_or(0, |it| it.index);
        let mut catching_up = self.0.catching_up.lock();
        *catching_up = catching_up.after(heard, applied, Instant::now());
        *catching_up == CatchingUp::Done
    }

    /// Estimates how long a sync of this node's log takes.
    #[must_use]
    pub fn sync_time(&self) -> Duration {
        self.0.log.sync_time()
    }

    /// Stops the replica. When this returns, its machine has been dropped and it writes nothing more.
    pub async fn stop(&self) {
        self.0.stop.send_replace(true);
        closed(self.0.leadership.clone()).await;
        closed(self.0.machine.clone()).await;
    }
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group")
            .field("id", &self.0.id)
            .field("node", &self.0.node)
            .finish_non_exhaustive()
    }
}

impl From<ClientWriteError<TypeConfig>> for ProposeError {
    fn from(error: ClientWriteError<TypeConfig>) -> Self {
        match error {
            ClientWriteError::ForwardToLeader(forward) => {
                not_here(&forward).map_or(Self::RetryHere, |leader| Self::NotLeader { leader })
            }
            ClientWriteError::LogEntryDiscarded(_) => Self::Unknown,
            // Only membership changes get these errors, and they are rejected before they are appended.
            ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_) => Self::RetryHere,
        }
    }
}

/// Returns the leader to go to, which may be unknown, or `None` if this replica still leads.
fn not_here(forward: &ForwardToLeader<TypeConfig>) -> Option<Option<NodeId>> {
    match forward.reason {
        ForwardReason::NotLeader => Some(forward.leader_id),
        ForwardReason::LeadershipTransfer | ForwardReason::LeaseExpired => None,
    }
}

/// Waits until all senders of a channel have been dropped.
async fn closed<T>(mut receiver: watch::Receiver<T>) {
    while receiver.changed().await.is_ok() {}
}

#[cfg(test)]
mod tests;
