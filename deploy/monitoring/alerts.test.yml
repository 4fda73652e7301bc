# Tests of alerts.yml; test.sh runs them. Each shows an alert when it fires, and beside it, or a little earlier,
# when it does not. A value is sampled every 10 s: `0x12` is a zero and twelve more, `0+5x12`
# grows by 5 with each sample, and `stale` is where the series of a node that is gone ends.
rule_files: [alerts.yml]
evaluation_interval: 10s

tests:
  - name: the leader changes often
    interval: 10s
    input_series:
      - series: longhaul_partition_leader{partition="3", instance="n1:9090"}
        values: 1 0 1 0 1 0 1 0x5
      - series: longhaul_partition_leader{partition="3", instance="n2:9090"}
        values: 0 1 0 1 0 1 0 1x5
      # Once less.
      - series: longhaul_partition_leader{partition="4", instance="n1:9090"}
        values: 1 0 1 0 1 0 1x6
    alert_rule_test:
      - alertname: LonghaulLeaderMovesOften
        eval_time: 1m
      - alertname: LonghaulLeaderMovesOften
        eval_time: 1m10s
        exp_alerts:
          - exp_labels: { severity: warning, partition: 3 }
            exp_annotations:
              summary: The leader of partition 3 has changed 7 times in 10 minutes
              description: >-
                Each change delays requests. Either the network between the nodes is dropping messages, or a node is
                pausing intermittently. Compare disk latency and CPU load on the nodes that have led the partition.

  - name: a replica stays behind for five minutes
    interval: 10s
    input_series:
      - series: longhaul_partition_applied_index{partition="3", instance="n1:9090"}
        values: 20001x36
      - series: longhaul_partition_applied_index{partition="3", instance="n2:9090"}
        values: 10000x36
      # Has none.
      - series: longhaul_partition_applied_index{partition="3", instance="n3:9090"}
        values: 0x36
      # One entry less.
      - series: longhaul_partition_applied_index{partition="4", instance="n1:9090"}
        values: 20000x36
      - series: longhaul_partition_applied_index{partition="4", instance="n2:9090"}
        values: 10000x36
      - series: longhaul_partition_applied_index{partition="4", instance="n3:9090"}
        values: 0x36
    alert_rule_test:
      - alertname: LonghaulReplicaBehind
        eval_time: 4m50s
      - alertname: LonghaulReplicaBehind
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, partition: 3 }
            exp_annotations:
              summary: A replica of partition 3 is 10001 entries behind
              description: >-
                If another replica fails, the partition has to wait for this one. Find the node with the lowest nonzero
                `longhaul_partition_applied_index`, and check for a slow disk or network.

  - name: a node does not answer for a minute
    interval: 10s
    input_series:
      - series: up{job="longhaul", instance="n1:9090"}
        values: 0x12
      # Restarts, and is back just in time.
      - series: up{job="longhaul", instance="n2:9090"}
        values: 0x5 1x6
      # Another application.
      - series: up{job="shop", instance="shop:80"}
        values: 0x12
    alert_rule_test:
      - alertname: LonghaulNodeDown
        eval_time: 50s
      - alertname: LonghaulNodeDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: longhaul, instance: "n1:9090" }
            exp_annotations:
              summary: Node n1:9090 is not responding
              description: >-
                If another node fails, partitions may lose their quorum. Run `longhaul cluster health` to see which are
                at risk.

  - name: a partition loses its leader, and no other node is elected
    interval: 10s
    input_series:
      # n1 leads both partitions until it is gone after 20 s.
      - series: longhaul_partition_leader{partition="3", instance="n1:9090"}
        values: 1x1 stale
      - series: longhaul_partition_leader{partition="4", instance="n1:9090"}
        values: 1x1 stale
      - series: longhaul_partition_leader{partition="3", instance="n2:9090"}
        values: 0x12
      # Elected 20 s later.
      - series: longhaul_partition_leader{partition="4", instance="n2:9090"}
        values: 0x3 1x8
    alert_rule_test:
      - alertname: LonghaulPartitionWithoutLeader
        eval_time: 30s
      - alertname: LonghaulPartitionWithoutLeader
        eval_time: 40s
        exp_alerts:
          - exp_labels: { severity: critical, partition: "3" }
            exp_annotations:
              summary: Partition 3 has no leader
              description: >-
                Instances in this partition make no progress, and requests for them fail. Electing a leader requires a
                majority of the replicas. Check `longhaul partition list` and `longhaul cluster health`.

  - name: work waits for two minutes, and no worker is connected
    interval: 10s
    input_series:
      - series: longhaul_work_items_pending{hub="orders", kind="activity", instance="n1:9090"}
        values: 1x18
      - series: longhaul_workers_connected{hub="orders", instance="n1:9090"}
        values: 0x18
      # Has a worker, at another node than the one where work waits.
      - series: longhaul_work_items_pending{hub="mail", kind="activity", instance="n1:9090"}
        values: 1x18
      - series: longhaul_workers_connected{hub="mail", instance="n1:9090"}
        values: 0x18
      - series: longhaul_workers_connected{hub="mail", instance="n2:9090"}
        values: 1x18
      # Has no worker, and needs none.
      - series: longhaul_work_items_pending{hub="idle", kind="activity", instance="n1:9090"}
        values: 0x18
      - series: longhaul_workers_connected{hub="idle", instance="n1:9090"}
        values: 0x18
    alert_rule_test:
      - alertname: LonghaulWorkWithoutWorkers
        eval_time: 1m50s
      - alertname: LonghaulWorkWithoutWorkers
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, hub: orders }
            exp_annotations:
              summary: Task hub orders has waiting work but no connected workers
              description: >-
                Start a worker, or check your worker's endpoint and task hub. Run `longhaul worker list -H orders` to
                see the connected workers.

  - name: work has waited for more than a minute, for two minutes
    interval: 10s
    input_series:
      # The same item waits all the time, and is 70 s old after 70 s.
      - series: longhaul_work_item_oldest_age_seconds{hub="orders", kind="activity", instance="n1:9090"}
        values: 0+10x24
      # The longest wait is always a minute.
      - series: longhaul_work_item_oldest_age_seconds{hub="mail", kind="activity", instance="n1:9090"}
        values: 60x24
    alert_rule_test:
      - alertname: LonghaulWorkWaitsTooLong
        eval_time: 3m
      - alertname: LonghaulWorkWaitsTooLong
        eval_time: 3m10s
        exp_alerts:
          - exp_labels: { severity: warning, hub: orders, kind: activity }
            exp_annotations:
              summary: The oldest activity work item in task hub orders has been waiting for 3m 10s
              description: >-
                Either all workers are busy, or no worker accepts this name and version. Run
                `longhaul backlog -H orders` to find out which. Add workers, or deploy one that registers the function.

  - name: an activity fails more often than not
    interval: 1m
    input_series:
      - series: longhaul_activity_runs_total{hub="orders", activity="Pay"}
        values: 0+100x20
      - series: longhaul_activity_failures_total{hub="orders", activity="Pay"}
        values: 0+60x20
      - series: longhaul_activity_runs_total{hub="orders", activity="Ship"}
        values: 0+100x20
      - series: longhaul_activity_failures_total{hub="orders", activity="Ship"}
        values: 0+40x20
      # It always fails, but seldom runs.
      - series: longhaul_activity_runs_total{hub="orders", activity="Audit"}
        values: 0+0.5x20
      - series: longhaul_activity_failures_total{hub="orders", activity="Audit"}
        values: 0+0.5x20
    alert_rule_test:
      - alertname: LonghaulActivityFailing
        eval_time: 4m
      - alertname: LonghaulActivityFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, hub: orders, activity: Pay }
            exp_annotations:
              summary: Activity Pay in task hub orders is failing more than half the time
              description: >-
                The dashboard overview shows the activity's last error. Run `longhaul instance causes -H orders` to
                group failed orchestrations by cause.

  - name: work items are parked for five minutes
    interval: 10s
    input_series:
      - series: longhaul_work_items_parked{kind="activity", instance="n1:9090"}
        values: 1x36
      - series: longhaul_work_items_parked{kind="activity", instance="n2:9090"}
        values: 2x36
      # A worker that can do it comes just in time.
      - series: longhaul_work_items_parked{kind="entity", instance="n1:9090"}
        values: 1x29 0x6
    alert_rule_test:
      - alertname: LonghaulWorkParked
        eval_time: 4m50s
      - alertname: LonghaulWorkParked
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, kind: activity }
            exp_annotations:
              summary: "Parked work items (activity): 3"
              description: >-
                Workers repeatedly crash on or abandon these items, so Longhaul retries them only once per
                `work_items.park_retry` interval. Run `longhaul backlog` to see their names, and check the server log
                for the affected instances.

  - name: work items are held for five minutes
    interval: 10s
    input_series:
      - series: longhaul_work_items_held{kind="orchestration", instance="n1:9090"}
        values: 40x36
      - series: longhaul_work_items_held{kind="orchestration", instance="n2:9090"}
        values: 2x36
      # A rolling deployment brings the new activity to the first workers just in time.
      - series: longhaul_work_items_held{kind="activity", instance="n1:9090"}
        values: 1x29 0x6
    alert_rule_test:
      - alertname: LonghaulWorkHeld
        eval_time: 4m50s
      - alertname: LonghaulWorkHeld
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, kind: orchestration }
            exp_annotations:
              summary: "Work items held because of a code mismatch (orchestration): 42"
              description: >-
                The deployed code cannot run these items. Roll back the deployment, or start a worker with matching
                code. `longhaul cluster health` names the task hub and an affected instance.

  - name: schedules do not run, or drop runs
    interval: 1m
    input_series:
      - series: longhaul_schedule_problems{hub="shop", problem="stopped", instance="n1:9090"}
        values: 1x40
      - series: longhaul_schedule_problems{hub="shop", problem="overdue", instance="n2:9090"}
        values: 2x40
      - series: longhaul_schedule_problems{hub="shop", problem="runs_skipped", instance="n1:9090"}
        values: 1x40
      # The workers of this task hub are scaled to zero, and take a few minutes to start.
      - series: longhaul_schedule_problems{hub="reports", problem="overdue", instance="n1:9090"}
        values: 1x3 0x36
    alert_rule_test:
      - alertname: LonghaulScheduleNotRunning
        eval_time: 4m
      - alertname: LonghaulScheduleNotRunning
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, hub: shop }
            exp_annotations:
              summary: "Schedules that are not running in task hub shop: 3"
              description: >-
                These schedules have stopped, are overdue, or cannot start their runs. Run `longhaul cluster health`
                for the cause and the fix.
      - alertname: LonghaulScheduleDroppingRuns
        eval_time: 29m
      - alertname: LonghaulScheduleDroppingRuns
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, hub: shop }
            exp_annotations:
              summary: "Schedules with skipped or missed runs in task hub shop: 1"
              description: >-
                These schedules are skipping runs because an earlier run has not finished, or they missed runs during
                an outage. Run `longhaul cluster health` for details.

  - name: an activity waits beside an idle worker once
    interval: 10s
    input_series:
      - series: longhaul_work_missed_total{kind="activity", instance="n1:9090"}
        values: 0x29 1x90
      - series: longhaul_work_missed_total{kind="entity", instance="n1:9090"}
        values: 0x120
    alert_rule_test:
      - alertname: LonghaulWorkMissed
        eval_time: 4m50s
      - alertname: LonghaulWorkMissed
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, kind: activity }
            exp_annotations:
              summary: Work items (activity) waited even though a matching worker was idle
              description: >-
                Longhaul has offered the items again. `longhaul cluster health` names the work and the worker, and shows
                whether the items are still waiting. Please report this as a bug.
      - alertname: LonghaulWorkMissed
        eval_time: 16m

  # The alert compares what happened in five minutes, and that for ten minutes: it has seen enough after 15.
  - name: of 100 work items a second, 1.2 come back
    interval: 10s
    input_series:
      - series: longhaul_work_items_completed_total{hub="orders", kind="activity", instance="n1:9090"}
        values: 0+1000x90
      - series: longhaul_work_items_returned_total{hub="orders", kind="activity", reason="lost", instance="n1:9090"}
        values: 0+12x90
    alert_rule_test:
      - alertname: LonghaulManyRedeliveries
        eval_time: 10m
      - alertname: LonghaulManyRedeliveries
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: &redeliveries
              summary: More than 1% of work items are coming back from workers without a result
              description: >-
                Workers are disconnecting or crashing, or have not registered the function. Check the worker logs.

  - name: of 100 work items a second, one comes back
    interval: 10s
    input_series:
      - series: longhaul_work_items_completed_total{hub="orders", kind="activity", instance="n1:9090"}
        values: 0+1000x90
      - series: longhaul_work_items_returned_total{hub="orders", kind="activity", reason="lost", instance="n1:9090"}
        values: 0+10x90
    alert_rule_test:
      - alertname: LonghaulManyRedeliveries
        eval_time: 15m

  - name: every work item comes back, and none was ever answered
    interval: 10s
    input_series:
      - series: longhaul_work_items_returned_total{hub="orders", kind="activity", reason="lost", instance="n1:9090"}
        values: 0+2x90
    alert_rule_test:
      - alertname: LonghaulManyRedeliveries
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: *redeliveries

  - name: a disk is slow for five minutes
    interval: 10s
    input_series:
      # Of 200 batches, 4 take from 50 to 100 ms. So one in a hundred takes more than about 75 ms.
      - series: longhaul_wal_sync_duration_seconds_bucket{le="0.05", instance="n1:9090"}
        values: 0+196x36
      - series: longhaul_wal_sync_duration_seconds_bucket{le="0.1", instance="n1:9090"}
        values: 0+200x36
      - series: longhaul_wal_sync_duration_seconds_bucket{le="+Inf", instance="n1:9090"}
        values: 0+200x36
      # Of 200 batches, one does.
      - series: longhaul_wal_sync_duration_seconds_bucket{le="0.05", instance="n2:9090"}
        values: 0+199x36
      - series: longhaul_wal_sync_duration_seconds_bucket{le="0.1", instance="n2:9090"}
        values: 0+200x36
      - series: longhaul_wal_sync_duration_seconds_bucket{le="+Inf", instance="n2:9090"}
        values: 0+200x36
    alert_rule_test:
      - alertname: LonghaulDiskSlow
        eval_time: 5m
      - alertname: LonghaulDiskSlow
        eval_time: 5m10s
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: Write-ahead log syncs on n1:9090 are taking 75ms
              description: Every change has to wait for a sync. Check what else is using the disk, or use a faster one.

  - name: less than 15 % of a disk is left for five minutes
    interval: 10s
    input_series:
      - series: longhaul_disk_bytes{instance="n1:9090"}
        values: 200x36
      - series: longhaul_disk_free_bytes{instance="n1:9090"}
        values: 25x36
      # Just enough.
      - series: longhaul_disk_bytes{instance="n2:9090"}
        values: 200x36
      - series: longhaul_disk_free_bytes{instance="n2:9090"}
        values: 30x36
    alert_rule_test:
      - alertname: LonghaulDiskNearlyFull
        eval_time: 4m50s
      - alertname: LonghaulDiskNearlyFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: The disk on n1:9090 has 12.5% free space
              description: >-
                A node with a full disk rejects changes. Expand the disk, shorten the retention period (`retention`), or
                add nodes.

  - name: a disk does not answer for half a minute
    interval: 10s
    input_series:
      - series: longhaul_wal_stalled{instance="n1:9090"}
        values: 1x6
      # Answers again just in time.
      - series: longhaul_wal_stalled{instance="n2:9090"}
        values: 1x2 0x3
    alert_rule_test:
      - alertname: LonghaulLogStalled
        eval_time: 20s
      - alertname: LonghaulLogStalled
        eval_time: 30s
        exp_alerts:
          - exp_labels: { severity: critical, instance: "n1:9090" }
            exp_annotations:
              summary: The write-ahead log on n1:9090 has stalled
              description: >-
                The disk is full or unresponsive. If it does not recover, replace the node. See
                docs/operate/troubleshooting.md.

  # This one compares ten minutes, for ten minutes.
  - name: more than one in twenty orchestrations fails
    interval: 10s
    input_series:
      # Six in a hundred.
      - series: longhaul_instances_ended_total{hub="orders", status="completed", instance="n1:9090"}
        values: 0+94x120
      - series: longhaul_instances_ended_total{hub="orders", status="failed", instance="n1:9090"}
        values: 0+6x120
      # Five in a hundred.
      - series: longhaul_instances_ended_total{hub="mail", status="completed", instance="n1:9090"}
        values: 0+95x120
      - series: longhaul_instances_ended_total{hub="mail", status="failed", instance="n1:9090"}
        values: 0+5x120
    alert_rule_test:
      - alertname: LonghaulFunctionsFail
        eval_time: 10m
      - alertname: LonghaulFunctionsFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: info, hub: orders }
            exp_annotations:
              summary: More than 5% of orchestrations in task hub orders are failing
              description: Run `longhaul instance list -H orders -q status:failed -o wide` to see the errors.

  - name: a node is started three times in half an hour
    interval: 10s
    input_series:
      - series: longhaul_process_start_time_seconds{instance="n1:9090"}
        values: 1x2 2x2 3x2 4x2
      # Once less.
      - series: longhaul_process_start_time_seconds{instance="n2:9090"}
        values: 1x2 2x2 3x5
    alert_rule_test:
      - alertname: LonghaulNodeRestartsOften
        eval_time: 1m20s
      - alertname: LonghaulNodeRestartsOften
        eval_time: 1m30s
        exp_alerts:
          - exp_labels: { severity: critical, instance: "n1:9090" }
            exp_annotations:
              summary: Node n1:9090 has restarted 3 times in 30 minutes
              description: >-
                A node exits if its disk fails, and is killed by the kernel if it exceeds its memory limit. Check the
                last log lines before a restart for the cause.

  - name: something panics
    interval: 10s
    input_series:
      - series: longhaul_process_panics_total{instance="n1:9090"}
        values: 0x2 1x3
      # Long ago.
      - series: longhaul_process_panics_total{instance="n2:9090"}
        values: 1x6
    alert_rule_test:
      - alertname: LonghaulPanic
        eval_time: 20s
      - alertname: LonghaulPanic
        eval_time: 30s
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: Node n1:9090 has logged a panic
              description: This is a bug in Longhaul. Please report it, and include the log line that contains "panic".

  - name: a replica differs from the others
    interval: 10s
    input_series:
      - series: longhaul_replicas_diverged{instance="n1:9090"}
        values: 0 1
      - series: longhaul_replicas_diverged{instance="n2:9090"}
        values: 0 0
    alert_rule_test:
      - alertname: LonghaulReplicaDiverged
        eval_time: 0s
      - alertname: LonghaulReplicaDiverged
        eval_time: 10s
        exp_alerts:
          - exp_labels: { severity: critical, instance: "n1:9090" }
            exp_annotations:
              summary: "Replicas on n1:9090 that have diverged and are not running: 1"
              description: >-
                The other replicas keep serving, and the node's log names the affected partitions. Stop the node, empty
                its data directory, and start it again. It rejoins as a new node.

  - name: a replica and a log stay damaged
    interval: 1m
    input_series:
      - series: longhaul_replica_damaged{instance="n1:9090", partition="3", file="000012.blob"}
        values: 1x12
      # This one is rebuilt.
      - series: longhaul_replica_damaged{instance="n2:9090", partition="4", file="000007.sst"}
        values: 1 1 0x10
      - series: longhaul_node_damaged{instance="n3:9090", file="/data/wal"}
        values: 1x12
    alert_rule_test:
      - alertname: LonghaulFileDamaged
        eval_time: 9m
      - alertname: LonghaulFileDamaged
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: critical, instance: "n1:9090", partition: "3", file: "000012.blob" }
            exp_annotations:
              summary: "A file on n1:9090 is damaged"
              description: >-
                The node has not rebuilt its data from the other nodes yet. `longhaul cluster health` names the file
                and says why.
          - exp_labels: { severity: critical, instance: "n3:9090", file: "/data/wal" }
            exp_annotations:
              summary: "A file on n3:9090 is damaged"
              description: >-
                The node has not rebuilt its data from the other nodes yet. `longhaul cluster health` names the file
                and says why.

  - name: a replica cannot be started for two minutes
    interval: 10s
    input_series:
      - series: longhaul_replica_errors_total{instance="n1:9090"}
        values: 0+20x18
      # The second attempt works.
      - series: longhaul_replica_errors_total{instance="n2:9090"}
        values: 0 1x17
    alert_rule_test:
      - alertname: LonghaulReplicaFails
        eval_time: 2m
      - alertname: LonghaulReplicaFails
        eval_time: 2m10s
        exp_alerts:
          - exp_labels: { severity: critical, instance: "n1:9090" }
            exp_annotations:
              summary: n1:9090 cannot start or remove a replica
              description: >-
                The node's disk is full or failing. Check the node's log for the error. If the disk is lost, replace the
                node.

  - name: messages to another partition do not arrive
    interval: 10s
    input_series:
      - series: longhaul_partition_outbox_oldest_age_seconds{partition="3", instance="n1:9090"}
        values: 0+10x6
      # Does not lead.
      - series: longhaul_partition_outbox_oldest_age_seconds{partition="3", instance="n2:9090"}
        values: 0x6
      - series: longhaul_partition_outbox_oldest_age_seconds{partition="4", instance="n2:9090"}
        values: 10x6
    alert_rule_test:
      - alertname: LonghaulMessagesStuck
        eval_time: 40s
      - alertname: LonghaulMessagesStuck
        eval_time: 50s
        exp_alerts:
          - exp_labels: { severity: warning, partition: 3 }
            exp_annotations:
              summary: Messages from partition 3 to another partition have been waiting for 50s
              description: >-
                Orchestrations are waiting for results from a partition whose leader is missing or unreachable. Check
                `longhaul partition list`.

  - name: waiting work nearly fills its memory
    interval: 10s
    input_series:
      - series: longhaul_memory_waiting_bytes{instance="n1:9090"}
        values: 85x12
      - series: longhaul_memory_waiting_limit_bytes{instance="n1:9090"}
        values: 100x12
      - series: longhaul_memory_waiting_bytes{instance="n2:9090"}
        values: 85x12
      - series: longhaul_memory_waiting_limit_bytes{instance="n2:9090"}
        values: 110x12
    alert_rule_test:
      - alertname: LonghaulWaitingMemory
        eval_time: 50s
      - alertname: LonghaulWaitingMemory
        eval_time: 1m10s
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: Waiting work on n1:9090 is using 85% of its memory limit
              description: >-
                At 100%, the node rejects new instances. Start any missing workers, terminate or purge instances, or
                give the node more memory.

  - name: new work is refused for a minute
    interval: 10s
    input_series:
      - series: longhaul_commands_refused_total{instance="n1:9090"}
        values: 0+5x12
      - series: longhaul_commands_refused_total{instance="n2:9090"}
        values: 7x12
    alert_rule_test:
      - alertname: LonghaulOverloaded
        eval_time: 1m
      - alertname: LonghaulOverloaded
        eval_time: 1m10s
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: n1:9090 is rejecting new work because its log cannot keep up
              description: >-
                Clients are told to retry later. If the disk is slow, use a faster one. Otherwise, add nodes or start
                instances at a lower rate.

  - name: clocks are apart for a minute
    interval: 10s
    input_series:
      # All see that the clock of n3 is ahead.
      - series: longhaul_clock_skew_seconds{instance="n1:9090"}
        values: 1 3x6
      - series: longhaul_clock_skew_seconds{instance="n3:9090"}
        values: 1 3x6
    alert_rule_test:
      - alertname: LonghaulClocksApart
        eval_time: 1m
      - alertname: LonghaulClocksApart
        eval_time: 1m10s
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The clocks of two nodes differ by 3s
              description: >-
                Nodes follow the majority's time. If no majority agrees, timers can fire early or late. Run
                `longhaul cluster health` to identify the node, and synchronize all clocks with NTP.

  - name: timers are late for five minutes
    interval: 10s
    input_series:
      # Of 100 timers, 2 are from 2.5 to 10 s late. So one in a hundred is later than about 6 s.
      - series: longhaul_timer_lateness_seconds_bucket{hub="orders", le="2.5", instance="n1:9090"}
        values: 0+98x36
      - series: longhaul_timer_lateness_seconds_bucket{hub="orders", le="10", instance="n1:9090"}
        values: 0+100x36
      - series: longhaul_timer_lateness_seconds_bucket{hub="orders", le="+Inf", instance="n1:9090"}
        values: 0+100x36
      # Of 100 timers, one is.
      - series: longhaul_timer_lateness_seconds_bucket{hub="mail", le="2.5", instance="n1:9090"}
        values: 0+99x36
      - series: longhaul_timer_lateness_seconds_bucket{hub="mail", le="10", instance="n1:9090"}
        values: 0+100x36
      - series: longhaul_timer_lateness_seconds_bucket{hub="mail", le="+Inf", instance="n1:9090"}
        values: 0+100x36
    alert_rule_test:
      - alertname: LonghaulTimersLate
        eval_time: 5m
      - alertname: LonghaulTimersLate
        eval_time: 5m10s
        exp_alerts:
          - exp_labels: { severity: warning, hub: orders }
            exp_annotations:
              summary: Timers in task hub orders are firing 6.25s late
              description: >-
                The partition leaders are overloaded or have slow disks. Run `longhaul cluster health` to check for
                other problems.

  # The alert compares what happened in five minutes, and that for five minutes.
  - name: more than ten answers a minute come too late
    interval: 10s
    input_series:
      - series: longhaul_stale_completions_total{hub="orders", kind="activity", instance="n1:9090"}
        values: 0+2x60
      # Six a minute.
      - series: longhaul_stale_completions_total{hub="mail", kind="activity", instance="n1:9090"}
        values: 0+1x60
    alert_rule_test:
      - alertname: LonghaulStaleAnswers
        eval_time: 5m
      - alertname: LonghaulStaleAnswers
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, hub: orders, kind: activity }
            exp_annotations:
              summary: 12 activity results per minute are arriving too late in task hub orders
              description: >-
                Longhaul discards these results because it has reassigned the work, which may run twice. Check whether
                workers are disconnecting or exceeding the timeouts of their task queues.

  - name: a disk fills up
    interval: 10s
    input_series:
      # Loses 1440 in four hours.
      - series: longhaul_disk_free_bytes{instance="n1:9090"}
        values: 1400-1x200
      - series: longhaul_disk_free_bytes{instance="n2:9090"}
        values: 2000-1x200
    alert_rule_test:
      - alertname: LonghaulDiskFillsUp
        eval_time: 30m
      - alertname: LonghaulDiskFillsUp
        eval_time: 30m10s
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: The disk on n1:9090 will be full in less than 4 hours
              description: >-
                This estimate is based on the last hour's growth. Check whether another process is writing to the disk.
                If not, expand the disk, shorten the retention period (`retention`), or add nodes.

  - name: no backup is taken for two days
    interval: 1m
    input_series:
      - series: longhaul_last_backup_timestamp_seconds{instance="n1:9090"}
        values: 3600x3000
      # Has not heard of it.
      - series: longhaul_last_backup_timestamp_seconds{instance="n2:9090"}
        values: 0x3000
      # Of another cluster, no backup was ever taken.
      - series: longhaul_last_backup_timestamp_seconds{cluster="new", instance="new1:9090"}
        values: 0x3000
      # A third one takes them all the time.
      - series: longhaul_last_backup_timestamp_seconds{cluster="staging", instance="s1:9090"}
        values: 0+60x3000
    alert_rule_test:
      - alertname: LonghaulBackupTooOld
        eval_time: 49h
      - alertname: LonghaulBackupTooOld
        eval_time: 49h10s
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The last backup was taken 2d 0h 0m 10s ago
              description: &backup >-
                Check that the job that calls `longhaul backup create` still runs, and read its output.
      - alertname: LonghaulBackupTooOld
        eval_time: 50h
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The last backup was taken 2d 1h 0m 0s ago
              description: *backup

  - name: the safe time of one node stands still
    interval: 10s
    input_series:
      - series: longhaul_backup_safe_timestamp_seconds{instance="n1:9090"}
        values: 0 10x20
      - series: longhaul_backup_safe_timestamp_seconds{instance="n2:9090"}
        values: 0+10x21
      # Has none.
      - series: longhaul_backup_safe_timestamp_seconds{instance="n3:9090"}
        values: 0x21
      - series: longhaul_backup_interval_seconds{instance="n1:9090"}
        values: 5x21
      # Another cluster uploads once a minute.
      - series: longhaul_backup_safe_timestamp_seconds{cluster="staging", instance="s1:9090"}
        values: 0 10x20
      - series: longhaul_backup_interval_seconds{cluster="staging", instance="s1:9090"}
        values: 60x21
    alert_rule_test:
      - alertname: LonghaulBackupBehind
        eval_time: 2m
      - alertname: LonghaulBackupBehind
        eval_time: 2m10s
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The latest restorable time is 2m 0s old
              description: >-
                If you lost the cluster now, you would lose all changes since then. Check `longhaul backup status` for
                the object store's last error, and `longhaul cluster health` for partitions without a leader.

  - name: scrapes are more than ten intervals of the backup apart
    interval: 2m
    input_series:
      - series: longhaul_backup_safe_timestamp_seconds{instance="n1:9090"}
        values: 0 119 239 359
      - series: longhaul_backup_interval_seconds{instance="n1:9090"}
        values: 1x3
    alert_rule_test:
      - alertname: LonghaulBackupBehind
        eval_time: 5m50s

  - name: the checker of the backup finds damage
    interval: 10s
    input_series:
      - series: longhaul_backup_broken{instance="n1:9090"}
        values: 0 1x10
      - series: longhaul_backup_broken{instance="n2:9090"}
        values: 0x11
    alert_rule_test:
      - alertname: LonghaulBackupBroken
        eval_time: 1m
      - alertname: LonghaulBackupBroken
        eval_time: 1m10s
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The continuous backup is damaged or has no restorable time
              description: Run `longhaul cluster health` to identify the node or object at fault.

  - name: requests to the bucket fail
    interval: 10s
    input_series:
      # None has ever succeeded.
      - series: longhaul_backup_requests_total{instance="n1:9090", outcome="error"}
        values: 0+2x40
      # One in eleven fails.
      - series: longhaul_backup_requests_total{instance="n2:9090", outcome="error"}
        values: 0+1x40
      - series: longhaul_backup_requests_total{instance="n2:9090", outcome="ok"}
        values: 0+10x40
    alert_rule_test:
      - alertname: LonghaulBackupFailing
        eval_time: 5m
      - alertname: LonghaulBackupFailing
        eval_time: 5m10s
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: More than 10% of bucket requests from n1:9090 are failing
              description: >-
                The cluster keeps serving, and retains its log for a later upload. Run `longhaul backup status` to see
                the error, then check the credentials, permissions and network.

  - name: a node holds half of the log that may wait for the bucket
    interval: 10s
    input_series:
      - series: longhaul_backup_held_log_bytes{instance="n1:9090"}
        values: 500x10
      - series: longhaul_backup_held_log_max_bytes{instance="n1:9090"}
        values: 1000x10
      # One byte less.
      - series: longhaul_backup_held_log_bytes{instance="n2:9090"}
        values: 499x10
      - series: longhaul_backup_held_log_max_bytes{instance="n2:9090"}
        values: 1000x10
    alert_rule_test:
      - alertname: LonghaulBackupLogHeld
        eval_time: 50s
      - alertname: LonghaulBackupLogHeld
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: n1:9090 has used 50% of the space for log entries awaiting upload
              description: >-
                At `backup.log_max`, the node discards entries that it has not uploaded, which leaves a gap in the
                backup. Restore access to the bucket, or increase the limit.

  - name: the backup gets a gap
    interval: 1m
    input_series:
      - series: longhaul_backup_gaps_total{instance="n1:9090"}
        values: 0 0 1x70
      # Had its gaps long ago.
      - series: longhaul_backup_gaps_total{cluster="staging", instance="s1:9090"}
        values: 3x72
    alert_rule_test:
      - alertname: LonghaulBackupGap
        eval_time: 1m50s
      - alertname: LonghaulBackupGap
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: A gap appeared in the continuous backup in the last hour
              description: >-
                You cannot restore to a time inside the gap. Once the bucket is available, Longhaul ends the gap with a
                new base snapshot. Run `longhaul backup list` to see which times you can restore.
      - alertname: LonghaulBackupGap
        eval_time: 1h2m

  - name: a standby stays behind for five minutes
    interval: 10s
    input_series:
      - series: longhaul_standby_lag_seconds{instance="b1:9090"}
        values: 61x36
      # One second less.
      - series: longhaul_standby_lag_seconds{instance="b2:9090"}
        values: 60x36
      # Its cluster uploads once a minute.
      - series: longhaul_standby_lag_seconds{instance="b3:9090"}
        values: 120x36
      - series: longhaul_backup_interval_seconds{instance="b3:9090"}
        values: 60x36
    alert_rule_test:
      - alertname: LonghaulStandbyLags
        eval_time: 4m50s
      - alertname: LonghaulStandbyLags
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "b1:9090" }
            exp_annotations:
              summary: Standby b1:9090 is 1m 1s behind
              description: >-
                If the primary cluster's latest restorable time is also behind, repair the backup. Otherwise, run
                `longhaul standby status` on the standby and look for an error.

  - name: compaction falls behind on one node, and briefly on another
    interval: 1m
    input_series:
      - series: longhaul_storage_write_stalled{instance="n1:9090"}
        values: 1x40
      - series: longhaul_storage_write_stalled{instance="n2:9090"}
        values: 1x2 0x37
      - series: longhaul_storage_pending_compaction_bytes{instance="n1:9090"}
        values: 35000000000x40
      - series: longhaul_storage_pending_compaction_bytes{instance="n2:9090"}
        values: 34000000000x40
    alert_rule_test:
      - alertname: LonghaulWriteStalls
        eval_time: 4m
      - alertname: LonghaulWriteStalls
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: Storage on n1:9090 is stalling writes
              description: >-
                Flushes or compactions cannot keep up, which slows all partitions on this node. Give it more cores or a
                faster disk, use smaller payloads, or add nodes.
      - alertname: LonghaulCompactionDebt
        eval_time: 29m
      - alertname: LonghaulCompactionDebt
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: Compaction is falling behind on n1:9090
              description: >-
                Writes will stall if the debt keeps growing. Give the node more cores or a faster disk, use smaller
                payloads, or add nodes.

  - name: ended instances stay for an hour
    interval: 10s
    input_series:
      - series: longhaul_last_retention_timestamp_seconds{instance="n1:9090"}
        values: 10x370
      - series: longhaul_last_retention_timestamp_seconds{instance="n2:9090"}
        values: 0+10x370
    alert_rule_test:
      - alertname: LonghaulRetentionLags
        eval_time: 1h10s
      - alertname: LonghaulRetentionLags
        eval_time: 1h20s
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: Retention is falling behind on n1:9090
              description: >-
                For an hour, purging has failed or has not kept up, so instances past their retention period are still
                using disk space. Set `telemetry.log_level` to `debug` to log the cause.

  - name: a node of the peers never joins
    interval: 10s
    input_series:
      - series: longhaul_cluster_nodes_down{cluster="production", instance="n1:9090"}
        values: 1x36
      - series: longhaul_cluster_nodes_down{cluster="production", instance="n2:9090"}
        values: 1x36
      # Joins just in time.
      - series: longhaul_cluster_nodes_down{cluster="staging", instance="s1:9090"}
        values: 1x29 0x6
    alert_rule_test:
      - alertname: LonghaulNodeMissing
        eval_time: 4m50s
      - alertname: LonghaulNodeMissing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: production }
            exp_annotations:
              summary: "Nodes that are unreachable from another node or have never joined: 1"
              description: >-
                Run `longhaul cluster health` to identify the nodes. Start them, or repair the network between the
                nodes.

  - name: pods stay pending
    interval: 10s
    input_series:
      # One of three has no address. Another one has an address and does not answer, which is LonghaulNodeDown.
      - series: longhaul:pods:wanted{namespace="shop", service="longhaul-peers"}
        values: 3x36
      - series: up{job="longhaul", namespace="shop", service="longhaul-peers", instance="10.0.0.1:9090"}
        values: 1x36
      - series: up{job="longhaul", namespace="shop", service="longhaul-peers", instance="10.0.0.2:9090"}
        values: 0x36
      # No pod has started.
      - series: longhaul:pods:wanted{namespace="mail", service="longhaul-peers"}
        values: 5x36
      # Starts just in time, beside the first release.
      - series: longhaul:pods:wanted{namespace="shop", service="staging-peers"}
        values: 1x36
      - series: up{job="longhaul", namespace="shop", service="staging-peers", instance="10.0.0.3:9090"}
        values: _x30 1x6
    alert_rule_test:
      - alertname: LonghaulPodMissing
        eval_time: 4m50s
      - alertname: LonghaulPodMissing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: shop, service: longhaul-peers }
            exp_annotations:
              summary: "Pods in shop/longhaul-peers that have not started: 1"
              description: >-
                Run `kubectl --namespace shop get events` to see what the pods are waiting for, such as a machine or a
                volume.
          - exp_labels: { severity: warning, namespace: mail, service: longhaul-peers }
            exp_annotations:
              summary: "Pods in mail/longhaul-peers that have not started: 5"
              description: >-
                Run `kubectl --namespace mail get events` to see what the pods are waiting for, such as a machine or a
                volume.

  - name: a certificate is not renewed
    interval: 10s
    input_series:
      # Is valid for four minutes.
      - series: longhaul_certificate_expiry_timestamp_seconds{certificate="nodes", instance="n1:9090"}
        values: 240x30
      - series: longhaul_certificate_warning_timestamp_seconds{certificate="nodes", instance="n1:9090"}
        values: 180x30
      # Is as short-lived, and is renewed after two thirds of its lifetime.
      - series: longhaul_certificate_expiry_timestamp_seconds{certificate="clients", instance="n1:9090"}
        values: 240x15 400x14
      - series: longhaul_certificate_warning_timestamp_seconds{certificate="clients", instance="n1:9090"}
        values: 180x15 340x14
    alert_rule_test:
      - alertname: LonghaulCertificateExpiresSoon
        eval_time: 2m50s
      - alertname: LonghaulCertificateExpiresSoon
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, certificate: nodes, instance: "n1:9090" }
            exp_annotations:
              summary: A certificate on n1:9090 (nodes) expires in 1m 0s
              description: >-
                Renew the certificate, or check why automatic renewal has not run. Run `longhaul cluster health` to
                identify the file.
      - alertname: LonghaulCertificateExpired
        eval_time: 3m50s
      - alertname: LonghaulCertificateExpiresSoon
        eval_time: 4m
      - alertname: LonghaulCertificateExpired
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, certificate: nodes, instance: "n1:9090" }
            exp_annotations:
              summary: A certificate on n1:9090 (nodes) has expired
              description: >-
                New connections that depend on this certificate fail until you replace it. Run `longhaul config check`
                on that node to identify the file.

  - name: lines of the audit log are dropped
    interval: 10s
    input_series:
      - series: longhaul_audit_lines_dropped_total{instance="n1:9090"}
        values: 0x2 7x3
      # Long ago.
      - series: longhaul_audit_lines_dropped_total{instance="n2:9090"}
        values: 7x6
    alert_rule_test:
      - alertname: LonghaulAuditLinesDropped
        eval_time: 20s
      - alertname: LonghaulAuditLinesDropped
        eval_time: 30s
        exp_alerts:
          - exp_labels: { severity: warning, instance: "n1:9090" }
            exp_annotations:
              summary: Node n1:9090 has dropped audit log entries
              description: >-
                The node could not write to the audit file or standard error fast enough. Check the file's disk or your
                log collector.

  # Each of the other clusters differs from the first in one label.
  - name: other clusters hide no fault, and cause no alert
    interval: 10s
    input_series:
      - series: longhaul_partition_leader{cluster="a", namespace="shop", service="x", partition="3"}
        values: 0x90
      - series: longhaul_partition_leader{cluster="b", namespace="shop", service="x", partition="3"}
        values: 1x90
      - series: longhaul_partition_leader{cluster="a", namespace="mail", service="x", partition="3"}
        values: 1x90
      - series: longhaul_partition_leader{cluster="a", namespace="shop", service="y", partition="3"}
        values: 1x90
      - series: longhaul_partition_applied_index{cluster="a", namespace="shop", service="x", partition="3"}
        values: 90000x90
      - series: longhaul_partition_applied_index{cluster="b", namespace="shop", service="x", partition="3"}
        values: 5x90
      - series: longhaul_work_items_pending{cluster="a", namespace="shop", service="x", hub="orders"}
        values: 1x90
      - series: longhaul_workers_connected{cluster="a", namespace="mail", service="x", hub="orders"}
        values: 1x90
      - series: longhaul_work_items_returned_total{cluster="a", namespace="shop", service="x"}
        values: 0+2x90
      - series: longhaul_work_items_completed_total{cluster="a", namespace="shop", service="y"}
        values: 0+1000x90
    alert_rule_test:
      - alertname: LonghaulPartitionWithoutLeader
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, cluster: a, namespace: shop, service: x, partition: 3 }
            exp_annotations:
              summary: Partition 3 has no leader
              description: >-
                Instances in this partition make no progress, and requests for them fail. Electing a leader requires a
                majority of the replicas. Check `longhaul partition list` and `longhaul cluster health`.
      - alertname: LonghaulReplicaBehind
        eval_time: 15m
      - alertname: LonghaulWorkWithoutWorkers
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, namespace: shop, service: x, hub: orders }
            exp_annotations:
              summary: Task hub orders has waiting work but no connected workers
              description: >-
                Start a worker, or check your worker's endpoint and task hub. Run `longhaul worker list -H orders` to
                see the connected workers.
      - alertname: LonghaulManyRedeliveries
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, namespace: shop, service: x }
            exp_annotations: *redeliveries
