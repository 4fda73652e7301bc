//! Decisions that `cargo xtask` and the RocksDB build script share.

pub mod cache;
pub mod jobs;
pub mod rocksdb;
