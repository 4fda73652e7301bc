//! Options of RocksDB, chosen for little memory, few threads, and no background work while idle.

use std::sync::atomic::{AtomicUsize, Ordering};

use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, LogLevel, Options,
    WriteBufferManager,
};

use crate::config::Config;

/// Size of the Bloom filters. Most lookups are for keys that do not exist, because every creation begins with one. With
/// ten bits per key, 1 in 100 of these reads from disk.
const BLOOM_BITS_PER_KEY: f64 = 10.0;
/// A write buffer's own Bloom filter takes at most one part in this many. That is more than ten bits per row of 100 bytes.
const WRITE_BUFFER_FILTER_PART: usize = 50;
/// The filters of all write buffers may take one part in this many of their shared memory, and their partly used blocks half as much.
const OVERHEAD_PART: usize = 16;
/// That memory is divided among at least this many partitions, because a node may get more of them while it runs.
const PARTITIONS_MIN: usize = 16;
/// RocksDB's own bounds for the blocks in which a write buffer takes its memory.
const ARENA_BLOCK_BYTES_MIN: usize = 4 << 10;
const ARENA_BLOCK_BYTES_MAX: usize = 1 << 20;
const BLOCK_BYTES: usize = 8 << 10;
/// Values of this size go into blob files, which compactions do not rewrite. Smaller values compress better together, in blocks.
pub(super) const BLOB_BYTES_MIN: usize = 2 << 10;
/// Maximum size of the level into which flushed files are merged. Each merge rewrites all of it, and flushed files are small without
/// their payloads.
const BASE_LEVEL_BYTES_MAX: u64 = 32 << 20;
const ZSTD_LEVEL: i32 = 1;
const LOG_FILE_BYTES: usize = 4 << 20;
const LOG_FILES: usize = 2;
/// RocksDB replaces its manifest once that has this size, and six times the size with which it began. The default is 1 GiB.
const MANIFEST_BYTES_MIN: usize = 1 << 20;
/// Small, because the facts of a node are a few small rows.
const FACTS_WRITE_BUFFER_BYTES: usize = 64 << 10;
/// A file is compacted early if it has a run of about this many tombstones, which slows down scans.
const TOMBSTONE_RUN_ROWS: usize = 4096;

/// Caches and limits that all column families share.
pub(super) struct Tuning {
    config: Config,
    blocks: Cache,
    write_buffers: WriteBufferManager,
    /// The most partitions that the database has had since it was opened.
    partitions: AtomicUsize,
}

/// The memory that a partition's write buffer takes however few rows it holds. RocksDB counts it toward the shared limit, and would
/// flush at every write if that of all partitions came close to the limit.
#[derive(Clone, Copy, Debug)]
struct Overhead {
    filter_bytes: usize,
    arena_block_bytes: usize,
}

impl Overhead {
    fn of(config: &Config, partitions: usize) -> Self {
        let buffer_bytes = config.partition_write_buffer_bytes;
        let share = config.write_buffers_bytes / OVERHEAD_PART / partitions.max(PARTITIONS_MIN);
        let block_bytes = (share / 2)
            .min(buffer_bytes / 8)
            .clamp(ARENA_BLOCK_BYTES_MIN, ARENA_BLOCK_BYTES_MAX);
        Self {
            filter_bytes: share.min(buffer_bytes / WRITE_BUFFER_FILTER_PART),
            // The allocator would round other sizes up.
            arena_block_bytes: 1 << block_bytes.ilog2(),
        }
    }
}

impl Tuning {
    /// Returns the options for a database that is opened with about this many partitions.
    pub(super) fn new(config: &Config, partitions: usize) -> Self {
        Self {
            partitions: AtomicUsize::new(partitions),
            config: config.clone(),
            blocks: Cache::new_hyper_clock_cache(config.block_cache_bytes, 0),
            // Writes never stall because of the memory limit, because other threads wait for the writing thread.
            write_buffers: WriteBufferManager::new_write_buffer_manager(
                config.write_buffers_bytes,
                false,
            ),
        }
    }

    /// Makes the options of further column families fit this many partitions.
    pub(super) fn expect_partitions(&self, partitions: usize) {
        self.partitions.fetch_max(partitions, Ordering::Relaxed);
    }

    pub(super) fn has_automatic_blob_gc(&self) -> bool {
        self.config.automatic_blob_gc
    }

    /// Returns the memory that all write buffers take now.
    pub(super) fn buffered_bytes(&self) -> u64 {
        self.write_buffers.get_usage() as u64
    }

    pub(super) fn database(&self) -> Options {
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_write_buffer_manager(&self.write_buffers);
        options.set_max_background_jobs(self.config.background_jobs.into());
        options.set_max_subcompactions(u32::from(self.config.background_jobs / 4).max(1));
        // Snapshots and backups read each blob file from start to end, so they need the kernel's readahead.
        options.set_advise_random_on_open(false);
        options.set_max_file_opening_threads(self.config.background_jobs.into());
        options.set_max_open_files(i32::try_from(self.config.open_files_max).unwrap_or(i32::MAX));
        options.set_stats_dump_period_sec(0);
        options.set_stats_persist_period_sec(0);
        options.set_skip_stats_update_on_db_open(true);
        options.set_log_level(LogLevel::Warn);
        options.set_keep_log_file_num(LOG_FILES);
        options.set_max_log_file_size(LOG_FILE_BYTES);
        options.set_max_manifest_file_size(MANIFEST_BYTES_MIN);
        // Writes large files back continuously, because a single burst would delay the node's log.
        options.set_bytes_per_sync(1 << 20);
        options
    }

    pub(super) fn partition(&self) -> Options {
        let mut table = BlockBasedOptions::default();
        table.set_block_cache(&self.blocks);
        table.set_block_size(BLOCK_BYTES);
        table.set_bloom_filter(BLOOM_BITS_PER_KEY, false);
        // Counts index and filter blocks towards the cache's limit, so that memory is limited for any number of rows.
        table.set_cache_index_and_filter_blocks(true);
        table.set_pin_l0_filter_and_index_blocks_in_cache(true);
        // A lookup reads a small part of a file's filter and index. Those of millions of rows do not fit into a small cache, and
        // each lookup would read megabytes of them again.
        table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        table.set_partition_filters(true);
        table.set_pin_top_level_index_and_filter(true);

        let base_level_bytes =
            (16 * self.config.partition_write_buffer_bytes as u64).min(BASE_LEVEL_BYTES_MAX);
        let file_bytes = base_level_bytes / 2;
        let mut options = options_without_setters(file_bytes);
        options.set_block_based_table_factory(&table);
        let buffer_bytes = self.config.partition_write_buffer_bytes;
        let overhead = Overhead::of(&self.config, self.partitions.load(Ordering::Relaxed));
        options.set_write_buffer_size(buffer_bytes);
        options.set_arena_block_size(overhead.arena_block_bytes);
        // The creation of an instance first looks up its key, which usually does not exist.
        options.set_memtable_whole_key_filtering(true);
        options.set_memtable_prefix_bloom_ratio(overhead.filter_bytes as f64 / buffer_bytes as f64);
        // Also for flushes, because the chunks of slow orchestrations are often too small for blob files.
        options.set_compression_type(DBCompressionType::Zstd);
        options.set_level_compaction_dynamic_level_bytes(true);
        options.set_max_bytes_for_level_base(base_level_bytes);
        options.set_target_file_size_base(file_bytes);
        options.set_enable_blob_files(true);
        options.set_min_blob_size(BLOB_BYTES_MIN as u64);
        options.set_blob_compression_type(DBCompressionType::Zstd);
        options.set_blob_cache(&self.blocks);
        options
    }

    pub(super) fn facts(&self) -> Options {
        let mut options = Options::default();
        options.set_write_buffer_size(FACTS_WRITE_BUFFER_BYTES);
        options
    }
}

/// Returns the options of a partition that the Rust binding can only take as text.
fn options_without_setters(file_bytes: u64) -> Options {
    // A small file spans all keys, so compacting it early would rewrite the whole next level. Retention puts a run of tombstones
    // into every flushed file.
    let early_compaction = format!(
        "id=CompactOnDeletionCollector;window_size={TOMBSTONE_RUN_ROWS};deletion_trigger={};min_file_size={}",
        TOMBSTONE_RUN_ROWS * 9 / 10,
        file_bytes / 4,
    );
    let text = format!(
        "blob_compression_opts={{level={ZSTD_LEVEL}}};compression_opts={{level={ZSTD_LEVEL}}};\
         table_properties_collectors={{{{{early_compaction}}}}}"
    );
    let options = Options::default().get_options_from_string(text);
    options.expect("the build has checked the version of RocksDB")
}

#[cfg(test)]
mod tests {
    use longhaul_types::PartitionId;

    use super::*;
    use crate::RocksStore;
    use crate::rows::{RowBatch, Rows, Store};

    fn config(write_buffers_mib: usize) -> Config {
        Config {
            write_buffers_bytes: write_buffers_mib << 20,
            partition_write_buffer_bytes: write_buffers_mib << 18,
            ..Config::default()
        }
    }

    #[test]
    fn most_of_the_write_buffers_is_left_for_rows_even_if_partitions_arrive_one_by_one() {
        for (mib, partitions) in [(4, 128), (16, 32), (16, 512), (64, 1_024), (2_048, 1_024)] {
            let config = config(mib);
            let bytes = |partitions| {
                let overhead = Overhead::of(&config, partitions);
                overhead.filter_bytes + overhead.arena_block_bytes
            };
            assert!(partitions * bytes(partitions) <= config.write_buffers_bytes / 4);
            let one_by_one: usize = (1..=partitions).map(bytes).sum();
            assert!(
                one_by_one <= config.write_buffers_bytes * 3 / 5,
                "{mib} MiB"
            );
        }
    }

    #[test]
    fn a_few_writes_to_many_partitions_cause_no_flush() {
        for (mib, partitions, first_partitions) in [(16, 32, 32), (4, 64, 64), (4, 40, 0)] {
            let dir = tempfile::tempdir().unwrap();
            let config = Config {
                first_partitions,
                ..config(mib)
            };
            let store = RocksStore::open(dir.path(), &config).unwrap();
            for round in 0..3 {
                for id in 0..partitions {
                    let mut batch = RowBatch::default();
                    batch.put(&[b'h', round], &[round; 4 << 10]);
                    store.rows(PartitionId(id)).unwrap().write(batch).unwrap();
                }
            }
            let wait = rocksdb::WaitForCompactOptions::default();
            store.database.db.wait_for_compact(&wait).unwrap();
            let flushed = (0..partitions).map(|id| store.file_bytes(PartitionId(id)));
            assert_eq!(flushed.sum::<u64>(), 0, "{partitions} in {mib} MiB");
        }
    }
}
