//! Entities: signals, calls and locks.

use std::sync::Arc;

use longhaul::{Program, testing};
use longhaul_chaos::workload::{
    ledger::Ledger,
    orchestrators,
    shapes::{Shape, Transferred},
};
use longhaul_client::{
    dispatcher::Sessions,
    request_id,
    worker::{Operated, Operation, Registry},
};
use longhaul_proto::sidecar::{
    EntityOperationSignaledEvent, history_event::EventType, work_item::Request,
};

use crate::backend_service::{
    raw::RawWorker,
    stage::{Stage, found, output_of, patiently, start},
};

pub(crate) async fn signals_are_applied_once_and_in_order(stage: &mut Stage) {
    const DIARY: &str = "@diary@1";
    let client = stage.client().await;
    let backend = client.backend();
    let signal = async |range: std::ops::Range<u64>| {
        for nth in range {
            let signal = || {
                EventType::EntityOperationSignaled(EntityOperationSignaledEvent {
                    request_id: request_id("diary", nth),
                    operation: "write".to_owned(),
                    input: Some(format!("{nth},")),
                    ..EntityOperationSignaledEvent::default()
                })
            };
            // Repeated on purpose: the second is the same signal.
            for _ in 0..2 {
                patiently(|| backend.add_event(DIARY, None, signal())).await;
            }
        }
    };
    signal(0..10).await;
    stage.strike().await;
    let registry =
        Registry::default().entity("diary", |state: Option<&str>, operation: &Operation<'_>| {
            let written = [state, operation.input].map(Option::unwrap_or_default);
            Ok(Operated {
                state: Some(written.concat()),
                result: None,
            })
        });
    let host = stage.dispatcher(registry, Sessions::Off).await;
    signal(10..20).await;
    let expected: String = (0..20).map(|nth| format!("{nth},")).collect();
    let written = found("the last signal", || async {
        let state = patiently(|| client.get_entity(DIARY))
            .await?
            .serialized_state?;
        state.ends_with("19,").then_some(state)
    })
    .await;
    assert_eq!(written, expected);
    host.stop().await;
}

/// The lost worker held a batch of an entity that an orchestration had locked. Neither the batch nor the lock may be
/// lost with it.
pub(crate) async fn work_of_a_lost_worker_is_done_by_another(stage: &mut Stage) {
    let client = stage.client().await;
    let backend = client.backend();
    let (from, to) = ("@account@lost-1", "@account@lost-2");
    let transfer = |from: &str, to: &str| Shape::Transfer {
        from: from.to_owned(),
        to: to.to_owned(),
        amount: 7,
    };
    let directory = tempfile::tempdir().expect("a directory");
    let ledger = Ledger::open(&directory.path().join("ledger"), "host").expect("a file");
    let registry = testing::registry(orchestrators::program("host", Arc::new(ledger)));

    let mut lost = RawWorker::of_entities(&stage.client().await.backend(), "account").await;
    let turns = stage.dispatcher(orchestrators_only(), Sessions::Off).await;
    let first = transfer(from, to);
    start(&backend, first.name(), "transfer-lost", &first.input()).await;
    let held = lost.next().await;
    let Some(Request::EntityRequestV2(batch)) = held.request else {
        panic!("not a batch: {held:?}");
    };
    assert_eq!(
        (batch.instance_id.as_str(), batch.operation_requests.len()),
        (from, 1)
    );
    let locked = patiently(|| client.get_entity(from)).await;
    if let Some(entity) = locked {
        assert_eq!(entity.locked_by.as_deref(), Some("transfer-lost"));
    }
    drop(lost);
    stage.strike().await;
    let host = stage.dispatcher(registry, Sessions::Off).await;

    // The other way round, so that it needs both locks again.
    let second = transfer(to, from);
    start(&backend, second.name(), "transfer-after", &second.input()).await;
    for id in ["transfer-lost", "transfer-after"] {
        let output = output_of(&backend, id).await;
        let Transferred { before, after } = serde_json::from_str(&output).expect("a transfer");
        assert_eq!(before - after, 7, "{id}");
    }
    found("an unlocked entity", || async {
        let entity = patiently(|| client.get_entity(from)).await?;
        entity.locked_by.is_none().then_some(())
    })
    .await;
    turns.stop().await;
    host.stop().await;
}

/// Returns a registry with the orchestrator of transfers, but without the entities that it calls.
fn orchestrators_only() -> Registry {
    testing::registry(Program::new().orchestration_as("transfer", orchestrators::run))
}
