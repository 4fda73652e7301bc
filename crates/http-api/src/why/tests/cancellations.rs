//! Tests of the explanations for canceled instances.

use bytes::BytesMut;
use longhaul_engine::cancel::{CancellationView, Phase};
use longhaul_engine::history::{event, frame};
use longhaul_engine::instance::Tags;
use longhaul_http_types::Redact;

use super::*;

fn canceled(phase: Phase, inspection: Inspection) -> Inspection {
    Inspection {
        cancellation: Some(CancellationView {
            requested_at: earlier(60),
            reason: Some("\"withdrawn\"".into()),
            caller: Some("ann".into()),
            phase,
        }),
        ..inspection
    }
}

fn kinds(why: &Why) -> Vec<Kind> {
    why.reasons.iter().map(|it| it.kind).collect()
}

#[test]
fn a_stopping_instance_names_its_running_activity_and_not_its_timer() {
    let timer = Awaited::Timer {
        timer_id: 2,
        fire_at: later(60),
    };
    let inspection = canceled(
        Phase::Stopping,
        waiting_for(vec![activity(1, "Book", out()), timer]),
    );
    let mut why = why(&inspection, &[worker(1, None)]);
    assert_eq!(kinds(&why), [Kind::Canceled, Kind::AtWorker]);
    assert_eq!((why.severity, why.waiting), (Fine, false));
    for word in ["ann", "withdrawn", "Book", "w-9"] {
        assert!(why.summary.contains(word), "{}", why.summary);
    }
    why.redact();
    assert!(
        !serde_json::to_string(&why)
            .expect("plain values")
            .contains("withdrawn")
    );
}

#[test]
fn the_advice_for_an_ignored_cancellation_names_termination_last() {
    let why = why(&canceled(Phase::Ignored, running()), &[]);
    let advice = why.reasons[0].advice.as_deref().unwrap_or_default();
    let (safe, _) = advice.split_once("instance terminate").expect("advised");
    for command in ["instance retry", "instance resume"] {
        assert!(safe.contains(command), "{advice}");
    }
}

#[test]
fn an_overdue_cancellation_needs_attention() {
    let inspection = canceled(Phase::CleaningUp, running());
    let mut facts = facts(&inspection, &[]);
    assert_eq!(explain(&facts).severity, Fine);
    facts.flag = Some(Flag {
        reason: Flagged::CancelOverdue,
        name: "Order".into(),
        since: earlier(60),
    });
    let why = explain(&facts);
    assert_eq!(kinds(&why), [Kind::Canceled, Kind::ExternalEvent]);
    assert_eq!(why.severity, Attention);
    let advice = why.reasons[0].advice.as_deref().unwrap_or_default();
    assert!(advice.contains("instance terminate order"), "{advice}");
}

#[test]
fn a_failed_cleanup_is_not_given_the_advice_to_rewind_plainly() {
    let why = why(&canceled(Phase::Finished, with_status(Status::Failed)), &[]);
    assert!(why.summary.contains("canceled"), "{}", why.summary);
    let advice = why.reasons[0].advice.as_deref().unwrap_or_default();
    assert!(advice.contains("--from"), "{advice}");
}

#[test]
fn a_step_that_failed_before_the_cancellation_is_not_offered_for_a_rewind() {
    let inspection = canceled(Phase::Finished, with_status(Status::Failed));
    for (at, is_before) in [(earlier(90), true), (earlier(30), false)] {
        let error = event::failure_details("Timeout", "no answer");
        let mut run = BytesMut::new();
        for it in [
            event::task_scheduled(1, at, "thumb", None, None, None, &Tags::new()),
            event::orchestrator_started(at),
            event::task_failed(at, 1, &error),
        ] {
            frame(&mut run, &it);
        }
        let why = explain(&Facts {
            progress: Progress::of([run.freeze()]),
            ..facts(&inspection, &[])
        });
        let advice = why.reasons[0].advice.as_deref().unwrap_or_default();
        assert_eq!(
            advice.contains("before the cancellation"),
            is_before,
            "{advice}"
        );
        assert_eq!(advice.contains("--from thumb"), !is_before, "{advice}");
    }
}
