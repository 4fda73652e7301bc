//! The leader runs cron schedules, without a worker.

use longhaul_cron::{Changes, Overlap, Request, Schedule, entity_id, run_id};
use longhaul_engine::Tables;
use longhaul_engine::history::entity_event::{OperationText, operation_signaled};
use longhaul_engine::seal::Seal;

use super::waiting_work::elect_again;
use super::*;

async fn pass(millis: u64) {
    // tidy: the clock is paused
    tokio::time::sleep(Duration::from_millis(millis)).await;
}

async fn commit(node: &Node, command: Command) {
    node.partition().propose(command).await.expect("committed");
}

/// Creates a schedule that is due every ten seconds.
async fn create(node: &Node) {
    let request = Request::Create(Changes {
        cron: Some("*/10 * * * * *".to_owned()),
        orchestration: Some("Report".to_owned()),
        overlap: Some(Overlap::Allow),
        ..Changes::default()
    });
    let ((operation, input), id) = (request.signal(), entity_id("report"));
    let text = OperationText {
        request_id: "1",
        operation,
        scheduled: None,
        input: input.as_deref().map(str::as_bytes),
        target: id.as_str(),
    };
    let signal = Command::SignalEntity {
        key: key(id.as_str()),
        request_id: text.request_id.into(),
        event: operation_signaled(event::INBOUND, node.clock.now(), text),
        due: None,
    };
    commit(node, signal).await;
}

fn schedule(node: &Node) -> Option<Schedule> {
    let shared = node.partition().shared;
    let tables = &mut *shared.tables();
    let entity = tables.entity(&key(entity_id("report").as_str()));
    Schedule::parse(entity.expect("readable")?.state.as_ref()?)
}

/// Checks that each time that was due a second ago has started its run, and returns the schedule.
fn assert_up_to_date(node: &Node) -> Schedule {
    let schedule = schedule(node).expect("created");
    let next = schedule.next_run_at.expect("active");
    assert!(next.0 >= node.clock.now().seconds - 1, "{next} is overdue");
    let due_times = next.0 / 10 - 1 - schedule.created_at.0 / 10;
    assert_eq!(schedule.started, due_times.unsigned_abs());
    schedule
}

#[tokio::test(start_paused = true)]
async fn every_run_starts_across_elections_and_checkpoints_and_only_runs_reach_workers() {
    let node = Node::start(Config {
        start_trace_percent: 100,
        ..Config::default()
    })
    .await;
    let mut stream = node.stream(1);
    create(&node).await;
    // The period divides neither that of the schedule nor that of the checkpoints.
    for _ in 0..40 {
        elect_again(&node);
        pass(3_250).await;
        assert_up_to_date(&node);
    }
    let last = key(&run_id("report", assert_up_to_date(&node).runs[0]));
    assert!(matches!(stream.next().await, Some(Claimed::Turn { .. })));
    let shared = node.partition().shared;
    let tables = &mut *shared.tables();
    let run = tables.instance(&last).expect("readable").expect("started");
    assert!(run.parent_trace.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_queued_operation_waits_for_the_seal_and_survives_an_election() {
    // With the first delay, the operation is in the log only. With the second, it is also in the index.
    for delay in [0, 3_000] {
        let node = Node::start(Config::default()).await;
        let mut stream = node.stream(1);
        // The seal follows the operation before the leader can run it.
        tokio::join!(biased; create(&node), commit(&node, Command::Seal(Seal::Sealed(1))));
        pass(delay).await;
        elect_again(&node);
        pass(20_000).await;
        assert_eq!(schedule(&node), None);
        commit(&node, Command::Seal(Seal::Open)).await;
        assert!(matches!(stream.next().await, Some(Claimed::Turn { .. })));
        assert_eq!(assert_up_to_date(&node).started, 1);
    }
}
