//! Messages that wait at one instance or entity are rows of their own, so that their record does not grow.

use bytes::Bytes;
use longhaul_engine::command::{CompleteBatch, PurgeTarget, StateChange};
use longhaul_engine::history::event;
use longhaul_engine::lists::InlineLimit;
use longhaul_engine::{Command, FeatureLevel, Reply};
use longhaul_proto::sidecar::history_event::EventType;

use crate::support::Cluster;

const MESSAGES: usize = 300;
const ENTITY: &str = "@inbox@one";

fn cluster(level: FeatureLevel) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.set_level(level);
    cluster
}

/// Returns an event of 10 kB that is named by its number.
fn numbered(cluster: &Cluster, number: usize) -> Bytes {
    event::event_raised(cluster.now, &number.to_string(), Some(&[b'x'; 10_000]))
}

fn signal_all(cluster: &mut Cluster) -> Vec<Bytes> {
    let events = Vec::from_iter((0..MESSAGES).map(|number| numbered(cluster, number)));
    for (number, event) in events.iter().cloned().enumerate() {
        let (key, request_id) = (Cluster::key(ENTITY), number.to_string().into());
        cluster.apply(
            0,
            Command::SignalEntity {
                key,
                request_id,
                event,
                due: None,
            },
        );
    }
    events
}

#[test]
fn signals_wait_in_rows_and_run_in_order() {
    let mut cluster = cluster(FeatureLevel::CURRENT);
    let sent = signal_all(&mut cluster);
    let queue = &cluster.entity(ENTITY).expect("created").queue;
    assert_eq!(queue.len(), MESSAGES);
    assert_eq!(queue.head.len(), InlineLimit::DEFAULT.bytes / sent[0].len());

    let mut run = Vec::new();
    while let Some(batch) = cluster.take_batch(ENTITY) {
        let completion = CompleteBatch {
            key: batch.context.key,
            batch: batch.context.batch,
            state: StateChange::Keep,
            responses: vec![Bytes::new(); batch.events.len()],
            messages: Vec::new(),
            response_id: 0,
            failures: Default::default(),
        };
        assert_eq!(
            cluster
                .apply(0, Command::CompleteBatch(Box::new(completion)))
                .reply,
            Reply::Done
        );
        run.extend(batch.events);
    }
    assert!(run == sent, "all signals run once, in order");
    assert!(cluster.partitions[0].lists.is_empty());
}

#[test]
fn events_wait_in_rows_and_arrive_in_order() {
    let mut cluster = cluster(FeatureLevel::CURRENT);
    cluster.create("a", "Inbox");
    for number in 0..MESSAGES {
        let event = numbered(&cluster, number);
        cluster.apply(
            0,
            Command::RaiseEvent {
                key: Cluster::key("a"),
                event,
            },
        );
    }
    assert!(cluster.live("a").inbox.head.len() < 10);
    while !cluster.live("a").inbox.is_empty() {
        cluster.turn("a", Vec::new());
    }
    let names = cluster
        .history("a")
        .into_iter()
        .filter_map(|event| match event.event_type? {
            EventType::EventRaised(raised) => raised.name.parse::<usize>().ok(),
            _ => None,
        });
    assert!(names.eq(0..MESSAGES));
    assert!(cluster.partitions[0].lists.is_empty());
}

#[test]
fn a_purge_removes_the_rows() {
    let mut cluster = cluster(FeatureLevel::CURRENT);
    signal_all(&mut cluster);
    assert!(!cluster.partitions[0].lists.is_empty());
    let targets = vec![PurgeTarget {
        key: Cluster::key(ENTITY),
        completed_at: None,
    }];
    cluster.apply(0, Command::Purge { targets });
    assert!(cluster.partitions[0].lists.is_empty());
}

#[test]
fn nothing_spills_by_the_rules_of_release_0_2() {
    let mut cluster = cluster(FeatureLevel::V0_2);
    signal_all(&mut cluster);
    assert!(cluster.partitions[0].lists.is_empty());

    cluster.apply(0, Command::RaiseFeatureLevel(FeatureLevel::V0_3));
    let event = numbered(&cluster, MESSAGES);
    cluster.apply(
        0,
        Command::SignalEntity {
            key: Cluster::key(ENTITY),
            request_id: "last".into(),
            event,
            due: None,
        },
    );
    let queue = &cluster.entity(ENTITY).expect("created").queue;
    assert_eq!(queue.len(), MESSAGES + 1);
    assert!(
        queue.head.len() < 10,
        "the next change moves the backlog into rows"
    );
}
