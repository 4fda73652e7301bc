//! Tests the changes of task queues that let paused work go.

use super::*;

const RELEASE: &str = "deleting task queue stop ends its pause, and lets 1 waiting work item go";
const REQUEST: &str = "DELETE /api/v1/hubs/default/queues/stop";

fn deleted() -> Value {
    json!({ "created": [], "changed": [], "deleted": ["stop"], "unconfirmedPartitions": [], "notes": [RELEASE] })
}

#[tokio::test]
async fn a_user_is_asked_before_paused_work_goes() {
    let (yes, no): (ReadLine, ReadLine) = (|| Ok("y".to_owned()), || Ok(String::new()));
    let requests = [
        format!("{REQUEST}?keepPauses=true {{}}"),
        format!("{REQUEST}?keepPauses=false {{}}"),
    ];
    for (answers, code, sent) in [(yes, 0, 2), (no, 5, 1)] {
        let api = FakeApi::start().await;
        let error =
            json!({ "code": "failed_precondition", "message": RELEASE, "field": "keepPauses" });
        api.respond(409, json!({ "error": error }));
        api.respond(200, deleted());
        let ended = answered(&api, &["queue", "delete", "stop"], Some(answers)).await;
        assert!(
            ended.progress.contains(&format!("{RELEASE}. Continue?")),
            "{ended:?}"
        );
        assert_eq!((ended.code, &api.asked()[..]), (code, &requests[..sent]));
    }
}

#[tokio::test]
async fn a_script_needs_yes_to_let_paused_work_go() {
    let api = FakeApi::start().await;
    let error = json!({ "code": "failed_precondition", "message": RELEASE, "field": "keepPauses" });
    api.respond(409, json!({ "error": error }));
    let ended = typed(&api, &["queue", "delete", "stop"]).await;
    assert_eq!((ended.code, api.asked().len()), (5, 1));
    assert!(
        ended.message.contains(RELEASE) && ended.message.ends_with("--yes"),
        "{ended:?}"
    );

    let api = FakeApi::start().await;
    api.respond(200, deleted());
    let ended = typed(&api, &["queue", "delete", "stop", "--yes"]).await;
    assert_eq!(
        (ended.code, ended.progress),
        (0, format!("note: {RELEASE}\n"))
    );
    assert_eq!(api.asked(), [format!("{REQUEST}?keepPauses=false {{}}")]);
}
