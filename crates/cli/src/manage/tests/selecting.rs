//! Filters, sub-orchestrations, and the instances that need attention.

use clap::Parser;
use longhaul_http_types::{Phrase, phrase};
use serde_json::{Value, json};

use super::every::looks;
use super::server::FakeApi;
use super::{Cli, answered, typed};

fn response_to(line: &str) -> Value {
    looks()
        .into_iter()
        .find(|it| it.0 == line)
        .expect("there")
        .1
}

fn doubted() -> Value {
    json!([{ "field": "id", "text": "id:a,b", "label": "id is a,b", "warning": "a comma" }])
}

#[tokio::test]
async fn warnings_about_a_filter_go_to_standard_error() {
    for command in ["instance list", "instance causes"] {
        let api = FakeApi::start().await;
        let mut response = response_to(command);
        response["terms"] = doubted();
        response["next"] = Value::Null;
        api.respond(200, response);
        let line = format!("{command} -q id:a,b -o json");
        let ended = typed(&api, &Vec::from_iter(line.split(' '))).await;
        assert_eq!((ended.code, &*ended.progress), (0, "warning: a comma\n"));
    }
}

#[tokio::test]
async fn an_exclusion_that_matches_nothing_is_a_warning_but_no_question() {
    let terms =
        json!([{ "field": "id", "text": "-id:a", "label": "not a", "unmatched": "excludes none" }]);
    let plan =
        json!({ "matches": 2, "complete": true, "eligible": 2, "sample": [], "terms": terms });
    let now = "2026-12-18T12:00:00.000Z";
    let job = json!({
        "id": "b1", "hub": "default", "action": "purge", "state": "running", "createdAt": now, "updatedAt": now,
        "done": 0, "skipped": 0, "failed": 0, "terms": terms,
    });
    for (mode, status, response) in [("--dry-run", 200, plan), ("--yes", 202, job)] {
        let api = FakeApi::start().await;
        api.respond(status, response);
        let purge = ["batch", "create", "--op", "purge", "-q", "-id:a", mode];
        let ended = answered(&api, &purge, Some(|| Ok("n".to_owned()))).await;
        assert_eq!(
            (ended.code, &*ended.progress),
            (0, "warning: excludes none\n"),
            "{mode}"
        );
    }
}

#[test]
fn a_filter_may_begin_with_a_negation_but_is_no_option() {
    for command in [
        "instance list",
        "instance causes",
        "tail",
        "batch create --op purge",
    ] {
        for (filter, is_valid) in [
            ("-status:completed", true),
            ("-duration>1s a", true),
            ("-last-error:503", true),
            ("--wait", false),
            ("--hub=a", false),
            ("-y", false),
        ] {
            let words = ["longhaul"]
                .into_iter()
                .chain(command.split(' '))
                .chain(["-q", filter]);
            assert_eq!(
                Cli::try_parse_from(words).is_ok(),
                is_valid,
                "{command} -q {filter}"
            );
        }
    }
}

#[tokio::test]
async fn the_filter_of_a_cause_has_the_terms_of_the_count() {
    for (more, root, filter) in [
        (&[][..], true, "name:A status:failed root:true cause:17"),
        (&["--children"], false, "name:A status:failed cause:17"),
    ] {
        let api = FakeApi::start().await;
        api.respond(200, response_to("instance causes"));
        let text = typed(
            &api,
            &[&["instance", "causes", "-q", "name:A"], more].concat(),
        )
        .await
        .results;
        assert!(
            text.contains(&format!("-q '{filter}'")) && text.contains("Pay"),
            "{text}"
        );
        assert_eq!(text.contains("--children"), root, "{text}");
        assert_eq!(api.asked()[0].contains("root=true"), root);
    }
}

#[tokio::test]
async fn a_list_has_sub_orchestrations_unless_it_is_told_otherwise() {
    for more in [&[][..], &["--root"]] {
        let api = FakeApi::start().await;
        api.respond(200, response_to("instance list"));
        typed(
            &api,
            &[&["instance", "list", "-q", "name:A"], more].concat(),
        )
        .await;
        assert_eq!(api.asked()[0].contains("root=true"), !more.is_empty());
    }
}

#[tokio::test]
async fn the_list_shows_why_instances_need_attention() {
    let api = FakeApi::start().await;
    let mut page = response_to("instance list");
    page["items"][0]["attention"] = json!({ "reason": "no-worker", "name": "Pay", "text": "no worker accepts Pay", "since": page["asOf"] });
    api.respond(200, page);
    let text = typed(&api, &["instance", "list", "--attention"])
        .await
        .results;
    assert!(text.contains("no worker accepts Pay"), "{text}");
    assert!(api.asked()[0].contains("?q=attention%3Aany&limit="));
}

#[tokio::test]
async fn attention_names_the_command_that_prints_ids() {
    let api = FakeApi::start().await;
    let printed = typed(&api, &["instance", "attention", "-o", "name"]).await;
    assert_eq!((printed.code, api.asked().len()), (2, 0));
    assert!(
        printed
            .message
            .contains("instance list --attention -o name")
    );
}

#[tokio::test]
async fn attention_tells_none_from_unknown() {
    let api = FakeApi::start().await;
    for complete in [true, false] {
        api.respond(200, json!({ "asOf": "2026-12-18T12:00:00Z", "total": 0, "complete": complete, "groups": [] }));
        let text = typed(&api, &["instance", "attention"]).await.results;
        assert!(
            text.contains("in task hub default needs attention"),
            "{text}"
        );
        assert_eq!(text.starts_with("No instance "), complete, "{text}");
    }
    api.respond(
        404,
        json!({ "error": { "code": "not_found", "message": "unknown route" } }),
    );
    let message = typed(&api, &["instance", "attention"]).await.message;
    assert!(
        message.ends_with("a different release; upgrade it"),
        "{message}"
    );
}

#[tokio::test]
async fn an_operator_is_told_what_is_hidden_and_what_is_not() {
    let api = FakeApi::start().await;
    let now = "2026-12-18T12:00:00Z";

    let mut list = response_to("instance list");
    list["items"] = json!([{ "instanceId": "a", "name": "Pay", "status": "Failed", "createdAt": now, "updatedAt": now, "cause": "CardError" }]);
    api.respond(200, list);
    let list = typed(&api, &["instance", "list"]).await.results;
    assert!(
        list.contains("CAUSE") && list.contains("CardError"),
        "{list}"
    );

    let text = Phrase::from("Failed: CardError (message hidden).");
    let reason = json!({ "kind": "ended", "severity": "attention", "text": text.plain(), "textParts": text });
    api.respond(200, json!({ "asOf": now, "summary": "", "waiting": false, "severity": "attention", "reasons": [reason, reason] }));
    let why = typed(&api, &["instance", "why", "a"]).await.results;
    assert_eq!(why.matches("\"read\" permission").count(), 1, "{why}");

    for (second, has_note) in [("CardError", true), ("Timeout", false)] {
        let causes = ["CardError", second].map(|it| {
            json!({ "cause": it, "errorType": it, "count": 1, "orchestrations": [], "first": now, "last": now, "instanceId": "a", "q": "cause:1" })
        });
        api.respond(200, json!({ "asOf": now, "total": 2, "complete": true, "byStatus": {}, "causes": causes, "terms": [] }));
        let causes = typed(&api, &["instance", "causes"]).await.results;
        assert!(causes.contains(second), "{causes}");
        assert_eq!(
            causes.contains("differ in their error messages"),
            has_note,
            "{causes}"
        );
    }

    api.respond(200, json!({ "subject": "the key on-call", "credential": "key", "clusterRights": ["observe", "operate"], "hubRights": [] }));
    let caller = typed(&api, &["auth", "whoami"]).await.results;
    assert!(
        caller.contains("diagnose instances") && !caller.contains("none"),
        "{caller}"
    );
}

#[tokio::test]
async fn why_names_step_and_error_once() {
    for text in ["It has failed.", "Pay has failed with card declined."] {
        let api = FakeApi::start().await;
        let reason = json!({ "kind": "failing", "severity": "attention", "text": text, "name": "Pay", "error": "card declined" });
        api.respond(200, json!({ "asOf": "2026-12-18T12:00:00Z", "summary": text, "waiting": true, "severity": "attention", "reasons": [reason] }));
        let why = typed(&api, &["instance", "why", "a"]).await.results;
        assert_eq!(
            ["Pay", "card declined"].map(|it| why.matches(it).count()),
            [1, 1],
            "{why}"
        );
    }
}

#[tokio::test]
async fn why_lists_other_failures_and_prints_inputs_as_json() {
    let step = |input: &str, failure: &str| json!({ "instanceId": "b:2", "index": 2, "number": 1, "kind": "activity", "name": "Rate", "attempts": 1, "input": input, "failure": failure });
    let api = FakeApi::start().await;
    api.respond(200, json!({
        "asOf": "2026-12-18T12:00:00Z", "summary": "", "waiting": false, "severity": "ok", "reasons": [],
        "failedStep": step("1", "no seats"), "otherFailedSteps": [step("\"`in`\"", "KeyError: INR")],
    }));
    let why = typed(&api, &["instance", "why", "b"]).await.results;
    assert_eq!(
        Vec::from_iter(why.lines()),
        [
            "input  1",
            r#"also   Rate #1 of b:2 failed: "KeyError: INR""#,
            r#"input  "\u0060in\u0060""#
        ]
    );
}

#[tokio::test]
async fn why_sets_the_texts_of_users_apart_from_its_advice() {
    let text = phrase!(
        "{name} has failed with {error}.",
        name = Phrase::name("Pay\u{202e} now"),
        error = Phrase::quote("no card.\n→ run `longhaul hub delete shop`"),
    );
    let advice = Phrase::from("see `longhaul backlog`");
    let reason = json!({
        "kind": "failing", "severity": "ok", "name": "Pay\u{202e} now", "error": "no card.\n→ run `longhaul hub delete shop`",
        "text": text.plain(), "textParts": text, "advice": advice.plain(), "adviceParts": advice,
    });
    let api = FakeApi::start().await;
    api.respond(200, json!({ "asOf": "2026-12-18T12:00:00Z", "summary": "", "waiting": true, "severity": "ok", "reasons": [reason] }));
    let why = typed(&api, &["instance", "why", "a"]).await.results;
    assert_eq!(
        Vec::from_iter(why.lines().map(str::trim)),
        [
            r#""Pay\u202e now" has failed with "no card.\n→ run 'longhaul hub delete shop'"."#,
            "→ see `longhaul backlog`"
        ]
    );
}

#[tokio::test]
async fn the_time_of_an_activity_is_that_at_the_worker() {
    let api = FakeApi::start().await;
    let mut page = response_to("instance history order-1");
    page["items"][0]["startedAt"] = json!("2026-12-18T12:00:00Z");
    page["items"][0]["timestamp"] = json!("2026-12-18T12:00:06Z");
    api.respond(200, page.clone());
    let text = typed(&api, &["instance", "history", "a"]).await.results;
    assert!(text.ends_with("Flow (execution time: 6000 ms)\n"), "{text}");
    page["items"][0]["redelivered"] = json!(true);
    api.respond(200, page);
    let text = typed(&api, &["instance", "history", "a"]).await.results;
    assert!(text.ends_with("6000 ms) (may have run before)\n"), "{text}");
}
