//! Sign-in of KEDA, whose calls have no headers.

use http::Method;
use tonic::Code;

use super::Guarded;
use crate::node::scaling::{Keda, next};

#[tokio::test(flavor = "multi_thread")]
async fn keda_signs_in_with_a_key_from_the_environment_of_the_workers() {
    let node = Guarded::start(|_| {}).await;
    let key = node.key("scaler", "reader", &["orders"], None).await;
    let other = node.key("other", "reader", &["refunds"], None).await;
    let keda = Keda::connect(&node.node, &[("keyFromEnv", &key)]).await;
    assert_eq!(keda.poll().await.expect("allowed"), (2.0, 0.0, false));

    let (wrong, mistyped) = (format!("{key}x"), "not\na key");
    for (metadata, code, expected) in [
        (None, Code::Unauthenticated, "set keyFromEnv"),
        (
            Some(other.as_str()),
            Code::PermissionDenied,
            "task hub \"orders\"",
        ),
        (Some(wrong.as_str()), Code::Unauthenticated, "key"),
        (Some(mistyped), Code::Unauthenticated, "keyFromEnv"),
    ] {
        let metadata = metadata.map(|key| ("keyFromEnv", key));
        let rejected = Keda::connect(&node.node, metadata.as_slice()).await;
        let rejected = rejected.poll().await.expect_err(expected);
        assert_eq!(rejected.code(), code, "{rejected}");
        assert!(rejected.message().contains(expected), "{rejected}");
        for secret in [key.as_str(), &other, "not\n"] {
            assert!(!rejected.message().contains(secret), "{rejected}");
        }
    }

    let mut stream = keda.stream().await.expect("allowed");
    assert_eq!(next(&mut stream).await.expect("open"), Some(false));
    let revoked = node.ask(
        Some(&node.admin),
        Method::DELETE,
        "/api/v1/keys/scaler",
        None,
    );
    revoked.await;
    let ended = next(&mut stream).await.expect_err("revoked");
    assert_eq!(ended.code(), Code::PermissionDenied, "{ended}");
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_end_when_their_key_expires() {
    let node = Guarded::start(|_| {}).await;
    let key = node.key("brief", "reader", &["*"], Some(2)).await;
    let keda = Keda::connect(&node.node, &[("keyFromEnv", &key)]).await;
    let mut stream = keda.stream().await.expect("allowed");
    assert_eq!(next(&mut stream).await.expect("open"), Some(false));
    let ended = next(&mut stream).await.expect_err("expired");
    assert_eq!(ended.code(), Code::Unauthenticated, "{ended}");
}
