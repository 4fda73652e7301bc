//! A store in memory with the same contract as the store on disk, for tests and simulation.
//!
//! Like the store on disk, it loses rows that were not flushed when the node crashes. Here, the test decides when that
//! happens.

mod rows;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::tables::TableFault;
use longhaul_types::PartitionId;
use parking_lot::Mutex;
pub use rows::MemRows;

use crate::chunks::{ChunkedStaging, Chunking};
use crate::rows::{CompleteRows, Halves, Rows, StagedRows, Store};

/// So small that tests and the simulation chunk most instances.
const CHUNK_BYTES_MIN: usize = 160;

/// The rows of all partitions of a node. Clones share them, as successive processes share a disk.
#[derive(Clone, Default)]
pub struct MemStore {
    node: Arc<Mutex<Node>>,
}

#[derive(Default)]
struct Node {
    facts: BTreeMap<Vec<u8>, Bytes>,
    partitions: BTreeMap<PartitionId, Arc<MemRows>>,
}

impl MemStore {
    /// Creates an empty store.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Removes everything that was not flushed, as a crash of the node does.
    pub fn crash(&self) {
        for rows in self.node.lock().partitions.values() {
            rows.crash();
        }
    }

    /// Returns the rows of a partition as they are stored. Unlike [`Store::partition`], it does not join instances with their payloads.
    #[must_use]
    pub fn rows(&self, partition: PartitionId) -> Arc<MemRows> {
        let mut node = self.node.lock();
        let rows = node.partitions.entry(partition);
        Arc::clone(rows.or_insert_with(|| Arc::new(MemRows::of(BTreeMap::new()))))
    }
}

impl Store for MemStore {
    fn partition(&self, partition: PartitionId) -> Result<Arc<dyn Rows>, TableFault> {
        Ok(CHUNKING.wrap(self.rows(partition)))
    }

    fn stage(&self, partition: PartitionId) -> Result<Box<dyn StagedRows>, TableFault> {
        let stored = MemStaged {
            store: self.clone(),
            partition,
            rows: BTreeMap::new(),
        };
        Ok(Box::new(ChunkedStaging {
            stored,
            chunking: CHUNKING,
        }))
    }

    fn halves(
        &self,
        parent: PartitionId,
        child: PartitionId,
    ) -> Result<Box<dyn Halves>, TableFault> {
        let halves = [parent, child].map(|id| (id, Arc::new(MemRows::of(BTreeMap::new()))));
        Ok(Box::new(MemHalves {
            store: self.clone(),
            halves,
            replaced: None,
        }))
    }

    fn partitions(&self) -> Result<Vec<PartitionId>, TableFault> {
        Ok(self.node.lock().partitions.keys().copied().collect())
    }

    fn remove(&self, partition: PartitionId) -> Result<(), TableFault> {
        if let Some(old) = self.node.lock().partitions.remove(&partition) {
            old.retire();
        }
        Ok(())
    }

    fn node_fact(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        Ok(self.node.lock().facts.get(key).cloned())
    }

    fn put_node_fact(&self, key: &[u8], value: &[u8]) -> Result<(), TableFault> {
        self.node
            .lock()
            .facts
            .insert(key.to_vec(), Bytes::copy_from_slice(value));
        Ok(())
    }
}

const CHUNKING: Chunking = Chunking {
    bytes_min: CHUNK_BYTES_MIN,
};

/// Collects rows from another node.
struct MemStaged {
    store: MemStore,
    partition: PartitionId,
    rows: BTreeMap<Vec<u8>, Bytes>,
}

impl StagedRows for MemStaged {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), TableFault> {
        self.rows
            .insert(key.to_vec(), Bytes::copy_from_slice(value));
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<Box<dyn CompleteRows>, TableFault> {
        Ok(self)
    }
}

impl CompleteRows for MemStaged {
    fn install(self: Box<Self>) -> Result<Arc<dyn Rows>, TableFault> {
        let Self {
            store,
            partition,
            rows,
        } = *self;
        let new = Arc::new(MemRows::of(rows));
        if let Some(old) = store
            .node
            .lock()
            .partitions
            .insert(partition, Arc::clone(&new))
        {
            old.retire();
        }
        Ok(new)
    }
}

struct MemHalves {
    store: MemStore,
    halves: [(PartitionId, Arc<MemRows>); 2],
    replaced: Option<Arc<MemRows>>,
}

impl Halves for MemHalves {
    fn rows(&self) -> [Arc<dyn Rows>; 2] {
        self.halves.clone().map(|(_, rows)| CHUNKING.wrap(rows))
    }

    fn install(&mut self, with_child: bool) -> Result<(), TableFault> {
        let [(parent, lower), (child, upper)] = self.halves.clone();
        let partitions = &mut self.store.node.lock().partitions;
        self.replaced = partitions.insert(parent, lower);
        if with_child {
            partitions.entry(child).or_insert(upper);
        }
        Ok(())
    }
}

impl Drop for MemHalves {
    fn drop(&mut self) {
        self.replaced.iter().for_each(|rows| rows.retire());
    }
}
