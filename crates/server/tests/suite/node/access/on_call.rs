//! Operators get the same diagnosis as readers, but can neither see nor guess payloads and error messages.

use http::{Method, StatusCode};
use longhaul_http_types::encoded;
use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType;
use longhaul_proto::sidecar::task_hub_sidecar_service_client::TaskHubSidecarServiceClient as Stub;
use longhaul_proto::sidecar::work_item::Request;
use longhaul_proto::sidecar::{
    CompleteOrchestrationAction, GetWorkItemsRequest, OrchestrationStatus, OrchestratorAction,
    OrchestratorResponse, TaskFailureDetails,
};
use serde_json::{Value, json};

use super::Guarded;
use crate::node::support::{channel, next_turn, until};

/// Part of every payload and error message. It has only letters, because causes replace numbers.
const MARK: &str = "zebrafish";
const HUB: &str = "/api/v1/hubs/default";

/// A node with planted instances, and an operator's key.
struct OnCall {
    node: Guarded,
    operator: String,
}

impl OnCall {
    /// Fails `declined-1`, `declined-2` and a schedule's run with one cause and `expired` with another, and suspends `paused`.
    async fn start() -> Self {
        let node = Guarded::start(|_| {}).await;
        let post = async |path: &str, body| {
            node.as_admin(Method::POST, &format!("{HUB}/{path}"), body)
                .await
        };
        for id in ["declined-1", "declined-2", "expired"] {
            let start = json!({ "name": "Pay", "instanceId": id, "input": MARK });
            post("orchestrations", start).await;
        }
        let later = json!({ "name": "Pay", "instanceId": "paused", "scheduledStart": "2100-01-01T00:00:00Z" });
        post("orchestrations", later).await;
        post("orchestrations/paused/suspend", json!({ "reason": MARK })).await;
        let schedule = json!({ "id": "nightly", "orchestration": "Pay", "cron": "0 0 1 1 *", "inputText": MARK });
        post("schedules?wait=30", schedule).await;
        post("schedules/nightly/run", json!({})).await;
        fail_turns(&node, 4).await;
        let operator = node.key("on-call", "operator", &[], None).await;
        Self { node, operator }
    }

    /// Returns the response to the operator, after checking that it has no planted value.
    async fn ask(&self, path: &str) -> (StatusCode, Value) {
        let asked = self.node.ask(Some(&self.operator), Method::GET, path, None);
        let (status, body) = asked.await;
        assert!(!body.to_string().contains(MARK), "{path}: {body}");
        (status, body)
    }

    /// Returns the operator's view and the admin's. The admin asks first, and so fills the caches.
    async fn both(&self, path: &str) -> [Value; 2] {
        let whole = self.node.as_admin(Method::GET, path, Value::Null).await;
        let (status, redacted) = self.ask(path).await;
        assert_eq!(status, StatusCode::OK, "{path}: {redacted}");
        [redacted, whole]
    }

    /// Returns the instances that the filter of a cause or an attention group finds, which must be the same for both.
    async fn listed(&self, group: &Value) -> Vec<Value> {
        let q = encoded(group["q"].as_str().expect("a filter"));
        let lists = self
            .both(&format!("{HUB}/orchestrations?age=60&q={q}"))
            .await;
        let [seen, all] = lists.map(|it| column(&it["items"], "instanceId"));
        assert_eq!(seen, all);
        assert_eq!(group["count"], seen.len());
        seen
    }
}

/// Acts as a worker that fails this number of orchestrations.
async fn fail_turns(node: &Guarded, mut count: usize) {
    let sign_in = |mut request: tonic::Request<()>| {
        let key = format!("Bearer {}", node.admin).parse().expect("a header");
        request.metadata_mut().insert("authorization", key);
        Ok(request)
    };
    let mut worker = Stub::with_interceptor(channel(&node.node).await, sign_in);
    let stream = worker.get_work_items(GetWorkItemsRequest::default()).await;
    let mut stream = stream.expect("allowed").into_inner();
    while count > 0 {
        let item = stream.message().await.expect("open").expect("an item");
        if let Some(Request::OrchestratorRequest(turn)) = item.request {
            let completed =
                worker.complete_orchestrator_task(failure(turn.instance_id, item.completion_token));
            completed.await.expect("accepted");
            count -= 1;
        }
    }
}

fn failure(instance_id: String, completion_token: String) -> OrchestratorResponse {
    let problem = match &*instance_id {
        "expired" => "expired",
        _ => "declined",
    };
    let ending = CompleteOrchestrationAction {
        orchestration_status: OrchestrationStatus::Failed.into(),
        failure_details: Some(TaskFailureDetails {
            error_type: "CardError".to_owned(),
            error_message: format!("{MARK} {problem}"),
            ..TaskFailureDetails::default()
        }),
        ..CompleteOrchestrationAction::default()
    };
    OrchestratorResponse {
        instance_id,
        completion_token,
        actions: vec![OrchestratorAction {
            id: 0,
            orchestrator_action_type: Some(OrchestratorActionType::CompleteOrchestration(ending)),
        }],
        custom_status: Some(format!("\"{MARK}\"")),
        ..OrchestratorResponse::default()
    }
}

fn rows(list: &Value) -> &[Value] {
    list.as_array().unwrap_or_else(|| panic!("no list: {list}"))
}

fn column(list: &Value, field: &str) -> Vec<Value> {
    rows(list).iter().map(|it| it[field].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_finds_the_instances_of_each_problem() {
    let on_call = OnCall::start().await;
    let attention = until(async || {
        let [attention, _] = on_call.both(&format!("{HUB}/attention")).await;
        (attention["total"] == 1).then_some(attention)
    });
    let attention = attention.await;
    assert_eq!(on_call.listed(&attention["groups"][0]).await, ["paused"]);

    for path in [&format!("{HUB}/breakdown?age=60"), "/api/v1/overview"] {
        let [redacted, whole] = on_call.both(path).await;
        assert_eq!(column(&redacted["causes"], "count"), [3, 1], "{path}");
        for (cause, plain) in rows(&redacted["causes"]).iter().zip(rows(&whole["causes"])) {
            assert_eq!(cause["cause"], "CardError");
            assert!(on_call.listed(cause).await.contains(&plain["instanceId"]));
            let hash = &plain["q"].as_str().expect("a filter")["cause:".len()..][..12];
            assert!(!redacted.to_string().contains(hash), "{redacted}");
        }
    }
    let [overview, _] = on_call.both("/api/v1/overview").await;
    assert_eq!(
        column(&overview["attention"]["groups"], "instanceId"),
        ["paused"]
    );

    let [why, _] = on_call
        .both(&format!("{HUB}/orchestrations/expired/why"))
        .await;
    assert_eq!(why["summary"], "Failed: CardError (message hidden).");
    let (_, missing) = on_call
        .ask(&format!("{HUB}/entities/%40cart%40a/why"))
        .await;
    assert!(
        missing.to_string().contains("there is no entity @cart@a"),
        "{missing}"
    );

    let [schedule, _] = on_call.both(&format!("{HUB}/schedules/nightly")).await;
    assert_eq!(column(&schedule["runs"], "cause"), ["CardError"]);
    let [one, whole] = on_call
        .both(&format!("{HUB}/orchestrations?q=id:expired"))
        .await;
    assert_eq!(column(&one["items"], "cause"), ["CardError"]);
    for field in ["cause", "failure", "customStatus"] {
        assert!(
            whole["items"][0][field].to_string().contains(MARK),
            "{whole}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_sees_a_cancellation_but_not_its_reason() {
    let on_call = OnCall::start().await;
    let (node, orchestrations) = (&on_call.node, format!("{HUB}/orchestrations"));
    let client = node.client(&node.admin, "default").await;
    let mut stream = client
        .work_items(Default::default())
        .await
        .expect("allowed");
    let mut idle = async || {
        let (instance_id, completion_token) = next_turn(&mut stream).await.expect("a turn");
        let response = OrchestratorResponse {
            instance_id,
            completion_token,
            ..OrchestratorResponse::default()
        };
        client
            .complete_orchestration(response)
            .await
            .expect("accepted");
    };
    let start = json!({ "name": "Pay", "instanceId": "canceled" });
    node.as_admin(Method::POST, &orchestrations, start).await;
    idle().await;
    let check = async |state: &str| {
        let [list, whole] = on_call
            .both(&format!("{orchestrations}?q=id:canceled%20canceled:true"))
            .await;
        assert_eq!(list["items"][0]["cancellation"]["state"], state, "{list}");
        assert_eq!(whole["items"][0]["cancellation"]["reason"], MARK);
        let [_, whole] = on_call
            .both(&format!("{orchestrations}/canceled/why"))
            .await;
        assert!(whole.to_string().contains(MARK), "{whole}");
        for path in [
            &format!("{HUB}/attention"),
            "/api/v1/overview",
            "/api/v1/health",
        ] {
            on_call.both(path).await;
        }
    };
    let cancel = format!("{orchestrations}/canceled/cancel");
    node.as_admin(Method::POST, &cancel, json!({ "reason": MARK }))
        .await;
    idle().await;
    check("ignored").await;
    let terminate = format!("{orchestrations}/canceled/terminate");
    node.as_admin(Method::POST, &terminate, json!({})).await;
    check("finished").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_cannot_test_guesses_with_a_filter() {
    let on_call = OnCall::start().await;
    let views = on_call.both(&format!("{HUB}/breakdown")).await;
    let [alias, plain] = views.map(|it| {
        let q = it["causes"][0]["q"].as_str().expect("a filter");
        q["cause:".len()..].to_owned()
    });
    let guesses = [
        "error:zebra",
        "-error:zebra",
        "ERROR=zebra",
        "last-error:zebra",
        "last-error:\"*\"",
        "custom:zebra",
        "input:zebra",
        "id:expired input:zebra",
        &format!("cause:{plain}"),
        &format!("-cause:{plain}"),
        &format!("cause:{alias},{plain}"),
    ];
    for route in ["orchestrations", "breakdown"] {
        let path = |q: &str| format!("{HUB}/{route}?age=60&q={}", encoded(q));
        for q in guesses {
            on_call
                .node
                .as_admin(Method::GET, &path(q), Value::Null)
                .await;
            assert_eq!(on_call.ask(&path(q)).await.0, StatusCode::FORBIDDEN, "{q}");
        }
        for q in ["last-error:*", "-last-error:*", &format!("-cause:{alias}")] {
            let [redacted, _] = on_call.both(&path(q)).await;
            assert!(!redacted.to_string().contains(&plain), "{redacted}");
        }
        let forged = path(&format!("cause:{plain:0<32}"));
        assert_eq!(on_call.ask(&forged).await.0, StatusCode::BAD_REQUEST);
    }
    // A job stores its filter, and may continue on a node that knows no aliases.
    let job =
        json!({ "action": "purge", "dryRun": true, "q": format!("status:failed -cause:{alias}") });
    let (node, path) = (&on_call.node, format!("{HUB}/batches"));
    let (status, rejection) = node
        .ask(Some(&node.admin), Method::POST, &path, Some(job))
        .await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{rejection}");
    assert!(rejection.to_string().contains("alias"), "{rejection}");
}
