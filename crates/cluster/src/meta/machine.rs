//! The state machine of the meta group: the catalog in memory, and in a file that is written as a whole.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use longhaul_replication::{
    Applied, Checkpoint, GroupLog, Machine, MachineFault, Position, Snapshot, SnapshotReader,
    Stage, StagedState, Staging, read_commands,
};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::State;
use crate::catalog::{Catalog, Reply};
use crate::codec::{decode_entry, decode_file, decode_state, encode_file, encode_state};
use crate::durable_file::DurableFile;

/// Number of replies that wait for their proposers; more than proposals can be in progress.
const REPLIES_MAX: usize = 1_024;

/// Chunk size of a state that is sent to another replica, in bytes.
const CHUNK_BYTES: usize = 512 << 10;

/// Largest state that is accepted from another replica, in bytes.
const STATE_BYTES_MAX: usize = 256 << 20;

/// Time between two attempts to write to a full disk.
const ROOM_PAUSE: Duration = Duration::from_millis(500);

/// A catalog, and an index of the log as of which it is in effect.
pub type Version = (u64, Arc<Catalog>);

/// The state as other parts of this node see it. Clones share it.
#[derive(Clone)]
pub(super) struct Copy(Arc<Shown>);

struct Shown {
    catalog: watch::Sender<Option<Arc<Catalog>>>,
    /// The catalog again, with an index as of which it is exactly this. It changes only with the catalog.
    versioned: watch::Sender<Option<Version>>,
    /// Index of the last entry that was applied.
    applied: watch::Sender<Option<u64>>,
    replies: Mutex<VecDeque<(Position, Reply)>>,
}

impl Copy {
    fn of(state: &State) -> Self {
        let applied = state.applied.position.map(|position| position.index);
        Self(Arc::new(Shown {
            catalog: watch::Sender::new(state.catalog.clone()),
            versioned: watch::Sender::new(applied.zip(state.catalog.clone())),
            applied: watch::Sender::new(applied),
            replies: Mutex::default(),
        }))
    }

    pub(super) fn catalog(&self) -> watch::Receiver<Option<Arc<Catalog>>> {
        self.0.catalog.subscribe()
    }

    pub(super) fn versions(&self) -> watch::Receiver<Option<Version>> {
        self.0.versioned.subscribe()
    }

    pub(super) fn applied(&self) -> watch::Receiver<Option<u64>> {
        self.0.applied.subscribe()
    }

    /// Returns the reply to an entry that was proposed and applied here. Each reply can be taken once.
    pub(super) fn take_reply(&self, position: Position) -> Option<Reply> {
        let mut replies = self.0.replies.lock();
        let found = replies.iter().position(|(at, _)| *at == position)?;
        replies.remove(found).map(|(_, reply)| reply)
    }

    /// Publishes a state: first the catalog, then its index, so that a caller that waits for an index finds the
    /// catalog.
    fn show(&self, state: &State) {
        let is_modified = self.0.catalog.send_if_modified(|shown| {
            let modified = match (&*shown, &state.catalog) {
                (Some(shown), Some(now)) => !Arc::ptr_eq(shown, now),
                (shown, now) => shown.is_some() != now.is_some(),
            };
            if modified {
                shown.clone_from(&state.catalog);
            }
            modified
        });
        let applied = state.applied.position.map(|position| position.index);
        if is_modified {
            let version = applied.zip(state.catalog.clone());
            self.0.versioned.send_replace(version);
        }
        self.0.applied.send_replace(applied);
    }
}

/// The encoded state of the newest finished checkpoint, and the last entry in it.
type Durable = Arc<Mutex<Option<(Applied, Bytes)>>>;

/// The state machine of one replica.
pub(super) struct CatalogMachine {
    state: State,
    copy: Copy,
    file: DurableFile,
    durable: Durable,
}

/// Writes the state. Waits while the disk is full, because all entries are still in the log.
fn write(file: &DurableFile, state: &Bytes) -> Result<(), MachineFault> {
    let content = encode_file(state);
    loop {
        match file.replace(&content) {
            Err(error) if error.is_full() => thread::sleep(ROOM_PAUSE),
            done => return done.map_err(MachineFault::new),
        }
    }
}

/// Returns the catalog in a node's file, which may lack the latest changes. Blocks.
///
/// # Errors
/// The file is damaged.
pub fn read_checkpoint(file: DurableFile) -> Result<Option<Arc<Catalog>>, MachineFault> {
    Ok(CatalogMachine::open(file)?.state.catalog)
}

/// Returns the catalog of a node that does not run: that in its file, with all entries of its log, committed or not. Blocks.
///
/// # Errors
/// The file or the log is damaged.
pub fn read_stopped(file: DurableFile, log: &GroupLog) -> Result<Option<Version>, MachineFault> {
    let mut state = CatalogMachine::open(file)?.state;
    let first = state.applied.position.map_or(0, |it| it.index + 1);
    let entries = read_commands(log, first..=u64::MAX, u64::MAX).map_err(MachineFault::new)?;
    for entry in entries.iter().filter(|it| !it.is_empty()) {
        let (request, command) = decode_entry(entry).map_err(MachineFault::new)?;
        state.apply(request, command);
    }
    let last = (first + entries.len() as u64).saturating_sub(1);
    Ok(state.catalog.map(|catalog| (last, catalog)))
}

impl CatalogMachine {
    /// Reads the state from the file, if there is one.
    pub(super) fn open(file: DurableFile) -> Result<Self, MachineFault> {
        let content = file.read().map_err(MachineFault::new)?;
        let encoded = content.map(|content| decode_file(&content)).transpose();
        let encoded = encoded.map_err(MachineFault::new)?;
        let state = encoded.as_deref().map(decode_state).transpose();
        let state = state.map_err(MachineFault::new)?.unwrap_or_default();
        let durable = encoded.map(|encoded| (state.applied.clone(), encoded));
        Ok(Self {
            copy: Copy::of(&state),
            state,
            file,
            durable: Arc::new(Mutex::new(durable)),
        })
    }

    pub(super) fn copy(&self) -> Copy {
        self.copy.clone()
    }

    fn advance_to(&mut self, position: Position) {
        self.state.applied.position = Some(position);
        self.copy.show(&self.state);
    }
}

impl Machine for CatalogMachine {
    fn applied(&self) -> Applied {
        self.state.applied.clone()
    }

    fn apply(&mut self, position: Position, commands: Bytes) -> Result<(), MachineFault> {
        let (request, command) = decode_entry(&commands).map_err(MachineFault::new)?;
        let reply = self.state.apply(request, command);
        {
            let mut replies = self.copy.0.replies.lock();
            if replies.len() >= REPLIES_MAX {
                replies.pop_front();
            }
            replies.push_back((position, reply));
        }
        self.advance_to(position);
        Ok(())
    }

    fn apply_membership(
        &mut self,
        position: Position,
        membership: Bytes,
    ) -> Result<(), MachineFault> {
        self.state.applied.membership = Some(membership);
        self.advance_to(position);
        Ok(())
    }

    fn advance(&mut self, position: Position) -> Result<(), MachineFault> {
        self.advance_to(position);
        Ok(())
    }

    fn checkpoint(&mut self) -> Result<Checkpoint, MachineFault> {
        let (state, file, durable) = (self.state.clone(), self.file.clone(), self.durable.clone());
        Ok(Box::new(move || {
            let encoded = encode_state(&state);
            write(&file, &encoded)?;
            *durable.lock() = Some((state.applied, encoded));
            Ok(())
        }))
    }

    fn export(&mut self) -> Result<Option<Snapshot>, MachineFault> {
        let durable = self.durable.lock().clone();
        Ok(durable.map(|(applied, rest)| Snapshot {
            applied,
            chunks: Box::new(Chunks(rest)),
        }))
    }

    fn staging(&self) -> Arc<dyn Staging> {
        Arc::new(Gather)
    }

    fn install(&mut self, applied: Applied, staged: StagedState) -> Result<(), MachineFault> {
        let staged = staged.0.downcast::<State>();
        let staged = staged
            .map_err(|_| MachineFault::new("the staged state is not one of the meta group"))?;
        let state = State { applied, ..*staged };
        let encoded = encode_state(&state);
        write(&self.file, &encoded)?;
        *self.durable.lock() = Some((state.applied.clone(), encoded));
        self.state = state;
        self.copy.show(&self.state);
        Ok(())
    }
}

/// The part of an encoded state that has not been sent yet.
struct Chunks(Bytes);

impl SnapshotReader for Chunks {
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        let next = self.0.split_to(self.0.len().min(CHUNK_BYTES));
        Ok((!next.is_empty()).then_some(next))
    }
}

/// Collects a state in memory, because it is small.
struct Gather;

impl Staging for Gather {
    fn begin(&self) -> io::Result<Box<dyn Stage>> {
        Ok(Box::new(StateBuffer(Vec::new())))
    }
}

struct StateBuffer(Vec<u8>);

impl Stage for StateBuffer {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        if self.0.len() + chunk.len() > STATE_BYTES_MAX {
            return Err(io::Error::other(format!(
                "the state is larger than {STATE_BYTES_MAX} bytes"
            )));
        }
        self.0.extend_from_slice(&chunk);
        Ok(())
    }

    fn finish(self: Box<Self>) -> io::Result<StagedState> {
        let state = decode_state(&self.0);
        let state = state.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        Ok(StagedState(Box::new(state)))
    }
}
