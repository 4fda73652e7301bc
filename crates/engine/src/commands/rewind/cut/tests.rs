//! Tests which events a rewind from a step removes.

use std::num::NonZeroU32;

use super::super::failures::tests::history;
use super::*;

fn removed(words: &str, status: Status, from: FromStep) -> Result<String, Obstacle> {
    let options = &RewindOptions::from(from);
    let cut = Cut::of(&history(words), status, options, FeatureLevel::CURRENT)?;
    let words: Vec<&str> = words.split_whitespace().collect();
    let removed: Vec<&str> = cut.indexes.into_iter().map(|it| words[it]).collect();
    Ok(removed.join(" "))
}

fn call(name: &str, call: u32) -> FromStep {
    FromStep {
        call: NonZeroU32::new(call),
        ..FromStep::first(name)
    }
}

#[test]
fn a_name_removes_its_first_call_and_all_later_decisions_with_their_results() {
    for (history, step, expected) in [
        (
            "| start run:1 | done:1 other:2 | done:2 timer:3 | fired:3 other:4 | done:4 end:5",
            "Other",
            "other:2 done:2 timer:3 fired:3 other:4 done:4",
        ),
        // Results of earlier steps stay, and external events.
        (
            "| start run:1 timer:2 other:3 | raised done:1 fired:2 | done:3 end:4",
            "Other",
            "other:3 done:3",
        ),
        // A failure that was handled is removed with its compensation.
        (
            "| start child:1 | childfailed:1 call:2 signal:3 | callfailed:2 end:4",
            "Job",
            "child:1 childfailed:1 call:2 signal:3 callfailed:2",
        ),
        // The failure of an earlier step would fail the orchestration again.
        (
            "| start run:1 other:2 | done:2 | failed:1 end:3",
            "Other",
            "run:1 other:2 done:2 failed:1",
        ),
    ] {
        let found = removed(history, Status::Failed, FromStep::first(step));
        assert_eq!(found.as_deref(), Ok(expected), "{history}");
    }
}

#[test]
fn a_single_call_removes_what_began_after_it_ended() {
    for (history, from, expected) in [
        (
            "| start run:1:a | done:1 run:2:b | failed:2 other:3 | done:3 end:4",
            call("Work", 2),
            "run:2:b failed:2 other:3 done:3",
        ),
        // Parallel calls keep their results, unless they have failed as well.
        (
            "| start run:1:a run:2:b run:3:c | failed:3 | failed:1 | done:2 other:4 | done:4 end:5",
            call("Work", 1),
            "run:1:a run:3:c failed:3 failed:1 other:4 done:4",
        ),
        // Earlier attempts stay.
        (
            "| start run:1:a | failed:1 delay:2 | fired:2 run:3:a | failed:3 other:4 | done:4 end:5",
            call("Work", 1),
            "run:3:a failed:3 other:4 done:4",
        ),
        // The failure that the step has reacted to stays.
        (
            "| start run:1:a | failed:1 other:2 | done:2 end:3",
            call("Other", 1),
            "other:2 done:2",
        ),
        // A failed child is rewound rather than started again.
        (
            "| start child:1 | childfailed:1 other:2 | done:2 end:3",
            call("Job", 1),
            "childfailed:1 other:2 done:2",
        ),
        (
            "| start call:1 | callfailed:1 other:2 | done:2 end:3",
            call("get", 1),
            "call:1 callfailed:1 other:2 done:2",
        ),
    ] {
        let found = removed(history, Status::Failed, from);
        assert_eq!(found.as_deref(), Ok(expected), "{history}");
    }
}

#[test]
fn other_failures_stay_unless_the_instance_has_failed() {
    let history = "| start run:1 other:2 | done:2 | failed:1 end:3";
    for status in [Status::Completed, Status::Terminated] {
        let found = removed(history, status, FromStep::first("Other"));
        assert_eq!(found.as_deref(), Ok("other:2 done:2"));
    }
}

#[test]
fn events_after_the_step_are_dropped_unless_a_remaining_decision_follows_them() {
    let history = "| start raised run:1 | raised other:2 | done:2 | raised | done:1 | raised end:3";
    let drop = |from| FromStep {
        drop_events: true,
        ..from
    };
    let found = removed(history, Status::Completed, drop(FromStep::first("Work")));
    let expected = "run:1 raised other:2 done:2 raised done:1 raised";
    assert_eq!(found.as_deref(), Ok(expected));
    let found = removed(history, Status::Completed, drop(call("Work", 1)));
    assert_eq!(found.as_deref(), Ok("run:1 raised done:1 raised"));
}

#[test]
fn a_step_that_the_history_lacks_is_rejected() {
    let history = "| start run:1:a | done:1 run:2:b call:3 | failed:2 end:4";
    for (from, obstacle) in [
        (FromStep::first("Other"), Obstacle::NoSuchStep),
        (FromStep::first("get"), Obstacle::NoSuchStep),
        (call("Other", 1), Obstacle::NoSuchStep),
        (call("Work", 3), Obstacle::NoSuchCall { calls: 2 }),
    ] {
        assert_eq!(removed(history, Status::Failed, from), Err(obstacle));
    }
}

#[test]
fn the_steps_after_the_end_are_removed_with_the_termination() {
    let reopen = RewindOptions {
        reopen: true,
        ..RewindOptions::default()
    };
    let (terminated, failed) = (
        (Status::Terminated, &reopen),
        (Status::Failed, &RewindOptions::default()),
    );
    for (last_turn, (status, options), expected) in [
        (
            "terminated done:1 signal:3 run:4 end:2",
            terminated,
            "terminated signal:3 run:4",
        ),
        ("done:1 terminated run:2 end:3", terminated, "terminated"),
        // The Durable Task Framework records its decisions in the order of their ids.
        (
            "raised terminated done:1 timer:2 end:3 run:4",
            terminated,
            "terminated run:4",
        ),
        // The server has ended the instance.
        ("done:1 run:2 terminated end", terminated, "terminated"),
        (
            "done:1 terminated signal:2 timer:4 end:3",
            failed,
            "terminated timer:4",
        ),
    ] {
        let words = format!("| start run:1 | {last_turn}");
        let cut = Cut::of(&history(&words), status, options, FeatureLevel::CURRENT);
        let words = Vec::from_iter(words.split_whitespace());
        let removed = cut
            .expect("possible")
            .indexes
            .into_iter()
            .map(|it| words[it]);
        assert_eq!(Vec::from_iter(removed).join(" "), expected);
    }
}
