//! Refuses new instances and entities while waiting work uses up its memory.
//!
//! Calls for those that exist are accepted. They may let work end, or repeat a call that has taken effect. So are those of a
//! task hub in which little waits, such as the one of the batch jobs with which an operator drains the node.
//!
//! Existing instances can still add classes of work, which stay in memory. So once these exceed the budget by half, the turns that
//! schedule work are refused, too, but only in a task hub whose classes are the cause.

use longhaul_engine::command::{CompleteTurn, Outgoing};
use longhaul_engine::message::MessageBody;
use longhaul_engine::{Command, InstanceKey, Tables};

use crate::errors::ProposeError;
use crate::leader::Leader;
use crate::memory::{Budget, FullBudget};

/// Number of work items and alarms that each task hub may always have in a partition.
const RESERVED_ITEMS: usize = 16;

/// Number of classes of work that each task hub may always have in a partition.
const RESERVED_CLASSES: usize = 256;

/// Checks whether `command` may follow the commands that are `under_way`.
///
/// # Errors
/// [`ProposeError::MemoryFull`]. If storage cannot be read, the command is accepted, and applying it will report the error.
pub(super) fn admit<'a>(
    budget: &Budget,
    leader: &Leader,
    tables: &mut dyn Tables,
    command: &Command,
    under_way: impl Iterator<Item = &'a Command>,
) -> Result<(), ProposeError> {
    if let Command::CompleteTurn(turn) = command {
        return admit_turn(budget, leader, turn);
    }
    let Some(key) = created_by(command).filter(|_| budget.free() == 0) else {
        return Ok(());
    };
    // After a split, the other half may have the record. Applying the command tells its caller to ask there.
    let is_owned = tables.partition().range().covers(key.hashed());
    let is_new = if key.id.is_entity() {
        matches!(tables.entity(key), Ok(None))
    } else {
        matches!(tables.instance(key), Ok(None))
    };
    let of_hub: Vec<_> = under_way
        .filter_map(created_by)
        .filter(|it| it.hub == key.hub)
        .collect();
    let alarms = leader.timers.count_of_hub(key.hub, RESERVED_ITEMS);
    let waiting = leader.dispatcher.queued_in(key.hub) + alarms + of_hub.len();
    if is_owned && is_new && waiting >= RESERVED_ITEMS && !of_hub.contains(&key) {
        return Err(FullBudget::Waiting(budget.bytes_max()).refuse());
    }
    Ok(())
}

fn admit_turn(budget: &Budget, leader: &Leader, turn: &CompleteTurn) -> Result<(), ProposeError> {
    if !budget.is_exceeded_by_half() || !schedules_work(turn) {
        return Ok(());
    }
    let (classes, bytes) = leader.dispatcher.classes_of(turn.key.hub);
    if classes > RESERVED_CLASSES && 2 * bytes >= leader.memory_bytes() {
        return Err(FullBudget::Classes(budget.bytes_max()).refuse());
    }
    Ok(())
}

/// Returns whether a turn leaves an activity, an instance or an operation, each of which may be of a further class.
fn schedules_work(turn: &CompleteTurn) -> bool {
    let creates = |outgoing: &Outgoing| match outgoing {
        Outgoing::Child { .. } => true,
        Outgoing::Message(message) => may_create(&message.body),
        Outgoing::Lock(_) | Outgoing::Unlock { .. } | Outgoing::Parent(_) => false,
    };
    !turn.activities.is_empty() || turn.messages.iter().any(creates)
}

fn may_create(body: &MessageBody) -> bool {
    matches!(body, MessageBody::Start(_) | MessageBody::Operation { .. })
}

/// Returns the instance or entity that a client's command creates unless it exists.
fn created_by(command: &Command) -> Option<&InstanceKey> {
    match command {
        Command::Once { command, .. } => created_by(command),
        Command::CreateInstance(create) => Some(&create.key),
        Command::SignalEntity { key, .. } => Some(key),
        Command::Send(message) => may_create(&message.body).then_some(&message.target),
        _ => None,
    }
}
