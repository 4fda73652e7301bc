//! The partitions of a node share their memory for commands and waiting work, and a full node can drain.

use longhaul_engine::Status;
use longhaul_engine::batch::{BatchResponse, OperationResult};
use longhaul_engine::command::ReusePolicy;
use longhaul_engine::history::entity_event::{self, OperationText};
use longhaul_types::ExecutionId;

use super::*;
use crate::testing::creation;

const INPUT: usize = 100_000;
const COMMANDS: usize = 10 * INPUT;
const WAITING: usize = 200_000;
const MONTH: Duration = Duration::from_secs(30 * 86_400);

async fn small_node(partitions: u16) -> Node {
    let config = Config {
        node_commands_bytes_max: COMMANDS,
        node_waiting_bytes_max: WAITING,
        ..Config::default()
    };
    Node::with_partitions(config, partitions).await
}

fn owner(node: &Node, id: &str) -> Partition {
    let mut all = node.partitions.all_hosted().into_iter();
    let owner = all.find(|it| it.shared.range.read().covers(key(id).hashed()));
    owner.expect("all are hosted")
}

fn large_start(id: &str, bytes: usize) -> Command {
    let mut command = creation(id);
    if let Command::CreateInstance(create) = &mut command {
        create.creation.input = Some(vec![b'1'; bytes].into());
    }
    command
}

fn raise(id: &str, bytes: usize) -> Command {
    let event = event::event_raised(Timestamp::EPOCH, "Go", Some(&vec![b'1'; bytes]));
    Command::RaiseEvent {
        key: key(id),
        event,
    }
}

fn terminate(id: &str, bytes: usize) -> Command {
    let reason = Some(vec![b'1'; bytes].into());
    Command::ForceTerminate {
        key: key(id),
        reason,
    }
}

fn signal(entity: &str, request_id: &str, due: Option<Timestamp>) -> Command {
    let text = OperationText {
        request_id,
        operation: "add",
        scheduled: due,
        input: None,
        target: entity,
    };
    Command::SignalEntity {
        key: key(entity),
        request_id: request_id.into(),
        event: entity_event::operation_signaled(event::INBOUND, Timestamp::EPOCH, text),
        due,
    }
}

/// Proposes a command to a stalled log, and gives up after a while. Returns the error if it was rejected.
async fn rejection(partition: &Partition, command: Command) -> Option<ProposeError> {
    let outcome = tokio::time::timeout(Duration::from_millis(10), partition.propose(command)).await;
    outcome.ok().map(|it| it.expect_err("the log is stalled"))
}

/// Starts instances until one is rejected. Returns the ids of the others.
async fn fill(node: &Node) -> Vec<String> {
    let mut ids = Vec::new();
    for id in (0..1_000).map(|number| number.to_string()) {
        match owner(node, &id).propose(creation(&id)).await {
            Ok(Reply::Done) => ids.push(id),
            Err(ProposeError::MemoryFull(FullBudget::Waiting(WAITING))) => return ids,
            other => panic!("{other:?}"),
        }
    }
    panic!("nothing was rejected");
}

async fn complete_next_turn(node: &Node, actions: Vec<Action>) {
    let mut stream = node.stream(1);
    let lease = node.partition().turn_lease(claim(node, &mut stream).await);
    let response = TurnResponse {
        actions: (1..)
            .zip(actions)
            .map(|(id, action)| Decided { id, action })
            .collect(),
        ..TurnResponse::default()
    };
    let completed = node
        .partition()
        .complete_turn(lease.expect("leased"), response)
        .await;
    completed.expect("committed");
}

#[tokio::test(start_paused = true)]
async fn commands_of_callers_that_gave_up_count_for_all_partitions_until_they_are_committed() {
    let node = small_node(8).await;
    let memory = &node.partitions.memory().commands;
    node.stall(true);
    let mut accepted = 0;
    for id in (0..40).map(|number| number.to_string()) {
        match rejection(&owner(&node, &id), large_start(&id, INPUT)).await {
            None => accepted += 1,
            Some(error) => assert!(matches!(error, ProposeError::Overloaded), "{error}"),
        }
    }
    assert_eq!((accepted, memory.used() / INPUT), (9, 9));

    let partition = owner(&node, "0");
    let event = rejection(&partition, raise("0", INPUT)).await;
    assert!(
        matches!(
            event,
            Some(ProposeError::MemoryFull(FullBudget::Commands(COMMANDS)))
        ),
        "{event:?}"
    );
    assert!(rejection(&partition, terminate("0", INPUT)).await.is_none());

    node.stall(false);
    until(|| memory.used() == 0).await;
    let alone = owner(&node, "huge")
        .propose(large_start("huge", 2 * COMMANDS))
        .await;
    assert_eq!(alone.expect("committed"), Reply::Done);
}

#[tokio::test(start_paused = true)]
async fn a_partition_whose_log_stands_still_leaves_memory_to_the_others() {
    let node = small_node(2).await;
    let [stuck, other] = &node.partitions.all_hosted()[..] else {
        panic!("two partitions");
    };
    node.stall(true);
    for _ in 0..20 {
        rejection(stuck, raise("a", INPUT)).await;
    }
    assert_eq!(node.partitions.memory().commands.used() / INPUT, 7);
    assert!(rejection(other, raise("b", INPUT)).await.is_none());
}

#[tokio::test(start_paused = true)]
async fn waiting_work_of_all_partitions_rejects_only_new_records_until_it_has_drained() {
    let node = small_node(4).await;
    let memory = node.partitions.memory();
    let propose = async |id: &str, command| owner(&node, id).propose(command).await;
    propose("@a@old", signal("@a@old", "1", None))
        .await
        .expect("there is room");
    let ids = fill(&node).await;
    assert!((WAITING..WAITING + 3_000).contains(&memory.waiting.used()));

    let new = propose("@a@new", signal("@a@new", "1", None)).await;
    assert!(matches!(new, Err(ProposeError::MemoryFull(_))), "{new:?}");
    for (id, command) in [
        ("@a@old", signal("@a@old", "2", None)),
        ("0", raise("0", 1)),
        ("0", creation("0")),
    ] {
        assert_eq!(propose(id, command).await.expect("it exists"), Reply::Done);
    }

    for id in &ids {
        propose(id, terminate(id, 1)).await.expect("committed");
    }
    let keys = vec![key("@a@old")];
    propose("@a@old", Command::Remove { keys })
        .await
        .expect("committed");
    until(|| memory.waiting.used() + memory.commands.used() == 0).await;
    propose("new", creation("new"))
        .await
        .expect("there is room again");
}

#[tokio::test(start_paused = true)]
async fn a_full_node_accepts_a_few_instances_of_each_other_task_hub() {
    let node = small_node(1).await;
    fill(&node).await;
    for (hub, at) in [(0, None), (2, Some(node.clock.now() + MONTH))] {
        let mut accepted = 0;
        for number in 0..20 {
            let mut command = creation_for(&number.to_string(), at);
            if let Command::CreateInstance(create) = &mut command {
                create.key.hub = HubId(hub);
            }
            accepted += usize::from(node.partition().propose(command).await.is_ok());
        }
        assert_eq!(accepted, 16, "{at:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_counts_the_work_that_it_reads_and_an_ended_one_nothing() {
    let node = small_node(1).await;
    let waiting = &node.partitions.memory().waiting;
    fill(&node).await;
    let (before, shared) = (waiting.used(), node.partition().shared);
    let restarted = shared.restart_leadership(
        &mut shared.lock(),
        Shared::earlier_leases,
        &mut Default::default(),
    );
    restarted.expect("readable");
    assert_eq!(waiting.used(), before);
    node.partitions.stop().await;
    assert_eq!(waiting.used(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_timers_of_an_execution_leave_memory_when_it_ends() {
    let complete = Action::Complete {
        status: Status::Completed,
        result: None,
        failure: None,
    };
    let again = Action::ContinueAsNew {
        input: None,
        version: None,
        carryover: Vec::new(),
    };
    let remove = Command::Remove {
        keys: vec![key("a")],
    };
    for (command, turn, left) in [
        (raise("a", 1), Some(vec![]), 6),
        (raise("a", 1), Some(vec![complete]), 3),
        (raise("a", 1), Some(vec![again]), 3),
        (terminate("a", 1), None, 3),
        (remove, None, 3),
    ] {
        let node = small_node(1).await;
        let (case, fire_at) = (format!("{command:?} {turn:?}"), node.clock.now() + MONTH);
        for id in ["a", "b"] {
            node.create(id).await;
            complete_next_turn(&node, vec![Action::CreateTimer { fire_at }; 3]).await;
        }
        node.partition().propose(command).await.expect("committed");
        if let Some(actions) = turn {
            complete_next_turn(&node, actions).await;
        }
        assert_eq!(
            node.partition().diagnostics().stats().timers,
            left,
            "{case}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_start_that_is_postponed_again_and_again_has_one_alarm() {
    let node = small_node(1).await;
    let first = node.clock.now();
    for minutes in 1..=5 {
        let mut command = creation_for("a", Some(first + Duration::from_secs(minutes * 60)));
        if let Command::CreateInstance(create) = &mut command {
            create.creation.execution = ExecutionId::new(minutes.to_string());
            create.reuse = ReusePolicy::Replace(vec![Status::Pending, Status::Terminated]);
        }
        node.partition().propose(command).await.expect("committed");
    }
    assert_eq!(node.partition().diagnostics().stats().timers, 1);
    claim(&node, &mut node.stream(1)).await;
    assert_eq!(node.clock.now().since(first).as_secs(), 300);
}

#[tokio::test(start_paused = true)]
async fn an_entity_has_an_alarm_for_its_expiry_only_while_it_is_empty() {
    let node = small_node(1).await;
    let (partition, mut stream) = (node.partition(), node.stream(1));
    let written_alarms = async || {
        partition.checkpoint().await.expect("written");
        partition.diagnostics().stats().timers
    };
    for (request, state, alarms) in [
        ("set", Some("1"), 0),
        ("delete", None, 1),
        ("set again", Some("2"), 0),
        ("delete again", None, 1),
        ("read", None, 1),
    ] {
        let signal = signal("@a@b", request, None);
        partition.propose(signal).await.expect("committed");
        let lease = partition.batch_lease(claim(&node, &mut stream).await);
        let response = BatchResponse {
            results: vec![OperationResult::Completed(None)],
            state: state.map(Bytes::from),
            ..BatchResponse::default()
        };
        partition
            .complete_batch(lease.expect("leased"), response)
            .await
            .expect("committed");
        assert_eq!(written_alarms().await, alarms, "{request}");
    }
    let later = signal("@a@b", "later", Some(node.clock.now() + MONTH));
    partition.propose(later).await.expect("committed");
    assert_eq!(written_alarms().await, 1, "only that of the signal");
}

/// Completes the next turn, but takes no other work. Returns whether that was accepted.
async fn is_accepted(node: &Node, actions: impl IntoIterator<Item = Action>) -> bool {
    let mut turns = node.stream_with([1, 0, 0]);
    is_response_accepted(node, claim(node, &mut turns).await, actions).await
}

async fn is_response_accepted(
    node: &Node,
    lease: LeaseId,
    actions: impl IntoIterator<Item = Action>,
) -> bool {
    let partition = node.partition();
    let lease = partition.turn_lease(lease);
    let response = TurnResponse {
        actions: (1..)
            .zip(actions)
            .map(|(id, action)| Decided { id, action })
            .collect(),
        ..TurnResponse::default()
    };
    let outcome = partition
        .complete_turn(lease.expect("leased"), response)
        .await;
    partition.checkpoint().await.expect("written");
    match outcome {
        Ok(_) => true,
        Err(ProposeError::MemoryFull(FullBudget::Classes(WAITING))) => false,
        Err(other) => panic!("{other}"),
    }
}

fn activity(number: usize) -> Action {
    Action::ScheduleTask {
        name: format!("activity {number}"),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    }
}

fn continues_as(version: &str) -> Action {
    Action::ContinueAsNew {
        input: None,
        version: Some(version.into()),
        carryover: Vec::new(),
    }
}

#[tokio::test(start_paused = true)]
async fn turns_that_schedule_activities_of_ever_more_names_are_rejected_until_some_have_ended() {
    let node = small_node(1).await;
    let partition = node.partition();
    for id in ["many", "one", "none"] {
        node.create(id).await;
    }
    assert!(is_accepted(&node, (0..300).map(activity)).await);
    assert!(!is_accepted(&node, [activity(300)]).await);
    let inspection = partition
        .diagnostics()
        .inspect(&key("one"))
        .await
        .expect("it leads");
    let reason = inspection.and_then(|it| it.work?.abandon_reason);
    assert!(reason.is_some_and(|it| it.contains("keep ids out of them")));
    assert!(is_accepted(&node, []).await);

    let keys = vec![key("many")];
    let removed = partition.propose(Command::Remove { keys }).await;
    removed.expect("committed");
    partition.checkpoint().await.expect("written");
    assert!(is_accepted(&node, [activity(300)]).await);
}

#[tokio::test(start_paused = true)]
async fn instances_get_no_further_versions_but_those_that_have_one_go_on() {
    let node = small_node(1).await;
    let partition = node.partition();
    for number in 0..300 {
        node.create(&number.to_string()).await;
        partition.checkpoint().await.expect("written");
    }
    let (mut stream, mut leases) = (node.stream(300), Vec::new());
    for _ in 0..300 {
        leases.push(claim(&node, &mut stream).await);
    }
    for (version, lease) in leases.iter().enumerate().take(256) {
        let actions = [continues_as(&version.to_string())];
        assert!(is_response_accepted(&node, *lease, actions).await);
    }
    // These turns are the last of their classes.
    assert!(is_accepted(&node, [continues_as("another")]).await);
    let mut turns = node.stream_with([1, 0, 0]);
    let with_activities = claim(&node, &mut turns).await;
    assert!(!is_response_accepted(&node, leases[256], [continues_as("further")]).await);
    assert!(is_response_accepted(&node, with_activities, [activity(0), activity(1)]).await);
}

#[tokio::test(start_paused = true)]
async fn a_name_with_one_waiting_instance_uses_less_than_six_kilobytes() {
    let node = small_node(1).await;
    for number in 0..WAITING / 6_000 {
        let mut command = creation(&number.to_string());
        if let Command::CreateInstance(create) = &mut command {
            create.creation.name = format!("sync-{number}").into();
        }
        node.partition()
            .propose(command)
            .await
            .expect("there is room");
        node.partition().checkpoint().await.expect("written");
    }
    assert!(node.partitions.memory().waiting.used() < WAITING);
}
