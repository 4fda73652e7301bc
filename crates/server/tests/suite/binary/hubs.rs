//! Tests that the instances and metrics of a deleted task hub are removed.

use std::time::{Duration, Instant};

use longhaul_proto::sidecar::{CreateInstanceRequest, DeleteTaskHubRequest, GetInstanceRequest};
use rustix::process::Signal;

use crate::binary::dev::{Dev, Stub};

const ORDERS: u32 = 40;

async fn start_instance(stub: &mut Stub, id: u32) {
    let request = CreateInstanceRequest {
        instance_id: id.to_string(),
        name: "Order".to_owned(),
        ..CreateInstanceRequest::default()
    };
    stub.start_instance(request).await.expect("started");
}

#[tokio::test(flavor = "multi_thread")]
async fn instances_of_a_deleted_hub_are_removed_and_no_others() {
    let dev = Dev::start(&["--ephemeral"]);
    let (mut orders, mut kept) = (dev.stub("orders").await, dev.stub("kept").await);
    for id in 0..ORDERS {
        start_instance(&mut orders, id).await;
    }
    start_instance(&mut kept, 0).await;
    let cached = || dev.metric("longhaul_partition_resident_instances{");
    assert!(cached() > f64::from(ORDERS), "{}", cached());
    let created = |hub| dev.metric(&format!("longhaul_instances_created_total{{hub=\"{hub}\""));
    let deadline = Instant::now() + Duration::from_secs(60);
    while created("orders") < f64::from(ORDERS) || created("kept") < 1.0 {
        assert!(Instant::now() < deadline, "not counted");
        tokio::task::yield_now().await;
    }

    let deleted = orders.delete_task_hub(DeleteTaskHubRequest {}).await;
    deleted.expect("allowed in development");
    let deadline = Instant::now() + Duration::from_secs(30);
    while cached() > 1.5 || created("orders") > 0.0 {
        assert!(Instant::now() < deadline, "still {}", cached());
        tokio::task::yield_now().await;
    }
    assert!(created("kept") > 0.0);
    let request = GetInstanceRequest {
        instance_id: "0".to_owned(),
        get_inputs_and_outputs: false,
    };
    let response = kept.get_instance(request).await.expect("a response");
    assert!(response.into_inner().exists);
    let (status, log) = dev.stop(Signal::TERM);
    assert_eq!(status.code(), Some(0), "{log}");
}
