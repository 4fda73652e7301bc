//! Divides the memory of a node between its parts.
//!
//! Sizes that are configured are used as they are. The size of each other part is proportional to the memory limit, up
//! to a maximum that is reached at [`PLENTY`]. The parts add up to less than the limit, because a message exists
//! several times on its way to the disk, and the process itself needs some tens of megabytes.

use longhaul_config::{ByteCount, Config, MemorySize};

use super::limit;

/// Memory limit above which caches do not become larger.
const PLENTY: u64 = 2 << 30;

/// Messages that are being received and processed may take this part of the memory.
const MESSAGES_PART: u64 = 8;
const MESSAGES_MAX: u64 = 512 << 20;

/// Changes that are not written yet may take this part of the memory, in all partitions together.
const UNWRITTEN_PART: u64 = 32;

/// Bounds of the same for one partition. With less, it would write all the time; more has no benefit.
const UNWRITTEN_MIN: u64 = 512 << 10;
const UNWRITTEN_MAX: u64 = 16 << 20;

const WRITE_BUFFER_MIN: u64 = 1 << 20;

/// How much memory each part of a node may use, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Plan {
    /// The memory limit.
    pub limit: u64,
    /// Messages that are being received and processed.
    pub(crate) messages: u64,
    /// Instances, of all partitions together.
    pub(crate) instances: u64,
    /// Changes of one partition that are not written yet.
    pub(crate) unwritten: u64,
    /// The newest records of the write-ahead log.
    pub(crate) log_cache: u64,
    /// Blocks that were read from disk.
    pub(crate) block_cache: u64,
    /// Rows that RocksDB has not written to its files yet, of all partitions together.
    pub(crate) write_buffers: u64,
    /// The same for one partition.
    pub(crate) partition_write_buffer: u64,
}

impl Plan {
    /// Divides the memory of this process.
    pub fn of_process(config: &Config) -> Self {
        let set = config.memory.limit.set();
        Self::of(config, set.map_or_else(limit::of_process, |limit| limit.0))
    }

    fn of(config: &Config, limit: u64) -> Self {
        // `usual` is the size on a node with a limit of [`PLENTY`] or more.
        let part = |set: MemorySize, usual: ByteCount| match set {
            MemorySize::Auto => usual.0.min(limit / (PLENTY / usual.0)),
            MemorySize::Bytes(set) => set.0,
        };
        let storage = &config.storage;
        // The buffers together are at least as large as a configured size for one partition.
        let one = storage.partition_write_buffer.set().map_or(0, |one| one.0);
        let write_buffers = part(storage.write_buffers, ByteCount::mib(64)).max(one);
        let partition_write_buffer = match storage.partition_write_buffer {
            MemorySize::Auto => (write_buffers / 4).max(WRITE_BUFFER_MIN).min(write_buffers),
            MemorySize::Bytes(set) => set.0,
        };
        let partitions = u64::from(config.cluster.partitions.max(1));
        Self {
            limit,
            messages: match config.memory.messages {
                MemorySize::Auto => (limit / MESSAGES_PART).min(MESSAGES_MAX),
                MemorySize::Bytes(set) => set.0,
            },
            instances: part(storage.instance_memory, ByteCount::mib(256)),
            unwritten: (limit / UNWRITTEN_PART / partitions).clamp(UNWRITTEN_MIN, UNWRITTEN_MAX),
            log_cache: part(config.wal.cache_size, ByteCount::mib(64)),
            block_cache: part(storage.block_cache, ByteCount::mib(64)),
            write_buffers,
            partition_write_buffer,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn caches_have_their_maximum_size_with_plenty_of_memory() {
        let plan = Plan::of(&Config::server(), 24 << 30);
        let caches = [
            plan.instances,
            plan.log_cache,
            plan.block_cache,
            plan.write_buffers,
            plan.partition_write_buffer,
        ];
        assert_eq!(caches, [256, 64, 64, 64, 16].map(|mib| mib * MIB));
        assert_eq!(plan.unwritten, UNWRITTEN_MAX);
    }

    #[test]
    fn little_memory_is_divided_in_the_same_way() {
        for mib in [128, 256, 512, 1024] {
            let plan = Plan::of(&Config::server(), mib * MIB);
            let caches = plan.instances + plan.log_cache + plan.block_cache + plan.write_buffers;
            assert!(caches <= mib * MIB / 4, "{plan:?}");
            assert!(plan.partition_write_buffer <= plan.write_buffers);
            assert_eq!(plan.messages, mib * MIB / 8);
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
