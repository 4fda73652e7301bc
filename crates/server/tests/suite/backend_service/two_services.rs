//! One instance whose turns are processed alternately through both services.

use longhaul_client::{
    Client, Dispatcher, Worker,
    dispatcher::Sessions,
    worker::{ActivityCall, History, Progress, Registry, Slots, Turn, actions},
};
use longhaul_proto::sidecar::{OrchestratorAction, history_event::EventType};

use crate::backend_service::stage::{
    KEPT, Stage, count, found, history_of, output_of, patiently, start,
};

const ROUNDS: usize = 6;

/// An orchestrator that runs an activity for each event, and returns the numbers of events and activities.
fn relay(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let progress = Progress::of(turn);
    let id = progress.next_action_id();
    if progress.activities_completed == ROUNDS {
        let told = format!(
            "{} {}",
            progress.events_raised, progress.activities_scheduled
        );
        return vec![actions::complete(id, Some(told))];
    }
    match progress.activities_scheduled < progress.events_raised {
        true => vec![actions::schedule_activity(id, "leg", None)],
        false => Vec::new(),
    }
}

enum Host {
    OfSdks(Worker),
    OfFramework(Dispatcher),
}

impl Host {
    fn start(nth: usize, client: Client) -> Self {
        let registry = Registry::default()
            .orchestrator("relay", relay)
            .activity("leg", |call: ActivityCall| async move { Ok(call.input) });
        let slots = Slots::of_each(4.try_into().expect("not 0"));
        let sessions = if nth % 4 == 1 { Sessions::Off } else { KEPT };
        match nth % 2 {
            0 => Self::OfSdks(Worker::start(client, registry, slots, History::Inline)),
            _ => Self::OfFramework(Dispatcher::start(
                client.backend(),
                registry,
                slots,
                sessions,
            )),
        }
    }

    async fn stop(self) {
        match self {
            Self::OfSdks(worker) => worker.stop().await,
            Self::OfFramework(dispatcher) => dispatcher.stop().await,
        };
    }
}

pub(crate) async fn take_turns_with_one_instance(stage: &mut Stage) {
    let client = stage.client().await.backend();
    start(&client, "relay", "relay-1", "").await;
    for nth in 0..ROUNDS {
        let host = Host::start(nth, stage.client().await);
        patiently(|| client.ping()).await;
        let raised = client.raise_event("relay-1", "go", None).await;
        raised.expect("it waits");
        found("the end of a leg", || async {
            let history = history_of(&client, "relay-1").await;
            let completed = |event: &EventType| matches!(event, EventType::TaskCompleted(_));
            (count(&history, completed) == nth + 1).then_some(())
        })
        .await;
        host.stop().await;
        if nth == ROUNDS / 2 {
            stage.strike().await;
        }
    }
    assert_eq!(output_of(&client, "relay-1").await, "6 6");
}
