//! Cancellations of code that may already be compensating.

use std::time::Duration;

use super::*;

#[test]
fn compensation_is_not_interrupted() {
    let direct = (vec![call(2, "Undo")], false);
    let with_timeout = (vec![call(2, "Undo"), timer(3)], false);
    let after_pause = (vec![call(2, "Undo")], true);
    for (actions, pauses) in [direct, with_timeout, after_pause] {
        let mut stage = Stage::with(vec![call(1, "Pay")]);
        stage.fail("x", 1);
        if pauses {
            stage.act("x", vec![timer(3)]);
            stage.fire("x", 3);
        }
        stage.act("x", actions);
        stage.cancel("x");
        assert_eq!(stage.phase("x"), Some(Phase::Deferred));
        assert_eq!((stage.news("x").len(), stage.activities("x").len()), (0, 1));
        let mut forced = stage.clone();
        assert_eq!(forced.outlook("x", true).outlook, Outlook::FailsCalls);
        forced.run("x", request("x", true));
        assert_eq!(forced.news("x"), [EVENT, "2 canceled: never started"]);
        stage.succeed("x", 2);
        stage.act("x", vec![end(4, Status::Failed)]);
        assert_eq!(stage.view("x").status, Status::Failed);
    }
}

/// Returns an instance that has caught a failure, and was canceled while its next call ran.
fn deferred_with(next: (i32, Action)) -> Stage {
    let mut stage = Stage::with(vec![call(1, "Mail")]);
    stage.fail("x", 1);
    stage.act("x", vec![next]);
    stage.cancel("x");
    assert_eq!(stage.phase("x"), Some(Phase::Deferred));
    assert_eq!(stage.news("x"), NONE);
    stage
}

#[test]
fn a_deferred_event_follows_the_last_call_and_precedes_an_approval() {
    let mut stage = deferred_with(call(2, "Book"));
    stage.succeed("x", 2);
    assert_eq!(stage.news("x"), ["2 completed"]);
    stage.act("x", vec![child(3, "part")]);
    assert_eq!(stage.news("x"), NONE);
    stage.act("part", vec![end(1, Status::Completed)]);
    // The approval arrives before the leader has looked at this turn.
    stage.turn("x", vec![timer(4)]);
    let key = Cluster::key("x");
    let event = event::event_raised(START, "Approved", None);
    stage.only("x", Command::RaiseEvent { key, event });
    assert_eq!(stage.news("x"), NONE);
    stage.lead();
    assert_eq!(stage.news("x"), [EVENT]);
    stage.act("x", Vec::new());
    assert_eq!(stage.news("x"), ["Approved"]);
    stage.act("x", Vec::new());
    assert_eq!(stage.news("x"), NONE);
}

#[test]
fn a_deferred_event_waits_for_a_retry() {
    let mut stage = deferred_with(call(2, "Book"));
    stage.fail("x", 2);
    stage.act("x", vec![timer(3)]);
    assert_eq!(stage.news("x"), NONE);
    stage.fire("x", 3);
    stage.act("x", vec![call(4, "Book")]);
    stage.succeed("x", 4);
    stage.act("x", Vec::new());
    assert_eq!(stage.news("x"), [EVENT]);
}

#[test]
fn the_deadline_of_an_approval_does_not_hold_back_a_deferred_event() {
    let mut stage = deferred_with(call(2, "Text"));
    stage.fail("x", 2);
    let fire_at = START + Duration::from_secs(4_000);
    stage.act("x", vec![(3, Action::CreateTimer { fire_at })]);
    assert_eq!(stage.news("x"), [EVENT]);
}

#[test]
fn a_withdrawal_takes_back_a_deferred_event() {
    let mut stage = deferred_with(call(2, "Book"));
    resume(&mut stage);
    stage.succeed("x", 2);
    assert_eq!(stage.news("x"), ["2 completed"]);
    stage.act("x", Vec::new());
    assert_eq!((stage.phase("x"), stage.news("x").len()), (None, 0));
}

#[test]
fn the_timeout_of_a_compensation_is_no_backoff() {
    let mut retried = Stage::with(vec![call(1, "Pay")]);
    retried.fail("x", 1);
    retried.act("x", vec![timer(2)]);
    retried.fire("x", 2);
    retried.act("x", vec![call(3, "Pay")]);
    let mut fanned_out = Stage::with(vec![call(2, "Book"), call(3, "Pay")]);
    fanned_out.succeed("x", 2);
    for mut stage in [retried, fanned_out] {
        stage.fail("x", 3);
        stage.act("x", vec![call(4, "Undo"), timer(5)]);
        stage.cancel("x");
        assert_eq!(stage.phase("x"), Some(Phase::Deferred));
        assert_eq!(stage.activities("x").len(), 1);
    }
}

#[test]
fn a_timer_that_is_no_backoff_runs_to_its_end() {
    for has_other_call in [false, true] {
        let other = has_other_call.then(|| call(2, "Book"));
        let mut stage = Stage::with([call(1, "Mail")].into_iter().chain(other).collect());
        stage.fail("x", 1);
        stage.act("x", vec![timer(3)]);
        let (history, timers) = (stage.history("x"), stage.timers("x"));
        stage.cancel("x");
        assert_eq!(stage.news("x"), ["3 fired"]);
        stage.act("x", vec![call(4, "Charge")]);
        assert_eq!(stage.phase("x"), Some(Phase::Deferred));
        assert_eq!((stage.history("x"), stage.timers("x")), (history, timers));
        assert_eq!(stage.activities("x").len(), 0);
        if has_other_call {
            assert_eq!(stage.news("x"), ["2 canceled: never started"]);
            stage.act("x", Vec::new());
        }
        assert_eq!(stage.news("x"), [EVENT]);
        stage.act("x", Vec::new());

        let mut forced = stage.clone();
        forced.run("x", request("x", true));
        assert_eq!(forced.news("x"), ["3 fired"]);
        forced.act("x", vec![call(4, "Charge")]);
        assert_eq!(forced.news("x"), [EVENT, "4 canceled: never started"]);

        stage.fire("x", 3);
        stage.act("x", vec![call(4, "Charge")]);
        assert_eq!(stage.activities("x").len(), 1);
    }
}

#[test]
fn only_a_caught_failure_defers() {
    let mut stage = Stage::with(vec![call(1, "Pay"), call(2, "Book")]);
    stage.fail("x", 1);
    let outlook_after = |actions| {
        let mut stage = stage.clone();
        stage.act("x", actions);
        stage.outlook("x", false).outlook
    };
    assert_eq!(outlook_after(Vec::new()), Outlook::FailsCalls);
    assert_eq!(outlook_after(vec![call(3, "Pay")]), Outlook::FailsCalls);
    let failed = "Pay".into();
    assert_eq!(
        outlook_after(vec![call(3, "Undo")]),
        Outlook::Deferred { failed }
    );
}

#[test]
fn a_forced_cancellation_that_fails_no_call_sends_the_event_twice() {
    for is_deferred_first in [false, true] {
        let mut stage = Stage::with(vec![call(1, "Pay")]);
        stage.fail("x", 1);
        stage.act("x", Vec::new());
        if is_deferred_first {
            stage.cancel("x");
            assert_eq!(stage.news("x"), [EVENT]);
        }
        stage.raise("x", "Approved");
        stage.run("x", request("x", true));
        assert_eq!(stage.news("x"), [EVENT, EVENT]);
        stage.act("x", vec![call(2, "Undo")]);
        assert_eq!(stage.news("x"), ["Approved"]);
    }
}

#[test]
fn force_reaches_a_child_that_has_deferred() {
    let mut stage = Stage::with(vec![child(1, "part")]);
    stage.act("part", vec![call(1, "Pay")]);
    stage.fail("part", 1);
    stage.act("part", vec![call(2, "Fallback")]);
    stage.cancel("x");
    assert_eq!(stage.phase("part"), Some(Phase::Deferred));
    stage.run("x", request("x", true));
    assert_eq!(stage.news("part"), [EVENT, "2 canceled: never started"]);
}
