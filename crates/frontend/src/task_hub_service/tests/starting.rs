//! Starts with an ID that is in use: repeated requests, and the actions of reuse policies.

use longhaul_proto::sidecar::{
    CreateInstanceRequest, CreateOrchestrationAction, OrchestrationIdReusePolicy,
    OrchestrationStatus,
};
use tonic::{Code, Request};

use super::{start, state, terminate};
use crate::Config;
use crate::testing::Node;

/// Returns a request without a request time and an execution id.
fn order(input: &str, previous_attempts: &'static str) -> Request<CreateInstanceRequest> {
    let mut request = Request::new(CreateInstanceRequest {
        instance_id: "a".to_owned(),
        name: "Order".to_owned(),
        input: Some(input.to_owned()),
        ..Default::default()
    });
    let header = previous_attempts.parse().expect("a header value");
    request
        .metadata_mut()
        .insert("grpc-previous-rpc-attempts", header);
    request
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_that_the_clients_library_repeats_has_one_effect() {
    let node = Node::start(Config::default()).await;
    let mut client = node.client();
    let first = client.start_instance(order("1", "0")).await;
    assert_eq!(first.expect("started").into_inner().instance_id, "a");
    let begun = state(&mut client, "a").await.expect("there");

    let another = client.start_instance(order("1", "0")).await;
    assert_eq!(another.expect_err("taken").code(), Code::AlreadyExists);
    let different = client.start_instance(order("2", "1")).await;
    assert_eq!(different.expect_err("taken").code(), Code::AlreadyExists);
    let repeated = client.start_instance(order("1", "1")).await;
    assert_eq!(repeated.expect("the same").into_inner().instance_id, "a");

    // The repetition has no effect either if the instance has ended in the meantime.
    terminate(&mut client, "a").await;
    client
        .start_instance(order("1", "2"))
        .await
        .expect("the same");
    let ended = state(&mut client, "a").await.expect("there");
    assert_eq!(ended.execution_id, begun.execution_id);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_action_of_a_reuse_policy_applies_to_the_listed_statuses_only() {
    use CreateOrchestrationAction::{Error, Ignore, Terminate};
    use OrchestrationStatus::{Pending, Terminated};
    let node = Node::start(Config::default()).await;
    let mut client = node.client();
    let cases = [
        (Error, Pending, Pending, Code::AlreadyExists),
        (Error, Terminated, Terminated, Code::AlreadyExists),
        (Ignore, Pending, Pending, Code::Ok),
        (Ignore, Terminated, Terminated, Code::Ok),
        (Ignore, Pending, Terminated, Code::AlreadyExists),
        (Terminate, Pending, Pending, Code::Ok),
        (Terminate, Terminated, Terminated, Code::Ok),
        (Terminate, Pending, Terminated, Code::AlreadyExists),
        (Terminate, Terminated, Pending, Code::AlreadyExists),
    ];
    for (action, listed, existing, code) in cases {
        let id = format!("{action:?}-{listed:?}-{existing:?}");
        start(&mut client, &id).await;
        if existing == Terminated {
            terminate(&mut client, &id).await;
        }
        let mut request = Request::new(CreateInstanceRequest {
            instance_id: id.clone(),
            name: "Second".to_owned(),
            orchestration_id_reuse_policy: Some(OrchestrationIdReusePolicy {
                replaceable_status: vec![listed.into()],
                action: action.into(),
            }),
            ..Default::default()
        });
        let agent = "grpc-go/1.56.3".parse().expect("a header value");
        request.metadata_mut().insert("x-user-agent", agent);
        let started = client.start_instance(request).await;
        assert_eq!(
            started.map_or_else(|it| it.code(), |_| Code::Ok),
            code,
            "{id}"
        );
        let is_replaced = state(&mut client, &id).await.expect("there").name == "Second";
        assert_eq!(is_replaced, action == Terminate && code == Code::Ok, "{id}");
    }
    node.stop().await;
}
