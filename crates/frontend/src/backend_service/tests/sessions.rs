//! Tests extended sessions: items that clients keep after a completion.

use longhaul_proto::backend::v1::complete_instance_work_item_response::Request as Told;

use super::load::drain;
use super::*;

type Session = Streaming<CompleteInstanceWorkItemResponse>;

async fn next(session: &mut Session) -> Option<Told> {
    let told = tokio::time::timeout(TIMEOUT, session.message()).await;
    let told = told.expect("in time").expect("no error")?;
    Some(told.request.expect("it says something"))
}

async fn keep(host: &mut Host, completion: CompleteOrchestrationWorkItemRequest) -> Session {
    let session = host
        .client
        .complete_orchestration_work_item_with_extended_session(completion)
        .await;
    let mut session = session.expect("committed").into_inner();
    assert!(matches!(
        next(&mut session).await,
        Some(Told::OrchestratorResponse(_))
    ));
    session
}

async fn new_messages(session: &mut Session) -> Vec<HistoryEvent> {
    match next(session).await {
        Some(Told::NewMessages(chunk)) => chunk.events,
        other => panic!("no messages: {other:?}"),
    }
}

fn counted(
    events: &[HistoryEvent],
    token: &str,
    completion_count: i32,
) -> CompleteOrchestrationWorkItemRequest {
    CompleteOrchestrationWorkItemRequest {
        completion_count,
        ..taken(events, token)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_is_told_what_comes_until_its_orchestration_ends() {
    let (node, neighbour) = Node::start_beside(Config::default()).await;
    for (id, client) in [("here", node.backend()), ("there", neighbour.backend())] {
        let mut host = Host::connect(client.clone()).await;
        let mut client = client;
        create(&mut client, id).await;
        let (turn, token) = host.turn().await;
        let mut first = keep(&mut host, completion(&turn, &token)).await;
        add(&mut client, id, raised("a")).await.expect("raised");
        let events = new_messages(&mut first).await;
        assert_eq!(events.len(), 1);

        // Events that arrive while the client has a batch wait for the next one.
        add(&mut client, id, raised("b")).await.expect("raised");
        let mut second = keep(&mut host, counted(&events, &token, 1)).await;
        assert_eq!(next(&mut first).await, None, "another call has replaced it");
        let events = new_messages(&mut second).await;
        let last = ending(counted(&events, &token, 2));
        let mut third = keep(&mut host, last).await;
        assert_eq!(next(&mut second).await, None);
        assert_eq!(next(&mut third).await, None, "it has ended");
        let state = state(&mut client, id).await.expect("there");
        assert_eq!(state.orchestration_status(), OrchestrationStatus::Completed);
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_completion_gets_the_same_events_again() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let (turn, token) = host.turn().await;
    let completion = completion(&turn, &token);
    let mut lost = keep(&mut host, completion.clone()).await;
    add(&mut client, "a", raised("a")).await.expect("raised");
    let events = new_messages(&mut lost).await;
    let mut again = keep(&mut host, completion).await;
    assert_eq!(next(&mut lost).await, None);
    assert_eq!(new_messages(&mut again).await, events);
    // A completion without a session is the last one.
    host.complete(counted(&events, &token, 1)).await;
    assert_eq!(next(&mut again).await, None);
    add(&mut client, "a", raised("b")).await.expect("raised");
    let (turn, other) = host.turn().await;
    assert_ne!(other, token);
    assert_eq!(turn.new_events.len(), 1);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_session_has_not_completed_is_offered_again_when_it_lets_go() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    for (name, lets_go) in [("a", true), ("b", false)] {
        let (turn, token) = host.turn().await;
        let mut session = keep(&mut host, completion(&turn, &token)).await;
        add(&mut client, "a", raised(name)).await.expect("raised");
        let events = new_messages(&mut session).await;
        if lets_go {
            let released =
                client.release_orchestration_work_item(ReleaseOrchestrationWorkItemRequest {
                    completion_token: token,
                });
            released.await.expect("released");
        } else {
            host = Host::connect(node.backend()).await;
        }
        assert_eq!(next(&mut session).await, None);
        let (turn, token) = host.turn().await;
        assert_eq!(turn.new_events, events);
        host.complete(completion(&turn, &token)).await;
        add(&mut client, "a", raised("next")).await.expect("raised");
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_goes_ends_its_session_with_the_next_completion() {
    let (node, neighbour) = Node::start_beside(Config::default()).await;
    for (id, client) in [("here", node.backend()), ("there", neighbour.backend())] {
        let mut host = Host::named(client.clone(), id).await;
        let mut client = client;
        create(&mut client, id).await;
        let (turn, token) = host.turn().await;
        let mut first = keep(&mut host, completion(&turn, &token)).await;
        add(&mut client, id, raised("a")).await.expect("raised");
        let events = new_messages(&mut first).await;
        assert!(drain(&mut client, id).await);
        let mut last = keep(&mut host, counted(&events, &token, 1)).await;
        assert_eq!(next(&mut last).await, None, "{id}");
    }
    node.stop().await;
}
