//! Tests the advice for failed instances, and the states of a parent's call.

use longhaul_types::Timestamp;

use super::super::failures::tests::{end_with, history};
use super::*;
use crate::rewind::plan;

const LEVEL: crate::FeatureLevel = crate::FeatureLevel::CURRENT;
const THROWN: &str = "self._generator.throw(error)";
const SENT: &str = "self._generator.send(result)";

fn subject(status: Status, words: &str) -> Subject {
    Subject {
        status,
        events: history(words),
        leftovers: Default::default(),
        late_events: Default::default(),
    }
}

/// Returns the advice in short, and checks that its first choice runs something.
fn advice(words: &str, message: &str, stack: &str) -> String {
    let mut subject = subject(Status::Failed, words);
    subject.events.push(end_with(message, stack));
    let advice = advise(&subject).expect("it has failed");
    let plan = plan(&subject, &advice.options(), LEVEL, Timestamp::EPOCH);
    assert_eq!(
        plan.expect("possible").runs_nothing,
        advice == Advice::FixCode
    );
    let describe = |kind, failed: Step, later: Vec<Repeat>| {
        let later: Vec<&str> = later.iter().map(|it| &*it.name).collect();
        format!("{kind} {} {} {later:?}", failed.name, failed.call)
    };
    match advice {
        Advice::Rewind => "rewind".to_owned(),
        Advice::FixCode => "fix".to_owned(),
        Advice::RewindUnlessUndone { failed, later } => describe("unless", failed, later),
        Advice::RewindOrFromCall { failed, later } => describe("either", failed, later),
        Advice::FromCall {
            failed,
            later,
            is_cause,
        } => describe(if is_cause { "cause" } else { "follows" }, failed, later),
    }
}

#[test]
fn a_rethrown_failure_is_rewound_from_its_call() {
    let alerted = "| start run:1:a | done:1 run:2:b | failed:2:503 other:3 signal:4 | done:3";
    let expected = r#"cause Work 2 ["Other", "get"]"#;
    assert_eq!(
        advice(alerted, "Activity task #2 failed: 503", SENT),
        expected
    );
    assert_eq!(advice(alerted, "the payroll stopped: 503", ""), expected);
    assert_eq!(
        advice(alerted, "KeyError", ""),
        r#"follows Work 2 ["Other", "get"]"#
    );
}

#[test]
fn an_unhandled_failure_needs_a_plain_rewind_and_a_bug_needs_a_fix() {
    let message = "Activity task #1 failed: 503";
    assert_eq!(
        advice("| start run:1 | failed:1", message, THROWN),
        "rewind"
    );
    assert_eq!(advice("| start run:1 | done:1", "KeyError", SENT), "fix");
    let retried = "| start run:1:a | failed:1 delay:2 | fired:2 run:3:a | done:3";
    assert_eq!(advice(retried, "KeyError", SENT), "fix");
}

#[test]
fn the_error_decides_whether_later_steps_have_reacted_to_a_failure() {
    let late = "| start run:1:a run:2:b | failed:2 | done:1 other:3 | done:3";
    let (python, dotnet) = (
        "o: Activity task #2 failed: 503",
        "Task 'Work' (#2) failed with",
    );
    assert_eq!(advice(late, python, THROWN), "rewind");
    assert_eq!(advice(late, python, SENT), r#"cause Work 2 ["Other"]"#);
    assert_eq!(advice(late, python, ""), r#"either Work 2 ["Other"]"#);
    assert_eq!(advice(late, dotnet, ""), r#"either Work 2 ["Other"]"#);
    let at_once = "| start run:1:a run:2:b | failed:2 done:1 other:3 | done:3";
    assert_eq!(advice(at_once, python, THROWN), "rewind");
    assert_eq!(advice(at_once, python, ""), r#"cause Work 2 ["Other"]"#);
}

#[test]
fn a_parent_shows_what_it_has_made_of_its_child() {
    use ParentCallState as State;
    let child = InstanceId::trusted("child");
    for (status, rest, state, has_result) in [
        (Status::Running, "", State::Awaited, true),
        (
            Status::Running,
            "| childfailed:1 delay:2",
            State::Retrying,
            true,
        ),
        (
            Status::Running,
            "| childfailed:1 run:2",
            State::Handled,
            true,
        ),
        (
            Status::Failed,
            "| childfailed:1 run:2 | done:2 end:3",
            State::Handled,
            true,
        ),
        (
            Status::Failed,
            "| childfailed:1 run:2 | done:2 other:3 | failed:3 end:4",
            State::Recovered,
            true,
        ),
        (
            Status::Failed,
            "| childfailed:1 run:2 | failed:2 other:3 | done:3 end:4",
            State::Recovered,
            true,
        ),
        (
            Status::Failed,
            "| childfailed:1 end:2",
            State::Unhandled,
            true,
        ),
        (Status::Failed, "| raised end:2", State::Unhandled, false),
        (Status::Terminated, "end:2", State::Abandoned, false),
    ] {
        let parent = subject(status, &format!("| start child:1 {rest}"));
        let call = parent_call(&parent, &child).expect("it was called");
        assert_eq!(
            (call.state, call.has_result()),
            (state, has_result),
            "{rest}"
        );
    }
    let unrelated = subject(Status::Running, "| start run:1");
    assert_eq!(parent_call(&unrelated, &child), None);
}

#[test]
fn a_signal_of_the_turn_that_failed_may_have_undone_a_step() {
    let signaled = "| start run:1 | failed:1 signal:2";
    let found = advice(signaled, "Activity task #1 failed: 503", THROWN);
    assert_eq!(found, r#"unless Work 1 ["get"]"#);
}

#[test]
fn a_timeout_that_fired_after_the_chosen_call_is_overdue() {
    let overdue = |words| {
        let options = RewindOptions {
            reopen: true,
            ..steps::steps(&history(words))[0].as_start().into()
        };
        let far = Timestamp::EPOCH + std::time::Duration::from_secs(1 << 33);
        plan(&subject(Status::Completed, words), &options, LEVEL, far)
            .expect("possible")
            .overdue_timers
            .len()
    };
    assert_eq!(
        overdue("| start timer:1 run:2 | done:2 other:3 | fired:1 | done:3 end:4"),
        1
    );
    assert_eq!(overdue("| start timer:1 run:2 | fired:1 | done:2 end:3"), 0);
}

#[test]
fn an_attempt_with_an_empty_input_retries_one_without_an_input() {
    let steps = steps::steps(&history(
        "| start run:1 | failed:1 delay:2 | fired:2 run:1: | done:1 run:3 | done:3",
    ));
    assert_eq!(
        Vec::from_iter(steps.iter().map(|it| it.attempts.len())),
        [2, 1]
    );
}
