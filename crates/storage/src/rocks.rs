//! The store on disk: one RocksDB database for a node.
//!
//! ```text
//! column family   holds                                     written
//! default         nothing
//! node            current incarnations, facts of the node   rarely, flushed immediately
//! p<P>-<I>        incarnation I of partition P              by checkpoints, flushed by the caller or when large
//! ```
//!
//! RocksDB's own write-ahead log is never used, because the node's log holds everything that is not flushed yet. A
//! partition is one column family for three reasons: its flush is atomic, dropping it is cheap, and a snapshot can be
//! ingested into a new one while the old one is still complete.

mod blob_files;
mod damage;
mod disk_full;
mod halves;
mod manifest;
mod node_metadata;
mod options;
mod rows;
mod scrub;
mod staging;
mod stalls;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use longhaul_engine::tables::TableFault;
use longhaul_types::PartitionId;
use parking_lot::Mutex;
use rocksdb::properties::{self, PropName};
use rocksdb::{
    BottommostLevelCompaction, BoundColumnFamily, ColumnFamilyDescriptor, CompactOptions,
    DBWithThreadMode, MultiThreaded, Options,
};
pub use rows::RocksRows;

use crate::chunks::{ChunkedStaging, Chunking};
use crate::config::Config;
use crate::damage::{Damage, OnMetadataDamage, Scrub};
use crate::fault::fault;
use crate::rows::{Halves, OnFullDisk, Rows, StagedRows, Store};
use blob_files::BlobFiles;
use damage::Marks;
use disk_full::Room;
pub(crate) use disk_full::says_full;
use options::{BLOB_BYTES_MIN, Tuning};
use staging::RocksStaged;
use stalls::Stalls;

/// The name of the file that a RocksDB directory always has.
const CURRENT_FILE: &str = "CURRENT";

/// Each chunk is large enough for a blob file.
const CHUNKING: Chunking = Chunking {
    bytes_min: BLOB_BYTES_MIN,
};

/// Rows of all partitions of a node, in RocksDB. Clones share the database, which is closed with the last handle.
#[derive(Clone)]
pub struct RocksStore {
    database: Arc<Database>,
}

pub(crate) struct Database {
    db: DBWithThreadMode<MultiThreaded>,
    tuning: Tuning,
    /// Locked while blob files are rewritten, which changes the options of their column family. Holds the names of the
    /// column families in which automatic garbage collection is switched on.
    collecting: Mutex<BTreeSet<String>>,
    /// Locked while column families are created, switched or dropped. Holds the number of each partition's last
    /// incarnation that was created since the database was opened. Numbers are not reused, so a handle to a dropped
    /// column family never finds a later one of the same name.
    families: Mutex<Numbers>,
    /// Number of stagings that were begun since the database was opened.
    stagings: AtomicU64,
    room: Room,
    marks: Marks,
    stalls: Mutex<Stalls>,
    ends_compactions: AtomicBool,
    /// Dropped after `db`.
    open: Arc<()>,
}

type Numbers = BTreeMap<PartitionId, u64>;

/// One incarnation of a partition, which is stored in a column family of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Incarnation {
    partition: PartitionId,
    number: u64,
}

impl RocksStore {
    /// Opens the database in `dir`, or creates one. Removes what interrupted imports have left behind.
    ///
    /// # Errors
    /// [`TableFault`] if the configuration is invalid, or if the database cannot be opened or is damaged. Also if the
    /// disk is full ([`crate::is_full`]).
    pub fn open(dir: &Path, config: &Config) -> Result<Self, TableFault> {
        let location = format!("database {}", dir.display());
        config
            .validate()
            .map_err(|invalid| fault(&location, invalid))?;
        let first: Vec<_> = (0..config.first_partitions)
            .map(|id| Incarnation {
                partition: PartitionId(id),
                number: 1,
            })
            .collect();
        let is_new = !dir.join(CURRENT_FILE).exists();
        let names = if !is_new {
            DBWithThreadMode::<MultiThreaded>::list_cf(&Options::default(), dir)
                .map_err(|error| fault(&location, error))?
        } else {
            first.iter().map(|copy| copy.name()).collect()
        };
        let copies: Vec<_> = names
            .iter()
            .filter_map(|name| Incarnation::parse(name))
            .collect();
        let tuning = Tuning::new(config, copies.len());
        let options = tuning.database();
        let marks = Marks::load(dir, &copies);
        let families: Vec<ColumnFamilyDescriptor> = names
            .iter()
            .map(|name| ColumnFamilyDescriptor::new(name, family_options(&tuning, &marks, name)))
            .collect();
        let db = DBWithThreadMode::open_cf_descriptors(&options, dir, families)
            .inspect_err(|error| {
                if says_full(error.as_ref()) {
                    disk_full::remove_drafts(dir);
                }
            })
            .map_err(|error| fault(&location, error))?;
        let database = Database {
            db,
            tuning,
            collecting: Mutex::default(),
            families: Mutex::default(),
            stagings: AtomicU64::new(0),
            room: Room::new(),
            marks,
            stalls: Mutex::default(),
            ends_compactions: AtomicBool::new(false),
            open: Arc::new(()),
        };
        staging::clear(dir)?;
        database.prepare_facts()?;
        if is_new && !first.is_empty() {
            database.make_current(&first)?;
        }
        for copy in copies {
            if database.current(copy.partition)? != Some(copy) {
                database.drop_copy(copy)?;
            }
        }
        database.check_sizes(|_| true);
        Ok(Self {
            database: Arc::new(database),
        })
    }

    fn family_of(&self, partition: PartitionId) -> Option<Arc<BoundColumnFamily<'_>>> {
        let copy = self.database.current(partition).ok()??;
        self.database.family(&copy.name()).ok()
    }

    fn blob_files(&self, partition: PartitionId) -> Option<BlobFiles<'_>> {
        Some(BlobFiles::of(&self.database, self.family_of(partition)?))
    }

    /// Returns a numeric RocksDB property of a partition, or 0 if the store does not have the partition.
    fn property(&self, partition: PartitionId, name: &PropName) -> u64 {
        let family = self.family_of(partition);
        let value = family.and_then(|it| self.database.db.property_int_value_cf(&it, name).ok()?);
        value.unwrap_or(0)
    }

    /// Returns the rows of a partition as they are stored. Unlike [`Store::partition`], it does not join instances with their payloads.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn rows(&self, partition: PartitionId) -> Result<RocksRows, TableFault> {
        let mut numbers = self.database.families.lock();
        let copy = match self.database.current(partition)? {
            Some(copy) => copy,
            None => {
                let copy = self.database.next(&mut numbers, partition, None);
                self.database.create_copy(copy)?;
                self.database.make_current(&[copy])?;
                copy
            }
        };
        RocksRows::open(Arc::clone(&self.database), copy)
    }
}

#[cfg(test)]
impl RocksStore {
    /// Stops RocksDB from removing files.
    pub(crate) fn keep_files(&self) {
        self.database.db.disable_file_deletions().expect("allowed");
    }
}

impl Store for RocksStore {
    fn partition(&self, partition: PartitionId) -> Result<Arc<dyn Rows>, TableFault> {
        Ok(CHUNKING.wrap(Arc::new(self.rows(partition)?)))
    }

    fn stage(&self, partition: PartitionId) -> Result<Box<dyn StagedRows>, TableFault> {
        let number = self.database.stagings.fetch_add(1, Ordering::Relaxed);
        let database = Arc::clone(&self.database);
        Ok(Box::new(ChunkedStaging {
            stored: RocksStaged::begin(database, partition, number)?,
            chunking: CHUNKING,
        }))
    }

    fn halves(
        &self,
        parent: PartitionId,
        child: PartitionId,
    ) -> Result<Box<dyn Halves>, TableFault> {
        Ok(Box::new(halves::RocksHalves::create(
            Arc::clone(&self.database),
            [parent, child],
        )?))
    }

    fn partitions(&self) -> Result<Vec<PartitionId>, TableFault> {
        self.database.all_current()
    }

    fn remove(&self, partition: PartitionId) -> Result<(), TableFault> {
        let mut numbers = self.database.families.lock();
        let Some(copy) = self.database.current(partition)? else {
            return Ok(());
        };
        self.database.next(&mut numbers, partition, Some(copy));
        self.database.make_none_current(partition)?;
        // If the process ends before this, the next start drops the column family.
        self.database.drop_copy(copy)
    }

    fn node_fact(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        self.database.fact(&node_metadata::key(key))
    }

    fn put_node_fact(&self, key: &[u8], value: &[u8]) -> Result<(), TableFault> {
        self.database.put_fact(&node_metadata::key(key), value)
    }

    fn halt_when_full(&self, on_full: OnFullDisk) {
        self.database.room.halt_when_full(on_full);
    }

    fn unflushed_bytes(&self) -> u64 {
        self.database.tuning.buffered_bytes()
    }

    fn damage(&self) -> BTreeMap<PartitionId, Damage> {
        self.database.damage()
    }

    fn is_halted_by_damage(&self) -> bool {
        self.database.marks.is_halted()
    }

    fn on_damage(&self, notify: Box<dyn Fn() + Send + Sync>) {
        self.database.marks.listen(notify);
    }

    fn on_metadata_damage(&self, report: OnMetadataDamage) {
        self.database.marks.listen_for_metadata(report);
    }

    fn locate_damage(&self, partition: PartitionId) {
        if let Ok(Some(copy)) = self.database.current(partition) {
            self.database.locate_damage(&copy.name());
        }
    }

    fn scrub(&self) -> Option<Box<dyn Scrub>> {
        let pass = scrub::RocksScrub::new(Arc::clone(&self.database));
        Some(Box::new(pass))
    }

    fn file_bytes(&self, partition: PartitionId) -> u64 {
        self.property(partition, properties::LIVE_SST_FILES_SIZE)
            + self.blob_files(partition).map_or(0, |it| it.bytes())
    }

    fn pending_compaction_bytes(&self, partition: PartitionId) -> u64 {
        self.property(partition, properties::ESTIMATE_PENDING_COMPACTION_BYTES)
    }

    fn write_stall(&self) -> Option<Duration> {
        self.database.observe_stall()
    }

    fn compact(&self, partition: PartitionId) -> bool {
        // A compaction that reads a damaged file makes the whole database reject writes.
        let damage = self.damage().remove(&partition);
        if damage.as_ref().is_some_and(damage::is_in_table) {
            return false;
        }
        if let Some(family) = self.family_of(partition) {
            self.database.compact(&family);
            if damage.is_none() {
                BlobFiles::of(&self.database, family).collect_garbage();
            }
            self.database.check_compactions();
        }
        !self.database.ends_compactions.load(Ordering::Relaxed) && !self.database.room.was_full()
    }

    fn needs_compaction(&self, partition: PartitionId) -> bool {
        !self.damage().contains_key(&partition)
            && self
                .blob_files(partition)
                .is_some_and(|it| it.need_rewrite())
    }

    fn erase_garbage(&self, partition: PartitionId) -> bool {
        if self.damage().contains_key(&partition) {
            return false;
        }
        let files = self.blob_files(partition);
        let is_erased = files.is_none_or(|it| it.erase_garbage());
        self.database.check_compactions();
        is_erased
    }

    fn watch_older_views(&self) -> Box<dyn Fn() -> bool + Send + Sync> {
        let latest = self.database.db.latest_sequence_number();
        let database = Arc::downgrade(&self.database);
        Box::new(move || {
            let oldest = database
                .upgrade()
                .map(|it| it.db.property_int_value("rocksdb.oldest-snapshot-sequence"));
            // It is 0 if there is no snapshot, or if the oldest one is of an empty database.
            !matches!(oldest, Some(Ok(Some(oldest @ 1..))) if oldest < latest)
        })
    }

    fn erase_old_keys(&self) -> Result<(), TableFault> {
        self.database.replace_manifest()
    }

    fn end_compactions(&self) {
        self.database
            .ends_compactions
            .store(true, Ordering::Relaxed);
        self.database.db.cancel_all_background_work(false);
    }

    fn watch_closing(&self) -> Box<dyn Fn() -> bool + Send + Sync> {
        let open = Arc::downgrade(&self.database.open);
        Box::new(move || open.strong_count() == 0)
    }
}

impl Database {
    fn family(&self, name: &str) -> Result<Arc<BoundColumnFamily<'_>>, TableFault> {
        self.db
            .cf_handle(name)
            .ok_or_else(|| fault(name, "the column family does not exist"))
    }

    /// Checks whether RocksDB is stalling writes. Returns how long the current stall has lasted.
    fn observe_stall(&self) -> Option<Duration> {
        let symptoms = [
            properties::IS_WRITE_STOPPED,
            properties::ACTUAL_DELAYED_WRITE_RATE,
        ];
        let is_set = |name: &PropName| matches!(self.db.property_int_value(name), Ok(Some(1..)));
        let is_stalled = symptoms.into_iter().any(is_set);
        self.stalls.lock().observe(is_stalled, Instant::now())
    }

    /// Rewrites all SST files of a column family.
    fn compact(&self, family: &Arc<BoundColumnFamily<'_>>) {
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        self.db
            .compact_range_cf_opt(family, None::<&[u8]>, None::<&[u8]>, &options);
    }

    /// Returns the next incarnation of a partition. Its number is higher than that of the current one and of all that
    /// were created before.
    fn next(
        &self,
        numbers: &mut Numbers,
        partition: PartitionId,
        current: Option<Incarnation>,
    ) -> Incarnation {
        let last = numbers.entry(partition).or_default();
        *last = current.map_or(0, |copy| copy.number).max(*last) + 1;
        Incarnation {
            partition,
            number: *last,
        }
    }

    fn create_copy(&self, copy: Incarnation) -> Result<(), TableFault> {
        let name = copy.name();
        self.tuning.expect_partitions(self.all_current()?.len() + 1);
        let create = || self.db.create_cf(&name, &self.tuning.partition());
        let created = self.room.attempt(create);
        created.map_err(|error| fault(&name, error))
    }

    fn drop_copy(&self, copy: Incarnation) -> Result<(), TableFault> {
        let name = copy.name();
        let dropped = self.db.drop_cf(&name);
        self.marks.remove(&name);
        match dropped {
            // Nothing uses the column family any more, and the next start drops it.
            Err(error) if says_full(error.as_ref()) && self.room.halts() => Ok(()),
            dropped => dropped.map_err(|error| fault(&name, error)),
        }
    }
}

impl Incarnation {
    fn name(self) -> String {
        format!("p{}-{}", self.partition, self.number)
    }

    fn parse(name: &str) -> Option<Self> {
        let (partition, number) = name.strip_prefix('p')?.split_once('-')?;
        Some(Self {
            partition: PartitionId(partition.parse().ok()?),
            number: number.parse().ok()?,
        })
    }
}

fn family_options(tuning: &Tuning, marks: &Marks, name: &str) -> Options {
    if Incarnation::parse(name).is_some() {
        let mut options = tuning.partition();
        if marks.get(name).as_ref().is_some_and(damage::is_in_table) {
            options.set_disable_auto_compactions(true);
        }
        options
    } else {
        tuning.facts()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_copies_round_trip() {
        let copy = Incarnation {
            partition: PartitionId(12),
            number: 3,
        };
        assert_eq!(copy.name(), "p12-3");
        assert_eq!(Incarnation::parse("p12-3"), Some(copy));
        for other in ["default", "node", "p", "p1", "p-1", "p1-x", "p99999-1"] {
            assert_eq!(Incarnation::parse(other), None);
        }
    }
}
