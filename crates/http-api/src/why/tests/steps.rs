//! Tests of the explanations from histories and flags.

use bytes::BytesMut;
use longhaul_engine::attention::Reason as Flagged;
use longhaul_engine::history::{event, frame};
use longhaul_engine::instance::Tags;
use longhaul_http_types::Redact;

use super::*;

/// Returns the progress of a history in which `Charge` has failed so often. Timer 9 follows each failure.
fn failing(times: u64, is_given_up: bool) -> Progress {
    let mut run = BytesMut::new();
    for attempt in 1..=times {
        let error = event::failure_details("Timeout", &format!("gateway down, try {attempt}"));
        let mut events = vec![
            event::timer_fired(earlier(60), 9, earlier(60)),
            event::task_scheduled(1, earlier(60), "Charge", None, None, None, &Tags::new()),
            event::orchestrator_started(earlier(60)),
            event::task_failed(earlier(60), 1, &error),
        ];
        events.extend(
            (!is_given_up || attempt < times)
                .then(|| event::timer_created(9, earlier(60), later(13))),
        );
        events.iter().for_each(|it| frame(&mut run, it));
    }
    Progress::of([run.freeze()])
}

fn flag(reason: Flagged, name: &str) -> Option<Flag> {
    Some(Flag {
        reason,
        since: earlier(60),
        name: name.into(),
    })
}

#[test]
fn a_retry_has_its_attempt_last_error_and_next_time() {
    let inspection = waiting_for(vec![Awaited::Timer {
        timer_id: 9,
        fire_at: later(13),
    }]);
    let why = |times, flag| {
        explain(&Facts {
            progress: failing(times, false),
            flag,
            ..facts(&inspection, &[])
        })
    };
    let often = why(32, flag(Flagged::Retrying, "Charge"));
    assert_eq!(
        often.summary,
        "Activity Charge has failed 32 times, last with Timeout: gateway down, try 32. The next attempt is in 13 s."
    );
    let [reason] = &often.reasons[..] else {
        panic!("{often:?}")
    };
    assert_eq!(
        (reason.kind, reason.severity, reason.attempt, often.waiting),
        (Kind::Failing, Attention, Some(33), true)
    );
    let once = why(1, None);
    assert!(
        once.summary
            .ends_with("A timer is due in 13 s, probably for the next attempt."),
        "{once:?}"
    );
    assert_eq!(once.severity, Fine);
}

#[test]
fn a_failure_has_its_cause_its_step_and_the_command_to_retry() {
    let inspection = with_status(Status::Failed);
    let failure = Some(event::failure_details("CardDeclined", "card expired"));
    let why = explain(&Facts {
        progress: failing(3, true),
        failure,
        ..facts(&inspection, &[])
    });
    assert_eq!(
        why.summary,
        "Failed: CardDeclined: card expired. The last step that failed is activity Charge, after 3 attempts."
    );
    assert!(
        why.reasons[0]
            .advice
            .as_ref()
            .is_some_and(|it| it.contains("`longhaul instance rewind order --hub default`")),
        "{why:?}"
    );
    assert_eq!((why.severity, why.waiting), (Attention, false));
}

#[test]
fn a_child_advises_the_rewind_of_the_topmost_instance_that_has_failed_with_it() {
    let inspection = with_status(Status::Failed);
    let why = explain(&Facts {
        situation: crate::rewinds::advice::Situation {
            top: Some(longhaul_types::InstanceId::trusted("import")),
            ..Default::default()
        },
        ..facts(&inspection, &[])
    });
    let advice = why.reasons[0].advice.as_ref().expect("it has advice");
    assert!(
        advice.contains("`longhaul instance rewind import --hub default`"),
        "{why:?}"
    );
}

#[test]
fn the_event_of_a_cancellation_is_not_taken_for_a_misspelled_one() {
    let inspection = running();
    let progress = Progress {
        ignored_event: Some(("Longhaul.Cancel".into(), earlier(60))),
        ..Progress::default()
    };
    let why = explain(&Facts {
        progress,
        ..facts(&inspection, &[])
    });
    assert!(!why.summary.contains("did not trigger"), "{}", why.summary);
}

#[test]
fn an_ignored_event_is_named_and_needs_attention_once_it_is_flagged() {
    let inspection = running();
    for (flag, severity) in [
        (None, Fine),
        (flag(Flagged::IgnoredEvent, "Aproval"), Attention),
    ] {
        let progress = Progress {
            ignored_event: Some(("Aproval".into(), earlier(60))),
            ..Progress::default()
        };
        let why = explain(&Facts {
            progress,
            flag,
            ..facts(&inspection, &[])
        });
        assert_eq!(
            why.summary,
            "The last external event, Aproval, arrived 60 s ago and did not trigger a step."
        );
        assert_eq!((why.severity, why.reasons.len()), (severity, 1));
        let advice = why.reasons[0].advice.as_deref().unwrap_or_default();
        let command = "`longhaul instance retry order --replay --hub default`";
        assert_eq!(advice.ends_with(command), severity == Attention, "{advice}");
    }
}

#[test]
fn a_lease_from_an_earlier_leader_has_lasted_at_least_so_long_and_may_hang() {
    let inspection = waiting_for(vec![activity(
        1,
        "Export",
        ItemStatus {
            is_taken_over: true,
            failed_deliveries: 0,
            ..out()
        },
    )]);
    let streams = [worker(1, None)];
    let why = explain(&Facts {
        flag: flag(Flagged::Hanging, "Export"),
        ..facts(&inspection, &streams)
    });
    assert_eq!(
        why.summary,
        "Activity Export has been running on w-9 for at least 3 min."
    );
    assert_eq!(why.severity, Attention);
}

#[test]
fn a_flag_is_shown_even_if_the_history_was_not_read() {
    let inspection = running();
    let why = explain(&Facts {
        flag: flag(Flagged::Retrying, "Charge"),
        ..facts(&inspection, &[])
    });
    assert_eq!(
        (&*why.summary, why.severity),
        ("Needs attention: Charge keeps failing.", Attention)
    );
}

#[test]
fn an_entity_counts_the_orchestrations_that_wait_for_its_lock() {
    let mut inspection = running();
    inspection.record.status = None;
    inspection.record.lock_requests = 1;
    inspection.record.locked_by = Some(InstanceId::trusted("transfer-1"));
    assert_eq!(
        why(&inspection, &[]).summary,
        "1 orchestration is waiting for the lock, because transfer-1 holds the entity lock."
    );
}

#[test]
fn a_redacted_explanation_keeps_the_type_of_the_error() {
    let redacted = |facts: Facts<'_>| {
        let mut why = explain(&facts);
        assert!(!why.has_hidden_text());
        why.redact();
        assert!(why.has_hidden_text());
        why.summary
    };
    let (failed, running) = (with_status(Status::Failed), running());
    for (kind, message, expected) in [
        (
            "CardError",
            "expired",
            "Failed: CardError (message hidden).",
        ),
        (
            "CardError",
            "Expired!",
            "Failed: CardError (message hidden).",
        ),
        ("", "Ada: expired", "Failed: an error (message hidden)."),
    ] {
        let facts = Facts {
            failure: Some(event::failure_details(kind, message)),
            ..facts(&failed, &[])
        };
        assert_eq!(redacted(facts), expected);
    }
    let retrying = Facts {
        progress: failing(2, false),
        ..facts(&running, &[])
    };
    assert_eq!(
        redacted(retrying),
        "Activity Charge has failed 2 times, last with Timeout (message hidden)."
    );
}
