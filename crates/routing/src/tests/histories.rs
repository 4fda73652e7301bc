//! Tests that every node can read a history of several pages.

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt};
use longhaul_engine::Command;
use longhaul_engine::command::CompleteTurn;
use longhaul_engine::history::{Frames, event, frame, outline};
use longhaul_types::limits;

use crate::ReadError;
use crate::testing::{BYSTANDER, Cluster, REPLICAS, create, done, key, raise};

#[tokio::test(start_paused = true)]
async fn long_histories_are_read_in_pages_through_every_node() {
    const TURNS: u64 = 3;
    let cluster = Cluster::start().await;
    let (client, key) = (cluster.router(BYSTANDER).client(&key("a")), key("a"));
    done(&client, create("a")).await;
    let view = client.view(&key).await.expect("read").expect("there");
    let input = vec![b'x'; limits::HISTORY_PAGE_BYTES as usize / 2];
    let large = event::event_raised(view.created_at, "Upload", Some(&input));
    let mut facts = BytesMut::new();
    frame(&mut facts, &large);
    let facts = facts.freeze();
    for turn in 0..TURNS {
        if turn > 0 {
            done(&client, raise("a")).await;
        }
        let turn = CompleteTurn {
            key: key.clone(),
            execution: view.execution.clone(),
            turn,
            consumed: 1,
            started_at: view.created_at,
            facts: facts.clone(),
            fact_count: 1,
            custom_status: None,
            trace: None,
            activities: Vec::new(),
            timers: Vec::new(),
            messages: Vec::new(),
            own_inbox: Vec::new(),
            ending: None,
            computed: None,
            early: None,
        };
        done(&client, Command::CompleteTurn(turn.into())).await;
    }

    for node in REPLICAS.into_iter().chain([BYSTANDER]) {
        let client = cluster.router(node).client(&key);
        let stream = client.stream_history(&key, None).await.expect("read");
        let stream = stream.expect("there");
        let pages: Vec<Vec<Bytes>> = stream.pages.try_collect().await.expect("read");
        assert_eq!(pages.len(), 2);
        let runs = pages.concat();
        assert_eq!(
            runs.iter().map(Bytes::len).sum::<usize>() as u64,
            stream.bytes
        );
        let events = runs.iter().cloned().flat_map(Frames::new).flatten();
        assert_eq!(events.filter(|it| *it == large).count() as u64, TURNS);
        let short = client.outline(&key).await.expect("read").expect("there");
        assert_eq!(
            short.runs,
            Vec::from_iter(runs.into_iter().map(outline::of))
        );
    }

    let stream = client.stream_history(&key, None).await.expect("read");
    let mut pages = stream.expect("there").pages;
    let removed = client.propose(Command::Remove { keys: vec![key] }).await;
    removed.expect("applied");
    assert!(matches!(pages.next().await, Some(Ok(_))));
    let lost = pages.next().await;
    assert!(matches!(lost, Some(Err(ReadError::Unavailable(_)))));
}
