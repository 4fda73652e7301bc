//! The contract between a group and the state that it replicates.

use std::{any::Any, error::Error, fmt, io, sync::Arc};

use bytes::Bytes;
use futures::future::BoxFuture;

use crate::types::Position;

/// The replicated state machine of a group. Every replica owns one.
///
/// The methods are called from one task, in log order, and never twice for the same position. They must not wait for
/// anything slower than memory, unless their description allows it.
///
/// The state may be kept in memory and made durable by checkpoints: entries that were applied after the last checkpoint
/// are applied again when the replica starts.
pub trait Machine: Send + 'static {
    /// Returns how much of the log the stored state includes, so that it is not applied again. Called once, when the
    /// replica starts.
    fn applied(&self) -> Applied;

    /// Returns the function that decides which entries the write-ahead log compresses. Called once, when the replica
    /// starts. By default, no entry is compressed.
    fn compression_filter(&self) -> CompressionFilter {
        |_| false
    }

    /// Returns a future if too much of the applied state is in memory only. Called before each entry is applied. The
    /// entry waits until the future has written that state to storage.
    fn forced_checkpoint(&mut self) -> Option<ForcedCheckpoint> {
        None
    }

    /// Returns a future that reads from disk what these commands need. Called before [`Machine::apply`] gets the same commands,
    /// which waits for the future.
    ///
    /// # Errors
    /// A fault stops the replica permanently.
    fn prefetch(&mut self, _commands: &Bytes) -> Result<Option<ForcedCheckpoint>, MachineFault> {
        Ok(None)
    }

    /// Applies the commands of one committed entry.
    ///
    /// # Errors
    /// A fault stops the replica permanently. A rejected command is not a fault.
    fn apply(&mut self, position: Position, commands: Bytes) -> Result<(), MachineFault>;

    /// Returns a future if applying the last entry takes more than [`Machine::apply`] may wait for. The entry counts as applied
    /// once the future has ended.
    fn rest_of_entry(&mut self) -> Option<ForcedCheckpoint> {
        None
    }

    /// Records a change of the group's members. `membership` is opaque. It must be stored together with `position`,
    /// because [`Machine::applied`] returns both.
    ///
    /// # Errors
    /// A fault stops the replica permanently.
    fn apply_membership(
        &mut self,
        position: Position,
        membership: Bytes,
    ) -> Result<(), MachineFault>;

    /// Records the position of an entry without commands: the first entry of a leader's term, or a digest that replicas
    /// compare.
    ///
    /// # Errors
    /// A fault stops the replica permanently.
    fn advance(&mut self, position: Position) -> Result<(), MachineFault>;

    /// Returns a digest of the replies and changes that the last applied commands produced. It must be the same on
    /// every replica, because a replica whose digest differs is stopped. Called after each [`Machine::apply`], so it
    /// must be cheap.
    fn outcome(&self) -> u64 {
        0
    }

    /// Returns the version of the algorithm behind [`Machine::outcome`]. Only digests of the same version are compared.
    fn outcome_scheme(&self) -> u32 {
        0
    }

    /// Starts a checkpoint of everything applied so far. The returned closure writes it, usually on another thread
    /// while more entries are applied. Only one checkpoint runs at a time.
    ///
    /// # Errors
    /// A fault stops the replica permanently.
    fn checkpoint(&mut self) -> Result<Checkpoint, MachineFault>;

    /// Returns a snapshot of the newest finished checkpoint, for a replica that is too far behind for the log, or
    /// `None` if there is no checkpoint yet. This only pins the state and is therefore cheap. The sender reads it
    /// later, through [`Snapshot::chunks`].
    ///
    /// # Errors
    /// A fault stops the replica permanently.
    fn export(&mut self) -> Result<Option<Snapshot>, MachineFault>;

    /// Returns the location where chunks of other replicas' snapshots are collected. Called when the replica starts, and
    /// again for each snapshot that is installed.
    fn staging(&self) -> Arc<dyn Staging>;

    /// Replaces all state durably with a snapshot that was collected in [`Machine::staging`]. May block until the state
    /// is written.
    ///
    /// # Errors
    /// A fault stops the replica permanently.
    fn install(&mut self, applied: Applied, state: StagedState) -> Result<(), MachineFault>;
}

/// A function that tells whether the commands of an entry are worth compressing. It runs for every appended entry, so it must be cheap.
pub type CompressionFilter = fn(&[u8]) -> bool;

/// Storage work that an entry waits for, such as writing applied state to free memory. Must not wait for another entry to be
/// applied or for a call of [`Machine::checkpoint`], because neither happens before it completes.
pub type ForcedCheckpoint = BoxFuture<'static, Result<(), MachineFault>>;

/// Writes a checkpoint. May block. The state is durable when it returns.
pub type Checkpoint = Box<dyn FnOnce() -> Result<(), MachineFault> + Send>;

/// The part of the log that a state includes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Applied {
    /// The last entry applied, of any kind.
    pub position: Option<Position>,
    /// The last membership given to [`Machine::apply_membership`].
    pub membership: Option<Bytes>,
}

/// A copy of the state at one position, to be sent to another replica.
pub struct Snapshot {
    /// The position of the state. The chunks contain nothing that was applied later.
    pub applied: Applied,
    /// The state itself.
    pub chunks: Box<dyn SnapshotReader>,
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshot")
            .field("applied", &self.applied)
            .finish_non_exhaustive()
    }
}

/// Reads an exported state in chunks. Dropping it releases the state.
pub trait SnapshotReader: Send + 'static {
    /// Returns the next chunk, of up to about a megabyte, or `None` after the last one. May block.
    ///
    /// # Errors
    /// The state cannot be read. The receiver then installs none of it.
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>>;

    /// Returns whether the state is known to be damaged, so that it cannot replace another damaged one.
    fn is_damaged(&self) -> bool {
        false
    }
}

/// Collects snapshots beside the state, while the state is in use.
pub trait Staging: Send + Sync + 'static {
    /// Starts to collect another snapshot. Several can be in progress at the same time. May block.
    ///
    /// # Errors
    /// There is no room for the snapshot, or this machine accepts none.
    fn begin(&self) -> io::Result<Box<dyn Stage>>;
}

/// A snapshot that is being received. Dropping it before it is finished deletes it.
pub trait Stage: Send + 'static {
    /// Adds the next chunk, as returned by [`SnapshotReader::next_chunk`]. May block.
    ///
    /// # Errors
    /// The chunk is invalid or cannot be stored.
    fn write(&mut self, chunk: Bytes) -> io::Result<()>;

    /// Completes a snapshot after its last chunk. May block.
    ///
    /// # Errors
    /// The snapshot is invalid or cannot be stored.
    fn finish(self: Box<Self>) -> io::Result<StagedState>;
}

/// A completely received state, of a type that only the [`Machine`] knows. Dropping it before it is installed deletes
/// it.
pub struct StagedState(pub Box<dyn Any + Send>);

impl fmt::Debug for StagedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StagedState")
    }
}

/// The content of a snapshot, as openraft passes it around.
pub(crate) enum SnapshotContent {
    /// No content: a checkpoint of this replica itself.
    Checkpoint,
    /// A state to send to another replica.
    Exported(Box<dyn SnapshotReader>),
    /// A state received from another replica.
    Staged(StagedState),
}

impl SnapshotContent {
    /// Returns the received state. An exported one is collected first, which happens between replicas that share a
    /// process.
    ///
    /// # Errors
    /// The state cannot be read or stored, or the snapshot has no content.
    pub(crate) fn stage(self, staging: &dyn Staging) -> io::Result<StagedState> {
        let mut chunks = match self {
            Self::Checkpoint => return Err(io::Error::other("a checkpoint has no content")),
            Self::Staged(state) => return Ok(state),
            Self::Exported(chunks) => chunks,
        };
        let mut stage = staging.begin()?;
        while let Some(chunk) = chunks.next_chunk()? {
            stage.write(chunk)?;
        }
        stage.finish()
    }
}

impl fmt::Debug for SnapshotContent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Checkpoint => "Checkpoint",
            Self::Exported(_) => "Exported",
            Self::Staged(_) => "Staged",
        })
    }
}

/// An error after which a [`Machine`] cannot continue: its storage has failed, or an entry is invalid.
#[derive(Debug, thiserror::Error)]
#[error("the replicated state machine failed: {0}")]
pub struct MachineFault(#[source] Box<dyn Error + Send + Sync>);

impl MachineFault {
    /// Wraps the reason.
    pub fn new(reason: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self(reason.into())
    }
}
