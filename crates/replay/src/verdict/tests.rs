//! Tables of histories, replies to both forms, and findings.

use serde_json::json;

use super::*;
use crate::testing::{history, reply};
use crate::{Policy, Report};

/// Stands for the reply to a whole form that must not be needed.
const UNASKED: &str = "unasked";

fn findings(words: &str, to_bare: &str, to_whole: &str) -> Vec<Finding> {
    judged(&history(words), &reply(to_bare), || reply(to_whole))
}

fn judged(history: &History, to_bare: &Reply, to_whole: impl FnOnce() -> Reply) -> Vec<Finding> {
    match bare(history, to_bare) {
        Bare::Decided(found) => Vec::from_iter(found),
        Bare::Differs(difference) => vec![consequence(history, &to_whole()).at(difference)],
        Bare::Undecided(suspicion) => whole(history, suspicion, &to_whole()),
    }
}

fn texts(found: &Finding, shows_data: bool) -> Vec<String> {
    let texts = found.details.iter().filter_map(|it| it.text(shows_data));
    texts.map(str::to_owned).collect()
}

fn check(cases: &[(&str, &str, &str, &str)]) {
    for case @ (words, to_bare, to_whole, expected) in cases {
        let found = findings(words, to_bare, to_whole).into_iter().map(|it| {
            let step = it.cause.difference.map(|it| format!("@{}", it.step));
            format!("{:?}{}", it.cause.kind, step.unwrap_or_default())
        });
        assert_eq!(Vec::from_iter(found).join(" "), *expected, "{case:?}");
    }
}

#[test]
#[rustfmt::skip]
fn the_first_difference_is_an_error_whatever_the_sdk_makes_of_it() {
    check(&[
        ("act:A act:B", "act:A act:C", "fail", "Fails@2"),
        ("act:A act:B", "act:B act:A", "", "GoesWrong@1"),
        ("skip act:A", "skip child:A", "crash", "Crashes@1"),
        ("act:A timer", "act:A act:B", "fault", "Stuck@2"),
        ("act:A child:B", "act:A end", "end", "Ends@2"),
        ("act:A timer", "act:A end", "", "GoesWrong@2"),
        ("signal act:A", "skip signal", "silence", "Hangs@2"),
        ("act:A", "", "large", "GoesWrong@1"),
        ("act:A rewind", "act:B", "fail", "Fails@1"),
        ("blob:A act:B", "skip act:C", "fail", "Fails@2"),
    ]);
}

#[test]
#[rustfmt::skip]
fn the_whole_form_decides_if_the_steps_match() {
    check(&[
        ("act:A timer child:C signal", "act:a timer child:C", "", ""),
        ("timer act:A", "skip act:A", "", ""),
        ("blob:A", "", "", ""),
        (r#"act:A:{"a":1,"b":2}"#, r#"act:A:{"b":2,"a":1}"#, "", ""),
        ("act:A:x", "act:A:y", "", "OtherInput"),
        (r#"act:A:[{"a":{}}]"#, r#"act:A:[{"a":{"b":1},"c":2}]"#, "", "AddedFields"),
        (r#"act:A:{"a":1}"#, r#"act:A:{"a":2,"b":1}"#, "", "OtherInput"),
        (r#"act:A:{"a":1,"b":1}"#, r#"act:A:{"a":1}"#, "", "OtherInput"),
        ("act:A:[0]", "act:A:[0,10]", "", "OtherInput"),
        ("act:A:{} act:B:1", r#"act:A:{"a":1} act:B:2"#, "", "OtherInput"),
        ("act:A:x act:A:x", "act:A:x act:A:y", "", "OtherInput"),
        ("act:A:x act:A:y", "act:A:y act:A:x", "", "Moved"),
        ("act:A:x", "act:A:y act:A:x", "skip act:A:x", "Moved"),
        ("act:A rewind |", "act:A end", "end", "Ends"),
        ("timer", "timer:60", "", "OtherTime"),
        ("act:A", "act:A:2 act:B", "skip act:B", "GoesOn OtherInput"),
        ("act:A", "act:A signal", "skip signal", "GoesOn"),
        ("act:A act:A", "act:A act:A:2", "skip act:A", "Repeats"),
        ("act:A", "act:A", "end", "Ends"),
        ("timer", "", "fail", "Fails"),
        ("timer", "", "crash", "Crashes"),
        ("act:A rewind", "act:A act:B", "skip act:B", ""),
        ("| event:go suspend", "end", "end", ""),
        ("| suspend | event:go", "act:A", "act:A", "GoesOn"),
    ]);
}

#[test]
#[rustfmt::skip]
fn a_turn_without_actions_never_passes() {
    check(&[
        ("act:A", "fail", "fail", "Fails"),
        ("act:A", "fail", "", "Incomparable"),
        ("act:A", "rejected", UNASKED, "NotTaken"),
        ("act:A", "fault", UNASKED, "Stuck"),
        ("act:A", "crash", UNASKED, "Crashes"),
        ("act:A", "silence", UNASKED, "Hangs"),
        ("act:A", "large", UNASKED, "TooLarge"),
        ("act:A", "act:A", "large", "TooLarge"),
        ("blob:A", "excluded", UNASKED, "NotTaken"),
        ("blob:A", "no-store", UNASKED, "Blobs"),
        ("blob:A", "rejected", UNASKED, "Blobs"),
        ("blob:A", "fail", UNASKED, "Blobs"),
    ]);
}

#[test]
#[rustfmt::skip]
fn the_last_turn_of_a_completed_instance_shows_an_ignored_event_or_a_failure() {
    const ORDER: &str = "act:A | event:go act:B | end:Completed";
    const ENDS_AT_EVENT: &str = "act:A | event:go end:Completed";
    check(&[
        (ORDER, "act:A", UNASKED, "IgnoresEvent"),
        (ORDER, "act:A act:B", UNASKED, ""),
        (ORDER, "act:A act:C", UNASKED, ""),
        (ORDER, "act:C", UNASKED, ""),
        (ORDER, "act:A end", UNASKED, ""),
        (ORDER, "", UNASKED, ""),
        (ORDER, "crash", UNASKED, "Crashes"),
        (ORDER, "fail", "fail", "Fails"),
        ("| event:go timer | act:A | end:Completed", "", UNASKED, "IgnoresEvent"),
        ("act:A | event:go | act:B | end:Completed", "act:A", UNASKED, "IgnoresEvent"),
        ("| event:go act:A | act:B | end:Completed", "act:A", UNASKED, ""),
        (ENDS_AT_EVENT, "act:A", "", "IgnoresEvent"),
        (ENDS_AT_EVENT, "act:A", "end", ""),
    ]);
}

#[test]
#[rustfmt::skip]
fn swapped_calls_are_an_error_unless_their_results_are_equal() {
    const SWAPPED: &str = "act:A:y act:A:x";
    check(&[
        ("act:A:x act:A:y | done:0:900 done:1:5", SWAPPED, "", "Moved"),
        ("act:A:x act:A:y | done:0:900 done:1:5", SWAPPED, "large", "Moved"),
        ("act:A:x act:A:y | done:0:900", SWAPPED, "", "Moved"),
        ("act:A:x act:A:y | done:0:ok done:1:ok", SWAPPED, "", "Reordered"),
        ("act:A:x act:A:y act:A:z | done:0:a done:1:a done:2:b", "act:A:y act:A:z act:A:x", "", "Moved"),
        (r#"act:A:{"a":1,"b":2} act:A:y"#, r#"act:A:y act:A:{"b":2,"a":1}"#, "", "Moved"),
        (r#"act:A:{"a":1,"b":2} act:A:{"b":2,"a":1} act:B:x"#, r#"act:A:{"b":2,"a":1} act:A:{"a":1,"b":2} act:B:y"#, "", "OtherInput"),
        ("timer act:A:x", "timer:60 act:A:y", "", "OtherInput"),
    ]);
    assert_eq!(Kind::Moved.severity(), Severity::Error);
}

#[test]
fn only_an_error_of_the_code_counts_as_an_exception() {
    for (words, to_bare, expected) in [
        ("act:A", "fail:TypeError", true),
        ("act:A", "fault", true),
        ("act:A", "crash", true),
        ("act:A", "fail:NonDeterminismError", false),
        ("act:A", "end", false),
        ("act:A", "rejected", false),
        ("act:A", "silence", false),
        ("blob:A", "fail", false),
    ] {
        let found = exception(&history(words), &reply(to_bare));
        assert_eq!(found.is_some(), expected, "{words}: {to_bare}");
    }
}

#[test]
fn a_changed_input_counts_only_if_all_steps_match() {
    let order = history("act:A:x act:B:x");
    assert!(changed_input(&order, &reply("act:A:x act:B:y")).is_some());
    assert!(changed_input(&order, &reply("act:A:y act:C:x")).is_none());
}

#[test]
fn a_changed_input_names_the_later_steps_that_have_changed_too() {
    let order = history("act:A:x act:B:x act:C:x act:A:x act:D:x");
    let found = changed_input(&order, &reply("act:A:y act:B:y act:C:x act:A:y act:D:y"));
    assert_eq!(
        texts(&found.expect("a changed input"), false),
        ["The inputs of later steps have changed too: `B`, `D`"]
    );
}

#[test]
fn of_two_endings_a_nondeterminism_error_or_else_the_first_counts() {
    for (words, kind) in [
        ("end fail", Kind::Ends),
        ("fail end", Kind::Fails),
        ("end fail:NonDeterminismError", Kind::Fails),
    ] {
        let Reply::Actions(mut actions) = reply(words) else {
            panic!("{words} are actions");
        };
        actions.reverse();
        let found = consequence(&history("act:A"), &Reply::Actions(actions));
        assert_eq!(found.cause.kind, kind);
    }
}

#[test]
fn a_changed_input_keeps_its_values_out_of_the_details() {
    let found = findings(r#"act:a:{"size":1}"#, r#"act:a:{"size":2}"#, "").remove(0);
    let mut report = Report::default();
    report.add(&history(r#"act:a:{"size":1}"#), vec![found.clone()]);
    let details = |report: &Report| report.json(Policy::default())["items"][0]["details"].clone();
    assert_eq!(
        details(&report),
        json!(["input of `a` changed (add --show-data to see all keys and the values)"])
    );
    let changed = report.changes().remove(0);
    let mut search = changed.begin_search().expect("a changed key");
    let unaffected = reply(r#"act:a:{"size":2}"#);
    search.observe(&unaffected);
    changed.end_search(search, &unaffected);
    assert_eq!(
        details(&report),
        json!(["input of `a` changed in size (add --show-data to see all keys and the values)"])
    );
    // Another instance lacks the key, so it may be the name of a tenant that the program knows.
    let other = findings(r#"act:a:{"other":1}"#, r#"act:a:{"other":2}"#, "");
    report.add(&history(r#"act:a:{"other":1}"#), other);
    assert_eq!(
        details(&report),
        json!(["input of `a` changed (add --show-data to see all keys and the values)"])
    );
    assert_eq!(
        texts(&found, true),
        ["input of `a` changed in size", r#"{"size":1} → {"size":2}"#]
    );
    assert_eq!(input_change(None, Some("[\n1]")), "(none) → [ 1]");
}

#[test]
fn a_report_contains_real_data_only_on_request() {
    const MARK: &str = "zebrafish";
    let crash = Reply::Lost(Loss::Crash {
        how: "ended with exit status: 2".to_owned(),
        output: format!("panic: cannot charge {MARK}"),
    });
    let planted = |words: &str| words.replace("MARK", MARK);
    let of = |words| reply(&planted(words));
    #[rustfmt::skip]
    let cases = [
        ("act:A", of("fail:ValueError:MARK"), of("fail:TypeError:MARK")),
        ("act:A", of("fail:ValueError:MARK"), of("")),
        ("act:A", of("fail:MARK@example.com"), of("fail:MARK@example.com")),
        ("act:A", of("act:B"), of("fail:ValueError:MARK")),
        ("blob:A", of("fail:ValueError:MARK"), of("")),
        ("act:A", Reply::GivenBack(planted("cannot read MARK")), of("")),
        ("act:A", crash, of("")),
        ("act:A:MARK", of("act:A:other"), of("")),
        ("act:A:{}", of(r#"act:A:{"added":"MARK"}"#), of("")),
        (r#"act:A done:0:"MARK" act:B:{"MARK":1}"#, of(r#"act:A act:B:{"MARK":2}"#), of("")),
        (r#"act:A error:MARK act:B:{"by":{}}"#, of(r#"act:A act:B:{"by":{"of_MARK":2}}"#), of("")),
        (r#"blob:A act:B:{"MARK":1}"#, of(r#"skip act:B:{"MARK":2}"#), of("")),
    ];
    for (words, to_bare, to_whole) in cases {
        let history = history(&planted(words));
        let mut report = Report::default();
        let findings = judged(&history, &to_bare, || to_whole);
        report.add(&history, findings.clone());
        // Keys are only named if a second instance has them too.
        report.add(
            &crate::testing::history_with_input("2", &planted(words)),
            findings,
        );
        for shows_data in [false, true] {
            report.shows_data = shows_data;
            let json = report.json(Policy::default()).to_string();
            for printed in [format!("{:?}", report.lines()), json] {
                assert_eq!(printed.contains(MARK), shows_data, "{printed}");
                assert_eq!(printed.contains("--show-data"), !shows_data, "{printed}");
            }
        }
    }
}

#[test]
fn long_inputs_are_cut_around_their_first_difference() {
    let [long, before, after] = [500, 40, 39].map(|count| "ä".repeat(count));
    let (old, new) = (format!("{long}1{long}"), format!("{long}2"));
    assert_eq!(
        input_change(Some(&old), Some(&new)),
        format!("…{before}1{after}… → …{before}2")
    );
}

#[test]
fn both_errors_are_kept_if_they_differ() {
    let details = |to_whole| texts(&findings("", "fail:A:x", to_whole)[0], true);
    assert_eq!(details("fail:A:x"), ["The worker says: A: x"]);
    assert_eq!(
        details("fail:B:y"),
        ["The worker says: B: y", "The worker says: A: x"]
    );
}
