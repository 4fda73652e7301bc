//! Tests that every node can read the events that a rewind has removed.

use bytes::BytesMut;
use longhaul_engine::command::{CompleteTurn, Ending, Undo};
use longhaul_engine::history::{event, frame};
use longhaul_engine::{Command, Status};
use longhaul_types::ExecutionId;

use crate::testing::{BYSTANDER, Cluster, REPLICAS, create, done, key};

#[tokio::test(start_paused = true)]
async fn removed_events_are_read_through_every_node() {
    let cluster = Cluster::start().await;
    let (client, key) = (cluster.router(BYSTANDER).client(&key("a")), key("a"));
    done(&client, create("a")).await;
    let view = client.view(&key).await.expect("read").expect("there");
    let (mut facts, at) = (BytesMut::new(), view.created_at);
    frame(
        &mut facts,
        &event::execution_completed(1, at, Status::Failed, Some(b"old"), None),
    );
    let facts = facts.freeze();
    let turn = CompleteTurn {
        key: key.clone(),
        execution: view.execution.clone(),
        turn: 0,
        consumed: 1,
        started_at: at,
        facts: facts.clone(),
        fact_count: 1,
        custom_status: None,
        trace: None,
        activities: Vec::new(),
        timers: Vec::new(),
        messages: Vec::new(),
        own_inbox: Vec::new(),
        ending: Some(Ending::Terminal {
            status: Status::Failed,
            output: None,
            failure: None,
        }),
        computed: None,
        early: None,
    };
    done(&client, Command::CompleteTurn(turn.into())).await;
    let rewind = Command::Rewind {
        key: key.clone(),
        execution: ExecutionId::new("rewound"),
        reason: None,
        undo: Undo::UnhandledFailures,
    };
    done(&client, rewind).await;

    for node in REPLICAS.into_iter().chain([BYSTANDER]) {
        let client = cluster.router(node).client(&key);
        let removed = client.outline_of(&key, Some(1)).await.expect("read");
        let removed = removed.expect("kept");
        assert_eq!(
            (&removed.execution, removed.runs),
            (&view.execution, vec![facts.clone()])
        );
        assert!(
            client
                .outline_of(&key, Some(2))
                .await
                .expect("read")
                .is_none()
        );
    }
}
