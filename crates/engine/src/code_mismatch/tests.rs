//! Tests with the errors that the official SDKs send.

use bytes::BytesMut;
use longhaul_types::{ExecutionId, HubId, InstanceId};

use super::MismatchKind::{FailedReplay, Nondeterminism, NotRegistered};
use super::*;
use crate::InstanceKey;
use crate::history::failure::with_cause;
use crate::history::wire::{put_bytes, put_string_value, put_text};
use crate::turn::Decided;

fn details(error_type: &str, message: &str, stack: &str) -> Bytes {
    let mut out = BytesMut::new();
    put_text(&mut out, 1, error_type);
    put_text(&mut out, 2, message);
    put_string_value(&mut out, 3, (!stack.is_empty()).then_some(stack.as_bytes()));
    out.freeze()
}

fn ending(id: i32, status: Status, failure: Option<Bytes>) -> Decided {
    let action = Action::Complete {
        status,
        result: None,
        failure,
    };
    Decided { id, action }
}

fn failing(id: i32, details: Bytes) -> TurnResponse {
    TurnResponse {
        actions: vec![ending(id, Status::Failed, Some(details))],
        ..TurnResponse::default()
    }
}

fn of_turn(error_type: &str, message: &str) -> Option<MismatchKind> {
    let response = failing(1, details(error_type, message, "at main"));
    CodeMismatch::of_turn("Order", &response).map(|it| it.kind)
}

/// Returns a history in which activities with these action IDs were scheduled.
fn history(ids: &[u8]) -> Vec<Bytes> {
    let run = |id: &u8| {
        let (mut event, mut run) = (BytesMut::from(&[0x08, *id][..]), BytesMut::new());
        put_bytes(&mut event, 6, b"\x0a\x01A");
        crate::history::frame(&mut run, &event);
        run.freeze()
    };
    ids.iter().map(run).collect()
}

#[test]
#[rustfmt::skip]
fn the_errors_of_each_sdk_are_recognized_in_turns() {
    for (error_type, message, kind) in [
        ("durabletask.task.NonDeterminismError", "A previous execution called call_activity with ID=2, but", Nondeterminism),
        ("NonDeterminismError", "Failed to restore orchestration state due to a history mismatch: A previous", Nondeterminism),
        ("DurableTask.Core.Exceptions.NonDeterministicOrchestrationException", "Non-Deterministic workflow detected: A", Nondeterminism),
        ("*errors.errorString", "a previous execution called CallActivity for 'A' and sequence number 0", Nondeterminism),
        ("durabletask.worker.OrchestratorNotRegisteredError", "A 'Order' orchestrator was not registered.", NotRegistered),
        ("OrchestratorNotRegisteredError", "Orchestrator 'Order' does not exist.", NotRegistered),
        ("OrchestratorTaskNotFound", "No orchestrator task named 'Order' was found.", NotRegistered),
        ("OrchestratorTaskNotFound", "No orchestrator task named 'order' with version '2' was found.", NotRegistered),
        (JAVA_NULL_POINTER, "Cannot invoke \"com.microsoft.durabletask.TaskOrchestrationFactory.create()\" because", NotRegistered),
        ("*errors.errorString", "orchestrator named 'Order' is not registered", NotRegistered),
    ] {
        assert_eq!(of_turn(error_type, message), Some(kind), "{message}");
        let kinds = WorkKind::ALL.map(|work| CodeMismatch::kind_of_error(work, "Order", error_type, message));
        assert_eq!(kinds, [Some(kind), None, None], "{message}");
    }
}

#[test]
#[rustfmt::skip]
fn similar_errors_of_applications_are_ordinary_failures() {
    for (error_type, message) in [
        ("ValueError", "A previous execution called call_activity with ID=2"),
        ("NonDeterminismError", "the stock count has changed"),
        ("durabletask.task.TaskFailedError", "Sub-orchestration task #1 failed: A 'Order' orchestrator was not registered."),
        ("durabletask.worker.OrchestratorNotRegisteredError", "A 'Other' orchestrator was not registered."),
        ("durabletask.worker.OrchestratorNotRegisteredError", "A 'Orders' orchestrator was not registered."),
        ("durabletask.worker.OrchestratorNotRegisteredError", "A 'Ordeé' orchestrator was not registered."),
        ("*errors.errorString", "task failed with an error: orchestrator named 'Order' is not registered"),
        ("ActivityTaskNotFound", "No activity task named 'Order' was found."),
        (JAVA_NULL_POINTER, ""),
    ] {
        assert_eq!(of_turn(error_type, message), None, "{message}");
    }
    let cause = details("OrchestratorTaskNotFound", "No orchestrator task named 'Order' was found.", "");
    let of_child = with_cause(&details("TaskFailedException", "the child failed", ""), &cause);
    assert_eq!(CodeMismatch::of_turn("Order", &failing(1, of_child)), None);
}

#[test]
fn a_failure_counts_after_a_completion() {
    let failure = details("*errors.errorString", "a previous execution called X", "");
    let mut response = failing(1, failure);
    response
        .actions
        .insert(0, ending(0, Status::Completed, None));
    let mismatch = CodeMismatch::of_turn("Order", &response).expect("recognized");
    assert_eq!(mismatch.message, "a previous execution called X");
}

#[test]
fn a_null_pointer_without_a_message_counts_only_before_any_user_code() {
    let lookup = format!("\tat {JAVA_LOOKUP}(TaskOrchestrationExecutor.java:900)\n");
    for (id, stack, is_mismatch) in [
        (0, "", true),
        (0, lookup.as_str(), true),
        (0, "\tat shop.Order.run(Order.java:12)\n", false),
        (1, "", false),
    ] {
        let response = failing(id, details(JAVA_NULL_POINTER, "", stack));
        let mismatch = CodeMismatch::of_turn("Order", &response);
        assert_eq!(mismatch.is_some(), is_mismatch, "{id} {stack}");
    }
}

#[test]
fn an_exception_is_a_mismatch_only_at_a_recorded_step() {
    for (id, error_type, stack, kind) in [
        (2, "KeyError", "at order", Some(FailedReplay)),
        (3, "KeyError", "at order", None),
        (2, "KeyError", "", None),
        (2, VERSION_MISMATCH, "at worker", None),
    ] {
        let response = failing(id, details(error_type, "warehouse", stack));
        let mismatch = CodeMismatch::of_replay(&response, &history(&[1, 2, 4]));
        assert_eq!(mismatch.map(|it| it.kind), kind, "{id} {error_type}");
        assert!(kind.is_none() || CodeMismatch::may_be_in_replay(&response));
    }
}

#[test]
fn a_return_is_a_mismatch_only_at_a_recorded_step() {
    let continues = |id| {
        let action = Action::ContinueAsNew {
            input: None,
            version: None,
            carryover: Vec::new(),
        };
        Decided { id, action }
    };
    for (action, kind) in [
        (ending(2, Status::Completed, None), Some(Nondeterminism)),
        (continues(2), Some(Nondeterminism)),
        (ending(3, Status::Completed, None), None),
        (ending(0, Status::Completed, None), None),
        (ending(2, Status::Terminated, None), None),
    ] {
        let response = TurnResponse {
            actions: vec![action],
            ..TurnResponse::default()
        };
        let mismatch = CodeMismatch::of_replay(&response, &history(&[0, 1, 2]));
        assert_eq!(mismatch.map(|it| it.kind), kind, "{response:?}");
        assert!(kind.is_none() || CodeMismatch::may_be_in_replay(&response));
    }
}

#[test]
#[rustfmt::skip]
fn an_unknown_activity_is_recognized_by_its_own_name() {
    for (error_type, message) in [
        ("durabletask.worker.ActivityNotRegisteredError", "Activity function named 'Ship' was not registered!"),
        ("ActivityNotRegisteredError", "Activity function 'Ship' is not registered."),
        ("ActivityTaskNotFound", "No activity task named 'Ship' was found."),
        ("java.lang.IllegalStateException", "No activity task named 'Ship' is registered."),
        ("TaskActivityNotRegistered", "no task activity named 'Ship' was registered"),
    ] {
        let failure = details(error_type, message, "");
        assert!(CodeMismatch::of_activity("Ship", &failure).is_some(), "{message}");
        assert_eq!(CodeMismatch::of_activity("Bill", &failure), None);
    }
}

#[test]
fn a_batch_is_a_mismatch_only_if_all_its_operations_report_the_unknown_entity() {
    let context = BatchContext {
        key: InstanceKey::new(HubId(1), InstanceId::trusted("@ledger@a")),
        batch: 0,
        execution: ExecutionId::new("batch"),
        operations: Vec::new(),
        names: Vec::new(),
    };
    let failed = |message| OperationResult::Failed(details("EntityTaskNotFound", message, ""));
    let unknown = || failed("No entity task named 'ledger' was found.");
    for (results, is_mismatch) in [
        (vec![unknown(), unknown()], true),
        (vec![unknown(), OperationResult::Completed(None)], false),
        (vec![unknown(), failed("No operation named 'x'")], false),
        (vec![], false),
    ] {
        let response = BatchResponse {
            results,
            ..BatchResponse::default()
        };
        let mismatch = CodeMismatch::of_batch(&context, &response);
        assert_eq!(mismatch.is_some(), is_mismatch, "{response:?}");
    }
}
