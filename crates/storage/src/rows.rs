//! Traits of a store, which holds ordered rows of bytes for each partition replica and for the node.
//!
//! ```text
//!                    Store (one per node)            Rows (one per partition replica)
//! on disk            rocks::RocksStore               rocks::RocksRows
//! in memory          mem::MemStore                   mem::MemRows
//!
//!                                                    StagedRows, CompleteRows (received from another node)
//!                                                    RowsView (a snapshot)
//!                                                      └─ Cursor (walks a range of it)
//! ```
//!
//! Writes are atomic and visible immediately, but durable only after [`Rows::flush`]. The store may also flush earlier.
//! After a crash, the rows have the state after one of the writes: the last one that was flushed, or a later one. Every
//! error is a fault: the store is broken, and the replicas that use it must stop. The exception is [`Damage`], which
//! affects only some rows of one replica.

mod batch;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

pub use batch::{Operation, RowBatch};
use bytes::Bytes;
use longhaul_engine::tables::TableFault;
use longhaul_types::PartitionId;

use crate::damage::{Damage, OnMetadataDamage, Scrub};

/// A key and its value.
pub type Row = (Bytes, Bytes);

/// The rows of one partition replica, ordered by key byte by byte.
pub trait Rows: Send + Sync {
    /// Returns the value of a row.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault>;

    /// Returns the value of a row like [`Rows::get`], but may leave the payloads and history events of an inactive instance empty
    /// to avoid reading them. A payload that is present stays present.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn get_outline(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        self.get(key)
    }

    /// Returns a durable value of a row: the one that a crash now would leave, or an older one.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn get_durable(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault>;

    /// Returns up to `limit` rows whose keys begin with `prefix` and come after the key `after`, in order.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Row>, TableFault>;

    /// Returns a snapshot of the rows. Later writes do not change it.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn view(&self) -> Result<Box<dyn RowsView>, TableFault>;

    /// Performs all operations of the batch or none. They are not durable yet.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn write(&self, batch: RowBatch) -> Result<(), TableFault>;

    /// Makes everything written so far durable.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn flush(&self) -> Result<(), TableFault>;

    /// Returns whether [`Store::damage`] lists these rows.
    fn is_damaged(&self) -> bool {
        false
    }
}

/// A snapshot of the rows of one partition replica. Drop it soon, because the store keeps older versions of rows for
/// it.
///
/// A view stays readable after the rows were replaced or removed.
pub trait RowsView: Send + Sync {
    /// Returns the value of a row.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault>;

    /// See [`Rows::get_outline`].
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn get_outline(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        self.get(key)
    }

    /// Returns a cursor over the rows in `range`, in ascending order.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn walk(&self, range: Range<Vec<u8>>) -> Result<Box<dyn Cursor + '_>, TableFault>;

    /// Returns a cursor over the rows in `range`, in descending order.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn walk_back(&self, range: Range<Vec<u8>>) -> Result<Box<dyn Cursor + '_>, TableFault>;
}

/// A position in a range of rows, which begins at the first row of the walk.
pub trait Cursor {
    /// Returns key and value of the current row; `None` after the last one.
    fn row(&self) -> Option<(&[u8], &[u8])>;

    /// Moves to the next row of the walk.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn advance(&mut self) -> Result<(), TableFault>;
}

/// Called with the error of a full disk, on the thread of the write. It may block.
pub type OnFullDisk = Box<dyn Fn(&str) + Send + Sync>;

/// The rows of all partition replicas of a node, and metadata of the node itself, called facts.
///
/// The provided functions are those of a store without files.
pub trait Store: Send + Sync {
    /// Returns the rows of a partition, which has none at first.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn partition(&self, partition: PartitionId) -> Result<Arc<dyn Rows>, TableFault>;

    /// Begins to collect rows that will replace those of `partition`. They are stored separately until they are
    /// installed. Several collections for the same partition may exist at a time.
    ///
    /// # Errors
    /// [`TableFault`] if they cannot be stored.
    fn stage(&self, partition: PartitionId) -> Result<Box<dyn StagedRows>, TableFault>;

    /// Creates empty rows for the two halves of `parent`. They are stored separately until they are installed.
    ///
    /// # Errors
    /// [`TableFault`] if they cannot be stored.
    fn halves(
        &self,
        parent: PartitionId,
        child: PartitionId,
    ) -> Result<Box<dyn Halves>, TableFault>;

    /// Returns the partitions that were opened in this store and not removed, even if they have no rows.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn partitions(&self) -> Result<Vec<PartitionId>, TableFault>;

    /// Removes all rows of a partition, durably and atomically: a crash leaves either all of them or none. Does nothing
    /// if there are none. Handles to them fail afterwards. If the partition is opened again, it is empty.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn remove(&self, partition: PartitionId) -> Result<(), TableFault>;

    /// Returns a fact of the node.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn node_fact(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault>;

    /// Stores a fact of the node. It is durable when this returns. This is slow, so use it only for facts that change
    /// rarely.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn put_node_fact(&self, key: &[u8], value: &[u8]) -> Result<(), TableFault>;

    /// Makes writes block forever on a full disk instead of failing, so that their callers keep serving reads. The first such write
    /// calls `on_full`. In either case, a store whose disk was full writes nothing more until it is opened again.
    fn halt_when_full(&self, _on_full: OnFullDisk) {}

    /// Returns about how many bytes of writes are only in memory.
    fn unflushed_bytes(&self) -> u64 {
        0
    }

    /// Returns the partitions in whose files any read has met damage, also before the store was opened. A partition is listed until
    /// its rows are replaced or removed, or a scrub finds them intact.
    fn damage(&self) -> BTreeMap<PartitionId, Damage> {
        BTreeMap::new()
    }

    /// Returns whether a compaction has met damage, so that the store rejects all writes until it is opened again. The damage is
    /// then known, and not met again.
    fn is_halted_by_damage(&self) -> bool {
        false
    }

    /// Sets the function that is called, from any thread, after either of these two has changed. Only the first call has an effect.
    fn on_damage(&self, _notify: Box<dyn Fn() + Send + Sync>) {}

    /// Sets the function that is called when a read, a compaction or the scrub meets damage in the node's own metadata, before the
    /// error is returned. Only the first call has an effect.
    fn on_metadata_damage(&self, _report: OnMetadataDamage) {}

    /// Looks for the damaged files of a partition, unless some are known. Blocks for a long time.
    fn locate_damage(&self, _partition: PartitionId) {}

    /// Begins a pass over all files. Returns `None` if the store has no files.
    fn scrub(&self) -> Option<Box<dyn Scrub>> {
        None
    }

    /// Returns the size of a partition's files, in bytes; 0 if it has none.
    fn file_bytes(&self, _partition: PartitionId) -> u64 {
        0
    }

    /// Returns an estimate of the bytes that compactions of a partition have to rewrite to catch up.
    fn pending_compaction_bytes(&self, _partition: PartitionId) -> u64 {
        0
    }

    /// Returns how long the store has been delaying writes so that flushes and compactions can catch up, or `None` if it has
    /// not done so recently.
    fn write_stall(&self) -> Option<Duration> {
        None
    }

    /// Rewrites a partition's files without the rows that were removed or replaced. Their payloads stay in files that are mostly still in
    /// use. Merges small files. Blocks for a long time. Returns whether it has got to the end: see [`Store::end_compactions`].
    #[must_use]
    fn compact(&self, _partition: PartitionId) -> bool {
        true
    }

    /// Returns whether [`Store::compact`] should be called, because removed payloads take up much of a partition's files, or because it
    /// has too many small ones.
    fn needs_compaction(&self, _partition: PartitionId) -> bool {
        false
    }

    /// Removes the payloads that [`Store::compact`] has left in the files. Blocks for a long time. Returns whether they are all gone.
    #[must_use]
    fn erase_garbage(&self, _partition: PartitionId) -> bool {
        true
    }

    /// Returns a function that tells whether all views are closed that can see rows which were removed before this call. Until then,
    /// [`Store::compact`] keeps those rows, in any partition.
    fn watch_older_views(&self) -> Box<dyn Fn() -> bool + Send + Sync> {
        Box::new(|| true)
    }

    /// Removes the keys of files that no longer exist from the store's own bookkeeping. Call it after [`Store::compact`] to erase
    /// removed keys, too. Blocks.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken or closing.
    fn erase_old_keys(&self) -> Result<(), TableFault> {
        Ok(())
    }

    /// Makes present and future calls of [`Store::compact`] return early. Nothing can be flushed afterwards.
    fn end_compactions(&self) {}

    /// Returns a function that tells whether the store's files are closed. That is so after its last handle was dropped,
    /// including those of its rows.
    fn watch_closing(&self) -> Box<dyn Fn() -> bool + Send + Sync> {
        Box::new(|| true)
    }
}

/// Collects rows that will replace those of a partition. If this is dropped, they are removed.
pub trait StagedRows: Send {
    /// Adds the next row. Keys must be in ascending order without duplicates.
    ///
    /// # Errors
    /// [`TableFault`] if it cannot be stored.
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), TableFault>;

    /// Ends the collection and makes the rows durable.
    ///
    /// # Errors
    /// [`TableFault`] if they cannot be made durable.
    fn finish(self: Box<Self>) -> Result<Box<dyn CompleteRows>, TableFault>;
}

/// The complete rows that can replace those of a partition. If this is dropped, they are removed.
pub trait CompleteRows: Send {
    /// Replaces the rows of the partition by these, durably and atomically: a crash leaves either the old rows or
    /// these. Handles to the old rows fail afterwards.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn install(self: Box<Self>) -> Result<Arc<dyn Rows>, TableFault>;
}

/// The rows into which those of a partition are divided. When this is dropped, the rows that are not in use are removed: the
/// halves, or after [`Halves::install`] the parent's earlier ones. That may take a while.
pub trait Halves: Send {
    /// Returns the rows of the parent's half and of the child's.
    fn rows(&self) -> [Arc<dyn Rows>; 2];

    /// Puts the flushed rows into use, durably and atomically: a crash leaves one whole partition or two halves. The child's are
    /// left out unless `with_child` is set, and if the store has rows of the child already.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    fn install(&mut self, with_child: bool) -> Result<(), TableFault>;
}
