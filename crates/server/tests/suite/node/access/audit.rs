//! Every change has a line in the audit log, with the person and the object.

use std::path::PathBuf;

use http::Method;
use longhaul_client::Reach;
use longhaul_config::Anonymous;
use longhaul_proto::sidecar::ExecutionTerminatedEvent;
use longhaul_proto::sidecar::history_event::EventType;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::issuer::{Issuer, claims};
use super::{Guarded, one_header, start_instance, until};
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
        let fits = |line: &Value| {
            expected
                .iter()
                .all(|(field, text)| line[field].as_str().is_some_and(|it| it.contains(text)))
        };
        let found = until(async || self.lines().iter().any(fits).then_some(()));
        let found = tokio::time::timeout(std::time::Duration::from_secs(30), found).await;
        assert!(found.is_ok(), "no {expected:?} in {:#?}", self.lines());
        std::fs::remove_file(self.path()).expect("removed");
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
        let (status, answer) = node
            .ask(
                Some(&ann),
                Method::POST,
                &format!("/api/v1/hubs/orders/{path}"),
                Some(body),
            )
            .await;
        assert!(status.is_success(), "{path}: {answer}");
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
async fn sign_ins_refusals_and_keys_are_logged() {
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
