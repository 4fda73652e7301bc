//! The states of all partitions in one store, and the entries that wait to be applied to them.

mod rounds;

use std::fs::File;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_backup::in_bucket::Millis;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_storage::records::{PartitionRow, Position, decode_batch, decode_partition_row};
use longhaul_storage::rows::RowBatch;
use longhaul_storage::{Division, PartitionTables, Rows, Store, keys};
use longhaul_types::{HubId, InstanceId, PartitionId, PartitionMap};

use crate::rules::{self, Partitions, Rules};
use crate::waiting::{Entry, Waiting};

/// Size of the entries and changed records at which the changes of all partitions are written, unless memory is short. A round
/// can add as much again, and the instances of all partitions take [`CACHE_FACTOR`] times as much.
const BUFFER_BYTES: u64 = 32 << 20;
const CACHE_FACTOR: u64 = 4;

/// That size is at most this part of the memory. The store and the downloads need the most.
const BUFFER_PART: u64 = 64;

/// Size of the entries that wait in memory, unless memory is short.
const WAITING_BYTES: u64 = 256 << 20;

/// Size of the entries that a restore collects for each thread before it applies them: two full segments.
const BACKLOG_PER_THREAD: u64 = 16 << 20;

/// A single entry can load many large records, so a replay gets one thread for this much memory.
const MEMORY_PER_THREAD: u64 = 256 << 20;

/// More threads would mostly wait for the one that reads the log.
const THREADS_MAX: u64 = 8;

/// Size of the batches in which rows are written.
const BATCH_BYTES: usize = 4 << 20;

/// The number of instances that are read at a time.
const PAGE: usize = 64;

/// The partitions of a cluster, each at some point of its log. All functions block.
pub struct Cut {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) partitions: Partitions,
    /// Also of partitions that do not exist yet.
    waiting: Waiting,
    buffer_bytes: u64,
    unwritten: u64,
    /// The memory limit of the process.
    memory: u64,
    threads: u64,
    /// Size of the entries that were queued since the last run.
    pushed_bytes: u64,
    /// The rules by which entries wait for other partitions.
    pub rules: Rules,
}

/// Writes the rows of a partition. Its own row comes last, so that incomplete rows are recognised after a crash.
pub struct RowWriter {
    id: PartitionId,
    rows: Arc<dyn Rows>,
    batch: RowBatch,
    own: Option<Vec<u8>>,
}

impl RowWriter {
    /// Adds a row.
    ///
    /// # Errors
    /// The store is broken.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), TableFault> {
        if key == keys::PARTITION {
            self.own = Some(value.to_vec());
            return Ok(());
        }
        self.batch.put(key, value);
        if self.batch.bytes() >= BATCH_BYTES {
            self.rows.write(std::mem::take(&mut self.batch))?;
        }
        Ok(())
    }
}

/// The reason why an entry was not queued.
#[derive(Debug, thiserror::Error)]
pub enum PushError {
    /// It cannot be decoded.
    #[error(transparent)]
    Unknown(TableFault),
    /// The disk is full or broken.
    #[error(transparent)]
    Store(TableFault),
}

pub(crate) fn fault(id: PartitionId, reason: impl ToString) -> TableFault {
    TableFault {
        location: format!("partition {id}"),
        reason: reason.to_string(),
    }
}

fn waiting_bytes(memory: u64) -> u64 {
    WAITING_BYTES.min(memory / BUFFER_PART)
}

impl Cut {
    /// Opens the partitions that `store` has completely.
    ///
    /// # Errors
    /// The store is broken.
    pub fn open(store: Arc<dyn Store>) -> Result<Self, TableFault> {
        Self::open_with(store, Waiting::default(), u64::MAX)
    }

    /// Does the same for a process with this limit of memory. Entries that do not fit wait in the empty file `overflow`.
    ///
    /// # Errors
    /// The store is broken.
    pub fn open_within(
        store: Arc<dyn Store>,
        memory: u64,
        overflow: File,
    ) -> Result<Self, TableFault> {
        let waiting = Waiting::bounded(waiting_bytes(memory), overflow);
        Self::open_with(store, waiting, memory)
    }

    /// Applies partitions in parallel on up to this many cores. By default, only the calling thread is used.
    #[must_use]
    pub fn with_cores(mut self, cores: usize) -> Self {
        let threads = (cores as u64).min(self.memory / MEMORY_PER_THREAD);
        self.threads = threads.clamp(1, THREADS_MAX);
        self
    }

    fn open_with(store: Arc<dyn Store>, waiting: Waiting, memory: u64) -> Result<Self, TableFault> {
        let mut cut = Self {
            store,
            partitions: Partitions::new(),
            waiting,
            buffer_bytes: BUFFER_BYTES.min(memory / BUFFER_PART),
            unwritten: 0,
            memory,
            threads: 1,
            pushed_bytes: 0,
            rules: Rules::ALL,
        };
        for id in cut.store.partitions()? {
            cut.open_partition(id)?;
        }
        Ok(cut)
    }

    /// Opens the tables of a partition, or removes its rows if they are incomplete.
    fn open_partition(&mut self, id: PartitionId) -> Result<(), TableFault> {
        let rows = self.store.partition(id)?;
        let Some(own) = rows.get(keys::PARTITION)? else {
            return self.clear_rows(id);
        };
        let own = decode_partition_row(own).map_err(|corrupt| fault(id, corrupt))?;
        self.open_tables(PartitionState::new(id, own.state.map))
    }

    /// Removes the rows of a partition, if it has any. Removing and creating one takes longer, the more the store has.
    fn clear_rows(&self, id: PartitionId) -> Result<(), TableFault> {
        let is_empty = self.store.partition(id)?.scan(&[], None, 1)?.is_empty();
        if is_empty {
            Ok(())
        } else {
            self.store.remove(id)
        }
    }

    /// Adds a partition with the rows that the store has, or else with this state.
    ///
    /// # Errors
    /// The store is broken.
    pub fn open_tables(&mut self, new: PartitionState) -> Result<(), TableFault> {
        let cache_bytes_max =
            (CACHE_FACTOR * self.buffer_bytes) as usize / usize::from(new.map.count());
        let id = new.id;
        let tables = PartitionTables::open(self.store.partition(id)?, new, cache_bytes_max)?;
        self.partitions.insert(id, tables);
        Ok(())
    }

    /// Removes a partition with its waiting entries, and begins its new rows.
    ///
    /// # Errors
    /// The store is broken.
    pub fn replace(&mut self, id: PartitionId) -> Result<RowWriter, TableFault> {
        self.partitions.remove(&id);
        self.waiting.clear(id).map_err(|error| fault(id, error))?;
        self.clear_rows(id)?;
        Ok(RowWriter {
            id,
            rows: self.store.partition(id)?,
            batch: RowBatch::default(),
            own: None,
        })
    }

    /// Adds a partition whose rows are complete.
    ///
    /// # Errors
    /// The store is broken, or the rows are not those of this partition.
    pub fn add(&mut self, mut writer: RowWriter) -> Result<(), TableFault> {
        let missing = || fault(writer.id, "its own row is missing");
        let own = writer.own.take().ok_or_else(missing)?;
        writer.batch.put(keys::PARTITION, &own);
        writer.rows.write(writer.batch)?;
        self.open_partition(writer.id)
    }

    /// Queues the next entry of a partition. Its time is that of its leader, moved to between `earliest` and `latest`.
    ///
    /// # Errors
    /// [`PushError`].
    pub fn push(
        &mut self,
        (id, index): (PartitionId, u64),
        commands: Bytes,
        (earliest, latest): (Millis, Millis),
    ) -> Result<(), PushError> {
        // A part of a segment would keep all of it in memory.
        let encoded = Bytes::copy_from_slice(&commands);
        let batch = (!encoded.is_empty())
            .then(|| decode_batch(encoded.clone()))
            .transpose();
        let batch = batch.map_err(|corrupt| {
            PushError::Unknown(fault(id, format!("entry {index}: {corrupt}")))
        })?;
        let own = batch.as_ref().map_or(earliest, |it| it.now.real().into());
        let time = own.max(earliest).min(latest);
        let entry = Entry {
            index,
            time,
            encoded,
            batch,
        };
        self.pushed_bytes += entry.memory();
        let pushed = self.waiting.push(id, entry);
        pushed.map_err(|error| PushError::Store(fault(id, error)))
    }

    /// Returns whether to queue more entries before the next run. A segment of a busy cluster holds only one or two partitions,
    /// which would leave most threads idle. A split cannot be deferred, because it decides which logs the replay needs.
    pub(crate) fn can_defer_run(&self) -> bool {
        let backlog = (self.threads * BACKLOG_PER_THREAD).min(waiting_bytes(self.memory) / 2);
        self.pushed_bytes < backlog && !self.waiting.has_map_change()
    }

    /// Splits a partition as a replica does. A child that exists already stays as it is.
    pub(crate) fn divide(
        &mut self,
        [parent, child]: [PartitionState; 2],
        applied: Option<Position>,
    ) -> Result<(), TableFault> {
        let (parent_id, child_id) = (parent.id, child.id);
        let mut whole = self.partitions.remove(&parent_id).expect("it exists");
        whole.write_through()?;
        let mut division = Division::begin(&*self.store, whole.whole(), &parent.map)?;
        let row = |state, applied| PartitionRow {
            applied,
            membership: None,
            state,
            indexes_version: keys::index::VERSION,
            instance_counts: None,
        };
        let with_child = !self.partitions.contains_key(&child_id);
        if with_child {
            // The rows of a base that could not be loaded.
            self.store.remove(child_id)?;
        }
        let rows = [row(parent, applied), row(child, Some(Position::default()))];
        division.finish(rows, with_child)?;
        drop((whole, division));
        if with_child {
            self.open_partition(child_id)?;
        }
        self.open_partition(parent_id)
    }

    /// Makes all applied entries durable.
    ///
    /// # Errors
    /// The store is broken.
    pub fn flush(&mut self) -> Result<(), TableFault> {
        self.write()?;
        self.partitions
            .values()
            .try_for_each(|it| it.rows().flush())
    }

    /// Returns the state of each partition, and the index of its last applied entry.
    pub fn states(&self) -> impl Iterator<Item = (&PartitionState, u64)> {
        let all = self.partitions.values();
        all.map(|it| (it.partition(), it.applied().map_or(0, |it| it.index)))
    }

    /// Returns the partitions; `None` if there is none.
    #[must_use]
    pub fn map(&self) -> Option<PartitionMap> {
        rules::longest_map(&self.partitions)
    }

    /// Returns the number of entries with commands that wait.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.waiting.count()
    }

    /// Returns the time of the oldest entry that waits.
    #[must_use]
    pub fn oldest_waiting(&self) -> Option<Millis> {
        self.waiting.oldest()
    }

    /// Returns why the cluster cannot have been in this state, if it cannot.
    ///
    /// # Errors
    /// The store is broken.
    pub fn inconsistency(&mut self) -> Result<Option<String>, TableFault> {
        rules::inconsistency(&mut self.partitions)
    }

    /// Returns the number of activities without a result. Reads all live instances.
    ///
    /// # Errors
    /// The store is broken.
    pub fn open_activities(&mut self) -> Result<usize, TableFault> {
        let mut count = 0;
        for tables in self.partitions.values_mut() {
            let mut page = tables.active(None, PAGE)?;
            while !page.is_empty() {
                for key in &page {
                    count += tables.instance(key)?.map_or(0, |it| it.activities.len());
                }
                page = tables.active(page.last(), PAGE)?;
                // Frees the memory of the instances.
                tables.partition_mut();
                tables.write_through()?;
            }
        }
        Ok(count)
    }

    /// Returns the highest id of a task hub that has instances or entities.
    ///
    /// # Errors
    /// The store is broken.
    pub fn last_hub(&mut self) -> Result<Option<HubId>, TableFault> {
        self.write()?;
        let mut last = None;
        for (id, tables) in &self.partitions {
            let view = tables.rows().view()?;
            for kind in [keys::Kind::Instance, keys::Kind::Entity] {
                if let Some((key, _)) = view
                    .walk_back(vec![kind as u8]..vec![kind as u8 + 1])?
                    .row()
                {
                    let key =
                        keys::instance::decode(kind, key).map_err(|corrupt| fault(*id, corrupt))?;
                    last = last.max(Some(key.hub));
                }
            }
        }
        Ok(last)
    }

    /// Returns the instances of a task hub that have not ended, at most a page of each partition.
    ///
    /// # Errors
    /// The store is broken.
    pub fn active_in(&mut self, hub: HubId) -> Result<Vec<InstanceKey>, TableFault> {
        let (before, mut found) = (InstanceKey::new(hub, InstanceId::trusted("")), Vec::new());
        for tables in self.partitions.values_mut() {
            found.extend(
                tables
                    .active(Some(&before), PAGE)?
                    .into_iter()
                    .filter(|it| it.hub == hub),
            );
        }
        Ok(found)
    }

    /// Returns the tables of all partitions.
    pub fn tables(&mut self) -> impl Iterator<Item = &mut PartitionTables> {
        self.partitions.values_mut()
    }
}
