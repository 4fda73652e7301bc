//! Batch jobs: the time of their plans, their outcomes, and the beginnings of their ids.

use serde_json::{Value, json};

use super::server::FakeApi;
use super::{answered, typed};

const NOW: &str = "2026-12-18T12:00:00.000Z";
const REWIND: [&str; 6] = ["batch", "create", "--op", "rewind", "-q", "status:failed"];

fn job(id: &str) -> Value {
    json!({
        "id": id, "hub": "default", "action": "rewind", "state": "completed", "createdAt": NOW, "updatedAt": NOW,
        "expected": 3, "done": 3, "skipped": 0, "failed": 0,
    })
}

fn outcome(second: u32, by_status: Value) -> Value {
    json!({
        "asOf": format!("2026-12-18T12:00:{second:02}.000Z"), "changed": 3, "followed": 3, "gone": 0, "byStatus": by_status,
        "items": [],
    })
}

fn plan() -> Value {
    json!({ "asOf": NOW, "matches": 4, "complete": true, "eligible": 3, "sample": [], "terms": [] })
}

#[tokio::test]
async fn the_job_has_the_time_of_the_plan_that_was_confirmed() {
    let api = FakeApi::start().await;
    api.respond(200, plan());
    api.respond(202, job("b1"));
    let ended = answered(&api, &REWIND, Some(|| Ok("default".to_owned()))).await;
    assert!(
        ended.progress.contains("To rewind 3 instances"),
        "{ended:?}"
    );
    assert!(api.asked()[1].contains(&format!("\"asOf\":\"{NOW}\"")));
}

#[tokio::test]
async fn an_interrupted_job_shows_a_lower_bound_and_numbers_that_add_up() {
    let api = FakeApi::start().await;
    let mut job = job("b1");
    (job["done"], job["unmatched"], job["interrupted"]) = (json!(1), json!(2), json!(true));
    api.respond(200, job);
    let text = typed(&api, &["batch", "get", "b1"]).await.results;
    assert!(
        text.contains("at least 1 of 3 changed, 2 no longer matched\n"),
        "{text}"
    );
}

#[tokio::test]
async fn children_that_were_rewound_with_a_parent_are_counted_once() {
    let api = FakeApi::start().await;
    let mut job = job("b1");
    (job["expected"], job["unmatched"], job["withParent"]) = (json!(6), json!(3), json!(2));
    api.respond(200, job);
    let text = typed(&api, &["batch", "get", "b1"]).await.results;
    assert!(
        text.contains("3 of 6 changed, 2 rewound with a parent, 1 no longer matched\n"),
        "{text}"
    );
}

#[tokio::test]
async fn waiting_ends_with_the_outcome() {
    for output in ["table", "json"] {
        let api = FakeApi::start().await;
        api.respond(200, plan());
        api.respond(202, job("b1"));
        api.respond(200, outcome(0, json!({ "Running": 3 })));
        api.respond(200, outcome(1, json!({ "Failed": 2, "Completed": 1 })));
        let ended = typed(
            &api,
            &[&REWIND[..], &["--yes", "--wait", "-o", output]].concat(),
        )
        .await;
        assert_eq!(ended.code, 0, "{ended:?}");
        match serde_json::from_str::<Value>(&ended.results) {
            Ok(job) => assert_eq!(job["outcome"]["byStatus"]["Failed"], 2),
            Err(_) => assert!(
                ended
                    .results
                    .contains("3 of 3 changed\noutcome   2 failed, 1 completed\n"),
                "{ended:?}"
            ),
        }
    }
}

#[tokio::test]
async fn instances_that_do_not_end_are_not_waited_for() {
    let api = FakeApi::start().await;
    api.respond(200, plan());
    api.respond(202, job("b1"));
    api.respond(200, outcome(0, json!({ "Running": 3 })));
    for second in [20, 40, 50] {
        api.respond(
            200,
            outcome(second, json!({ "Running": 2, "Completed": 1 })),
        );
    }
    let ended = typed(&api, &[&REWIND[..], &["--yes", "--wait"]].concat()).await;
    assert_eq!((ended.code, api.asked().len()), (0, 6), "{ended:?}");
    assert!(
        ended.progress.contains("2 instances are still running"),
        "{ended:?}"
    );
}

#[tokio::test]
async fn the_beginning_of_an_id_names_a_job_if_it_is_unique() {
    for (id, code) in [("ab", 0), ("a", 2), ("b", 3), ("", 3)] {
        let api = FakeApi::start().await;
        api.respond(
            404,
            json!({ "error": { "code": "not_found", "message": "no such job" } }),
        );
        api.respond(200, json!({ "items": [job("ab1"), job("ac1")] }));
        api.respond(200, job("ab1"));
        assert_eq!(
            typed(&api, &["batch", "cancel", id]).await.code,
            code,
            "{id}"
        );
        assert_eq!(
            api.asked().iter().any(|it| it.contains("/ab1/cancel")),
            code == 0
        );
    }
}
