//! The runtime status of an instance.

/// Status of an instance, numbered as on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Status {
    /// Turns are being taken.
    Running = 0,
    /// The orchestrator returned.
    Completed = 1,
    /// The orchestrator threw.
    Failed = 3,
    /// Accepted as a value, treated as terminal, never produced by the server.
    Canceled = 4,
    /// Ended from outside.
    Terminated = 5,
    /// Created; no turn committed yet.
    Pending = 6,
    /// Messages wait until it is resumed.
    Suspended = 7,
}

impl Status {
    /// Returns whether the instance has ended.
    #[must_use]
    pub fn is_terminal(self) -> bool {
        match self {
            Self::Completed | Self::Failed | Self::Canceled | Self::Terminated => true,
            Self::Running | Self::Pending | Self::Suspended => false,
        }
    }

    /// Converts the number on the wire. Returns `None` for CONTINUED_AS_NEW (2), which is never stored, and for unknown
    /// numbers.
    #[must_use]
    pub fn from_wire(number: i32) -> Option<Self> {
        Some(match number {
            0 => Self::Running,
            1 => Self::Completed,
            3 => Self::Failed,
            4 => Self::Canceled,
            5 => Self::Terminated,
            6 => Self::Pending,
            7 => Self::Suspended,
            _ => return None,
        })
    }

    /// Returns the number on the wire.
    #[must_use]
    pub fn to_wire(self) -> i32 {
        self as i32
    }
}
