//! Turns that a client asks for, although no message waits.

use longhaul_engine::early::takes_early_turns;
use longhaul_engine::effects::Outcome;
use longhaul_engine::history::event;
use longhaul_engine::turn::{Action, TurnResponse};
use longhaul_engine::{Command, Dialect, Effect, Reply, Status};

use crate::support::{Cluster, START, kind_name};

/// Creates an instance that has had its first turn, and waits.
fn waiting() -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.create("x", "Job");
    cluster.turn("x", Vec::new());
    cluster
}

fn force(cluster: &mut Cluster) -> Outcome {
    let key = Cluster::key("x");
    cluster.apply(0, Command::ForceTurn { key })
}

fn raise(cluster: &mut Cluster) {
    let (key, event) = (Cluster::key("x"), event::event_raised(START, "Go", None));
    cluster.apply(0, Command::RaiseEvent { key, event });
}

fn complete() -> Vec<(i32, Action)> {
    let complete = Action::Complete {
        status: Status::Completed,
        result: None,
        failure: None,
    };
    vec![(1, complete)]
}

#[test]
fn a_forced_turn_has_no_new_events_and_its_actions_count() {
    let mut cluster = waiting();
    assert!(cluster.take("x").is_none());
    let outcome = force(&mut cluster);
    assert_eq!(outcome.reply, Reply::Done);
    assert!(matches!(outcome.effects[..], [Effect::TurnReady { .. }]));
    assert!(!takes_early_turns(cluster.live("x")));
    assert!(cluster.take("x").expect("forced").new.is_empty());
    cluster.turn("x", complete());
    let history = cluster.history("x");
    let added: Vec<_> = history[2..].iter().map(kind_name).collect();
    assert_eq!(added, ["OrchestratorStarted", "ExecutionCompleted"]);
}

#[test]
fn several_requests_force_one_turn() {
    let mut cluster = waiting();
    force(&mut cluster);
    force(&mut cluster);
    cluster.turn("x", Vec::new());
    assert!(cluster.take("x").is_none());
    assert!(takes_early_turns(cluster.live("x")));
}

#[test]
fn a_turn_that_is_under_way_stays_valid() {
    let mut cluster = waiting();
    raise(&mut cluster);
    let turn = cluster.take("x").expect("an event waits");
    force(&mut cluster);
    assert_eq!(
        cluster.respond(&turn, TurnResponse::default()).reply,
        Reply::Done
    );
    assert!(cluster.inbox("x").is_empty());
}

#[test]
fn only_a_running_instance_of_a_portable_sdk_is_replayed() {
    assert_eq!(force(&mut Cluster::new(1)).reply, Reply::NotFound);
    let mut pending = Cluster::new(1);
    pending.create("x", "Job");
    let mut suspending = waiting();
    let (key, reason) = (Cluster::key("x"), None);
    suspending.apply(0, Command::Suspend { key, reason });
    let mut suspended = suspending.clone();
    suspended.turn("x", Vec::new());
    let mut ended = waiting();
    raise(&mut ended);
    ended.turn("x", complete());
    let mut functions = waiting();
    for instance in functions.partitions[0].instances.values_mut() {
        instance.dialect = Dialect::Framework;
    }
    for mut cluster in [pending, suspending, suspended, ended, functions] {
        let before = cluster.live("x").clone();
        let outcome = force(&mut cluster);
        assert_eq!((outcome.reply, outcome.effects), (Reply::Rejected, vec![]));
        assert_eq!(*cluster.live("x"), before);
    }
}
