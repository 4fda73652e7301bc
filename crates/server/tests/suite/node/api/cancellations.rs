//! Cancellation through the HTTP API and the CLI. Each test follows the advice that it gets.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use longhaul_client::worker::ActivityCall;
use longhaul_proto::sidecar::OrchestratorAction;
use longhaul_proto::sidecar::history_event::EventType;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::*;
use crate::node::scaling::start_cluster;
use crate::node::support::findings;

/// The activities of the test's worker. `Book` returns only when the test lets it.
#[derive(Clone)]
struct Agency {
    bookings: Arc<Semaphore>,
    returned: Arc<Mutex<Vec<String>>>,
    /// Whether the deployed code of `Approval` listens for a cancellation.
    listens: Arc<AtomicBool>,
}

impl Agency {
    fn new() -> Self {
        Self {
            bookings: Arc::new(Semaphore::new(0)),
            returned: Arc::default(),
            listens: Arc::default(),
        }
    }

    async fn work(&self, node: &Server) -> Worker {
        let listens = self.listens.clone();
        let mut registry = Registry::default()
            .orchestrator("Trip", trip)
            .orchestrator("Approval", move |turn: &Turn<'_>| {
                approval(turn, listens.load(Ordering::SeqCst))
            })
            .orchestrator("Fallback", fallback);
        for name in ["Book", "Undo", "Fail"] {
            let agency = self.clone();
            registry = registry.activity(name, move |call: ActivityCall| {
                let agency = agency.clone();
                async move {
                    match name {
                        "Fail" => return Err(actions::failure("Full", "no rooms")),
                        "Book" => agency.bookings.acquire().await.expect("open").forget(),
                        _ => {}
                    }
                    let entry = format!("{name} {}", call.instance_id);
                    agency.returned.lock().push(entry);
                    Ok(None)
                }
            });
        }
        let slots = Slots::of_each(NonZeroU32::new(16).expect("positive"));
        let client = connect_to(node, "default").await;
        Worker::start(client, registry, slots, History::Inline)
    }

    fn returned(&self) -> Vec<String> {
        self.returned.lock().clone()
    }
}

/// Books, and undoes the booking if that fails. An instance whose ID ends with a digit from 2 on has a child book instead.
fn trip(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let progress = Progress::of(turn);
    let id = progress.next_action_id();
    let (stem, last) = turn.instance_id.split_at(turn.instance_id.len() - 1);
    let is_undone = turn
        .events()
        .any(|it| matches!(it, EventType::TaskCompleted(it) if it.task_scheduled_id == 2));
    let action = match (id, progress.first_failure) {
        (1, _) => match last.parse::<u8>() {
            Ok(level @ 2..) => {
                actions::create_child(id, "Trip", format!("{stem}{}", level - 1), None)
            }
            _ => actions::schedule_activity(id, "Book", None),
        },
        (2, Some(_)) => actions::schedule_activity(id, "Undo", None),
        (_, Some(failure)) if is_undone => actions::fail(id, failure.clone()),
        (2, None) if progress.activities_completed + progress.children_completed > 0 => {
            actions::complete(id, None)
        }
        _ => return Vec::new(),
    };
    vec![action]
}

/// Waits for the event `go`.
fn approval(turn: &Turn<'_>, listens: bool) -> Vec<OrchestratorAction> {
    let action = turn.events().find_map(|event| match event {
        EventType::EventRaised(it) if it.name == "go" => Some(actions::complete(1, None)),
        EventType::EventRaised(_) if listens => Some(actions::fail(
            1,
            actions::failure("Canceled", "no longer needed"),
        )),
        _ => None,
    });
    Vec::from_iter(action)
}

/// Catches the failure of its first activity, and then books. The instance `parent` has a child book instead.
fn fallback(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let id = Progress::of(turn).next_action_id();
    let failures = turn.events().filter_map(|it| match it {
        EventType::TaskFailed(it) => it.failure_details.clone(),
        _ => None,
    });
    match (id, &Vec::from_iter(failures)[..]) {
        (1, _) => vec![actions::schedule_activity(id, "Fail", None)],
        (2, [_]) if turn.instance_id == "parent" => {
            vec![actions::create_child(id, "Trip", "child".to_owned(), None)]
        }
        (2, [_]) => vec![actions::schedule_activity(id, "Book", None)],
        (_, [_, second]) => vec![actions::fail(id, second.clone())],
        _ => Vec::new(),
    }
}

/// Starts an instance, and returns its path.
async fn begin(node: &Server, name: &str, id: &str) -> String {
    let start = json!({ "name": name, "instanceId": id });
    done(node, &format!("{HUB}/orchestrations"), start).await;
    format!("{HUB}/orchestrations/{id}")
}

/// Waits until `Book` is running for an instance or one of its descendants.
async fn until_booking(node: &Server, path: &str) {
    let is_booking = |it: &Value| it["kind"] == "at-worker" && it["name"] == "Book";
    until(node, &format!("{path}/why"), |why| {
        let cause = why["chain"].as_array().and_then(|it| it.last());
        is_booking(cause.map_or(&why["reasons"][0], |it| &it["reason"]))
    })
    .await;
}

async fn cancel(node: &Server, path: &str, request: Value) -> Value {
    done(node, &format!("{path}/cancel"), request).await
}

async fn ended(node: &Server, path: &str) -> Value {
    until(node, path, |it| it["completedAt"].is_string()).await
}

async fn listed(node: &Server, q: &str) -> Vec<String> {
    let list = get(node, &format!("{HUB}/orchestrations?q={q}")).await;
    let mut ids = Vec::from_iter(ids(&list).into_iter().map(str::to_owned));
    ids.sort();
    ids
}

/// Returns the first reason of an instance, once the list of its task hub flags it.
async fn flagged(node: &Server, path: &str, reason: &str) -> Value {
    until(node, path, |it| it["attention"]["reason"] == reason).await;
    let why = get(node, &format!("{path}/why")).await;
    assert_eq!(why["severity"], "attention", "{why}");
    why["reasons"][0].clone()
}

/// Runs the advised command that contains `word`.
async fn follow(node: &Server, reason: &Value, word: &str) {
    let mut parts = reason["adviceParts"].as_array().expect("advice").iter();
    let command = parts.find_map(|it| {
        it["text"]
            .as_str()
            .filter(|text| it["kind"] == "command" && text.contains(word))
    });
    let command = command.unwrap_or_else(|| panic!("no {word} in {reason}"));
    let words = Vec::from_iter(command.split(' ').skip(1));
    assert_eq!(typed(node, &words).await, 0, "{command}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canceled_instance_compensates_after_its_running_activity_has_returned() {
    let (dir, agency) = (new_dir(), Agency::new());
    let node = start_in(&dir).await;
    let worker = agency.work(&node).await;
    let path = begin(&node, "Trip", "a").await;
    begin(&node, "Unknown", "other").await;
    until_booking(&node, &path).await;

    let plan = cancel(&node, &path, json!({ "dryRun": true })).await;
    assert_eq!(plan["effect"], "fails-calls");
    assert_eq!(
        plan["calls"],
        json!([{ "kind": "activity", "name": "Book", "outcome": "awaited" }])
    );
    assert_eq!(get(&node, &path).await["cancellation"], Value::Null);

    assert_eq!(
        cancel(&node, &path, json!({ "reason": "withdrawn" })).await,
        plan
    );
    let again = cancel(&node, &path, json!({ "reason": "again" })).await;
    assert_eq!(again["effect"], "unchanged");
    let stopping = get(&node, &path).await;
    assert_eq!(stopping["cancellation"]["state"], "stopping");
    assert_eq!(stopping["actions"]["cancel"]["allowed"], false);
    let why = get(&node, &format!("{path}/why")).await;
    assert_eq!(why["reasons"][0]["kind"], "canceled", "{why}");
    assert_eq!(why["reasons"][1]["name"], "Book", "{why}");
    assert!(why["reasons"][1]["worker"]["id"].is_string(), "{why}");
    assert_eq!(listed(&node, "canceled:true").await, ["a"]);
    assert_eq!(listed(&node, "canceled:false").await, ["other"]);

    agency.bookings.add_permits(1);
    assert_eq!(
        typed(&node, &["instance", "wait", "a", "--for", "ended"]).await,
        0
    );
    let instance = get(&node, &path).await;
    assert_eq!(agency.returned(), ["Book a", "Undo a"]);
    assert_eq!(instance["status"], "Terminated");
    assert_eq!(instance["output"]["text"], "\"withdrawn\"");
    assert_eq!(instance["cancellation"]["state"], "finished");
    assert_eq!(instance["cancellation"]["reason"], "withdrawn");
    assert_eq!(listed(&node, "canceled:true").await, ["a"]);
    assert_eq!(cancel(&node, &path, json!({})).await["effect"], "unchanged");

    let rewind = format!("{path}/rewind");
    let (status, rejected) = post(&node, &rewind, json!({ "reopen": true })).await;
    assert_eq!(status, StatusCode::CONFLICT);
    let text = rejected.to_string();
    assert!(
        text.contains("was canceled") && text.contains("--from"),
        "{text}"
    );
    agency.bookings.add_permits(1);
    done(&node, &rewind, json!({ "reopen": true, "from": "Book" })).await;
    let instance = until(&node, &path, |it| it["status"] == "Completed").await;
    assert_eq!(instance["cancellation"], Value::Null);
    let (status, _) = post(&node, &format!("{path}/cancel"), json!({})).await;
    assert_eq!(status, StatusCode::CONFLICT);
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ignored_cancellation_is_offered_again_withdrawn_or_terminated() {
    let (dir, agency) = (new_dir(), Agency::new());
    let node = start_in(&dir).await;
    let worker = agency.work(&node).await;
    for (id, remedy, status) in [
        ("a", "resume", "Completed"),
        ("b", "terminate", "Terminated"),
        ("c", "retry", "Terminated"),
    ] {
        let path = begin(&node, "Approval", id).await;
        until(&node, &path, |it| it["status"] == "Running").await;
        let plan = cancel(&node, &path, json!({ "dryRun": true })).await;
        assert_eq!(plan["effect"], "needs-listener");
        assert_eq!(typed(&node, &["instance", "cancel", id, "--wait"]).await, 7);
        let reason = flagged(&node, &path, "cancel-ignored").await;
        let is_reported = async || findings(&node, "cancellations-stuck").await.pop();
        crate::node::support::until(is_reported).await;

        done(
            &node,
            &format!("{path}/raise-event"),
            json!({ "name": "go" }),
        )
        .await;
        agency.listens.store(remedy == "retry", Ordering::SeqCst);
        follow(&node, &reason, remedy).await;
        assert_eq!(ended(&node, &path).await["status"], status);
    }
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancellation_after_a_caught_failure_is_deferred_until_it_is_forced() {
    let (dir, agency) = (new_dir(), Agency::new());
    let node = start_in(&dir).await;
    let worker = agency.work(&node).await;
    let path = begin(&node, "Fallback", "a").await;
    until_booking(&node, &path).await;
    let plan = cancel(&node, &path, json!({})).await;
    assert_eq!(
        (&plan["effect"], &plan["calls"][0]["outcome"]),
        (&json!("deferred"), &json!("kept"))
    );
    let reason = flagged(&node, &path, "cancel-deferred").await;
    assert_eq!(listed(&node, "attention:cancel-deferred").await, ["a"]);
    follow(&node, &reason, "--force").await;
    agency.bookings.add_permits(1);
    assert_eq!(
        ended(&node, &path).await["cancellation"]["state"],
        "finished"
    );
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_activity_in_an_uncancelable_task_queue_keeps_its_result() {
    let (dir, agency) = (new_dir(), Agency::new());
    let node = start_in(&dir).await;
    let queue = format!("{HUB}/queues/bookings");
    done(
        &node,
        &queue,
        json!({ "activities": ["Book"], "uncancelable": true }),
    )
    .await;
    assert_eq!(get(&node, &queue).await["settings"]["uncancelable"], true);
    let worker = agency.work(&node).await;
    let path = begin(&node, "Trip", "a").await;
    until_booking(&node, &path).await;
    assert_eq!(
        cancel(&node, &path, json!({})).await["calls"][0]["outcome"],
        "kept"
    );
    agency.bookings.add_permits(1);
    assert_eq!(ended(&node, &path).await["status"], "Completed");
    assert_eq!(agency.returned(), ["Book a"]);
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_and_batch_jobs_cancel_too() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    for id in ["event", "job-1", "job-2", "spared"] {
        begin(&node, "Trip", id).await;
    }
    let event = [
        "instance",
        "raise-event",
        "event",
        "longhaul.cancel",
        "--input",
        "\"by event\"",
    ];
    assert_eq!(typed(&node, &event).await, 0);
    let job = [
        "batch", "create", "--op", "cancel", "-q", "job", "--reason", "by job", "--yes", "--wait",
    ];
    assert_eq!(typed(&node, &job).await, 0);
    for (id, reason) in [
        ("event", "by event"),
        ("job-1", "by job"),
        ("job-2", "by job"),
    ] {
        let instance = ended(&node, &format!("{HUB}/orchestrations/{id}")).await;
        assert_eq!(instance["status"], "Terminated");
        assert_eq!(instance["cancellation"]["reason"], reason);
    }
    assert_eq!(listed(&node, "-canceled:true").await, ["spared"]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_jobs_neither_interrupt_a_compensating_child_nor_withdraw_a_cancellation() {
    let (dir, agency) = (new_dir(), Agency::new());
    let node = start_in(&dir).await;
    let worker = agency.work(&node).await;
    let parent = begin(&node, "Fallback", "parent").await;
    until_booking(&node, &parent).await;
    for (action, changed) in [("cancel", 1), ("resume", 0)] {
        let request = json!({ "action": action, "q": "status:running", "confirm": "default" });
        let job = done(&node, &format!("{HUB}/batches"), request).await;
        let path = format!("{HUB}/batches/{}", job["id"].as_str().expect("an id"));
        let job = until(&node, &path, |it| it["state"] != "running").await;
        assert_eq!(job["done"], changed, "{job}");
        assert_eq!(job["skipped"], 2 - changed, "{job}");
        flagged(&node, &parent, "cancel-deferred").await;
        assert_eq!(listed(&node, "canceled:false").await, ["child"]);
    }
    agency.bookings.add_permits(1);
    let child = ended(&node, &format!("{HUB}/orchestrations/child")).await;
    assert_eq!(child["status"], "Completed");
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tree_on_three_nodes_compensates_from_its_leaf_to_its_root() {
    let (dirs, agency) = ([new_dir(), new_dir(), new_dir()], Agency::new());
    let nodes = start_cluster(&dirs).await;
    let worker = agency.work(&nodes[0]).await;
    let root = begin(&nodes[1], "Trip", "t5").await;
    until_booking(&nodes[1], &root).await;
    // At least two of these nodes ask a remote leader.
    for node in &nodes {
        until(node, &root, |it| it["actions"]["cancel"]["allowed"] == true).await;
        let plan = cancel(node, &root, json!({ "dryRun": true })).await;
        assert_eq!(plan["calls"][0]["instanceId"], "t4", "{plan}");
        assert_eq!(plan["calls"][0]["outcome"], "canceled", "{plan}");
    }
    cancel(&nodes[2], &root, json!({ "reason": "withdrawn" })).await;
    for node in &nodes {
        let leaf = format!("{HUB}/orchestrations/t1");
        until(node, &leaf, |it| it["cancellation"]["state"] == "stopping").await;
        assert_eq!(
            listed(node, "canceled:true").await,
            ["t1", "t2", "t3", "t4", "t5"]
        );
        let why = get(node, &format!("{root}/why")).await;
        assert_eq!(why["chain"][4]["reason"]["name"], "Book", "{why}");
        assert!(why["chain"][4]["reason"]["worker"].is_object(), "{why}");
    }
    assert!(agency.returned().is_empty());

    agency.bookings.add_permits(1);
    ended(&nodes[0], &root).await;
    let order = [
        "Book t1", "Undo t1", "Undo t2", "Undo t3", "Undo t4", "Undo t5",
    ];
    assert_eq!(agency.returned(), order);
    assert_eq!(
        listed(&nodes[1], "canceled:true%20status:terminated")
            .await
            .len(),
        5
    );
    worker.stop().await;
    futures::future::join_all(nodes.into_iter().map(Server::stop)).await;
}
