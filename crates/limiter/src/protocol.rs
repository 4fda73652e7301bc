//! The messages between the leader of a partition and the limiter.

use std::num::NonZeroU64;

use longhaul_types::HashRange;

use crate::values::{Priority, QueueName, Tenant};

/// Which limits apply to a work item. The rate applies to all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Need {
    /// The first turn of an instance that counts against a limit for instances.
    Start = 0,
    /// Any other turn.
    Turn = 1,
    /// An activity or a batch of an entity, which counts against the concurrency.
    Run = 2,
}

impl Need {
    /// All needs, in the order of their numbers.
    pub const ALL: [Self; 3] = [Self::Start, Self::Turn, Self::Run];
}

/// One tenant of one task queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Account {
    /// The task queue.
    pub queue: QueueName,
    /// The tenant.
    pub tenant: Tenant,
}

/// The part of the limits that an account uses, including its unused permits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Activities and batches of entities.
    pub running: u32,
    /// Instances.
    pub instances: u32,
    /// Tokens of the permits whose items no worker has claimed yet.
    pub unused: u32,
}

impl Usage {
    /// One activity or batch.
    pub const RUNNING: Self = Self {
        running: 1,
        instances: 0,
        unused: 0,
    };
    /// One instance.
    pub const INSTANCE: Self = Self {
        running: 0,
        instances: 1,
        unused: 0,
    };

    pub(crate) fn of_instances(instances: u32) -> Self {
        Self {
            instances,
            ..Self::default()
        }
    }

    /// Returns whether it has neither running work nor unused permits.
    pub(crate) fn is_only_instances(self) -> bool {
        self.running == 0 && self.unused == 0
    }

    pub(crate) fn of_permit(need: Need) -> Self {
        Self {
            running: (need == Need::Run).into(),
            instances: (need == Need::Start).into(),
            unused: 1,
        }
    }

    /// Returns the usage of a permit that has this number of tokens instead of one.
    pub(crate) fn with_tokens(self, tokens: u32) -> Self {
        Self {
            unused: tokens,
            ..self
        }
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        self.with(other, u32::saturating_add)
    }

    pub(crate) fn minus(self, other: Self) -> Self {
        self.with(other, u32::saturating_sub)
    }

    pub(crate) fn is_zero(self) -> bool {
        self == Self::default()
    }

    fn with(self, other: Self, join: fn(u32, u32) -> u32) -> Self {
        Self {
            running: join(self.running, other.running),
            instances: join(self.instances, other.instances),
            unused: join(self.unused, other.unused),
        }
    }
}

/// Identifies a session. Of two with the same range, the later one is the greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionId {
    /// The instances of the partition.
    pub range: HashRange,
    /// The term of its leader.
    pub term: u64,
    /// Counts the sessions of that leader.
    pub number: u64,
}

/// The changes at a partition since its last report. A session has at most one report without a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The limiter that it is for; 0 if none is known.
    pub limiter: u64,
    /// See [`HubQueues::sorted_at`](crate::HubQueues::sorted_at).
    pub sorted_at: u64,
    /// The [revision](crate::HubQueues::revision) of the task queues that the partition follows; `None` before release 0.5.
    pub revision: Option<NonZeroU64>,
    /// The session.
    pub session: SessionId,
    /// Counts the reports of the session. Number 0 opens it, and has all usage.
    pub sequence: u64,
    /// The present usage of the accounts in which it has changed, and the number of tokens that they return unused.
    pub usage: Vec<(Account, Usage, u32)>,
    /// The lanes that have changed.
    pub demands: Vec<Demand>,
    /// The task queues with tenant limits in which some work waits only on disk. The partition is told of their [vacancies](Vacancy).
    pub crowded: Vec<QueueName>,
}

impl Report {
    /// Maximum number of tenants whose items one report counts.
    pub(crate) const WANTS_MAX: usize = 2_000;

    /// Returns whether further changes may have had to wait for the next report.
    pub(crate) fn is_truncated(&self) -> bool {
        self.demands.iter().map(|it| it.wants.len()).sum::<usize>() >= Self::WANTS_MAX
    }
}

/// The items that wait in one lane: in one task queue, and for the same workers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Demand {
    /// Number of the lane in its partition.
    pub lane: u64,
    /// The task queue.
    pub queue: QueueName,
    /// Equal for the lanes of all partitions whose items the same workers accept; `None` from a leader before release 0.5.
    pub class: Option<NonZeroU64>,
    /// The need of all its items.
    pub need: Need,
    /// Their priority.
    pub priority: Priority,
    /// Number of further permits for which workers are expected to have slots.
    pub room: u32,
    /// Whether no stream has asked for its items since its last permit has expired. It then takes only permits that are left over.
    pub is_unclaimed: bool,
    /// Whether workers keep giving its items back, with the same effect.
    pub is_given_back: bool,
    /// The workers that have last asked for its items.
    pub pool: WorkerPool,
    /// Whether they have let a permit expire since the last report, and have not asked again.
    pub has_expired: bool,
    /// Whether workers are connected for its items, so that it takes permits that [pass](Grant::passes) even without room.
    pub has_workers: bool,
    /// The tenants whose items have changed.
    pub wants: Vec<Want>,
}

/// Identifies the workers that accept the same names and versions of one kind of work, on all nodes alike.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WorkerPool(pub u64);

/// The first items of one tenant in a lane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Want {
    /// The tenant.
    pub tenant: Tenant,
    /// Their number.
    pub count: u32,
    /// For [`Need::Start`]: since when each has waited, in microseconds since 1970, the oldest first.
    pub since: Vec<i64>,
    /// The [tokens](crate::Waiter::tokens) that each could use, in order; empty if that is one for all.
    pub tokens: Vec<u32>,
}

/// A permit for the next item of a tenant in a lane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Number of the lane.
    pub lane: u64,
    /// The tenant.
    pub tenant: Tenant,
    /// Number of the tokens of a rate that it has taken, at least one.
    pub tokens: u32,
    /// Whether streams take its item before those that wait with the permits of larger tenants.
    pub passes: bool,
}

/// A tenant whose limits have room that no item in memory uses. Partitions then load its work from disk.
///
/// This is only a hint. If it is lost, the partitions find the work later, as they go through all tenants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Vacancy {
    /// The tenant and its task queue.
    pub account: Account,
    /// The need to which the limit applies.
    pub need: Need,
    /// Number of further items that it allows, or zero for a [lookup](Vacancy::is_lookup).
    pub room: u32,
    /// Whether the tenant has just been at its limit. Otherwise the partition has run out of its items.
    pub was_full: bool,
}

impl Vacancy {
    pub(crate) fn lookup(account: Account) -> Self {
        Self {
            account,
            need: Need::Start,
            room: 0,
            was_full: false,
        }
    }

    /// Returns whether the partition has to load the tenant's oldest item before its next report. The limiter waits for that.
    #[must_use]
    pub fn is_lookup(&self) -> bool {
        self.room == 0
    }
}

/// The limiter's response to a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReportResponse {
    /// The report counts.
    Permits {
        /// The new permits, in the order in which they are to be used.
        grants: Vec<Grant>,
        /// Whether work waits for a limit anywhere, so that each permit that becomes free has to be reported at once.
        is_contended: bool,
        /// The vacancies since the last response, in the task queues that the report names as [crowded](Report::crowded).
        vacancies: Vec<Vacancy>,
    },
    /// The session has ended, or was not opened.
    Reopen {
        /// The id of the limiter.
        limiter: u64,
    },
}
