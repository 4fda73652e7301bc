//! Tests of a node whose log is not read.

use longhaul_proto::sidecar::GetInstanceRequest;

use crate::binary::dev::{Dev, longhaul};

#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_is_not_read_loses_counted_lines_and_blocks_no_call() {
    let mut command = longhaul(&["dev", "--ephemeral", "--port", "0", "--dashboard-port", "0"]);
    // Each call writes an audit line, and many others.
    command
        .env("LONGHAUL_AUTH__AUDIT", "all")
        .env("LONGHAUL_TELEMETRY__LOG_LEVEL", "trace");
    let dev = Dev::ready(command.stderr(std::process::Stdio::piped()));
    let stub = dev.stub("default").await;
    let flooded = async {
        while dev.metric("longhaul_log_lines_dropped_total") < 1.0 {
            let calls = (0..100).map(|_| async {
                let request = GetInstanceRequest {
                    instance_id: "missing".to_owned(),
                    get_inputs_and_outputs: false,
                };
                stub.clone().get_instance(request).await
            });
            futures::future::try_join_all(calls)
                .await
                .expect("a response");
        }
    };
    let timeout = std::time::Duration::from_secs(120);
    tokio::time::timeout(timeout, flooded)
        .await
        .expect("calls go on until lines are dropped");
    // The flood has not filled the queue of the audit log.
    assert!(dev.metric("longhaul_audit_lines_dropped_total") < 1.0);
}
