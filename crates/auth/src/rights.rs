//! Rights, and the roles that combine them.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A right. The first five apply to task hubs, the others to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Right {
    /// See instances and entities with their payloads.
    Read = 1,
    /// Start instances, raise events and signal entities.
    Start = 1 << 1,
    /// Suspend, resume, cancel, terminate, restart, rewind, retry and purge; change schedules, and delete entities.
    Manage = 1 << 2,
    /// Take work items and complete them.
    Work = 1 << 3,
    /// Create, change and delete task queues, with their limits.
    Configure = 1 << 4,
    /// See nodes, health, metrics and numbers of work items, without payloads.
    Observe = 1 << 5,
    /// Drain nodes, move leaderships, set log levels, create task hubs, and change the task queues of all.
    Operate = 1 << 6,
    /// Manage keys, delete task hubs and take backups, which contain all data.
    Own = 1 << 7,
}

impl Right {
    /// All rights.
    pub const ALL: [Self; 8] = [
        Self::Read,
        Self::Start,
        Self::Manage,
        Self::Work,
        Self::Configure,
        Self::Observe,
        Self::Operate,
        Self::Own,
    ];

    /// Returns the name, as in messages and in the HTTP API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Start => "start",
            Self::Manage => "manage",
            Self::Work => "work",
            Self::Configure => "configure",
            Self::Observe => "observe",
            Self::Operate => "operate",
            Self::Own => "own",
        }
    }

    /// Returns what the right allows, for the reference page.
    #[must_use]
    pub fn allows(self) -> &'static str {
        match self {
            Self::Read => "view instances and entities, including payloads",
            Self::Start => "start instances, raise events, send heartbeats and signal entities",
            Self::Manage => {
                "suspend, resume, cancel, terminate, restart, rewind, retry and purge instances; release workers; manage batch jobs and schedules"
            }
            Self::Work => "receive and complete work items",
            Self::Configure => "create, change and delete task queues and their limits",
            Self::Observe => "view nodes, health, metrics and work item counts, but not payloads",
            Self::Operate => {
                "drain nodes, transfer leadership, set log levels, create task hubs, and change or pause any task queue"
            }
            Self::Own => {
                "manage API keys, change and delete task hubs, and take backups, which contain all data"
            }
        }
    }
}

/// A set of rights.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rights(u8);

impl Rights {
    /// No rights.
    pub const NONE: Self = Self(0);
    /// All rights.
    pub const ALL: Self = Self(u8::MAX);
    /// The rights that apply to task hubs.
    pub const IN_HUBS: Self = Self::of(&[
        Right::Read,
        Right::Start,
        Right::Manage,
        Right::Work,
        Right::Configure,
    ]);

    /// Returns the set of `rights`.
    #[must_use]
    pub const fn of(rights: &[Right]) -> Self {
        let mut set = 0;
        let mut index = 0;
        // A `for` loop is not possible in a constant.
        while index < rights.len() {
            set |= rights[index] as u8;
            index += 1;
        }
        Self(set)
    }

    /// Returns the rights of both sets.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns the rights that are in both sets.
    #[must_use]
    pub const fn common(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// Returns whether the set has this right.
    #[must_use]
    pub const fn has(self, right: Right) -> bool {
        self.0 & right as u8 != 0
    }

    /// Returns whether the set has at least one of `others`.
    #[must_use]
    pub const fn has_any(self, others: Self) -> bool {
        self.0 & others.0 != 0
    }

    /// Returns whether the set is empty.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the rights, in order.
    pub fn iter(self) -> impl Iterator<Item = Right> {
        Right::ALL.into_iter().filter(move |right| self.has(*right))
    }
}

/// Writes the names, separated by commas.
impl fmt::Display for Rights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.iter().map(Right::name).collect();
        match names.is_empty() {
            true => f.write_str("none"),
            false => f.write_str(&names.join(", ")),
        }
    }
}

/// A named set of rights, which keys and grants assign. `contributor`, `worker` and `reader` are the roles of Azure's
/// Durable Task Scheduler.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Sees instances.
    Reader,
    /// Runs orchestrations, activities and entities.
    Worker,
    /// Starts instances and reads their results.
    Client,
    /// Does everything with instances. Most programs need this role.
    Contributor,
    /// Does everything with instances, and sets the limits of task queues. For the people who run a task hub.
    Maintainer,
    /// Operates the cluster, without access to payloads.
    Operator,
    /// Does everything.
    Admin,
}

/// The text is not the name of a role.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a role; roles are reader, worker, client, contributor, maintainer, operator and admin"
)]
pub struct InvalidRole(pub String);

impl Role {
    /// All roles.
    pub const ALL: [Self; 7] = [
        Self::Reader,
        Self::Worker,
        Self::Client,
        Self::Contributor,
        Self::Maintainer,
        Self::Operator,
        Self::Admin,
    ];

    /// Returns the name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::Worker => "worker",
            Self::Client => "client",
            Self::Contributor => "contributor",
            Self::Maintainer => "maintainer",
            Self::Operator => "operator",
            Self::Admin => "admin",
        }
    }

    /// Returns the rights of the role.
    #[must_use]
    pub const fn rights(self) -> Rights {
        match self {
            Self::Reader => Rights::of(&[Right::Read]),
            Self::Worker => Rights::of(&[Right::Work]),
            Self::Client => Rights::of(&[Right::Read, Right::Start]),
            Self::Contributor => {
                Rights::of(&[Right::Read, Right::Start, Right::Manage, Right::Work])
            }
            Self::Maintainer => Rights::IN_HUBS,
            Self::Operator => Rights::of(&[Right::Observe, Right::Operate]),
            Self::Admin => Rights::ALL,
        }
    }

    /// Returns whether the role applies to the whole cluster, and not to some task hubs.
    #[must_use]
    pub const fn is_of_cluster(self) -> bool {
        matches!(self, Self::Operator | Self::Admin)
    }
}

impl FromStr for Role {
    type Err = InvalidRole;

    fn from_str(text: &str) -> Result<Self, InvalidRole> {
        let mut roles = Self::ALL.into_iter();
        let named = roles.find(|role| role.name().eq_ignore_ascii_case(text));
        named.ok_or_else(|| InvalidRole(text.to_owned()))
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_contain_what_they_are_made_of() {
        let set = Rights::of(&[Right::Read, Right::Own]);
        assert!(set.has(Right::Read) && set.has(Right::Own) && !set.has(Right::Start));
        assert_eq!(set.to_string(), "read, own");
        assert_eq!(Rights::NONE.to_string(), "none");
        assert_eq!(Rights::of(&Right::ALL), Rights::ALL);
        assert!(!set.has_any(Rights::of(&[Right::Start, Right::Work])));
    }

    #[test]
    fn roles_are_read_as_they_are_written() {
        for role in Role::ALL {
            assert_eq!(role.name().to_uppercase().parse(), Ok(role));
            let json = serde_json::to_value(role).expect("a text");
            assert_eq!(json, role.name());
        }
        assert!("root".parse::<Role>().is_err());
    }
}
