//! Completions that are repeated, late or split into parts, and sessions that are superseded.

use longhaul_client::{BackendClient, Code};
use longhaul_proto::{
    backend::v1::CompleteActivityWorkItemRequest,
    sidecar::{HistoryEvent, TaskCompletedEvent, history_event::EventType, work_item::Request},
};

use crate::backend_service::{
    raw::{RawWorker, episode, event},
    stage::{Stage, check_rejected, count, history_of, patiently, start},
};

async fn scheduled(client: &BackendClient, instance_id: &str) -> usize {
    let history: Vec<HistoryEvent> = history_of(client, instance_id).await;
    count(&history, |event| {
        matches!(event, EventType::TaskScheduled(_))
    })
}

/// The response was lost, so the host sends the same completion again.
pub(crate) async fn a_repeated_completion_changes_nothing(stage: &mut Stage) {
    let client = stage.client().await.backend();
    let mut worker = RawWorker::of(&client, "repeated").await;
    start(&client, "repeated", "repeated-1", "").await;
    let (token, request) = worker.next_turn().await;
    let kinds: Vec<_> = request
        .new_events
        .iter()
        .map(|event| &event.event_type)
        .collect();
    assert!(
        matches!(kinds[..], [Some(EventType::ExecutionStarted(_))]),
        "the host opens the episode itself: {kinds:?}"
    );
    assert_eq!(request.past_events, []);

    let mut out_of_order = episode(&token, &request, "repeated", [0]);
    out_of_order.completion_count = 5;
    let rejected = client.complete_orchestration(out_of_order).await;
    check_rejected(rejected, Code::NotFound, &token);

    let completion = episode(&token, &request, "repeated", [0]);
    for _ in 0..2 {
        let committed = client.complete_orchestration(completion.clone()).await;
        committed.expect("it is the same one");
    }
    let abandoned = client.abandon_orchestration(token.clone()).await;
    abandoned.expect("there is nothing left to give back");
    let released = client.release_orchestration(token).await;
    released.expect("there is nothing left to release");
    assert_eq!(scheduled(&client, "repeated-1").await, 1);

    drop(worker);
    stage.strike().await;
    patiently(|| client.ping()).await;
    // The new leader may accept or reject it, but it must have no effect.
    let _ = client.complete_orchestration(completion).await;
    assert_eq!(scheduled(&client, "repeated-1").await, 1);

    let mut worker = RawWorker::of(&client, "repeated").await;
    let item = worker.next().await;
    assert!(
        matches!(item.request, Some(Request::ActivityRequest(_))),
        "{item:?}"
    );
    let done = TaskCompletedEvent {
        task_scheduled_id: 0,
        result: None,
    };
    let completion = CompleteActivityWorkItemRequest {
        completion_token: item.completion_token.clone(),
        response_event: Some(event(-1, EventType::TaskCompleted(done))),
    };
    let committed = client.complete_activity(completion.clone()).await;
    committed.expect("the token is current");
    let rejected = client.complete_activity(completion).await;
    check_rejected(rejected, Code::NotFound, &item.completion_token);
    let (_, request) = worker.next_turn().await;
    assert_eq!(request.new_events.len(), 1, "{request:?}");
}

/// Hosts split a completion that is too long for one message.
pub(crate) async fn one_in_parts_is_applied_as_a_whole(stage: &mut Stage) {
    let client = stage.client().await.backend();
    start(&client, "parts", "parts-1", "").await;
    let mut worker = RawWorker::of(&client, "parts").await;
    let (lost_token, request) = worker.next_turn().await;
    let part = |token: &str, index: i32, is_partial: bool| {
        let mut part = episode(token, &request, "parts", [index]);
        if index > 0 {
            // The first part had the messages already.
            part.new_history = part.new_tasks.clone();
        }
        #[expect(deprecated, reason = "hosts still do it")]
        {
            part.is_partial = is_partial;
            part.chunk_index = Some(index);
        }
        part
    };
    let taken = client
        .complete_orchestration(part(&lost_token, 0, true))
        .await;
    taken.expect("more is to come");
    assert_eq!(
        scheduled(&client, "parts-1").await,
        0,
        "nothing is applied yet"
    );

    // An incomplete completion is discarded when its stream ends.
    drop(worker);
    stage.strike().await;
    let mut worker = RawWorker::of(&client, "parts").await;
    let (token, _) = worker.next_turn().await;
    assert_ne!(token, lost_token);
    for index in 0..3 {
        let taken = client
            .complete_orchestration(part(&token, index, index < 2))
            .await;
        taken.expect("the token is current");
    }
    assert_eq!(scheduled(&client, "parts-1").await, 3);
}

pub(crate) async fn a_newer_session_supersedes_the_older_one(stage: &mut Stage) {
    let client = stage.client().await.backend();
    start(&client, "superseding", "superseding-1", "").await;
    stage.strike().await;
    patiently(|| client.ping()).await;
    let mut worker = RawWorker::of(&client, "superseding").await;
    let (token, request) = worker.next_turn().await;
    let completion = episode(&token, &request, "not hosted", [0]);
    let mut older = client
        .keep_orchestration(completion.clone())
        .await
        .expect("the token is current");
    // The same completion again, as after a lost connection: it is committed once, and the session continues on the new
    // call.
    let mut newer = client
        .keep_orchestration(completion)
        .await
        .expect("it is the same one");
    assert_eq!(older.next().await, Ok(None));
    assert_eq!(scheduled(&client, "superseding-1").await, 1);

    let raised = client.raise_event("superseding-1", "go", None).await;
    raised.expect("it waits");
    let messages = newer.next().await.expect("the session goes on");
    let messages = messages.expect("it is not over");
    assert_eq!(messages.len(), 1, "{messages:?}");

    // The session is released with unprocessed messages, which are then delivered again.
    let released = client.release_orchestration(token).await;
    released.expect("it is ours");
    let (_, request) = worker.next_turn().await;
    let names: Vec<_> = request
        .new_events
        .iter()
        .map(|event| &event.event_type)
        .collect();
    assert!(
        matches!(names[..], [Some(EventType::EventRaised(_))]),
        "{names:?}"
    );
}
