//! Nothing outlives its credential. The rule itself has a property test in `longhaul-auth`; these tests show that the
//! routes, streams and jobs of a node follow it.

use http::{Method, StatusCode};
use longhaul_client::Code;
use longhaul_proto::sidecar::GetWorkItemsRequest;
use serde_json::{Value, json};

use super::issuer::{Issuer, claims};
use super::{Guarded, end_of, start_instance};
use crate::node::support::next_turn;

const LIST: &str = "/api/v1/hubs/orders/orchestrations";

#[tokio::test(flavor = "multi_thread")]
async fn an_access_token_buys_neither_another_one_nor_a_session() {
    let issuer = Issuer::start().await;
    let node = Guarded::start(|config| issuer.configure(config)).await;
    let access = node
        .access_token(&issuer.sign(&claims(&issuer.url)))
        .await
        .expect("exchanged");
    assert_eq!(node.access_token(&access).await, None);
    assert_eq!(node.session(&access).await, None);
}

/// Uses more threads than a small machine has cores, so that background tasks often run after the next request.
#[tokio::test(flavor = "multi_thread", worker_threads = 16)]
async fn a_change_applies_to_the_next_request_on_the_same_node() {
    let node = Guarded::start(|_| {}).await;
    for round in 0..50 {
        let name = format!("shop-{round}");
        let key = node.key(&name, "reader", &["*"], None).await;
        let list_hubs = async || {
            node.ask(Some(&key), Method::GET, "/api/v1/hubs", None)
                .await
                .0
        };
        assert_eq!(list_hubs().await, StatusCode::OK, "{name}");
        node.as_admin(Method::DELETE, &format!("/api/v1/keys/{name}"), json!({}))
            .await;
        assert_eq!(list_hubs().await, StatusCode::UNAUTHORIZED, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_of_a_rotated_key_end_after_the_overlap() {
    let node = Guarded::start(|_| {}).await;
    let old = node.key("shop", "contributor", &["*"], None).await;
    let old = node.client(&old, "orders").await;
    let mut stream = old
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("allowed");
    let new = node
        .as_admin(
            Method::POST,
            "/api/v1/keys/shop/rotate",
            json!({ "overlapSeconds": 1 }),
        )
        .await;
    // A call with the successor from the same machine must not keep the stream open.
    node.client(new["secret"].as_str().expect("a key"), "orders")
        .await
        .hello()
        .await
        .expect("valid");
    assert_eq!(next_turn(&mut stream).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_of_access_tokens_end_with_all_sessions() {
    let issuer = Issuer::start().await;
    let node = Guarded::start(|config| issuer.configure(config)).await;
    let token = issuer.sign(&claims(&issuer.url));
    let access = node.access_token(&token).await.expect("exchanged");
    let stream = node
        .client(&access, "orders")
        .await
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("allowed");
    node.as_admin(Method::DELETE, "/api/v1/sessions", json!({}))
        .await;
    assert_eq!(end_of(stream).await.code, Code::PermissionDenied);
    let again = node.access_token(&token).await.expect("exchanged");
    node.client(&again, "orders")
        .await
        .hello()
        .await
        .expect("valid, although issued in the same second");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_cookie_ends_with_the_sign_out() {
    let node = Guarded::start(|_| {}).await;
    let status = async |cookie: &str| {
        node.browse(cookie, Method::GET, "/api/v1/hubs")
            .await
            .0
            .status
    };
    let cookie = node.session(&node.admin).await.expect("signed in");
    assert_eq!(status(&cookie).await, StatusCode::OK);
    let (head, response) = node
        .browse(&cookie, Method::DELETE, "/api/v1/session")
        .await;
    assert_eq!(head.status, StatusCode::NO_CONTENT, "{response}");
    assert_eq!(status(&cookie).await, StatusCode::UNAUTHORIZED);
    assert_eq!(
        status(&node.session(&node.admin).await.expect("signed in")).await,
        StatusCode::OK
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_out_ends_everything_of_one_person() {
    let issuer = Issuer::start().await;
    let node = Guarded::start(|config| issuer.configure(config)).await;
    let mut bob = claims(&issuer.url);
    (bob["sub"], bob["preferred_username"]) = (json!("bob"), json!("bob@corp.example"));
    let (ann, bob) = (issuer.sign(&claims(&issuer.url)), issuer.sign(&bob));
    let (access, cookie) = (
        node.access_token(&ann).await.expect("exchanged"),
        node.session(&ann).await.expect("signed in"),
    );
    let client = node.client(&ann, "orders").await;
    start_instance(&client, "one").await.expect("allowed");
    let stream = client
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("allowed");
    let are_accepted = async || {
        let mut accepted = Vec::new();
        for token in [&ann, &access, &bob] {
            accepted.push(
                node.ask(Some(token), Method::GET, LIST, None)
                    .await
                    .0
                    .is_success(),
            );
        }
        (
            accepted,
            node.browse(&cookie, Method::GET, LIST)
                .await
                .0
                .status
                .is_success(),
        )
    };
    assert_eq!(are_accepted().await, (vec![true; 3], true));

    let copied = json!({ "issuer": "corp", "subject": "ann@corp.example (corp)" });
    let (status, _) = node
        .ask(
            Some(&node.admin),
            Method::POST,
            "/api/v1/lock-outs",
            Some(copied),
        )
        .await;
    assert_eq!(
        status,
        http::StatusCode::BAD_REQUEST,
        "it would lock out no one"
    );
    node.as_admin(
        Method::POST,
        "/api/v1/lock-outs",
        json!({ "issuer": "corp", "subject": "ann@corp.example" }),
    )
    .await;
    assert!(end_of(stream).await.to_string().contains("locked out"));
    assert_eq!(are_accepted().await, (vec![false, false, true], false));
    assert_eq!(node.access_token(&ann).await, None);
    let listed = node
        .as_admin(Method::GET, "/api/v1/lock-outs", Value::Null)
        .await;
    assert_eq!(listed["items"][0]["subject"], "ann@corp.example");

    node.as_admin(
        Method::DELETE,
        "/api/v1/lock-outs/corp/ann%40corp.example",
        json!({}),
    )
    .await;
    assert_eq!(
        are_accepted().await,
        (vec![true, false, true], false),
        "what was issued before stays ended"
    );
}
