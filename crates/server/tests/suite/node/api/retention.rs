//! A shorter retention period deletes no instances without a confirmation.

use serde_json::json;

use super::{HUB, done, get, post, typed, until};
use crate::node::support::{new_dir, start_in};

const SECONDS: &str = "/retention/byStatus/Terminated/seconds";

#[tokio::test(flavor = "multi_thread")]
async fn a_period_that_deletes_instances_needs_a_confirmation() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let (instances, settings) = (format!("{HUB}/orchestrations"), format!("{HUB}/settings"));
    for id in ["ended", "open"] {
        done(
            &node,
            &instances,
            json!({ "name": "Flow", "instanceId": id }),
        )
        .await;
    }
    done(&node, &format!("{instances}/ended/terminate"), json!({})).await;
    until(&node, &format!("{instances}/ended"), |it| {
        it["status"] == "Terminated"
    })
    .await;
    done(&node, &settings, json!({ "retention": "1h" })).await;

    let (status, rejection) = post(&node, &settings, json!({ "retention": "0s" })).await;
    assert_eq!(
        (status.as_u16(), &rejection["error"]["field"]),
        (409, &json!("confirm"))
    );
    assert!(
        rejection
            .to_string()
            .contains("deletes 1 finished instance of"),
        "{rejection}"
    );
    let set = [
        "hub",
        "set",
        "default",
        "--retention",
        "0s",
        "-o",
        "json",
        "--yes",
    ];
    for (words, code, seconds) in [(&set[..7], 5, 3_600), (&set[..], 0, 0)] {
        assert_eq!(typed(&node, words).await, code);
        assert_eq!(
            get(&node, HUB).await.pointer(SECONDS),
            Some(&json!(seconds))
        );
    }
    node.stop().await;
}
