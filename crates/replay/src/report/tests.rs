//! The words, conclusions and bounds of reports.

use super::*;
use crate::finding::Difference;
use crate::testing::history;

fn pending(names: &[&str]) -> Omitted {
    let mut omitted = Omitted::default();
    for &name in names {
        omitted.add_not_begun(
            Orchestration {
                name: name.to_owned(),
                version: String::new(),
            },
            "later",
        );
    }
    omitted
}

#[test]
fn an_orchestration_with_only_pending_instances_gets_a_warning() {
    let mut report = Report::default();
    report.add(&history(""), Vec::new());
    report.add_omitted(pending(&["Reminder", "Order", "Reminder"]));
    assert_eq!(report.json(Policy::default())["warnings"], 2);
    assert!(
        report.lines()[0]
            .1
            .starts_with("2 of 2 instances of Reminder had no turn")
    );
}

#[test]
fn instances_are_grouped_by_cause_with_errors_first() {
    let (mut report, order) = (Report::default(), history(""));
    let difference = Difference {
        step: 3,
        recorded: "activity Reserve".to_owned(),
        asked: Some("activity Charge".to_owned()),
    };
    report.add(&order, vec![Finding::new(Kind::OtherTime)]);
    for nth in 1..4_000 {
        let fails = Finding::new(Kind::Fails).with([Detail::plain(format!("error {nth}"))]);
        let found = (nth <= 312).then(|| fails.at(difference.clone()));
        report.add(&order, Vec::from_iter(found));
    }
    report.add_omitted(pending(&["Order"]));
    assert_eq!(
        report.summary(),
        "Checked 4,000 of 4,001 open instances.\n1 instance had no turn yet, and so no history to check.\n"
    );
    let lines = report.lines().into_iter();
    assert_eq!(
        Vec::from_iter(lines.map(|(label, text)| format!("{label}|{text}"))),
        [
            "error|312 of 4,000 instances of Order would fail at step 3",
            "|The history has activity Reserve. The code now has activity Charge.",
            "|error 1",
            "|For example order-1. Keep the old code as a version, or let these instances finish first.",
            "note|1 of 4,000 instances of Order would have set a timer for a different time",
            "|For example order-1. The timer keeps its old time.",
        ]
    );
    assert_eq!(
        report.json(Policy::default())["items"][0]["examples"],
        json!(vec!["order-1"; EXAMPLES_MAX])
    );
}

#[test]
fn the_sdks_nondeterminism_error_is_printed_only_if_no_difference_explains_it() {
    const ERROR: &str = "NonDeterminismError: Failed to restore orchestration state";
    let fails = || Finding::new(Kind::Fails).with([Detail::plain(ERROR.to_owned())]);
    let difference = Difference {
        step: 1,
        recorded: "activity Reserve".to_owned(),
        asked: None,
    };
    for (finding, is_printed) in [(fails(), true), (fails().at(difference), false)] {
        let mut report = Report::default();
        report.add(&history(""), vec![finding]);
        assert_eq!(
            report.lines().iter().any(|(_, line)| line == ERROR),
            is_printed
        );
        assert_eq!(
            report.json(Policy::default())["items"][0]["details"],
            json!([ERROR])
        );
    }
}

#[test]
fn a_build_passes_only_if_every_history_was_checked_and_one_was_open() {
    const COMPLETED: &str = "end:Completed";
    #[rustfmt::skip]
    let cases = [
        (vec![], Conclusion::NothingChecked),
        (vec![(COMPLETED, None)], Conclusion::NothingChecked),
        (vec![(COMPLETED, Some(Kind::IgnoresEvent))], Conclusion::NothingChecked),
        (vec![("", None), ("", Some(Kind::OtherInput))], Conclusion::Passed),
        (vec![("", None), (COMPLETED, Some(Kind::IgnoresEvent))], Conclusion::Warnings),
        (vec![("", Some(Kind::GoesOn)), ("", Some(Kind::Blobs))], Conclusion::Incomplete),
        (vec![("", Some(Kind::GivenUp)), ("", Some(Kind::Hangs))], Conclusion::Errors),
        (vec![("", Some(Kind::NotTaken))], Conclusion::Errors),
    ];
    for (instances, expected) in cases {
        let mut report = Report::default();
        for (words, kind) in &instances {
            let findings = Vec::from_iter(kind.map(Finding::new));
            match *words {
                COMPLETED => report.add_completed(&history(words), Source::TaskHub, findings),
                _ => report.add(&history(words), findings),
            }
        }
        report.add_omitted(pending(&["Order"]));
        assert_eq!(report.conclusion(), expected, "{instances:?}");
    }
}

#[test]
fn an_error_explains_why_an_event_is_ignored() {
    for (other, warnings) in [(Kind::OtherInput, 1), (Kind::Fails, 0)] {
        let mut report = Report::default();
        report.add_completed(
            &history("end:Completed"),
            Source::TaskHub,
            vec![Finding::new(Kind::IgnoresEvent)],
        );
        report.add(&history(""), vec![Finding::new(other)]);
        report.drop_explained_findings();
        assert_eq!(report.json(Policy::default())["warnings"], warnings);
    }
}

#[test]
fn many_causes_are_counted_and_crowd_out_no_error() {
    let (mut report, order) = (Report::default(), history(""));
    for nth in 0..GROUPS_MAX + 7 {
        report.add(&order, vec![Finding::about(Kind::OtherInput, nth)]);
    }
    report.add(&order, vec![Finding::new(Kind::Ends)]);
    let lines = report.lines();
    assert_eq!(lines[0].1, "1 of 208 instances of Order would end early");
    assert_eq!(
        lines.last().unwrap().1,
        "7 more instances, for other causes"
    );
}

#[test]
fn a_supplied_completed_instance_is_checked_but_is_not_open() {
    for (kind, conclusion, checked) in [
        (None, Conclusion::Passed, 1),
        (Some(Kind::Fails), Conclusion::Errors, 1),
        (Some(Kind::Blobs), Conclusion::Incomplete, 0),
    ] {
        let (mut report, findings) = (Report::default(), Vec::from_iter(kind.map(Finding::new)));
        report.add_completed(&history("end:Completed"), Source::Supplied, findings);
        report.drop_explained_findings();
        assert_eq!(report.conclusion(), conclusion);
        assert_eq!(
            report.summary(),
            format!("Checked 0 of 0 open instances.\nChecked {checked} of 1 completed instance.\n")
        );
    }
}

#[test]
fn each_option_changes_the_verdict_only_for_its_own_findings() {
    use Verdict::{Failed, Inconclusive, Passed};

    let none = Policy::default();
    #[rustfmt::skip]
    let policies = [
        none,
        Policy { fails_on_warnings: true, ..none },
        Policy { allows_changed_input: true, ..none },
        Policy { allows_empty: true, ..none },
    ];
    for (kind, expected) in [
        (None, [Inconclusive, Inconclusive, Inconclusive, Passed]),
        (Some(Kind::Moved), [Failed; 4]),
        (Some(Kind::Blobs), [Inconclusive; 4]),
        (Some(Kind::GoesOn), [Passed, Failed, Passed, Passed]),
        (Some(Kind::Reordered), [Failed, Failed, Passed, Failed]),
        (Some(Kind::OtherInput), [Failed, Failed, Passed, Failed]),
        (Some(Kind::AddedFields), [Passed; 4]),
        (Some(Kind::OtherTime), [Passed; 4]),
    ] {
        let mut report = Report::default();
        if let Some(kind) = kind {
            report.add(&history(""), vec![Finding::new(kind)]);
        }
        assert_eq!(policies.map(|it| report.verdict(it)), expected, "{kind:?}");
    }
}

#[test]
fn the_report_ends_with_what_it_could_not_see_and_a_verdict() {
    let mut report = Report::default();
    report.add(&history("signal"), vec![Finding::new(Kind::OtherInput)]);
    report.unaccepted_activities = ('A'..='G').map(String::from).collect();
    let lines = report.closing_lines(Policy::default()).into_iter();
    assert_eq!(
        Vec::from_iter(lines.map(|(label, text)| format!("{label}|{text}"))),
        [
            "Not checked|Activity and entity code, and any orchestration or code path that these histories don't cover.",
            "|Later steps and renamed events in Order, because there was no completed instance to replay.",
            "|The targets, operations and inputs of entity calls and sent events.",
            "|Whether another worker runs these activities, which this build's work item filters exclude: A, B, C, D, E and 2 more.",
            "Verdict|Failed: there are changed inputs in 1 instance. If their old results are still right, use --allow-changed-input.",
        ]
    );
}

#[test]
fn the_verdict_is_the_only_result_in_json() {
    let mut report = Report::default();
    report.add(&history(""), vec![Finding::new(Kind::OtherInput)]);
    let json = report.json(Policy::default());
    assert_eq!(json["verdict"], "failed");
    assert!(json.get("conclusion").is_none(), "{json}");
}
