//! Tests all events that clients can send to instances with AddEvent and AddEvents.

use tonic::Code;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn instances_are_steered_by_events() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let (turn, token) = host.turn().await;
    host.complete(completion(&turn, &token)).await;
    let suspended = EventType::ExecutionSuspended(ExecutionSuspendedEvent { input: None });
    let resumed = EventType::ExecutionResumed(ExecutionResumedEvent { input: None });
    for (steer, expected) in [
        (suspended, OrchestrationStatus::Suspended),
        (resumed, OrchestrationStatus::Running),
    ] {
        add(&mut client, "a", event(-1, steer))
            .await
            .expect("added");
        let state = state(&mut client, "a").await.expect("there");
        assert_eq!(state.orchestration_status(), expected);
    }
    create(&mut client, "b").await;
    let terminated = EventType::ExecutionTerminated(ExecutionTerminatedEvent {
        input: Some("enough".to_owned()),
        recurse: false,
    });
    add(&mut client, "b", event(-1, terminated))
        .await
        .expect("added");
    let ended = state(&mut client, "b").await.expect("there");
    assert_eq!(
        ended.orchestration_status(),
        OrchestrationStatus::Terminated
    );
    assert_eq!(ended.output.as_deref(), Some("enough"));
    let rewound = EventType::ExecutionRewound(ExecutionRewoundEvent::default());
    let rejected = add(&mut client, "b", event(-1, rewound)).await;
    assert_eq!(
        rejected.expect_err("it has not failed").code(),
        Code::FailedPrecondition
    );
    let started = EventType::ExecutionStarted(ExecutionStartedEvent {
        name: "Order".to_owned(),
        ..Default::default()
    });
    add(&mut client, "c", event(-1, started))
        .await
        .expect("added");
    assert!(state(&mut client, "c").await.is_some());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_response_names_the_events_that_were_not_added() {
    let node = node().await;
    let mut client = node.backend();
    create(&mut client, "a").await;
    let nothing = HistoryEvent::default();
    let events = [
        ("a".to_owned(), raised("Go")),
        ("missing".to_owned(), raised("Go")),
        ("nothing".to_owned(), nothing),
    ];
    let added = client.add_events(AddEventsRequest {
        events: events.into(),
    });
    let added = added.await.expect("a response").into_inner();
    assert_eq!(added.unsuccessful_instance_ids, ["missing", "nothing"]);
    node.stop().await;
}
