//! Tests which retries and ignored events a history shows.

use bytes::BytesMut;

use super::*;
use crate::history::entity_event::{self, OperationText};
use crate::history::{event, frame};
use crate::instance::Tags;

const AT: Timestamp = Timestamp::EPOCH;

/// Encodes a history from words: `|` begins a turn, `Name:1` schedules an activity under an action id, `ok:1` and `failed:1` end
/// it, `timer:1` and `fired:1` are a timer, `day:1` is a long one, and `event:Name` is an external event. `Ask(x):1` has the input `x`.
fn history(words: &str) -> Bytes {
    let mut run = BytesMut::new();
    for word in words.split(' ') {
        let (kind, argument) = word.split_once(':').unwrap_or((word, ""));
        let id = argument.parse().unwrap_or(0);
        let event = match kind {
            "|" => event::orchestrator_started(AT),
            "ok" => event::task_completed(AT, id, None),
            "failed" => event::task_failed(AT, id, &event::failure_details("Error", word)),
            "timer" => event::timer_created(id, AT, AT),
            "day" => event::timer_created(id, AT, AT + Duration::from_secs(86_400)),
            "fired" => event::timer_fired(AT, id, AT),
            "event" => event::event_raised(AT, argument, None),
            "rewound" => event::execution_rewound(AT, None),
            call => {
                let (name, input) = call.split_once('(').unzip();
                let input = input.map(|it| it.trim_end_matches(')').as_bytes());
                let name = name.unwrap_or(call);
                event::task_scheduled(id, AT, name, None, input, None, &Tags::new())
            }
        };
        frame(&mut run, &event);
    }
    run.freeze()
}

#[test]
fn attempts_of_one_step_are_counted_while_another_one_follows() {
    use NextAttempt::{AfterTimer, Scheduled};
    let cases: [(&str, &[(usize, NextAttempt)]); 12] = [
        (
            "| Charge:1 | failed:1 day:2 | fired:2 Charge:3 | failed:3 day:4",
            &[(2, AfterTimer(4))],
        ),
        (
            "| Charge:1 | failed:1 timer:2 | fired:2 Charge:3 | failed:3 day:4",
            &[],
        ),
        ("| Charge:1 | failed:1 timer:2", &[(1, AfterTimer(2))]),
        (
            "| Charge:1 | failed:1 timer:2 | fired:2 Charge:3 | failed:3 timer:4",
            &[(2, AfterTimer(4))],
        ),
        // Python sends an empty input instead of none from the second attempt on.
        (
            "| Charge:1 | failed:1 timer:2 | fired:2 Charge():1",
            &[(1, Scheduled(1))],
        ),
        // Python uses the action id again.
        (
            "| Charge:1 | failed:1 timer:2 | fired:2 Charge:1",
            &[(1, Scheduled(1))],
        ),
        (
            "| Charge:1 | failed:1 Charge:2 | failed:2 Charge:3",
            &[(2, Scheduled(3))],
        ),
        (
            "| Charge:1 Charge:2 | failed:1 failed:2 timer:3 timer:4",
            &[(1, AfterTimer(3)), (1, AfterTimer(4))],
        ),
        ("| Charge:1 | failed:1 Charge:2 | ok:2 Charge:3", &[]),
        ("| Charge:1 | failed:1 Refund:2 | ok:2 timer:3", &[]),
        ("| Charge:1 | failed:1 timer:2 | fired:2 Ship:3", &[]),
        ("| Charge:1 | failed:1 | rewound Charge:1", &[]),
    ];
    for (words, expected) in cases {
        assert_eq!(retries(words), expected, "{words}");
        assert!(may_need_attention([&history(words)]), "{words}");
    }
}

/// Returns the failures and the next attempt of each retry.
fn retries(words: &str) -> Vec<(usize, NextAttempt)> {
    let retries = Progress::of([history(words)]).retries.into_iter();
    Vec::from_iter(retries.map(|(step, next)| (step.failures.len(), next)))
}

#[test]
fn failures_in_a_row_of_one_name_count_whatever_their_inputs() {
    use NextAttempt::{AfterTimer, Scheduled};
    for (words, expected) in [
        (
            "| Ask(1):1 | failed:1 timer:2 | fired:2 Ask(2):3 | failed:3 timer:4",
            (2, AfterTimer(4)),
        ),
        (
            "| Ask(1):1 | failed:1 Ask(2):2 | failed:2 Ask(3):3 | failed:3 Ask(4):4",
            (3, Scheduled(4)),
        ),
        // The loop reports each failure before it sleeps.
        (
            "| Ask:1 | failed:1 Log:2 | ok:2 timer:3 | fired:3 Ask:4 | failed:4 Log:5 | ok:5 timer:6",
            (2, AfterTimer(6)),
        ),
        (
            "| Ask(1):1 | failed:1 day:2 | fired:2 Ask(2):3 | failed:3 day:4",
            (2, AfterTimer(4)),
        ),
        // Each fan-out counts once.
        (
            "| Ask(1):1 Ask(2):2 | failed:1 failed:2 Ask(3):3 Ask(4):4 | failed:4 failed:3 Ask(5):5 Ask(6):6",
            (2, Scheduled(5)),
        ),
        // One input fails again and again, while others succeed.
        (
            "| Ask(1):1 | failed:1 Ask(2):2 | ok:2 Ask(1):3 | failed:3 Ask(2):4 | ok:4 Ask(1):5",
            (2, Scheduled(5)),
        ),
    ] {
        assert_eq!(retries(words), [expected], "{words}");
    }
}

#[test]
fn failures_that_a_program_tolerates_are_no_retries() {
    for words in [
        // A loop over items, of which some fail.
        "| Ask(1):1 | failed:1 Ask(2):2",
        "| Ask(1):1 | failed:1 Ask(2):2 | failed:2 Ask(3):3 | ok:3 Ask(4):4 | failed:4 Ask(5):5",
        // Its last items have failed, and it goes on with something else.
        "| Ask(1):1 | failed:1 Ask(2):2 | failed:2 Report:3",
        "| Ask(1):1 | failed:1 Ask(2):2 | failed:2 Report:3 | ok:3 day:4",
        "| Ask(1):1 | failed:1 Ask(2):2 | failed:2 timer:3 | fired:3 timer:4",
        // A fan-out whose failures come first, and a further one.
        "| Ask(1):1 Ask(2):2 Ask(3):3 Ask(4):4 | failed:1 | failed:2 | failed:3",
        "| Ask(1):1 Ask(2):2 Ask(3):3 | failed:1 | failed:2 | failed:3 Ask(4):4",
        // Batches whose failures come last.
        "| Ask(1):1 Ask(2):2 | ok:1 failed:2 Ask(3):3 Ask(4):4 | ok:3 failed:4 Ask(5):5",
        "| Ask(1):1 | failed:1 Ask(2):2 | failed:2 | rewound Ask(2):2",
    ] {
        assert_eq!(retries(words), [], "{words}");
    }
}

#[test]
fn a_step_that_is_given_up_keeps_its_last_error() {
    let step = Progress::of([history("| Charge:1 | failed:1 Charge:2 | failed:2")]).given_up;
    let step = step.expect("it has failed");
    assert_eq!((&*step.call.name, step.failures.len()), ("Charge", 2));
    assert_eq!(
        step.error,
        Some(event::failure_details("Error", "failed:2"))
    );
}

#[test]
fn an_event_is_ignored_if_nothing_follows_and_its_name_never_had_an_effect() {
    for (words, expected) in [
        ("| timer:1 | event:Aproval", Some("Aproval")),
        ("| Check:1 | event:Aproval | ok:1", Some("Aproval")),
        ("| Check:1 | event:Approval", None),
        ("| Check:1 | event:Approval | ok:1 timer:2", None),
        ("| | event:Aproval | event:Approval timer:1", None),
        ("| | event:Vote timer:1 | event:Vote", None),
    ] {
        let ignored = Progress::of([history(words)]).ignored_event;
        assert_eq!(
            ignored.as_ref().map(|(name, _)| &**name),
            expected,
            "{words}"
        );
        assert!(
            expected.is_none() || may_need_attention([&history(words)]),
            "{words}"
        );
    }
    assert!(!may_need_attention([&history(
        "| Check:1 | event:Approval ok:1 timer:2"
    )]));
}

#[test]
fn entities_are_awaited_until_they_have_responded() {
    let at = |seconds| AT + Duration::from_secs(seconds);
    let call = |request_id, target, scheduled| {
        let text = OperationText {
            request_id,
            operation: "add",
            scheduled,
            input: None,
            target,
        };
        let parent = (
            &InstanceId::trusted("caller"),
            &longhaul_types::ExecutionId::new("e"),
        );
        entity_event::operation_called(1, at(5), text, parent)
    };
    let lock =
        || entity_event::lock_requested(1, at(5), "s", &["@a@1".into(), "@b@1".into()], 0, None);
    let classic = |json: &str| event::event_sent(1, at(5), "@a@1", "op", Some(json.as_bytes()));
    let cases: [(_, &[(&str, u64)]); 9] = [
        (vec![call("r", "@Ledger@1", None)], &[("ledger", 5)]),
        (vec![call("r", "@a@1", Some(at(90)))], &[("a", 90)]),
        (
            vec![call("r", "@a@1", Some(at(90))), call("s", "@a@2", None)],
            &[("a", 5)],
        ),
        (
            vec![
                call("r", "@a@1", None),
                entity_event::operation_completed(AT, "r", None),
            ],
            &[],
        ),
        (vec![lock()], &[("a", 5), ("b", 5)]),
        (vec![lock(), entity_event::lock_granted(AT, "s")], &[]),
        (vec![classic(r#"{"op":"add","id":"r"}"#)], &[("a", 5)]),
        (
            vec![
                classic(r#"{"op":"add","id":"r"}"#),
                event::event_raised(AT, "r", None),
            ],
            &[],
        ),
        (vec![classic(r#"{"op":"add","id":"r","signal":true}"#)], &[]),
    ];
    for (number, (events, expected)) in cases.into_iter().enumerate() {
        let mut run = BytesMut::new();
        for event in &events {
            frame(&mut run, event);
        }
        let run = run.freeze();
        assert!(
            expected.is_empty() || may_need_attention([&run]),
            "case {number}"
        );
        let expected = expected
            .iter()
            .map(|(name, since)| (Arc::from(*name), at(*since)));
        assert_eq!(
            Progress::of([run]).awaited_entities,
            BTreeMap::from_iter(expected),
            "case {number}"
        );
    }
}

#[test]
fn an_event_that_changes_the_custom_status_is_not_ignored() {
    let marked = |words| event::mark_status_change(&history(words)).expect("it has an event");
    for (later, expected) in [
        ("|", None),
        ("| event:Approval", None),
        ("| event:Aproval", Some("Aproval")),
    ] {
        let runs = [
            history("| timer:1"),
            marked("| event:Approval"),
            history(later),
        ];
        let ignored = Progress::of(runs).ignored_event;
        assert_eq!(
            ignored.as_ref().map(|(name, _)| &**name),
            expected,
            "{later}"
        );
    }
    assert_eq!(event::mark_status_change(&history("| fired:1")), None);
}

#[test]
fn a_step_has_a_last_error_from_its_first_failure_until_it_succeeds_or_is_given_up() {
    for (words, expected) in [
        ("| Charge:1", None),
        ("| Charge:1 | failed:1 day:2", Some((1, "failed:1"))),
        (
            "| Charge:1 | failed:1 day:2 | fired:2 Charge:3",
            Some((1, "failed:1")),
        ),
        (
            "| Charge:1 | failed:1 day:2 | fired:2 Charge:3 | failed:3 day:4",
            Some((2, "failed:3")),
        ),
        (
            "| Charge:1 | failed:1 day:2 | fired:2 Charge:3 | ok:3 day:4",
            None,
        ),
        ("| Charge:1 | failed:1 Refund:2", None),
    ] {
        let errors = crate::history::retries::last_errors(vec![history(words)]);
        let found = errors.first().map(|it| {
            let (_, message) = crate::history::failure::innermost(&it.failure).expect("valid");
            (it.failures, message)
        });
        assert_eq!(found, expected, "{words}");
    }
}
