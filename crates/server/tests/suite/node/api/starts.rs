//! A start replaces an existing instance only when the caller asks for it.

use http::{Method, StatusCode};
use serde_json::json;

use super::{HUB, content, done, get, post, send, typed};
use crate::node::support::{dashboard_port, new_dir, start_in};

#[tokio::test(flavor = "multi_thread")]
async fn a_request_replaces_only_what_it_names() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let path = format!("{HUB}/orchestrations");
    for (id, is_finished, mut request, status) in [
        ("a", true, json!({}), 409),
        ("b", true, json!({ "replace": false }), 409),
        ("c", true, json!({ "replaceFinished": true }), 201),
        ("d", false, json!({ "replaceFinished": true }), 409),
        ("e", true, json!({ "replace": true }), 201),
        ("f", false, json!({ "replace": true }), 201),
        (
            "g",
            false,
            json!({ "replace": true, "replaceFinished": true }),
            400,
        ),
    ] {
        done(&node, &path, json!({ "name": "First", "instanceId": id })).await;
        if is_finished {
            done(&node, &format!("{path}/{id}/terminate"), json!({})).await;
        }
        (request["name"], request["instanceId"]) = (json!("Second"), json!(id));
        let (found, response) = post(&node, &path, request).await;
        assert_eq!(found.as_u16(), status, "{id}: {response}");
        let name = if status == 201 { "Second" } else { "First" };
        assert_eq!(get(&node, &format!("{path}/{id}")).await["name"], name);
    }

    let again = json!({ "name": "Second", "instanceId": "a" });
    let (_, response) = post(&node, &path, again.clone()).await;
    assert_eq!(
        response["error"]["message"],
        "an orchestration instance already exists with the id 'a' and is terminated"
    );
    let hint = response["error"]["hint"].as_str().expect("a hint");
    assert!(hint.contains("--replace-finished"), "{hint}");

    let (port, azure) = (dashboard_port(&node), "/v1/taskhubs/orchestrations");
    let headers = [("x-taskhub", "default")];
    let (status, response) =
        content(send(port, Method::POST, azure, &headers, Some(again)).await).await;
    assert_eq!(status, StatusCode::CONFLICT, "{response}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cli_replaces_a_finished_instance_on_request() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    for (line, code) in [
        ("instance start Order --id a", 0),
        ("instance start Order --id a --replace-finished", 5),
        ("instance terminate a", 0),
        ("instance start Order --id a", 5),
        ("instance start Order --id a --replace-finished", 0),
        ("instance start Order --id a --replace", 0),
    ] {
        let words = Vec::from_iter(line.split(' '));
        assert_eq!(typed(&node, &words).await, code, "{line}");
    }
    node.stop().await;
}
