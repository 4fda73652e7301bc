//! All settings. One entry gives a key its field, its default, its limit, and its text in the reference page, the
//! default file and the schema. Defaults and bounds are written as in the environment.

use std::path::PathBuf;
use std::time::Duration;

use longhaul_bucket::Credentials;
use longhaul_types::{HubName, PartitionCount};

use crate::keys::settings;
use crate::limit::{at_least, at_most, that_is, within, zero_or_at_least};
use crate::{
    Age, Anonymous, Audit, BucketOptions, ByteCount, ClientTls, Grants, HostNames, HubAges,
    Issuers, Label, ListenAddress, LogFormat, LogLevel, MemorySize, OptionalAddress, OptionalFile,
    OptionalPlace, OptionalTable, OptionalTls, OptionalUrl, OtlpEndpoint, OtlpProtocol, OwnAge,
    Peer, Release, SignIn, TraceUrl,
};

/// The longest `node.shutdown_grace`.
pub const SHUTDOWN_GRACE_MAX: Duration = Duration::from_secs(60 * 60);
/// About the memory that an idle node needs.
pub const MEMORY_LIMIT_MIN: ByteCount = ByteCount::mib(64);
/// Expired leases are detected only this often, so a shorter limit would have no effect.
const LEASE_MIN: &str = "15s";
/// The maximum delay of a work item that is not parked; a parked one must not be offered more often.
const PARK_RETRY_MIN: &str = "60s";

pub(super) fn is_partition_count(count: &u32) -> bool {
    u16::try_from(*count).is_ok_and(|count| PartitionCount::new(count).is_some())
}

fn is_segment_size(size: &ByteCount) -> bool {
    (ByteCount::kib(8)..=ByteCount::mib(1024)).contains(size) && size.0.is_multiple_of(512)
}

settings! {
    /// The process and its data.
    node: Node {
        /// Directory for all durable data: the node's identity, the write-ahead log and the state. Only one process can
        /// use it at a time. Never move it between nodes.
        data_dir: PathBuf = "longhaul-data";
        /// How long workers may take to complete the work items that they hold when the node stops, and in a cluster
        /// also how long it waits for instances whose clients wait through this node. The node ends 2 s later at most.
        /// Service managers kill it earlier unless you tell them: Docker after 10 s, Kubernetes after 30 s, systemd
        /// after 90 s. Services of systemd with `Type=notify`, such as that of the packages, are given the time that
        /// they need.
        shutdown_grace: Duration = "5s", at_most(humantime::format_duration(SHUTDOWN_GRACE_MAX));
        /// Whether a node that was removed from its cluster joins it as a new one when it starts. Its old data is kept
        /// for a day, in the directory `gone-…` of the data directory. Otherwise, it does not start again.
        rejoin: bool = false;
        /// The earliest release that must be able to continue with this node's data and to be in its cluster: 0.1, 0.2,
        /// 0.3, or current for this one. Set it when you upgrade from that release, and remove it once you are sure that
        /// you will not go back; see docs/operate/upgrades.md. Until then, features that the earlier release does not know
        /// are not used.
        compatible_with: Release = "current";
    }

    /// This node as a member of a cluster; see docs/operate/cluster.md. A node without peers forms a cluster of its
    /// own.
    cluster: Cluster {
        /// Number of partitions with which the cluster is formed. Splits add more; leave it as it is then.
        partitions: u32 = 8, that_is("a power of two from 1 to 1024", is_partition_count);
        /// Number of partitions of a new cluster, if `cluster.partitions` is not set; 0 for its default. A cluster or a backup with
        /// another number keeps that. `longhaul cluster init` and the chart set it.
        initial_partitions: u32 = 0, that_is("0 or a power of two up to 1024", |count| *count == 0 || is_partition_count(count));
        /// Number of replicas of each partition, each on another node. Fixed when the cluster is formed.
        replicas: u32 = 3, that_is("1, 3 or 5", |count| matches!(count, 1 | 3 | 5));
        /// Name of this node, unique in the cluster. Defaults to the host name.
        name: Label = "";
        /// The nodes that form the cluster, this one included, each as `name=host:port` with its port for other nodes.
        /// The list is the same on all of them. The cluster is formed once all of them are running; a node that is
        /// added later joins through any of them. In the environment, separated by commas.
        peers: Vec<Peer> = "";
        /// Failure domain of this node, such as a rack. Replicas of a partition are placed in different zones if
        /// possible. A node without a zone counts as a zone of its own.
        zone: Label = "";
        /// Address under which other nodes reach this one. Defaults to its address in `cluster.peers`, or else to
        /// `listen.peers`.
        advertise: OptionalPlace = "";
        /// Whether nodes may connect over a network without TLS. Every program that reaches the port for other nodes
        /// can then become a member. Over loopback, connections without TLS are always allowed.
        plaintext: bool = false;
        /// How long a leader may be silent before its partitions elect another one; the same on all nodes. Nodes send
        /// heartbeats five times as often. A short timeout therefore costs idle nodes some CPU, and it replaces leaders
        /// on machines that only stall for that long.
        election_timeout: Duration = "1s", within("300ms", "30s");
        /// How long a node may be down before its replicas are created again on other nodes, if there are enough of
        /// them.
        replace_after: Duration = "10m";
        /// Whether the cluster splits partitions by itself: when its nodes need more, and when one exceeds `cluster.split_size`. Set
        /// it alike on all nodes. `longhaul partition split` works in any case.
        auto_split: bool = true;
        /// Size of a partition's files above which it is split.
        split_size: ByteCount = "32GiB", at_least("1MiB");
        /// How long a node must have been busier than the others before it leads fewer or other partitions; `0s` for never.
        balance_after: Duration = "5m";
        /// Bytes per second at which this node sends snapshots to replicas that are new or far behind, to all of them together. It
        /// has to be above the rate at which a partition's log grows.
        snapshot_rate: ByteCount = "64MiB", at_least("64KiB");
        /// TLS between nodes, `{ certificate = "…", key = "…", authorities = "…", name = "…" }`: three PEM files, and
        /// the DNS name in the certificates, in which `{node}` stands for the id of the node. `off` for connections
        /// without TLS. In the environment: `certificate=…,key=…,authorities=…,name=…`.
        tls: OptionalTls = "off";
    }

    /// Addresses to listen on. Port 0 takes any free port.
    listen: Listen {
        /// Address of gRPC for SDKs, of its health service, and of the HTTP API that the command line uses.
        grpc: ListenAddress = "localhost:8080";
        /// Address of the dashboard, the HTTP API, `/healthz`, `/readyz` and `/metrics`; `off` for none.
        dashboard: OptionalAddress = "localhost:8082";
        /// Address of a separate port for `/healthz`, `/readyz` and `/metrics`; `off` for none.
        metrics: OptionalAddress = "localhost:9090";
        /// Address for connections from other nodes. With `off`, it is the node's address in `cluster.peers`; a node
        /// that is not in that list either runs alone.
        peers: OptionalAddress = "off";
        /// TLS for SDKs, the command line and the dashboard, `{ certificate = "…", key = "…" }`: two PEM files, which
        /// are read again when they change. With `plaintext = true`, the same ports also accept connections without
        /// TLS, while clients move to TLS. `off` for connections without TLS.
        tls: OptionalTable<ClientTls> = "off";
    }

    /// Who may do what, and how callers sign in; see docs/operate/security.md and docs/reference/rights.md. Files with
    /// keys are read again when they change.
    auth: Auth {
        /// The rights of callers without a credential: `none`, or those of a role in all task hubs, such as
        /// `reader`. With `admin`, everyone may do everything. With `auto`, this is so if only this machine reaches the
        /// ports; otherwise the node refuses to start until another value is set.
        anonymous: Anonymous = "auto";
        /// File with a key that has all rights. `longhaul cluster init` creates one.
        admin_key_file: OptionalFile = "";
        /// TOML file with further keys, each as `longhaul key create --offline` prints it. Only hashes of keys are in
        /// it.
        keys_file: OptionalFile = "";
        /// PEM file with the authorities that issue certificates of clients, and their revocation lists, if any. Needs
        /// `listen.tls`.
        authorities: OptionalFile = "";
        /// Issuers whose tokens (JWTs) are accepted, by name: `{ corp = { issuer = "https://id.example", audience =
        /// ["longhaul"] } }`. `issuer` is the exact claim `iss`; `audience` has the accepted values of `aud`. The
        /// public keys are fetched from the URL that the issuer announces, or from `keys`, a URL or a file.
        /// `authorities` is a PEM file for the HTTPS server of the issuer, and `token_file` has the token with which
        /// the keys are fetched.
        issuers: Issuers = "";
        /// Roles of those who sign in with tokens and certificates: `[{ role = "worker", hubs = ["orders*"], issuer =
        /// "k8s", subject = "system:serviceaccount:shop:*" }]`. `issuer` is a name in `auth.issuers`, or
        /// `certificates`. All further conditions must hold: `subject`; `claim` with the value `has`; and `claims`,
        /// such as `{ email_verified = true }`. Dots in the name of a claim select nested ones. With `separator`, a
        /// claim that is a text is a list of values; `scope` and `scp` always are.
        grants: Grants = "";
        /// How people sign in to the dashboard with an issuer: `{ issuer = "corp", client_id = "longhaul",
        /// client_secret_file = "…", scopes = ["groups"] }`. The address to register there is `/sign-in/callback` of
        /// the dashboard. With `off`, they sign in with a key.
        sign_in: OptionalTable<SignIn> = "off";
        /// The events that are written to the audit log, at every log level: `changes` for sign-ins, refusals, calls that end,
        /// replace or manage something, and all changes in the dashboard; `all` for every call; or `off`.
        audit: Audit = "changes";
        /// File to which the audit log is appended, as lines of JSON. It can be rotated at any time. Without it, the
        /// lines are in the node's log, with the target `longhaul::audit`.
        audit_file: OptionalFile = "";
        /// Maximum number of calls per second that one caller makes in one task hub on this node; 0 for no limit.
        /// Further calls are refused with RESOURCE_EXHAUSTED, or status 429. Answers of workers are always accepted.
        calls_per_second: u32 = 0;
        /// How long a worker whose token has expired may take to complete its work items. It gets no new ones until it
        /// connects again, and connects again once it has completed them. A call that waits for an instance ends after
        /// this time, too.
        expired_stream_max: Duration = "1day";
    }

    /// The dashboard, and the HTTP API behind it; see docs/reference/http-api.md.
    dashboard: Dashboard {
        /// Whether the HTTP API refuses all changes. Calls of SDKs over gRPC are not affected.
        read_only: bool = false;
        /// Host names under which browsers reach this node, such as `longhaul.example`. A port on `localhost` accepts
        /// requests only for these names, `localhost` and IP addresses, so that a page of another site cannot send
        /// requests here through its reader's browser (DNS rebinding). A port that other machines reach accepts any
        /// name, unless some are listed. Behind a proxy, changes are accepted from pages of any host, unless some are
        /// listed. In the environment, separated by commas.
        hosts: HostNames = "";
        /// URL of a page that shows a trace, such as `http://localhost:16686/trace/{traceId}`, for links in the
        /// dashboard; empty for no links.
        trace_url: TraceUrl = "";
        /// Maximum number of searches per second that this node runs for all users of the dashboard and the HTTP API
        /// together. Further searches are refused and can be repeated a second later, so that searches do not slow down
        /// workers.
        searches_per_second: u32 = 50, at_least(1);
    }

    /// Task hubs.
    hubs: Hubs {
        /// Task hubs that the node creates at its start, unless they exist. Calls that name no task hub use `default`,
        /// or the first one of this list if it does not contain `default` and `hubs.dynamic` is off. In the
        /// environment, separated by commas; `DTS_TASK_HUB_NAMES` is read too.
        create: Vec<HubName> = "default";
        /// Whether a task hub with any other valid name is created on its first use, unless it was deleted since the
        /// node started. `DTS_USE_DYNAMIC_TASK_HUBS` is read too.
        dynamic: bool = false;
        /// Whether clients may create task hubs with CreateTaskHub, and delete them with their content with
        /// DeleteTaskHub. If not, these calls get PERMISSION_DENIED, and so does `longhaul hub` for callers who have
        /// not signed in.
        manage_over_rpc: bool = false;
    }

    /// When ended instances are deleted with their history: after a duration, counted from their end, `0s` for as soon
    /// as possible, or `never`.
    retention: Retention {
        /// When ended instances are deleted whose final status has no value of its own below.
        default_after: Age = "30days";
        /// The same for completed instances; `default` stands for `retention.default_after`.
        completed_after: OwnAge = "default";
        /// The same for failed instances; `default` stands for `retention.default_after`.
        failed_after: OwnAge = "default";
        /// The same for terminated instances; `default` stands for `retention.default_after`.
        terminated_after: OwnAge = "default";
        /// The same for canceled instances; `default` stands for `retention.default_after`.
        canceled_after: OwnAge = "default";
        /// Values for single task hubs, such as `{ orders = "7days", audit = { default_after = "never", failed_after =
        /// "90days" } }`. Where a task hub has no value of its own, the keys above apply. A value from `longhaul hub
        /// set` takes precedence. In the environment: `orders=7days,audit=never,audit:failed_after=90days`.
        hubs: HubAges = "";
    }

    /// Limits for the content of calls, and of the completions that workers send. Unless a key says otherwise, a call
    /// over a limit is refused with INVALID_ARGUMENT. A completion over a limit fails the orchestration, task or entity
    /// operation, with failure details that name the limit.
    limits: Limits {
        /// Maximum size of one input, output, event, reason or custom status. `longhaul hub set` gives a task hub a
        /// limit of its own.
        payload: ByteCount = "1MiB", at_least("1B");
        /// Maximum size of one received message, above `limits.payload`. A longer one is refused with
        /// RESOURCE_EXHAUSTED.
        message: ByteCount = "64MiB";
        /// Maximum size of the name of an orchestration, activity, event or operation.
        name: ByteCount = "1KiB", at_least("1B");
        /// Maximum size of a version.
        version: ByteCount = "1KiB", at_least("1B");
        /// Maximum number of tags of one instance or activity. Tags that a child inherits from its parent do not count.
        tags: u32 = 64, at_least(1);
        /// Maximum size of the key of a tag.
        tag_key: ByteCount = "1KiB", at_least("1B");
        /// Maximum size of the value of a tag.
        tag_value: ByteCount = "16KiB", at_least("1B");
        /// Maximum size of all tags of one instance or activity together.
        tags_bytes: ByteCount = "64KiB", at_least("1B");
        /// Maximum number of actions in one completion of a worker, with all its parts. An orchestration or entity
        /// batch that returns more fails.
        actions: u32 = 10000, at_least(1);
        /// Maximum number of events that wait for one orchestration, or of operations that wait for one entity. When it
        /// is reached, RaiseEvent and SignalEntity are refused with RESOURCE_EXHAUSTED until workers have processed
        /// some. Events and operations that orchestrations and entities send are always accepted.
        pending_events: u32 = 10000, at_least(1);
        /// Maximum number of events in one history. An orchestration whose history would become longer fails.
        history_events: u32 = 100000, at_least(1);
        /// Maximum size of one history. An orchestration whose history would become larger fails.
        history_bytes: ByteCount = "256MiB", at_least("1B");
        /// Maximum number of work items of each kind that one worker stream holds at a time, if the worker asks for 0,
        /// which leaves the number to the server.
        work_items_per_stream: u32 = 100, at_least(1);
    }

    /// Work items that workers hold for too long, or fail to complete.
    work_items: WorkItems {
        /// How long a worker may hold a turn of an orchestration before the turn is offered to the workers again,
        /// because some workers lose a turn without reporting it. `0s` for no limit.
        orchestration_lease_max: Duration = "10m", zero_or_at_least(LEASE_MIN);
        /// The same for an activity, which then runs twice if its worker is still running it. With `0s`, the activity
        /// stays leased for as long as its worker's stream is open.
        activity_lease_max: Duration = "0s", zero_or_at_least(LEASE_MIN);
        /// The same for a batch of an entity's operations; `0s` for no limit.
        entity_lease_max: Duration = "0s", zero_or_at_least(LEASE_MIN);
        /// How long a worker may hold a turn before other workers may take it over, because a turn has no effects and
        /// the worker may be frozen. It doubles each time for the same turn. With `0s`, only `orchestration_lease_max`
        /// applies.
        orchestration_patience: Duration = "10s";
        /// How long a worker that has closed its stream but not its connection keeps its activities and operations.
        /// SDKs do that when they stop, and then finish what they have. Behind a proxy that keeps its own connections
        /// open, a killed worker looks the same, so its items wait for this time.
        closed_stream_grace: Duration = "30s";
        /// Whether a worker gets the next turn of an orchestration before the result or event that the turn begins with is
        /// stored. Both then share one sync, for which the result waits at most 20 ms. What the worker decides has no
        /// effect before the result is committed.
        early_turns: bool = true;
        /// Whether workers in Python and Java get no more activities than their threads can begin. Without it, they get as
        /// many as they ask for, and timeouts, pauses and priorities do not reach those that wait inside the SDK.
        pacing: bool = true;
        /// How many times in a row a work item may be returned by its worker, or be lost with it, before it is parked.
        /// Parking logs a warning and counts in `longhaul_work_items_parked`. 0 for no limit.
        park_after: u32 = 20;
        /// How often a parked work item is offered to the workers again. Once it is completed, it is no longer parked.
        park_retry: Duration = "15m", at_least(PARK_RETRY_MIN);
        /// Maximum size of a message that workers in .NET, Python, Java and Go receive. Set it higher only if all of
        /// these workers accept longer messages. An orchestration with a longer history waits for a worker that streams
        /// histories, or for one in Node.js, which receives messages of any size.
        message_max: ByteCount = "4MiB", at_least("4MiB").because("which every worker receives");
    }

    /// From when on an instance counts as one that needs attention.
    attention: Attention {
        /// How long its work may wait while no worker accepts it, and how long it may wait after an external event that
        /// led to no step.
        waiting_after: Duration = "60s", at_least("1s");
        /// How long a worker may have one of its work items. Raise it above the time of your longest activities.
        hanging_after: Duration = "10m", at_least("1s");
        /// Number of failures in a row at which an activity or sub-orchestration that is tried again counts.
        attempts: u32 = 5, at_least(1);
    }

    /// Limits of the gRPC port.
    grpc: Grpc {
        /// Maximum number of open connections, and at most half of the process's limit of open files. Further
        /// connections wait until others are closed.
        connections_max: u32 = 10000, at_least(1);
        /// Maximum number of concurrent calls on one connection. Clients hold further calls back.
        calls_per_connection_max: u32 = 10000, at_least(1);
        /// HTTP/2 flow-control window of one call: the bytes that a client may send before the server has read them.
        stream_window: ByteCount = "1MiB";
        /// HTTP/2 flow-control window of one connection, shared by all its calls; at least `grpc.stream_window`.
        connection_window: ByteCount = "4MiB", that_is("below 2GiB", |size| *size < ByteCount::mib(2048));
        /// Maximum size of the headers of one call.
        headers_max: ByteCount = "16KiB", at_least("4KiB");
        /// How long a connection may be silent before the server checks it with an HTTP/2 ping.
        keepalive_interval: Duration = "20s", at_least("1s");
        /// How long a client may take to answer a ping. After that, a worker gets no new work until it answers. If the
        /// client's machine does not acknowledge TCP segments either, the connection is closed.
        keepalive_timeout: Duration = "20s", at_least("1s");
        /// How long a client may leave pings unanswered while its machine still acknowledges TCP segments, as a Node.js
        /// program does while it computes. Then the connection is closed, and the work items of a worker are offered to
        /// others.
        busy_timeout: Duration = "10m", at_least("1s");
    }

    /// How much memory the node uses; see docs/operate/production.md. `auto` in other sections stands for a part of
    /// `memory.limit`.
    memory: Memory {
        /// Memory that the node divides between its parts. `auto` for the memory of the machine, or the limit of the
        /// container or process if that is lower.
        limit: MemorySize = "auto", at_least(MEMORY_LIMIT_MIN);
        /// Memory for messages that are being received and processed; `auto` for an eighth of `memory.limit`, at most
        /// 512MiB. Starts, events and signals beyond the share of their task hub are refused with RESOURCE_EXHAUSTED;
        /// other calls wait.
        messages: MemorySize = "auto";
        /// Memory for the work items and timers that wait in the partitions which the node leads; `auto` for a quarter of
        /// `memory.limit`. Most of a larger backlog waits on disk. If the rest does not fit, calls that would create an instance
        /// or entity are refused with RESOURCE_EXHAUSTED.
        waiting: MemorySize = "auto", at_least("1MiB");
    }

    /// The write-ahead log, shared by all partitions.
    wal: Wal {
        /// Size of each log file.
        segment_size: ByteCount = "64MiB", that_is("a multiple of 512B from 8KiB to 1GiB", is_segment_size);
        /// Size at which a batch of records is closed and written, instead of taking further waiting records; at most
        /// `wal.segment_size`.
        batch_size: ByteCount = "8MiB", at_least("512B");
        /// Memory for the newest records, which then need not be read back from disk; `auto` for 1/32 of
        /// `memory.limit`, at most 64MiB.
        cache_size: MemorySize = "auto";
        /// Size of the log of one partition up to which its leader keeps entries for a replica that is away or gets a snapshot;
        /// `auto` for the size of the partition, at least 1GiB. Entries are never kept once the log takes more than a quarter of
        /// the free disk space.
        hold_max: MemorySize = "auto";
        /// Whether new log files are filled with zeros, for disks on which the first write to a block is slow.
        prewrite: bool = false;
        /// Time that is added to every sync, to try out a slower disk. Not for production.
        sync_delay: Duration = "0s", at_most("1s");
    }

    /// The state of instances, in memory and on disk.
    storage: Storage {
        /// The time after which purged data is gone from all files of a running node, including the log. The node
        /// rewrites its files twice in this time, and has to be able to do that in a quarter of it. `0s` leaves it to
        /// chance.
        erase_within: Duration = "7days", zero_or_at_least("20s");
        /// How often changed instances are written to disk; `0s` writes them after every log entry. Changes that are
        /// not written yet are in the write-ahead log.
        checkpoint_interval: Duration = "1s", at_most("10s");
        /// Memory for instances, of all partitions together. The least recently used ones leave it and are read from
        /// disk when needed. `auto` for 1/8 of `memory.limit`.
        instance_memory: MemorySize = "auto";
        /// Memory for blocks that were read from disk; `auto` for 1/32 of `memory.limit`.
        block_cache: MemorySize = "auto";
        /// Memory for rows that RocksDB has not written to its files yet (memtables), of all partitions together;
        /// `auto` for 1/32 of `memory.limit`, at most 512MiB.
        write_buffers: MemorySize = "auto", at_least("64KiB");
        /// The same for one partition, at most `storage.write_buffers`; `auto` for a quarter of that, at most 16MiB.
        partition_write_buffer: MemorySize = "auto", at_least("64KiB");
        /// Number of threads that write and compact RocksDB's files.
        background_jobs: u32 = 2, within(1, 64);
    }

    /// The continuous backup; see docs/operate/backups.md. Set it alike on all nodes.
    backup: Backup {
        /// The bucket to which the cluster copies its log: `s3://BUCKET/PATH`, `az://CONTAINER/PATH`, `gs://BUCKET/PATH` or
        /// `file:///DIRECTORY`. Empty for no continuous backup.
        url: OptionalUrl = "";
        /// Where the key of the bucket is: `environment` for variables such as `AWS_ACCESS_KEY_ID`; the path of a file with such
        /// variables, which is read again when it changes; or `platform`, which also allows the cloud's metadata address and
        /// workload identity.
        credentials: Credentials = "environment";
        /// Options of the store, such as `{ endpoint = "https://s3.example.org", region = "eu-1" }`. In the environment, they are
        /// written in the same way.
        options: BucketOptions = "";
        /// How far back times can be restored. Older objects are deleted, but never those of the newest restorable time.
        keep: Duration = "7days", at_least("1m");
        /// Time between two uploads of a node. Changes of about the last two intervals are not in the bucket yet.
        interval: Duration = "5s", within("1s", "5m");
        /// Size of the log that a node keeps while the bucket cannot be written, and never more than a quarter of its free disk
        /// space. Beyond that, the backup has a gap.
        log_max: ByteCount = "4GiB", at_least("1MiB");
    }

    /// Logs, on standard error, and traces, sent to an OpenTelemetry collector.
    telemetry: Telemetry {
        /// Format of log lines: `text`, `json`, or `auto` for text on a terminal and JSON elsewhere.
        log_format: LogFormat = "auto";
        /// Level of log lines: `error`, `warn`, `info`, `debug`, `trace` or `off`. Levels by module apply on top of
        /// `info`, such as `longhaul_wal=debug`; `warn,longhaul_wal=debug` sets another level for all other modules.
        /// The consensus library logs only errors, unless `openraft` is named. `RUST_LOG` is read too.
        log_level: LogLevel = "info";
        /// URL of the OpenTelemetry collector that receives spans of calls and of work items, such as
        /// `http://localhost:4317`; `off` for none. The spans are linked to the traces of SDKs, whose trace contexts
        /// pass through unchanged in any case. Over HTTP, `/v1/traces` is added to a URL without a path.
        /// OpenTelemetry's own variables are read too; see docs/reference/configuration.md.
        otlp_endpoint: OtlpEndpoint = "off";
        /// Protocol for the collector: `grpc`, `http/protobuf`, or `auto` for HTTP if the URL has port 4318 or a path,
        /// and gRPC otherwise.
        otlp_protocol: OtlpProtocol = "auto";
        /// Percentage of the calls and work items without a trace context that are traced. Those with a trace context
        /// are traced if the trace of their SDK is sampled.
        trace_percent: u32 = 100, at_most(100);
        /// Number of orchestration names, in all task hubs together, that have metrics and a row in the overview of their own.
        /// Further names are counted together as `_other`. A name has up to 26 series on each node.
        orchestration_names_max: u32 = 200, at_most(2_000);
    }
}
