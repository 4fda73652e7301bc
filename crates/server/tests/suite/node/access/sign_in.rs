//! People sign in to the dashboard with an issuer.

use http::{Method, StatusCode, header};
use longhaul_config::SignIn;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::issuer::{CLIENT_SECRET, Issuer, claims};
use super::{Guarded, cookie_of};
use crate::node::support::new_dir;

async fn node_with(issuer: &Issuer) -> (Guarded, TempDir) {
    let dir = new_dir();
    let secret = dir.path().join("secret");
    std::fs::write(&secret, CLIENT_SECRET).expect("written");
    let node = Guarded::start(|config| {
        issuer.configure(config);
        config.auth.audit_file.0 = Some(dir.path().join("audit"));
        config.auth.sign_in.0 = Some(SignIn {
            issuer: "corp".to_owned(),
            client_id: "dashboard".to_owned(),
            client_secret_file: Some(secret),
            scopes: Vec::new(),
        });
    });
    (node.await, dir)
}

/// Does what a browser and the issuer's page do, and returns the response to the callback.
async fn sign_in(node: &Guarded, back: &str) -> (http::response::Parts, Value) {
    let (begun, _) = node
        .browse("", Method::GET, &format!("/sign-in?back={back}"))
        .await;
    let at_issuer =
        url::Url::parse(begun.headers[header::LOCATION].to_str().expect("text")).expect("a URL");
    let asked = |name: &str| {
        at_issuer
            .query_pairs()
            .find(|(it, _)| it == name)
            .expect(name)
            .1
    };
    let callback = format!(
        "/sign-in/callback?code={}&state={}",
        asked("nonce"),
        asked("state")
    );
    node.browse(
        &cookie_of(&begun).expect("the state"),
        Method::GET,
        &callback,
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_with_200_groups_in_user_info_gets_a_short_cookie() {
    let issuer = Issuer::start().await;
    let mut groups = Vec::from_iter((0..199).map(|number| format!("{number:036}")));
    groups.push("engineering".to_owned());
    *issuer.user_info.lock().expect("whole") = json!({ "sub": "ann", "groups": groups });
    let (node, dir) = node_with(&issuer).await;

    for (back, expected) in [
        ("/hubs/orders", "/hubs/orders"),
        ("/%09/other.example", "/"),
        ("/a%0Ab", "/ab"),
    ] {
        let (head, text) = sign_in(&node, back).await;
        assert_eq!(head.status, StatusCode::SEE_OTHER, "{text}");
        assert_eq!(head.headers[header::LOCATION], expected);
        let cookie = cookie_of(&head).expect("a session");
        assert!(cookie.len() < 500, "{cookie}");
        let (_, session) = node.browse(&cookie, Method::GET, "/api/v1/session").await;
        assert_eq!(session["name"], "ann@corp.example");
        assert_eq!(session["hubRights"][0]["hubs"], "orders");
    }
    let sign_ins = || {
        let audit = std::fs::read_to_string(dir.path().join("audit")).expect("written");
        let is_hers = |line: &&str| line.contains("sign in") && line.contains("ann@corp.example");
        audit.lines().filter(is_hers).count()
    };
    // Another thread writes the lines.
    crate::node::support::until(async || (sign_ins() >= 3).then_some(())).await;
    assert_eq!(sign_ins(), 3);

    let mut claims = claims(&issuer.url);
    claims["groups"] = json!(groups);
    let access = node
        .access_token(&issuer.sign(&claims))
        .await
        .expect("exchanged");
    assert!(access.len() < 500, "{access}");
}

#[tokio::test(flavor = "multi_thread")]
async fn user_info_about_another_person_is_rejected() {
    let issuer = Issuer::start().await;
    *issuer.user_info.lock().expect("whole") = json!({ "sub": "bob", "groups": ["engineering"] });
    let (node, _dir) = node_with(&issuer).await;
    let (head, text) = sign_in(&node, "/").await;
    assert_eq!(
        (head.status, cookie_of(&head)),
        (StatusCode::BAD_REQUEST, None)
    );
    assert!(text.to_string().contains("another person"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_groups_for_entra_are_explained() {
    let issuer = Issuer::start().await;
    let (node, _dir) = node_with(&issuer).await;
    let mut claims = claims(&issuer.url);
    claims.as_object_mut().expect("claims").remove("groups");
    claims["_claim_names"] = json!({ "groups": "src1" });
    let rejected = node
        .client(&issuer.sign(&claims), "orders")
        .await
        .hello()
        .await
        .expect_err("no grant");
    assert!(
        rejected.to_string().contains("because there are too many"),
        "{rejected}"
    );
}
