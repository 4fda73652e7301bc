//! The table of all metrics: name, kind, labels and description.
//!
//! The components record their metrics by name. The descriptions on the metrics page and `docs/reference/metrics.md` come
//! from this table, and a test fails if the sources name a metric that it lacks.

mod reference;

pub use reference::reference_page;

/// One family of series.
pub(super) struct Metric {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    labels: &'static [&'static str],
    pub(super) help: &'static str,
}

/// The type of a metric in Prometheus.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Counter,
    Gauge,
    Histogram,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

/// Returns all metrics.
pub(super) fn all() -> impl Iterator<Item = &'static Metric> {
    SECTIONS.iter().flat_map(|(_, metrics)| *metrics)
}

/// Gives the installed recorder the description of every metric.
pub(super) fn describe_all() {
    for metric in all() {
        match metric.kind {
            Kind::Counter => metrics::describe_counter!(metric.name, metric.help),
            Kind::Gauge => metrics::describe_gauge!(metric.name, metric.help),
            Kind::Histogram => metrics::describe_histogram!(metric.name, metric.help),
        }
    }
}

type Labels = &'static [&'static str];

const fn counter(name: &'static str, labels: Labels, help: &'static str) -> Metric {
    Metric {
        name,
        kind: Kind::Counter,
        labels,
        help,
    }
}

const fn gauge(name: &'static str, labels: Labels, help: &'static str) -> Metric {
    Metric {
        name,
        kind: Kind::Gauge,
        labels,
        help,
    }
}

const fn histogram(name: &'static str, labels: Labels, help: &'static str) -> Metric {
    Metric {
        name,
        kind: Kind::Histogram,
        labels,
        help,
    }
}

/// The metrics under the headings of the reference.
#[rustfmt::skip]
const SECTIONS: &[(&str, &[Metric])] = &[
    ("Instances", &[
        counter("longhaul_instances_created_total", &["hub"],
            "Orchestration instances created."),
        counter("longhaul_instances_ended_total", &["hub", "status"],
            "Finished orchestration instances, by status: `completed`, `failed` or `terminated`."),
        gauge("longhaul_orchestrations_running", &["hub", "orchestration"],
            "Pending, running and suspended instances in the partitions that this node leads, including sub-orchestrations."),
        counter("longhaul_orchestrations_ended_total", &["hub", "orchestration", "status"],
            "Finished instances, by status: `completed`, `failed` or `terminated`. Names beyond `telemetry.orchestration_names_max` are grouped as `_other`."),
        histogram("longhaul_orchestration_duration_seconds", &["hub", "orchestration"],
            "End-to-end instance duration, measured from creation, in buckets from 3 ms to 30 days."),
        counter("longhaul_activity_runs_total", &["hub", "activity"],
            "Activity executions that finished, successfully or not."),
        counter("longhaul_activity_failures_total", &["hub", "activity"],
            "Activities that failed."),
        counter("longhaul_entity_operation_failures_total", &["hub", "entity"],
            "Failed entity operations, including dropped signals."),
        counter("longhaul_entity_signals_dropped_total", &["hub", "entity"],
            "Signals dropped because the result exceeded a limit, no worker could run them, or the target was invalid."),
        histogram("longhaul_timer_lateness_seconds", &["hub"],
            "Delay between a timer's due time and when it fired."),
    ]),
    ("Work items and workers", &[
        gauge("longhaul_work_items_pending", &["hub", "kind"],
            "Work items waiting for a worker."),
        gauge("longhaul_work_item_oldest_age_seconds", &["hub", "kind"],
            "Age of the oldest work item waiting for a worker."),
        gauge("longhaul_work_items_inflight", &["hub", "kind"],
            "Work items that are leased to workers."),
        gauge("longhaul_work_items_load", &["hub", "kind"],
            "Autoscaling signal: pending plus in-flight work items, or the average in flight over the last 10 to 20 seconds if that is higher."),
        gauge("longhaul_work_items_out", &[],
            "Work items that are leased to workers, across all task hubs."),
        gauge("longhaul_work_items_parked", &["kind"],
            "Work items parked after repeated failed deliveries. They are redelivered every `work_items.park_retry`."),
        counter("longhaul_work_items_dispatched_total", &["kind"],
            "Work items dispatched to workers connected to this node."),
        counter("longhaul_work_items_completed_total", &["hub", "kind"],
            "Work items that workers have completed."),
        counter("longhaul_work_items_returned_total", &["hub", "kind", "reason"],
            "Failed deliveries: the work item was `abandoned` by the worker, or `lost` along with the worker."),
        counter("longhaul_work_missed_total", &["kind"],
            "Times that a work item was offered again after waiting several seconds while a matching worker was idle. Any increase indicates a bug."),
        counter("longhaul_early_turns_dropped_total", &[],
            "Orchestration turns discarded because they were dispatched before their message was committed and the instance then changed."),
        counter("longhaul_stale_completions_total", &["hub", "kind"],
            "Worker results discarded because the work item was already completed or leased to another worker."),
        histogram("longhaul_work_item_dispatch_latency_seconds", &["hub", "kind"],
            "Time from when a work item is ready until it is leased to a worker."),
        histogram("longhaul_work_item_turnaround_seconds", &["hub", "kind"],
            "Execution time from lease to completion, including time queued inside the SDK."),
        gauge("longhaul_queue_waiting", &["hub", "queue"],
            "Work items waiting for a task queue limit or a worker, in the partitions that this node leads."),
        gauge("longhaul_queue_running", &["hub", "queue"],
            "Activities and entity batches running on workers, in the partitions that this node leads."),
        gauge("longhaul_queue_instances", &["hub", "queue"],
            "Instances that hold an instance slot in the task queue, in the partitions that this node leads."),
        gauge("longhaul_queue_limit", &["hub", "queue", "of"],
            "Cluster-wide task queue limit: `rate` per second, `concurrency` or `instances`. 0 means unlimited."),
        gauge("longhaul_queue_paused", &["hub", "queue"],
            "1 while a task queue or its task hub is paused."),
        gauge("longhaul_queue_limiter_ready", &["hub", "queue"],
            "1 on the node that runs the task queue's limiter, or on all nodes if the task queue needs no limiter."),
        gauge("longhaul_queue_room", &["hub", "queue"],
            "Additional work items that the task queue's limits would allow while work is waiting. 0 except on the node that runs the limiter."),
        counter("longhaul_queue_dispatched_total", &["hub", "queue"],
            "Work items dispatched from the task queue."),
        histogram("longhaul_queue_wait_seconds", &["hub", "queue"],
            "Time that a ready work item spends in the task queue before it is dispatched."),
        counter("longhaul_queue_failed_total", &["hub", "queue", "reason"],
            "Activities failed by the task queue, because of a `timeout` or too many `deliveries`."),
        gauge("longhaul_workers_connected", &["hub"],
            "Worker streams connected to this node."),
        gauge("longhaul_worker_streams", &[],
            "Open worker streams."),
        gauge("longhaul_worker_slots", &["hub", "kind", "state"],
            "Work item slots on the workers connected to this node: `used` or `free`."),
    ]),
    ("Calls", &[
        counter("longhaul_rpc_requests_total", &["rpc", "code"],
            "Requests handled, by RPC and gRPC status code."),
        histogram("longhaul_rpc_duration_seconds", &["rpc"],
            "Request latency. For streaming calls, the time until the stream starts."),
        counter("longhaul_calls_total", &["credential", "tls"],
            "Calls on the gRPC port, by credential (`none`, `key`, `token`, `certificate`, `session`) and by whether the connection uses TLS."),
        counter("longhaul_commands_refused_total", &[],
            "Commands to start new work that were rejected because too many writes were waiting for the log."),
        counter("longhaul_memory_refused_total", &[],
            "Starts, events and signals rejected because `memory.messages` or `memory.waiting` was exhausted."),
    ]),
    ("Partitions", &[
        counter("longhaul_partition_commands_applied_total", &["partition"],
            "Commands applied."),
        counter("longhaul_partition_entries_applied_total", &["partition"],
            "Log entries applied; each holds a batch of commands."),
        counter("longhaul_partition_snapshots_installed_total", &["partition"],
            "Snapshots installed from other replicas because the missing entries were no longer in the log."),
        counter("longhaul_log_holds_given_up_total", &[],
            "Times that a leader freed disk space by purging log entries that a replica still needed."),
        gauge("longhaul_partitions", &[],
            "Number of partitions in the cluster, as seen by this node."),
        gauge("longhaul_partition_hash_ratio", &["partition"],
            "The partition's share of the instance ID space, from 0 to 1."),
        gauge("longhaul_partition_file_bytes", &["partition"],
            "Size of this replica's files."),
        gauge("longhaul_partition_splitting", &["partition"],
            "1 while this replica is preparing a split, otherwise 0."),
        histogram("longhaul_partition_split_pause_seconds", &[],
            "How long a replica stopped applying entries during a split."),
        gauge("longhaul_partition_leader", &["partition"],
            "1 if this node leads the partition, otherwise 0."),
        gauge("longhaul_partition_applied_index", &["partition"],
            "Index of the last log entry that this replica applied. Subtract it from the leader's value to get the replication lag."),
        gauge("longhaul_partition_resident_instances", &["partition"],
            "Instances in memory."),
        gauge("longhaul_partition_resident_bytes", &["partition"],
            "Estimated size of the instances in memory."),
        gauge("longhaul_partition_pending_work_items", &["partition"],
            "Work items waiting for a worker."),
        gauge("longhaul_partition_pending_timers", &["partition"],
            "Timers and delays that are not due yet."),
        gauge("longhaul_partition_parked_callers", &["partition"],
            "Client calls waiting for an instance."),
        gauge("longhaul_partition_outbox_oldest_age_seconds", &["partition"],
            "Age of the oldest undelivered message to another partition, in whole seconds."),
        counter("longhaul_replica_errors_total", &[],
            "Failed attempts to start or remove a replica on this node. The node retries automatically."),
        gauge("longhaul_replicas_diverged", &[],
            "Replicas on this node that are kept offline because their state diverged from the majority."),
    ]),
    ("Cluster", &[
        gauge("longhaul_cluster_nodes_down", &[],
            "Members that did not respond to this node's last poll, plus nodes in `cluster.peers` that never joined."),
        gauge("longhaul_nodes_safe_to_remove", &[],
            "Number of nodes that you can decommission, one at a time, and still have enough nodes for all replicas."),
        gauge("longhaul_clock_skew_seconds", &[],
            "Lower bound on the largest clock difference between this node and any other node."),
        gauge("longhaul_last_backup_timestamp_seconds", &[],
            "Unix time of the last backup known to this node, or the continuous backup's latest restorable time. 0 if there is no backup."),
        gauge("longhaul_backup_safe_timestamp_seconds", &[],
            "Latest restorable time, as a Unix time, confirmed by reading from the bucket. 0 if there is none or it is unknown."),
        gauge("longhaul_backup_broken", &[],
            "1 if damage keeps the latest restorable time from advancing, or if nothing is restorable ten intervals after startup. Otherwise 0."),
        gauge("longhaul_backup_read_back_timestamp_seconds", &[],
            "Unix time when the cluster last verified every object needed for a restore. 0 until the first successful check."),
        gauge("longhaul_backup_interval_seconds", &[],
            "Value of `backup.interval`. Continuous backup metrics are reported only when `backup.url` is set."),
        gauge("longhaul_backup_held_log_bytes", &[],
            "Size of the log that this node retains only because it has not been uploaded yet."),
        gauge("longhaul_backup_held_log_max_bytes", &[],
            "Maximum size of the log retained for upload: `backup.log_max`, or a quarter of the free disk space."),
        counter("longhaul_backup_uploaded_bytes_total", &["kind"],
            "Bytes written to the bucket, after compression: `log`, `base` or `catalog`."),
        counter("longhaul_backup_requests_total", &["outcome"],
            "Requests to the bucket: `ok` or `error`."),
        counter("longhaul_backup_gaps_total", &[],
            "Gaps in a partition's backup, caused by log entries that were purged before upload or lost from the bucket."),
        gauge("longhaul_standby_lag_seconds", &[],
            "Standby replication lag: the age of the latest point replayed. Until the first replay, the time since startup."),
        gauge("longhaul_last_retention_timestamp_seconds", &[],
            "Unix time when this node last finished purging expired instances. Initially the node's start time."),
        gauge("longhaul_peer_streams", &["class"],
            "Open streams with other nodes."),
        gauge("longhaul_peer_relayed_nodes", &[],
            "Nodes that this node can reach only through a third node."),
        counter("longhaul_claims_total", &["outcome"],
            "Work item requests from other nodes that this node answered, by outcome: `items` or `empty`."),
        counter("longhaul_work_notices_total", &["content"],
            "Work notifications sent to other nodes, either announcing that work is `ready` or carrying the `items`."),
        counter("longhaul_pushed_items_returned_total", &[],
            "Work items pushed to another node and returned because no worker there could accept them."),
        counter("longhaul_peer_frames_total", &["class", "direction"],
            "Frames exchanged with other nodes: `sent` or `received`."),
        counter("longhaul_peer_bytes_total", &["class", "direction"],
            "Bytes of the frames exchanged with other nodes."),
        counter("longhaul_peer_reconnects_total", &["class"],
            "Attempts to reach a node after a failed attempt or a broken stream."),
        counter("longhaul_peer_refused_handshakes_total", &["reason"],
            "Peer handshakes rejected by either node, by reason."),
    ]),
    ("Certificates and issuers", &[
        gauge("longhaul_issuer_up", &["issuer"],
            "1 if this node's last attempt to fetch the identity provider's signing keys succeeded, otherwise 0."),
        gauge("longhaul_certificate_expiry_timestamp_seconds", &["certificate"],
            "Unix time when a certificate in use expires: the `clients` or `nodes` chain, or the next CA in `client_authorities` or `node_authorities`."),
        gauge("longhaul_certificate_warning_timestamp_seconds", &["certificate"],
            "Unix time when health checks start warning about expiration: 21 days ahead, or in the last quarter of a shorter lifetime."),
        gauge("longhaul_tls_certificate_expiry_seconds", &[],
            "Unix time when the client-facing TLS certificate expires."),
        counter("longhaul_tls_certificate_reloads_total", &["outcome"],
            "Reloads of the client-facing TLS certificate, by outcome: `taken` or `refused`."),
        counter("longhaul_peer_certificate_reloads_total", &["outcome"],
            "Reloads of this node's peer certificate files, by outcome: `taken` or `refused`."),
    ]),
    ("Disk", &[
        gauge("longhaul_disk_bytes", &[],
            "Size of the file system that holds the data directory."),
        gauge("longhaul_disk_free_bytes", &[],
            "Free space on the file system that holds the data directory."),
        gauge("longhaul_wal_bytes", &[],
            "Size of the write-ahead log files in use."),
        gauge("longhaul_wal_queued_bytes", &[],
            "Bytes waiting to be written to the write-ahead log."),
        gauge("longhaul_wal_stalled", &[],
            "1 while writes to the write-ahead log are stalled and the node has stepped down as leader."),
        counter("longhaul_wal_batches_total", &[],
            "Batches written to the write-ahead log; each is one write and one sync."),
        counter("longhaul_wal_entries_total", &[],
            "Entries appended to the write-ahead log."),
        counter("longhaul_wal_written_bytes_total", &[],
            "Bytes written to the write-ahead log."),
        histogram("longhaul_wal_write_duration_seconds", &[],
            "Time to write a batch."),
        histogram("longhaul_wal_sync_duration_seconds", &[],
            "Time to sync a batch."),
    ]),
    ("Process", &[
        gauge("longhaul_build_info", &["version"],
            "Version of this binary, as a label; the value is always 1."),
        gauge("longhaul_process_start_time_seconds", &[],
            "Unix time when this process started."),
        counter("longhaul_process_cpu_seconds_total", &[],
            "CPU time used by this process."),
        gauge("longhaul_process_resident_memory_bytes", &[],
            "Resident memory of this process."),
        gauge("longhaul_process_open_fds", &[],
            "File descriptors this process has open."),
        counter("longhaul_log_lines_dropped_total", &[],
            "Log lines dropped because standard error was not read fast enough."),
        counter("longhaul_audit_lines_dropped_total", &[],
            "Audit log lines dropped because the audit file or standard error could not keep up."),
        gauge("longhaul_last_erasure_timestamp_seconds", &[],
            "Unix time when this node last rewrote its files to erase purged data. See `storage.erase_within`."),
        counter("longhaul_process_panics_total", &[],
            "Panics that ended a task without crashing the process."),
        gauge("longhaul_memory_limit_bytes", &[],
            "Total memory budget of this node."),
        gauge("longhaul_memory_messages_bytes", &[],
            "Memory used by messages that are being received and processed."),
        gauge("longhaul_memory_messages_limit_bytes", &[],
            "Maximum memory for messages that are being received and processed."),
        gauge("longhaul_memory_commands_bytes", &[],
            "Size of the commands waiting to be written to the log, including those whose callers have disconnected."),
        gauge("longhaul_memory_waiting_bytes", &[],
            "Estimated memory of the work items and timers in the partitions that this node leads."),
        gauge("longhaul_memory_waiting_limit_bytes", &[],
            "Memory limit for work items and timers. At the limit, new instances and entities are rejected."),
        counter("longhaul_trace_spans_exported_total", &[],
            "Spans that the collector has accepted."),
        counter("longhaul_trace_spans_dropped_total", &["reason"],
            "Spans dropped because the export queue was full or the collector did not accept them."),
    ]),
];
