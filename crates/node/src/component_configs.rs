//! Derives the settings of each component from the configuration of the node.

use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use longhaul_bucket::Bucket;
use longhaul_cluster::controller;
use longhaul_config::Config;
use longhaul_engine::FeatureLevel;
use longhaul_frontend::{CompletionContext, Limits, PayloadLimits, RemoteEncoder};
use longhaul_partition::{LimiterTransport, OutboxTransport, Partitions};
use longhaul_replication::{BlockingThread, GroupConfig, HeartbeatClock, RemoteConfig};
use longhaul_routing::claims::Encoder;
use longhaul_routing::{CompletionHandler, Router};

use crate::data_dir::{DataDir, Sync};
use crate::descriptors::Shares;
use crate::gauges::WalMeters;
use crate::machine::Machine;
use crate::memory::Plan;
use crate::rejoin::Damage;

/// How long at least a call is retried while its partition has no leader.
pub const RETRY_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings of a node's components, and the parts between them. The simulation varies those that users cannot set.
pub struct Components {
    /// Timing of every Raft group.
    pub group: GroupConfig,
    /// Heartbeats and snapshots between nodes.
    pub remote: RemoteConfig,
    /// Settings of the partitions.
    pub partition: longhaul_partition::Config,
    /// The controller.
    pub controller: controller::Config,
    /// The bucket of the continuous backup, if there is one.
    pub bucket: Option<Bucket>,
    /// Creates the protocol of workers for this node's partitions.
    pub worker_protocol: Box<CreateProtocol>,
    /// Returns the transport for messages between partitions.
    pub outbox_transport: Box<CreateTransport<dyn OutboxTransport>>,
    /// Returns the transport for the calls to limiters.
    pub limiter_transport: Box<CreateTransport<dyn LimiterTransport>>,
}

type CreateProtocol =
    dyn Fn(&Partitions, &PayloadLimits) -> WorkerProtocol + Send + std::marker::Sync;
type CreateTransport<T> = dyn Fn(&Router) -> Arc<T> + Send + std::marker::Sync;

/// The messages of workers that are connected to other nodes.
pub struct WorkerProtocol {
    /// Encodes their work items.
    pub encoder: Arc<dyn Encoder>,
    /// Decodes and commits their completions.
    pub completions: Arc<dyn CompletionHandler>,
}

impl Components {
    /// Returns those of a server.
    #[must_use]
    pub fn of(config: &Config, machine: &Machine) -> Self {
        let (clock, limits) = (machine.clock.clone(), content_limits(config));
        let start_trace_percent = config.telemetry.start_trace_percent;
        Self {
            group: group_config(config, machine.blocking),
            remote: remote_config(config, machine.blocking),
            partition: partition_config(config, machine),
            controller: controller::Config {
                replace_after: config.cluster.replace_after,
                auto_split: config.cluster.auto_split,
                split_bytes: config.cluster.split_size.0,
                balance_after: config.cluster.balance_after,
                ..controller::Config::default()
            },
            bucket: (config.backup.url.0.as_ref())
                .map(|url| Bucket::open(url, &config.backup.access())),
            worker_protocol: Box::new(move |partitions, payload_limits| WorkerProtocol {
                encoder: Arc::new(RemoteEncoder),
                completions: Arc::new(CompletionContext {
                    partitions: partitions.clone(),
                    clock: clock.clone(),
                    limits: limits.clone(),
                    payload_limits: payload_limits.clone(),
                    start_trace_percent,
                    interceptor: None,
                }),
            }),
            outbox_transport: Box::new(Router::outbox_transport),
            limiter_transport: Box::new(Router::limiter_transport),
        }
    }
}

/// Returns the timing of every Raft group.
fn group_config(config: &Config, checkpoint_thread: BlockingThread) -> GroupConfig {
    // The failure detector finds silent nodes for all groups at once. The timeouts of a group only have to detect that
    // a single replica has failed, and must be long enough that the leader's lease survives a late heartbeat.
    let silence_max = config.cluster.election_timeout;
    GroupConfig {
        heartbeat_interval: silence_max,
        election_timeout_min: silence_max * 5 / 2,
        election_timeout_max: silence_max * 3,
        quorum_loss_probe_interval: silence_max * 6,
        checkpoint_thread,
        holds_log: config.wal.hold_max.set().is_none_or(|max| max.0 > 0),
        ..GroupConfig::default()
    }
}

/// Returns how long a call waits for a leader that can be elected: three of a group's longest timeouts, and the election. A failed
/// transfer of leadership or a stalled disk takes longer than [`RETRY_TIMEOUT`], and by default only two of the five SDKs repeat calls.
pub(crate) fn election_wait(config: &Config) -> Duration {
    config.cluster.election_timeout * 10
}

/// Returns the timing of the heartbeats between nodes.
fn remote_config(config: &Config, snapshot_thread: BlockingThread) -> RemoteConfig {
    RemoteConfig {
        beat: config.cluster.election_timeout / 5,
        beat_clock: HeartbeatClock::System,
        snapshot_bytes_per_second: NonZeroU64::new(config.cluster.snapshot_rate.0),
        snapshot_thread,
        ..RemoteConfig::default()
    }
}

/// Returns the settings of the partitions.
fn partition_config(config: &Config, machine: &Machine) -> longhaul_partition::Config {
    let (usual, memory) = (longhaul_partition::Config::default(), &machine.memory);
    longhaul_partition::Config {
        checkpoint_thread: machine.blocking,
        search_thread: machine.blocking,
        unwritten_bytes_max: memory
            .of_replica(config.cluster.partitions as usize)
            .unwritten,
        entry_memory_max: bytes(memory.entry()),
        node_commands_bytes_max: bytes(memory.messages),
        node_waiting_bytes_max: bytes(memory.waiting),
        checkpoint_interval: config.storage.checkpoint_interval,
        // The oldest base can be that old.
        tombstone_delay: (config.backup.url.0.as_ref()).map_or(usual.tombstone_delay, |_| {
            config.backup.keep.saturating_mul(3) / 2
        }),
        slow_turn_after: config.work_items.orchestration_patience,
        // Raised when the catalog says that all nodes support a later one.
        level: FeatureLevel::BASELINE,
        entity_lease_max: config.work_items.entity_lease_max,
        history_events_max: config.limits.history_events.into(),
        history_bytes_max: config.limits.history_bytes.0,
        pending_events_max: count(config.limits.pending_events),
        early_turns: config.work_items.early_turns,
        start_trace_percent: config.telemetry.start_trace_percent,
        park_after: config.work_items.park_after,
        park_retry: config.work_items.park_retry,
        thresholds: longhaul_dispatch::Thresholds {
            waiting: config.attention.waiting_after,
            hanging: config.attention.hanging_after,
            attempts: config.attention.attempts,
        },
        ..usual
    }
}

pub(crate) fn wal_config(
    config: &Config,
    data: &DataDir,
    machine: &Machine,
) -> longhaul_wal::Config {
    let on_fault = machine.on_fault.clone();
    let (on_damage, directory) = (on_fault.clone(), data.identity().directory);
    longhaul_wal::Config {
        segment_bytes: config.wal.segment_size.0,
        batch_bytes: config.wal.batch_size.0,
        cache_bytes: machine.memory.log_cache,
        prewrite: config.wal.prewrite,
        sync_delay: config.wal.sync_delay,
        sync: data.sync() == Sync::Always,
        must_exist: data.identity().has_log,
        hooks: longhaul_wal::Hooks {
            on_fault: Arc::new(move |fault| {
                on_fault.raise(&format_args!("write-ahead log: {fault}"))
            }),
            on_damage: Arc::new(move |file, problem| {
                on_damage.note_damage(Some(Damage::new(directory, file, problem)));
            }),
            observer: Arc::new(WalMeters::register()),
            ..longhaul_wal::Hooks::default()
        },
        ..longhaul_wal::Config::new(data.wal_dir())
    }
}

pub(crate) fn storage_config(
    config: &Config,
    memory: &Plan,
    first_partitions: u16,
) -> longhaul_storage::Config {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    longhaul_storage::Config {
        block_cache_bytes: bytes(memory.block_cache),
        write_buffers_bytes: bytes(memory.write_buffers),
        partition_write_buffer_bytes: bytes(memory.partition_write_buffer),
        background_jobs: background_jobs(config.storage.background_jobs, cores, memory.limit),
        open_files_max: Shares::of_process().database_files,
        first_partitions,
        automatic_blob_gc: false,
    }
}

/// Returns the number of flush and compaction threads. RocksDB only uses them all when compaction falls behind.
fn background_jobs(configured: u32, cores: usize, memory_limit: u64) -> u16 {
    /// Each compaction has its own buffers, which are outside the memory plan.
    const MEMORY_PER_JOB: u64 = 256 << 20;
    let jobs = match configured {
        0 => (cores as u64)
            .min(memory_limit / MEMORY_PER_JOB)
            .clamp(2, 64),
        configured => configured.into(),
    };
    u16::try_from(jobs).unwrap_or(u16::MAX)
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
        let partitions = partition_config(&config, &Machine::of_process(&config));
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
    fn background_jobs_follow_cores_and_memory_unless_configured() {
        for (configured, cores, gib, expected) in [
            (0, 1, 8, 2),
            (0, 16, 32, 16),
            (0, 16, 1, 4),
            (0, 192, 512, 64),
            (1, 16, 32, 1),
        ] {
            assert_eq!(background_jobs(configured, cores, gib << 30), expected);
        }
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
        let partitions = partition_config(&config, &Machine::of_process(&config));
        assert_eq!(partitions.pending_events_max, 9);
        assert_eq!(partitions.history_events_max, 10);
        assert_eq!(partitions.history_bytes_max, 11);
    }
}
