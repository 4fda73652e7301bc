//! Reasons why an instance that has not ended will probably not finish by itself.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_types::{HubId, InstanceId, Timestamp};

use crate::key::InstanceKey;

/// Maximum number of names that a [`Summary`] lists for one hub and reason. Clients choose the names of events.
const NAMES_MAX: usize = 200;

/// A reason why an instance needs attention. If several apply, the least one counts. The numbers go over the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Reason {
    /// It is suspended, or will be before its first step.
    Suspended = 0,
    /// One of its work items is parked.
    Parked = 1,
    /// Workers give one of its work items back, or are lost with it.
    Refused = 2,
    /// An activity or sub-orchestration fails again and again.
    Retrying = 3,
    /// A worker has had one of its work items for a long time.
    Hanging = 4,
    /// Its last external event led to no step.
    IgnoredEvent = 5,
    /// No connected worker accepts one of its work items.
    NoWorker = 6,
    /// It waits for a slot in a task queue, and all holders of these slots wait for instances that cannot begin.
    Deadlocked = 7,
    /// One of its work items, or an entity that it waits for, is held because of a code mismatch.
    Held = 8,
    /// Its orchestrator has not reacted to a cancellation, and has no further turns.
    CancelIgnored = 9,
    /// It keeps running after a cancellation, because it may be compensating.
    CancelDeferred = 10,
    /// It has not finished within [`crate::cancel::OVERDUE`] after a cancellation.
    CancelOverdue = 11,
}

/// Orders reasons by their numbers, except that a hold comes right after a suspension, because it explains the other symptoms. An
/// ignored or deferred cancellation is next, because it waits for an operator.
impl Ord for Reason {
    fn cmp(&self, other: &Self) -> Ordering {
        let rank = |it: Self| {
            let waits_for_operator = matches!(it, Self::CancelIgnored | Self::CancelDeferred);
            (
                it != Self::Suspended,
                it != Self::Held,
                !waits_for_operator,
                it as u8,
            )
        };
        rank(*self).cmp(&rank(*other))
    }
}

impl PartialOrd for Reason {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Reason {
    /// All reasons, by their numbers.
    pub const ALL: [Self; 12] = [
        Self::Suspended,
        Self::Parked,
        Self::Refused,
        Self::Retrying,
        Self::Hanging,
        Self::IgnoredEvent,
        Self::NoWorker,
        Self::Deadlocked,
        Self::Held,
        Self::CancelIgnored,
        Self::CancelDeferred,
        Self::CancelOverdue,
    ];

    /// The reasons that depend on times and counts in the leader's memory. A new leader may begin these from zero.
    const IN_MEMORY: [Self; 6] = [
        Self::Parked,
        Self::Refused,
        Self::Hanging,
        Self::NoWorker,
        Self::Deadlocked,
        Self::Held,
    ];
}

/// Why an instance needs attention. The least of its flags counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Flag {
    /// The reason.
    pub reason: Reason,
    /// Since when the instance has had this problem.
    pub since: Timestamp,
    /// The orchestration, activity or event that the reason refers to.
    pub name: Arc<str>,
}

/// Selects instances by their flags.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector {
    /// An instance must match all of them.
    pub terms: Vec<Term>,
    /// Flags that were raised after this time do not count. A batch job so takes no instance that its plan has not shown.
    pub as_of: Option<Timestamp>,
    /// Whether the caller takes only instances that it has found with these terms and `as_of` before.
    pub is_recheck: bool,
}

/// Matches instances that have one of some flags, or none of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Term {
    /// Reasons, each with a name, or for any name.
    pub any_of: Vec<(Reason, Option<String>)>,
    /// Whether it matches all other instances instead.
    pub is_negated: bool,
}

impl Selector {
    /// Returns whether an instance with this flag is selected.
    #[must_use]
    pub fn admits(&self, flag: Option<&Flag>) -> bool {
        self.terms.iter().all(|term| {
            flag.is_some_and(|flag| term.lists(flag.reason, Some(&flag.name))) != term.is_negated
        })
    }

    /// Returns whether it selects only instances with a flag.
    #[must_use]
    pub fn needs_flag(&self) -> bool {
        !self.admits(None)
    }

    /// Returns `as_of` if this is a recheck of flags that a leader cannot know, because it was elected after that time. Such a
    /// leader also selects the instances that have had no turn since then, unless it sees that their reason is gone.
    #[must_use]
    pub fn unknown_since(&self, elected_at: Timestamp) -> Option<Timestamp> {
        let is_in_memory = Reason::IN_MEMORY
            .into_iter()
            .any(|it| self.may_admit(it, None));
        self.as_of.filter(|as_of| {
            self.is_recheck && *as_of < elected_at && self.needs_flag() && is_in_memory
        })
    }

    /// Returns whether it may select a reason of which a new leader sees no sign. It does see that work has no worker.
    #[must_use]
    pub fn may_admit_forgotten(&self) -> bool {
        let mut reasons = Reason::IN_MEMORY.into_iter();
        reasons.any(|it| it != Reason::NoWorker && self.may_admit(it, None))
    }

    /// Returns whether a leader cannot tell which instances matched at `as_of`: it was elected later and the caller does not know
    /// them either, or a pause has begun or ended since, which hides or shows work without a worker.
    #[must_use]
    pub fn is_outdated(&self, elected_at: Timestamp, pauses_changed_at: Option<Timestamp>) -> bool {
        let is_later = |at| self.as_of.is_some_and(|as_of| as_of < at);
        let lists = |reason| self.terms.iter().any(|term| term.lists(reason, None));
        (is_later(elected_at) && !self.is_recheck && Reason::IN_MEMORY.into_iter().any(lists))
            || (pauses_changed_at.is_some_and(is_later) && lists(Reason::NoWorker))
    }

    /// Returns false if it selects no instance with this reason and name; `None` stands for any name.
    #[must_use]
    pub fn may_admit(&self, reason: Reason, name: Option<&str>) -> bool {
        self.terms
            .iter()
            .all(|term| term.is_negated || term.lists(reason, name))
    }
}

impl Term {
    fn lists(&self, reason: Reason, name: Option<&str>) -> bool {
        let has_name =
            |wanted: Option<&str>| wanted.zip(name).is_none_or(|(wanted, name)| wanted == name);
        self.any_of
            .iter()
            .any(|(listed, wanted)| *listed == reason && has_name(wanted.as_deref()))
    }
}

/// The numbers of instances that need attention.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The instances by hub and reason.
    pub reasons: BTreeMap<(HubId, Reason), Names>,
    /// Whether some instances were not examined.
    pub is_partial: bool,
}

/// The instances of one hub that need attention for one reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    /// Their number, including those whose names are not listed.
    pub total: u64,
    /// The instances by the name in their flags.
    pub groups: BTreeMap<Arc<str>, Group>,
}

/// Instances with the same reason and name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// Their number.
    pub count: u64,
    /// The one that has had the problem for the longest time, and since when.
    pub first: (Timestamp, InstanceId),
}

impl Summary {
    /// Counts an instance.
    pub fn count(&mut self, key: &InstanceKey, flag: Flag) {
        self.count_like(key, flag, 1);
    }

    /// Counts a number of instances that have the reason and the name of this one.
    pub fn count_like(&mut self, key: &InstanceKey, flag: Flag, count: u64) {
        let names = self.reasons.entry((key.hub, flag.reason)).or_default();
        names.total += count;
        let first = (flag.since, key.id.clone());
        names.add(flag.name, Group { count, first });
    }

    /// Adds the instances of another partition.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.is_partial |= other.is_partial;
        for (of, more) in other.reasons {
            let names = self.reasons.entry(of).or_default();
            names.total += more.total;
            for (name, group) in more.groups {
                names.add(name, group);
            }
        }
        self
    }

    /// Returns the part of one hub, or all of it.
    #[must_use]
    pub fn of_hub(&self, hub: Option<HubId>) -> Self {
        let reasons = self
            .reasons
            .iter()
            .filter(|((of, _), _)| hub.is_none_or(|hub| hub == *of));
        Self {
            reasons: reasons.map(|(of, names)| (*of, names.clone())).collect(),
            is_partial: self.is_partial,
        }
    }
}

impl Names {
    fn add(&mut self, name: Arc<str>, group: Group) {
        if let Some(known) = self.groups.get_mut(&name) {
            known.count += group.count;
            if group.first < known.first {
                known.first = group.first;
            }
        } else if self.groups.len() < NAMES_MAX {
            self.groups.insert(name, group);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flag(reason: Reason, name: &str, seconds: i64) -> Flag {
        Flag {
            reason,
            since: Timestamp { seconds, nanos: 0 },
            name: name.into(),
        }
    }

    #[test]
    fn terms_select_by_reason_and_name_and_can_be_negated() {
        let selector = |name: Option<&str>, is_negated| Selector {
            terms: vec![Term {
                any_of: vec![(Reason::Retrying, name.map(str::to_owned))],
                is_negated,
            }],
            ..Selector::default()
        };
        let flags = [
            Some(flag(Reason::Retrying, "Charge", 1)),
            Some(flag(Reason::Retrying, "Ship", 1)),
            Some(flag(Reason::Hanging, "Charge", 1)),
            None,
        ];
        for (selector, expected) in [
            (selector(None, false), [true, true, false, false]),
            (selector(Some("Charge"), false), [true, false, false, false]),
            (selector(Some("Charge"), true), [false, true, true, true]),
            (Selector::default(), [true; 4]),
        ] {
            assert_eq!(
                flags.each_ref().map(|it| selector.admits(it.as_ref())),
                expected,
                "{selector:?}"
            );
        }
    }

    #[test]
    fn only_a_later_leader_cannot_know_the_reasons_in_memory() {
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        for (reason, is_negated, is_recheck, elected_at, expected) in [
            (Reason::Hanging, false, true, 6, (Some(at(5)), false)),
            (Reason::Hanging, false, true, 4, (None, false)),
            (Reason::Hanging, false, false, 6, (None, true)),
            (Reason::Hanging, false, false, 4, (None, false)),
            (Reason::Hanging, true, true, 6, (None, false)),
            (Reason::Hanging, true, false, 6, (None, true)),
            (Reason::Suspended, false, true, 6, (None, false)),
            (Reason::Suspended, true, false, 6, (None, false)),
        ] {
            let selector = Selector {
                terms: vec![Term {
                    any_of: vec![(reason, None)],
                    is_negated,
                }],
                as_of: Some(at(5)),
                is_recheck,
            };
            assert_eq!(
                (
                    selector.unknown_since(at(elected_at)),
                    selector.is_outdated(at(elected_at), None)
                ),
                expected,
                "{selector:?}"
            );
        }
    }

    #[test]
    fn a_summary_counts_all_instances_but_lists_a_bounded_number_of_names() {
        let key = |id: &str| InstanceKey::new(HubId(1), InstanceId::trusted(id));
        let (mut lower, mut upper) = (Summary::default(), Summary::default());
        for number in 0..2 * NAMES_MAX {
            lower.count(
                &key("late"),
                flag(Reason::IgnoredEvent, &number.to_string(), 9),
            );
        }
        upper.count(&key("early"), flag(Reason::IgnoredEvent, "0", 5));
        let both = lower.and(upper);
        let names = &both.reasons[&(HubId(1), Reason::IgnoredEvent)];
        assert_eq!(
            (names.total, names.groups.len()),
            (2 * NAMES_MAX as u64 + 1, NAMES_MAX)
        );
        assert_eq!(
            (names.groups["0"].count, names.groups["0"].first.1.as_str()),
            (2, "early")
        );
        assert!(both.of_hub(Some(HubId(2))).reasons.is_empty());
    }
}
