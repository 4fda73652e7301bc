//! Settings for how long ended instances are kept, by task hub and final status.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{HubId, HubName, Status};

/// The retention settings of a configuration. They name task hubs, which need not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetentionRules {
    /// For hubs without ages of their own.
    pub by_status: RetentionAges,
    /// For hubs with ages of their own, by [`HubName::folded`].
    pub by_hub: BTreeMap<String, RetentionAges>,
}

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

    fn longest(self, other: Self) -> Self {
        let longest = |a: Option<Duration>, b: Option<Duration>| Some(a?.max(b?));
        Self {
            completed: longest(self.completed, other.completed),
            failed: longest(self.failed, other.failed),
            terminated: longest(self.terminated, other.terminated),
            canceled: longest(self.canceled, other.canceled),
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

impl RetentionRules {
    /// Returns the ages in the task hub called `name`.
    #[must_use]
    pub fn of(&self, name: &HubName) -> RetentionAges {
        self.of_folded(&name.folded())
    }

    fn of_folded(&self, name: &str) -> RetentionAges {
        self.by_hub.get(name).copied().unwrap_or(self.by_status)
    }

    /// Returns the rules that keep each instance for as long as either these or the `other` rules do.
    #[must_use]
    pub fn longest(&self, other: &Self) -> Self {
        let names = self.by_hub.keys().chain(other.by_hub.keys());
        let of_hub = |name: &String| {
            let ages = self.of_folded(name).longest(other.of_folded(name));
            (name.clone(), ages)
        };
        Self {
            by_status: self.by_status.longest(other.by_status),
            by_hub: names.map(of_hub).collect(),
        }
    }

    /// Returns the first case in which these rules delete instances earlier than the `other` ones: the task hub unless it applies to
    /// all, the status, this age, and the other age.
    #[must_use]
    pub fn shorter_than<'a>(
        &'a self,
        other: &'a Self,
    ) -> Option<(Option<&'a str>, Status, Duration, Option<Duration>)> {
        let names = self.by_hub.keys().chain(other.by_hub.keys());
        let of_hubs = names.map(|it| (Some(it.as_str()), self.of_folded(it), other.of_folded(it)));
        let mut cases = std::iter::once((None, self.by_status, other.by_status)).chain(of_hubs);
        cases.find_map(|(hub, ours, theirs)| {
            let statuses = [
                Status::Completed,
                Status::Failed,
                Status::Terminated,
                Status::Canceled,
            ];
            statuses.into_iter().find_map(|status| {
                let (ours, theirs) = (ours.age(status)?, theirs.age(status));
                let is_shorter = theirs.is_none_or(|it| ours < it);
                is_shorter.then_some((hub, status, ours, theirs))
            })
        })
    }

    /// Returns the policy for these task hubs.
    #[must_use]
    pub fn policy<'a>(&self, hubs: impl Iterator<Item = (HubId, &'a HubName)>) -> RetentionPolicy {
        let of_hub = |(id, name): (HubId, &HubName)| Some((id, *self.by_hub.get(&name.folded())?));
        RetentionPolicy {
            by_status: self.by_status,
            by_hub: hubs.filter_map(of_hub).collect(),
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
    fn the_longest_rules_are_found_for_each_hub_and_status() {
        let days = |count| RetentionAges::same(Some(DAY * count));
        let keeps_failed = |ages| RetentionAges {
            failed: None,
            ..ages
        };
        let rules = |by_status, hub: &str, ages| RetentionRules {
            by_status,
            by_hub: BTreeMap::from([(hub.to_owned(), ages)]),
        };
        let (a, b) = (
            rules(days(7), "audit", days(90)),
            rules(keeps_failed(days(3)), "tests", days(1)),
        );
        let longest = a.longest(&b);
        let of = |name| longest.of(&HubName::parse(name).expect("valid"));
        assert_eq!(of("Audit"), keeps_failed(days(90)));
        assert_eq!(of("tests"), days(7));
        assert_eq!(of("other"), keeps_failed(days(7)));
        assert_eq!(longest.shorter_than(&a), None);
        assert_eq!(longest.shorter_than(&b), None);
        assert_eq!(
            a.shorter_than(&longest),
            Some((None, Status::Failed, DAY * 7, None))
        );
        let in_one_hub = (Some("audit"), Status::Completed, DAY * 7, Some(DAY * 90));
        assert_eq!(
            rules(days(7), "tests", days(7)).shorter_than(&a),
            Some(in_one_hub)
        );
    }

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
