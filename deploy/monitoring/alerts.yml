# Alerts for Longhaul. docs/operate/troubleshooting.md has a suggested fix for each.
#
# Every aggregation keeps `cluster`, `namespace` and `service`, so that one Prometheus can watch several clusters. On Kubernetes,
# the operator of Prometheus sets the last two. Elsewhere, give the targets of each cluster a label `cluster`.
groups:
  - name: longhaul
    # Prometheus would look once a minute, too rarely for alerts that wait only seconds.
    interval: 10s
    rules:
      - alert: LonghaulNodeDown
        expr: up{job="longhaul"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} is not responding
          description: >-
            If another node fails, partitions may lose their quorum. Run `longhaul cluster health` to see which are at
            risk.

      - alert: LonghaulNodeMissing
        # Also for a node that Prometheus does not know, or that answers it but not the other nodes.
        expr: max by (cluster, namespace, service) (longhaul_cluster_nodes_down) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Nodes that are unreachable from another node or have never joined: {{ $value }}"
          description: >-
            Run `longhaul cluster health` to identify the nodes. Start them, or repair the network between the nodes.

      - alert: LonghaulPodMissing
        # A pending pod has no address, and so no series `up`. The Helm chart records the number of pods of each release.
        expr: >-
          longhaul:pods:wanted - on (namespace, service) group_left ()
          count by (namespace, service) (up{job="longhaul"}) > 0
          or longhaul:pods:wanted unless on (namespace, service) up{job="longhaul"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Pods in {{ $labels.namespace }}/{{ $labels.service }} that have not started: {{ $value }}"
          description: >-
            Run `kubectl --namespace {{ $labels.namespace }} get events` to see what the pods are waiting for, such as a
            machine or a volume.

      - alert: LonghaulNodeRestartsOften
        # An upgrade that is taken back restarts it twice.
        expr: changes(longhaul_process_start_time_seconds[30m]) > 2
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} has restarted {{ $value }} times in 30 minutes
          description: >-
            A node exits if its disk fails, and is killed by the kernel if it exceeds its memory limit. Check the last
            log lines before a restart for the cause.

      - alert: LonghaulPanic
        expr: increase(longhaul_process_panics_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} has logged a panic
          description: This is a bug in Longhaul. Please report it, and include the log line that contains "panic".

      - alert: LonghaulPartitionWithoutLeader
        expr: max by (cluster, namespace, service, partition) (longhaul_partition_leader) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: Partition {{ $labels.partition }} has no leader
          description: >-
            Instances in this partition make no progress, and requests for them fail. Electing a leader requires a
            majority of the replicas. Check `longhaul partition list` and `longhaul cluster health`.

      - alert: LonghaulLeaderMovesOften
        # A restart of every node, one after the other, moves each two or three times.
        expr: max by (cluster, namespace, service, partition) (changes(longhaul_partition_leader[10m])) > 6
        labels: { severity: warning }
        annotations:
          summary: The leader of partition {{ $labels.partition }} has changed {{ $value }} times in 10 minutes
          description: >-
            Each change delays requests. Either the network between the nodes is dropping messages, or a node is pausing
            intermittently. Compare disk latency and CPU load on the nodes that have led the partition.

      - alert: LonghaulReplicaBehind
        # A node without a replica has a zero.
        expr: >-
          max by (cluster, namespace, service, partition) (longhaul_partition_applied_index)
          - min by (cluster, namespace, service, partition) (longhaul_partition_applied_index > 0) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A replica of partition {{ $labels.partition }} is {{ $value }} entries behind
          description: >-
            If another replica fails, the partition has to wait for this one. Find the node with the lowest nonzero
            `longhaul_partition_applied_index`, and check for a slow disk or network.

      - alert: LonghaulFileDamaged
        expr: longhaul_replica_damaged > 0 or longhaul_node_damaged > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "A file on {{ $labels.instance }} is damaged"
          description: >-
            The node has not rebuilt its data from the other nodes yet. `longhaul cluster health` names the file and
            says why.

      - alert: LonghaulReplicaDiverged
        expr: longhaul_replicas_diverged > 0
        labels: { severity: critical }
        annotations:
          summary: "Replicas on {{ $labels.instance }} that have diverged and are not running: {{ $value }}"
          description: >-
            The other replicas keep serving, and the node's log names the affected partitions. Stop the node, empty its
            data directory, and start it again. It rejoins as a new node.

      - alert: LonghaulReplicaFails
        # Tried again twice a second.
        expr: rate(longhaul_replica_errors_total[1m]) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot start or remove a replica"
          description: >-
            The node's disk is full or failing. Check the node's log for the error. If the disk is lost, replace the
            node.

      - alert: LonghaulMessagesStuck
        expr: max by (cluster, namespace, service, partition) (longhaul_partition_outbox_oldest_age_seconds) > 10
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: >-
            Messages from partition {{ $labels.partition }} to another partition have been waiting for
            {{ $value | humanizeDuration }}
          description: >-
            Orchestrations are waiting for results from a partition whose leader is missing or unreachable. Check
            `longhaul partition list`.

      - alert: LonghaulOverloaded
        expr: sum by (cluster, namespace, service, instance) (rate(longhaul_commands_refused_total[1m])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is rejecting new work because its log cannot keep up"
          description: >-
            Clients are told to retry later. If the disk is slow, use a faster one. Otherwise, add nodes or start
            instances at a lower rate.

      - alert: LonghaulWaitingMemory
        expr: >-
          max by (cluster, namespace, service, instance)
          (longhaul_memory_waiting_bytes / longhaul_memory_waiting_limit_bytes) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Waiting work on {{ $labels.instance }} is using {{ $value | humanizePercentage }} of its memory limit
          description: >-
            At 100%, the node rejects new instances. Start any missing workers, terminate or purge instances, or give
            the node more memory.

      - alert: LonghaulClocksApart
        expr: max by (cluster, namespace, service) (longhaul_clock_skew_seconds) > 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The clocks of two nodes differ by {{ $value | humanizeDuration }}
          description: >-
            Nodes follow the majority's time. If no majority agrees, timers can fire early or late. Run
            `longhaul cluster health` to identify the node, and synchronize all clocks with NTP.

      - alert: LonghaulTimersLate
        expr: >-
          histogram_quantile(0.99,
          sum by (cluster, namespace, service, hub, le) (rate(longhaul_timer_lateness_seconds_bucket[5m]))) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Timers in task hub {{ $labels.hub }} are firing {{ $value | humanizeDuration }} late
          description: >-
            The partition leaders are overloaded or have slow disks. Run `longhaul cluster health` to check for other
            problems.

      - alert: LonghaulWorkWithoutWorkers
        expr: >-
          sum by (cluster, namespace, service, hub) (longhaul_work_items_pending) > 0
          unless sum by (cluster, namespace, service, hub) (longhaul_workers_connected) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Task hub {{ $labels.hub }} has waiting work but no connected workers
          description: >-
            Start a worker, or check your worker's endpoint and task hub. Run
            `longhaul worker list -H {{ $labels.hub }}` to see the connected workers.

      - alert: LonghaulWorkWaitsTooLong
        expr: max by (cluster, namespace, service, hub, kind) (longhaul_work_item_oldest_age_seconds) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: >-
            The oldest {{ $labels.kind }} work item in task hub {{ $labels.hub }} has been waiting for
            {{ $value | humanizeDuration }}
          description: >-
            Either all workers are busy, or no worker accepts this name and version. Run
            `longhaul backlog -H {{ $labels.hub }}` to find out which. Add workers, or deploy one that registers the
            function.

      - alert: LonghaulWorkMissed
        expr: sum by (cluster, namespace, service, kind) (increase(longhaul_work_missed_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Work items ({{ $labels.kind }}) waited even though a matching worker was idle
          description: >-
            Longhaul has offered the items again. `longhaul cluster health` names the work and the worker, and shows
            whether the items are still waiting. Please report this as a bug.

      - alert: LonghaulWorkParked
        expr: sum by (cluster, namespace, service, kind) (longhaul_work_items_parked) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Parked work items ({{ $labels.kind }}): {{ $value }}"
          description: >-
            Workers repeatedly crash on or abandon these items, so Longhaul retries them only once per
            `work_items.park_retry` interval. Run `longhaul backlog` to see their names, and check the server log for
            the affected instances.

      - alert: LonghaulWorkHeld
        expr: sum by (cluster, namespace, service, kind) (longhaul_work_items_held) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Work items held because of a code mismatch ({{ $labels.kind }}): {{ $value }}"
          description: >-
            The deployed code cannot run these items. Roll back the deployment, or start a worker with matching code.
            `longhaul cluster health` names the task hub and an affected instance.

      - alert: LonghaulScheduleNotRunning
        expr: >-
          sum by (cluster, namespace, service, hub)
          (longhaul_schedule_problems{problem=~"stopped|overdue|cannot_start|runs_pending"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Schedules that are not running in task hub {{ $labels.hub }}: {{ $value }}"
          description: >-
            These schedules have stopped, are overdue, or cannot start their runs. Run `longhaul cluster health` for
            the cause and the fix.

      - alert: LonghaulScheduleDroppingRuns
        expr: >-
          sum by (cluster, namespace, service, hub)
          (longhaul_schedule_problems{problem=~"runs_dropped|runs_skipped|runs_missed"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Schedules with skipped or missed runs in task hub {{ $labels.hub }}: {{ $value }}"
          description: >-
            These schedules are skipping runs because an earlier run has not finished, or they missed runs during an
            outage. Run `longhaul cluster health` for details.

      - alert: LonghaulActivityFailing
        expr: >-
          (sum by (cluster, namespace, service, hub, activity) (increase(longhaul_activity_failures_total[10m])) >= 10)
          > 0.5 * sum by (cluster, namespace, service, hub, activity) (increase(longhaul_activity_runs_total[10m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Activity {{ $labels.activity }} in task hub {{ $labels.hub }} is failing more than half the time
          description: >-
            The dashboard overview shows the activity's last error. Run `longhaul instance causes -H {{ $labels.hub }}`
            to group failed orchestrations by cause.

      - alert: LonghaulManyRedeliveries
        # Without the zero, it would be silent where no work item was ever answered.
        expr: >-
          sum by (cluster, namespace, service) (rate(longhaul_work_items_returned_total[5m]))
          > 0.1 + 0.01 * (
            sum by (cluster, namespace, service) (rate(longhaul_work_items_completed_total[5m]))
            or 0 * sum by (cluster, namespace, service) (longhaul_work_items_returned_total)
          )
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: More than 1% of work items are coming back from workers without a result
          description: >-
            Workers are disconnecting or crashing, or have not registered the function. Check the worker logs.

      - alert: LonghaulStaleAnswers
        expr: 60 * sum by (cluster, namespace, service, hub, kind) (rate(longhaul_stale_completions_total[5m])) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $value | humanize }} {{ $labels.kind }} results per minute are arriving too late in task hub
            {{ $labels.hub }}
          description: >-
            Longhaul discards these results because it has reassigned the work, which may run twice. Check whether
            workers are disconnecting or exceeding the timeouts of their task queues.

      - alert: LonghaulDiskSlow
        expr: >-
          histogram_quantile(0.99,
          sum by (cluster, namespace, service, instance, le) (rate(longhaul_wal_sync_duration_seconds_bucket[5m]))) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Write-ahead log syncs on {{ $labels.instance }} are taking {{ $value | humanizeDuration }}
          description: Every change has to wait for a sync. Check what else is using the disk, or use a faster one.

      - alert: LonghaulDiskNearlyFull
        expr: longhaul_disk_free_bytes / longhaul_disk_bytes < 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk on {{ $labels.instance }} has {{ $value | humanizePercentage }} free space
          description: >-
            A node with a full disk rejects changes. Expand the disk, shorten the retention period (`retention`), or add
            nodes.

      - alert: LonghaulDiskFillsUp
        expr: predict_linear(longhaul_disk_free_bytes[1h], 4 * 3600) < 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The disk on {{ $labels.instance }} will be full in less than 4 hours
          description: >-
            This estimate is based on the last hour's growth. Check whether another process is writing to the disk. If
            not, expand the disk, shorten the retention period (`retention`), or add nodes.

      - alert: LonghaulLogStalled
        expr: longhaul_wal_stalled > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The write-ahead log on {{ $labels.instance }} has stalled
          description: >-
            The disk is full or unresponsive. If it does not recover, replace the node. See
            docs/operate/troubleshooting.md.

      - alert: LonghaulFunctionsFail
        expr: >-
          sum by (cluster, namespace, service, hub) (rate(longhaul_instances_ended_total{status="failed"}[10m]))
          > 0.05 * sum by (cluster, namespace, service, hub) (rate(longhaul_instances_ended_total[10m])) + 0.01
        for: 10m
        labels: { severity: info }
        annotations:
          summary: More than 5% of orchestrations in task hub {{ $labels.hub }} are failing
          description: Run `longhaul instance list -H {{ $labels.hub }} -q status:failed -o wide` to see the errors.

      - alert: LonghaulBackupTooOld
        # Silent where no backup was ever taken.
        expr: time() - (max by (cluster, namespace, service) (longhaul_last_backup_timestamp_seconds) > 0) > 2 * 86400
        labels: { severity: warning }
        annotations:
          summary: The last backup was taken {{ $value | humanizeDuration }} ago
          description: Check that the job that calls `longhaul backup create` still runs, and read its output.

      - alert: LonghaulBackupBehind
        # The age at the time of the scrape, because scrapes may be more than ten intervals apart.
        expr: >-
          max by (cluster, namespace, service)
          (timestamp(longhaul_backup_safe_timestamp_seconds) - (longhaul_backup_safe_timestamp_seconds > 0))
          > 10 * max by (cluster, namespace, service) (longhaul_backup_interval_seconds)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The latest restorable time is {{ $value | humanizeDuration }} old
          description: >-
            If you lost the cluster now, you would lose all changes since then. Check `longhaul backup status` for the
            object store's last error, and `longhaul cluster health` for partitions without a leader.

      - alert: LonghaulBackupBroken
        expr: max by (cluster, namespace, service) (longhaul_backup_broken) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The continuous backup is damaged or has no restorable time
          description: Run `longhaul cluster health` to identify the node or object at fault.

      - alert: LonghaulBackupFailing
        expr: >-
          sum by (cluster, namespace, service, instance) (rate(longhaul_backup_requests_total{outcome="error"}[10m]))
          > 0.1 * sum by (cluster, namespace, service, instance) (rate(longhaul_backup_requests_total[10m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 10% of bucket requests from {{ $labels.instance }} are failing
          description: >-
            The cluster keeps serving, and retains its log for a later upload. Run `longhaul backup status` to see the
            error, then check the credentials, permissions and network.

      - alert: LonghaulBackupLogHeld
        expr: longhaul_backup_held_log_bytes / longhaul_backup_held_log_max_bytes >= 0.5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.instance }} has used {{ $value | humanizePercentage }} of the space for log entries awaiting
            upload
          description: >-
            At `backup.log_max`, the node discards entries that it has not uploaded, which leaves a gap in the backup.
            Restore access to the bucket, or increase the limit.

      - alert: LonghaulBackupGap
        expr: sum by (cluster, namespace, service) (increase(longhaul_backup_gaps_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: A gap appeared in the continuous backup in the last hour
          description: >-
            You cannot restore to a time inside the gap. Once the bucket is available, Longhaul ends the gap with a new
            base snapshot. Run `longhaul backup list` to see which times you can restore.

      - alert: LonghaulStandbyLags
        # A standby that has `backup.url` knows the interval, and may be ten of them behind.
        expr: >-
          longhaul_standby_lag_seconds > 60
          unless longhaul_standby_lag_seconds <= 10 * longhaul_backup_interval_seconds
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Standby {{ $labels.instance }} is {{ $value | humanizeDuration }} behind
          description: >-
            If the primary cluster's latest restorable time is also behind, repair the backup. Otherwise, run
            `longhaul standby status` on the standby and look for an error.

      - alert: LonghaulWriteStalls
        expr: longhaul_storage_write_stalled == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Storage on {{ $labels.instance }} is stalling writes
          description: >-
            Flushes or compactions cannot keep up, which slows all partitions on this node. Give it more cores or a
            faster disk, use smaller payloads, or add nodes.

      - alert: LonghaulCompactionDebt
        # RocksDB starts to stall writes at 64 GiB per partition.
        expr: longhaul_storage_pending_compaction_bytes > 32 * 2^30
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: Compaction is falling behind on {{ $labels.instance }}
          description: >-
            Writes will stall if the debt keeps growing. Give the node more cores or a faster disk, use smaller
            payloads, or add nodes.

      - alert: LonghaulRetentionLags
        expr: time() - longhaul_last_retention_timestamp_seconds > 3600
        labels: { severity: warning }
        annotations:
          summary: Retention is falling behind on {{ $labels.instance }}
          description: >-
            For an hour, purging has failed or has not kept up, so instances past their retention period are still using
            disk space. Set `telemetry.log_level` to `debug` to log the cause.

      - alert: LonghaulCertificateExpiresSoon
        # Nodes warn 21 days before the end, or in the last quarter of a shorter lifetime.
        expr: >-
          longhaul_certificate_expiry_timestamp_seconds - time() > 0
          and longhaul_certificate_warning_timestamp_seconds <= time()
        labels: { severity: warning }
        annotations:
          summary: >-
            A certificate on {{ $labels.instance }} ({{ $labels.certificate }}) expires in
            {{ $value | humanizeDuration }}
          description: >-
            Renew the certificate, or check why automatic renewal has not run. Run `longhaul cluster health` to identify
            the file.

      - alert: LonghaulCertificateExpired
        expr: time() - longhaul_certificate_expiry_timestamp_seconds >= 0
        labels: { severity: critical }
        annotations:
          summary: A certificate on {{ $labels.instance }} ({{ $labels.certificate }}) has expired
          description: >-
            New connections that depend on this certificate fail until you replace it. Run `longhaul config check` on
            that node to identify the file.

      - alert: LonghaulAuditLinesDropped
        expr: increase(longhaul_audit_lines_dropped_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} has dropped audit log entries
          description: >-
            The node could not write to the audit file or standard error fast enough. Check the file's disk or your log
            collector.
