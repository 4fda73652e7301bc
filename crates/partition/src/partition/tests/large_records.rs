//! Tests that work on many large records holds the partition's lock for a few of them at a time, and reaches all of them.

use longhaul_dispatch::report;
use longhaul_engine::TableFault;
use longhaul_engine::command::PurgeTarget;
use longhaul_engine::query::{EndedFilter, Span, StatusSet};
use longhaul_engine::{Now, ReadBudget};
use longhaul_limiter::{Change, Definition, Limits};
use longhaul_storage::PartitionTables;

use super::*;
use crate::leader::{Leader, Notifications};

const INSTANCES: usize = 40;
const INPUT_BYTES: usize = 500_000;

/// The most that a step may read: its budget, and the record that exceeds it. That has the input in its first message, too.
const STEP_BYTES_MAX: u64 = ReadBudget::BYTES + 2 * INPUT_BYTES as u64;

/// Starts a node whose instances have large inputs, applies `commands` for each, and removes them from memory.
async fn with_large_instances(
    scheduled_start: Option<Timestamp>,
    commands: impl Fn(InstanceKey) -> Vec<Command>,
) -> Node {
    let node = Node::start(Config::default()).await;
    let partition = node.partition();
    for id in (0..INSTANCES).map(|number| number.to_string()) {
        let Command::CreateInstance(mut create) = creation_for(&id, scheduled_start) else {
            unreachable!("it is a creation");
        };
        create.creation.input = Some(vec![b'1'; INPUT_BYTES].into());
        for command in [vec![Command::CreateInstance(create)], commands(key(&id))].concat() {
            let reply = partition.propose(command).await;
            assert_eq!(reply.expect("committed"), Reply::Done);
        }
    }
    partition.limit_memory(0, u64::MAX);
    partition.checkpoint().await.expect("running");
    partition.limit_memory(8 << 20, u64::MAX);
    node
}

fn read_bytes(partition: &Partition) -> u64 {
    partition.shared.tables().read_bytes()
}

/// Runs a step, and checks that it reads some records, but no more than its budget allows.
#[track_caller]
fn within_budget<R>(partition: &Partition, step: impl FnOnce() -> R) -> R {
    let before = read_bytes(partition);
    let result = step();
    let read = read_bytes(partition) - before;
    assert!((1..=STEP_BYTES_MAX).contains(&read), "{read} bytes");
    result
}

/// Does the same with a step of the leader.
#[track_caller]
fn leader_step<R>(
    partition: &Partition,
    step: impl FnOnce(&mut Leader, &mut PartitionTables, &mut Notifications) -> Result<R, TableFault>,
) -> R {
    within_budget(partition, || partition.shared.with_leader(step)).expect("it leads")
}

fn queued(partition: &Partition) -> usize {
    let queued = partition
        .shared
        .with_leader(|leader, _, _| Ok(report::queued(&leader.dispatcher)));
    queued.expect("it leads")
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_reads_them_in_small_pages_and_each_once() {
    let node = with_large_instances(None, |_| Vec::new()).await;
    let partition = node.partition();
    let shared = &partition.shared;
    let rows = shared.tables().rows().clone();
    let stored = rows.scan(&[], None, usize::MAX).expect("readable");
    let replaced = shared.replace_tables(&mut shared.lock(), rows);
    replaced.expect("readable");
    within_budget(&partition, || {
        let mut core = shared.lock();
        let earlier = core.leader.take().expect("it leads");
        let term = earlier.term;
        shared.end_leadership(earlier);
        let begun = shared.begin_leadership(
            &mut core,
            term,
            shared.earlier_leases(),
            &mut Notifications::default(),
        );
        begun.expect("readable");
    });
    while leader_step(&partition, |leader, tables, notifications| {
        leader.read_next_page(
            tables,
            shared.node.config.rebuild_page,
            shared.now(),
            notifications,
        )?;
        Ok(leader.attention_view().is_reading())
    }) {}
    assert_eq!(queued(&partition), INSTANCES);
    let running = partition.diagnostics().running().expect("it leads");
    let running = Vec::from_iter(running.iter().map(|it| (it.name.as_deref(), it.count)));
    assert_eq!(running, [(Some("A"), INSTANCES as u64)]);
    let stored: usize = stored.iter().map(|(_, row)| row.len()).sum();
    assert!(read_bytes(&partition) <= stored as u64);
}

#[tokio::test(start_paused = true)]
async fn a_worker_with_many_slots_claims_them_in_steps() {
    let node = with_large_instances(None, |_| Vec::new()).await;
    let mut stream = node.stream(1_000);
    let first = within_budget(&node.partition(), || stream.next().now_or_never());
    assert!(first.flatten().is_some());
    assert_eq!(stream.take(INSTANCES - 1).count().await, INSTANCES - 1);
}

#[tokio::test(start_paused = true)]
async fn alarms_that_are_due_together_are_taken_in_steps() {
    let due = Timestamp::EPOCH + Duration::from_secs(2_000_000);
    let node = with_large_instances(Some(due), |_| Vec::new()).await;
    let partition = node.partition();
    while queued(&partition) < INSTANCES {
        leader_step(&partition, |leader, tables, notifications| {
            leader.take_due(tables, Now::from(due), 256, notifications)
        });
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_task_queue_counts_and_sorts_them_in_steps() {
    let node = with_large_instances(None, |_| Vec::new()).await;
    let partition = node.partition();
    let definition = Definition {
        limits: Limits {
            instances: Some(1),
            ..Limits::default()
        },
        ..Definition::default()
    };
    let queues = node.partitions.task_queues().of(HUB).changed(Change {
        queues: [("few".into(), Some(definition))].into(),
        pause: None,
    });
    let definitions = Arc::new([(HUB, Arc::new(queues))].into());
    partition.shared.with_leader(|leader, _, notifications| {
        leader.define(definitions, notifications);
        Ok(())
    });
    while queued(&partition) < INSTANCES {
        let before = read_bytes(&partition);
        partition.shared.with_leader(|leader, tables, _| {
            let dispatcher = &mut leader.dispatcher;
            dispatcher.tend_task_queues(tables, 512, |_, _, _| true)
        });
        let read = read_bytes(&partition) - before;
        // Counting and sorting have a budget each.
        assert!(read <= 2 * STEP_BYTES_MAX, "{read} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn their_histories_are_examined_in_steps() {
    // An instance that had a flag is examined again.
    let node = with_large_instances(None, |key| {
        let (suspended, reason) = (key.clone(), None);
        let suspend = Command::Suspend {
            key: suspended,
            reason: reason.clone(),
        };
        vec![suspend, Command::Resume { key, reason }]
    })
    .await;
    let partition = node.partition();
    within_budget(&partition, || partition.diagnostics().flags(&[])).expect("it leads");
}

#[tokio::test(start_paused = true)]
async fn one_command_deletes_only_a_few_of_them_if_it_reads_their_payloads() {
    let terminate = |key| vec![Command::ForceTerminate { key, reason: None }];
    let ended = EndedFilter {
        hub: HUB,
        statuses: StatusSet::ALL,
        completed: Span::default(),
    };
    for (removes_hub, purges_blobs) in [(true, false), (false, true), (false, false)] {
        let node = with_large_instances(None, terminate).await;
        let partition = node.partition();
        if purges_blobs {
            let mut core = partition.shared.lock();
            core.tables.partition_mut().purges_blobs.insert(HUB);
            // One record is in memory, but its history is not.
            assert!(core.tables.instance(&key("0")).expect("readable").is_some());
        }
        let applied = || partition.shared.tables().applied();
        let before = applied().expect("applied").index;
        let read_under_lock = read_bytes(&partition);
        match removes_hub {
            true => partition.remove_hub(HUB).await.expect("removed"),
            false => drop(
                partition
                    .purger()
                    .purge_ended(&ended, &crate::retention::NeedsNothing, &|_| true)
                    .await
                    .expect("purged"),
            ),
        }
        assert!(
            partition
                .diagnostics()
                .count(HUB)
                .await
                .expect("it leads")
                .is_empty()
        );
        let entries = applied().expect("applied").index - before;
        let entries_min = (INSTANCES * INPUT_BYTES) as u64 / STEP_BYTES_MAX;
        if removes_hub || purges_blobs {
            assert!(entries >= entries_min, "{entries} entries");
        } else {
            assert_eq!(entries, 1, "outlines are small");
        }
        assert_eq!(read_bytes(&partition), read_under_lock);
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_purges_large_histories_in_batches_and_gets_the_total() {
    let node = with_large_instances(None, |key| match key.id.as_str() {
        "0" | "39" => Vec::new(),
        _ => vec![Command::ForceTerminate { key, reason: None }],
    })
    .await;
    let partition = node.partition();
    let shared = &partition.shared;
    shared.tables().partition_mut().purges_blobs.insert(HUB);
    let applied = || shared.tables().applied().expect("applied").index;
    let (before, read_under_lock) = (applied(), read_bytes(&partition));
    let targets = Vec::from_iter((0..INSTANCES).map(|number| PurgeTarget {
        key: key(&number.to_string()),
        completed_at: None,
    }));
    let reply = partition.propose_in_batches(Command::Purge { targets });
    let (count, live) = (INSTANCES as u32 - 2, 2);
    assert_eq!(reply.await.expect("purged"), Reply::Purged { count, live });
    let entries = applied() - before;
    let entries_min = (INSTANCES * INPUT_BYTES) as u64 / STEP_BYTES_MAX;
    assert!(entries >= entries_min, "{entries} entries");
    assert_eq!(read_bytes(&partition), read_under_lock);
}
