//! Rejects the completions that could add classes of waiting work, while these exceed their memory by half.
//!
//! Classes stay in memory, and [rejecting new instances](super::waiting_limit) does not keep existing ones from adding more. A rejection must
//! not hold up the work whose end would make room. So it depends on the kind of work that a task hub has too many classes of:
//!
//! | too many classes of | rejects | room comes from |
//! |---|---|---|
//! | activities | turns that schedule one | their results, which are never rejected |
//! | turns and batches | completions that may create more of them than they end | all other completions |

use longhaul_dispatch::Item;
use longhaul_dispatch::report::memory;
use longhaul_engine::command::{CompleteTurn, Ending, Outgoing};
use longhaul_engine::{Command, Instance, Tables};

use super::waiting_limit::may_create;
use crate::errors::ProposeError;
use crate::leader::Leader;
use crate::memory::{Budget, FullBudget};

/// Number of the classes of activities, and of those of other work, that each task hub may always have in a partition.
const RESERVED_CLASSES: usize = 256;

/// Checks whether a command may be proposed.
///
/// # Errors
/// [`ProposeError::MemoryFull`].
pub(super) fn admit(
    budget: &Budget,
    leader: &Leader,
    tables: &mut dyn Tables,
    command: &Command,
) -> Result<(), ProposeError> {
    let dispatcher = &leader.dispatcher;
    if !budget.is_exceeded_by_half() || 2 * memory::class_bytes(dispatcher) < leader.memory_bytes()
    {
        return Ok(());
    }
    let (item, activities, created) = match command {
        Command::CompleteTurn(turn) => {
            // If storage cannot be read, applying the command will report that.
            let created = count_created(turn, tables.instance(&turn.key).ok().flatten());
            (Item::Turn(turn.key.clone()), turn.activities.len(), created)
        }
        Command::CompleteBatch(batch) => {
            let created = batch.messages.iter().filter(|it| may_create(&it.body));
            (Item::Batch(batch.key.clone()), 0, created.count())
        }
        _ => return Ok(()),
    };
    let adds_activities = activities > 0;
    let adds_other_work = created > usize::from(dispatcher.paging().is_last_of_class(&item));
    if !adds_activities && !adds_other_work {
        return Ok(());
    }
    let classes = memory::classes_of(dispatcher, item.key().hub);
    if (adds_activities && classes.of_activities > RESERVED_CLASSES)
        || (adds_other_work && classes.of_other_work > RESERVED_CLASSES)
    {
        return Err(FullBudget::Classes(budget.bytes_max()).reject());
    }
    Ok(())
}

/// Returns the number of the turns and batches that a turn may leave in further classes.
fn count_created(turn: &CompleteTurn, instance: Option<&Instance>) -> usize {
    let created = turn.messages.iter().filter(|outgoing| match outgoing {
        Outgoing::Child { .. } => true,
        Outgoing::Message(message) => may_create(&message.body),
        Outgoing::Lock(_) | Outgoing::Unlock { .. } | Outgoing::Parent(_) => false,
    });
    let succession = turn.computed.as_ref().and_then(|it| it.succession.as_ref());
    let changes_class = instance.is_some_and(|now| match (succession, &turn.ending) {
        (Some(next), _) => (&next.name, &next.version) != (&now.name, &now.version),
        (None, Some(Ending::ContinuedAsNew { version, .. })) => {
            version.is_some() && *version != now.version
        }
        (None, _) => false,
    });
    created.count() + usize::from(changes_class)
}
