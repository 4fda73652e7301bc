//! Nothing of other task hubs shows or changes.

use http::{Method, StatusCode};
use longhaul_auth::JOBS_HUB;
use longhaul_client::{Code, Detail};
use longhaul_proto::sidecar::GetWorkItemsRequest;
use serde_json::{Value, json};

use super::{Guarded, one_header, start_instance, until};
use crate::node::support::{complete_turn, next_turn};

async fn hub_names(node: &Guarded) -> String {
    let hubs = node
        .as_admin(Method::GET, "/api/v1/hubs", Value::Null)
        .await;
    let names = hubs["items"]
        .as_array()
        .expect("a list")
        .iter()
        .filter_map(|hub| hub["name"].as_str());
    Vec::from_iter(names).join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn no_caller_has_rights_in_the_task_hub_of_batch_jobs() {
    let node = Guarded::start(|_| {}).await;
    start_instance(&node.client(&node.admin, "payroll").await, "salary")
        .await
        .expect("allowed");
    let job = json!({ "action": "suspend", "instanceIds": ["salary"] });
    let job = node
        .as_admin(Method::POST, "/api/v1/hubs/payroll/batches", job)
        .await;
    let fitting = node.key("logistics", "contributor", &["lo*"], None).await;
    for (key, hub) in [
        (&fitting, JOBS_HUB),
        (&node.admin, JOBS_HUB),
        (&node.admin, "Longhaul-Jobs"),
    ] {
        let client = node.client(key, hub).await;
        let id = job["id"].as_str().expect("an id");
        assert_eq!(
            client
                .get(id, Detail::Summary)
                .await
                .expect_err("read")
                .code,
            Code::PermissionDenied
        );
        assert_eq!(
            start_instance(&client, "job")
                .await
                .expect_err("started")
                .code,
            Code::PermissionDenied
        );
        let (status, _) = node
            .ask(
                Some(key),
                Method::GET,
                &format!("/api/v1/hubs/{hub}/orchestrations"),
                None,
            )
            .await;
        assert!(status.is_client_error(), "{status}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_job_ends_with_the_rights_of_its_creator() {
    let node = Guarded::start(|_| {}).await;
    let key = node.key("leaked", "contributor", &["orders"], None).await;
    let (client, ids) = (
        node.client(&key, "orders").await,
        Vec::from_iter((0..1_000).map(|number| number.to_string())),
    );
    for some in ids.chunks(50) {
        futures::future::try_join_all(some.iter().map(|id| start_instance(&client, id)))
            .await
            .expect("allowed");
    }
    let job = json!({ "action": "terminate", "instanceIds": ids });
    let (_, job) = node
        .ask(
            Some(&key),
            Method::POST,
            "/api/v1/hubs/orders/batches",
            Some(job),
        )
        .await;
    assert!(
        job["createdBy"]
            .as_str()
            .is_some_and(|by| by.contains("leaked")),
        "{job}"
    );
    node.as_admin(Method::DELETE, "/api/v1/keys/leaked", json!({}))
        .await;

    let path = format!(
        "/api/v1/hubs/orders/batches/{}",
        job["id"].as_str().expect("an id")
    );
    let ended = until(async || {
        Some(node.as_admin(Method::GET, &path, Value::Null).await)
            .filter(|job| job["state"] != "running")
    })
    .await;
    assert!(
        ended["error"]
            .as_str()
            .is_some_and(|error| error.contains("was revoked")),
        "{ended}"
    );
    assert!(
        ended["done"].as_u64().is_some_and(|done| done < 1_000),
        "{ended}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_do_not_depend_on_other_task_hubs() {
    for is_dynamic in [false, true] {
        let node = Guarded::start(|config| config.hubs.dynamic = is_dynamic).await;
        for name in ["orders", "merger"] {
            node.as_admin(Method::POST, "/api/v1/hubs", json!({ "name": name }))
                .await;
        }
        let (before, key) = (
            hub_names(&node).await,
            node.key("shop", "reader", &["orders*"], None).await,
        );
        let responses = async |hub: &str| {
            let mut headers = one_header("x-taskhub", hub);
            headers.extend(one_header("authorization", &format!("Bearer {key}")));
            let (head, ping) = node
                .send(Method::GET, "/v1/taskhubs/ping", headers, None)
                .await;
            let get = node
                .ask(
                    Some(&key),
                    Method::GET,
                    &format!("/api/v1/hubs/{hub}"),
                    None,
                )
                .await;
            let calls = [
                node.client(&key, hub).await.hello().await,
                node.backend(&key, hub).await.ping().await,
            ];
            let calls = calls.map(|call| call.map_err(|error| error.to_string()));
            format!("{} {ping} {get:?} {calls:?}", head.status).replace(hub, "HUB")
        };
        assert_eq!(responses("merger").await, responses("payroll").await);
        assert_eq!(hub_names(&node).await, before);
        let own = responses("orders-test").await;
        assert!(!own.contains("merger"), "{own}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_reads_only_the_histories_of_leased_work_items() {
    let node = Guarded::start(|_| {}).await;
    let key = node.key("packer", "worker", &["orders"], None).await;
    let (worker, backend) = (
        node.client(&key, "orders").await,
        node.backend(&key, "orders").await,
    );
    start_instance(&node.client(&node.admin, "orders").await, "order")
        .await
        .expect("allowed");
    let mut stream = worker
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("allowed");
    let turn = next_turn(&mut stream).await.expect("a turn");
    backend.runtime_state("order", None).await.expect("leased");
    complete_turn(&worker, turn).await;
    for id in ["order", "missing"] {
        assert_eq!(
            backend.runtime_state(id, None).await.expect_err(id).code,
            Code::PermissionDenied
        );
        assert_eq!(
            worker.history(id).await.expect_err(id).code,
            Code::PermissionDenied
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limit_of_calls_covers_http_and_every_spelling_of_a_task_hub() {
    let node = Guarded::start(|config| config.auth.calls_per_second = 1).await;
    let key = node.key("shop", "client", &["orders"], None).await;
    // One call in a second is allowed, so 20 in a row would need 19 seconds.
    let spellings = || {
        (0..20).map(|bits| {
            String::from_iter("orders".char_indices().map(|(at, letter)| {
                if bits >> at & 1 == 1 {
                    letter.to_ascii_uppercase()
                } else {
                    letter
                }
            }))
        })
    };
    let (mut grpc, mut http) = (Vec::new(), Vec::new());
    for hub in spellings() {
        grpc.push(
            node.client(&key, &hub)
                .await
                .get("a", Detail::Summary)
                .await
                .err()
                .map(|error| error.code),
        );
    }
    for hub in spellings() {
        http.push(
            node.ask(
                Some(&key),
                Method::GET,
                &format!("/api/v1/hubs/{hub}/orchestrations"),
                None,
            )
            .await
            .0,
        );
    }
    assert!(grpc.contains(&Some(Code::ResourceExhausted)), "{grpc:?}");
    assert!(http.contains(&StatusCode::TOO_MANY_REQUESTS), "{http:?}");
}
