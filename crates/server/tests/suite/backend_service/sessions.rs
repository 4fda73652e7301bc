//! Extended sessions: instances that stay with their host between episodes.

use longhaul_client::worker::Registry;
use longhaul_proto::sidecar::history_event::EventType;

use crate::backend_service::{
    events::collector,
    gate::Gate,
    orchestrations::sequence,
    stage::{KEPT, Stage, count, found, history_of, output_of, patiently, start},
};

pub(crate) async fn an_instance_stays_in_memory(stage: &mut Stage) {
    let gate = Gate::closed();
    let registry = Registry::default()
        .orchestrator("kept", sequence)
        .activity("step", gate.activity());
    let host = stage.dispatcher(registry, KEPT).await;
    let client = stage.client().await.backend();
    start(&client, "kept", "kept-1", "5").await;
    gate.arrived(1).await;
    stage.strike().await;
    gate.open();
    assert_eq!(output_of(&client, "kept-1").await, "5");
    let totals = host.stop().await;
    if stage.is_calm() {
        assert_eq!(
            (totals.turns, totals.in_session, totals.unanswered),
            (6, 5, 0)
        );
    }
}

pub(crate) async fn messages_find_a_session_after_a_fault(stage: &mut Stage) {
    let registry = Registry::default().orchestrator("found", collector);
    let host = stage.dispatcher(registry, KEPT).await;
    let client = stage.client().await.backend();
    start(&client, "found", "found-1", "2").await;
    let raise = async |what: &str| {
        let raised = client.raise_event("found-1", "n", Some(what.to_owned()));
        raised.await.expect("it waits");
    };
    raise("before").await;
    found("the first event", || async {
        let history = history_of(&client, "found-1").await;
        (count(&history, |event| matches!(event, EventType::EventRaised(_))) == 1).then_some(())
    })
    .await;
    stage.strike().await;
    patiently(|| client.ping()).await;
    raise("after").await;
    assert_eq!(output_of(&client, "found-1").await, "before,after");
    host.stop().await;
}

/// The first host stops while the instance waits, which releases the instance.
pub(crate) async fn a_released_instance_goes_to_another_host(stage: &mut Stage) {
    let registry = || Registry::default().orchestrator("released", collector);
    let first = stage.dispatcher(registry(), KEPT).await;
    let client = stage.client().await.backend();
    start(&client, "released", "released-1", "1").await;
    found("the first episode", || async {
        (!history_of(&client, "released-1").await.is_empty()).then_some(())
    })
    .await;
    first.stop().await;
    stage.strike().await;
    patiently(|| client.ping()).await;
    let raised = client.raise_event("released-1", "n", Some("go".to_owned()));
    raised.await.expect("it waits");
    let second = stage.dispatcher(registry(), KEPT).await;
    assert_eq!(output_of(&client, "released-1").await, "go");
    second.stop().await;
}
