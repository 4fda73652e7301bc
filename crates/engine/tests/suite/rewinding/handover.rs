//! A rewound execution takes over open entity calls and the actions of the turn that failed, instead of repeating them.

use longhaul_engine::rewind::{Before, Condition, RewindOptions, WorkKind};
use longhaul_engine::turn::Action;
use longhaul_engine::{FeatureLevel, Reply, Status};
use longhaul_proto::sidecar::history_event::EventType;

use super::complete;
use super::stage::{ORDER, activity, call, child, order, reopen, signal};
use crate::support::Cluster;

const LEDGER: &str = "@ledger@1";

fn rewind(cluster: &mut Cluster) {
    assert_eq!(
        cluster.rewind_with(ORDER, RewindOptions::default()),
        Reply::Done
    );
}

/// Returns a failed order whose call waits at an entity in another partition, and that entity.
fn failed_while_calling(level: FeatureLevel) -> (Cluster, String) {
    let probe = Cluster::new(2);
    let mut entities = (0..).map(|n| format!("@account@{n}"));
    let is_remote = |it: &String| probe.home(&Cluster::key(it)) != probe.home(&Cluster::key(ORDER));
    let entity = entities.find(is_remote).expect("there are two partitions");
    let mut cluster = order(2, level, vec![call(&entity, "book"), activity("Check")]);
    cluster.settle();
    cluster.finish(ORDER, "Check", 2, Err("down"));
    cluster.turn(ORDER, vec![(3, complete(Status::Failed))]);
    (cluster, entity)
}

#[test]
fn a_call_whose_result_is_on_its_way_does_not_run_again() {
    for (level, again) in [(FeatureLevel::CURRENT, 0), (FeatureLevel::V0_4, 1)] {
        let (mut cluster, entity) = failed_while_calling(level);
        assert_eq!(cluster.operate(&entity, Ok(())), 1);
        rewind(&mut cluster);
        cluster.settle();
        assert_eq!(cluster.operate(&entity, Ok(())), again);
        cluster.settle();
        assert_eq!(cluster.news(ORDER), ["EntityOperationCompleted"]);
        assert_eq!(cluster.live(ORDER).handover, None);
    }
}

#[test]
fn a_call_that_ends_while_it_is_being_checked_does_not_run_again() {
    let (mut cluster, entity) = failed_while_calling(FeatureLevel::CURRENT);
    rewind(&mut cluster);
    assert_eq!(cluster.operate(&entity, Ok(())), 1);
    // Another termination and rewind do not lose the result either.
    cluster.terminate_at_once(ORDER, false);
    assert_eq!(cluster.rewind_with(ORDER, reopen()), Reply::Done);
    cluster.settle();
    assert_eq!(cluster.operate(&entity, Ok(())), 0);
    assert_eq!(cluster.news(ORDER), ["EntityOperationCompleted"]);
}

#[test]
fn a_call_that_is_pending_or_has_failed_runs_once_more_before_the_next_turn() {
    for has_failed in [false, true] {
        let (mut cluster, entity) = failed_while_calling(FeatureLevel::CURRENT);
        if has_failed {
            cluster.operate(&entity, Err("down"));
        }
        rewind(&mut cluster);
        assert!(
            cluster.take(ORDER).is_none(),
            "later operations must not overtake the call"
        );
        cluster.settle();
        assert!(cluster.take(ORDER).is_some());
        assert_eq!(cluster.operate(&entity, Ok(())), 1);
        cluster.settle();
        assert_eq!(cluster.news(ORDER), ["EntityOperationCompleted"]);
    }
}

/// Returns an order that has failed in a turn with these further actions, whose ids begin with 2.
fn failed_with(level: FeatureLevel, actions: Vec<Action>) -> Cluster {
    let mut cluster = order(1, level, vec![activity("Check")]);
    cluster.finish(ORDER, "Check", 1, Err("down"));
    let actions = actions.into_iter().chain([complete(Status::Failed)]);
    cluster.turn(ORDER, (2..).zip(actions).collect());
    cluster
}

/// Takes the first turn after the rewind, which schedules the failed activity and decides these actions.
fn replay(cluster: &mut Cluster, actions: Vec<Action>) {
    let actions = [activity("Check")].into_iter().chain(actions);
    cluster.turn(ORDER, (1..).zip(actions).collect());
}

#[test]
fn signals_and_events_of_the_failing_turn_are_not_sent_again() {
    let actions = || {
        let event = Action::SendEvent {
            instance: "other".to_owned(),
            name: "Shipped".to_owned(),
            data: None,
        };
        vec![signal(LEDGER, "book"), event]
    };
    for (level, times) in [(FeatureLevel::CURRENT, 1), (FeatureLevel::V0_4, 2)] {
        let mut cluster = order(1, level, vec![activity("Check")]);
        cluster.create("other", "Other");
        cluster.finish(ORDER, "Check", 1, Err("down"));
        let failing = actions().into_iter().chain([complete(Status::Failed)]);
        cluster.turn(ORDER, (2..).zip(failing).collect());
        let plan = cluster
            .plan(ORDER, &RewindOptions::default())
            .expect("it has failed");
        let listed: Vec<_> = plan
            .repeats
            .iter()
            .map(|it| (it.kind, it.before, it.condition))
            .collect();
        let condition = Condition::IfReachedLater;
        let expected = [
            (WorkKind::Activity, Before::Failed, Condition::Always),
            (WorkKind::Signal, Before::Succeeded, condition),
            (WorkKind::SentEvent, Before::Succeeded, condition),
        ];
        // Plans know only the current rules.
        assert_eq!(listed, expected);

        rewind(&mut cluster);
        replay(&mut cluster, actions());
        assert_eq!(cluster.operate(LEDGER, Ok(())), times);
        assert_eq!(cluster.news("other").len(), 1 + times);
        assert_eq!(cluster.live(ORDER).handover, None);
    }
}

#[test]
fn other_signals_and_those_of_later_turns_are_sent() {
    let mut cluster = failed_with(
        FeatureLevel::CURRENT,
        vec![signal(LEDGER, "book"), signal(LEDGER, "close")],
    );
    cluster.operate(LEDGER, Ok(()));
    rewind(&mut cluster);
    replay(
        &mut cluster,
        vec![
            signal(LEDGER, "book"),
            signal(LEDGER, "book"),
            signal(LEDGER, "note"),
        ],
    );
    assert_eq!(cluster.operate(LEDGER, Ok(())), 2);
    cluster.finish(ORDER, "Check", 1, Ok(()));
    cluster.turn(ORDER, vec![(5, signal(LEDGER, "close"))]);
    assert_eq!(cluster.operate(LEDGER, Ok(())), 1);
}

#[test]
fn an_activity_of_the_failing_turn_runs_once_whenever_it_succeeds() {
    for moment in 0..3 {
        // The replay lacks the report of the failure, so the activity gets a lower action id.
        let mut cluster = failed_with(
            FeatureLevel::CURRENT,
            vec![signal(LEDGER, "report"), activity("Ship")],
        );
        let ship_at = |cluster: &mut Cluster, now| {
            if now == moment {
                cluster.finish(ORDER, "Ship", 3, Ok(()));
            }
        };
        ship_at(&mut cluster, 0);
        rewind(&mut cluster);
        ship_at(&mut cluster, 1);
        assert!(cluster.news(ORDER).is_empty());
        replay(&mut cluster, vec![activity("Ship")]);
        ship_at(&mut cluster, 2);
        assert_eq!(cluster.activities(ORDER), ["Check"], "{moment}");
        assert_eq!(cluster.news(ORDER), ["done 2"], "{moment}");
    }
}

#[test]
fn an_activity_of_the_failing_turn_runs_again_if_it_has_failed() {
    let mut cluster = failed_with(FeatureLevel::CURRENT, vec![activity("Ship")]);
    cluster.finish(ORDER, "Ship", 2, Err("down"));
    rewind(&mut cluster);
    replay(&mut cluster, vec![activity("Ship")]);
    assert_eq!(cluster.activities(ORDER), ["Check", "Ship"]);
}

#[test]
fn a_call_of_the_failing_turn_runs_once_whenever_it_succeeds() {
    for moment in 0..3 {
        let mut cluster = failed_with(FeatureLevel::CURRENT, vec![call(LEDGER, "book")]);
        let mut runs = 0;
        for now in 0..3 {
            if now >= moment {
                runs += cluster.operate(LEDGER, Ok(()));
            }
            match now {
                0 => rewind(&mut cluster),
                1 => replay(&mut cluster, vec![call(LEDGER, "book")]),
                _ => {}
            }
        }
        assert_eq!(runs, 1, "{moment}");
        assert_eq!(
            cluster.news(ORDER),
            ["EntityOperationCompleted"],
            "{moment}"
        );
    }
}

#[test]
fn a_child_of_the_failing_turn_runs_once_even_if_its_id_is_derived_from_the_execution() {
    for (id, ends_early) in [("kid", false), ("kid", true), ("", false), ("", true)] {
        let mut cluster = failed_with(FeatureLevel::CURRENT, vec![child(id)]);
        let kid = match id {
            "" => format!("{}:0002", cluster.live(ORDER).execution),
            id => id.to_owned(),
        };
        let execution = cluster.live(&kid).execution.clone();
        let end =
            |cluster: &mut Cluster| cluster.turn(&kid, vec![(1, complete(Status::Completed))]);
        if ends_early {
            end(&mut cluster);
        }
        rewind(&mut cluster);
        replay(&mut cluster, vec![child(id)]);
        if !ends_early {
            end(&mut cluster);
        }
        assert_eq!(cluster.news(ORDER), ["child done 2"]);
        assert_eq!(cluster.live(&kid).execution, execution);
        assert_eq!(cluster.partitions[0].instances.len(), 2);
        let last = cluster.history(ORDER).pop().and_then(|it| it.event_type);
        assert!(
            matches!(last, Some(EventType::SubOrchestrationInstanceCreated(it)) if it.instance_id == kid)
        );
    }
}

#[test]
fn withdrawn_actions_outlast_a_replay_that_fails_before_it_reaches_them() {
    let mut cluster = failed_with(FeatureLevel::CURRENT, vec![signal(LEDGER, "book")]);
    rewind(&mut cluster);
    cluster.turn(ORDER, vec![(1, complete(Status::Failed))]);
    rewind(&mut cluster);
    replay(&mut cluster, vec![signal(LEDGER, "book")]);
    assert_eq!(cluster.operate(LEDGER, Ok(())), 1);
}

#[test]
fn a_running_activity_follows_its_action_when_the_last_timer_of_a_retry_policy_is_removed() {
    let mut cluster = order(
        1,
        FeatureLevel::CURRENT,
        vec![activity("Check"), activity("Pack")],
    );
    cluster.finish(ORDER, "Check", 1, Err("down"));
    let fire_at = cluster.now;
    cluster.turn(ORDER, vec![(3, Action::CreateTimer { fire_at })]);
    cluster.turn(ORDER, vec![]);
    cluster.finish(ORDER, "Pack", 2, Ok(()));
    cluster.turn(ORDER, vec![(4, activity("Ship"))]);
    cluster.raise(ORDER, "Go");
    let failure =
        longhaul_engine::history::event::failure_details("E", "Task 'Check' (#1) failed with down");
    let end = Action::Complete {
        status: Status::Failed,
        result: None,
        failure: Some(failure),
    };
    cluster.turn(ORDER, vec![(5, end)]);
    let plan = cluster
        .plan(ORDER, &RewindOptions::default())
        .expect("it has failed");
    assert_eq!((plan.repeats.len(), plan.running), (1, 1));
    rewind(&mut cluster);
    assert_eq!(cluster.activities(ORDER), ["Ship"]);
    cluster.finish(ORDER, "Ship", 4, Ok(()));
    assert_eq!(cluster.news(ORDER), ["done 3"]);
}
