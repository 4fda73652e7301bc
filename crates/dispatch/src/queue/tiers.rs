//! Divides a stream's slots among the tiers of one priority.
//!
//! ```text
//!   Passing    permits of small tenants               first; in the long run at most every second item
//!   Ordinary   all other work                         the oldest first
//!   Backlog    first work of many new instances       one item in ten, and the slots that are left
//! ```
//!
//! The stream counts its items, and not the partition, so that the shares do not depend on the number of partitions.

/// Number of passing items that a stream may take in a row.
const PASSED_MAX: u32 = 8;

/// Number of other items that a stream takes before the next one of a backlog.
const BEFORE_BACKLOG: u32 = 9;

/// The items that a claim may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tier {
    /// Those whose permits [pass](longhaul_limiter::Grant::passes).
    Passing,
    /// Those that are not part of a backlog.
    Ordinary,
    /// Those of a [backlog](crate::queue::backlogs).
    Backlog,
    /// Those of all tiers.
    All,
}

impl Tier {
    /// Returns whether it has an item of the ordinary queue.
    pub(crate) fn has_queued(self, is_backlog: bool) -> bool {
        match self {
            Self::Passing => false,
            Self::Ordinary => !is_backlog,
            Self::Backlog => is_backlog,
            Self::All => true,
        }
    }
}

/// The items of one kind that a stream owes to a backlog, or has taken in advance from small tenants.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Quota {
    /// Number of passing items for which it has not taken another one yet.
    passed: u32,
    /// Number of items that have gone before a backlog, and for which it has not had its turn yet.
    overtaken: u32,
}

impl Quota {
    /// Returns how many items may pass now.
    pub(crate) fn for_passing(self) -> u32 {
        PASSED_MAX.saturating_sub(self.passed)
    }

    /// Returns how many items of a backlog are due.
    pub(crate) fn for_backlog(self) -> u32 {
        self.overtaken / BEFORE_BACKLOG
    }

    /// Counts the items of a claim: those that have passed, ordinary ones, and those of backlogs.
    pub(crate) fn count(&mut self, [passing, ordinary, backlog]: [u32; 3], has_backlog: bool) {
        self.passed = (self.passed + passing).saturating_sub(ordinary + backlog);
        if has_backlog {
            self.overtaken =
                (self.overtaken + passing + ordinary).saturating_sub(backlog * BEFORE_BACKLOG);
        }
    }

    /// Forgets the turns of backlogs, because there is none that the stream may take.
    pub(crate) fn end_backlog(&mut self) {
        self.overtaken = 0;
    }
}
