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
            "Orchestration instances that ended: `completed`, `failed` or `terminated`."),
        gauge("longhaul_orchestrations_running", &["hub", "orchestration"],
            "Instances that are pending, running or suspended, in the partitions that this node leads. Sub-orchestrations count."),
        counter("longhaul_orchestrations_ended_total", &["hub", "orchestration", "status"],
            "Instances that ended: `completed`, `failed` or `terminated`. Names beyond `telemetry.orchestration_names_max` are `_other`."),
        histogram("longhaul_orchestration_duration_seconds", &["hub", "orchestration"],
            "Time from the creation of an instance to its end, in buckets from 3 ms to 30 days."),
        counter("longhaul_activity_runs_total", &["hub", "activity"],
            "Activities that ended with a result or a failure."),
        counter("longhaul_activity_failures_total", &["hub", "activity"],
            "Activities that failed."),
        counter("longhaul_entity_operation_failures_total", &["hub", "entity"],
            "Operations of entities that failed, including dropped signals."),
        counter("longhaul_entity_signals_dropped_total", &["hub", "entity"],
            "Signals that had no effect, because their outcome exceeded a limit, no worker could run them, or their target was invalid."),
        histogram("longhaul_timer_lateness_seconds", &["hub"],
            "Time from when a timer is due until it has fired."),
    ]),
    ("Work items and workers", &[
        gauge("longhaul_work_items_pending", &["hub", "kind"],
            "Work items that wait for a worker."),
        gauge("longhaul_work_item_oldest_age_seconds", &["hub", "kind"],
            "Age of the oldest work item that waits for a worker."),
        gauge("longhaul_work_items_inflight", &["hub", "kind"],
            "Work items that are leased to workers."),
        gauge("longhaul_work_items_load", &["hub", "kind"],
            "For autoscalers: work items that wait for a worker or are at one, or the mean at workers in the last 10 to 20 seconds if that is greater."),
        gauge("longhaul_work_items_out", &[],
            "Work items that are leased to workers, in all task hubs together."),
        gauge("longhaul_work_items_parked", &["kind"],
            "Work items that workers failed to complete many times in a row; they are offered again every `work_items.park_retry`."),
        counter("longhaul_work_items_dispatched_total", &["kind"],
            "Work items handed to the workers that are connected to this node."),
        counter("longhaul_work_items_completed_total", &["hub", "kind"],
            "Work items that workers have completed."),
        counter("longhaul_work_items_returned_total", &["hub", "kind", "reason"],
            "Work items that were not completed: `abandoned` by their worker, or `lost` with it."),
        counter("longhaul_work_missed_total", &["kind"],
            "Times that a work item has waited for some seconds beside an idle worker that accepts it, and was offered again. Any increase is a bug."),
        counter("longhaul_early_turns_dropped_total", &[],
            "Turns that a worker has run in vain, because it got them before their message was committed, and the instance has changed meanwhile."),
        counter("longhaul_stale_completions_total", &["hub", "kind"],
            "Completions that had no effect, because the work item was leased to another worker or completed already."),
        histogram("longhaul_work_item_dispatch_latency_seconds", &["hub", "kind"],
            "Time from when a work item is ready until it is leased to a worker."),
        histogram("longhaul_work_item_turnaround_seconds", &["hub", "kind"],
            "Time at the worker: from when a work item is leased until it is completed, including the time in the SDK's own queue."),
        gauge("longhaul_queue_waiting", &["hub", "queue"],
            "Work items of a task queue that wait for its limits or for a worker, in the partitions that this node leads."),
        gauge("longhaul_queue_running", &["hub", "queue"],
            "Activities and batches of entities of a task queue that are at workers, in the same partitions."),
        gauge("longhaul_queue_instances", &["hub", "queue"],
            "Instances that count against a limit of a task queue, in the same partitions."),
        gauge("longhaul_queue_limit", &["hub", "queue", "of"],
            "The limit of a task queue for the whole cluster: `rate` per second, `concurrency` or `instances`; 0 if it has none."),
        gauge("longhaul_queue_paused", &["hub", "queue"],
            "1 while a task queue or its task hub is paused."),
        gauge("longhaul_queue_limiter_ready", &["hub", "queue"],
            "1 on the node whose limiter grants the permits of a task queue, and on all nodes if it needs none."),
        gauge("longhaul_queue_room", &["hub", "queue"],
            "Further work items that the limits of a task queue would let through while work waits; 0 on all nodes but the limiter's."),
        counter("longhaul_queue_dispatched_total", &["hub", "queue"],
            "Work items of a task queue that were leased to workers."),
        histogram("longhaul_queue_wait_seconds", &["hub", "queue"],
            "Time from when a work item of a task queue is ready until it is leased to a worker."),
        counter("longhaul_queue_failed_total", &["hub", "queue", "reason"],
            "Activities that a task queue has failed: by its `timeout`, or after too many `deliveries`."),
        gauge("longhaul_workers_connected", &["hub"],
            "Streams of workers that are connected to this node."),
        gauge("longhaul_worker_streams", &[],
            "Worker streams that are open."),
        gauge("longhaul_worker_slots", &["hub", "kind", "state"],
            "Slots for work items of the workers that are connected to this node: `used` or `free`."),
    ]),
    ("Calls", &[
        counter("longhaul_rpc_requests_total", &["rpc", "code"],
            "Calls answered, by RPC and gRPC status code."),
        histogram("longhaul_rpc_duration_seconds", &["rpc"],
            "Time from a call to its answer; for a stream, to its beginning."),
        counter("longhaul_calls_total", &["credential", "tls"],
            "Calls on the gRPC port, by credential (`none`, `key`, `token`, `certificate`, `session`) and by whether the connection uses TLS."),
        counter("longhaul_commands_refused_total", &[],
            "Commands to begin new work that were refused, because too much was waiting for the log."),
        counter("longhaul_memory_refused_total", &[],
            "Starts, events and signals that were refused, because `memory.messages` or `memory.waiting` had no room for them."),
    ]),
    ("Partitions", &[
        counter("longhaul_partition_commands_applied_total", &["partition"],
            "Commands applied."),
        counter("longhaul_partition_entries_applied_total", &["partition"],
            "Log entries applied; each holds a batch of commands."),
        counter("longhaul_partition_snapshots_installed_total", &["partition"],
            "Snapshots of other replicas that were installed, because the log no longer had the missing entries."),
        counter("longhaul_log_holds_given_up_total", &[],
            "Times that a leader has purged log entries that a replica still needed, because they took too much room."),
        gauge("longhaul_partitions", &[],
            "Number of partitions in the cluster, as far as this node knows."),
        gauge("longhaul_partition_hash_ratio", &["partition"],
            "The partition's share of all instance ids, from 0 to 1."),
        gauge("longhaul_partition_file_bytes", &["partition"],
            "Size of this replica's files."),
        gauge("longhaul_partition_splitting", &["partition"],
            "Whether this replica prepares a split, 0 or 1."),
        histogram("longhaul_partition_split_pause_seconds", &[],
            "Time for which a split has kept a replica from applying entries."),
        gauge("longhaul_partition_leader", &["partition"],
            "Whether this node leads the partition, 0 or 1."),
        gauge("longhaul_partition_applied_index", &["partition"],
            "Index of the last log entry that this replica has applied. Its lag is the difference to the leader's value."),
        gauge("longhaul_partition_resident_instances", &["partition"],
            "Instances in memory."),
        gauge("longhaul_partition_resident_bytes", &["partition"],
            "Estimated size of the instances in memory."),
        gauge("longhaul_partition_pending_work_items", &["partition"],
            "Work items waiting for a worker."),
        gauge("longhaul_partition_pending_timers", &["partition"],
            "Timers and delays that are not due yet."),
        gauge("longhaul_partition_parked_callers", &["partition"],
            "Client calls that wait for an instance."),
        gauge("longhaul_partition_outbox_oldest_age_seconds", &["partition"],
            "How long the oldest message to another partition has waited to be received there, in whole seconds."),
        counter("longhaul_replica_errors_total", &[],
            "Attempts to start or remove a replica on this node that failed. They are repeated."),
        gauge("longhaul_replicas_diverged", &[],
            "Replicas on this node that are not started, because their state has diverged from the majority's."),
    ]),
    ("Cluster", &[
        gauge("longhaul_cluster_nodes_down", &[],
            "Members that did not answer this node's last poll, and nodes of `cluster.peers` that have never joined."),
        gauge("longhaul_nodes_safe_to_remove", &[],
            "Nodes that can be decommissioned one after the other while the remaining ones hold all replicas."),
        gauge("longhaul_clock_skew_seconds", &[],
            "Largest difference between the clock of another node and that of this one, at least."),
        gauge("longhaul_last_backup_timestamp_seconds", &[],
            "Time of the last backup that this node knows of, or the safe time of the continuous one, in seconds since 1970; 0 for none."),
        gauge("longhaul_backup_safe_timestamp_seconds", &[],
            "The newest Unix time that the bucket can restore, as the cluster has read it there; 0 if there is none, or it is not known."),
        gauge("longhaul_backup_broken", &[],
            "1 while damage keeps the safe time from advancing, or there is still none ten intervals after the node's start; else 0."),
        gauge("longhaul_backup_read_back_timestamp_seconds", &[],
            "Unix time at which the cluster last read all that a restore needs without finding damage; 0 before."),
        gauge("longhaul_backup_interval_seconds", &[],
            "The setting `backup.interval`. Like all metrics of the continuous backup, only with `backup.url`."),
        gauge("longhaul_backup_held_log_bytes", &[],
            "Size of the log that this node keeps only because it is not in the bucket."),
        gauge("longhaul_backup_held_log_max_bytes", &[],
            "Size at which it gives that log up: `backup.log_max`, or a quarter of the free disk space."),
        counter("longhaul_backup_uploaded_bytes_total", &["kind"],
            "Bytes written to the bucket, after compression: `log`, `base` or `catalog`."),
        counter("longhaul_backup_requests_total", &["outcome"],
            "Requests to the bucket: `ok` or `error`."),
        counter("longhaul_backup_gaps_total", &[],
            "Times that the log of a partition has got a gap, because entries were purged before their upload, or lost in the bucket."),
        gauge("longhaul_standby_lag_seconds", &[],
            "Age of the time up to which a standby has replayed the backup; before the first, the time since its start."),
        gauge("longhaul_last_retention_timestamp_seconds", &[],
            "Unix time at which this node had last purged all instances past their age. At first, the time of its start."),
        gauge("longhaul_peer_streams", &["class"],
            "Open streams with other nodes."),
        gauge("longhaul_peer_relayed_nodes", &[],
            "Nodes that this one reaches only through a third node."),
        counter("longhaul_claims_total", &["outcome"],
            "Requests of other nodes for work items that this node has answered: with `items`, or `empty`."),
        counter("longhaul_work_notices_total", &["content"],
            "Notices of work that this node has sent to others: that some is `ready`, or with the `items` themselves."),
        counter("longhaul_pushed_items_returned_total", &[],
            "Work items that this node has sent to another one in a notice, and that no worker there could take."),
        counter("longhaul_peer_frames_total", &["class", "direction"],
            "Frames exchanged with other nodes: `sent` or `received`."),
        counter("longhaul_peer_bytes_total", &["class", "direction"],
            "Bytes of the frames exchanged with other nodes."),
        counter("longhaul_peer_reconnects_total", &["class"],
            "Attempts to reach a node after a failed attempt or a broken stream."),
        counter("longhaul_peer_refused_handshakes_total", &["reason"],
            "Streams that one of the two nodes refused, by reason."),
    ]),
    ("Certificates and issuers", &[
        gauge("longhaul_issuer_up", &["issuer"],
            "Whether this node could fetch the keys of an issuer the last time, 0 or 1."),
        gauge("longhaul_certificate_expiry_timestamp_seconds", &["certificate"],
            "When a certificate in use expires, in seconds since 1970: that for `clients` or `nodes` with its chain, or the next of the `client_authorities` or `node_authorities`."),
        gauge("longhaul_certificate_warning_timestamp_seconds", &["certificate"],
            "From when on health warns of that expiry: 21 days before, or in the last quarter of a shorter lifetime."),
        gauge("longhaul_tls_certificate_expiry_seconds", &[],
            "When the certificate for clients expires, in seconds since 1970."),
        counter("longhaul_tls_certificate_reloads_total", &["outcome"],
            "Changes of the certificate for clients: `taken` or `refused`."),
        counter("longhaul_peer_certificate_reloads_total", &["outcome"],
            "Changes of this node's certificate files: `taken` or `refused`."),
    ]),
    ("Disk", &[
        gauge("longhaul_disk_bytes", &[],
            "Size of the file system of the data directory."),
        gauge("longhaul_disk_free_bytes", &[],
            "Free space of the file system of the data directory."),
        gauge("longhaul_wal_bytes", &[],
            "Size of the write-ahead log's files in use."),
        gauge("longhaul_wal_queued_bytes", &[],
            "Bytes waiting to be written to the write-ahead log."),
        gauge("longhaul_wal_stalled", &[],
            "1 while the disk of the write-ahead log completes no writes and the node has stepped down as a leader."),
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
            "Start time of this process, in seconds since 1970."),
        counter("longhaul_process_cpu_seconds_total", &[],
            "CPU time used by this process."),
        gauge("longhaul_process_resident_memory_bytes", &[],
            "Resident memory of this process."),
        gauge("longhaul_process_open_fds", &[],
            "File descriptors this process has open."),
        counter("longhaul_log_lines_dropped_total", &[],
            "Log lines that were dropped, because standard error was not read fast enough."),
        counter("longhaul_audit_lines_dropped_total", &[],
            "Lines of the audit log that were dropped, because its file or standard error did not take them fast enough."),
        gauge("longhaul_last_erasure_timestamp_seconds", &[],
            "When this node last rewrote its files without purged data: see `storage.erase_within`."),
        counter("longhaul_process_panics_total", &[],
            "Panics in Longhaul that ended a task, but not this process."),
        gauge("longhaul_memory_limit_bytes", &[],
            "Memory that this node divides between its parts."),
        gauge("longhaul_memory_messages_bytes", &[],
            "Memory used by messages that are being received and processed."),
        gauge("longhaul_memory_messages_limit_bytes", &[],
            "Maximum memory for messages that are being received and processed."),
        gauge("longhaul_memory_commands_bytes", &[],
            "Size of the commands that wait for the log, also of those whose callers have gone."),
        gauge("longhaul_memory_waiting_bytes", &[],
            "Estimated memory of the work items and timers in the partitions that this node leads."),
        gauge("longhaul_memory_waiting_limit_bytes", &[],
            "Memory of work items and timers from which on new instances and entities are refused."),
        counter("longhaul_trace_spans_exported_total", &[],
            "Spans that the collector has accepted."),
        counter("longhaul_trace_spans_dropped_total", &["reason"],
            "Spans that were dropped, because too many were waiting or the collector did not take them."),
    ]),
];
