//! Rejects new instances and entities while waiting work uses up its memory.
//!
//! Calls for those that exist are accepted. They may let work end, or repeat a call that has taken effect. So are those of a
//! task hub in which little waits, such as the one of the batch jobs with which an operator drains the node.

use longhaul_dispatch::report::{self, memory};
use longhaul_engine::message::MessageBody;
use longhaul_engine::{Command, InstanceKey, Tables};

use crate::errors::ProposeError;
use crate::leader::Leader;
use crate::memory::{Budget, FullBudget};

/// Number of work items, alarms and slots that each task hub may always have in a partition.
const RESERVED_ITEMS: usize = 16;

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
    let slots = memory::instance_slots_in(&leader.dispatcher, key.hub);
    let waiting = report::queued_in(&leader.dispatcher, key.hub) + alarms + slots + of_hub.len();
    if is_owned && is_new && waiting >= RESERVED_ITEMS && !of_hub.contains(&key) {
        let full = if 2 * memory::instance_slot_bytes(&leader.dispatcher) > leader.memory_bytes() {
            FullBudget::Slots(budget.bytes_max())
        } else {
            FullBudget::Waiting(budget.bytes_max())
        };
        return Err(full.reject());
    }
    Ok(())
}

/// Returns whether a message creates its target unless that exists.
pub(super) fn may_create(body: &MessageBody) -> bool {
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
