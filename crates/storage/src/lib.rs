//! Storage of a node: the state of its partition replicas, in memory and, after each checkpoint, on disk.
//!
//! ```text
//!   engine ──typed records──► tables::PartitionTables ──bytes──► rows::Rows ─┬─ rocks::RocksRows   on disk
//!                                  │        │                               └─ mem::MemRows       for simulation
//!                               records    keys                 the same contract, checked by `conformance`
//! ```
//!
//! All functions are synchronous, so the caller decides which thread blocks. The crate starts no threads except those
//! of RocksDB. Rows that were not flushed before a crash are recovered from the write-ahead log (`longhaul-wal`); this
//! crate only encodes the content of its entries: [`records::encode_batch`]. `docs/internals/storage.md` describes the
//! formats.

mod chunks;
pub mod config;
#[cfg(any(test, feature = "testing"))]
pub mod conformance;
mod damage;
mod division;
mod fault;
pub mod keys;
pub mod mem;
pub mod records;
pub mod repartition;
pub mod rocks;
pub mod rows;
pub mod salvage;
pub mod tables;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod transfer;
mod waiting;

pub use config::Config;
pub use damage::{Damage, OnMetadataDamage, Scrub, means_damage, says_damaged};
pub use division::{Division, Whole};
pub use fault::is_full;
pub use mem::MemStore;
pub use rocks::RocksStore;
pub use rows::{Rows, RowsView, Store};
pub use tables::{
    ActivityGap, OpenActivities, OpenGroup, OpenInstances, PartitionTables, QuerySnapshot, Reading,
    Running, SpilledChanges, Unindexed,
};
pub use transfer::{Arrived, Incoming, Outgoing};
pub use waiting::SLICE_ROWS as INDEX_SLICE_ROWS;
