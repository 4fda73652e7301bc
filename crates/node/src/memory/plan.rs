//! Divides the memory of a node between its parts.
//!
//! Sizes that are configured are used as they are. The size of each other part is proportional to the memory limit: that
//! of caches without an end, that of buffers up to a maximum. The parts add up to less than the limit, because a message exists
//! several times on its way to the disk, and the process itself needs some tens of megabytes.

use longhaul_config::{Config, MemorySize};

use super::limit;

/// Instances may take this part of the memory.
const INSTANCES_PART: u64 = 8;

/// Work items and timers may take this part.
const WAITING_PART: u64 = 4;

/// Blocks, write buffers and the newest records of the log may each take this part.
const CACHE_PART: u64 = 32;
const LOG_CACHE_MAX: u64 = 64 << 20;
const WRITE_BUFFERS_MAX: u64 = 2 << 30;

/// Messages that are being received and processed may take this part of the memory.
const MESSAGES_PART: u64 = 8;
const MESSAGES_MAX: u64 = 512 << 20;

/// Changes that are not written yet may take this part of the memory, in all partitions together.
const UNWRITTEN_PART: u64 = 32;

/// Bounds of the same for one partition. With less, it would write all the time; more has no benefit.
const UNWRITTEN_MIN: u64 = 512 << 10;
const UNWRITTEN_MAX: u64 = 16 << 20;

/// Bounds of the write buffer of one partition.
const WRITE_BUFFER_MIN: u64 = 1 << 20;
const WRITE_BUFFER_MAX: u64 = 128 << 20;

/// The unflushed log of all partitions may take this part of the disk. The log's files can be four times as large.
const UNFLUSHED_DISK_PART: u64 = 128;

/// How much memory each part of a node may use, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Plan {
    /// The memory limit.
    pub limit: u64,
    /// Messages that are being received and processed.
    pub(crate) messages: u64,
    /// Work items and timers, of all partitions together.
    pub(crate) waiting: u64,
    /// Instances, of all partitions together.
    pub(crate) instances: u64,
    /// The newest records of the write-ahead log.
    pub(crate) log_cache: u64,
    /// Blocks that were read from disk.
    pub(crate) block_cache: u64,
    /// Rows that RocksDB has not written to its files yet, of all partitions together.
    pub(crate) write_buffers: u64,
    /// The same for one partition.
    pub(crate) partition_write_buffer: u64,
}

/// How much memory one replica may use, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReplicaShare {
    pub(crate) instances: usize,
    /// Changes that are not written yet.
    pub(crate) unwritten: u64,
    /// Work items and timers, if it leads.
    pub(crate) waiting: usize,
}

impl Plan {
    /// Returns the share of each replica on a node that holds this many.
    pub(crate) fn of_replica(&self, replicas: usize) -> ReplicaShare {
        let replicas = replicas.max(1);
        ReplicaShare {
            instances: usize::try_from(self.instances).unwrap_or(usize::MAX) / replicas,
            unwritten: (self.limit / UNWRITTEN_PART / replicas as u64)
                .clamp(UNWRITTEN_MIN, UNWRITTEN_MAX),
            waiting: usize::try_from(self.waiting).unwrap_or(usize::MAX) / replicas,
        }
    }

    /// Returns the memory that one log entry may need. This is not set aside, because such entries are rare and brief, and their
    /// estimates assume that all copies of a payload exist at once.
    pub(crate) fn entry(&self) -> u64 {
        self.limit / 4 * 3
    }

    /// Returns the bytes of log after which each of this many replicas is flushed. Larger flushes need less compaction, but keep more log on
    /// the disk and take longer to replay after a crash.
    pub(crate) fn flush_after(&self, replicas: usize, disk_bytes: u64) -> u64 {
        // The other half of the write buffers takes the writes during a flush.
        let all = (self.write_buffers / 2).min(disk_bytes / UNFLUSHED_DISK_PART);
        (all / replicas.max(1) as u64).min(self.partition_write_buffer / 2)
    }

    /// Divides the memory of this process.
    pub fn of_process(config: &Config) -> Self {
        let set = config.memory.limit.set();
        Self::of(config, set.map_or_else(limit::of_process, |limit| limit.0))
    }

    fn of(config: &Config, limit: u64) -> Self {
        let part = |set: MemorySize, auto: u64| set.set().map_or(auto, |set| set.0);
        let cache = limit / CACHE_PART;
        let storage = &config.storage;
        // The buffers together are at least as large as a configured size for one partition.
        let one = storage.partition_write_buffer.set().map_or(0, |one| one.0);
        let write_buffers = part(storage.write_buffers, cache.min(WRITE_BUFFERS_MAX)).max(one);
        let partition_write_buffer = match storage.partition_write_buffer {
            MemorySize::Auto => (write_buffers / 4)
                .clamp(WRITE_BUFFER_MIN, WRITE_BUFFER_MAX)
                .min(write_buffers),
            MemorySize::Bytes(set) => set.0,
        };
        Self {
            limit,
            messages: match config.memory.messages {
                MemorySize::Auto => (limit / MESSAGES_PART).min(MESSAGES_MAX),
                MemorySize::Bytes(set) => set.0,
            },
            waiting: part(config.memory.waiting, limit / WAITING_PART),
            instances: part(storage.instance_memory, limit / INSTANCES_PART),
            log_cache: part(config.wal.cache_size, cache.min(LOG_CACHE_MAX)),
            block_cache: part(storage.block_cache, cache),
            write_buffers,
            partition_write_buffer,
        }
    }
}

#[cfg(test)]
mod tests {
    use longhaul_config::ByteCount;

    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn caches_follow_the_memory_and_buffers_have_a_maximum() {
        for (gib, expected) in [
            (2, [256, 64, 64, 64, 16]),
            (64, [8_192, 64, 2_048, 2_048, 128]),
        ] {
            let plan = Plan::of(&Config::server(), gib << 30);
            let caches = [
                plan.instances,
                plan.log_cache,
                plan.block_cache,
                plan.write_buffers,
                plan.partition_write_buffer,
            ];
            assert_eq!(caches, expected.map(|mib| mib * MIB));
        }
    }

    #[test]
    fn flushes_grow_with_memory_and_disk() {
        for (memory_gib, disk_gib, partitions, mib) in [
            (1, 500, 8, 2),
            (16, 500, 8, 32),
            (256, 500, 8, 64),
            (256, 500, 64, 16),
            (256, 10, 8, 10),
        ] {
            let plan = Plan::of(&Config::server(), memory_gib << 30);
            assert_eq!(plan.flush_after(partitions, disk_gib << 30), mib * MIB);
        }
    }

    #[test]
    fn replicas_divide_the_memory_among_them() {
        let plan = Plan::of(&Config::server(), 2 << 30);
        let shares = [0, 32, 256].map(|replicas| plan.of_replica(replicas));
        assert_eq!(shares.map(|it| it.instances >> 20), [256, 8, 1]);
        assert_eq!(
            shares.map(|it| it.unwritten),
            [UNWRITTEN_MAX, 2 * MIB, UNWRITTEN_MIN]
        );
    }

    #[test]
    fn little_memory_is_divided_in_the_same_way() {
        for mib in [128, 256, 512, 1024] {
            let plan = Plan::of(&Config::server(), mib * MIB);
            let caches = plan.instances + plan.log_cache + plan.block_cache + plan.write_buffers;
            assert!(caches <= mib * MIB / 4, "{plan:?}");
            assert!(plan.partition_write_buffer <= plan.write_buffers);
            assert_eq!(plan.messages, mib * MIB / 8);
            assert_eq!(plan.waiting, mib * MIB / 4);
        }
    }

    #[test]
    fn configured_sizes_are_used() {
        let mut config = Config::server();
        config.storage.instance_memory = MemorySize::Bytes(ByteCount::mib(1000));
        config.memory.messages = MemorySize::Bytes(ByteCount::mib(7));
        let plan = Plan::of(&config, 128 * MIB);
        assert_eq!((plan.instances, plan.messages), (1000 * MIB, 7 * MIB));
    }
}
