//! Replaces commands that earlier builds do not know, while a cluster is being upgraded node by node.
//!
//! A node stops if it cannot decode a log entry, and continues there with a newer build. Otherwise its state could
//! differ from that of other nodes. To keep older nodes running, a new command is proposed only when all nodes speak
//! the protocol version that introduced it. Until then, the command that it replaces is proposed.

use longhaul_engine::command::Undo;
use longhaul_engine::{Command, FeatureLevel};

use crate::router::Router;

/// From this version on, partitions apply rewinds that leave handled failures in the history.
const KEEPS_HANDLED_FAILURES: u32 = 2;

/// From this version on, partitions remember the reply to a purge with a request id.
const REMEMBERS_PURGES: u32 = 3;

/// From this version on, partitions apply [`Command::RewindFrom`].
const REWINDS_FROM_STEPS: u32 = 5;

/// The version of the protocol between nodes that comes with [`FeatureLevel::V0_3`].
pub const PROTOCOL_OF_0_3: u32 = 6;

impl Router {
    /// Returns whether [`Command::RewindFrom`] may be proposed. No older command can replace it.
    #[must_use]
    pub fn can_rewind_from_steps(&self) -> bool {
        self.all_speak(REWINDS_FROM_STEPS)
    }

    /// Returns whether all nodes are known to support a level. Partitions then follow its rules for all further commands.
    #[must_use]
    pub fn has_level(&self, level: FeatureLevel) -> bool {
        self.partitions().allowed_level() >= level
    }

    /// Returns the command in a form that all nodes know.
    pub(crate) fn for_all_nodes(&self, command: Command) -> Command {
        match command {
            Command::Once { request, command } => {
                let command = Box::new(self.for_all_nodes(*command));
                match *command {
                    Command::Purge { .. } if !self.all_speak(REMEMBERS_PURGES) => *command,
                    _ => Command::Once { request, command },
                }
            }
            Command::Rewind {
                key,
                execution,
                reason,
                undo: Undo::UnhandledFailures,
            } if !self.all_speak(KEEPS_HANDLED_FAILURES) => {
                tracing::warn!(
                    "a node runs an earlier build, so this rewind also removes failures that were handled"
                );
                Command::Rewind {
                    key,
                    execution,
                    reason,
                    undo: Undo::EveryFailure,
                }
            }
            command => command,
        }
    }

    /// Returns whether all nodes speak at least this version of the protocol. The links do not show that for a node that has
    /// been down since this one started, but the level does, which comes from the catalog.
    pub(crate) fn all_speak(&self, version: u32) -> bool {
        if version <= PROTOCOL_OF_0_3 && self.has_level(FeatureLevel::V0_3) {
            return true;
        }
        let cluster = self.0.cluster.as_ref();
        cluster.is_none_or(|cluster| cluster.rpc.common_version() >= version)
    }
}
