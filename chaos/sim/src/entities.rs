//! The entities of the workload. Each is a ledger: its state lists the operations that were applied to it, in order,
//! each with the delivery of the batch that applied it. The state therefore shows the outcome of every operation.
//!
//! ```text
//!   operation   input                 what it does                            result
//!   add         TAG                   adds `TAG#DELIVERY`                     the same
//!   flaky       TAG                   the same, or fails                      the same
//!   fail        TAG                   always fails                            none
//!   pass        TAG|ENTITY            add; tells ENTITY to add `derived` TAG  as add
//!   start       TAG|INSTANCE          add; starts INSTANCE with `BORN`        as add
//! ```
//!
//! A tag is `SENDER/NUMBER`; the numbers of a sender increase.

use longhaul_proto::sidecar::operation_action::OperationActionType;
use longhaul_proto::sidecar::{OperationAction, SendSignalAction, StartNewOrchestrationAction};

use crate::history::Operation;
use crate::orchestrations;

/// Input of an orchestration that an entity starts.
pub const BORN: &str = "seq:1";

/// Returns the id of an entity.
#[must_use]
pub fn ledger(number: u64) -> String {
    format!("@ledger@{number}")
}

/// Returns the id of an entity that is purged now and then.
#[must_use]
pub fn slate(number: u64) -> String {
    format!("@slate@{number}")
}

/// An entry of a ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Applied<'a> {
    /// Tag of the operation.
    pub tag: &'a str,
    /// The delivery of the batch that applied it.
    pub delivery: &'a str,
}

/// Iterates over the entries of a ledger.
pub fn applied(state: &str) -> impl Iterator<Item = Applied<'_>> {
    let entries = state.split(',').filter(|it| !it.is_empty());
    entries.map(|entry| {
        let (tag, delivery) = entry.split_once('#').unwrap_or((entry, ""));
        Applied { tag, delivery }
    })
}

/// Returns a tag's sender and number. An entity that passes a tag on adds `@` and its delivery, which is left out here.
#[must_use]
pub fn sender_of(tag: &str) -> Option<(&str, u64)> {
    let (sender, number) = tag.rsplit_once('/')?;
    let number = number.split('@').next()?;
    Some((sender, number.parse().ok()?))
}

/// Returns the tag of the operation that an entity sends after it applied a tag.
#[must_use]
pub fn derived(entity: &str, applied: Applied<'_>) -> Option<String> {
    let (sender, number) = sender_of(applied.tag)?;
    Some(format!("{sender}>{entity}/{number}@{}", applied.delivery))
}

/// Outcome of the operations that a worker has run.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The state after them.
    pub state: Option<String>,
    /// Their results; `None` for those that failed.
    pub results: Vec<Option<String>>,
    /// The signals and starts that they sent.
    pub actions: Vec<OperationAction>,
}

/// Runs operations. `fails` decides for each flaky one whether it fails.
pub fn run(
    entity: &str,
    state: Option<&str>,
    operations: &[Operation],
    delivery: u64,
    mut fails: impl FnMut() -> bool,
) -> Outcome {
    let mut outcome = Outcome {
        state: state.map(str::to_owned),
        ..Outcome::default()
    };
    for operation in operations {
        let failed = match operation.name.as_str() {
            "fail" => true,
            "flaky" => fails(),
            _ => false,
        };
        if failed {
            outcome.results.push(None);
            continue;
        }
        let entry = format!("{}#{delivery}", operation.tag());
        outcome.state = Some(match outcome.state.take() {
            Some(before) => format!("{before},{entry}"),
            None => entry.clone(),
        });
        outcome.actions.extend(action(entity, operation, delivery));
        outcome.results.push(Some(entry));
    }
    outcome
}

fn action(entity: &str, operation: &Operation, delivery: u64) -> Option<OperationAction> {
    let (tag, whom) = operation.input.split_once('|')?;
    let delivery = delivery.to_string();
    let applied = Applied {
        tag,
        delivery: &delivery,
    };
    let action = match operation.name.as_str() {
        "pass" => OperationActionType::SendSignal(SendSignalAction {
            instance_id: whom.to_owned(),
            name: "add".to_owned(),
            input: derived(entity, applied),
            ..Default::default()
        }),
        "start" => OperationActionType::StartNewOrchestration(StartNewOrchestrationAction {
            instance_id: whom.to_owned(),
            name: orchestrations::name(BORN).to_owned(),
            input: Some(BORN.to_owned()),
            ..Default::default()
        }),
        _ => return None,
    };
    Some(OperationAction {
        id: 0,
        operation_action_type: Some(action),
    })
}
