//! Tests that instances which are started or restarted over HTTP have one trace each.

use std::collections::BTreeSet;

use super::*;

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const OTHER: &str = "1af7651916cd43dd8448eb211c80319c";

/// Sends a request that starts an instance, and returns its id.
async fn started(node: &Server, path: &str, trace: Option<&str>, body: Value) -> String {
    let parent = trace.map(|trace| format!("00-{trace}-b7ad6b7169203331-01"));
    let headers = Vec::from_iter(parent.iter().map(|it| ("traceparent", it.as_str())));
    let response = send(
        dashboard_port(node),
        Method::POST,
        path,
        &headers,
        Some(body),
    );
    let (status, returned) = content(response.await).await;
    assert!(status.is_success(), "{path}: {status} {returned}");
    let id = returned["instanceId"].as_str().or(returned.as_str());
    id.expect("an id").to_owned()
}

/// Waits for an instance to complete, and returns the id of its trace.
async fn trace_of(node: &Server, id: &str) -> Option<String> {
    let path = format!("{HUB}/orchestrations/{id}");
    let instance = until(node, &path, |it| it["status"] == "Completed").await;
    instance["traceId"].as_str().map(str::to_owned)
}

#[tokio::test(flavor = "multi_thread")]
async fn starts_and_restarts_join_the_callers_trace_or_begin_a_new_one() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let worker = work(connect_to(&node, "default").await);
    let mut traces = BTreeSet::from([TRACE.to_owned(), OTHER.to_owned()]);
    let ours = format!("{HUB}/orchestrations");
    for (base, new_id) in [
        (ours.as_str(), "newInstanceId"),
        ("/v1/taskhubs/orchestrations", "restartWithNewInstanceId"),
    ] {
        for (trace, has_new_id) in [(None, false), (Some(TRACE), false), (Some(TRACE), true)] {
            let id = started(&node, base, trace, json!({ "name": "Quick" })).await;
            assert_eq!(trace_of(&node, &id).await.as_deref(), trace);

            let (restart, how) = (
                format!("{base}/{id}/restart"),
                json!({ new_id: has_new_id }),
            );
            let again = started(&node, &restart, None, how.clone()).await;
            let is_new = trace_of(&node, &again).await.map(|it| traces.insert(it));
            assert_eq!(is_new, trace.map(|_| true), "{restart} {how}");

            let again = started(&node, &restart, Some(OTHER), how).await;
            assert_eq!(trace_of(&node, &again).await.as_deref(), Some(OTHER));
        }
    }
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_restart_begins_a_new_trace_for_each_instance() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let worker = work(connect_to(&node, "default").await);
    let list = format!("{HUB}/orchestrations");
    for id in ["a", "b"] {
        started(
            &node,
            &list,
            Some(TRACE),
            json!({ "name": "Quick", "instanceId": id }),
        )
        .await;
        trace_of(&node, id).await;
    }
    for more in [&["--same-id"][..], &[]] {
        let words = [
            "batch",
            "create",
            "--op",
            "restart",
            "-q",
            "name:Quick",
            "--yes",
            "--wait",
        ];
        assert_eq!(typed(&node, &[&words, more].concat()).await, 0);
    }
    let mut traces = BTreeSet::new();
    for id in ids(&get(&node, &list).await) {
        traces.extend(trace_of(&node, id).await);
    }
    assert!(traces.len() == 4 && !traces.contains(TRACE), "{traces:?}");
    worker.stop().await;
    node.stop().await;
}
