//! Tests that a compensation stays on record after a rewind has removed it.

use super::*;

/// Starts a worker whose `Saga` schedules `Charge` and `Release`, and fails. `Release` has a large input.
fn saga(client: Client) -> Worker {
    let registry = Registry::default().orchestrator("Saga", |turn: &Turn<'_>| {
        let id = Progress::of(turn).next_action_id();
        vec![
            actions::schedule_activity(id, "Charge", None),
            actions::schedule_activity(id + 1, "Release", Some("x".repeat(100_000))),
            actions::fail(
                id + 2,
                actions::failure("Declined", "the bank returned 503"),
            ),
        ]
    });
    let slots = Slots::of_each(NonZeroU32::new(16).expect("positive"));
    Worker::start(client, registry, slots, History::Inline)
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_steps_are_readable_after_a_restart_of_the_node_and_until_the_purge() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let worker = saga(connect_to(&node, "default").await);
    let start = json!({ "name": "Saga", "instanceId": "s" });
    done(&node, &format!("{HUB}/orchestrations"), start).await;
    let path = format!("{HUB}/orchestrations/s");
    let has_failed = |it: &Value| it["status"] == "Failed";
    let failed = until(&node, &path, has_failed).await;
    assert_eq!(failed["recordedRewinds"], Value::Null);
    let rewinds = format!("{path}/rewinds");
    assert_eq!(
        get(&node, &rewinds).await,
        json!({ "items": [], "dropped": 0 })
    );

    done(
        &node,
        &format!("{path}/rewind"),
        json!({ "from": "Charge" }),
    )
    .await;
    assert_eq!(until(&node, &path, has_failed).await["recordedRewinds"], 1);
    worker.stop().await;
    node.stop().await;
    let node = start_in(&dir).await;

    let rewind = &get(&node, &rewinds).await["items"][0];
    assert_eq!(rewind["executionId"], failed["executionId"]);
    assert_eq!(rewind["status"], "Failed");
    assert_eq!(rewind["failure"], failed["failureDetails"]);
    let steps = json!([{ "name": "Charge", "calls": 1 }, { "name": "Release", "calls": 1 }]);
    assert_eq!(rewind["steps"], steps);

    let history = get(&node, &format!("{rewinds}/1/history")).await;
    assert_eq!(history["total"], rewind["events"]);
    let mut events = history["items"].as_array().expect("a list").iter();
    let release = events.find(|it| it["name"] == "Release").expect("kept");
    let whole = get(&node, release["input"]["href"].as_str().expect("cut")).await;
    assert_eq!(whole, "x".repeat(100_000));
    let export = get(&node, &format!("{rewinds}/1/history/export")).await;
    assert_eq!(
        export.as_str().expect("lines").lines().count(),
        history["total"]
    );
    assert_eq!(
        typed(&node, &["instance", "history", "s", "--removed"]).await,
        0
    );

    let status = async |path: String| {
        let response = send(dashboard_port(&node), Method::GET, &path, &[], None);
        response.await.status()
    };
    assert_eq!(
        status(format!("{rewinds}/2/history")).await,
        StatusCode::NOT_FOUND
    );
    done(&node, &format!("{path}/purge"), json!({})).await;
    assert_eq!(
        status(format!("{rewinds}/1/history")).await,
        StatusCode::NOT_FOUND
    );
    assert_eq!(status(rewinds).await, StatusCode::NOT_FOUND);
    node.stop().await;
}
