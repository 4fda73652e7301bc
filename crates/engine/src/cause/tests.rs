//! Errors, their patterns and their ids.

use longhaul_proto::sidecar::TaskFailureDetails;
use proptest::prelude::*;
use prost::Message;

use super::*;

fn encoded(kind: &str, message: &str) -> Vec<u8> {
    let details = TaskFailureDetails {
        error_type: kind.to_owned(),
        error_message: message.to_owned(),
        ..TaskFailureDetails::default()
    };
    details.encode_to_vec()
}

fn cause(kind: &str, message: &str) -> Cause {
    Cause::of(&encoded(kind, message)).expect("valid")
}

fn masked(message: &str) -> String {
    cause("", message).pattern().text(Kept::NONE)
}

#[test]
fn messages_of_wrapping_errors_are_removed() {
    for (kind, message, expected) in [
        (
            "builtins.ValueError",
            "card declined",
            "ValueError: card declined",
        ),
        (
            "TaskFailedError",
            "order-1495: Activity task #3 failed: card declined",
            "card declined",
        ),
        (
            "TaskFailedError",
            "a: Sub-orchestration task #1 failed: b: Activity task #3 failed: no route",
            "no route",
        ),
        (
            "Microsoft.DurableTask.TaskFailedException",
            "Task 'Pay' (#2) failed with an unhandled exception: Card declined.",
            "Card declined.",
        ),
        (
            "*errors.errorString",
            "task failed with an error: timeout",
            "timeout",
        ),
        (
            "IOError",
            "copy failed: disk full",
            "IOError: copy failed: disk full",
        ),
        ("E", "", "E"),
    ] {
        assert_eq!(cause(kind, message).text(), expected);
    }
}

#[test]
fn inner_failures_come_before_messages() {
    let inner = TaskFailureDetails {
        error_type: "Timeout".to_owned(),
        error_message: "no answer".to_owned(),
        ..TaskFailureDetails::default()
    };
    let outer = TaskFailureDetails {
        error_message: "Task 'Pay' (#2) failed with an unhandled exception: no answer".to_owned(),
        inner_failure: Some(Box::new(inner)),
        ..TaskFailureDetails::default()
    };
    let cause = Cause::of(&outer.encode_to_vec()).expect("valid");
    assert_eq!(cause.text(), "Timeout: no answer");
    assert_eq!(Cause::of(b"\xff"), None);
}

#[test]
fn errors_without_a_type_and_without_words_stay_as_they_are() {
    for message in ["404", "E1234", "17", "a1b2", ""] {
        assert_eq!(masked(message), message);
    }
    assert_eq!(cause("E", "17").pattern().text(Kept::NONE), "E: …");
}

#[test]
fn ids_and_numbers_are_left_out() {
    for (message, text) in [
        ("card  declined\n", "card declined"),
        (r#"bad "name""#, r#"bad "name""#),
        (
            "no stock for order-17, item 4 5 (code 404)",
            "no stock for …, item … (code 404)",
        ),
        ("order 503 costs 1,000.50 at 12:30", "order … costs … at …"),
        ("late since 2026-12-25T23:00", "late since …"),
        ("no order:6380 or ORD-123", "no … or …"),
        ("error: 17 items are missing", "error: … items are missing"),
        (r#"{"status":402,"id":"a1"}"#, r#"{"status":402,"id":"…"}"#),
        (
            "GET https://pay:81/orders/17 failed",
            "GET https://pay:81/… failed",
        ),
        (
            "read tcp 10.0.0.1:54321->10.0.0.2:443: reset",
            "read tcp …->10.0.0.2:443: reset",
        ),
    ] {
        assert_eq!(masked(message), text);
    }
}

#[test]
fn codes_and_addresses_are_not_left_out() {
    for message in [
        "HTTP 402",
        "HTTP/1.1 503 from the gateway",
        "the gateway returned 503",
        "402 Client Error: Payment Required",
        "Response status code does not indicate success: 503 (Service Unavailable).",
        "request failed, status_code=429",
        "request failed, status:429",
        "[Errno 111] Connection refused",
        "exit code 3",
        "error 1205 in the database",
        "ORA-00942: no such table",
        "denied (0x80070005)",
        "payments.internal:443 did not answer",
        "redis:6379 and localhost:4001 are down",
        "dial tcp [::1]:5432: refused",
        "Pool(host='db-1', port=5432)",
    ] {
        assert_eq!(masked(message), message);
    }
}

#[test]
fn an_id_matches_the_errors_that_differ_only_in_values_that_are_not_kept() {
    let pattern = cause("E", "parcel 3 is stuck in eu-1").pattern();
    let region = Kept::NONE.with(1);
    assert_eq!(pattern.text(region), "E: parcel … is stuck in eu-1");
    for (message, in_any_region, in_this_region) in [
        ("parcel 4 is stuck in eu-1", true, true),
        ("parcel 3 is stuck in eu-2", true, false),
        ("parcel 3 is lost in eu-1", false, false),
    ] {
        let matches = |kept| pattern.id(kept).matches(&encoded("E", message));
        assert_eq!(
            (matches(Kept::NONE), matches(region)),
            (in_any_region, in_this_region),
            "{message}"
        );
    }
}

#[test]
fn ids_do_not_change_between_builds() {
    let pattern = cause("E", "parcel 3 is stuck in eu-1").pattern();
    let ids = [Kept::NONE, Kept(2)].map(|kept| pattern.id(kept).to_string());
    assert_eq!(ids, ["50ea4f09492c", "e0ef758ba5d3-2"]);
}

#[test]
fn other_texts_are_no_ids() {
    for text in [
        "",
        "1f3a",
        "declined card",
        "+f3a9c0e77b2",
        "1f3a9c0e77b2-",
        "1f3a9c0e77b2-x",
    ] {
        assert_eq!(text.parse::<CauseId>(), Err(InvalidCauseId), "{text}");
    }
}

proptest! {
    #[test]
    fn every_error_has_a_short_text_and_matches_its_own_id(
        message in r#"([a-cé0-9 \n:/,.…=>\]"-]|HTTP |://|a\.b:1){0,300}"#,
        kept in any::<u32>(),
    ) {
        let pattern = cause("E", &message).pattern();
        let id = pattern.id(Kept(kept));
        prop_assert!(pattern.text(id.kept).chars().count() <= SHORT_CHARS + 1);
        prop_assert_eq!(id.to_string().parse(), Ok(id));
        prop_assert!(id.matches(&encoded("E", &message)));
    }
}
