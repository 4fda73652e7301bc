//! Tests which time is used for what, in a partition whose time is an hour ahead of the real time.

use std::time::Duration;

use longhaul_engine::command::{CreateInstance, DueTimer, ReusePolicy};
use longhaul_engine::dispatch::{Turn, take_turn};
use longhaul_engine::history::event::event_raised;
use longhaul_engine::message::Creation;
use longhaul_engine::turn::{Action, Decided, OperationRequest, TurnResponse, decide};
use longhaul_engine::{Command, Effect, Now, Reply, apply};
use longhaul_types::Timestamp;

use crate::support::{Cluster, START};

const HOUR: Duration = Duration::from_secs(3_600);

/// Returns the time after this number of seconds since the start, in real time.
fn after(seconds: u64) -> Now {
    Now {
        at: START + HOUR + Duration::from_secs(seconds),
        ahead: HOUR,
    }
}

fn real(seconds: u64) -> Timestamp {
    after(seconds).real()
}

fn apply_at(cluster: &mut Cluster, now: Now, command: Command) -> Vec<Effect> {
    let outcome = apply(&mut cluster.partitions[0], now, command).expect("memory does not fail");
    assert_eq!(outcome.reply, Reply::Done);
    outcome.effects
}

fn create(cluster: &mut Cluster, now: Now, scheduled_start: Option<Timestamp>) -> Vec<Effect> {
    let creation = Creation {
        scheduled_start,
        ..cluster.creation("Job")
    };
    let create = CreateInstance {
        key: Cluster::key("x"),
        creation,
        reuse: ReusePolicy::Default,
        retry_window: Duration::ZERO,
    };
    apply_at(cluster, now, Command::CreateInstance(Box::new(create)))
}

fn take(cluster: &mut Cluster, now: Now) -> Option<Turn> {
    let key = Cluster::key("x");
    take_turn(&mut cluster.partitions[0], &key, now, false).expect("readable")
}

fn respond(cluster: &mut Cluster, now: Now, turn: &Turn, action: Action) -> Vec<Effect> {
    let response = TurnResponse {
        actions: vec![Decided { id: 1, action }],
        ..TurnResponse::default()
    };
    let turn = decide(&turn.context, response, now, &mut || cluster.fresh());
    apply_at(cluster, now, Command::CompleteTurn(Box::new(turn)))
}

#[test]
fn an_instance_is_dated_by_the_real_time() {
    let mut cluster = Cluster::new(1);
    create(&mut cluster, after(0), None);
    assert_eq!(cluster.live("x").created_at, real(0));
    let end = Command::Terminate {
        key: Cluster::key("x"),
        output: None,
        recurse: false,
    };
    apply_at(&mut cluster, after(5), end);
    let instance = cluster.live("x");
    assert_eq!(instance.completed_at, Some(real(5)));
    assert_eq!(instance.updated_at, real(5));
}

#[test]
fn a_planned_start_waits_for_the_real_time() {
    let mut cluster = Cluster::new(1);
    let effects = create(&mut cluster, after(0), Some(real(60)));
    let key = Cluster::key("x");
    let armed = Effect::StartArmed { key, at: real(60) };
    assert!(effects.contains(&armed), "{effects:?}");
    assert!(take(&mut cluster, after(59)).is_none());
    assert!(take(&mut cluster, after(60)).is_some());
}

/// Creates an instance whose first turn began when the clock was an hour ahead, which was not known then. The turn is
/// committed when the clock is right again.
fn with_a_turn_from_before(cluster: &mut Cluster) {
    let unknown = Now::from(after(0).at);
    create(cluster, unknown, None);
    let turn = take(cluster, unknown).expect("ready");
    let fire_at = turn.context.started_at + Duration::from_secs(10);
    respond(cluster, after(2), &turn, Action::CreateTimer { fire_at });
    let raise = Command::RaiseEvent {
        key: Cluster::key("x"),
        event: event_raised(real(2), "Go", None),
    };
    apply_at(cluster, after(2), raise);
}

#[test]
fn an_instance_has_the_real_time_unless_its_time_would_go_back() {
    let mut cluster = Cluster::new(1);
    create(&mut cluster, after(0), None);
    let turn = take(&mut cluster, after(1)).expect("ready");
    assert_eq!(turn.context.started_at, real(1));

    let mut cluster = Cluster::new(1);
    with_a_turn_from_before(&mut cluster);
    let turn = take(&mut cluster, after(3)).expect("ready");
    assert_eq!(turn.context.started_at, after(3).at);
}

#[test]
fn a_timer_waits_by_the_time_of_its_instance() {
    let mut new = Cluster::new(1);
    create(&mut new, after(0), None);
    let turn = take(&mut new, after(1)).expect("ready");
    let fire_at = turn.context.started_at + Duration::from_secs(10);
    respond(&mut new, after(2), &turn, Action::CreateTimer { fire_at });
    assert!(new.live("x").inbox.is_empty(), "it is not due for long");
    assert_eq!(new.live("x").timers.len(), 1);

    let mut old = Cluster::new(1);
    with_a_turn_from_before(&mut old);
    let instance = old.live("x");
    let due = DueTimer {
        key: Cluster::key("x"),
        execution: instance.execution.clone(),
        seq: *instance.timers.inline.keys().next().expect("it waits"),
    };
    for (second, waiting) in [(9, 1), (10, 2)] {
        let fire = Command::FireTimers(vec![due.clone()]);
        apply_at(&mut old, after(second), fire);
        assert_eq!(old.live("x").inbox.len(), waiting, "after {second} s");
    }
}

#[test]
fn a_signal_that_an_orchestrator_plans_by_its_clock_comes_when_it_should() {
    for from_before in [false, true] {
        let mut cluster = Cluster::new(1);
        match from_before {
            false => drop(create(&mut cluster, after(0), None)),
            true => with_a_turn_from_before(&mut cluster),
        }
        let turn = take(&mut cluster, after(3)).expect("ready");
        let signal = Action::EntityOperation(OperationRequest {
            call: false,
            target: "@counter@a".into(),
            request_id: "request".into(),
            operation: "add".into(),
            input: None,
            scheduled: Some(turn.context.started_at + Duration::from_secs(30)),
        });
        let effects = respond(&mut cluster, after(3), &turn, signal);
        let due = effects.iter().find_map(|effect| match effect {
            Effect::OperationArmed { due, .. } => Some(*due),
            _ => None,
        });
        assert_eq!(due, Some(real(33)));
    }
}

#[test]
fn a_begun_instance_continues_if_the_clock_is_set_back_before_its_scheduled_start() {
    let mut cluster = Cluster::new(1);
    let ahead = Now::from(after(60).at);
    create(&mut cluster, ahead, Some(ahead.at));
    let turn = take(&mut cluster, ahead).expect("it is time");
    let fire_at = turn.context.started_at + Duration::from_secs(10);
    respond(&mut cluster, ahead, &turn, Action::CreateTimer { fire_at });
    let raise = Command::RaiseEvent {
        key: Cluster::key("x"),
        event: event_raised(real(61), "Go", None),
    };
    let effects = apply_at(&mut cluster, after(61), raise);
    let offered = |effect: &Effect| matches!(effect, Effect::TurnReady { .. });
    assert!(effects.iter().any(offered), "{effects:?}");
    assert!(take(&mut cluster, after(61)).is_some());
}
