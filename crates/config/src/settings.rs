//! All settings. One entry gives a key its field, its default, its limit, and its text in the reference page, the
//! default file and the schema. Defaults and bounds are written as in the environment.

use std::path::PathBuf;
use std::time::Duration;

use longhaul_bucket::Credentials;
use longhaul_types::{HubName, OnCodeMismatch, PartitionCount};

use crate::keys::settings;
use crate::limit::{at_least, at_most, that_is, within, zero_or_at_least};
use crate::{
    Age, Anonymous, Audit, BucketOptions, ByteCount, Grants, HostNames, HubAges, Issuers, Label,
    ListenAddress, ListenTls, LogFormat, LogLevel, MemorySize, OptionalAddress, OptionalFile,
    OptionalListenAddress, OptionalTable, OptionalTls, OptionalUrl, OtlpEndpoint, OtlpProtocol,
    OwnAge, Peer, Release, SignIn, TraceUrl,
};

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
    /// Process lifecycle and data directory.
    node: Node {
        /// Directory for all durable data: the node's identity, write-ahead log and state. Only one process can use it
        /// at a time. Never move it between nodes.
        data_dir: PathBuf = "longhaul-data";
        /// Whether a node that was removed from its cluster rejoins as a new node at startup. The old data is kept for
        /// a day in a `gone-…` subdirectory of the data directory. If `false`, a removed node fails to start.
        rejoin: bool = false;
        /// Oldest release that must be able to read this node's data and run in the same cluster: `0.5` or
        /// `current`. Set this before a rolling upgrade, and remove it when you no longer need to roll back. While
        /// it is set, features that the older release does not support are disabled. See
        /// <https://github.com/longhaul/longhaul/blob/main/docs/operate/upgrades.md>.
        compatible_with: Release = "current";
    }

    /// Cluster membership and replication. A node without peers runs as a single-node cluster. See
    /// <https://github.com/longhaul/longhaul/blob/main/docs/operate/cluster.md>.
    cluster: Cluster {
        /// Number of partitions that the cluster is created with. Do not change it afterward, even when splits add
        /// partitions, or the node will fail to start.
        partitions: u32 = 8, that_is("a power of two from 1 to 1024", is_partition_count);
        /// Number of partitions for a new cluster when `cluster.partitions` is not set; 0 uses that setting's default.
        /// Existing clusters and restored backups keep their partition count. `longhaul cluster init` and the Helm
        /// chart set this for you.
        initial_partitions: u32 = 0, that_is("0 or a power of two up to 1024", |count| *count == 0 || is_partition_count(count));
        /// Replication factor: the number of nodes that store each partition. You cannot change it after creating the
        /// cluster.
        replicas: u32 = 3, that_is("1, 3 or 5", |count| matches!(count, 1 | 3 | 5));
        /// Node name, which must be unique in the cluster. Defaults to the hostname.
        name: Label = "";
        /// Initial cluster members, including this node, each as `name=host:port` with the peer port. Use the same list
        /// on every node. The cluster forms once all of them are running, and nodes that you add later can join through
        /// any of them. In an environment variable, separate entries with commas.
        peers: Vec<Peer> = "";
        /// This node's failure domain, such as an availability zone or rack. A partition's replicas are spread across
        /// zones where possible. A node without a zone counts as a separate zone.
        zone: Label = "";
        /// Address that other nodes use to reach this node. Defaults to the node's address in `cluster.peers`, or
        /// otherwise to `listen.peers`.
        advertise: OptionalListenAddress = "";
        /// Whether nodes may connect to each other over the network without TLS. If `true`, anyone who can reach the
        /// peer port can join the cluster. Loopback connections never require TLS.
        plaintext: bool = false;
        /// How long a leader can be unresponsive before its partitions elect a new one. Use the same value on all
        /// nodes. Nodes send five heartbeats per timeout, so a shorter timeout uses more CPU when idle, and brief
        /// stalls are more likely to trigger an election.
        election_timeout: Duration = "1s", within("300ms", "30s");
        /// How long a node can be down before its replicas are rebuilt on other nodes, if enough nodes are available.
        replace_after: Duration = "10m";
        /// Whether to split partitions automatically when the cluster has too few for its nodes, or when one exceeds
        /// `cluster.split_size`. Use the same value on all nodes. You can always split manually with `longhaul
        /// partition split`.
        auto_split: bool = true;
        /// On-disk size above which a partition is split.
        split_size: ByteCount = "32GiB", at_least("1MiB");
        /// How long a node must be busier than the others before partition leadership is rebalanced. `0s` disables
        /// load-based rebalancing.
        balance_after: Duration = "5m";
        /// Total bytes per second that this node can use to send snapshots to new or lagging replicas. Keep it above
        /// the rate at which a partition's log grows.
        snapshot_rate: ByteCount = "64MiB", at_least("64KiB");
        /// Mutual TLS between nodes, or `off`. Use `{ certificate = "…", key = "…", authorities = "…", name = "…" }`.
        /// The first three fields are PEM files. `name` is the DNS name in the certificates, where `{node}` stands for
        /// the node ID. In an environment variable, use `certificate=…,key=…,authorities=…,name=…`.
        tls: OptionalTls = "off";
    }

    /// Addresses to listen on. Port 0 picks a free port.
    listen: Listen {
        /// Address for SDK connections (gRPC), the gRPC health service and the HTTP API that the CLI uses.
        grpc: ListenAddress = "localhost:8080";
        /// Address for the dashboard, the HTTP API, `/healthz`, `/readyz` and `/metrics`, or `off`.
        dashboard: OptionalAddress = "localhost:8082";
        /// Separate address for `/healthz`, `/readyz` and `/metrics`, or `off`.
        metrics: OptionalAddress = "localhost:9090";
        /// Address for connections from other nodes. With `off`, the node uses its address in `cluster.peers`, or runs
        /// alone if it is not listed there.
        peers: OptionalAddress = "off";
        /// TLS for SDKs, the CLI and the dashboard. With `auto`, a single node generates a certificate if it listens on a network
        /// address and uses authentication. For your own certificate, use `{ certificate = "…", key = "…" }`; both PEM files
        /// are reloaded when they change. Add `plaintext = "loopback"` to accept unencrypted connections from this machine, as
        /// `auto` does, or `plaintext = true` to accept all while you migrate clients. A table without the files uses the generated
        /// certificate. Use `off` behind a proxy or a service mesh that encrypts for you.
        tls: ListenTls = "auto";
    }

    /// Authentication and role-based access control (RBAC). Key files are reloaded when they change. See
    /// <https://github.com/longhaul/longhaul/blob/main/docs/operate/security.md> and
    /// <https://github.com/longhaul/longhaul/blob/main/docs/reference/rights.md>.
    auth: Auth {
        /// Role that every caller has on all task hubs, whether authenticated or not. Use `none` to require
        /// authentication, or a role such as `reader`. `admin` gives everyone full access.
        anonymous: Anonymous = "none";
        /// Whether anyone can read `/metrics` on the port `listen.metrics`. The metrics contain the names of task hubs, task
        /// queues and functions.
        anonymous_metrics: bool = false;
        /// File containing an API key with all permissions. If unset, the node generates `credentials/admin.key` in its data
        /// directory, and the nodes of a cluster generate the same key.
        admin_key_file: OptionalFile = "";
        /// File containing a key that can only read `/metrics` on the port `listen.metrics`. If unset, the node generates
        /// `credentials/metrics.key` in the same way.
        metrics_key_file: OptionalFile = "";
        /// TOML file of additional API keys, in the format that `longhaul key create --offline` prints. The file
        /// contains only key hashes.
        keys_file: OptionalFile = "";
        /// PEM file of the certificate authorities (CAs) that issue client certificates, and any revocation lists.
        /// Requires `listen.tls`.
        authorities: OptionalFile = "";
        /// OIDC identity providers whose tokens (JWTs) are accepted, by name: `{ corp = { issuer =
        /// "https://id.example", audience = ["longhaul"] } }`. `issuer` must match the `iss` claim exactly, and
        /// `audience` lists the accepted `aud` values. Signing keys are found through OIDC discovery unless you set
        /// `keys` to a URL or file. To fetch them, you can also set `authorities` to a PEM file of CAs to trust, and
        /// `token_file` to a file containing a bearer token.
        issuers: Issuers = "";
        /// Role assignments for callers who authenticate with a token or certificate: `[{ role = "worker", hubs =
        /// ["orders*"], issuer = "k8s", subject = "system:serviceaccount:shop:*" }]`. `issuer` is a name from
        /// `auth.issuers`, or `certificates`. A caller must match every condition that you set: `subject`, a `claim`
        /// that contains the value in `has`, and `claims` such as `{ email_verified = true }`. Use dots to select
        /// nested claims. Set `separator` to split a string claim into a list; `scope` and `scp` are always split.
        grants: Grants = "";
        /// Single sign-on (SSO) for the dashboard: `{ issuer = "corp", client_id = "longhaul", client_secret_file =
        /// "…", scopes = ["groups"] }`. Register the dashboard's `/sign-in/callback` URL as the redirect URI with your
        /// identity provider. With `off`, users sign in with an API key.
        sign_in: OptionalTable<SignIn> = "off";
        /// Events to record in the audit log, regardless of the log level. `changes` records sign-ins, denied requests,
        /// calls that end, replace or manage a resource, and all changes made in the dashboard. `all` records every
        /// call. `off` disables the audit log.
        audit: Audit = "changes";
        /// File to append the audit log to, as JSON Lines. You can rotate it at any time. If unset, audit events go to
        /// the node's log with the target `longhaul::audit`.
        audit_file: OptionalFile = "";
        /// Rate limit per caller and task hub on this node; 0 means unlimited. Additional calls are rejected with
        /// RESOURCE_EXHAUSTED or HTTP 429. Results from workers are always accepted.
        calls_per_second: u32 = 0;
        /// How long a worker has to finish its work items after its token expires. The worker receives no new work
        /// until it reconnects, which happens once those items are done. Calls that are waiting for an instance also
        /// end after this time.
        expired_stream_max: Duration = "1day";
    }

    /// The dashboard and its HTTP API. See <https://github.com/longhaul/longhaul/blob/main/docs/reference/http-api.md>.
    dashboard: Dashboard {
        /// Whether the HTTP API rejects all changes. SDK calls over gRPC are not affected.
        read_only: bool = false;
        /// Hostnames that browsers and the CLI use to reach this node, such as `longhaul.example`, or `*` for any. A generated
        /// certificate includes them. To prevent DNS rebinding attacks, the HTTP API accepts only these names, `localhost` and
        /// IP addresses, and on a network address also `host.docker.internal` and names without a dot. If the list is empty and
        /// anonymous callers have no permissions, a network address accepts any hostname. With an empty list, a node behind a proxy
        /// also accepts changes from pages on any host. In an environment variable, separate names with commas.
        hosts: HostNames = "";
        /// URL template for links from the dashboard to your trace viewer, such as
        /// `http://localhost:16686/trace/{traceId}`. Leave it empty to hide the links.
        trace_url: TraceUrl = "";
        /// Maximum searches per second on this node, across all dashboard and HTTP API users. The limit keeps searches
        /// from slowing down workers. Additional searches are rejected and can be retried a second later.
        searches_per_second: u32 = 50, at_least(1);
    }

    /// How task hubs are created and deleted, and how they handle a bad deployment.
    hubs: Hubs {
        /// Task hubs to create at startup if they do not exist. Calls that do not specify a task hub use `default`. If
        /// `default` is not listed and `hubs.dynamic` is off, they use the first task hub in the list. In an
        /// environment variable, separate names with commas. You can also set `DTS_TASK_HUB_NAMES`.
        create: Vec<HubName> = "default";
        /// Whether to create task hubs automatically on first use. A task hub that was deleted since the node started
        /// is not recreated. You can also set `DTS_USE_DYNAMIC_TASK_HUBS`.
        dynamic: bool = false;
        /// Whether clients may call CreateTaskHub and DeleteTaskHub, which also deletes the task hub's data. If
        /// `false`, these calls fail with PERMISSION_DENIED, as do the corresponding `longhaul hub` commands for
        /// unauthenticated callers.
        manage_over_rpc: bool = false;
        /// How to handle work that the deployed code cannot run, because of nondeterminism or an unknown orchestration,
        /// activity or entity. `fail` fails the work, as Azure does. `hold` keeps it until a worker with matching code
        /// connects, so that a rollback repairs a bad deployment. Use the same value on every node. To override it for
        /// one task hub, run `longhaul hub set`.
        on_code_mismatch: OnCodeMismatch = "fail";
    }

    /// How long to keep finished instances and their histories before purging them automatically. The period starts
    /// when the instance finishes. Use `0s` to purge as soon as possible, or `never` to keep instances forever.
    /// The cluster stores these settings. If nodes disagree, the longest period applies.
    retention: Retention {
        /// Retention period for finished instances, unless overridden below.
        default_after: Age = "30days";
        /// Retention period for completed instances. `default` uses `retention.default_after`.
        completed_after: OwnAge = "default";
        /// Retention period for failed instances. `default` uses `retention.default_after`.
        failed_after: OwnAge = "default";
        /// Retention period for terminated instances. `default` uses `retention.default_after`.
        terminated_after: OwnAge = "default";
        /// Retention period for canceled instances. `default` uses `retention.default_after`.
        canceled_after: OwnAge = "default";
        /// Overrides for individual task hubs, such as `{ orders = "7days", audit = { default_after = "never",
        /// failed_after = "90days" } }`. The settings above apply to anything that you do not override. A value set
        /// with `longhaul hub set` takes precedence. In an environment variable, use
        /// `orders=7days,audit=never,audit:failed_after=90days`.
        hubs: HubAges = "";
    }

    /// Limits on client requests and worker results. Unless noted otherwise, a request that exceeds a limit is rejected
    /// with INVALID_ARGUMENT. A worker result that exceeds a limit fails the orchestration, activity or entity
    /// operation, and the failure details name the limit.
    limits: Limits {
        /// Maximum size of an input, output, event, reason or custom status. Use `longhaul hub set` to override it for
        /// a task hub.
        payload: ByteCount = "1MiB", at_least("1B");
        /// Maximum size of an incoming message. Larger messages are rejected with RESOURCE_EXHAUSTED. Must be greater
        /// than `limits.payload`.
        message: ByteCount = "64MiB";
        /// Maximum size of an orchestration, activity, event or operation name.
        name: ByteCount = "1KiB", at_least("1B");
        /// Maximum size of a version string.
        version: ByteCount = "1KiB", at_least("1B");
        /// Maximum number of tags per instance or activity, not counting tags inherited from a parent.
        tags: u32 = 64, at_least(1);
        /// Maximum size of a tag key.
        tag_key: ByteCount = "1KiB", at_least("1B");
        /// Maximum size of a tag value.
        tag_value: ByteCount = "16KiB", at_least("1B");
        /// Maximum total size of the tags on an instance or activity.
        tags_bytes: ByteCount = "64KiB", at_least("1B");
        /// Maximum number of actions in one worker result, across all of its chunks. An orchestration or entity batch
        /// that returns more actions fails.
        actions: u32 = 10000, at_least(1);
        /// Maximum number of pending events per orchestration, or pending operations per entity. At the limit,
        /// RaiseEvent and SignalEntity are rejected with RESOURCE_EXHAUSTED until workers catch up. Events and
        /// operations sent by orchestrations and entities are always accepted.
        pending_events: u32 = 10000, at_least(1);
        /// Maximum number of events in a history. An orchestration fails if it would exceed this limit.
        history_events: u32 = 100000, at_least(1);
        /// Maximum size of a history. An orchestration fails if it would exceed this limit.
        history_bytes: ByteCount = "256MiB", at_least("1B");
        /// Maximum concurrent work items of each kind per worker stream, for workers that leave the choice to the
        /// server by requesting 0.
        work_items_per_stream: u32 = 100, at_least(1);
    }

    /// Work item delivery, leases and redelivery.
    work_items: WorkItems {
        /// How long a worker can hold a batch of entity operations before the batch is redelivered. `0s` means no
        /// limit.
        entity_lease_max: Duration = "0s", zero_or_at_least(LEASE_MIN);
        /// How long to wait for a possibly frozen worker before another worker can take over its orchestration turn.
        /// This is safe because turns have no side effects. The wait doubles each time the same turn is taken over.
        /// With `0s`, a turn is redelivered only after 10 minutes.
        orchestration_patience: Duration = "10s";
        /// Whether to dispatch an orchestration's next turn before the result or event that triggered it is stored.
        /// Both writes then share one disk sync, which delays the result by at most 20 ms. The worker's decisions never
        /// take effect before the result is committed.
        early_turns: bool = true;
        /// Whether to send Python and Java workers only as many activities as they have threads to start. If `false`,
        /// they receive as many as they request, and timeouts, pauses and priorities cannot control the activities
        /// queued inside the SDK.
        pacing: bool = true;
        /// Number of consecutive abandoned or lost deliveries after which a work item is parked. Parking logs a warning
        /// and increases `longhaul_work_items_parked`. 0 disables parking.
        park_after: u32 = 20;
        /// How often to redeliver a parked work item until a worker completes it.
        park_retry: Duration = "15m", at_least(PARK_RETRY_MIN);
        /// Maximum size of a message sent to .NET, Python, Java and Go workers. Increase it only if all of these
        /// workers accept larger messages. An orchestration with a larger history waits for a worker that supports
        /// history streaming, or for a Node.js worker, which gets histories up to the size of `memory.messages`.
        message_max: ByteCount = "4MiB", at_least("4MiB").because("which every worker receives");
    }

    /// Thresholds for reporting that an instance needs attention.
    attention: Attention {
        /// How long an instance can wait with no worker that accepts its work, or after an external event that
        /// triggered no new step. Also how late a run can be before its schedule is reported as overdue.
        waiting_after: Duration = "60s", at_least("1s");
        /// How long a worker can hold one of the instance's work items. Set this higher than the duration of your
        /// longest activity.
        hanging_after: Duration = "10m", at_least("1s");
        /// Number of consecutive failures at which a retrying activity or sub-orchestration is reported.
        attempts: u32 = 5, at_least(1);
    }

    /// Connection limits and keepalives for the gRPC port.
    grpc: Grpc {
        /// Maximum number of open connections, capped at half of the process's open file limit. Additional connections
        /// wait until others close.
        connections_max: u32 = 10000, at_least(1);
        /// Maximum number of concurrent calls per connection. Clients queue additional calls.
        calls_per_connection_max: u32 = 10000, at_least(1);
        /// HTTP/2 flow control window per call: how many bytes a client can send before the server reads them.
        stream_window: ByteCount = "1MiB";
        /// HTTP/2 flow control window shared by all calls on a connection. Cannot be smaller than `grpc.stream_window`.
        connection_window: ByteCount = "4MiB", that_is("below 2GiB", |size| *size < ByteCount::mib(2048));
        /// Maximum size of a call's headers.
        headers_max: ByteCount = "16KiB", at_least("4KiB");
        /// How long a connection can be idle before the server sends an HTTP/2 ping.
        keepalive_interval: Duration = "20s", at_least("1s");
        /// How long to wait for a ping response. After this time, a worker receives no new work until it responds. If
        /// the client's machine has also stopped acknowledging TCP segments, the connection is closed.
        keepalive_timeout: Duration = "20s", at_least("1s");
        /// How long a client can ignore pings while its machine still acknowledges TCP segments, as happens when a
        /// Node.js event loop is blocked. After this time, the connection is closed and the worker's items are
        /// redelivered.
        busy_timeout: Duration = "10m", at_least("1s");
    }

    /// Memory budgets. In other sections, a memory size of `auto` is a fraction of `memory.limit`. See
    /// <https://github.com/longhaul/longhaul/blob/main/docs/operate/production.md>.
    memory: Memory {
        /// Total memory budget for the node. `auto` uses the machine's memory, or the container or process limit if
        /// that is lower.
        limit: MemorySize = "auto", at_least(MEMORY_LIMIT_MIN);
        /// Memory for receiving and processing messages. `auto` is 1/8 of `memory.limit`, up to 512MiB. When a task hub
        /// has used up its share, starts, events and signals are rejected with RESOURCE_EXHAUSTED, and other calls
        /// wait.
        messages: MemorySize = "auto";
        /// Memory for pending work items and timers in the partitions that this node leads. `auto` is 1/4 of
        /// `memory.limit`. Most of a larger backlog stays on disk. If the remainder does not fit, calls that would
        /// create an instance or entity are rejected with RESOURCE_EXHAUSTED.
        waiting: MemorySize = "auto", at_least("1MiB");
    }

    /// The write-ahead log, shared by all partitions.
    wal: Wal {
        /// Size of each log file.
        segment_size: ByteCount = "64MiB", that_is("a multiple of 512B from 8KiB to 1GiB", is_segment_size);
        /// Size at which a batch of log records is written without adding more records. Cannot exceed
        /// `wal.segment_size`.
        batch_size: ByteCount = "8MiB", at_least("512B");
        /// Memory for caching recent log records. `auto` is 1/32 of `memory.limit`, up to 64MiB.
        cache_size: MemorySize = "auto";
        /// How much of a partition's log the leader retains for a replica that is offline or receiving a snapshot.
        /// `auto` is the size of the partition, but at least 1GiB. Entries are never retained once the log exceeds a
        /// quarter of the free disk space.
        hold_max: MemorySize = "auto";
        /// Whether to fill new log files with zeros. This helps on disks where the first write to a block is slow.
        prewrite: bool = false;
        /// Extra latency for each disk sync, to simulate a slower disk. Do not use it in production.
        sync_delay: Duration = "0s", at_most("1s");
    }

    /// Instance state in memory and on disk.
    storage: Storage {
        /// Deadline for erasing purged data from all files on a running node, including the log. The node rewrites its
        /// files twice per period, and each rewrite must fit in a quarter of the period. With `0s`, there is no
        /// deadline.
        erase_within: Duration = "7days", zero_or_at_least("20s");
        /// How often to write changed instances to disk. `0s` writes them after every log entry. Between checkpoints,
        /// the write-ahead log keeps changes durable.
        checkpoint_interval: Duration = "1s", at_most("10s");
        /// Memory for caching instances, across all partitions. The least recently used instances are evicted and
        /// reloaded from disk when needed. `auto` is 1/8 of `memory.limit`.
        instance_memory: MemorySize = "auto";
        /// Memory for caching blocks read from disk. `auto` is 1/32 of `memory.limit`.
        block_cache: MemorySize = "auto";
        /// Memory for RocksDB write buffers (memtables), across all partitions. `auto` is 1/32 of `memory.limit`, up to
        /// 2GiB.
        write_buffers: MemorySize = "auto", at_least("64KiB");
        /// Write buffer size per partition, which cannot exceed `storage.write_buffers`. `auto` is 1/4 of that setting,
        /// up to 128MiB.
        partition_write_buffer: MemorySize = "auto", at_least("64KiB");
        /// Number of RocksDB flush and compaction threads. 0 uses one per core available to the process, at most one per
        /// 256MiB of `memory.limit`, and at least two.
        background_jobs: u32 = 0, within(0, 64);
    }

    /// Continuous backup to object storage, for point-in-time recovery. Use the same settings on all nodes. See
    /// <https://github.com/longhaul/longhaul/blob/main/docs/operate/backups.md>.
    backup: Backup {
        /// Backup destination: `s3://BUCKET/PATH`, `az://CONTAINER/PATH`, `gs://BUCKET/PATH` or `file:///DIRECTORY`.
        /// Leave it empty to disable continuous backup.
        url: OptionalUrl = "";
        /// Source of object storage credentials. `environment` reads variables such as `AWS_ACCESS_KEY_ID`. A file path
        /// reads the same variables from that file, which is reloaded when it changes. `platform` also allows the
        /// cloud's instance metadata service and workload identity.
        credentials: Credentials = "environment";
        /// Object storage options, such as `{ endpoint = "https://s3.example.org", region = "eu-1" }`. Use the same
        /// syntax in an environment variable.
        options: BucketOptions = "";
        /// How far back you can restore. Older objects are deleted, except those needed for the latest restorable time.
        keep: Duration = "7days", at_least("1m");
        /// How often each node uploads its log. The backup lags behind the cluster by about two intervals.
        interval: Duration = "5s", within("1s", "5m");
        /// How much log a node retains while it cannot write to the bucket, capped at a quarter of the free disk space.
        /// Exceeding this limit leaves a gap in the backup.
        log_max: ByteCount = "4GiB", at_least("1MiB");
    }

    /// Logs, metrics and traces. Logs go to standard error, and traces go to an OpenTelemetry collector.
    telemetry: Telemetry {
        /// Log format: `text`, `json` or `auto`, which uses text in a terminal and JSON elsewhere.
        log_format: LogFormat = "auto";
        /// Log level: `error`, `warn`, `info`, `debug`, `trace` or `off`. A per-module level such as
        /// `longhaul_wal=debug` leaves other modules at `info`; use `warn,longhaul_wal=debug` to change them too. The
        /// Raft library logs only errors unless you set a level for `openraft`. You can also set `RUST_LOG`.
        log_level: LogLevel = "info";
        /// OpenTelemetry collector URL for request and work item spans, such as `http://localhost:4317`, or `off`. The
        /// spans are linked to your SDK's traces. They do not change those traces. For HTTP,
        /// `/v1/traces` is appended if the URL has no path. Some `OTEL_*` environment variables also work.
        otlp_endpoint: OtlpEndpoint = "off";
        /// Collector protocol: `grpc`, `http/protobuf` or `auto`, which uses HTTP if the URL has port 4318 or a path,
        /// and gRPC otherwise.
        otlp_protocol: OtlpProtocol = "auto";
        /// Sampling percentage for calls and work items that have no trace context. Those with a trace context follow
        /// the SDK's sampling decision.
        trace_percent: u32 = 100, at_most(100);
        /// Starts a trace for each instance that has no trace context, such as a run of a schedule, and samples this
        /// percentage of them. Your workers follow that decision. With 0, such instances get no trace context. This needs
        /// no collector.
        start_trace_percent: u32 = 0, at_most(100);
        /// Maximum number of orchestration names, across all task hubs, that are tracked separately in metrics and the
        /// dashboard overview. Additional names are grouped as `_other`. Each name adds up to 26 series per node.
        orchestration_names_max: u32 = 200, at_most(2_000);
    }
}
