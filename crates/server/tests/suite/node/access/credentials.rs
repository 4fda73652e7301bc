//! Credentials of every kind, good and bad.

use http::{HeaderMap, Method, StatusCode};
use longhaul_client::Code;
use longhaul_config::Anonymous;
use serde_json::json;

use super::issuer::{Issuer, claims};
use super::{Guarded, start_instance};

const OVERVIEW: &str = "/api/v1/overview";

#[tokio::test(flavor = "multi_thread")]
async fn keys_count_until_they_are_revoked() {
    let node = Guarded::start(|_| {}).await;
    let key = node.key("shop", "contributor", &["orders*"], None).await;
    let client = node.client(&key, "orders-eu").await;
    client.hello().await.expect("accepted");
    start_instance(&client, "a").await.expect("allowed");
    let other = node.client(&key, "billing").await;
    let rejected = start_instance(&other, "a").await.expect_err("rejected");
    assert_eq!(rejected.code, Code::PermissionDenied);
    let says = rejected.to_string();
    assert!(
        says.contains("the key shop") && says.contains("billing"),
        "{says}"
    );

    // The old key stays valid for a while, the new one counts at once.
    let rotation = Some(json!({ "overlapSeconds": 3600 }));
    let admin = Some(node.admin.as_str());
    let rotated = node
        .ask(admin, Method::POST, "/api/v1/keys/shop/rotate", rotation)
        .await
        .1;
    let newer = rotated["secret"].as_str().expect("a secret");
    for key in [&key, newer] {
        node.client(key, "orders")
            .await
            .hello()
            .await
            .expect("accepted");
    }
    let (status, _) = node
        .ask(admin, Method::DELETE, "/api/v1/keys/shop", Some(json!({})))
        .await;
    assert_eq!(status, StatusCode::NO_CONTENT);
    for key in [&key, newer] {
        let rejected = node
            .client(key, "orders")
            .await
            .hello()
            .await
            .expect_err("revoked");
        assert_eq!(rejected.code, Code::Unauthenticated, "{rejected}");
    }
    // Also on a connection that was open before.
    let rejected = client.hello().await.expect_err("revoked");
    assert_eq!(rejected.code, Code::Unauthenticated, "{rejected}");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_credentials_are_rejected_even_if_none_is_needed() {
    let node = Guarded::start(|config| {
        config.auth.anonymous = Anonymous::As(longhaul_auth::Role::Reader);
    })
    .await;
    let key = node.key("a", "reader", &["*"], None).await;
    let (status, _) = node.ask(None, Method::GET, OVERVIEW, None).await;
    assert_eq!(status, StatusCode::OK);
    let mut changed = key.clone();
    let last = if changed.pop() == Some('A') { 'Q' } else { 'A' };
    changed.push(last);
    for bad in [&changed, "x", "lh_", "lt_abc", "a.b.c", &key[..54]] {
        let (status, response) = node.ask(Some(bad), Method::GET, OVERVIEW, None).await;
        assert_eq!(status, StatusCode::UNAUTHORIZED, "{bad}: {response}");
        let rejected = node
            .client(bad, "default")
            .await
            .hello()
            .await
            .expect_err(bad);
        assert_eq!(rejected.code, Code::Unauthenticated, "{bad}");
    }
    for value in ["", "Basic YTpi", &key] {
        let mut headers = HeaderMap::new();
        headers.insert("authorization", value.parse().expect("a header"));
        let (head, response) = node.send(Method::GET, OVERVIEW, headers, None).await;
        assert_eq!(
            head.status,
            StatusCode::UNAUTHORIZED,
            "{value:?}: {response}"
        );
    }
}

/// Pages send the id of the cluster with each change, and signing in is one.
#[tokio::test(flavor = "multi_thread")]
async fn pages_know_the_cluster_before_anyone_signs_in() {
    let node = Guarded::start(|_| {}).await;
    let (status, session) = node.ask(None, Method::GET, "/api/v1/session", None).await;
    assert_eq!(status, StatusCode::OK, "{session}");
    let admin = Some(node.admin.as_str());
    let (_, about) = node.ask(admin, Method::GET, "/api/v1/about", None).await;
    assert!(about["clusterId"].is_string(), "{about}");
    assert_eq!(session["clusterId"], about["clusterId"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_node_ignores_credentials_for_other_servers() {
    let node = Guarded::start(|config| {
        config.auth.anonymous = Anonymous::As(longhaul_auth::Role::Admin);
    })
    .await;
    for credential in ["a token for Azure", "lh_x", "a.b.c"] {
        node.client(credential, "default")
            .await
            .hello()
            .await
            .expect("open");
        let (status, _) = node
            .ask(Some(credential), Method::GET, OVERVIEW, None)
            .await;
        assert_eq!(status, StatusCode::OK);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn azure_libraries_get_access_tokens_for_keys() {
    let node = Guarded::start(|_| {}).await;
    let key = node.key("shop", "contributor", &["*"], None).await;
    let ask = async |key: &str| {
        let mut headers = HeaderMap::new();
        headers.insert("x-identity-header", key.parse().expect("a header"));
        let path = "/identity/token?api-version=2019-08-01&resource=https%3A%2F%2Fdurabletask.io";
        node.send(Method::GET, path, headers, None).await
    };
    let (head, response) = ask(&key).await;
    assert_eq!(head.status, StatusCode::OK, "{response}");
    assert_eq!(response["resource"], "https://durabletask.io");
    assert!(
        response["expires_on"]
            .as_str()
            .is_some_and(|it| it.parse::<u64>().is_ok())
    );
    let token = response["access_token"].as_str().expect("a token");
    node.client(token, "default")
        .await
        .hello()
        .await
        .expect("accepted");
    // A token cannot be exchanged for a newer one.
    assert_eq!(ask(token).await.0.status, StatusCode::UNAUTHORIZED);
    assert_eq!(ask("lh_wrong").await.0.status, StatusCode::UNAUTHORIZED);

    let (status, _) = node
        .ask(
            Some(&node.admin),
            Method::DELETE,
            "/api/v1/sessions",
            Some(json!({})),
        )
        .await;
    assert_eq!(status, StatusCode::NO_CONTENT);
    let ended = node
        .client(token, "default")
        .await
        .hello()
        .await
        .expect_err("ended");
    assert_eq!(ended.code, Code::Unauthenticated, "{ended}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_of_issuers_get_the_roles_of_their_grants() {
    let issuer = Issuer::start().await;
    let node = Guarded::start(|config| issuer.configure(config)).await;
    let token = issuer.sign(&claims(&issuer.url));
    node.client(&token, "orders")
        .await
        .hello()
        .await
        .expect("accepted");
    let rejected = node.client(&token, "billing").await;
    let rejected = start_instance(&rejected, "a")
        .await
        .expect_err("another hub");
    assert_eq!(rejected.code, Code::PermissionDenied, "{rejected}");

    // A new key is fetched once, and then known.
    issuer.rotate();
    let with_new_key = issuer.sign(&claims(&issuer.url));
    node.client(&with_new_key, "orders")
        .await
        .hello()
        .await
        .expect("accepted");
    let (mut stranger, mut late) = (claims(&issuer.url), claims(&issuer.url));
    stranger["groups"] = json!(["sales"]);
    late["exp"] = json!(1000);
    for (claims, code, says) in [
        (
            stranger,
            Code::PermissionDenied,
            "they look at the claims groups",
        ),
        (late, Code::Unauthenticated, "expired"),
    ] {
        let rejected = node
            .client(&issuer.sign_with_old_key(&claims), "orders")
            .await;
        let rejected = rejected.hello().await.expect_err(says);
        assert_eq!(rejected.code, code, "{rejected}");
        assert!(rejected.to_string().contains(says), "{rejected}");
    }

    // The token endpoint exchanges it for one of this cluster.
    let (head, response) = node
        .form(
            "/adfs/oauth2/v2.0/token",
            &format!("grant_type=client_credentials&client_id=a&client_assertion={token}"),
        )
        .await;
    assert_eq!(head.status, StatusCode::OK, "{response}");
    let token = response["access_token"].as_str().expect("a token");
    node.client(token, "orders")
        .await
        .hello()
        .await
        .expect("accepted");
    let (head, response) = node
        .form(
            "/adfs/oauth2/token",
            "grant_type=client_credentials&client_secret=x",
        )
        .await;
    assert_eq!(
        (head.status, &response["error"]),
        (StatusCode::UNAUTHORIZED, &json!("invalid_client"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_issuer_that_is_down_makes_the_server_unavailable_and_not_the_token_wrong() {
    let issuer = Issuer::start().await;
    issuer.go_down();
    let node = Guarded::start(|config| issuer.configure(config)).await;
    let token = issuer.sign(&claims(&issuer.url));
    let rejected = node
        .client(&token, "orders")
        .await
        .hello()
        .await
        .expect_err("unchecked");
    assert_eq!(rejected.code, Code::Unavailable, "{rejected}");
    super::until(async || {
        let health = node
            .as_admin(Method::GET, "/api/v1/health", json!(null))
            .await;
        health.to_string().contains("issuer-down").then_some(())
    })
    .await;
}
