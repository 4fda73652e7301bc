//! Continue-as-new: the dispatcher starts the next execution itself, and the server recognises it only by its execution
//! id.

use longhaul_client::{
    Code,
    dispatcher::Sessions,
    worker::{Progress, Registry, Turn, actions},
};
use longhaul_proto::sidecar::{
    HistoryEvent, OrchestratorAction, history_event::EventType,
    orchestrator_action::OrchestratorActionType,
};

use crate::backend_service::{
    gate::Gate,
    stage::{
        Stage, check_rejected, count, first_execution_of, found, history_of, output_of, patiently,
        start,
    },
};

/// An orchestrator that counts its input down to 0: each event starts a new execution with the next number. Every
/// execution starts an activity, but only the last one waits for its result, and returns how many results it got.
fn countdown(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let progress = Progress::of(turn);
    let id = progress.next_action_id();
    let left: u32 = turn
        .input()
        .and_then(|input| input.parse().ok())
        .unwrap_or(0);
    let mut decided = Vec::new();
    if progress.activities_scheduled == 0 {
        decided.push(actions::schedule_activity(
            id,
            "late",
            Some(left.to_string()),
        ));
    }
    if progress.events_raised > 0 {
        let id = id + decided.len() as i32;
        if left > 0 {
            decided.push(again(turn, id, left - 1));
        } else if let Some(result) = progress.last_result {
            let told = format!("{} of {result}", progress.activities_completed);
            decided.push(actions::complete(id, Some(told)));
        }
    }
    decided
}

/// Continues as new, and carries over all events but the first.
fn again(turn: &Turn<'_>, id: i32, left: u32) -> OrchestratorAction {
    let mut action = actions::continue_as_new(id, Some(left.to_string()));
    let raised =
        |event: &&HistoryEvent| matches!(event.event_type, Some(EventType::EventRaised(_)));
    let unused = turn.past.iter().chain(turn.new).filter(raised).skip(1);
    if let Some(OrchestratorActionType::CompleteOrchestration(complete)) =
        &mut action.orchestrator_action_type
    {
        complete.carryover_events = unused.cloned().collect();
    }
    action
}

pub(crate) async fn a_new_execution_replaces_the_old_one(stage: &mut Stage) {
    let gate = Gate::closed();
    let registry = Registry::default()
        .orchestrator("countdown", countdown)
        .activity("late", gate.activity());
    let host = stage.dispatcher(registry, Sessions::Off).await;
    let client = stage.client().await.backend();
    let id = "countdown-1";
    start(&client, "countdown", id, "3").await;
    gate.arrived(1).await;
    let first = Some(first_execution_of(id));
    client
        .runtime_state(id, first.clone())
        .await
        .expect("it is the current one");

    for _ in 0..2 {
        client
            .raise_event(id, "tick", None)
            .await
            .expect("it waits");
    }
    let begun = |left: &'static str| {
        let client = &client;
        found("the next execution", move || async move {
            let history = history_of(client, id).await;
            let inputs = |event: &EventType| match event {
                EventType::ExecutionStarted(started) => started.input.as_deref() == Some(left),
                _ => false,
            };
            (count(&history, inputs) == 1).then_some(history)
        })
    };
    let history = begun("1").await;
    let starts = count(&history, |event| {
        matches!(event, EventType::ExecutionStarted(_))
    });
    assert_eq!(
        starts, 1,
        "only the current execution has a history: {history:#?}"
    );
    check_rejected(
        client.runtime_state(id, first).await,
        Code::NotFound,
        "current one",
    );

    stage.strike().await;
    patiently(|| client.ping()).await;
    client
        .raise_event(id, "tick", None)
        .await
        .expect("it waits");
    begun("0").await;
    // All four executions have started an activity, but the last one must get only its own result.
    gate.open();
    found("an end of all activities", || async {
        (host.totals().activities >= 4).then_some(())
    })
    .await;
    patiently(|| client.ping()).await;
    client
        .raise_event(id, "tick", None)
        .await
        .expect("it waits");
    assert_eq!(output_of(&client, id).await, "1 of 0");
    host.stop().await;
}

/// An orchestrator that schedules an activity and immediately continues as new, until its input is 0. Then it waits for
/// the result of its own activity and for an event, and returns the results that it got.
fn hasty(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let progress = Progress::of(turn);
    let id = progress.next_action_id();
    let left: u32 = turn
        .input()
        .and_then(|input| input.parse().ok())
        .unwrap_or(0);
    let act = || actions::schedule_activity(id, "left-over", Some(left.to_string()));
    match (left, progress.activities_scheduled) {
        (0, 0) => vec![act()],
        (0, _) if progress.activities_completed == 0 || progress.events_raised == 0 => Vec::new(),
        (0, _) => {
            let results = turn.events().filter_map(|event| match event {
                EventType::TaskCompleted(completed) => completed.result.as_deref(),
                _ => None,
            });
            let results: Vec<&str> = results.collect();
            vec![actions::complete(id, Some(results.join(",")))]
        }
        _ => vec![act(), again(turn, id + 1, left - 1)],
    }
}

/// Three executions schedule activities with the same id in one completion.
pub(crate) async fn results_for_earlier_executions_are_dropped(stage: &mut Stage) {
    let gate = Gate::closed();
    let registry = Registry::default()
        .orchestrator("hasty", hasty)
        .activity("left-over", gate.activity());
    let host = stage.dispatcher(registry, Sessions::Off).await;
    let client = stage.client().await.backend();
    start(&client, "hasty", "hasty-1", "2").await;
    gate.arrived(3).await;
    stage.strike().await;
    gate.open();
    found("an end of all activities", || async {
        (host.totals().activities >= 3).then_some(())
    })
    .await;
    patiently(|| client.ping()).await;
    client
        .raise_event("hasty-1", "go", None)
        .await
        .expect("it waits");
    assert_eq!(output_of(&client, "hasty-1").await, "0");
    host.stop().await;
}
