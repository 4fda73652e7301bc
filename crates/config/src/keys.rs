//! The table of all configuration keys: for each, its field in [`Config`] and the text of the reference page.

use toml::de::DeValue;

use super::Config;
use super::value::Value;

/// One setting.
pub(super) struct Key {
    /// `section.key`.
    pub(super) path: &'static str,
    /// Its text in the reference page: first what the key sets, then unit, default and effect.
    pub(super) doc: &'static str,
    /// Accepted values, as the end of "is not …".
    pub(super) expected: &'static str,
    pub(super) set_text: fn(&mut Config, &str) -> Option<()>,
    pub(super) set_toml: fn(&mut Config, &DeValue<'_>) -> Option<()>,
    /// Returns its value in TOML.
    pub(super) toml: fn(&Config) -> String,
}

/// A section of the configuration file.
pub(super) struct Section {
    pub(super) name: &'static str,
    pub(super) doc: &'static str,
    pub(super) keys: &'static [Key],
}

impl Key {
    /// Returns the part of the path after the section.
    pub(super) fn name(&self) -> &'static str {
        self.path
            .split_once('.')
            .map_or(self.path, |(_, name)| name)
    }

    /// Returns the environment variable that sets it.
    pub(super) fn variable(&self) -> String {
        format!(
            "{VARIABLE_PREFIX}{}",
            self.path.to_ascii_uppercase().replace('.', "__")
        )
    }
}

/// Prefix of Longhaul's environment variables.
pub(super) const VARIABLE_PREFIX: &str = "LONGHAUL_";

/// Variables of Azure's emulator, each with the key that it sets.
pub(super) const ALIASES: [(&str, &str); 2] = [
    ("DTS_TASK_HUB_NAMES", "hubs.create"),
    ("DTS_USE_DYNAMIC_TASK_HUBS", "hubs.dynamic"),
];

/// Sets `telemetry.log_level`. Other Rust programs read this variable too.
pub(super) const RUST_LOG: &str = "RUST_LOG";

/// Returns the key with this path.
pub(super) fn find(path: &str) -> Option<&'static Key> {
    all().find(|key| key.path == path)
}

/// Returns every key, in the order of the file.
pub(super) fn all() -> impl Iterator<Item = &'static Key> {
    SECTIONS.iter().flat_map(|section| section.keys)
}

macro_rules! key {
    ($section:ident . $key:ident, $doc:literal) => {
        Key {
            path: concat!(stringify!($section), ".", stringify!($key)),
            doc: $doc,
            expected: expected(|config| &config.$section.$key),
            set_text: |config, text| {
                config.$section.$key = Value::from_text(text)?;
                Some(())
            },
            set_toml: |config, value| {
                config.$section.$key = Value::from_toml(value)?;
                Some(())
            },
            toml: |config| config.$section.$key.to_toml(),
        }
    };
}

/// Returns the accepted values of the field that `_field` selects.
const fn expected<V: Value>(_field: fn(&Config) -> &V) -> &'static str {
    V::EXPECTED
}

/// The whole configuration.
pub(super) static SECTIONS: [Section; 14] = [
    Section {
        name: "node",
        doc: "The process and its data.",
        keys: &[
            key!(
                node.data_dir,
                "Directory for all durable data: the node's identity, the write-ahead log and the state. Only one process can use it at a time. Never move it between nodes."
            ),
            key!(
                node.shutdown_grace,
                "How long workers may take to complete the work items that they hold when the node stops, and in a cluster also how long it waits for instances whose clients wait through this node; at most an hour. The node ends 2 s later at most. Service managers kill it earlier unless you tell them: Docker after 10 s, Kubernetes after 30 s, systemd after 90 s. Services of systemd with `Type=notify`, such as that of the packages, are given the time that they need."
            ),
            key!(
                node.rejoin,
                "Whether a node that was removed from its cluster joins it as a new one when it starts. Its old data is kept for a day, in the directory `gone-…` of the data directory. Otherwise, it does not start again."
            ),
            key!(
                node.compatible_with,
                "The earliest release that must be able to continue with this node's data and to be in its cluster: 0.1, 0.2, or current for this one. Set it when you upgrade from that release, and remove it once you are sure that you will not go back; see docs/operate/upgrades.md. Until then, features that the earlier release does not know are not used."
            ),
        ],
    },
    Section {
        name: "cluster",
        doc: "This node as a member of a cluster; see docs/operate/cluster.md. A node without peers forms a cluster of its own.",
        keys: &[
            key!(
                cluster.partitions,
                "Number of partitions that instances are divided into: a power of two from 1 to 1024. Fixed when the cluster is formed."
            ),
            key!(
                cluster.replicas,
                "Number of replicas of each partition, each on another node: 1, 3 or 5. Fixed when the cluster is formed."
            ),
            key!(
                cluster.name,
                "Name of this node, unique in the cluster. Defaults to the host name."
            ),
            key!(
                cluster.peers,
                "The nodes that form the cluster, this one included, each as `name=host:port` with its port for other nodes. The list is the same on all of them. The cluster is formed once all of them are running; a node that is added later joins through any of them. In the environment, separated by commas."
            ),
            key!(
                cluster.zone,
                "Failure domain of this node, such as a rack. Replicas of a partition are placed in different zones if possible. A node without a zone counts as a zone of its own."
            ),
            key!(
                cluster.advertise,
                "Address under which other nodes reach this one. Defaults to its address in `cluster.peers`, or else to `listen.peers`."
            ),
            key!(
                cluster.plaintext,
                "Whether nodes may connect over a network without TLS. Every program that reaches the port for other nodes can then become a member. Over loopback, connections without TLS are always allowed."
            ),
            key!(
                cluster.election_timeout,
                "How long a leader may be silent before its partitions elect another one: from 300ms to 30s, the same on all nodes. Nodes send heartbeats five times as often. A short timeout therefore costs idle nodes some CPU, and it replaces leaders on machines that only stall for that long."
            ),
            key!(
                cluster.replace_after,
                "How long a node may be down before its replicas are created again on other nodes, if there are enough of them."
            ),
            key!(
                cluster.tls,
                "TLS between nodes, `{ certificate = \"…\", key = \"…\", authorities = \"…\", name = \"…\" }`: three PEM files, and the DNS name in the certificates, in which `{node}` stands for the id of the node. `off` for connections without TLS. In the environment: `certificate=…,key=…,authorities=…,name=…`."
            ),
        ],
    },
    Section {
        name: "listen",
        doc: "Addresses to listen on. Port 0 takes any free port.",
        keys: &[
            key!(
                listen.grpc,
                "Address of gRPC for SDKs, of its health service, and of the HTTP API that the command line uses."
            ),
            key!(
                listen.dashboard,
                "Address of the dashboard, the HTTP API, `/healthz`, `/readyz` and `/metrics`; `off` for none."
            ),
            key!(
                listen.metrics,
                "Address of a separate port for `/healthz`, `/readyz` and `/metrics`; `off` for none."
            ),
            key!(
                listen.peers,
                "Address for connections from other nodes. With `off`, it is the node's address in `cluster.peers`; a node that is not in that list either runs alone."
            ),
            key!(
                listen.tls,
                "TLS for SDKs, the command line and the dashboard, `{ certificate = \"…\", key = \"…\" }`: two PEM files, which are read again when they change. With `plaintext = true`, the same ports also accept connections without TLS, while clients move to TLS. `off` for connections without TLS."
            ),
        ],
    },
    Section {
        name: "auth",
        doc: "Who may do what, and how callers sign in; see docs/operate/security.md and docs/reference/rights.md. Files with keys are read again when they change.",
        keys: &[
            key!(
                auth.anonymous,
                "What callers may do without a credential: `none`, or the rights of a role in all task hubs, such as `reader`. With `admin`, everyone may do everything. With `auto`, this is so if only this machine reaches the ports; otherwise the node refuses to start until another value is set."
            ),
            key!(
                auth.admin_key_file,
                "File with a key that has all rights. `longhaul cluster init` creates one."
            ),
            key!(
                auth.keys_file,
                "TOML file with further keys, each as `longhaul key create --offline` prints it. Only hashes of keys are in it."
            ),
            key!(
                auth.authorities,
                "PEM file with the authorities that issue certificates of clients, and their revocation lists, if any. Needs `listen.tls`."
            ),
            key!(
                auth.issuers,
                "Issuers whose tokens (JWTs) are accepted, by name: `{ corp = { issuer = \"https://id.example\", audience = [\"longhaul\"] } }`. `issuer` is the exact claim `iss`; `audience` has the accepted values of `aud`. The public keys are fetched from the URL that the issuer announces, or from `keys`, a URL or a file. `authorities` is a PEM file for the HTTPS server of the issuer, and `token_file` has the token with which the keys are fetched."
            ),
            key!(
                auth.grants,
                "Roles of those who sign in with tokens and certificates: `[{ role = \"worker\", hubs = [\"orders*\"], issuer = \"k8s\", subject = \"system:serviceaccount:shop:*\" }]`. `issuer` is a name in `auth.issuers`, or `certificates`. All further conditions must hold: `subject`; `claim` with the value `has`; and `claims`, such as `{ email_verified = true }`. Dots in the name of a claim select nested ones. With `separator`, a claim that is a text is a list of values; `scope` and `scp` always are."
            ),
            key!(
                auth.sign_in,
                "How people sign in to the dashboard with an issuer: `{ issuer = \"corp\", client_id = \"longhaul\", client_secret_file = \"…\", scopes = [\"groups\"] }`. The address to register there is `/sign-in/callback` of the dashboard. With `off`, they sign in with a key."
            ),
            key!(
                auth.audit,
                "What is written to the audit log, at every log level: `changes` for sign-ins, refusals, calls that end, replace or manage something, and all changes in the dashboard; `all` for every call; or `off`."
            ),
            key!(
                auth.audit_file,
                "File to which the audit log is appended, as lines of JSON. It can be rotated at any time. Without it, the lines are in the node's log, with the target `longhaul::audit`."
            ),
            key!(
                auth.calls_per_second,
                "Maximum number of calls per second that one caller makes in one task hub on this node; 0 for no limit. Further calls are refused with RESOURCE_EXHAUSTED, or status 429. Answers of workers are always accepted."
            ),
            key!(
                auth.expired_stream_max,
                "How long a worker whose token has expired may take to complete its work items. It gets no new ones until it connects again, and connects again once it has completed them. A call that waits for an instance ends after this time, too."
            ),
        ],
    },
    Section {
        name: "dashboard",
        doc: "The dashboard, and the HTTP API behind it; see docs/reference/http-api.md.",
        keys: &[
            key!(
                dashboard.read_only,
                "Whether the HTTP API refuses all changes. Calls of SDKs over gRPC are not affected."
            ),
            key!(
                dashboard.hosts,
                "Host names under which browsers reach this node, such as `longhaul.example`. A port on `localhost` accepts requests only for these names, `localhost` and IP addresses, so that a page of another site cannot send requests here through its reader's browser (DNS rebinding). A port that other machines reach accepts any name, unless some are listed. Behind a proxy, changes are accepted from pages of any host, unless some are listed. In the environment, separated by commas."
            ),
            key!(
                dashboard.trace_url,
                "URL of a page that shows a trace, such as `http://localhost:16686/trace/{traceId}`, for links in the dashboard; empty for no links."
            ),
            key!(
                dashboard.searches_per_second,
                "Maximum number of searches per second that this node runs for all users of the dashboard and the HTTP API together. Further searches are refused and can be repeated a second later, so that searches do not slow down workers."
            ),
        ],
    },
    Section {
        name: "hubs",
        doc: "Task hubs.",
        keys: &[
            key!(
                hubs.create,
                "Task hubs that the node creates at its start, unless they exist. Calls that name no task hub use `default`, or the first one of this list if it does not contain `default` and `hubs.dynamic` is off. In the environment, separated by commas; `DTS_TASK_HUB_NAMES` is read too."
            ),
            key!(
                hubs.dynamic,
                "Whether a task hub with any other valid name is created on its first use, unless it was deleted since the node started. `DTS_USE_DYNAMIC_TASK_HUBS` is read too."
            ),
            key!(
                hubs.manage_over_rpc,
                "Whether clients may create task hubs with CreateTaskHub, and delete them with their content with DeleteTaskHub. If not, these calls get PERMISSION_DENIED, and so does `longhaul hub` for callers who have not signed in."
            ),
        ],
    },
    Section {
        name: "retention",
        doc: "When ended instances are deleted with their history: after a duration, counted from their end, `0s` for as soon as possible, or `never`.",
        keys: &[
            key!(
                retention.default_after,
                "When ended instances are deleted whose final status has no value of its own below."
            ),
            key!(
                retention.completed_after,
                "The same for completed instances; `default` stands for `retention.default_after`."
            ),
            key!(
                retention.failed_after,
                "The same for failed instances; `default` stands for `retention.default_after`."
            ),
            key!(
                retention.terminated_after,
                "The same for terminated instances; `default` stands for `retention.default_after`."
            ),
            key!(
                retention.canceled_after,
                "The same for canceled instances; `default` stands for `retention.default_after`."
            ),
            key!(
                retention.hubs,
                "Values for single task hubs, such as `{ orders = \"7days\", audit = { default_after = \"never\", failed_after = \"90days\" } }`. Where a task hub has no value of its own, the keys above apply. A value from `longhaul hub set` takes precedence. In the environment: `orders=7days,audit=never,audit:failed_after=90days`."
            ),
        ],
    },
    Section {
        name: "limits",
        doc: "Limits for the content of calls, and of the completions that workers send. Unless a key says otherwise, a call over a limit is refused with INVALID_ARGUMENT. A completion over a limit fails the orchestration, task or entity operation, with failure details that name the limit.",
        keys: &[
            key!(
                limits.payload,
                "Maximum size of one input, output, event, reason or custom status. `longhaul hub set` gives a task hub a limit of its own."
            ),
            key!(
                limits.message,
                "Maximum size of one received message, above `limits.payload`. A longer one is refused with RESOURCE_EXHAUSTED."
            ),
            key!(
                limits.name,
                "Maximum size of the name of an orchestration, activity, event or operation."
            ),
            key!(limits.version, "Maximum size of a version."),
            key!(
                limits.tags,
                "Maximum number of tags of one instance or activity. Tags that a child inherits from its parent do not count."
            ),
            key!(limits.tag_key, "Maximum size of the key of a tag."),
            key!(limits.tag_value, "Maximum size of the value of a tag."),
            key!(
                limits.tags_bytes,
                "Maximum size of all tags of one instance or activity together."
            ),
            key!(
                limits.actions,
                "Maximum number of actions in one completion of a worker, with all its parts. An orchestration or entity batch that returns more fails."
            ),
            key!(
                limits.pending_events,
                "Maximum number of events that wait for one orchestration, or of operations that wait for one entity. When it is reached, RaiseEvent and SignalEntity are refused with RESOURCE_EXHAUSTED until workers have processed some. Events and operations that orchestrations and entities send are always accepted."
            ),
            key!(
                limits.history_events,
                "Maximum number of events in one history. An orchestration whose history would become longer fails."
            ),
            key!(
                limits.history_bytes,
                "Maximum size of one history. An orchestration whose history would become larger fails."
            ),
            key!(
                limits.work_items_per_stream,
                "Maximum number of work items of each kind that one worker stream holds at a time, if the worker asks for 0, which leaves the number to the server."
            ),
        ],
    },
    Section {
        name: "work_items",
        doc: "Work items that workers hold for too long, or fail to complete.",
        keys: &[
            key!(
                work_items.orchestration_lease_max,
                "How long a worker may hold a turn of an orchestration before the turn is offered to the workers again, because some workers lose a turn without reporting it. At least 15s, or `0s` for no limit."
            ),
            key!(
                work_items.activity_lease_max,
                "The same for an activity, which then runs twice if its worker is still running it. With `0s`, the activity stays leased for as long as its worker's stream is open."
            ),
            key!(
                work_items.entity_lease_max,
                "The same for a batch of an entity's operations; `0s` for no limit."
            ),
            key!(
                work_items.orchestration_patience,
                "How long a worker may hold a turn before other workers may take it over, because a turn has no effects and the worker may be frozen. It doubles each time for the same turn. With `0s`, only `orchestration_lease_max` applies."
            ),
            key!(
                work_items.closed_stream_grace,
                "How long a worker that has closed its stream but not its connection keeps its activities and operations. SDKs do that when they stop, and then finish what they have. Behind a proxy that keeps its own connections open, a killed worker looks the same, so its items wait for this time."
            ),
            key!(
                work_items.early_turns,
                "Whether a worker gets the next turn of an orchestration while the log still stores the result or event that the turn begins with. The worker then replays the orchestrator during that sync instead of after it. What the worker decides has no effect before the result is committed."
            ),
            key!(
                work_items.park_after,
                "How many times in a row a work item may be returned by its worker, or be lost with it, before it is parked. Parking logs a warning and counts in `longhaul_work_items_parked`. 0 for no limit."
            ),
            key!(
                work_items.park_retry,
                "How often a parked work item is offered to the workers again, at least 60s. Once it is completed, it is no longer parked."
            ),
            key!(
                work_items.message_max,
                "Maximum size of a message that workers in .NET, Python, Java and Go receive. Set it higher only if all of these workers accept longer messages. An orchestration with a longer history waits for a worker that streams histories, or for one in Node.js, which receives messages of any size."
            ),
        ],
    },
    Section {
        name: "grpc",
        doc: "Limits of the gRPC port.",
        keys: &[
            key!(
                grpc.connections_max,
                "Maximum number of open connections, and at most half of the process's limit of open files. Further connections wait until others are closed."
            ),
            key!(
                grpc.calls_per_connection_max,
                "Maximum number of concurrent calls on one connection. Clients hold further calls back."
            ),
            key!(
                grpc.stream_window,
                "HTTP/2 flow-control window of one call: the bytes that a client may send before the server has read them."
            ),
            key!(
                grpc.connection_window,
                "HTTP/2 flow-control window of one connection, shared by all its calls; at least `grpc.stream_window`."
            ),
            key!(grpc.headers_max, "Maximum size of the headers of one call."),
            key!(
                grpc.keepalive_interval,
                "How long a connection may be silent before the server checks it with an HTTP/2 ping."
            ),
            key!(
                grpc.keepalive_timeout,
                "How long a client may take to answer a ping. After that, a worker gets no new work until it answers. If the client's machine does not acknowledge TCP segments either, the connection is closed."
            ),
            key!(
                grpc.busy_timeout,
                "How long a client may leave pings unanswered while its machine still acknowledges TCP segments, as a Node.js program does while it computes. Then the connection is closed, and the work items of a worker are offered to others."
            ),
        ],
    },
    Section {
        name: "memory",
        doc: "How much memory the node uses; see docs/operate/production.md. `auto` in other sections stands for a part of `memory.limit`.",
        keys: &[
            key!(
                memory.limit,
                "Memory that the node divides between its parts. `auto` for the memory of the machine, or the limit of the container or process if that is lower."
            ),
            key!(
                memory.messages,
                "Memory for messages that are being received and processed; `auto` for an eighth of `memory.limit`, at most 512MiB. Starts, events and signals beyond the share of their task hub are refused with RESOURCE_EXHAUSTED; other calls wait."
            ),
        ],
    },
    Section {
        name: "wal",
        doc: "The write-ahead log, shared by all partitions.",
        keys: &[
            key!(
                wal.segment_size,
                "Size of each log file: a multiple of 512B, from 8KiB to 1GiB."
            ),
            key!(
                wal.batch_size,
                "Size at which a batch of records is closed and written, instead of taking further waiting records; at most `wal.segment_size`."
            ),
            key!(
                wal.cache_size,
                "Memory for the newest records, which then need not be read back from disk; `auto` for 1/32 of `memory.limit`, at most 64MiB."
            ),
            key!(
                wal.prewrite,
                "Whether new log files are filled with zeros, for disks on which the first write to a block is slow."
            ),
        ],
    },
    Section {
        name: "storage",
        doc: "The state of instances, in memory and on disk.",
        keys: &[
            key!(
                storage.erase_within,
                "The time after which purged data is gone from all files of a running node, including the log. The node rewrites its files twice in this time, and has to be able to do that in a quarter of it. At least 20s, or `0s` to leave it to chance."
            ),
            key!(
                storage.checkpoint_interval,
                "How often changed instances are written to disk, at most 10s; `0s` writes them after every log entry. Changes that are not written yet are in the write-ahead log."
            ),
            key!(
                storage.instance_memory,
                "Memory for instances, of all partitions together. The least recently used ones leave it and are read from disk when needed. `auto` for 1/8 of `memory.limit`, at most 256MiB."
            ),
            key!(
                storage.block_cache,
                "Memory for blocks that were read from disk; `auto` for 1/32 of `memory.limit`, at most 64MiB."
            ),
            key!(
                storage.write_buffers,
                "Memory for rows that RocksDB has not written to its files yet (memtables), of all partitions together; `auto` for 1/32 of `memory.limit`, at most 64MiB."
            ),
            key!(
                storage.partition_write_buffer,
                "The same for one partition, from 64KiB to `storage.write_buffers`; `auto` for a quarter of that."
            ),
            key!(
                storage.background_jobs,
                "Number of threads that write and compact RocksDB's files, from 1 to 64."
            ),
        ],
    },
    Section {
        name: "telemetry",
        doc: "Logs, on standard error, and traces, sent to an OpenTelemetry collector.",
        keys: &[
            key!(
                telemetry.log_format,
                "Format of log lines: `text`, `json`, or `auto` for text on a terminal and JSON elsewhere."
            ),
            key!(
                telemetry.log_level,
                "Level of log lines: `error`, `warn`, `info`, `debug`, `trace` or `off`. Levels by module apply on top of `info`, such as `longhaul_wal=debug`; `warn,longhaul_wal=debug` sets another level for all other modules. The consensus library logs only errors, unless `openraft` is named. `RUST_LOG` is read too."
            ),
            key!(
                telemetry.otlp_endpoint,
                "URL of the OpenTelemetry collector that receives spans of calls and of work items, such as `http://localhost:4317`; `off` for none. The spans are linked to the traces of SDKs, whose trace contexts pass through unchanged in any case. Over HTTP, `/v1/traces` is added to a URL without a path. OpenTelemetry's own variables are read too; see docs/reference/configuration.md."
            ),
            key!(
                telemetry.otlp_protocol,
                "Protocol for the collector: `grpc`, `http/protobuf`, or `auto` for HTTP if the URL has port 4318 or a path, and gRPC otherwise."
            ),
            key!(
                telemetry.trace_percent,
                "Percentage of the calls and work items without a trace context that are traced. Those with a trace context are traced if the trace of their SDK is sampled."
            ),
        ],
    },
];
