//! The operations of an entity that have failed, and the signals that the server has dropped.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::Timestamp;

use crate::history::failure::shortened;

/// How long the record of an entity without a state stays after a failed operation. It is short because the leader keeps an
/// alarm for each such record, and a program may call many entities that fail because they do not exist.
pub const FAILED_WINDOW: Duration = Duration::from_secs(3600);

/// The same after a dropped signal.
pub const DROPPED_WINDOW: Duration = Duration::from_secs(24 * 3600);

/// The failures of one batch, or of all batches since an entity was created or deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failures {
    /// Calls that have failed, and signals whose code has thrown an error.
    pub failed: Option<Box<FailureCount>>,
    /// Held signals that an operator has given up on, and messages of the entity that have no valid target.
    pub dropped: Option<Box<FailureCount>>,
}

/// A number of failures, and the last of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureCount {
    /// Their number.
    pub count: u64,
    /// Time of the last one.
    pub at: Timestamp,
    /// Name of its operation.
    pub operation: Arc<str>,
    /// Its encoded `TaskFailureDetails`, [`shortened`].
    pub details: Bytes,
}

impl Failures {
    /// Returns whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.failed.is_none() && self.dropped.is_none()
    }

    /// Adds later failures.
    pub(crate) fn add(&mut self, later: &Self) {
        let pairs = [
            (&mut self.failed, &later.failed),
            (&mut self.dropped, &later.dropped),
        ];
        for (known, later) in pairs {
            if let Some(later) = later {
                let earlier = known.as_ref().map_or(0, |it| it.count);
                *known = Some(Box::new(FailureCount {
                    count: earlier.saturating_add(later.count),
                    at: later.at,
                    operation: later.operation.clone(),
                    // A copy, because a slice would keep the whole log entry in memory.
                    details: Bytes::copy_from_slice(&later.details),
                }));
            }
        }
    }

    /// Returns until when they keep the record of an entity without a state.
    pub(super) fn kept_until(&self) -> Option<Timestamp> {
        let failed = self.failed.as_ref().map(|it| it.at + FAILED_WINDOW);
        failed.max(self.dropped.as_ref().map(|it| it.at + DROPPED_WINDOW))
    }
}

impl FailureCount {
    /// Counts failures at one time, each given by its operation and its encoded `TaskFailureDetails`. Returns `None` if there
    /// are none.
    pub(crate) fn of(
        at: Timestamp,
        failures: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<[u8]>)>,
    ) -> Option<Box<Self>> {
        let (count, (operation, details)) = (1..).zip(failures).last()?;
        Some(Box::new(Self {
            count,
            at,
            operation: operation.as_ref().into(),
            details: shortened(details.as_ref()),
        }))
    }
}
