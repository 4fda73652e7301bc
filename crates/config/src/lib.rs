//! The configuration of a node, composed of defaults, a file, the environment and flags.
//!
//! ```text
//! flags  >  LONGHAUL_SECTION__KEY  >  file  >  defaults of `server` or `dev`
//! ```
//!
//! Each key has one row in `keys.rs`, from which reading, printing, the default file and the reference page are
//! derived.

mod address;
mod auth;
mod cluster;
mod dashboard;
mod document;
mod keys;
mod misspelt;
mod otel;
mod problem;
mod release;
mod retention;
mod sources;
mod tables;
pub mod text_file;
mod validate;
mod value;

#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::time::Duration;

use longhaul_auth::Role;
use longhaul_types::HubName;

pub use address::{InvalidAddress, ListenAddress, OptionalAddress};
pub use auth::{Anonymous, Audit, Auth, ClientTls, Grants, Issuer, Issuers, OptionalFile, SignIn};
pub use cluster::{Cluster, Label, OptionalPlace, OptionalTls, Peer, Tls};
pub use dashboard::{Dashboard, HostNames, TraceUrl};
pub use document::changes;
pub use document::{default_file, reference_page, schema};
pub use problem::{ConfigError, Problem};
pub use release::Release;
pub use retention::AGE_MAX;
pub use retention::{Age, HubAges, OwnAge, Retention};
pub use sources::{Loaded, Origin};
pub use tables::OptionalTable;
pub use validate::{MEMORY_LIMIT_MIN, SHUTDOWN_GRACE_MAX};
pub use value::Value;
pub use value::{ByteCount, LogFormat, LogLevel, MemorySize, OtlpEndpoint, OtlpProtocol};

/// The configuration of a node. `keys.rs` describes each field in the words of the reference page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The process and its data.
    pub node: Node,
    /// This node as a member of a cluster.
    pub cluster: Cluster,
    /// Addresses to listen on.
    pub listen: Listen,
    /// Who may do what, and how callers sign in.
    pub auth: Auth,
    /// The dashboard, and the HTTP API behind it.
    pub dashboard: Dashboard,
    /// Task hubs.
    pub hubs: Hubs,
    /// When ended instances are deleted.
    pub retention: Retention,
    /// Limits for the content of calls and completions.
    pub limits: Limits,
    /// Work items that workers hold for too long, or fail to complete.
    pub work_items: WorkItems,
    /// Limits of the gRPC port.
    pub grpc: Grpc,
    /// How much memory the node uses.
    pub memory: Memory,
    /// The write-ahead log.
    pub wal: Wal,
    /// The state of instances.
    pub storage: Storage,
    /// Logs and traces.
    pub telemetry: Telemetry,
}

/// The section `[node]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// Directory for all durable data.
    pub data_dir: PathBuf,
    /// How long workers may take to complete their work items when the node stops.
    pub shutdown_grace: Duration,
    /// Whether a node that was removed from its cluster joins as a new one.
    pub rejoin: bool,
    /// The earliest release that must be able to continue with this node's data.
    pub compatible_with: Release,
}

/// The section `[listen]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listen {
    /// Address of gRPC for SDKs.
    pub grpc: ListenAddress,
    /// Address of the dashboard and its API, and of probes and metrics over HTTP.
    pub dashboard: OptionalAddress,
    /// Address of a separate port for probes and metrics over HTTP.
    pub metrics: OptionalAddress,
    /// Address for connections from other nodes.
    pub peers: OptionalAddress,
    /// TLS for SDKs, the dashboard and the command line.
    pub tls: OptionalTable<ClientTls>,
}

/// The section `[hubs]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hubs {
    /// Task hubs that the node creates at its start, unless they exist.
    pub create: Vec<HubName>,
    /// Whether a task hub with any other valid name is created on its first use.
    pub dynamic: bool,
    /// Whether CreateTaskHub and DeleteTaskHub are served.
    pub manage_over_rpc: bool,
}

/// The section `[limits]`. Sizes are maximum sizes, numbers are maximum numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// One input, output, event, reason or custom status.
    pub payload: ByteCount,
    /// One received message.
    pub message: ByteCount,
    /// Name of an orchestration, activity, event or operation.
    pub name: ByteCount,
    /// A version.
    pub version: ByteCount,
    /// Tags of one instance or activity.
    pub tags: u32,
    /// Key of a tag.
    pub tag_key: ByteCount,
    /// Value of a tag.
    pub tag_value: ByteCount,
    /// All tags of one instance or activity together.
    pub tags_bytes: ByteCount,
    /// Actions in one completion of a worker.
    pub actions: u32,
    /// Events or operations that wait for one instance, above which those of clients are refused.
    pub pending_events: u32,
    /// Events of one history.
    pub history_events: u32,
    /// One history.
    pub history_bytes: ByteCount,
    /// Work items of one kind that are leased to a worker stream that leaves the number to the server.
    pub work_items_per_stream: u32,
}

/// The section `[work_items]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkItems {
    /// How long a turn of an orchestration may be leased; zero for no limit.
    pub orchestration_lease_max: Duration,
    /// How long a worker may hold a turn before other workers may take it, too; zero for never.
    pub orchestration_patience: Duration,
    /// How long a worker that has closed its stream may still complete its items.
    pub closed_stream_grace: Duration,
    /// How long an activity may be leased; zero for no limit.
    pub activity_lease_max: Duration,
    /// The same for a batch of an entity's operations.
    pub entity_lease_max: Duration,
    /// Whether a turn may be handed out before the messages that it begins with are committed.
    pub early_turns: bool,
    /// Consecutive failures after which a work item is parked; 0 for never.
    pub park_after: u32,
    /// How often a parked work item is offered to workers again.
    pub park_retry: Duration,
    /// Maximum size of a work item for workers whose gRPC library has a limit.
    pub message_max: ByteCount,
}

/// The section `[grpc]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grpc {
    /// Maximum number of open connections.
    pub connections_max: u32,
    /// Maximum number of concurrent calls on one connection.
    pub calls_per_connection_max: u32,
    /// HTTP/2 flow-control window of one call.
    pub stream_window: ByteCount,
    /// HTTP/2 flow-control window of one connection.
    pub connection_window: ByteCount,
    /// Maximum size of the headers of one call.
    pub headers_max: ByteCount,
    /// How long a connection may be silent before it is checked with a ping.
    pub keepalive_interval: Duration,
    /// How long a client may take to answer a ping.
    pub keepalive_timeout: Duration,
    /// The same for a client whose machine still acknowledges TCP segments.
    pub busy_timeout: Duration,
}

/// The section `[memory]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Memory {
    /// Memory that the node divides between its parts.
    pub limit: MemorySize,
    /// Memory for messages that are being received and processed.
    pub messages: MemorySize,
}

/// The section `[wal]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wal {
    /// Size of each log file.
    pub segment_size: ByteCount,
    /// Size at which a batch of records is closed and written.
    pub batch_size: ByteCount,
    /// Memory for the newest records, which need not be read back from disk.
    pub cache_size: MemorySize,
    /// Whether new log files are filled with zeros.
    pub prewrite: bool,
}

/// The section `[storage]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Storage {
    /// How often changed instances are written to disk; zero writes them after every log entry.
    pub checkpoint_interval: Duration,
    /// Memory for instances, of all partitions together.
    pub instance_memory: MemorySize,
    /// Memory for blocks that were read from disk.
    pub block_cache: MemorySize,
    /// Memory for rows that RocksDB has not written to its files yet, of all partitions together.
    pub write_buffers: MemorySize,
    /// The same for one partition.
    pub partition_write_buffer: MemorySize,
    /// Number of threads that write and compact RocksDB's files.
    pub background_jobs: u32,
    /// The time after which purged data is gone from all files; zero for no limit.
    pub erase_within: Duration,
}

/// The section `[telemetry]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Telemetry {
    /// Format of log lines.
    pub log_format: LogFormat,
    /// Level of log lines.
    pub log_level: LogLevel,
    /// Collector that receives traces.
    pub otlp_endpoint: OtlpEndpoint,
    /// Protocol for the collector.
    pub otlp_protocol: OtlpProtocol,
    /// Percentage of the calls and work items without a trace context that are traced.
    pub trace_percent: u32,
}

/// Returns whether an environment variable is read as a setting.
#[must_use]
pub fn is_ours(variable: &str) -> bool {
    variable.starts_with(keys::VARIABLE_PREFIX)
        || variable == keys::RUST_LOG
        || otel::is_read(variable)
        || keys::ALIASES.iter().any(|(name, _)| *name == variable)
}

impl Config {
    /// Returns the defaults of `longhaul server`.
    #[must_use]
    pub fn server() -> Self {
        Self {
            node: Node {
                data_dir: "longhaul-data".into(),
                shutdown_grace: Duration::from_secs(5),
                rejoin: false,
                compatible_with: Release::Current,
            },
            cluster: Cluster::default(),
            listen: Listen {
                grpc: ListenAddress::localhost(8080),
                dashboard: OptionalAddress::On(ListenAddress::localhost(8082)),
                metrics: OptionalAddress::On(ListenAddress::localhost(9090)),
                peers: OptionalAddress::Off,
                tls: OptionalTable(None),
            },
            auth: Auth::default(),
            dashboard: Dashboard::default(),
            hubs: Hubs {
                create: vec![HubName::parse("default").expect("a valid name")],
                dynamic: false,
                manage_over_rpc: false,
            },
            retention: Retention {
                default_after: Age::days(30),
                completed_after: OwnAge::Default,
                failed_after: OwnAge::Default,
                terminated_after: OwnAge::Default,
                canceled_after: OwnAge::Default,
                hubs: HubAges::default(),
            },
            limits: Limits {
                payload: ByteCount::mib(1),
                message: ByteCount::mib(64),
                name: ByteCount::kib(1),
                version: ByteCount::kib(1),
                tags: 64,
                tag_key: ByteCount::kib(1),
                tag_value: ByteCount::kib(16),
                tags_bytes: ByteCount::kib(64),
                actions: 10_000,
                pending_events: 10_000,
                history_events: 100_000,
                history_bytes: ByteCount::mib(256),
                work_items_per_stream: 100,
            },
            work_items: WorkItems {
                orchestration_lease_max: Duration::from_secs(600),
                orchestration_patience: Duration::from_secs(10),
                closed_stream_grace: Duration::from_secs(30),
                activity_lease_max: Duration::ZERO,
                entity_lease_max: Duration::ZERO,
                early_turns: true,
                park_after: 20,
                park_retry: Duration::from_secs(15 * 60),
                message_max: ByteCount::mib(4),
            },
            grpc: Grpc {
                connections_max: 10_000,
                calls_per_connection_max: 10_000,
                stream_window: ByteCount::mib(1),
                connection_window: ByteCount::mib(4),
                headers_max: ByteCount::kib(16),
                keepalive_interval: Duration::from_secs(20),
                keepalive_timeout: Duration::from_secs(20),
                busy_timeout: Duration::from_secs(600),
            },
            memory: Memory {
                limit: MemorySize::Auto,
                messages: MemorySize::Auto,
            },
            wal: Wal {
                segment_size: ByteCount::mib(64),
                batch_size: ByteCount::mib(8),
                cache_size: MemorySize::Auto,
                prewrite: false,
            },
            storage: Storage {
                checkpoint_interval: Duration::from_secs(1),
                erase_within: Duration::from_secs(7 * 24 * 60 * 60),
                instance_memory: MemorySize::Auto,
                block_cache: MemorySize::Auto,
                write_buffers: MemorySize::Auto,
                partition_write_buffer: MemorySize::Auto,
                background_jobs: 2,
            },
            telemetry: Telemetry {
                log_format: LogFormat::Auto,
                log_level: LogLevel("info".to_owned()),
                otlp_endpoint: OtlpEndpoint::Off,
                otlp_protocol: OtlpProtocol::Auto,
                trace_percent: 100,
            },
        }
    }

    /// Returns the configuration without passwords, for diagnostics. Only the URL of the collector can contain one.
    pub fn without_secrets(&self) -> Self {
        let mut config = self.clone();
        if let OtlpEndpoint::Url(url) = &mut config.telemetry.otlp_endpoint
            && let Some((scheme, rest)) = url.split_once("://")
            && let Some((_, host)) = rest.rsplit_once('@')
        {
            *url = format!("{scheme}://***@{host}");
        }
        config
    }

    /// Returns the name of this node: `cluster.name`, or else the host name.
    #[must_use]
    pub fn node_name(&self) -> String {
        self.cluster.name.0.clone().unwrap_or_else(|| {
            let host = rustix::system::uname();
            host.nodename().to_string_lossy().into_owned()
        })
    }

    /// Returns the address to listen on for other nodes: `listen.peers`, or else this node's address in
    /// `cluster.peers`.
    #[must_use]
    pub fn peers_address(&self) -> Option<ListenAddress> {
        let listed = || self.listed().map(|peer| peer.address.clone());
        self.listen.peers.as_ref().cloned().or_else(listed)
    }

    /// Returns this node's entry in `cluster.peers`.
    #[must_use]
    pub fn listed(&self) -> Option<&Peer> {
        let name = self.node_name();
        self.cluster.peers.iter().find(|peer| peer.name == name)
    }

    /// Returns the defaults of `longhaul dev`. They differ from those of `longhaul server`: task hubs are created on
    /// first use, clients may create and delete them, there are 4 partitions and no separate port for metrics, callers need
    /// not sign in, and logs are text.
    #[must_use]
    pub fn dev() -> Self {
        let mut config = Self::server();
        config.cluster.partitions = 4;
        config.hubs.dynamic = true;
        config.hubs.manage_over_rpc = true;
        config.listen.metrics = OptionalAddress::Off;
        config.auth.anonymous = Anonymous::As(Role::Admin);
        config.telemetry.log_format = LogFormat::Text;
        config
    }
}
