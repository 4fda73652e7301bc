//! Tests of the explanations for the failures and the size of an entity.

use longhaul_engine::entity::{FailureCount, Failures};
use longhaul_engine::history::event::failure_details;
use longhaul_engine::history::failure::PAYLOAD_TOO_LARGE;

use super::*;

fn entity(state_bytes: u64, failures: Failures) -> Inspection {
    let mut inspection = running();
    inspection.record = Recorded {
        status: None,
        state_bytes,
        failures,
        ..inspection.record
    };
    inspection
}

fn twice(error_type: &str, message: &str, seconds_ago: u64) -> Option<Box<FailureCount>> {
    Some(Box::new(FailureCount {
        count: 2,
        at: earlier(seconds_ago),
        operation: "say".into(),
        details: failure_details(error_type, message),
    }))
}

fn dropped(error_type: &str, seconds_ago: u64) -> Inspection {
    let failures = Failures {
        failed: None,
        dropped: twice(error_type, "raise limits.payload", seconds_ago),
    };
    entity(0, failures)
}

#[test]
fn dropped_signals_need_attention_for_a_day() {
    let told = why(&dropped(PAYLOAD_TOO_LARGE, 5), &[]);
    assert_eq!(
        told.summary,
        "2 signals were dropped without effect. The last was say, 5 s ago: Longhaul.PayloadTooLarge: raise limits.payload."
    );
    assert_eq!((told.severity, told.waiting), (Attention, false));
    let advice = |why: &Why| why.reasons[0].advice.clone().expect("advised");
    assert!(advice(&told).contains("`longhaul hub set default --payload-limit SIZE`"));
    assert!(!advice(&why(&dropped("Error", 5), &[])).contains("limit"));
    let old = why(&dropped(PAYLOAD_TOO_LARGE, 90_000), &[]);
    assert_eq!((old.severity, old.reasons.len()), (Fine, 2));
}

#[test]
fn a_failed_operation_is_shown_and_needs_no_attention() {
    let failures = Failures {
        failed: twice("Error", "no such user", 5),
        dropped: None,
    };
    let told = why(&entity(0, failures), &[]);
    assert_eq!(
        told.reasons[1].text,
        "2 operations have failed. The last was say, 5 s ago: Error: no such user."
    );
    assert_eq!(told.severity, Fine);
}

#[test]
fn a_state_is_a_warning_from_80_percent_of_its_limit() {
    assert_eq!(why(&entity(799, Failures::default()), &[]).severity, Fine);
    let told = why(&entity(800, Failures::default()), &[]);
    assert_eq!(told.severity, Attention);
    assert!(
        told.summary
            .starts_with("Its state uses 80% of the limit of 1000 bytes."),
        "{told:?}"
    );
}

#[test]
fn earlier_failures_of_an_entity_are_no_cause_for_those_that_wait_for_it() {
    let inspection = dropped(PAYLOAD_TOO_LARGE, 5);
    let cause = explain(&Facts {
        state_limit: None,
        ..facts(&inspection, &[])
    });
    assert_eq!((cause.severity, cause.reasons.len()), (Fine, 1));
}
