//! Tests the event that cancels an instance.

use longhaul_auth::{AuditNotes, CallRights, Right, Rights};
use longhaul_proto::backend::v1::backend_service_client::BackendServiceClient;
use longhaul_proto::sidecar::task_hub_sidecar_service_client::TaskHubSidecarServiceClient;
use tonic::Code;

use super::*;

fn with_right<M>(message: M, right: Right, notes: &AuditNotes) -> tonic::Request<M> {
    let mut request = tonic::Request::new(message);
    request
        .extensions_mut()
        .insert(CallRights(Rights::of(&[right])));
    request.extensions_mut().insert(notes.clone());
    request
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_event_needs_the_right_to_manage_and_is_audited() {
    let node = node().await;
    let mut client = node.backend();
    // These call the service directly, because a connection drops the extensions of a request.
    let mut backend = BackendServiceClient::new(node.service());
    let mut sidecar = TaskHubSidecarServiceClient::new(node.service());
    for is_backend in [false, true] {
        let id = is_backend.to_string();
        create(&mut client, &id).await;
        for (name, right, is_allowed) in [
            ("Go", Right::Manage, false),
            ("LongHaul.Cancel", Right::Start, false),
            ("LongHaul.Cancel", Right::Manage, true),
        ] {
            let notes = AuditNotes::default();
            let outcome = if is_backend {
                let instance = OrchestrationInstance {
                    instance_id: id.clone(),
                    execution_id: None,
                };
                let request = AddEventRequest {
                    instance: Some(instance),
                    event: Some(raised(name)),
                };
                backend
                    .add_event(with_right(request, right, &notes))
                    .await
                    .map(drop)
            } else {
                let request = RaiseEventRequest {
                    instance_id: id.clone(),
                    name: name.to_owned(),
                    ..Default::default()
                };
                sidecar
                    .raise_event(with_right(request, right, &notes))
                    .await
                    .map(drop)
            };
            let expected = is_allowed.then_some(()).ok_or(Code::PermissionDenied);
            assert_eq!(
                outcome.map_err(|it| it.code()),
                expected,
                "{name} {right:?}"
            );
            let actions = Vec::from_iter(notes.take().changes.into_iter().map(|it| it.action));
            assert_eq!(actions, Vec::from_iter((name != "Go").then_some("cancel")));
            let status = state(&mut client, &id)
                .await
                .expect("there")
                .orchestration_status();
            assert_eq!(status == OrchestrationStatus::Terminated, is_allowed);
        }
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_ignores_the_event_continues_after_a_resumption() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let (turn, token) = host.turn().await;
    host.complete(completion(&turn, &token)).await;
    add(&mut client, "a", raised("longhaul.cancel"))
        .await
        .expect("added");
    add(&mut client, "a", raised("Approved"))
        .await
        .expect("added");
    let names = |turn: &OrchestratorRequest| {
        Vec::from_iter(
            turn.new_events
                .iter()
                .filter_map(|it| match &it.event_type {
                    Some(EventType::EventRaised(raised)) => Some(raised.name.clone()),
                    _ => None,
                }),
        )
    };
    let (turn, token) = host.turn().await;
    assert_eq!(names(&turn), ["longhaul.cancel"]);
    host.complete(completion(&turn, &token)).await;
    let resumed = EventType::ExecutionResumed(ExecutionResumedEvent { input: None });
    add(&mut client, "a", event(-1, resumed))
        .await
        .expect("added");
    assert_eq!(names(&host.turn().await.0), ["Approved"]);
    node.stop().await;
}
