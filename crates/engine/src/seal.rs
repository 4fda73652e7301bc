//! Stops a partition from changing, so that a standby can take over with everything that was acknowledged.
//!
//! ```text
//!   Open ⇄ Draining ⇄ Sealed ─► Superseded
//! ```

use crate::Command;
use crate::tables::PartitionState;

/// Whether a partition accepts changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Seal {
    /// It does.
    #[default]
    Open,
    /// It does, but its leader hands out no work.
    Draining,
    /// It does not. The number tells one seal of the cluster from the next.
    Sealed(u64),
    /// It never will, because another cluster has taken over.
    Superseded,
}

impl Seal {
    /// Returns why changes are rejected, if they are.
    #[must_use]
    pub fn reason(self) -> Option<&'static str> {
        match self {
            Self::Open | Self::Draining => None,
            Self::Sealed(_) => Some(
                "the cluster is sealed for a change of sites; use the new site, or run `longhaul cluster unseal`",
            ),
            Self::Superseded => Some(
                "the cluster is sealed for good, because another one has taken over; use the new site",
            ),
        }
    }

    /// Returns why a command has no effect, if it has none. Splits and exports go on, because they change no instance.
    #[must_use]
    pub fn rejection(self, command: &Command) -> Option<&'static str> {
        let reason = self.reason()?;
        match command {
            Command::Once { command, .. } => self.rejection(command),
            Command::Seal(_)
            | Command::NoteUpload(_)
            | Command::AdvanceHorizon { .. }
            | Command::RaiseFeatureLevel(_)
            | Command::Route(_)
            | Command::Split { .. } => None,
            _ => Some(reason),
        }
    }
}

pub(crate) fn set(state: &mut PartitionState, seal: Seal) {
    if state.seal != Seal::Superseded {
        state.seal = seal;
    }
}

#[cfg(test)]
mod tests {
    use longhaul_types::{PartitionCount, PartitionId, Timestamp};

    use super::*;
    use crate::mem::MemTables;
    use crate::{Reply, Tables, apply};

    #[test]
    fn a_sealed_partition_rejects_changes_and_a_superseded_one_stays_so() {
        let count = PartitionCount::new(2).expect("a power of two");
        let mut tables = MemTables::new(PartitionState::new(PartitionId(0), count));
        for (seal, after, reply) in [
            (Seal::Draining, Seal::Draining, Reply::Done),
            (Seal::Sealed(7), Seal::Sealed(7), Reply::Rejected),
            (Seal::Open, Seal::Open, Reply::Done),
            (Seal::Superseded, Seal::Superseded, Reply::Rejected),
            (Seal::Open, Seal::Superseded, Reply::Rejected),
        ] {
            let mut run = |command| apply(&mut tables, Timestamp::EPOCH, command).expect("applied");
            run(Command::Seal(seal));
            assert_eq!(run(Command::AckOutboxes(Vec::new())).reply, reply);
            assert_eq!(tables.partition().seal, after);
        }
    }
}
