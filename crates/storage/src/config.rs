//! Limits for the memory, threads and files of the store on disk.

/// Settings of [`crate::rocks::RocksStore`]; all partitions of the node share them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Size of the cache for blocks that were read from disk, in bytes. Default: 64 MiB.
    pub block_cache_bytes: usize,
    /// Size of the write buffers of all partitions together, in bytes, at which RocksDB flushes one of them. Default:
    /// 64 MiB.
    pub write_buffers_bytes: usize,
    /// Size of the write buffer of one partition, in bytes, at which it is flushed. Default: 16 MiB.
    pub partition_write_buffer_bytes: usize,
    /// Number of threads that flush write buffers and compact files. Default: 2.
    pub background_jobs: u16,
    /// Maximum number of files that RocksDB keeps open. Default: 512.
    pub open_files_max: u32,
    /// Number of partitions, from 0, that a new database gets at once. That is much faster than creating them one by one, for
    /// each of which RocksDB writes the options of all. Default: 0.
    pub first_partitions: u16,
    /// Whether compactions rewrite the oldest blob files while there are too many, or they hold too much garbage. This is for a store
    /// whose owner never calls [`crate::Store::compact`]. Default: false.
    pub automatic_blob_gc: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            block_cache_bytes: 64 << 20,
            write_buffers_bytes: 64 << 20,
            partition_write_buffer_bytes: 16 << 20,
            background_jobs: 2,
            open_files_max: 512,
            first_partitions: 0,
            automatic_blob_gc: false,
        }
    }
}

/// An invalid setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidConfig {
    /// Without background jobs, nothing would be written to disk.
    #[error("background_jobs must be at least 1")]
    NoBackgroundJobs,
    /// The write buffer of one partition is too small, or larger than those of all partitions together.
    #[error(
        "partition_write_buffer_bytes ({partition}) cannot exceed write_buffers_bytes ({all}), \
         and must be at least {min}", min = PARTITION_WRITE_BUFFER_BYTES_MIN
    )]
    WriteBuffer {
        /// The value for one partition.
        partition: usize,
        /// The value for all partitions.
        all: usize,
    },
}

/// Minimum size of a partition's write buffer. Smaller ones would be flushed constantly.
const PARTITION_WRITE_BUFFER_BYTES_MIN: usize = 64 << 10;

impl Config {
    /// Checks the settings and their relations.
    ///
    /// # Errors
    /// Returns the first invalid setting.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        if self.background_jobs == 0 {
            return Err(InvalidConfig::NoBackgroundJobs);
        }
        let allowed = PARTITION_WRITE_BUFFER_BYTES_MIN..=self.write_buffers_bytes;
        if !allowed.contains(&self.partition_write_buffer_bytes) {
            return Err(InvalidConfig::WriteBuffer {
                partition: self.partition_write_buffer_bytes,
                all: self.write_buffers_bytes,
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_cannot_work_are_named() {
        let default = Config::default();
        assert_eq!(default.validate(), Ok(()));
        let idle = Config {
            background_jobs: 0,
            ..default.clone()
        };
        assert_eq!(idle.validate(), Err(InvalidConfig::NoBackgroundJobs));
        let greedy = Config {
            write_buffers_bytes: 1 << 20,
            ..default.clone()
        };
        assert!(
            greedy
                .validate()
                .expect_err("too large")
                .to_string()
                .contains("16777216")
        );
        let tiny = Config {
            partition_write_buffer_bytes: 1,
            ..default
        };
        assert!(matches!(
            tiny.validate(),
            Err(InvalidConfig::WriteBuffer { .. })
        ));
    }
}
