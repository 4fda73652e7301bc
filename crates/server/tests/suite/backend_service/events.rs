//! Events that control instances: raised events, suspension, resumption and termination.

use std::collections::BTreeMap;

use longhaul_client::{
    Code, Detail,
    dispatcher::Sessions,
    worker::{Progress, Registry, Turn, actions},
};
use longhaul_proto::sidecar::{
    EventRaisedEvent, ExecutionResumedEvent, ExecutionSuspendedEvent, ExecutionTerminatedEvent,
    OrchestrationStatus, OrchestratorAction, OrchestratorStartedEvent, history_event::EventType,
};

use crate::backend_service::stage::{
    Stage, check_rejected, end_of, found, output_of, patiently, start,
};

/// An orchestrator that waits for as many events as its input says, and returns their inputs in order.
pub(crate) fn collector(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let wanted: usize = turn
        .input()
        .and_then(|input| input.parse().ok())
        .unwrap_or(0);
    let carried: Vec<&str> = turn
        .events()
        .filter_map(|event| match event {
            EventType::EventRaised(raised) => raised.input.as_deref(),
            _ => None,
        })
        .collect();
    match carried.len() < wanted {
        true => Vec::new(),
        false => {
            let id = Progress::of(turn).next_action_id();
            vec![actions::complete(id, Some(carried.join(",")))]
        }
    }
}

pub(crate) async fn they_keep_their_order(stage: &mut Stage) {
    let client = stage.client().await.backend();
    start(&client, "collector", "ordered", "20").await;
    let pending = client.runtime_state("ordered", None).await;
    assert_eq!(
        pending,
        Ok(vec![]),
        "nothing is committed before the first episode"
    );
    let raise = async |range: std::ops::Range<u32>| {
        for nth in range {
            let raised = client.raise_event("ordered", "n", Some(nth.to_string()));
            raised.await.expect("it is there");
        }
    };
    raise(0..10).await;
    stage.strike().await;
    let registry = Registry::default().orchestrator("collector", collector);
    let host = stage.dispatcher(registry, Sessions::Off).await;
    patiently(|| client.ping()).await;
    raise(10..20).await;
    let expected: Vec<String> = (0..20).map(|nth| nth.to_string()).collect();
    assert_eq!(output_of(&client, "ordered").await, expected.join(","));
    host.stop().await;
}

pub(crate) async fn suspended_terminated_and_missing_instances(stage: &mut Stage) {
    let registry = Registry::default().orchestrator("steered", collector);
    let host = stage.dispatcher(registry, Sessions::Off).await;
    let client = stage.client().await.backend();
    for id in ["steered-1", "steered-2"] {
        start(&client, "steered", id, "1").await;
    }
    let status = |id: &'static str, expected: OrchestrationStatus| {
        let client = &client;
        found(expected.as_str_name(), move || async move {
            let state = patiently(|| client.get(id, Detail::Summary)).await;
            (state?.orchestration_status() == expected).then_some(())
        })
    };
    status("steered-1", OrchestrationStatus::Running).await;
    let suspended = EventType::ExecutionSuspended(ExecutionSuspendedEvent::default());
    let added = client.add_event("steered-1", None, suspended).await;
    added.expect("it runs");
    status("steered-1", OrchestrationStatus::Suspended).await;

    let raised = || {
        EventType::EventRaised(EventRaisedEvent {
            name: "n".to_owned(),
            input: Some("held".to_owned()),
        })
    };
    let ids = ["steered-1", "nobody"].map(|id| (id.to_owned(), raised()));
    let unsuccessful = client.add_events(BTreeMap::from(ids)).await;
    assert_eq!(unsuccessful, Ok(vec!["nobody".to_owned()]));
    check_rejected(
        client.add_event("nobody", None, raised()).await,
        Code::NotFound,
        "nobody",
    );
    let only_ours = EventType::OrchestratorStarted(OrchestratorStartedEvent {});
    check_rejected(
        client.add_event("steered-1", None, only_ours).await,
        Code::InvalidArgument,
        "",
    );

    stage.strike().await;
    status("steered-1", OrchestrationStatus::Suspended).await;
    let resumed = EventType::ExecutionResumed(ExecutionResumedEvent::default());
    let added = client.add_event("steered-1", None, resumed).await;
    added.expect("it is suspended");
    assert_eq!(output_of(&client, "steered-1").await, "held");

    let terminated = EventType::ExecutionTerminated(ExecutionTerminatedEvent {
        input: Some("enough".to_owned()),
        recurse: false,
    });
    let added = client.add_event("steered-2", None, terminated).await;
    added.expect("it runs");
    let ended = end_of(&client, "steered-2").await;
    assert_eq!(
        (ended.orchestration_status(), ended.output.as_deref()),
        (OrchestrationStatus::Terminated, Some("enough"))
    );
    host.stop().await;
}
