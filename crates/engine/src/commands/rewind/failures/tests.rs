//! Tests which events a rewind removes. Histories are written as short texts.

use longhaul_types::{ExecutionId, InstanceId, Timestamp};

use super::*;
use crate::history::entity_event::{self, OperationText};
use crate::history::event;
use crate::instance::{Status, Tags};
use crate::message::Creation;

const NOW: Timestamp = Timestamp::EPOCH;

/// Creates one event from `kind`, `kind:id` or `kind:id:input`. `|` begins a turn, and `end:id:task` names the task
/// that failed the orchestration.
pub(in crate::commands::rewind) fn event(word: &str) -> Bytes {
    let mut parts = word.split(':');
    let kind = parts.next().expect("not empty");
    let id = parts.next().map_or(-1, |id| id.parse().expect("a number"));
    let text = parts.next();
    let input = text.map(str::as_bytes);
    let failure = || event::failure_details("Oops", text.unwrap_or("no luck"));
    match kind {
        "|" => event::orchestrator_started(NOW),
        "start" => event::execution_started(NOW, &InstanceId::trusted("it"), &creation(None)),
        "run" => event::task_scheduled(id, NOW, "Work", None, input, None, &Tags::new()),
        "other" => event::task_scheduled(id, NOW, "Other", None, input, None, &Tags::new()),
        "done" => event::task_completed(NOW, id, None),
        "failed" => event::task_failed(NOW, id, &failure()),
        "child" => {
            let instance = InstanceId::trusted("child");
            event::child_created(id, NOW, &instance, &creation(input))
        }
        "childfailed" => event::child_failed(NOW, id, &failure()),
        "timer" => event::timer_created(id, NOW, NOW),
        "delay" => event::timer_created(id, NOW, NOW + std::time::Duration::from_secs(1)),
        "fired" => event::timer_fired(NOW, id, NOW),
        "raised" => event::event_raised(NOW, "Go", None),
        "terminated" => event::execution_terminated(NOW, None, false),
        "rewound" => event::execution_rewound(NOW, None),
        "call" | "signal" => {
            let request = id.to_string();
            let asked = OperationText {
                request_id: &request,
                operation: "get",
                scheduled: None,
                input: None,
                target: "@a@1",
            };
            let parent = (&InstanceId::trusted("it"), &ExecutionId::new("e"));
            match kind {
                "call" => entity_event::operation_called(id, NOW, asked, parent),
                _ => entity_event::operation_signaled(id, NOW, asked),
            }
        }
        "called" => entity_event::operation_completed(NOW, &id.to_string(), None),
        "callfailed" => entity_event::operation_failed(NOW, &id.to_string(), &failure()),
        "end" => {
            let why = text.map(|task| {
                format!("Task 'Work' (#{task}) failed with an unhandled exception: no luck")
            });
            let failure = event::failure_details("Oops", &why.unwrap_or_default());
            event::execution_completed(id, NOW, Status::Failed, None, Some(&failure))
        }
        other => panic!("no event is called {other}"),
    }
}

/// Creates the events of a history from words that [`event`] knows.
pub(in crate::commands::rewind) fn history(words: &str) -> Vec<Bytes> {
    words.split_whitespace().map(event).collect()
}

/// Creates the end of an orchestration that has failed with this message and stack trace.
pub(in crate::commands::rewind) fn end_with(message: &str, stack: &str) -> Bytes {
    let mut failure = bytes::BytesMut::from(&event::failure_details("Oops", message)[..]);
    crate::history::wire::put_string_value(&mut failure, 3, Some(stack.as_bytes()));
    event::execution_completed(99, NOW, Status::Failed, None, Some(&failure))
}

fn creation(input: Option<&[u8]>) -> Creation {
    Creation {
        execution: ExecutionId::new("e"),
        name: "Job".into(),
        version: None,
        input: input.map(Bytes::copy_from_slice),
        scheduled_start: None,
        tags: None,
        parent: None,
        parent_trace: None,
        request_fingerprint: 0,
    }
}

#[track_caller]
fn check(history: &str, gone: &str) {
    let words: Vec<&str> = history.split_whitespace().collect();
    let events: Vec<Bytes> = words.iter().map(|word| event(word)).collect();
    let indexes = undone(&events, None).indexes;
    let found: Vec<&str> = indexes.into_iter().map(|index| words[index]).collect();
    assert_eq!(found.join(" "), gone, "of {history}");
}

#[test]
fn the_timer_that_dotnet_creates_after_the_last_attempt_is_removed_with_it() {
    let attempts = "| start run:1:x | failed:1 delay:2 | fired:2 run:3:x | failed:3";
    check(
        &format!("{attempts} timer:4 | fired:4 end:5"),
        "run:3:x failed:3 timer:4 fired:4",
    );
    check(
        &format!("{attempts} delay:4 | fired:4 end:5"),
        "run:3:x failed:3 delay:4 fired:4",
    );
    // The orchestrator has caught the failure, and gone on.
    check(
        &format!("{attempts} timer:4 | fired:4 other:5 | failed:5 end:6"),
        "other:5 failed:5",
    );
}

#[test]
fn the_last_failure_is_removed_and_handled_ones_stay() {
    check("| start run:1 | failed:1 end:2", "run:1 failed:1");
    check("| start run:1 | failed:1 | raised end:2", "run:1 failed:1");
    check(
        "| start run:1 | failed:1 other:2 | done:2 run:3:x | failed:3 end:4",
        "run:3:x failed:3",
    );
    // Nothing has failed but the orchestrator itself.
    check("| start run:1 | failed:1 other:2 | done:2 end:3", "");
    check("| start end:1", "");
    check("| start timer:1 | fired:1 end:2", "");
}

#[test]
fn the_last_attempt_of_a_retried_activity_is_removed() {
    let policy = "| start run:1 | failed:1 timer:2 | fired:2 run:3 | failed:3 timer:4 | fired:4 run:5 | failed:5 end:6";
    check(policy, "run:5 failed:5");
    let same_id = "| start run:1 | failed:1 timer:2 | fired:2 run:1 | failed:1 end:3";
    check(same_id, "run:1 failed:1");
    let child = "| start child:1 | childfailed:1 timer:2 | fired:2 child:3 | childfailed:3 end:4";
    check(child, "childfailed:3");
}

#[test]
fn failures_of_concurrent_activities_are_removed_unless_a_decision_followed() {
    // The orchestration ends after the first failure, or after the last result.
    check(
        "| start run:1:a run:2:b | failed:1 end:3",
        "run:1:a failed:1",
    );
    let waits_for_all = "| start run:1:a run:2:b run:3:c | failed:2 | done:1 | failed:3 end:4";
    check(waits_for_all, "run:2:b run:3:c failed:2 failed:3");

    // The first activity had its last attempt while the second one still had attempts left.
    let retried = "| start run:1:a run:2:b | failed:1 timer:3 | fired:3 run:4:a | failed:4 | \
                   failed:2 timer:5 | fired:5 run:6:b | done:6 end:7";
    check(retried, "run:4:a failed:4");
    // The same if both fail in one turn. A timer that is not part of a retry is a decision.
    let together =
        "| start run:1:a run:2:b | failed:1 failed:2 timer:3 | fired:3 run:4:b | done:4 end:5";
    check(together, "run:1:a failed:1");
    let sleeps = "| start run:1:a run:2:b | failed:1 failed:2 timer:3 timer:4 | fired:3 run:5:b | done:5 end:6";
    check(sleeps, "");
}

#[test]
fn in_concurrent_branches_failures_like_the_one_that_the_end_names_are_removed() {
    // Two branches of two activities each. The second branch continued after the first one had failed.
    let branches = "| start run:1:a run:2:b | failed:1 | done:2 other:3:b | done:3 end:4";
    check(&format!("{branches}:1"), "run:1:a failed:1");
    check(branches, "");
    check(&format!("{branches}:7"), "");
    let three =
        "| start run:1:a run:2:b run:3:c | failed:1 | failed:2 done:3 other:4:c | done:4 end:5:1";
    check(three, "run:1:a run:2:b failed:1 failed:2");

    // A handled failure stays, even if the end names an activity of the same name.
    let around = "| start run:1:a run:2:b run:3:c | failed:1 other:4:a | done:4 | failed:2 | done:3 other:5:c | done:5 end:6:2";
    check(around, "run:2:b failed:2");
    // A failure that led to a decision before it was thrown again stays, too.
    check("| start run:1 | failed:1 other:2 | done:2 end:3:1", "");
    // So do failed attempts that were followed by others.
    let retried = "| start run:1:a run:2:b | failed:1 timer:3 | fired:3 run:4:a | failed:4 | done:2 other:5:b | done:5 end:6:4";
    check(retried, "run:4:a failed:4");
}

#[test]
fn the_end_names_the_task_of_the_orchestration_and_not_of_its_child() {
    let named_task = |end: &[u8]| blame::of_concurrent(end).map(|it| it.task_id);
    let of_a_child = b"Task 'Pay' (#2) failed with an unhandled exception: Task 'Charge' (#0) failed with an ...";
    assert_eq!(named_task(of_a_child), Some(2));
    assert_eq!(
        named_task(b"order (#12) of (#x) failed (#3 failed (#4)failed"),
        None
    );
    assert_eq!(named_task(b"order (#12) and task (#7) failed"), Some(7));
    assert_eq!(named_task(&[0xff, b'(', b'#', b'9']), None);
}

#[test]
fn without_inputs_an_activity_counts_as_another_one() {
    let around = "| start run:1 run:2 | failed:1 | failed:2 run:3 | failed:3 end:4";
    check(around, "run:3 failed:3");
    check(&format!("{around}:3"), "run:3 failed:3");
    let branches =
        "| start run:1 run:2 run:3 | failed:1 | failed:2 | done:3 other:4 | done:4 end:5:1";
    check(branches, "run:1 failed:1");
}

#[test]
fn decisions_of_the_last_turn_go_with_a_failure() {
    check(
        "| start run:1 | failed:1 signal:2 timer:3 end:4",
        "run:1 failed:1 signal:2 timer:3",
    );
    check("| start run:1 | done:1 signal:2 end:3", "");
}

#[test]
fn a_call_of_an_entity_goes_with_its_failure_unless_that_was_handled() {
    check("| start call:1 | callfailed:1 end:2", "call:1 callfailed:1");
    check(
        "| start call:1 | callfailed:1 run:2 | failed:2 end:3",
        "run:2 failed:2",
    );
}

#[test]
fn an_execution_that_was_rewound_before_is_judged_by_what_came_since() {
    // The second activity failed twice.
    let twice = "| start run:1 | failed:1 other:2 | rewound | run:3 | failed:3 end:4";
    check(twice, "run:3 failed:3");
    // The first turn after a rewind schedules the failed activity again, even if another one fails in that turn.
    let late = "| start run:2:b | rewound | failed:2 run:1:a | done:1 end:3:2";
    check(late, "run:2:b failed:2");
}

#[test]
fn histories_that_no_worker_would_write_are_read_all_the_same() {
    check("", "");
    check("failed:1 end:2", "failed:1");
    check("run:1 failed:1 failed:1 end:2", "run:1 failed:1 failed:1");
    check("| start end:1 | failed:1", "failed:1");
}
