//! Snapshots of the partition's state that are sent to other replicas or received from them.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::TableFault;
use longhaul_replication::{
    Applied, Position, Snapshot, SnapshotReader, Stage, StagedState, Staging,
};
use longhaul_storage::{Arrived, Incoming, Outgoing, Rows, Store};
use longhaul_types::PartitionId;

/// Returns a snapshot as of the last written checkpoint; `None` before the first one.
pub(crate) fn export(rows: &dyn Rows) -> Result<Option<Snapshot>, TableFault> {
    let outgoing = Outgoing::open(rows)?;
    Ok(outgoing.map(|outgoing| Snapshot {
        applied: applied(outgoing.applied(), outgoing.membership()),
        chunks: Box::new(Reader {
            outgoing,
            is_damaged: rows.is_damaged(),
        }),
    }))
}

/// Returns where snapshots of other replicas are staged. Without a store they are rejected.
pub(crate) fn staging(id: PartitionId, store: Option<Arc<dyn Store>>) -> Arc<dyn Staging> {
    match store {
        Some(store) => Arc::new(StoreStaging { id, store }),
        None => Arc::new(NoStaging),
    }
}

/// Returns the received state if its position and membership are those that were announced.
pub(crate) fn arrived(announced: &Applied, state: StagedState) -> io::Result<Arrived> {
    let other = || io::Error::other("the received snapshot is not one of this partition");
    let arrived = state.0.downcast::<Arrived>().map_err(|_| other())?;
    let found = applied(arrived.applied(), arrived.membership());
    if found != *announced {
        return Err(io::Error::other(format!(
            "the received snapshot ends at {:?}, but {:?} was announced",
            found.position, announced.position
        )));
    }
    Ok(*arrived)
}

fn applied(
    position: Option<longhaul_storage::records::Position>,
    membership: Option<&Bytes>,
) -> Applied {
    Applied {
        position: position.map(|it| Position {
            term: it.term,
            index: it.index,
        }),
        membership: membership.cloned(),
    }
}

struct Reader {
    outgoing: Outgoing,
    is_damaged: bool,
}

impl SnapshotReader for Reader {
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        self.outgoing.next_chunk().map_err(io::Error::other)
    }

    fn is_damaged(&self) -> bool {
        self.is_damaged
    }
}

struct StoreStaging {
    id: PartitionId,
    store: Arc<dyn Store>,
}

impl Staging for StoreStaging {
    fn begin(&self) -> io::Result<Box<dyn Stage>> {
        let incoming = Incoming::begin(&*self.store, self.id).map_err(io::Error::other)?;
        Ok(Box::new(StoreStage(incoming)))
    }
}

struct StoreStage(Incoming);

impl Stage for StoreStage {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        self.0.write(&chunk).map_err(io::Error::other)
    }

    fn finish(self: Box<Self>) -> io::Result<StagedState> {
        let arrived = self.0.finish().map_err(io::Error::other)?;
        Ok(StagedState(Box::new(arrived)))
    }
}

/// Rejects all snapshots.
struct NoStaging;

impl Staging for NoStaging {
    fn begin(&self) -> io::Result<Box<dyn Stage>> {
        Err(io::Error::other("this replica does not accept snapshots"))
    }
}

pub(crate) fn storage_position(position: Position) -> longhaul_storage::records::Position {
    longhaul_storage::records::Position {
        term: position.term,
        index: position.index,
    }
}
