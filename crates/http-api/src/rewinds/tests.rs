//! Tests of the advice, the rejections and the combined plans. The SDK scenarios follow the advice on real instances.

use bytes::Bytes;
use longhaul_engine::Status;
use longhaul_engine::history::event;
use longhaul_engine::rewind::{
    self, Advice, Before, Condition, Obstacle, ParentCall, ParentCallState, Repeat, RewindOptions,
    Step, StepOutcome, WorkKind,
};
use longhaul_http_types::{ErrorCode, PartKind, RewindPlan};
use longhaul_routing::{Parent, RewindRejection};
use longhaul_types::{InstanceId, Timestamp};
use serde_json::json;

use super::advice::{Decision, Plain, Situation};
use super::batch::Combined;
use super::{Wanted, rejections};
use crate::api_error::ApiError;

fn id(text: &str) -> InstanceId {
    InstanceId::trusted(text)
}

/// Returns a history of activities with these names. A name that ends with `!` has failed.
fn history(names: &str) -> Vec<Bytes> {
    let (at, failure) = (Timestamp::EPOCH, event::failure_details("Error", "down"));
    let events = (1..).zip(names.split(' ')).flat_map(|(id, word)| {
        let name = word.trim_end_matches('!');
        let result = match name == word {
            true => event::task_completed(at, id, None),
            false => event::task_failed(at, id, &failure),
        };
        [
            event::task_scheduled(id, at, name, None, None, None, &Default::default()),
            event::orchestrator_started(at),
            result,
        ]
    });
    events.collect()
}

fn steps(names: &str) -> Vec<Step> {
    rewind::steps(&history(names))
}

/// Returns the decision for an instance that has caught its failure, run the steps after it, and rethrown it.
fn rethrown(instance: &str, names: &str) -> Decision {
    let steps = steps(names);
    let failed = steps
        .iter()
        .position(|it| it.outcome == StepOutcome::Failed)
        .expect("one has failed");
    let later = steps[failed + 1..].iter().map(|it| Repeat {
        index: it.attempts[0],
        task_id: 0,
        kind: it.kind,
        name: it.name.clone(),
        version: None,
        target: None,
        call: Some(it.call),
        before: Before::Succeeded,
        condition: Condition::IfReached,
        failure: None,
    });
    let advice = Advice::FromCall {
        failed: steps[failed].clone(),
        later: later.collect(),
        is_cause: true,
    };
    let mut decision = Decision::of(id(instance), advice).expect("a decision");
    decision.find_undoable(&history(names));
    decision
}

fn commands(situation: &Situation, instance: &str) -> Vec<String> {
    let advice = situation.advice("shop", &id(instance)).unwrap_or_default();
    let commands = advice
        .parts()
        .iter()
        .filter(|it| it.kind == PartKind::Command);
    commands
        .map(|it| {
            it.text
                .replace("longhaul instance ", "")
                .replace(" --hub shop", "")
        })
        .collect()
}

#[test]
fn earlier_steps_are_offered_only_if_later_ones_can_have_undone_them() {
    for (names, expected) in [
        (
            "Pay Pay Pay! Alert",
            &["rewind a --from Pay --call 3", "rewind a --from Pay"][..],
        ),
        (
            "Reserve Charge! Release",
            &["rewind a --from Charge --call 1", "rewind a --from Reserve"],
        ),
        ("Charge! Alert", &["rewind a --from Charge --call 1"]),
        ("Reserve Charge!", &["rewind a --from Charge --call 1"]),
    ] {
        let situation = Situation {
            decisions: vec![rethrown("a", names)],
            ..Situation::default()
        };
        assert_eq!(commands(&situation, "a"), expected, "{names}");
        assert_eq!(situation.choices(&id("a")).len(), expected.len(), "{names}");
    }
}

#[test]
fn actions_of_the_failing_turn_need_a_choice_only_if_they_can_have_undone_a_step() {
    for (names, expected) in [
        (
            "Reserve Charge! Release",
            &["rewind a --only-failed", "rewind a --from Reserve"][..],
        ),
        ("Charge! Release", &[]),
    ] {
        let decision = Decision {
            plain: Plain::KeepsLastTurn,
            ..rethrown("a", names)
        };
        let situation = Situation {
            decisions: Vec::from_iter(decision.is_needed().then_some(decision)),
            ..Situation::default()
        };
        assert_eq!(commands(&situation, "a"), expected, "{names}");
    }
}

#[test]
fn a_sub_orchestration_that_needs_a_choice_is_rewound_before_its_parent() {
    let situation = Situation {
        top: Some(id("parent")),
        decisions: vec![rethrown("child", "Charge! Alert")],
        ..Situation::default()
    };
    assert_eq!(
        commands(&situation, "child"),
        ["rewind child --from Charge --call 1", "rewind parent"]
    );
}

#[test]
fn a_parent_that_may_have_compensated_is_decided_before_its_sub_orchestration_is_rewound() {
    let mut parent = rethrown("parent", "Reserve Payment! Release");
    parent.failed.kind = WorkKind::Child;
    let situation = Situation {
        decisions: vec![rethrown("child", "Charge! Alert"), parent],
        ..Situation::default()
    };
    let expected = [
        "rewind parent --from Reserve",
        "rewind child --from Charge --call 1",
        "rewind parent --from Payment --call 1",
    ];
    assert_eq!(commands(&situation, "parent"), expected);
    assert_eq!(
        Vec::from_iter(
            situation
                .choices(&id("a"))
                .into_iter()
                .map(|it| it.instance_id)
        ),
        ["parent", "child", "parent"]
    );
}

#[test]
fn terminated_sub_orchestrations_are_continued() {
    let situation = Situation {
        reopen: true,
        ..Situation::default()
    };
    assert_eq!(commands(&situation, "a"), ["rewind a --reopen"]);
    assert_eq!(situation.choices(&id("a"))[0].reopen, Some(true));
}

#[test]
fn a_loop_that_continues_on_errors_is_said_to_repeat_its_later_calls() {
    let situation = Situation {
        decisions: vec![rethrown("a", "Pay! Pay")],
        ..Situation::default()
    };
    assert_eq!(
        situation.choices(&id("a"))[0].text,
        "Continue from the failed call (this repeats Pay if the code reaches it again)"
    );
}

#[test]
fn a_sub_orchestration_is_left_to_a_parent_that_has_not_failed_with_it() {
    for (status, state, expected) in [
        (
            Status::Running,
            ParentCallState::Retrying,
            "retry parent --force",
        ),
        (Status::Running, ParentCallState::Handled, "why parent"),
        (Status::Failed, ParentCallState::Recovered, "why parent"),
        (
            Status::Completed,
            ParentCallState::Handled,
            "rewind parent --reopen --from Ship --call 1",
        ),
    ] {
        let call = ParentCall {
            step: steps("Ship!").remove(0),
            state,
        };
        let situation = Situation {
            parent: Some(Parent {
                instance: id("parent"),
                status,
                call,
            }),
            decisions: vec![rethrown("child", "Charge! Alert")],
            ..Situation::default()
        };
        assert_eq!(commands(&situation, "child"), [expected]);
        assert_eq!(situation.choices(&id("a")), []);
    }
}

#[test]
fn a_completed_instance_lists_the_steps_to_start_from() {
    let rejection = RewindRejection::Obstacle(Obstacle::NeedsStep);
    let rejection = rejections::describe(
        ("shop", &id("a")),
        &RewindOptions::default(),
        rejection,
        &steps("Reserve Pay Pay"),
    );
    assert_eq!(
        rejection.hint_text(),
        Some("add --from with one of its steps: Reserve and Pay (2 calls)")
    );
}

#[test]
fn options_that_need_a_step_or_contradict_each_other_are_rejected() {
    let from = || Wanted {
        from: Some("Pay".to_owned()),
        ..Wanted::default()
    };
    for (wanted, expected) in [
        (
            Wanted {
                call: Some(2),
                reopen: true,
                ..Wanted::default()
            },
            Some("call requires from"),
        ),
        (
            Wanted {
                drop_events: true,
                ..Wanted::default()
            },
            None,
        ),
        (
            Wanted {
                only_failed: true,
                ..from()
            },
            Some("from and onlyFailed cannot be combined"),
        ),
        (
            Wanted {
                call: Some(0),
                ..from()
            },
            Some("calls are numbered from 1"),
        ),
        (
            Wanted {
                call: Some(1),
                failed_call: true,
                ..from()
            },
            Some("call and failedCall cannot be combined"),
        ),
        (
            Wanted {
                call: Some(1),
                drop_events: true,
                reopen: true,
                ..from()
            },
            None,
        ),
    ] {
        assert_eq!(
            wanted.check_fields().err().as_ref().map(ApiError::message),
            expected
        );
    }
}

#[test]
fn plans_are_combined_by_step_and_by_kind_of_warning() {
    let plan = json!({
        "asOf": "2026-01-01T00:00:00Z", "subOrchestrations": [], "kept": 0,
        "activities": [{"taskId": 1, "name": "Pay", "outcome": "succeeded"}, {"taskId": 2, "name": "Pay", "outcome": "failed"}],
        "warnings": [{"kind": "repeats", "text": "", "textParts": []}],
    });
    let plan: RewindPlan = serde_json::from_str(&plan.to_string()).expect("a plan");
    let mut combined = Combined::default();
    combined.add("a", Ok(plan.clone()));
    combined.add("b", Err(ApiError::invalid("no such step")));
    combined.add("c", Err(ApiError::new(ErrorCode::Unavailable, "no leader")));
    combined.add("d", Ok(plan));
    let rewinds = combined.finish();
    assert_eq!(
        (
            rewinds.checked,
            rewinds.steps[0].count,
            rewinds.steps[0].succeeded
        ),
        (3, 4, 2)
    );
    let warnings = rewinds
        .warnings
        .iter()
        .map(|it| (&*it.warning.kind, it.count, &*it.instance_id));
    assert_eq!(
        Vec::from_iter(warnings),
        [("repeats", 2, "a"), ("skipped", 1, "b")]
    );
}
