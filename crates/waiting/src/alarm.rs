//! Work that waits for a time.

use longhaul_engine::InstanceKey;
use longhaul_types::{HubId, InstanceId, Timestamp};

/// The kind of an alarm. The numbers are part of keys, and are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum AlarmKind {
    /// A durable timer fires.
    Fire = 0,
    /// An instance may begin.
    Start = 1,
    /// A scheduled operation of an entity joins its queue.
    Release = 2,
    /// The record of an empty entity expires.
    Expire = 3,
    /// A termination waits for a worker. Its time only orders the rows: a leader that finds it gives the workers their whole time.
    Terminate = 4,
    /// A [built-in entity](longhaul_engine::entity::is_built_in) has a batch for the leader to run. It is due at once.
    Run = 5,
    /// A cancellation may need the next step of the leader. It is due at once.
    Cancel = 6,
}

impl AlarmKind {
    /// All kinds, in the order of their numbers.
    pub const ALL: [Self; 7] = [
        Self::Fire,
        Self::Start,
        Self::Release,
        Self::Expire,
        Self::Terminate,
        Self::Run,
        Self::Cancel,
    ];
}

/// Identifies an alarm. Alarms of one kind sort like their rows, and those of one instance with equal times in the order of their
/// creation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Alarm {
    /// When it is due.
    pub at: Timestamp,
    /// Its instance or entity.
    pub key: InstanceKey,
    /// Its kind.
    pub kind: AlarmKind,
    /// Number of the timer, the operation or the batch; 0 for other kinds.
    pub number: u64,
}

impl Alarm {
    /// Returns a bound before all alarms of a kind.
    #[must_use]
    pub fn first(kind: AlarmKind) -> Self {
        Self::bound(kind, Timestamp::MIN)
    }

    /// Returns a bound before the alarms of a kind that are due at this time or later.
    #[must_use]
    pub fn bound(kind: AlarmKind, at: Timestamp) -> Self {
        Self {
            at,
            key: InstanceKey::new(HubId(0), InstanceId::trusted("")),
            kind,
            number: 0,
        }
    }

    /// Moves a cursor back to this alarm, unless it is before it. `None` is a cursor after the last row.
    pub fn rewind(&self, cursor: &mut Option<Self>) {
        if cursor.as_ref().is_none_or(|it| self < it) {
            *cursor = Some(self.clone());
        }
    }
}
