//! Settings for how long ended instances are kept, by task hub and final status.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{HubId, Status};

/// How long ended instances are kept in each task hub.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetentionPolicy {
    /// For hubs without ages of their own.
    pub by_status: RetentionAges,
    /// For hubs with ages of their own.
    pub by_hub: BTreeMap<HubId, RetentionAges>,
}

/// How long instances are kept after their end, by final status. `None` means that they are never deleted, and zero
/// that they are deleted as soon as possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetentionAges {
    /// For instances whose orchestrator returned.
    pub completed: Option<Duration>,
    /// For instances whose orchestrator failed.
    pub failed: Option<Duration>,
    /// For instances that were terminated.
    pub terminated: Option<Duration>,
    /// For instances that were canceled.
    pub canceled: Option<Duration>,
}

impl RetentionAges {
    /// Creates the same age for every final status.
    #[must_use]
    pub fn same(age: Option<Duration>) -> Self {
        Self {
            completed: age,
            failed: age,
            terminated: age,
            canceled: age,
        }
    }

    /// Returns how long after its end an instance with this status is deleted. Returns `None` if it is never deleted,
    /// or has not ended.
    #[must_use]
    pub fn age(&self, status: Status) -> Option<Duration> {
        match status {
            Status::Completed => self.completed,
            Status::Failed => self.failed,
            Status::Terminated => self.terminated,
            Status::Canceled => self.canceled,
            Status::Running | Status::Pending | Status::Suspended => None,
        }
    }
}

impl RetentionPolicy {
    /// Creates a policy with the same ages for every hub.
    #[must_use]
    pub fn of_every_hub(by_status: RetentionAges) -> Self {
        Self {
            by_status,
            by_hub: BTreeMap::new(),
        }
    }

    /// Returns how long after its end an instance of `hub` with this status is deleted. Returns `None` if it is never
    /// deleted, or has not ended.
    ///
    /// Source: Azure's scheduler counts from the end, not from the creation.
    #[must_use]
    pub fn age(&self, hub: HubId, status: Status) -> Option<Duration> {
        self.by_hub.get(&hub).unwrap_or(&self.by_status).age(status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    #[test]
    fn ages_are_those_of_the_status_in_the_hub_or_else_in_all() {
        let ages = RetentionAges {
            completed: Some(DAY),
            failed: None,
            terminated: Some(Duration::ZERO),
            canceled: Some(DAY * 2),
        };
        let policy = RetentionPolicy {
            by_status: ages,
            by_hub: BTreeMap::from([(HubId(2), RetentionAges::same(Some(DAY * 30)))]),
        };
        for (status, in_one, in_two) in [
            (Status::Completed, Some(DAY), Some(DAY * 30)),
            (Status::Failed, None, Some(DAY * 30)),
            (Status::Terminated, Some(Duration::ZERO), Some(DAY * 30)),
            (Status::Canceled, Some(DAY * 2), Some(DAY * 30)),
            (Status::Running, None, None),
            (Status::Pending, None, None),
            (Status::Suspended, None, None),
        ] {
            assert_eq!(policy.age(HubId(1), status), in_one, "{status:?}");
            assert_eq!(policy.age(HubId(2), status), in_two, "{status:?}");
        }
    }
}
