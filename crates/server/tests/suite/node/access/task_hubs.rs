//! Operators create task hubs and give them settings. These outlive the cluster in a backup, as keys and lock-outs do.

use longhaul_client::Code;

use super::*;
use crate::node::operating::{on, text, typed};

/// Starts an instance whose input has this size.
async fn start_with(client: &Client, bytes: usize) -> Result<(), Code> {
    let request = CreateInstanceRequest {
        name: "Order".to_owned(),
        input: Some("1".repeat(bytes)),
        ..CreateInstanceRequest::default()
    };
    client
        .start(request)
        .await
        .map(drop)
        .map_err(|error| error.code)
}

#[tokio::test(flavor = "multi_thread")]
async fn rights_are_enough_to_create_and_delete_a_hub_for_callers_who_sign_in() {
    let node = Guarded::start(|config| {
        config.hubs.manage_over_rpc = false;
        config.auth.anonymous = Anonymous::As(longhaul_auth::Role::Admin);
    });
    let node = node.await;
    let (creation, confirmation) = (json!({ "name": "orders" }), json!({ "confirm": "orders" }));
    for (method, path, body) in [
        (Method::POST, "/api/v1/hubs", creation),
        (Method::DELETE, "/api/v1/hubs/orders", confirmation),
    ] {
        let (status, rejection) = node
            .ask(None, method.clone(), path, Some(body.clone()))
            .await;
        assert_eq!(status, StatusCode::FORBIDDEN, "{rejection}");
        node.as_admin(method, path, body).await;
    }
    assert_eq!(node.node.hubs().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_lock_outs_and_settings_of_hubs_hold_after_a_restore() {
    let node = Guarded::start(|_| {}).await;
    node.as_admin(Method::POST, "/api/v1/hubs", json!({ "name": "big" }))
        .await;
    let settings = json!({ "payloadLimit": "2MiB", "retention": "7days" });
    let changed = node
        .as_admin(Method::POST, "/api/v1/hubs/big/settings", settings)
        .await;
    let (shop, revoked) = (
        node.key("shop", "contributor", &["*"], None).await,
        node.key("old", "contributor", &["*"], None).await,
    );
    node.as_admin(Method::DELETE, "/api/v1/keys/old", json!({}))
        .await;
    let mallory = json!({ "issuer": "certificates", "subject": "mallory" });
    node.as_admin(Method::POST, "/api/v1/lock-outs", mallory)
        .await;
    let (_, lock_outs) = node
        .ask(Some(&node.admin), Method::GET, "/api/v1/lock-outs", None)
        .await;
    assert!(lock_outs.to_string().contains("mallory"), "{lock_outs}");

    let check = async |node: &Guarded| {
        let (big, usual) = (
            node.client(&shop, "big").await,
            node.client(&shop, "default").await,
        );
        until(async || start_with(&big, 2 << 20).await.ok()).await;
        assert_eq!(
            start_with(&big, (2 << 20) + 1).await,
            Err(Code::InvalidArgument)
        );
        assert_eq!(
            start_with(&usual, (1 << 20) + 1).await,
            Err(Code::InvalidArgument)
        );
        assert_eq!(
            start_with(&node.client(&revoked, "big").await, 1).await,
            Err(Code::Unauthenticated)
        );
        let (_, hub) = node
            .ask(Some(&shop), Method::GET, "/api/v1/hubs/big", None)
            .await;
        assert_eq!(hub["retention"]["byStatus"]["Failed"]["text"], "7d");
        assert_eq!(hub["payloadBytes"], changed["payloadBytes"]);
        let (_, found) = node
            .ask(Some(&node.admin), Method::GET, "/api/v1/lock-outs", None)
            .await;
        assert_eq!(found, lock_outs);
    };
    check(&node).await;
    let start = json!({ "name": "Import", "input": "1".repeat((2 << 20) - 2) });
    node.as_admin(Method::POST, "/api/v1/hubs/big/orchestrations", start)
        .await;

    let (dir, backups) = (new_dir(), new_dir());
    let key_file = dir.path().join("admin.key");
    std::fs::write(&key_file, &node.admin).expect("written");
    let backup = text(backups.path());
    assert_eq!(
        on(
            &node.node,
            &["backup", "create", &backup, "--key-file", &text(&key_file)]
        )
        .await,
        0
    );
    node.node.stop().await;
    let data = format!("--data={}", text(&dir.path().join("data")));
    let restore = vec![
        "restore".into(),
        backup.clone(),
        data,
        "--enable-keys".into(),
    ];
    assert_eq!(typed(restore).await, 0);
    check(&Guarded::start_in(dir, |_| {}).await).await;

    let file = backups.path().join("keys-and-settings");
    let bytes = std::fs::read(&file).expect("there");
    std::fs::write(&file, &bytes[..bytes.len() - 1]).expect("written");
    assert_eq!(
        typed(vec!["backup".into(), "verify".into(), backup]).await,
        1
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_maintainer_sets_limits_in_its_own_task_hub_only() {
    let node = Guarded::start(|config| config.hubs.dynamic = false).await;
    node.as_admin(Method::POST, "/api/v1/hubs", json!({ "name": "orders" }))
        .await;
    let team = node.key("team", "maintainer", &["orders"], None).await;
    let program = node.key("shop", "contributor", &["orders"], None).await;
    for (key, path, status) in [
        (&team, "hubs/orders/queues/payments", StatusCode::OK),
        (
            &program,
            "hubs/orders/queues/payments",
            StatusCode::FORBIDDEN,
        ),
        (&team, "hubs/default/queues/payments", StatusCode::FORBIDDEN),
        (&team, "hubs/default/pause", StatusCode::FORBIDDEN),
        (&team, "cluster/nodes/1/state", StatusCode::FORBIDDEN),
    ] {
        let (path, limit) = (format!("/api/v1/{path}"), json!({ "concurrency": 5 }));
        let (found, response) = node.ask(Some(key), Method::POST, &path, Some(limit)).await;
        assert_eq!(found, status, "{path}: {response}");
    }
}
