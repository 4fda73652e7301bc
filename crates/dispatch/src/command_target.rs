//! Finds the work item that a command completes.

use longhaul_engine::command::CompleteTurn;
use longhaul_engine::history::read::is_task_failure;
use longhaul_engine::{Command, InstanceKey, TableFault, Tables};

/// The work item that a command completes, determined before the command is applied.
#[derive(Debug)]
pub enum CommandTarget {
    /// A turn.
    Turn(InstanceKey),
    /// A turn that consumes nothing and has no results.
    IdleTurn(InstanceKey),
    /// An activity.
    Activity {
        /// Its instance.
        key: InstanceKey,
        /// Its number in the instance.
        seq: u64,
        /// Whether its result is a failure.
        has_failed: bool,
    },
    /// A batch of an entity's operations.
    Batch(InstanceKey),
    /// The command completes no work item.
    Other,
}

impl CommandTarget {
    /// Returns the target of a command.
    pub fn of(command: &Command) -> Self {
        match command {
            Command::CompleteTurn(turn) if is_idle(turn) => Self::IdleTurn(turn.key.clone()),
            Command::CompleteTurn(turn) => Self::Turn(turn.key.clone()),
            Command::CompleteActivity {
                key, seq, event, ..
            } => Self::Activity {
                key: key.clone(),
                seq: *seq,
                has_failed: is_task_failure(event),
            },
            Command::CompleteBatch(batch) => Self::Batch(batch.key.clone()),
            _ => Self::Other,
        }
    }

    /// Adjusts the target to the state to which the command will be applied. A forced turn or the first turn after a rewind
    /// is never idle, even if it consumes nothing and has no results, because the worker would not complete it in the same way
    /// again.
    pub fn before(self, tables: &mut dyn Tables) -> Result<Self, TableFault> {
        Ok(match self {
            Self::IdleTurn(key) if tables.instance(&key)?.is_some_and(|it| it.replay_pending) => {
                Self::Turn(key)
            }
            other => other,
        })
    }
}

fn is_idle(turn: &CompleteTurn) -> bool {
    turn.consumed == 0
        && turn.fact_count == 0
        && turn.messages.is_empty()
        && turn.own_inbox.is_empty()
        && turn.ending.is_none()
}
