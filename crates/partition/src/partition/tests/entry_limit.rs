//! No entry needs more memory than the limit: commands are rejected, fail their sender, or are applied in parts.

use longhaul_engine::Status;
use longhaul_engine::batch::{BatchResponse, OperationResult};
use longhaul_engine::history::entity_event::{self, OperationText};
use longhaul_engine::instance::Tags;

use super::*;

const MEMORY: usize = 4 << 20;

async fn small_node() -> Node {
    let config = Config {
        entry_memory_max: MEMORY,
        ..Config::default()
    };
    Node::start(config).await
}

fn payload(bytes: usize) -> Option<Bytes> {
    Some(vec![b'1'; bytes].into())
}

fn children(count: usize, input_bytes: usize) -> Vec<Action> {
    let child = |number| Action::CreateChild {
        instance: format!("child {number}"),
        name: "Child".to_owned(),
        version: None,
        input: payload(input_bytes),
        tags: Tags::new(),
        trace: None,
    };
    (0..count).map(child).collect()
}

/// Completes the next turn, and returns the instance `a`.
async fn take_turn(node: &Node, actions: Vec<Action>) -> InstanceView {
    let (partition, mut stream) = (node.partition(), node.stream(1));
    let lease = partition.turn_lease(claim(node, &mut stream).await);
    let actions = (1..).zip(actions);
    let response = TurnResponse {
        actions: actions.map(|(id, action)| Decided { id, action }).collect(),
        ..TurnResponse::default()
    };
    let completed = partition.complete_turn(lease.expect("leased"), response);
    completed.await.expect("committed");
    view(node, "a").await.expect("it exists")
}

async fn view(node: &Node, id: &str) -> Option<InstanceView> {
    node.partition().view(&key(id)).await.expect("it leads")
}

fn has_failed_for_memory(view: &InstanceView) -> bool {
    let failure = view.failure.as_deref().map(String::from_utf8_lossy);
    view.status == Status::Failed && failure.is_some_and(|it| it.contains("raise memory.limit"))
}

#[tokio::test(start_paused = true)]
async fn a_turn_that_needs_too_much_memory_fails_and_starts_nothing() {
    for (count, fits) in [(10, true), (30, false)] {
        let node = small_node().await;
        node.create("a").await;
        let parent = take_turn(&node, children(count, 10_000)).await;
        assert_eq!(has_failed_for_memory(&parent), !fits);
        assert_eq!(view(&node, "child 0").await.is_some(), fits);
    }
}

#[tokio::test(start_paused = true)]
async fn inherited_tags_count_for_each_child() {
    let tags = Arc::new(Tags::from([("note".to_owned(), "x".repeat(10_000))]));
    for (count, fits) in [(10, true), (1_000, false)] {
        let node = small_node().await;
        let mut start = creation_for("a", None);
        if let Command::CreateInstance(create) = &mut start {
            create.creation.tags = Some(tags.clone());
        }
        node.partition().propose(start).await.expect("committed");
        let parent = take_turn(&node, children(count, 0)).await;
        assert_eq!(has_failed_for_memory(&parent), !fits);
        let inherited = view(&node, "child 0").await.and_then(|it| it.tags);
        assert_eq!(inherited, fits.then(|| tags.clone()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_termination_is_rejected_only_for_the_size_of_its_output() {
    let node = small_node().await;
    node.create("a").await;
    take_turn(&node, children(100, 0)).await;
    let terminate = |bytes| Command::Terminate {
        key: key("a"),
        output: payload(bytes),
        recurse: true,
    };
    let partition = node.partition();
    let long = partition.propose(terminate(10_000)).await;
    assert!(
        matches!(
            long,
            Err(ProposeError::MemoryFull(FullBudget::Entry {
                max: MEMORY,
                ..
            }))
        ),
        "{long:?}"
    );
    assert_eq!(partition.propose(terminate(10)).await.unwrap(), Reply::Done);
    let child = view(&node, "child 0").await.expect("it exists");
    assert_eq!(child.status, Status::Terminated);
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_needs_too_much_memory_comes_back_one_operation_at_a_time() {
    let node = small_node().await;
    let partition = node.partition();
    for request_id in ["1", "2"] {
        let text = OperationText {
            request_id,
            operation: "add",
            scheduled: None,
            input: None,
            target: "@a@b",
        };
        let signal = Command::SignalEntity {
            key: key(text.target),
            request_id: request_id.into(),
            event: entity_event::operation_signaled(event::INBOUND, Timestamp::EPOCH, text),
            due: None,
        };
        partition.propose(signal).await.expect("committed");
    }
    let mut stream = node.stream(1);
    let lease = partition.batch_lease(claim(&node, &mut stream).await);
    let response = BatchResponse {
        results: vec![OperationResult::Completed(None); 2],
        state: payload(MEMORY / 2),
        actions: Vec::new(),
        failure: None,
        requires_state: false,
    };
    let completed = partition.complete_batch(lease.expect("leased"), response);
    completed.await.expect("handled");
    let again = partition.batch_lease(claim(&node, &mut stream).await);
    assert_eq!(again.expect("leased").context.operations.len(), 1);
}
