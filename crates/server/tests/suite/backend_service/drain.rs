//! A draining worker that still runs an activity.

use longhaul_client::{
    Dispatcher,
    dispatcher::Sessions,
    worker::{Registry, Slots},
};

use crate::backend_service::{
    gate::Gate,
    orchestrations::sequence,
    stage::{Stage, output_of, start},
};

/// The lease of the activity lasts as long as the worker's stream. With a time limit, a long activity would run twice.
pub(crate) async fn a_long_activity_runs_once(stage: &mut Stage) {
    let (long, other) = (Gate::closed(), Gate::closed());
    let slots = Slots::of_each(4.try_into().expect("not 0"));
    let registry = |gate: &Gate| {
        Registry::default()
            .orchestrator("draining", sequence)
            .activity("step", gate.activity())
    };
    let leaving = stage.worker("leaving").await.backend();
    let host = Dispatcher::start(leaving.clone(), registry(&long), slots, Sessions::Off);
    let client = stage.client().await.backend();
    start(&client, "draining", "draining-1", "1").await;
    long.arrived(1).await;
    assert_eq!(leaving.begin_drain().await, Ok(true));
    assert_eq!(leaving.begin_drain().await, Ok(true), "again, to no effect");
    let stranger = stage.worker("stranger").await.backend();
    assert_eq!(stranger.begin_drain().await, Ok(false));

    let staying = stage.worker("staying").await.backend();
    let successor = Dispatcher::start(staying, registry(&other), slots, Sessions::Off);
    other.open();
    // All new work goes elsewhere, so that ten orchestrations pass while the activity runs.
    for nth in 2..12 {
        let id = format!("draining-{nth}");
        start(&client, "draining", &id, "1").await;
        assert_eq!(output_of(&client, &id).await, "1");
    }
    assert_eq!((long.arrivals(), other.arrivals()), (1, 10));
    stage.strike().await;
    long.open();
    assert_eq!(output_of(&client, "draining-1").await, "1");
    if stage.is_calm() {
        assert_eq!((long.arrivals(), other.arrivals()), (1, 10));
    }
    host.stop().await;
    successor.stop().await;
}
