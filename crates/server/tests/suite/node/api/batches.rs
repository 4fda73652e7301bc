//! Batch jobs take what their plans have shown, and report their outcomes.

use std::time::Duration;

use longhaul_server::server::Server;
use serde_json::{Value, json};

use super::{HUB, done, get, post, typed, until, work};
use crate::node::support::{connect_to, new_dir, start, start_in};

async fn begin(node: &Server, name: &str, id: &str) {
    done(
        node,
        &format!("{HUB}/orchestrations"),
        json!({ "name": name, "instanceId": id }),
    )
    .await;
}

async fn change(node: &Server, id: &str, action: &str) {
    done(
        node,
        &format!("{HUB}/orchestrations/{id}/{action}"),
        json!({}),
    )
    .await;
}

async fn plan(node: &Server, mut request: Value) -> Value {
    request["dryRun"] = json!(true);
    done(node, &format!("{HUB}/batches"), request).await
}

/// Runs a job to its end, and returns the numbers of expected, changed and skipped instances.
async fn run(node: &Server, mut request: Value) -> Value {
    request["confirm"] = json!("default");
    let job = done(node, &format!("{HUB}/batches"), request).await;
    let path = format!("{HUB}/batches/{}", job["id"].as_str().expect("an id"));
    let job = until(node, &path, |it| it["state"] != "running").await;
    assert_eq!(job.get("interrupted"), None, "{job}");
    json!([job["expected"], job["done"], job["skipped"]])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_spares_what_its_filter_leaves_out_and_stores_the_plain_syntax() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    begin(&node, "A", "taken").await;
    begin(&node, "My flow", "spared").await;
    let q = "-name:'My flow' AND -input:\"a,b\" duration<2H";
    let request = json!({ "action": "terminate", "q": q, "confirm": "default" });
    let job = done(&node, &format!("{HUB}/batches"), request).await;
    let path = format!("{HUB}/batches/{}", job["id"].as_str().expect("an id"));
    let job = until(&node, &path, |it| it["state"] != "running").await;
    assert_eq!(job["terms"][0]["text"], "-name:\"My flow\"");
    assert_eq!(job["terms"][2]["text"], "duration<2H");
    assert_eq!(job["done"], 1);
    let spared = get(&node, &format!("{HUB}/orchestrations/spared")).await;
    assert_eq!(spared["status"], "Pending");
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_requests_get_short_rejections() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let (long, too_long) = ("9".repeat(500_000), "9".repeat(3 << 20));
    let job = |field: &str| json!({ "action": "purge", "dryRun": true, field: long });
    for (path, body, says) in [
        ("batches", job("q"), "at most 65536 bytes"),
        ("batches", job("zone"), "Europe/Berlin"),
        ("batches", job("asOf"), "with an offset"),
        ("queues/crm", json!({ "rate": long }), "100/s"),
        ("queues/crm", json!({ "timeout": long }), "30s"),
        (
            "queues/crm",
            json!({ "activities": [long] }),
            "1 to 256 bytes",
        ),
        ("queues/crm", json!({ &long: 1 }), "expected one of"),
        ("queues/crm", json!({ "rate": too_long }), "2 MiB"),
        (
            "queues",
            json!({ "queues": { "crm": { "rate": too_long } } }),
            "2 MiB",
        ),
        ("settings", json!({ "retention": long }), "30days"),
        (
            "agents/@dafx-support@1/message",
            json!({ "text": too_long.repeat(3) }),
            "the limit is 8388608 bytes",
        ),
    ] {
        let (status, response) = post(&node, &format!("{HUB}/{path}"), body).await;
        let response = response.to_string();
        assert!(response.len() < 2_000, "{says}: {} bytes", response.len());
        assert!(
            status == 400 && response.contains(says),
            "{says}: {response}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_takes_no_instance_that_began_or_ended_after_its_plan() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    begin(&node, "A", "shown").await;
    begin(&node, "A", "ends-later").await;
    change(&node, "shown", "terminate").await;
    let shown = plan(
        &node,
        json!({ "action": "restart", "q": "status:terminated" }),
    )
    .await;
    assert_eq!(shown["eligible"], 1, "{shown}");
    begin(&node, "A", "begins-later").await;
    change(&node, "ends-later", "terminate").await;
    change(&node, "begins-later", "terminate").await;
    for (field, selection, expected) in [
        ("q", json!("status:terminated"), [1, 1, 0]),
        ("q", json!("ended>-1h"), [1, 1, 0]),
        ("q", json!("name:A"), [2, 1, 1]),
        (
            "instanceIds",
            json!(["shown", "ends-later", "begins-later"]),
            [3, 1, 2],
        ),
    ] {
        let request = json!({ "action": "restart", field: selection, "asOf": shown["asOf"] });
        assert_eq!(
            plan(&node, request.clone()).await["eligible"],
            1,
            "{request}"
        );
        assert_eq!(
            run(&node, request.clone()).await,
            json!(expected),
            "{request}"
        );
    }
    let future = json!({ "action": "purge", "q": "ended>-1h", "asOf": "2999-01-01T00:00:00Z" });
    assert_eq!(plan(&node, future).await["eligible"], 3);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_takes_no_instance_that_begins_to_match_while_it_runs() {
    const MATCHES: usize = 300;
    let dir = new_dir();
    let node = start_in(&dir).await;
    for number in 0..MATCHES {
        begin(&node, "A", &format!("shown-{number}")).await;
    }
    // The job reaches the newest instance last.
    begin(&node, "A", "held").await;
    change(&node, "held", "suspend").await;
    let request =
        json!({ "action": "terminate", "q": "-attention:suspended", "confirm": "default" });
    let job = done(&node, &format!("{HUB}/batches"), request).await;
    change(&node, "held", "resume").await;
    let path = format!("{HUB}/batches/{}", job["id"].as_str().expect("an id"));
    let job = until(&node, &path, |it| it["state"] != "running").await;
    assert_eq!(
        json!([job["expected"], job["done"], job["skipped"]]),
        json!([MATCHES, MATCHES, 0])
    );
    let held = get(&node, &format!("{HUB}/orchestrations/held")).await;
    assert_eq!(held["status"], "Pending");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_spares_an_instance_that_stops_matching_after_the_job_has_read_it() {
    // A job reads this many at once.
    const MATCHES: usize = 100;
    let dir = new_dir();
    let node = start_in(&dir).await;
    for number in 1..=MATCHES {
        begin(&node, "A", &format!("shown-{number}")).await;
    }
    node.stop().await;
    // On a slow disk, the job needs a dozen times as long as the suspension.
    let node = start(&dir, |config| {
        config.wal.sync_delay = Duration::from_millis(200);
    });
    let node = node.await.expect("starts");
    let path_of = |number| format!("{HUB}/orchestrations/shown-{number}");
    let request =
        json!({ "action": "terminate", "q": "-attention:suspended", "confirm": "default" });
    let job = done(&node, &format!("{HUB}/batches"), request).await;
    until(&node, &path_of(1), |it| it["status"] == "Terminated").await;
    change(&node, &format!("shown-{MATCHES}"), "suspend").await;
    let path = format!("{HUB}/batches/{}", job["id"].as_str().expect("an id"));
    let job = until(&node, &path, |it| it["state"] != "running").await;
    assert_eq!(
        json!([job["expected"], job["done"], job["unmatched"]]),
        json!([MATCHES, MATCHES - 1, 1])
    );
    assert_eq!(get(&node, &path_of(MATCHES)).await["status"], "Pending");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_that_is_suspended_before_its_first_turn_is_resumed() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    begin(&node, "Quick", "held").await;
    begin(&node, "Quick", "free").await;
    change(&node, "held", "suspend").await;
    let path = format!("{HUB}/orchestrations/held");
    let held = get(&node, &path).await;
    assert_eq!(held["status"], "Pending");
    assert_eq!(held["actions"]["resume"]["allowed"], true);
    assert_eq!(held["actions"]["suspend"]["allowed"], false);
    for (action, changed) in [("suspend", 1), ("resume", 2), ("resume", 0)] {
        let request = json!({ "action": action, "q": "name:Quick" });
        assert_eq!(plan(&node, request.clone()).await["eligible"], changed);
        assert_eq!(run(&node, request).await, json!([2, changed, 2 - changed]));
    }
    let worker = work(connect_to(&node, "default").await);
    until(&node, &path, |it| it["status"] == "Completed").await;
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_is_waited_for_and_its_outcome_is_listed() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let worker = work(connect_to(&node, "default").await);
    assert_eq!(
        typed(&node, &["instance", "start", "Child", "--wait"]).await,
        7
    );
    let retry = [
        "batch",
        "create",
        "--op=rewind",
        "-q",
        "status:failed",
        "--yes",
        "--wait",
    ];
    assert_eq!(typed(&node, &retry).await, 0);
    let jobs = get(&node, &format!("{HUB}/batches")).await;
    assert_eq!(
        jobs["items"][0]["outcome"]["byStatus"],
        json!({ "Failed": 1 }),
        "{jobs}"
    );
    worker.stop().await;
    assert_eq!(
        typed(&node, &[&retry[..], &["--timeout=2s"]].concat()).await,
        6
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_under_a_new_id_keeps_the_tenant_in_the_id() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    begin(&node, "A", "acme:17").await;
    change(&node, "acme:17", "terminate").await;
    let settings = json!({ "orchestrations": ["A"], "tenant": "id-prefix::" });
    done(&node, &format!("{HUB}/queues/jobs"), settings).await;
    let one = json!({ "newInstanceId": true });
    done(&node, &format!("{HUB}/orchestrations/acme:17/restart"), one).await;
    let job = json!({ "action": "restart", "instanceIds": ["acme:17"] });
    assert_eq!(run(&node, job).await, json!([1, 1, 0]));
    let tenants = get(&node, &format!("{HUB}/queues/jobs/tenants")).await;
    assert_eq!(tenants["items"][0]["name"], "acme", "{tenants}");
    assert_eq!(tenants["items"][0]["waiting"], 2, "{tenants}");
    node.stop().await;
}
