//! Completed and terminated instances are reopened, and their plans say beforehand what that does.

use std::num::NonZeroU32;
use std::time::Duration;

use longhaul_engine::command::DueTimer;
use longhaul_engine::rewind::{Before, ChildOutcome, FromStep, Obstacle, RewindOptions};
use longhaul_engine::turn::{Action, Decided, TurnResponse};
use longhaul_engine::{Command, Dialect, FeatureLevel, InstanceView, Reply, RequestId, Status};
use longhaul_proto::sidecar::history_event::EventType;

use super::complete;
use super::stage::{ORDER, activity, child, order, reopen, signal};
use crate::support::{Cluster, START, kind_name};

const CURRENT: FeatureLevel = FeatureLevel::CURRENT;

fn from_call(name: &str, call: u32) -> RewindOptions {
    RewindOptions {
        from: Some(FromStep {
            call: NonZeroU32::new(call),
            ..FromStep::first(name)
        }),
        ..reopen()
    }
}

fn kinds(cluster: &mut Cluster, id: &str) -> Vec<&'static str> {
    let kinds = cluster.history(id).into_iter().map(|it| kind_name(&it));
    kinds.filter(|it| *it != "OrchestratorStarted").collect()
}

fn timer(seconds: u64) -> Action {
    let fire_at = START + Duration::from_secs(seconds);
    Action::CreateTimer { fire_at }
}

/// Returns an order that has paid three times, got an approval, and completed.
fn completed() -> Cluster {
    let mut cluster = order(1, CURRENT, vec![activity("Pay")]);
    for id in 1..=3 {
        cluster.finish(ORDER, "Pay", id, Ok(()));
        cluster.turn(
            ORDER,
            Vec::from_iter((id < 3).then(|| (id + 1, activity("Pay")))),
        );
    }
    cluster.raise(ORDER, "Approval");
    cluster.turn(ORDER, vec![(4, complete(Status::Completed))]);
    cluster
}

#[track_caller]
fn check_rejection(mut cluster: Cluster, options: RewindOptions, obstacle: Obstacle) {
    let before = cluster.live(ORDER).clone();
    assert_eq!(cluster.plan(ORDER, &options), Err(obstacle));
    let expected = match obstacle {
        Obstacle::NotFailed(status) => Reply::NotFailed(status),
        _ => Reply::NotRewound(obstacle),
    };
    assert_eq!(cluster.rewind_with(ORDER, options), expected);
    assert_eq!(*cluster.live(ORDER), before);
}

#[test]
fn the_plan_and_the_command_reject_alike() {
    let without_reopen = RewindOptions {
        reopen: false,
        ..from_call("Pay", 1)
    };
    check_rejection(
        completed(),
        without_reopen,
        Obstacle::NotFailed(Status::Completed),
    );
    check_rejection(completed(), reopen(), Obstacle::NeedsStep);
    check_rejection(completed(), from_call("Ship", 0), Obstacle::NoSuchStep);
    check_rejection(
        completed(),
        from_call("Pay", 4),
        Obstacle::NoSuchCall { calls: 3 },
    );
    let mut cluster = order(1, CURRENT, vec![]);
    check_rejection(cluster.clone(), reopen(), Obstacle::Open(Status::Running));
    cluster.terminate_at_once(ORDER, false);
    check_rejection(
        cluster.clone(),
        RewindOptions::default(),
        Obstacle::NotFailed(Status::Terminated),
    );
    // Its history is the same as that of an instance that never ran.
    assert_eq!(cluster.rewind_with(ORDER, reopen()), Reply::Done);
    let mut cluster = Cluster::new(1);
    cluster.create(ORDER, "Order");
    cluster.terminate_at_once(ORDER, false);
    check_rejection(cluster, reopen(), Obstacle::NeverRan);
}

#[test]
fn a_completed_instance_runs_again_from_a_call_with_or_without_its_later_events() {
    for drop_events in [false, true] {
        let mut cluster = completed();
        let mut options = from_call("Pay", 2);
        options.from.as_mut().expect("it is set").drop_events = drop_events;
        let plan = cluster.plan(ORDER, &options).expect("possible");
        let repeats: Vec<_> = plan.repeats.iter().map(|it| (it.call, it.before)).collect();
        assert_eq!(
            repeats,
            [2, 3].map(|it| (NonZeroU32::new(it), Before::Succeeded))
        );
        assert_eq!(
            (plan.kept, plan.dropped_events.len()),
            (1, usize::from(drop_events))
        );
        assert!(!plan.runs_nothing);

        assert_eq!(cluster.rewind_with(ORDER, options), Reply::Done);
        let mut expected = vec!["ExecutionStarted", "TaskScheduled", "TaskCompleted"];
        expected.extend((!drop_events).then_some("EventRaised"));
        expected.push("ExecutionRewound");
        assert_eq!(kinds(&mut cluster, ORDER), expected);
        assert!(cluster.take(ORDER).is_some());
    }
}

#[test]
fn dropping_events_includes_those_that_a_failed_instance_has_kept() {
    let mut cluster = order(1, CURRENT, vec![activity("Pay")]);
    cluster.finish(ORDER, "Pay", 1, Err("down"));
    cluster.turn(ORDER, vec![(2, complete(Status::Failed))]);
    cluster.raise(ORDER, "Approval");
    let from = FromStep {
        drop_events: true,
        ..FromStep::first("Pay")
    };
    assert_eq!(cluster.rewind_with(ORDER, from.into()), Reply::Done);
    assert!(cluster.news(ORDER).is_empty());
}

#[test]
fn a_repeated_request_does_not_reopen_the_instance_again() {
    let mut cluster = completed();
    let options = RewindOptions {
        if_execution: Some(cluster.live(ORDER).execution.clone()),
        ..from_call("Pay", 1)
    };
    let once = Command::Once {
        request: RequestId(1),
        command: Box::new(Command::RewindWith {
            key: Cluster::key(ORDER),
            execution: cluster.fresh(),
            reason: None,
            options: Box::new(options.clone()),
        }),
    };
    assert_eq!(cluster.apply(0, once.clone()).reply, Reply::Done);
    cluster.turn(
        ORDER,
        vec![(1, activity("Pay")), (2, complete(Status::Completed))],
    );
    assert_eq!(cluster.apply(0, once).reply, Reply::Done);
    let rejection = Reply::NotRewound(Obstacle::ExecutionChanged);
    assert_eq!(cluster.rewind_with(ORDER, options), rejection);
    assert_eq!(cluster.live(ORDER).status, Status::Completed);
}

#[test]
fn a_terminated_instance_continues_with_its_unprocessed_results_and_failures() {
    let actions = vec![
        activity("Tax"),
        activity("Pay"),
        activity("Ship"),
        timer(10),
        timer(99),
    ];
    let mut cluster = order(1, CURRENT, actions);
    cluster.finish(ORDER, "Tax", 1, Err("down"));
    let suspend = Command::Suspend {
        key: Cluster::key(ORDER),
        reason: None,
    };
    cluster.apply(0, suspend);
    cluster.turn(ORDER, vec![]);
    cluster.finish(ORDER, "Pay", 2, Ok(()));
    cluster.raise(ORDER, "Kept");
    cluster.terminate_at_once(ORDER, false);
    cluster.raise(ORDER, "Rejected");
    cluster.pass(Duration::from_secs(60));

    let plan = cluster.plan(ORDER, &reopen()).expect("possible");
    let repeats: Vec<_> = plan
        .repeats
        .iter()
        .map(|it| (&*it.name, it.before))
        .collect();
    assert_eq!(repeats, [("Ship", Before::Unknown)]);
    let overdue: Vec<_> = plan.overdue_timers.iter().map(|it| it.due).collect();
    assert_eq!(overdue, [START + Duration::from_secs(10)]);
    assert_eq!(plan.kept, 1);

    assert_eq!(cluster.rewind_with(ORDER, reopen()), Reply::Done);
    assert_eq!(cluster.activities(ORDER), ["Ship"]);
    assert_eq!(cluster.news(ORDER), ["done 2", "EventRaised", "TimerFired"]);
    assert_eq!(cluster.live(ORDER).timers.len(), 1);
    assert_eq!(
        kinds(&mut cluster, ORDER)[6..],
        ["TaskFailed", "ExecutionRewound"]
    );
}

#[test]
fn a_terminated_instance_gets_back_only_the_locks_that_it_had() {
    let (a, b) = ("@account@a", "@account@b");
    let lock = Action::LockEntities {
        section: "section".to_owned(),
        lock_set: vec![a.to_owned(), b.to_owned()],
        position: 0,
        parent: None,
    };
    let unlock = Action::UnlockEntity {
        section: "section".to_owned(),
        parent: None,
        target: a.to_owned(),
    };
    let mut cluster = order(1, CURRENT, vec![lock]);
    cluster.turn(ORDER, vec![(2, unlock)]);
    cluster.terminate_at_once(ORDER, false);
    assert_eq!(cluster.rewind_with(ORDER, reopen()), Reply::Done);
    let is_locked = |id| cluster.entity(id).is_some_and(|it| it.lock.is_some());
    assert_eq!((is_locked(a), is_locked(b)), (false, true));
}

#[test]
fn an_activity_whose_input_is_missing_from_a_clients_history_is_left_to_the_replay() {
    let without_input = Action::ScheduleTask {
        name: "Ship".to_owned(),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    };
    for (dialect, expected) in [
        (Dialect::Portable, &["Pay", "Ship"][..]),
        (Dialect::Framework, &["Pay"]),
    ] {
        let mut cluster = order(1, CURRENT, vec![activity("Pay"), without_input.clone()]);
        let instance = cluster.partitions[0]
            .instances
            .get_mut(&Cluster::key(ORDER));
        instance.expect("it exists").dialect = dialect;
        cluster.terminate_at_once(ORDER, false);
        assert_eq!(cluster.rewind_with(ORDER, reopen()), Reply::Done);
        assert_eq!(cluster.activities(ORDER), expected);
        let scheduled = kinds(&mut cluster, ORDER)
            .into_iter()
            .filter(|it| *it == "TaskScheduled");
        assert_eq!(scheduled.count(), expected.len());
    }
}

/// Returns an order whose child has paid, and is shipping.
fn with_child() -> Cluster {
    let mut cluster = order(1, CURRENT, vec![child("kid")]);
    cluster.turn("kid", vec![(1, activity("Pay"))]);
    cluster.finish("kid", "Pay", 1, Ok(()));
    cluster.turn("kid", vec![(2, activity("Ship"))]);
    cluster
}

/// Reopens the order, and checks that its child continues with the shipment. Returns the outcome that the plan has foretold.
fn revive(mut cluster: Cluster) -> ChildOutcome {
    let plan = cluster.plan(ORDER, &reopen()).expect("possible");
    let view = InstanceView::of(&Cluster::key("kid"), cluster.live("kid"));
    let outcome = plan.children[0].outcome(&cluster.view(ORDER), Some(&view));
    assert_eq!(cluster.rewind_with(ORDER, reopen()), Reply::Done);
    assert_eq!(cluster.activities("kid"), ["Ship"]);
    assert!(kinds(&mut cluster, "kid").contains(&"TaskCompleted"));
    assert!(!cluster.live("kid").is_terminating());
    cluster.finish("kid", "Ship", 2, Ok(()));
    cluster.turn("kid", vec![(3, complete(Status::Completed))]);
    assert_eq!(cluster.news(ORDER), ["child done 1"]);
    outcome
}

#[test]
fn a_terminated_child_continues_when_its_parent_is_reopened() {
    let mut cluster = with_child();
    cluster.terminate_at_once(ORDER, true);
    assert_eq!(revive(cluster), ChildOutcome::Reopened);

    // The child was terminated first, and has failed its parent.
    let mut cluster = with_child();
    cluster.terminate_at_once("kid", false);
    cluster.turn(ORDER, vec![(2, complete(Status::Failed))]);
    assert_eq!(revive(cluster), ChildOutcome::Reopened);

    // The child's termination still waits for a worker.
    let mut cluster = with_child();
    let terminate = Command::Terminate {
        key: Cluster::key(ORDER),
        output: None,
        recurse: true,
    };
    cluster.apply(0, terminate);
    cluster.turn(ORDER, vec![(2, complete(Status::Terminated))]);
    assert_eq!(revive(cluster), ChildOutcome::Continues);
}

const LEDGER: &str = "@ledger@main";

/// Returns an order whose worker has got a termination and then a result, and has gone on with a signal, a child and an activity.
/// Leaders before release 0.6 have recorded such steps.
fn gone_on(level: FeatureLevel, is_recorded: bool, recurse: bool) -> Cluster {
    let mut cluster = order(1, level, vec![activity("Pay")]);
    let (key, output) = (Cluster::key(ORDER), None);
    cluster.apply(
        0,
        Command::Terminate {
            key,
            output,
            recurse,
        },
    );
    cluster.finish(ORDER, "Pay", 1, Ok(()));
    let mut turn = cluster.take(ORDER).expect("ready");
    turn.context.termination.take_if(|_| is_recorded);
    let actions = [
        complete(Status::Terminated),
        signal(LEDGER, "book"),
        child("order:0004"),
        activity("Ship"),
    ];
    let response = TurnResponse {
        actions: (2..)
            .zip(actions)
            .map(|(id, action)| Decided { id, action })
            .collect(),
        ..TurnResponse::default()
    };
    cluster.respond(&turn, response);
    cluster
}

#[test]
fn the_steps_after_a_termination_are_neither_recorded_nor_carried_out() {
    let mut cluster = gone_on(CURRENT, false, false);
    assert_eq!(
        kinds(&mut cluster, ORDER)[2..],
        ["ExecutionTerminated", "TaskCompleted", "ExecutionCompleted"]
    );
    assert!(cluster.instance("order:0004").is_none());
    assert_eq!(cluster.operate(LEDGER, Ok(())), 0);
}

#[test]
fn recorded_steps_after_a_termination_take_effect_once_under_their_new_ids() {
    for recurse in [false, true] {
        let mut cluster = gone_on(CURRENT, true, recurse);
        assert_eq!(cluster.rewind_with(ORDER, reopen()), Reply::Done);
        assert_eq!(
            kinds(&mut cluster, ORDER)[2..],
            ["TaskCompleted", "ExecutionRewound"]
        );
        assert!(cluster.activities(ORDER).is_empty());
        let actions = [
            signal(LEDGER, "book"),
            child("order:0003"),
            activity("Ship"),
        ];
        cluster.turn(ORDER, (2..).zip(actions).collect());
        assert_eq!(cluster.operate(LEDGER, Ok(())), 1);
        assert_eq!(cluster.activities(ORDER), ["Ship"]);
        assert!(cluster.instance("order:0003").is_none());
        cluster.turn("order:0004", vec![(1, complete(Status::Completed))]);
        assert_eq!(cluster.news(ORDER), ["child done 3"]);
    }
}

#[test]
fn the_rules_of_the_previous_release_keep_the_steps_after_a_termination() {
    let mut cluster = gone_on(FeatureLevel::V0_5, true, false);
    assert_eq!(cluster.rewind_with(ORDER, reopen()), Reply::Done);
    assert_eq!(cluster.activities(ORDER), ["Ship"]);
}

#[test]
fn a_child_that_never_ran_starts_with_its_own_input() {
    let mut cluster = order(1, CURRENT, vec![child("kid")]);
    let kid = cluster.partitions[0]
        .instances
        .get_mut(&Cluster::key("kid"));
    kid.expect("it exists").input = Some("17".into());
    cluster.terminate_at_once(ORDER, true);
    assert_eq!(cluster.rewind_with(ORDER, reopen()), Reply::Done);
    let started = cluster.inbox("kid").remove(0).event_type;
    assert!(
        matches!(started, Some(EventType::ExecutionStarted(it)) if it.input.as_deref() == Some("17"))
    );
}

#[test]
fn a_thousand_terminated_trees_complete_without_repeating_a_recorded_result() {
    let mut cluster = Cluster::new(4);
    cluster.set_level(CURRENT);
    let trees: Vec<_> = (0..1_000)
        .map(|n| [format!("order-{n}"), format!("kid-{n}")])
        .collect();
    for [order, kid] in &trees {
        cluster.create(order, "Order");
        cluster.turn(
            order,
            vec![
                (1, activity("Pay")),
                (2, activity("Ship")),
                (3, timer(10)),
                (4, child(kid)),
            ],
        );
        cluster.settle();
        cluster.turn(
            kid,
            vec![(1, activity("Pay")), (2, activity("Ship")), (3, timer(10))],
        );
        // One result is in the history, and the other one in the inbox.
        cluster.finish(order, "Pay", 1, Ok(()));
        cluster.turn(order, vec![]);
        cluster.finish(kid, "Pay", 1, Ok(()));
    }
    // A batch job visits parents and children in any order, while their messages are on their way.
    let mut ids: Vec<&String> = trees.iter().flatten().collect();
    ids.sort_by_key(|id| {
        id.bytes().fold(7_u32, |hash, it| {
            hash.wrapping_mul(2_654_435_761) ^ u32::from(it)
        })
    });
    for id in &ids {
        cluster.terminate_at_once(id, true);
    }
    for id in &ids {
        cluster.rewind_with(id, reopen());
    }
    cluster.settle();
    cluster.pass(Duration::from_secs(10));
    for [order, kid] in &trees {
        for (id, results) in [(kid, 2), (order, 3)] {
            assert_eq!(cluster.activities(id), ["Ship"], "{id}");
            cluster.finish(id, "Ship", 2, Ok(()));
            let (key, instance) = (Cluster::key(id), cluster.live(id));
            let timer = DueTimer {
                key: key.clone(),
                execution: instance.execution.clone(),
                seq: *instance
                    .timers
                    .inline
                    .keys()
                    .next()
                    .expect("it is armed again"),
            };
            cluster.apply(cluster.home(&key), Command::FireTimers(vec![timer]));
            cluster.turn(id, vec![(5, complete(Status::Completed))]);
            cluster.settle();
            let kinds = kinds(&mut cluster, id);
            let count = |end| kinds.iter().filter(|it| it.ends_with(end)).count();
            assert_eq!(
                (count("Completed"), count("Fired"), count("Failed")),
                (results + 1, 1, 0),
                "{id}"
            );
        }
    }
}
