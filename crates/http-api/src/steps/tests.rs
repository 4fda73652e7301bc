//! Histories with retries, fan-outs and failures.

use bytes::BytesMut;
use longhaul_engine::history::frame;
use longhaul_http_types::{DISPLAY_NAME_TAG, StepKind, StepState};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{
    ExecutionCompletedEvent, ExecutionRewoundEvent, ExecutionStartedEvent, HistoryEvent,
    OrchestratorStartedEvent, SubOrchestrationInstanceCreatedEvent, TaskCompletedEvent,
    TaskFailedEvent, TaskFailureDetails, TaskScheduledEvent, TimerCreatedEvent, TimerFiredEvent,
};
use prost::Message;

use super::*;
use StepState::{Abandoned, BackingOff, Completed, Failed, Pending};

type Event = (i32, EventType);

fn turn() -> Event {
    (
        -1,
        EventType::OrchestratorStarted(OrchestratorStartedEvent::default()),
    )
}

fn call(id: i32, name: &str, input: &str) -> Event {
    let event = TaskScheduledEvent {
        name: name.to_owned(),
        input: Some(input.to_owned()),
        ..TaskScheduledEvent::default()
    };
    (id, EventType::TaskScheduled(event))
}

fn completed(id: i32) -> Event {
    (
        -1,
        EventType::TaskCompleted(TaskCompletedEvent {
            task_scheduled_id: id,
            result: None,
        }),
    )
}

fn error(message: &str) -> Option<TaskFailureDetails> {
    Some(TaskFailureDetails {
        error_message: message.to_owned(),
        ..TaskFailureDetails::default()
    })
}

fn failed(id: i32, message: &str) -> Event {
    (
        -1,
        EventType::TaskFailed(TaskFailedEvent {
            task_scheduled_id: id,
            failure_details: error(message),
        }),
    )
}

fn timer(id: i32) -> Event {
    timer_of(id, 4)
}

fn timer_of(id: i32, seconds: i64) -> Event {
    let fire_at = Some(prost_types::Timestamp {
        seconds: 1 + seconds,
        nanos: 0,
    });
    (id, EventType::TimerCreated(TimerCreatedEvent { fire_at }))
}

fn fired(timer_id: i32) -> Event {
    (
        -1,
        EventType::TimerFired(TimerFiredEvent {
            timer_id,
            fire_at: None,
        }),
    )
}

fn ended(message: &str) -> Event {
    let end = ExecutionCompletedEvent {
        failure_details: error(message),
        ..ExecutionCompletedEvent::default()
    };
    (99, EventType::ExecutionCompleted(end))
}

fn run(events: &[Event]) -> Run {
    let framed = events.iter().map(|(event_id, event)| {
        let event = HistoryEvent {
            event_id: *event_id,
            timestamp: Some(prost_types::Timestamp {
                seconds: 1,
                nanos: 0,
            }),
            event_type: Some(event.clone()),
        };
        let mut framed = BytesMut::new();
        frame(&mut framed, &event.encode_to_vec());
        framed.freeze()
    });
    Run::of(framed.collect())
}

/// Checks the name, the number of attempts and the state of each step. Timers have no name.
#[track_caller]
fn check(events: &[Event], expected: &[(&str, usize, StepState)]) {
    let steps = run(events).steps;
    let found = Vec::from_iter(
        steps
            .iter()
            .map(|it| (&*it.name, it.attempts.len(), it.state)),
    );
    assert_eq!(found, expected);
}

#[test]
fn the_attempts_of_a_step_and_their_timers_are_one_step() {
    let first = [
        turn(),
        call(1, "Pay", "7"),
        turn(),
        failed(1, "no"),
        timer(2),
    ];
    check(&first, &[("Pay", 1, BackingOff)]);
    assert_eq!(run(&first).steps[0].due_at.map(|it| it.parts().0), Some(5));
    // Python's SDK reuses the action id.
    for id in [1, 3] {
        let second = [&first[..], &[turn(), fired(2), call(id, "Pay", "7")]].concat();
        check(&second, &[("Pay", 2, Pending)]);
        check(
            &[&second[..], &[turn(), completed(id)]].concat(),
            &[("Pay", 2, Completed)],
        );
    }
    check(
        &[
            turn(),
            call(1, "Pay", "7"),
            turn(),
            failed(1, "no"),
            call(2, "Pay", "7"),
        ],
        &[("Pay", 2, Pending)],
    );
}

#[test]
fn a_timer_after_which_no_attempt_follows_is_a_step() {
    let events = [
        turn(),
        call(1, "Pay", "7"),
        turn(),
        failed(1, "no"),
        timer(2),
        turn(),
        fired(2),
        call(3, "Pay", "8"),
    ];
    check(
        &events,
        &[("Pay", 1, Failed), ("", 1, Completed), ("Pay", 1, Pending)],
    );
    let later = [
        turn(),
        call(1, "Pay", "7"),
        turn(),
        failed(1, "no"),
        turn(),
        timer(2),
    ];
    check(&later, &[("Pay", 1, Failed), ("", 1, Pending)]);
}

#[test]
fn equal_calls_side_by_side_are_different_steps() {
    let events = [
        vec![
            turn(),
            call(1, "Ping", ""),
            call(2, "Ping", ""),
            call(3, "Ping", ""),
        ],
        vec![
            turn(),
            failed(3, "no"),
            failed(1, "no"),
            completed(2),
            timer(4),
            timer(5),
        ],
        vec![turn(), fired(5), call(6, "Ping", "")],
    ];
    check(
        &events.concat(),
        &[
            ("Ping", 2, Pending),
            ("Ping", 1, Completed),
            ("Ping", 1, BackingOff),
        ],
    );
}

#[test]
fn the_steps_without_a_result_are_abandoned_at_the_end() {
    let events = [
        turn(),
        call(1, "A", ""),
        call(2, "B", ""),
        turn(),
        failed(1, "no"),
        ended("no"),
    ];
    check(&events, &[("A", 1, Failed), ("B", 1, Abandoned)]);
}

#[test]
fn the_failed_step_is_the_one_whose_error_has_ended_the_instance() {
    for (message, step) in [
        ("a: Activity task #1 failed: card declined", Some("Charge")),
        ("no refund", Some("Refund")),
        ("division by zero", None),
        (
            "CompositeTaskFailedException: 2 out of 2 tasks failed",
            Some("Refund"),
        ),
    ] {
        let run = run(&[
            call(1, "Charge", ""),
            failed(1, "card declined"),
            call(2, "Refund", ""),
            failed(2, "no refund"),
            ended(message),
        ]);
        assert_eq!(
            run.failed_step.map(|it| &*run.steps[it].name),
            step,
            "{message}"
        );
    }
}

#[test]
fn of_steps_with_the_same_error_the_failure_names_one() {
    for (message, number) in [
        ("Activity task #2 failed: down", Some(2)),
        (
            "Sub-orchestration task #1 failed: Activity task #3 failed: down",
            Some(1),
        ),
        (
            "Task 'Notify' failed with an unhandled exception (down)",
            Some(3),
        ),
        ("task failed with an error: down", Some(1)),
        ("the approval was turned down", None),
    ] {
        let run = run(&[
            call(1, "Ship", "a"),
            call(2, "Ship", "b"),
            failed(1, "down"),
            failed(2, "down"),
            call(3, "Notify", ""),
            failed(3, "down"),
            ended(message),
        ]);
        let found = run.failed_step.and_then(|it| run.steps[it].number);
        assert_eq!(found, number, "{message}");
    }
}

#[test]
fn only_a_timer_that_continues_the_pauses_is_one_of_a_policy() {
    const HOUR: i64 = 3_600;
    let is_of_policy = |pauses: &[i64], between: &[Event]| {
        let mut events = vec![turn(), call(1, "Pay", "7")];
        for (id, seconds) in (10..).zip(pauses) {
            if id > 10 {
                events.extend([turn(), fired(id - 1)]);
                events.extend_from_slice(between);
                events.push(call(1, "Pay", "7"));
            }
            events.extend([turn(), failed(1, "no"), timer_of(id, *seconds)]);
        }
        !run(&events).policy_timers.is_empty()
    };
    for pauses in [
        &[HOUR, HOUR][..],
        &[60, 120, 240],
        &[60, 180, 300],
        &[60, 120, 120, 120],
    ] {
        assert!(is_of_policy(pauses, &[]), "{pauses:?}");
    }
    // The policy has given up, and the code waits for an approval or sleeps.
    for pauses in [
        &[HOUR][..],
        &[HOUR, 2 * HOUR],
        &[HOUR, HOUR, 8 * HOUR],
        &[HOUR, HOUR, 60],
    ] {
        assert!(!is_of_policy(pauses, &[]), "{pauses:?}");
    }
    let other_work = [call(2, "Charge", ""), turn(), completed(2)];
    assert!(!is_of_policy(&[HOUR; 4], &other_work));
}

#[test]
fn a_step_that_has_succeeded_after_the_same_error_is_not_the_failed_one() {
    let run = run(&[
        call(1, "Resize", "a"),
        call(2, "Resize", "b"),
        failed(1, "corrupt"),
        failed(2, "corrupt"),
        call(3, "Resize", "b"),
        completed(3),
        ended("corrupt"),
    ]);
    assert_eq!(run.failed_step.and_then(|it| run.steps[it].number), Some(1));
}

#[test]
fn the_attempt_after_a_rewind_repairs_the_step() {
    let rewound = (
        -1,
        EventType::ExecutionRewound(ExecutionRewoundEvent::default()),
    );
    #[rustfmt::skip]
    let events = [
        turn(), call(1, "Resize", "a"),
        turn(), failed(1, "corrupt"), timer(2),
        turn(), fired(2),
        turn(), rewound,
        turn(), call(1, "Resize", "a"),
        turn(), completed(1),
    ];
    check(&events, &[("Resize", 2, Completed), ("", 1, Completed)]);
}

#[test]
fn only_failures_in_parallel_branches_stand_beside_the_failed_step() {
    let child = SubOrchestrationInstanceCreatedEvent {
        name: "Region".to_owned(),
        ..Default::default()
    };
    #[rustfmt::skip]
    let run = run(&[
        call(1, "Cache", ""), failed(1, "miss"),
        call(2, "Rate", "eu"), call(3, "Rate", "in"), call(4, "Rate", "us"), call(5, "Rate", "jp"),
        (6, EventType::SubOrchestrationInstanceCreated(child)),
        failed(3, "unknown currency"), completed(4), failed(2, "no seats"),
        call(7, "Alert", ""), failed(7, "no pager"),
        ended("Activity task #2 failed: no seats"),
    ]);
    let beside = other_failures::beside(&run.steps, run.failed_step.expect("a step"));
    assert_eq!(
        Vec::from_iter(beside.map(|it| it.number)),
        [Some(3), Some(6)]
    );
}

#[test]
fn a_child_does_not_inherit_the_display_name() {
    let tags = |name: &str| [(DISPLAY_NAME_TAG.to_owned(), name.to_owned())].into();
    let child = |id, name| {
        let created = SubOrchestrationInstanceCreatedEvent {
            tags: tags(name),
            ..Default::default()
        };
        (id, EventType::SubOrchestrationInstanceCreated(created))
    };
    let started = ExecutionStartedEvent {
        tags: tags("Import"),
        ..Default::default()
    };
    let steps = run(&[
        (-1, EventType::ExecutionStarted(started)),
        child(1, "Import"),
        child(2, "Album"),
    ])
    .steps;
    assert!(steps.iter().all(|it| it.kind == StepKind::SubOrchestration));
    assert_eq!(
        Vec::from_iter(steps.iter().map(|it| it.display_name.as_deref())),
        [None, Some("Album")]
    );
}
