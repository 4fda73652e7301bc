//! An instance that has ended keeps the external events that were acknowledged, and its rewind delivers them.

use std::ops::ControlFlow;
use std::time::Duration;

use longhaul_engine::blobs::{self, BlobChange};
use longhaul_engine::command::PurgeTarget;
use longhaul_engine::dispatch::Turn;
use longhaul_engine::history::event;
use longhaul_engine::instance::InboxMessage;
use longhaul_engine::lists::queue;
use longhaul_engine::message::{Message, MessageBody};
use longhaul_engine::rewind::RewindOptions;
use longhaul_engine::turn::{Action, Decided, TurnResponse};
use longhaul_engine::{Command, Dialect, EventObstacle, FeatureLevel, LateEvents, Reply, Status};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_types::ExecutionId;

use super::stage::{child, reopen};
use super::{complete, rewind};
use crate::support::{Cluster, START, decode, kind_name};

const MINUTE: Duration = Duration::from_secs(60);

/// Creates the instance `x`, and returns its first turn.
fn leased(level: FeatureLevel) -> (Cluster, Turn) {
    let mut cluster = Cluster::new(1);
    cluster.set_level(level);
    cluster.create("x", "Job");
    let turn = cluster.take("x").expect("it has started");
    (cluster, turn)
}

fn end(cluster: &mut Cluster, turn: &Turn, status: Status) {
    let action = complete(status);
    let response = TurnResponse {
        actions: vec![Decided { id: 9, action }],
        ..TurnResponse::default()
    };
    assert_eq!(cluster.respond(turn, response).reply, Reply::Done);
}

fn failed() -> Cluster {
    let (mut cluster, turn) = leased(FeatureLevel::CURRENT);
    end(&mut cluster, &turn, Status::Failed);
    cluster
}

fn try_raise(cluster: &mut Cluster, name: &str, input: &[u8]) -> Reply {
    let (key, event) = (
        Cluster::key("x"),
        event::event_raised(cluster.now, name, Some(input)),
    );
    cluster.apply(0, Command::RaiseEvent { key, event }).reply
}

fn raise_with(cluster: &mut Cluster, name: &str, input: &[u8]) {
    assert_eq!(try_raise(cluster, name, input), Reply::Done);
}

fn raise(cluster: &mut Cluster, name: &str) {
    raise_with(cluster, name, b"1");
}

/// Sends an event that only the current execution may get.
fn raise_for_execution(cluster: &mut Cluster, name: &str) {
    let execution = cluster.live("x").execution.clone();
    assert_eq!(try_raise_for(cluster, execution, name), Reply::Done);
}

fn try_raise_for(cluster: &mut Cluster, execution: ExecutionId, name: &str) -> Reply {
    let event = event::event_raised(cluster.now, name, None);
    let (target, body) = (
        Cluster::key("x"),
        MessageBody::OperationResult { execution, event },
    );
    let send = Command::Send(Box::new(Message { target, body }));
    cluster.apply(0, send).reply
}

/// Lets another orchestration send an event.
fn send(cluster: &mut Cluster, name: &str) {
    cluster.create("sender", "Job");
    let send = Action::SendEvent {
        instance: "x".to_owned(),
        name: name.to_owned(),
        data: None,
    };
    cluster.turn("sender", vec![(1, send)]);
}

/// Returns the whole inbox: the names of events, the ids of timers, and the kinds of other messages.
fn inbox(cluster: &mut Cluster) -> Vec<String> {
    let mut names = Vec::new();
    let note = |message: &InboxMessage| {
        let event = decode(&message.event);
        names.push(match &event.event_type {
            Some(EventType::EventRaised(it)) => it.name.clone(),
            Some(EventType::TimerFired(it)) => format!("timer {}", it.timer_id),
            _ => kind_name(&event).to_owned(),
        });
        ControlFlow::Continue(())
    };
    queue::visit(&mut cluster.partitions[0], &Cluster::key("x"), note).expect("readable");
    names
}

fn counts(cluster: &Cluster) -> (u64, u64) {
    let events = cluster.live("x").late_events;
    (events.kept, events.dropped)
}

#[test]
fn events_from_before_and_after_the_failure_are_delivered_once_and_in_order() {
    let (mut cluster, turn) = leased(FeatureLevel::CURRENT);
    raise(&mut cluster, "during");
    end(&mut cluster, &turn, Status::Failed);
    let ended = cluster.live("x").updated_at;
    cluster.pass(MINUTE);
    raise_for_execution(&mut cluster, "addressed");
    send(&mut cluster, "sent");
    raise(&mut cluster, "after");
    assert!(cluster.take("x").is_none());
    assert_eq!(
        (counts(&cluster), cluster.live("x").updated_at),
        ((4, 0), ended)
    );

    rewind(&mut cluster, "x");
    assert_eq!(
        inbox(&mut cluster),
        ["during", "addressed", "sent", "after"]
    );
    assert_eq!(cluster.live("x").late_events, LateEvents::default());
    cluster.turn("x", vec![(9, complete(Status::Failed))]);
    rewind(&mut cluster, "x");
    assert!(inbox(&mut cluster).is_empty());
}

#[test]
fn other_ends_reject_the_events_of_clients_and_keep_all_others() {
    for status in [Status::Completed, Status::Terminated] {
        let (mut cluster, turn) = leased(FeatureLevel::CURRENT);
        raise(&mut cluster, "during");
        end(&mut cluster, &turn, status);
        let rejected = Reply::NotRaised(EventObstacle::Ended(status));
        let execution = cluster.live("x").execution.clone();
        assert_eq!(try_raise(&mut cluster, "after", b"1"), rejected);
        assert_eq!(try_raise_for(&mut cluster, execution, "after"), rejected);
        send(&mut cluster, "sent");
        assert_eq!(inbox(&mut cluster), ["during", "sent"]);
        assert_eq!(counts(&cluster), (2, 0));
    }
}

#[test]
fn an_event_for_another_execution_or_a_missing_instance_is_rejected() {
    let mut cluster = failed();
    let old = cluster.live("x").execution.clone();
    rewind(&mut cluster, "x");
    assert_eq!(
        try_raise_for(&mut cluster, old.clone(), "stale"),
        Reply::NotRaised(EventObstacle::OtherExecution)
    );
    let keys = vec![Cluster::key("x")];
    cluster.apply(0, Command::Remove { keys });
    assert_eq!(try_raise_for(&mut cluster, old, "stale"), Reply::NotFound);
}

/// Returns a terminated instance `x` that has kept an event, as the child of the terminated instance `parent`.
fn terminated_child(has_run: bool) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.create("parent", "Job");
    cluster.turn("parent", vec![(1, child("x"))]);
    if has_run {
        cluster.turn("x", vec![]);
    }
    raise(&mut cluster, "approval");
    cluster.raise("parent", "note");
    cluster.terminate_at_once("parent", true);
    cluster
}

#[test]
fn reopening_a_parent_delivers_or_drops_the_events_of_its_child_too() {
    for (has_run, drop_kept_events) in [(true, false), (true, true), (false, false), (false, true)]
    {
        let mut cluster = terminated_child(has_run);
        let names = cluster.subject("x").leftovers.event_names;
        assert_eq!(Vec::from_iter(names), [("approval".to_owned(), 1)]);
        let options = RewindOptions {
            drop_kept_events,
            ..reopen()
        };
        assert_eq!(cluster.rewind_with("parent", options), Reply::Done);
        let started = (!has_run).then_some("ExecutionStarted");
        let event = (!drop_kept_events).then_some("approval");
        let expected = Vec::from_iter(started.into_iter().chain(event));
        assert_eq!(inbox(&mut cluster), expected);
        assert_eq!(cluster.live("parent").inbox.is_empty(), drop_kept_events);
    }
}

#[test]
fn a_reopened_child_that_never_ran_gets_its_events_beyond_the_limits_too() {
    let mut cluster = Cluster::new(1);
    cluster.create("parent", "Job");
    cluster.turn("parent", vec![(1, child("x"))]);
    let mut names = Vec::from_iter((0..20).map(|it| it.to_string()));
    let input = vec![b'x'; 1_000_000];
    for name in &names {
        raise_with(&mut cluster, name, &input);
    }
    cluster.terminate_at_once("parent", true);
    assert_eq!(cluster.rewind_with("parent", reopen()), Reply::Done);
    names.insert(0, "ExecutionStarted".to_owned());
    assert_eq!(inbox(&mut cluster), names);
}

#[test]
fn events_are_dropped_before_the_upgrade() {
    for (level, status) in [
        (FeatureLevel::V0_5, Status::Completed),
        (FeatureLevel::V0_5, Status::Terminated),
        (FeatureLevel::V0_4, Status::Failed),
    ] {
        let (mut cluster, turn) = leased(level);
        raise(&mut cluster, "during");
        end(&mut cluster, &turn, status);
        raise(&mut cluster, "after");
        raise_for_execution(&mut cluster, "addressed");
        assert!(inbox(&mut cluster).is_empty(), "{level:?}, {status:?}");
        assert_eq!(counts(&cluster), (0, 0));
    }
}

#[test]
fn each_timer_fires_between_the_events_from_before_and_after_its_due_time() {
    let (mut cluster, _) = leased(FeatureLevel::CURRENT);
    let timers = [(1, 4), (2, 2), (3, 6), (4, 60)].map(|(id, minutes)| {
        let fire_at = START + MINUTE * minutes;
        (id, Action::CreateTimer { fire_at })
    });
    cluster.turn("x", timers.into());
    raise(&mut cluster, "wake");
    cluster.turn("x", vec![(9, complete(Status::Failed))]);
    cluster.pass(MINUTE);
    for name in ["at 1", "at 3", "at 5"] {
        raise(&mut cluster, name);
        cluster.pass(MINUTE * 2);
    }
    rewind(&mut cluster, "x");
    assert_eq!(
        inbox(&mut cluster),
        ["at 1", "timer 2", "at 3", "timer 1", "at 5", "timer 3"]
    );
}

/// Raises events of these sizes, the first `early` of them during the turn that fails, and rewinds the instance. Checks that it gets
/// the first ones, and returns how many were kept and dropped by the rules of release 0.5.
fn kept_and_dropped(sizes: &[usize], early: usize) -> (u64, u64) {
    let (mut cluster, turn) = leased(FeatureLevel::V0_5);
    let names: Vec<String> = (0..sizes.len()).map(|it| it.to_string()).collect();
    let mut events = names.iter().zip(sizes);
    for (name, size) in events.by_ref().take(early) {
        raise_with(&mut cluster, name, &vec![b'x'; *size]);
    }
    end(&mut cluster, &turn, Status::Failed);
    for (name, size) in events {
        raise_with(&mut cluster, name, &vec![b'x'; *size]);
    }
    let (kept, dropped) = counts(&cluster);
    rewind(&mut cluster, "x");
    assert_eq!(inbox(&mut cluster), names[..kept as usize]);
    (kept, dropped)
}

#[test]
fn a_failed_instance_rejects_the_events_of_clients_beyond_its_limits_and_keeps_all_others() {
    for (size, fitting) in [(1, 5_000), (1_000_000, 16)] {
        let (mut cluster, input) = (failed(), vec![b'x'; size]);
        let mut names = Vec::from_iter((0..fitting).map(|it| it.to_string()));
        for name in &names {
            raise_with(&mut cluster, name, &input);
        }
        let reply = try_raise(&mut cluster, "rejected", &input);
        assert_eq!(reply, Reply::NotRaised(EventObstacle::Full));
        send(&mut cluster, "sent");
        names.push("sent".to_owned());
        rewind(&mut cluster, "x");
        assert_eq!(inbox(&mut cluster), names);
    }
}

#[test]
fn all_events_that_wait_when_an_instance_ends_survive_with_their_blobs() {
    for status in [Status::Failed, Status::Terminated] {
        let (mut cluster, _) = leased(FeatureLevel::CURRENT);
        let (key, change) = (Cluster::key("x"), BlobChange::Enable(true));
        let hub = key.hub;
        cluster.apply(0, Command::Blobs { hub, change });
        cluster.turn("x", vec![]);
        raise(&mut cluster, "wake");
        let turn = cluster.take("x").expect("it has an event");
        let mut names = Vec::from_iter((0..5_003).map(|it| it.to_string()));
        for name in &names {
            let blob = format!("blob:v2:https://account.example/payloads/{name}");
            raise_with(&mut cluster, name, blob.as_bytes());
        }
        cluster.apply(0, Command::Suspend { key, reason: None });
        raise_for_execution(&mut cluster, "addressed");
        names.push("addressed".to_owned());
        end(&mut cluster, &turn, status);
        assert_eq!(counts(&cluster), (5_004, 0));

        assert_eq!(cluster.rewind_with("x", reopen()), Reply::Done);
        assert_eq!(inbox(&mut cluster), names);
        let due = blobs::due(&mut cluster.partitions[0], hub, cluster.now, 10);
        assert!(due.expect("readable").is_empty());
        while cluster.take("x").is_some() {
            cluster.turn("x", vec![]);
        }
        assert!(cluster.partitions[0].lists.is_empty());
    }
}

#[test]
fn before_the_upgrade_events_beyond_the_first_5000_are_dropped_and_counted() {
    for early in [0, 2_500, 5_003] {
        assert_eq!(kept_and_dropped(&[1; 5_003], early), (5_000, 3), "{early}");
    }
}

#[test]
fn before_the_upgrade_once_an_event_exceeds_16_mib_smaller_ones_are_dropped_too() {
    let sizes = [vec![1_000_000; 17], vec![1; 2]].concat();
    for early in [0, 10, 18, 19] {
        assert_eq!(kept_and_dropped(&sizes, early), (16, 3), "{early}");
    }
}

#[test]
fn the_reply_of_a_classic_entity_is_not_kept_as_an_event() {
    const REQUEST: &str = "0f8fad5b-d9cb-469f-a165-70867728950e";
    for (dialect, expected) in [
        (Dialect::ClassicFramework, &["approved"][..]),
        (Dialect::Framework, &[REQUEST, "approved"]),
    ] {
        let mut cluster = failed();
        for instance in cluster.partitions[0].instances.values_mut() {
            instance.dialect = dialect;
        }
        raise_for_execution(&mut cluster, REQUEST);
        raise_for_execution(&mut cluster, "approved");
        rewind(&mut cluster, "x");
        assert_eq!(inbox(&mut cluster), expected);
    }
}

#[test]
fn a_restart_begins_without_the_events() {
    let mut cluster = failed();
    for _ in 0..1_000 {
        raise(&mut cluster, "late");
    }
    assert!(!cluster.partitions[0].lists.is_empty());
    let (key, execution) = (Cluster::key("x"), cluster.fresh());
    cluster.apply(
        0,
        Command::Restart {
            key,
            execution,
            parent_trace: None,
        },
    );
    assert_eq!(inbox(&mut cluster), ["ExecutionStarted"]);
    assert!(cluster.partitions[0].lists.is_empty());
}

#[test]
fn the_blob_of_a_kept_event_survives_the_failure_and_the_rewind_but_not_a_purge() {
    let (mut cluster, turn) = leased(FeatureLevel::CURRENT);
    let key = Cluster::key("x");
    let (hub, change) = (key.hub, BlobChange::Enable(true));
    cluster.apply(0, Command::Blobs { hub, change });
    let tombstones = |cluster: &mut Cluster| {
        let due = blobs::due(&mut cluster.partitions[0], hub, cluster.now, 10);
        due.expect("readable").len()
    };
    raise_with(
        &mut cluster,
        "during",
        b"blob:v2:https://account.example/payloads/1",
    );
    end(&mut cluster, &turn, Status::Failed);
    raise_with(
        &mut cluster,
        "after",
        b"blob:v2:https://account.example/payloads/2",
    );
    let mut rewound = cluster.clone();
    rewind(&mut rewound, "x");
    assert_eq!(tombstones(&mut rewound), 0);
    let targets = vec![PurgeTarget {
        key,
        completed_at: None,
    }];
    cluster.apply(0, Command::Purge { targets });
    assert_eq!(tombstones(&mut cluster), 2);
}

#[test]
fn a_rewind_removes_only_a_suspension_that_has_not_ended() {
    let (mut cluster, turn) = leased(FeatureLevel::CURRENT);
    cluster.respond(&turn, TurnResponse::default());
    let key = Cluster::key("x");
    let suspend = || Command::Suspend {
        key: key.clone(),
        reason: None,
    };
    let resume = Command::Resume {
        key: key.clone(),
        reason: None,
    };
    for command in [suspend(), resume] {
        cluster.apply(0, command);
        cluster.turn("x", vec![]);
    }
    cluster.apply(0, suspend());
    let turn = cluster.take("x").expect("it has a suspension");
    end(&mut cluster, &turn, Status::Failed);
    let suspensions = |cluster: &mut Cluster| {
        let history = cluster.history("x");
        let events = history.iter().map(|it| it.event_type.as_ref());
        Vec::from_iter(events.filter_map(|it| match it? {
            EventType::ExecutionSuspended(_) => Some("suspended"),
            EventType::ExecutionResumed(_) => Some("resumed"),
            _ => None,
        }))
    };
    assert_eq!(
        suspensions(&mut cluster),
        ["suspended", "resumed", "suspended"]
    );
    rewind(&mut cluster, "x");
    assert_eq!(suspensions(&mut cluster), ["suspended", "resumed"]);
    assert_eq!(cluster.live("x").status, Status::Running);
}
