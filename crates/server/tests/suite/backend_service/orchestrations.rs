//! Activities, children, timers, entities and critical sections, with the same orchestrators as in the tests of the
//! SDKs' service.

use std::sync::Arc;

use longhaul_chaos::workload::{
    ledger::Ledger,
    orchestrators,
    shapes::{Done, Shape, Transferred},
};
use longhaul_client::{
    dispatcher::Sessions,
    worker::{ActivityCall, Progress, Registry, Turn, actions},
};
use longhaul_proto::sidecar::{
    ExecutionRewoundEvent, OrchestrationStatus, OrchestratorAction, history_event::EventType,
};
use tokio::sync::watch;

use crate::backend_service::{
    gate::Gate,
    stage::{KEPT, Stage, count, end_of, found, history_of, output_of, patiently, start},
};

/// An orchestrator that runs as many activities as its input says, one after the other. It ends with the result of the
/// last one, or with the first failure.
pub(crate) fn sequence(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let progress = Progress::of(turn);
    let id = progress.next_action_id();
    let steps: usize = turn
        .input()
        .and_then(|input| input.parse().ok())
        .unwrap_or(0);
    if let Some(failure) = progress.first_failure {
        return vec![actions::fail(id, failure.clone())];
    }
    match progress.activities_completed {
        done if done == steps => {
            let result = progress.last_result.map(str::to_owned);
            vec![actions::complete(id, result)]
        }
        done if done == progress.activities_scheduled => {
            let input = Some((done + 1).to_string());
            vec![actions::schedule_activity(id, "step", input)]
        }
        _ => Vec::new(),
    }
}

pub(crate) async fn activities_follow_each_other(stage: &mut Stage) {
    let gate = Gate::closed();
    let registry = Registry::default()
        .orchestrator("sequence", sequence)
        .activity("step", gate.activity());
    let host = stage.dispatcher(registry, Sessions::Off).await;
    let client = stage.client().await.backend();
    start(&client, "sequence", "sequence-1", "3").await;
    gate.arrived(1).await;
    stage.strike().await;
    gate.open();
    assert_eq!(output_of(&client, "sequence-1").await, "3");

    let history = history_of(&client, "sequence-1").await;
    let scheduled = count(&history, |event| {
        matches!(event, EventType::TaskScheduled(_))
    });
    let completed = count(&history, |event| {
        matches!(event, EventType::TaskCompleted(_))
    });
    assert_eq!((scheduled, completed), (3, 3), "{history:#?}");
    host.stop().await;
}

/// An orchestrator that starts a child, waits for its end and for an event, and returns how often it was notified of
/// the child's end.
fn parent(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let progress = Progress::of(turn);
    let id = progress.next_action_id();
    if progress.children_created == 0 {
        let child = format!("{}-child", turn.instance_id);
        return vec![actions::create_child(
            id,
            "child",
            child,
            Some("1".to_owned()),
        )];
    }
    match progress.events_raised {
        0 => Vec::new(),
        _ => vec![actions::complete(
            id,
            Some(progress.children_completed.to_string()),
        )],
    }
}

pub(crate) async fn a_parent_receives_the_result_of_its_child_once(stage: &mut Stage) {
    let gate = Gate::closed();
    let registry = Registry::default()
        .orchestrator("parent", parent)
        .orchestrator("child", sequence)
        .activity("step", gate.activity());
    let host = stage.dispatcher(registry, Sessions::Off).await;
    let client = stage.client().await.backend();
    start(&client, "parent", "parent-1", "").await;
    gate.arrived(1).await;
    stage.strike().await;
    gate.open();
    output_of(&client, "parent-1-child").await;
    found("news of the child", || async {
        let history = history_of(&client, "parent-1").await;
        let heard =
            |event: &EventType| matches!(event, EventType::SubOrchestrationInstanceCompleted(_));
        (count(&history, heard) > 0).then_some(())
    })
    .await;
    // A second notification would have been delivered by now, or is in the next batch.
    patiently(|| client.ping()).await;
    client
        .raise_event("parent-1", "go", None)
        .await
        .expect("it waits");
    assert_eq!(output_of(&client, "parent-1").await, "1");
    host.stop().await;
}

pub(crate) async fn a_failed_one_is_rewound(stage: &mut Stage) {
    let is_mended = watch::Sender::new(false);
    let mended = is_mended.subscribe();
    let registry = Registry::default()
        .orchestrator("mended", sequence)
        .activity("step", move |call: ActivityCall| {
            let works = *mended.borrow() || call.input.as_deref() != Some("2");
            async move {
                match works {
                    true => Ok(call.input),
                    false => Err(actions::failure("Broken", "the second step")),
                }
            }
        });
    let host = stage.dispatcher(registry, Sessions::Off).await;
    let client = stage.client().await.backend();
    start(&client, "mended", "mended-1", "3").await;
    let failed = end_of(&client, "mended-1").await;
    assert_eq!(failed.orchestration_status(), OrchestrationStatus::Failed);
    let failure = failed.failure_details.expect("it says why");
    assert_eq!(
        (failure.error_type.as_str(), failure.error_message.as_str()),
        ("Broken", "the second step")
    );

    is_mended.send_replace(true);
    stage.strike().await;
    patiently(|| client.ping()).await;
    let rewound = EventType::ExecutionRewound(ExecutionRewoundEvent::default());
    client
        .add_event("mended-1", None, rewound)
        .await
        .expect("it has failed");
    assert_eq!(output_of(&client, "mended-1").await, "3");
    let history = history_of(&client, "mended-1").await;
    let completed = count(&history, |event| {
        matches!(event, EventType::TaskCompleted(_))
    });
    assert_eq!(
        completed, 3,
        "the first step is not run again: {history:#?}"
    );
    host.stop().await;
}

/// Runs parallel activities, timers, children, calls of an entity and locked entities, with and without extended
/// sessions.
pub(crate) async fn every_shape_comes_to_its_end(stage: &mut Stage) {
    let directory = tempfile::tempdir().expect("a directory");
    let client = stage.client().await.backend();
    for (round, sessions) in [("every-given-back", Sessions::Off), ("every-kept", KEPT)] {
        let ledger = Ledger::open(&directory.path().join(round), round).expect("a file");
        let registry = longhaul::testing::registry(orchestrators::program(round, Arc::new(ledger)));
        let host = stage.dispatcher(registry, sessions).await;
        let account = |name: &str| format!("@account@{round}-{name}");
        let transfer = |from: &str, to: &str| Shape::Transfer {
            from: account(from),
            to: account(to),
            amount: 5,
        };
        let shapes = [
            Shape::Fan(10),
            Shape::Naps(vec![50, 0, 200]),
            Shape::Family(vec![2, 0, 3]),
            Shape::Bookings {
                entity: account("a"),
                count: 4,
            },
            transfer("a", "b"),
            transfer("b", "a"),
            transfer("c", "a"),
        ];
        let id = |nth: usize| format!("{round}-{nth}");
        for (nth, shape) in shapes.iter().enumerate() {
            start(&client, shape.name(), &id(nth), &shape.input()).await;
        }
        stage.strike().await;
        for (nth, shape) in shapes.iter().enumerate() {
            let output = output_of(&client, &id(nth)).await;
            check_output(shape, &output);
            check_timers(&history_of(&client, &id(nth)).await);
        }
        host.stop().await;
    }
}

fn check_output(shape: &Shape, output: &str) {
    let said = format!("{shape:?} returned {output}");
    match shape {
        Shape::Fan(_) | Shape::Naps(_) => {
            let done: Vec<Done> = serde_json::from_str(output).expect(&said);
            let numbers: Vec<u64> = done.iter().map(|done| done.number).collect();
            assert_eq!(numbers, shape.numbers(), "{said}");
        }
        Shape::Family(widths) => {
            let done: Vec<Vec<Done>> = serde_json::from_str(output).expect(&said);
            let counts: Vec<u64> = done.iter().map(|done| done.len() as u64).collect();
            assert_eq!(&counts, widths, "{said}");
        }
        Shape::Bookings { count, .. } => assert_eq!(output, count.to_string(), "{said}"),
        Shape::Transfer { amount, .. } => {
            let Transferred { before, after } = serde_json::from_str(output).expect(&said);
            assert_eq!(
                before - after,
                *amount,
                "no other transfer intervened: {said}"
            );
        }
        _ => panic!("not among them"),
    }
}

/// Checks that no timer fired before it was due, by the server's clock.
fn check_timers(history: &[longhaul_proto::sidecar::HistoryEvent]) {
    let key = |time: Option<prost_types::Timestamp>| time.map(|time| (time.seconds, time.nanos));
    for event in history {
        if let Some(EventType::TimerFired(fired)) = &event.event_type {
            assert!(
                key(event.timestamp) >= key(fired.fire_at),
                "early: {event:?}"
            );
        }
    }
}

/// The history is longer than what a work item can contain, so the host fetches it separately.
pub(crate) async fn a_long_history_is_read_apart(stage: &mut Stage) {
    const BALLAST: usize = 400 << 10;
    let gate = Gate::closed();
    let ballast = gate.activity();
    let registry = Registry::default()
        .orchestrator("heavy", sequence)
        .activity("step", move |call: ActivityCall| {
            let done = longhaul_client::worker::Activity::call(&ballast, call);
            async move { Ok(done.await?.map(|input| input + &".".repeat(BALLAST))) }
        });
    let host = stage.dispatcher(registry, Sessions::Off).await;
    let client = stage.client().await.backend();
    start(&client, "heavy", "heavy-1", "5").await;
    gate.arrived(1).await;
    stage.strike().await;
    gate.open();
    let output = output_of(&client, "heavy-1").await;
    assert_eq!((output.len(), output.starts_with('5')), (BALLAST + 1, true));
    host.stop().await;
}
