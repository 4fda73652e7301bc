# Alerts for Longhaul. docs/operate/troubleshooting.md has the remedy for each.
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
          summary: Node {{ $labels.instance }} does not respond
          description: >-
            If another node fails, partitions may lose their majority. `longhaul cluster health` lists those at risk.

      - alert: LonghaulNodeMissing
        # Also for a node that Prometheus does not know, or that answers it but not the other nodes.
        expr: max by (cluster, namespace, service) (longhaul_cluster_nodes_down) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Nodes that have never joined, or with which another node has no contact: {{ $value }}"
          description: >-
            `longhaul cluster health` names them. Start them, or repair the network between the nodes.

      - alert: LonghaulPodMissing
        # A pending pod has no address, and so no series `up`. The Helm chart records the number of pods of each release.
        expr: >-
          longhaul:pods:wanted - on (namespace, service) group_left ()
          count by (namespace, service) (up{job="longhaul"}) > 0
          or longhaul:pods:wanted unless on (namespace, service) up{job="longhaul"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Pods of {{ $labels.namespace }}/{{ $labels.service }} that have not started: {{ $value }}"
          description: >-
            `kubectl --namespace {{ $labels.namespace }} get events` shows what they wait for, such as a machine or a
            volume.

      - alert: LonghaulNodeRestartsOften
        # An upgrade that is taken back restarts it twice.
        expr: changes(longhaul_process_start_time_seconds[30m]) > 2
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} was started {{ $value }} times in 30 minutes
          description: >-
            A node exits when its disk fails, and the kernel kills it when it exceeds its memory limit. The last lines
            of its log before a start show the cause.

      - alert: LonghaulPanic
        expr: increase(longhaul_process_panics_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} has logged a panic
          description: This is a bug in Longhaul. Please report it with the line of the log that contains "panic".

      - alert: LonghaulPartitionWithoutLeader
        expr: max by (cluster, namespace, service, partition) (longhaul_partition_leader) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: Partition {{ $labels.partition }} has no leader
          description: >-
            Its instances make no progress, and calls for them fail. A majority of its replicas must be running. Check
            `longhaul partition list` and `longhaul cluster health`.

      - alert: LonghaulLeaderMovesOften
        # A restart of every node, one after the other, moves each two or three times.
        expr: max by (cluster, namespace, service, partition) (changes(longhaul_partition_leader[10m])) > 6
        labels: { severity: warning }
        annotations:
          summary: The leader of partition {{ $labels.partition }} has changed {{ $value }} times in 10 minutes
          description: >-
            Each change delays calls. Either the network between the nodes loses messages, or a node pauses from time to
            time. Compare the disk latency and CPU load of the nodes that have led the partition.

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
            If another replica fails, the partition waits for this one. It is on the node with the lowest
            `longhaul_partition_applied_index`. The disk of that node is slow, or the network to it.

      - alert: LonghaulReplicaDiverged
        expr: longhaul_replicas_diverged > 0
        labels: { severity: critical }
        annotations:
          summary: "Replicas on {{ $labels.instance }} that have diverged and are not started: {{ $value }}"
          description: >-
            The other replicas continue without them. Stop the node, delete the contents of its data directory and start
            it again, so that it joins as a new node. Its log names the partitions.

      - alert: LonghaulReplicaFails
        # Tried again twice a second.
        expr: rate(longhaul_replica_errors_total[1m]) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot start or remove a replica"
          description: >-
            Its storage has failed or is full. Its log shows the error. If the disk is lost, replace the node.

      - alert: LonghaulMessagesStuck
        expr: max by (cluster, namespace, service, partition) (longhaul_partition_outbox_oldest_age_seconds) > 10
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: >-
            Messages from partition {{ $labels.partition }} to another partition have waited for
            {{ $value | humanizeDuration }}
          description: >-
            Orchestrations wait for results from the other partition, which has no leader, or whose leader
            cannot be reached. Check `longhaul partition list`.

      - alert: LonghaulOverloaded
        expr: sum by (cluster, namespace, service, instance) (rate(longhaul_commands_refused_total[1m])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is rejecting new work because its log cannot keep up"
          description: >-
            Clients are told to retry later. If the disk is slow, use a faster one. Otherwise add nodes, or start fewer
            instances at a time.

      - alert: LonghaulWaitingMemory
        expr: >-
          max by (cluster, namespace, service, instance)
          (longhaul_memory_waiting_bytes / longhaul_memory_waiting_limit_bytes) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Waiting work takes {{ $value | humanizePercentage }} of its memory on {{ $labels.instance }}"
          description: >-
            At 100%, new instances are refused. Start the missing workers, terminate or purge instances, or give the
            node more memory.

      - alert: LonghaulClocksApart
        expr: max by (cluster, namespace, service) (longhaul_clock_skew_seconds) > 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The clocks of two nodes differ by {{ $value | humanizeDuration }}
          description: >-
            Nodes follow the clocks of the majority. Without a majority, timers fire too early or too late. `longhaul
            cluster health` names the node. Synchronise all clocks with NTP.

      - alert: LonghaulTimersLate
        expr: >-
          histogram_quantile(0.99,
          sum by (cluster, namespace, service, hub, le) (rate(longhaul_timer_lateness_seconds_bucket[5m]))) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Timers of task hub {{ $labels.hub }} fire {{ $value | humanizeDuration }} late
          description: >-
            The leaders of its partitions are overloaded, or their disks are slow. `longhaul cluster health` shows other
            problems.

      - alert: LonghaulWorkWithoutWorkers
        expr: >-
          sum by (cluster, namespace, service, hub) (longhaul_work_items_pending) > 0
          unless sum by (cluster, namespace, service, hub) (longhaul_workers_connected) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Work items wait in task hub {{ $labels.hub }}, but no worker is connected
          description: >-
            Start a worker, or check the endpoint and task hub that it connects to. `longhaul worker list -H
            {{ $labels.hub }}` lists the connected workers.

      - alert: LonghaulWorkWaitsTooLong
        expr: max by (cluster, namespace, service, hub, kind) (longhaul_work_item_oldest_age_seconds) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: >-
            The oldest {{ $labels.kind }} work item of task hub {{ $labels.hub }} has waited for
            {{ $value | humanizeDuration }}
          description: >-
            All workers are busy, or none accepts its name or version: `longhaul backlog -H {{ $labels.hub }}` shows
            which. Add workers, or connect one that has registered the function.

      - alert: LonghaulWorkMissed
        expr: sum by (cluster, namespace, service, kind) (increase(longhaul_work_missed_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Work items ({{ $labels.kind }}) have waited beside an idle worker that accepts them
          description: >-
            The server has offered them again. `longhaul cluster health` names the work and the worker, and says whether
            that has helped. Please report this as a bug.

      - alert: LonghaulWorkParked
        expr: sum by (cluster, namespace, service, kind) (longhaul_work_items_parked) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Parked work items ({{ $labels.kind }}): {{ $value }}"
          description: >-
            Workers crash on them or abandon them, so they are retried only every `work_items.park_retry`. `longhaul
            backlog` lists their names, and the log their instances.

      - alert: LonghaulActivityFailing
        expr: >-
          (sum by (cluster, namespace, service, hub, activity) (increase(longhaul_activity_failures_total[10m])) >= 10)
          > 0.5 * sum by (cluster, namespace, service, hub, activity) (increase(longhaul_activity_runs_total[10m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Activity {{ $labels.activity }} of task hub {{ $labels.hub }} fails more often than not"
          description: >-
            The overview of the dashboard shows its last error, and `longhaul instance causes -H {{ $labels.hub }}` counts
            the causes of failed orchestrations.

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
          summary: More than 1 % of all work items are returned without a result
          description: Workers lose their connection, crash, or have not registered the function. Check their logs.

      - alert: LonghaulStaleAnswers
        expr: 60 * sum by (cluster, namespace, service, hub, kind) (rate(longhaul_stale_completions_total[5m])) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $value | humanize }} results per minute for {{ $labels.kind }} work items of task hub {{ $labels.hub }}
            arrive too late
          description: >-
            They are ignored, because the work items have been leased to other workers and run twice. Workers lose their
            connection, or take longer than the timeouts under `work_items` in the configuration.

      - alert: LonghaulDiskSlow
        expr: >-
          histogram_quantile(0.99,
          sum by (cluster, namespace, service, instance, le) (rate(longhaul_wal_sync_duration_seconds_bucket[5m]))) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Syncing the write-ahead log of {{ $labels.instance }} takes {{ $value | humanizeDuration }}
          description: Calls that change something wait for it. Check what else uses the disk, or use a faster one.

      - alert: LonghaulDiskNearlyFull
        expr: longhaul_disk_free_bytes / longhaul_disk_bytes < 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left
          description: >-
            A node whose disk is full refuses changes. Use a larger disk, delete ended instances sooner (`retention`),
            or add nodes.

      - alert: LonghaulDiskFillsUp
        expr: predict_linear(longhaul_disk_free_bytes[1h], 4 * 3600) < 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} will be full in less than 4 hours
          description: >-
            This assumes the growth of the last hour. Check what else writes to the disk. Otherwise use a larger one,
            delete ended instances sooner (`retention`), or add nodes.

      - alert: LonghaulLogStalled
        expr: longhaul_wal_stalled > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The write-ahead log of {{ $labels.instance }} makes no progress
          description: >-
            The disk is full or does not respond. If it does not recover, replace the node: see
            docs/operate/troubleshooting.md.

      - alert: LonghaulFunctionsFail
        expr: >-
          sum by (cluster, namespace, service, hub) (rate(longhaul_instances_ended_total{status="failed"}[10m]))
          > 0.05 * sum by (cluster, namespace, service, hub) (rate(longhaul_instances_ended_total[10m])) + 0.01
        for: 10m
        labels: { severity: info }
        annotations:
          summary: More than 5 % of the orchestrations of task hub {{ $labels.hub }} fail
          description: "`longhaul instance list -H {{ $labels.hub }} -q status:failed -o wide` shows their errors."

      - alert: LonghaulBackupTooOld
        # Silent where no backup was ever taken.
        expr: time() - (max by (cluster, namespace, service) (longhaul_last_backup_timestamp_seconds) > 0) > 2 * 86400
        labels: { severity: warning }
        annotations:
          summary: The last backup was taken {{ $value | humanizeDuration }} ago
          description: >-
            Check whether the job that calls `longhaul backup create` still runs, and what the command prints.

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
            Changes since then would be lost with the cluster. `longhaul backup status` shows the last error of the
            store, and `longhaul cluster health` partitions without a leader.

      - alert: LonghaulBackupBroken
        expr: max by (cluster, namespace, service) (longhaul_backup_broken) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The continuous backup is damaged, or has no time that can be restored
          description: "`longhaul cluster health` names the node or the object at fault."

      - alert: LonghaulBackupFailing
        expr: >-
          sum by (cluster, namespace, service, instance) (rate(longhaul_backup_requests_total{outcome="error"}[10m]))
          > 0.1 * sum by (cluster, namespace, service, instance) (rate(longhaul_backup_requests_total[10m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 10 % of the requests of {{ $labels.instance }} to the bucket fail
          description: >-
            The cluster continues, and holds its log for the upload. `longhaul backup status` shows the error. Check the
            credentials, the permissions and the network.

      - alert: LonghaulBackupLogHeld
        expr: longhaul_backup_held_log_bytes / longhaul_backup_held_log_max_bytes >= 0.5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value | humanizePercentage }} of the log that may wait for the bucket"
          description: >-
            At `backup.log_max`, the node drops log that is not uploaded, and the backup gets a gap. Repair the access
            to the bucket, or raise the limit.

      - alert: LonghaulBackupGap
        expr: sum by (cluster, namespace, service) (increase(longhaul_backup_gaps_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: The continuous backup has got a gap in the last hour
          description: >-
            Times inside the gap cannot be restored. A new base ends it once the bucket works. `longhaul backup list`
            shows the times that can be restored.

      - alert: LonghaulStandbyLags
        # A standby that has `backup.url` knows the interval, and may be ten of them behind.
        expr: >-
          longhaul_standby_lag_seconds > 60
          unless longhaul_standby_lag_seconds <= 10 * longhaul_backup_interval_seconds
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The standby {{ $labels.instance }} is {{ $value | humanizeDuration }} behind
          description: >-
            If the safe time of the cluster is old, too, repair its backup. Otherwise `longhaul standby status` on the
            standby shows its error.

      - alert: LonghaulRetentionLags
        expr: time() - longhaul_last_retention_timestamp_seconds > 3600
        labels: { severity: warning }
        annotations:
          summary: Retention is falling behind on {{ $labels.instance }}
          description: >-
            For an hour, instances past their retention could not be purged, or there were too many of them. They take
            up disk space. With `telemetry.log_level` set to `debug`, the log shows the cause.

      - alert: LonghaulCertificateExpiresSoon
        # Nodes warn 21 days before the end, or in the last quarter of a shorter lifetime.
        expr: >-
          longhaul_certificate_expiry_timestamp_seconds - time() > 0
          and longhaul_certificate_warning_timestamp_seconds <= time()
        labels: { severity: warning }
        annotations:
          summary: >-
            A certificate of {{ $labels.instance }} ({{ $labels.certificate }}) expires in
            {{ $value | humanizeDuration }}
          description: >-
            Renew it, or check the program that should have done so. `longhaul cluster health` names the file.

      - alert: LonghaulCertificateExpired
        expr: time() - longhaul_certificate_expiry_timestamp_seconds >= 0
        labels: { severity: critical }
        annotations:
          summary: A certificate of {{ $labels.instance }} ({{ $labels.certificate }}) has expired
          description: >-
            New connections that depend on it fail. Replace it. `longhaul config check` on that node names the file.

      - alert: LonghaulAuditLinesDropped
        expr: increase(longhaul_audit_lines_dropped_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: The audit log of {{ $labels.instance }} lacks lines
          description: >-
            Its file or standard error did not take them fast enough. Check the disk of the file, or the program that
            reads the log.
