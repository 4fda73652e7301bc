//! Every change has a line in the audit log, with the person and the object.

use std::path::PathBuf;

use http::{Method, StatusCode};
use longhaul_client::Reach;
use longhaul_config::Anonymous;
use longhaul_proto::sidecar::ExecutionTerminatedEvent;
use longhaul_proto::sidecar::history_event::EventType;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::issuer::{Issuer, claims};
use super::{Guarded, one_header, start_instance, until};
use crate::node::operating::{on, text};
use crate::node::support::new_dir;

struct AuditFile(TempDir);

impl AuditFile {
    fn path(&self) -> PathBuf {
        self.0.path().join("audit.jsonl")
    }

    fn lines(&self) -> Vec<Value> {
        let text = std::fs::read_to_string(self.path()).unwrap_or_default();
        text.lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect()
    }

    /// Waits for a line whose fields contain these texts, and then rotates the file.
    async fn has(&self, expected: &[(&str, &str)]) {
        self.wait_for(expected).await;
        std::fs::remove_file(self.path()).expect("removed");
    }

    /// Waits for a line whose fields contain these texts.
    async fn wait_for(&self, expected: &[(&str, &str)]) {
        let fits = |line: &Value| {
            expected
                .iter()
                .all(|(field, text)| line[field].as_str().is_some_and(|it| it.contains(text)))
        };
        let found = until(async || self.lines().iter().any(fits).then_some(()));
        let found = tokio::time::timeout(std::time::Duration::from_secs(30), found).await;
        assert!(found.is_ok(), "no {expected:?} in {:#?}", self.lines());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_way_to_end_or_replace_an_instance_names_the_person() {
    let (issuer, audit) = (Issuer::start().await, AuditFile(new_dir()));
    let node = Guarded::start(|config| {
        issuer.configure(config);
        config.auth.audit_file.0 = Some(audit.path());
    })
    .await;
    let ann = issuer.sign(&claims(&issuer.url));
    let client = node.client(&ann, "orders").await;
    for id in ["grpc", "event", "http", "replaced", "job", "restarted"] {
        start_instance(&client, id).await.expect("allowed");
    }
    assert_eq!(
        audit.lines(),
        Vec::<Value>::new(),
        "plain starts are too many to be logged"
    );
    let has = async |action, instance| {
        audit
            .has(&[
                ("name", "ann@corp.example"),
                ("hub", "orders"),
                ("action", action),
                ("instance", instance),
                ("outcome", "ok"),
            ])
            .await
    };
    let post = async |path: &str, body: Value| {
        let (status, response) = node
            .ask(
                Some(&ann),
                Method::POST,
                &format!("/api/v1/hubs/orders/{path}"),
                Some(body),
            )
            .await;
        assert!(status.is_success(), "{path}: {response}");
    };

    client
        .terminate("grpc", None, Reach::Instance)
        .await
        .expect("allowed");
    has("terminate", "grpc").await;
    let event = EventType::ExecutionTerminated(ExecutionTerminatedEvent::default());
    node.backend(&ann, "orders")
        .await
        .add_event("event", None, event)
        .await
        .expect("allowed");
    has("terminate", "event").await;
    post("orchestrations/http/terminate", json!({})).await;
    has("terminate", "http").await;
    post(
        "orchestrations",
        json!({ "name": "Flow", "instanceId": "replaced", "replace": true }),
    )
    .await;
    has("replace", "replaced").await;
    post(
        "batches",
        json!({ "action": "terminate", "instanceIds": ["job"] }),
    )
    .await;
    has("terminate", "job").await;
    for id in ["grpc", "event", "http", "job"] {
        let path = format!("/api/v1/hubs/orders/orchestrations/{id}");
        let (_, instance) = node.ask(Some(&ann), Method::GET, &path, None).await;
        let found = ["action", "by"].map(|field| &instance["intervention"][field]);
        assert_eq!(found, ["terminated", "ann@corp.example"], "{instance}");
    }

    let mut stream = client
        .work_items(Default::default())
        .await
        .expect("allowed");
    loop {
        let turn = crate::node::support::next_turn(&mut stream)
            .await
            .expect("a turn");
        if turn.0 == "restarted" {
            break crate::node::support::complete_turn(&client, turn).await;
        }
    }
    post("orchestrations/restarted/purge", json!({})).await;
    has("purge", "restarted").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_way_to_cancel_an_instance_needs_manage_and_names_the_person() {
    const HUB: &str = "/api/v1/hubs/default";
    let audit = AuditFile(new_dir());
    let node = Guarded::start(|config| config.auth.audit_file.0 = Some(audit.path())).await;
    let shop = node.key("shop", "client", &["default"], None).await;
    let support = node.key("support", "contributor", &["default"], None).await;
    let client = node.client(&shop, "default").await;
    let ways = [
        (
            "route",
            format!("{HUB}/orchestrations/route/cancel"),
            json!({}),
        ),
        (
            "event",
            format!("{HUB}/orchestrations/event/raise-event"),
            json!({ "name": "Longhaul.Cancel" }),
        ),
        (
            "azure",
            "/v1/taskhubs/orchestrations/azure/history".to_owned(),
            json!({ "eventRaised": { "name": "longhaul.cancel" } }),
        ),
        (
            "job",
            format!("{HUB}/batches"),
            json!({ "action": "cancel", "instanceIds": ["job"] }),
        ),
    ];
    for (id, path, body) in ways {
        start_instance(&client, id).await.expect("allowed");
        let post = async |key: &str| {
            node.ask(Some(key), Method::POST, &path, Some(body.clone()))
                .await
        };
        let (status, response) = post(&shop).await;
        assert_eq!(status, StatusCode::FORBIDDEN, "{id}: {response}");
        audit
            .has(&[("subject", "shop"), ("message", "refusal")])
            .await;
        let (status, response) = post(&support).await;
        assert!(status.is_success(), "{id}: {response}");
        let line = [
            ("subject", "support"),
            ("action", "cancel"),
            ("instance", id),
            ("outcome", "ok"),
        ];
        audit.has(&line).await;
        let path = format!("{HUB}/orchestrations/{id}");
        let instance = node.as_admin(Method::GET, &path, Value::Null).await;
        let by = instance["cancellation"]["by"].as_str().unwrap_or_default();
        assert!(by.contains("support"), "{instance}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sign_ins_rejections_and_keys_are_logged() {
    let audit = AuditFile(new_dir());
    let node = Guarded::start(|config| config.auth.audit_file.0 = Some(audit.path())).await;
    let key = node.key("shop", "reader", &["orders"], None).await;
    audit
        .has(&[
            ("action", "create"),
            ("object", "key shop"),
            ("object", "role reader in orders"),
        ])
        .await;
    node.session(&key).await.expect("signed in");
    audit
        .has(&[("action", "sign in"), ("subject", "shop")])
        .await;
    start_instance(&node.client(&key, "payroll").await, "a")
        .await
        .expect_err("no rights");
    audit
        .has(&[
            ("message", "refusal"),
            ("subject", "shop"),
            ("hub", "payroll"),
            ("call", "StartInstance"),
        ])
        .await;

    let wrong = longhaul_auth::NewKey::from_random([1; 40]).text;
    assert_eq!(node.session(&wrong).await, None);
    audit
        .has(&[("message", "refusal"), ("call", "/api/v1/session")])
        .await;
    node.send(
        Method::GET,
        "/identity/token",
        one_header("x-identity-header", &wrong),
        None,
    )
    .await;
    audit
        .has(&[("message", "refusal"), ("call", "/identity/token")])
        .await;
    assert_eq!(node.access_token(&wrong).await, None);
    audit
        .has(&[("message", "refusal"), ("call", "/oauth2/token")])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lets_everyone_in_logs_changes_too() {
    let audit = AuditFile(new_dir());
    let node = Guarded::start(|config| {
        config.auth.anonymous = Anonymous::As(longhaul_auth::Role::Admin);
        config.auth.audit_file.0 = Some(audit.path());
    })
    .await;
    let key = node.key("shop", "contributor", &["orders"], None).await;
    for (credential, subject) in [
        (key.as_str(), "shop"),
        ("token.for.another-server", "without a credential"),
    ] {
        let client = node.client(credential, "orders").await;
        start_instance(&client, subject).await.expect("allowed");
        client
            .terminate(subject, None, Reach::Instance)
            .await
            .expect("allowed");
        audit
            .has(&[("action", "terminate"), ("subject", subject)])
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_pruned_task_queue_has_a_line() {
    const QUEUES: &str = "/api/v1/hubs/default/queues";
    let audit = AuditFile(new_dir());
    let node = Guarded::start(|config| config.auth.audit_file.0 = Some(audit.path())).await;
    let three = json!({ "queues": { "imports": {}, "mail": {}, "payments": {} } });
    let apply = async || {
        node.ask(Some(&node.admin), Method::POST, QUEUES, Some(three.clone()))
            .await
    };
    until(async || apply().await.0.is_success().then_some(())).await;
    for dry_run in [true, false] {
        let one = json!({ "queues": { "mail": {} }, "prune": true, "dryRun": dry_run });
        node.as_admin(Method::POST, QUEUES, one).await;
    }
    node.as_admin(Method::DELETE, "/api/v1/sessions", json!({}))
        .await;
    audit.wait_for(&[("action", "end all sessions")]).await;

    let deletions = audit
        .lines()
        .into_iter()
        .filter(|line| line["action"] == "delete");
    let deletions: Vec<Value> = deletions
        .map(|line| json!([line["hub"], line["object"], line["outcome"]]))
        .collect();
    assert_eq!(
        deletions,
        [
            json!(["default", "task queue imports", "ok"]),
            json!(["default", "task queue payments", "ok"])
        ]
    );

    node.as_admin(Method::POST, &format!("{QUEUES}/mail/pause"), json!({}))
        .await;
    for (prune_paused, spared) in [(false, json!(["mail"])), (true, Value::Null)] {
        let none = json!({ "queues": {}, "prune": true, "prunePaused": prune_paused });
        let (status, changed) = node
            .ask(Some(&node.admin), Method::POST, QUEUES, Some(none))
            .await;
        assert!(status.is_success(), "{changed}");
        assert_eq!(changed["spared"], spared);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_have_an_action_and_an_outcome_in_words() {
    let (audit, backups) = (AuditFile(new_dir()), new_dir());
    let node = Guarded::start(|config| config.auth.audit_file.0 = Some(audit.path())).await;
    let key_file = audit.0.path().join("admin.key");
    std::fs::write(&key_file, &node.admin).expect("written");
    let backup = [
        "backup",
        "create",
        &text(backups.path()),
        "--key-file",
        &text(&key_file),
    ];
    assert_eq!(on(&node.node, &backup).await, 0);
    audit
        .has(&[
            ("call", "Admin/Backup"),
            ("action", "back up"),
            ("outcome", "ok"),
        ])
        .await;

    let client = node.client(&node.admin, "default").await;
    client
        .terminate("missing", None, Reach::Instance)
        .await
        .expect_err("not found");
    audit.wait_for(&[("call", "TerminateInstance")]).await;
    assert_eq!(audit.lines()[0]["outcome"], "not found");

    for (path, body, action, outcome) in [
        (
            "/default/orchestrations/missing/terminate",
            json!({}),
            "terminate",
            "not found",
        ),
        (
            "/default/schedules/missing/pause",
            json!({}),
            "pause",
            "not found",
        ),
        (
            "/default/queues/mail",
            json!({ "concurrency": "many" }),
            "change",
            "invalid argument",
        ),
        ("", json!({ "name": "default" }), "create", "already exists"),
    ] {
        let path = format!("/api/v1/hubs{path}");
        let (status, _) = node
            .ask(Some(&node.admin), Method::POST, &path, Some(body))
            .await;
        audit.wait_for(&[("call", &path)]).await;
        let line = audit.lines().pop().expect("logged");
        assert_eq!(line["http_status"], status.as_u16());
        audit
            .has(&[("call", &path), ("action", action), ("outcome", outcome)])
            .await;
    }
    let (path, long) = (
        "/api/v1/hubs/default/queues/mail",
        json!({ "rate": "9".repeat(10_000) }),
    );
    node.ask(Some(&node.admin), Method::POST, path, Some(long))
        .await;
    audit.has(&[("object", "999…")]).await;
    node.ask(None, Method::GET, "/api/v1/keys", None).await;
    audit
        .has(&[
            ("message", "refusal"),
            ("outcome", "requires authentication"),
        ])
        .await;
}
