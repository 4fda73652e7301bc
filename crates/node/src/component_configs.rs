//! Derives the settings of each component from the configuration of the node.

use std::sync::Arc;

use longhaul_config::Config;
use longhaul_engine::FeatureLevel;
use longhaul_frontend::Limits;
use longhaul_replication::{GroupConfig, HeartbeatClock, RemoteConfig};

use crate::data_dir::{DataDir, Sync};
use crate::descriptors::Shares;
use crate::gauges::WalMeters;
use crate::machine::Machine;
use crate::memory::Plan;

/// Returns the timing of every Raft group.
pub(crate) fn group_config(config: &Config) -> GroupConfig {
    // The failure detector finds silent nodes for all groups at once. The timeouts of a group only have to detect that
    // a single replica has failed, and must be long enough that the leader's lease survives a late heartbeat.
    let silence_max = config.cluster.election_timeout;
    GroupConfig {
        heartbeat_interval: silence_max,
        election_timeout_min: silence_max * 5 / 2,
        election_timeout_max: silence_max * 3,
        quorum_loss_probe_interval: silence_max * 6,
        ..GroupConfig::default()
    }
}

/// Returns the timing of the heartbeats between nodes.
pub(crate) fn remote_config(config: &Config) -> RemoteConfig {
    RemoteConfig {
        beat: config.cluster.election_timeout / 5,
        beat_clock: HeartbeatClock::System,
        ..RemoteConfig::default()
    }
}

/// Returns the settings of the partitions.
pub(crate) fn partition_config(config: &Config, memory: &Plan) -> longhaul_partition::Config {
    let usual = longhaul_partition::Config::default();
    longhaul_partition::Config {
        unwritten_bytes_max: memory.unwritten,
        queue_bytes_max: bytes(memory.messages).min(usual.queue_bytes_max),
        checkpoint_interval: config.storage.checkpoint_interval,
        turn_lease_max: config.work_items.orchestration_lease_max,
        turn_patience: config.work_items.orchestration_patience,
        // Raised when the catalog says that all nodes support a later one.
        level: FeatureLevel::V0_2,
        activity_lease_max: config.work_items.activity_lease_max,
        entity_lease_max: config.work_items.entity_lease_max,
        history_events_max: config.limits.history_events.into(),
        history_bytes_max: config.limits.history_bytes.0,
        pending_events_max: count(config.limits.pending_events),
        early_turns: config.work_items.early_turns,
        park_after: config.work_items.park_after,
        park_retry: config.work_items.park_retry,
        ..usual
    }
}

pub(crate) fn wal_config(
    config: &Config,
    data: &DataDir,
    machine: &Machine,
) -> longhaul_wal::Config {
    let on_fault = machine.on_fault.clone();
    longhaul_wal::Config {
        segment_bytes: config.wal.segment_size.0,
        batch_bytes: config.wal.batch_size.0,
        cache_bytes: machine.memory.log_cache,
        prewrite: config.wal.prewrite,
        sync: data.sync() == Sync::Always,
        must_exist: data.identity().has_log,
        hooks: longhaul_wal::Hooks {
            on_fault: Arc::new(move |fault| {
                on_fault.raise(&format_args!("write-ahead log: {fault}"))
            }),
            observer: Arc::new(WalMeters::register()),
            ..longhaul_wal::Hooks::default()
        },
        ..longhaul_wal::Config::new(data.wal_dir())
    }
}

pub(crate) fn storage_config(config: &Config, memory: &Plan) -> longhaul_storage::Config {
    longhaul_storage::Config {
        block_cache_bytes: bytes(memory.block_cache),
        write_buffers_bytes: bytes(memory.write_buffers),
        partition_write_buffer_bytes: bytes(memory.partition_write_buffer),
        background_jobs: u16::try_from(config.storage.background_jobs).unwrap_or(u16::MAX),
        open_files_max: Shares::of_process().database_files,
    }
}

/// Returns the limits for the content of calls and completions.
pub fn content_limits(config: &Config) -> Limits {
    let limits = &config.limits;
    Limits {
        payload_bytes: limits.payload.as_usize(),
        name_bytes: limits.name.as_usize(),
        version_bytes: limits.version.as_usize(),
        tags: count(limits.tags),
        tag_key_bytes: limits.tag_key.as_usize(),
        tag_value_bytes: limits.tag_value.as_usize(),
        tags_bytes: limits.tags_bytes.as_usize(),
        actions: count(limits.actions),
    }
}

pub(crate) fn bytes(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

fn count(count: u32) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The defaults in the configuration are written a second time in the crates that use them.
    #[test]
    fn configured_defaults_equal_those_of_the_crates() {
        let config = Config::server();
        assert_eq!(content_limits(&config), Limits::default());
        let partitions = partition_config(&config, &Plan::of_process(&config));
        let default = longhaul_partition::Config::default();
        assert_eq!(partitions.pending_events_max, default.pending_events_max);
        assert_eq!(partitions.history_events_max, default.history_events_max);
        assert_eq!(partitions.history_bytes_max, default.history_bytes_max);
        let frontend = longhaul_frontend::Config::default();
        assert_eq!(config.limits.message.as_usize(), frontend.message_bytes_max);
        assert_eq!(
            config.limits.work_items_per_stream,
            frontend.work_items_per_stream
        );
        assert_eq!(
            config.work_items.message_max.as_u32(),
            frontend.work_item_bytes_max
        );
    }

    #[test]
    fn each_limit_reaches_its_setting() {
        let mut config = Config::server();
        let limits = &mut config.limits;
        let bytes = longhaul_config::ByteCount;
        (limits.payload, limits.name, limits.version) = (bytes(1), bytes(2), bytes(3));
        (limits.tag_key, limits.tag_value, limits.tags_bytes) = (bytes(4), bytes(5), bytes(6));
        (limits.tags, limits.actions) = (7, 8);
        (limits.pending_events, limits.history_events) = (9, 10);
        limits.history_bytes = bytes(11);
        let expected = Limits {
            payload_bytes: 1,
            name_bytes: 2,
            version_bytes: 3,
            tag_key_bytes: 4,
            tag_value_bytes: 5,
            tags_bytes: 6,
            tags: 7,
            actions: 8,
        };
        assert_eq!(content_limits(&config), expected);
        let partitions = partition_config(&config, &Plan::of_process(&config));
        assert_eq!(partitions.pending_events_max, 9);
        assert_eq!(partitions.history_events_max, 10);
        assert_eq!(partitions.history_bytes_max, 11);
    }
}
