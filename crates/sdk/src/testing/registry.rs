//! Lets the lower-level hosts of `longhaul-client` run a program.

use std::sync::Arc;
use std::time::SystemTime;

use longhaul_client::worker::{ActivityCall, Operated, Operation, Registry, Turn, actions};
use longhaul_contract::sidecar::{OrchestratorAction, TaskFailureDetails};

use crate::activity::Caller;
use crate::client::random_id;
use crate::executor::Execution;
use crate::history::EntityMessage;
use crate::program::Functions;
use crate::wire::to_proto::{NO_ACTION, Sender};
use crate::wire::{from_proto, to_proto};
use crate::{Fault, Program};

/// Returns the program as a registry, so that tests of a server can also run it over the service of Durable Functions.
///
/// A registry cannot express everything: there is no custom status, activities have no versions, attempt numbers, stable
/// idempotency keys or heartbeats, a fault fails its instance, and an operation fails if it signals an entity or starts an
/// orchestration.
pub fn registry<S>(program: Program<S>) -> Registry {
    let all = Arc::new(program.functions);
    let mut registry = Registry::default();
    for (name, _) in all.orchestrations.names() {
        let all = all.clone();
        registry = registry.orchestrator(name, move |turn: &Turn<'_>| {
            decide(all.clone(), turn)
                .unwrap_or_else(|fault| vec![actions::fail(NO_ACTION, failure(fault))])
        });
    }
    for (name, _) in all.activities.names() {
        let all = all.clone();
        registry = registry.activity(name, move |call| run(all.clone(), call));
    }
    for name in all.entities.keys() {
        let all = all.clone();
        registry = registry.entity(
            name,
            move |state: Option<&str>, operation: &Operation<'_>| operate(&all, state, operation),
        );
    }
    registry
}

fn decide(functions: Arc<Functions>, turn: &Turn<'_>) -> Result<Vec<OrchestratorAction>, Fault> {
    let sender = Sender {
        instance: turn.instance_id.to_owned(),
        execution: None,
        trace: None,
    };
    let mut execution = Execution::new(functions, sender.instance.clone());
    execution.replay(from_proto::events(turn.past.to_vec()))?;
    let decision = execution.turn(from_proto::events(turn.new.to_vec()))?;
    Ok(sender.response(decision).actions)
}

async fn run(
    functions: Arc<Functions>,
    call: ActivityCall,
) -> Result<Option<String>, TaskFailureDetails> {
    let caller = Caller {
        instance: call.instance_id,
        step: call.task_id,
        // A registry does not pass it on, and no two calls may share an idempotency key.
        execution: random_id(),
        ..Caller::default()
    };
    let running =
        functions.run_activity(caller, from_proto::invocation(call.name, None, call.input));
    running.map_err(failure)?.await.map_err(to_proto::failure)
}

fn operate(
    functions: &Functions,
    state: Option<&str>,
    operation: &Operation<'_>,
) -> Result<Operated, TaskFailureDetails> {
    let mut state = state.map(str::to_owned);
    let message = EntityMessage {
        entity: operation.entity_id.to_owned(),
        operation: operation.name.to_owned().into(),
        input: operation.input.map(str::to_owned),
        at: None,
    };
    let operated = functions
        .operate(&mut state, &message, SystemTime::now())
        .map_err(failure)?;
    if !operated.effects.is_empty() {
        return Err(actions::failure(
            "Unsupported",
            "entities of a registry cannot send messages; use a `Worker`",
        ));
    }
    let result = operated.outcome.map_err(to_proto::failure)?;
    Ok(Operated { state, result })
}

fn failure(fault: Fault) -> TaskFailureDetails {
    actions::failure("Fault", fault.to_string())
}
