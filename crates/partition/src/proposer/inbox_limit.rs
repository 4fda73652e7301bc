//! Limits how many events and operations of clients may wait for one instance.
//!
//! The limit is checked when a command is added to a log entry, not when the entry is applied. The limit is a setting
//! and may differ between nodes, but every replica must get the same result from the same entry.

use longhaul_engine::{Command, InstanceKey, TableFault, Tables};

use crate::errors::ProposeError;

/// Events and signals of clients that were proposed but not applied yet.
#[derive(Default)]
pub(crate) struct InboxLimit {
    /// The instance or entity of each, with the number of its log entry.
    commands: Vec<(u64, InstanceKey)>,
}

impl InboxLimit {
    /// Removes the commands of entries that are no longer in progress.
    pub(crate) fn retain(&mut self, is_under_way: impl Fn(u64) -> bool) {
        self.commands.retain(|(entry, _)| is_under_way(*entry));
    }

    /// Checks whether `command` fits, and if so counts it as a part of `entry`.
    ///
    /// # Errors
    /// [`ProposeError::Full`], or [`ProposeError::EntityHeld`] for a new signal to an entity that `is_held`. If storage cannot be
    /// read, the command is accepted, and applying it will report the error.
    pub(crate) fn admit(
        &mut self,
        tables: &mut dyn Tables,
        entry: u64,
        command: &Command,
        max: usize,
        is_held: impl FnOnce(&InstanceKey) -> bool,
    ) -> Result<(), ProposeError> {
        let command = match command {
            // A request that has already taken effect adds nothing.
            Command::Once { request, .. } if tables.partition().requests.contains(*request) => {
                return Ok(());
            }
            Command::Once { command, .. } => command,
            command => command,
        };
        let (Command::RaiseEvent { key, .. } | Command::SignalEntity { key, .. }) = command else {
            return Ok(());
        };
        if is_held(key) && matches!(stored(tables, command, 0), Ok(Some(_))) {
            return Err(ProposeError::EntityHeld);
        }
        let under_way = || {
            self.commands
                .iter()
                .filter(|(_, other)| other == key)
                .count()
        };
        let stored = stored(tables, command, max.saturating_sub(self.commands.len()));
        let pending = match stored {
            Ok(Some(stored)) => stored + under_way(),
            Ok(None) | Err(_) => 0,
        };
        if pending >= max {
            return Err(ProposeError::Full { pending, max });
        }
        self.commands.push((entry, key.clone()));
        Ok(())
    }
}

/// Returns how many events or operations are waiting. Returns `None` if there are certainly fewer than `enough`, or if
/// the command changes nothing.
fn stored(
    tables: &mut dyn Tables,
    command: &Command,
    enough: usize,
) -> Result<Option<usize>, TableFault> {
    Ok(match command {
        Command::RaiseEvent { key, .. } => tables
            .instance(key)?
            .filter(|it| !it.status.is_terminal() && it.inbox.len() >= enough)
            // Results of the orchestration's own actions do not count.
            .map(|it| it.inbox.counts().events as usize),
        Command::SignalEntity {
            key, request_id, ..
        } => match tables.entity(key)? {
            // The signals that are under way may be its first.
            None => Some(0),
            entity => entity
                .filter(|it| it.queue.len() + it.owner_lane.len() + it.scheduled.len() >= enough)
                .filter(|it| {
                    !it.recent
                        .iter()
                        .any(|known| known.request_id == *request_id)
                })
                .map(|it| it.backlog() + it.scheduled.len()),
        },
        _ => None,
    })
}
