//! Searches for a deadlock on the slots of task queues, and chooses the sub-orchestrations that end it.
//!
//! ```text
//!   account ──► the limit that is reached ──► each holder ──► its sub-orchestrations ──► … ──► one that waits for a slot
//!      ▲                                                                                              │
//!      └──────────────────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The first instance that waits for anything else ends the search, so it is short unless there is a deadlock. The instances are
//! read at different times. That is sound, because none of them can get out of a deadlock by itself.
//!
//! A record names only its parent, so the rule that a sub-orchestration does not count beside its parent misses other ancestors.
//! The search knows them. In a deadlock, each holder *lends* its slot to one descendant that waits in the same task queue. No
//! instance of another tree gets in. Timers and events are ignored, so a holder that one of these would wake may lend, too.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use longhaul_limiter::{Account, HubQueues, QueueName, Tenant};
use longhaul_types::InstanceId;

/// A limit with more holders than this is not searched.
pub const HOLDERS_MAX: usize = 10_000;

/// Number of an instance's sub-orchestrations that are followed.
const CHILDREN_MAX: usize = 4;

/// A search is given up after this many instances, or lists of holders.
const INSTANCES_MAX: usize = 100_000;
const LISTS_MAX: usize = 100;

/// Maximum number of instances that are read at once.
const READS_MAX: usize = 64;

/// Maximum number of ancestors among which a lender is looked for.
const DEPTH_MAX: usize = 1_000;

/// The work to which one limit applies: that of a task queue, or of one of its tenants.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scope {
    /// The task queue.
    pub queue: QueueName,
    /// The tenant; `None` for all.
    pub tenant: Option<Tenant>,
}

/// The reason why an instance does not continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaits {
    /// It waits for a slot in this account.
    Slot(Account),
    /// It waits for these sub-orchestrations, and has no work item.
    Children(Vec<InstanceId>),
    /// Any other reason, or an unknown one.
    Other,
}

/// Reads the state of one task hub from all partitions.
pub trait Lookup {
    /// Returns up to `limit` holders, each with its tenant; `None` if a partition does not respond.
    fn holders(
        &self,
        scope: &Scope,
        limit: usize,
    ) -> impl Future<Output = Option<Vec<(InstanceId, Tenant)>>> + Send;

    /// Returns why an instance does not continue.
    fn awaits(&self, id: &InstanceId) -> impl Future<Output = Awaits> + Send;
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// No deadlock was found.
    Nothing,
    /// A deadlock, which ends if these sub-orchestrations begin in the slots of their ancestors.
    Borrowers(Vec<InstanceId>),
    /// A deadlock that only an operator can end.
    Deadlock(Deadlock),
}

/// Slots that never become free.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deadlock {
    /// The limit that they belong to.
    pub scope: Scope,
    /// The task queues in which the descendants of their holders wait, in order.
    pub queues: Vec<QueueName>,
}

impl Scope {
    /// Returns the scope of an account's task queue.
    #[must_use]
    pub fn of_queue(account: &Account) -> Self {
        Self {
            queue: account.queue.clone(),
            tenant: None,
        }
    }

    /// Returns the scope of an account alone.
    #[must_use]
    pub fn of_tenant(account: &Account) -> Self {
        Self {
            queue: account.queue.clone(),
            tenant: Some(account.tenant.clone()),
        }
    }

    /// Returns whether the work of an account counts here.
    #[must_use]
    pub fn covers(&self, account: &Account) -> bool {
        self.queue == account.queue && self.tenant.as_ref().is_none_or(|it| *it == account.tenant)
    }
}

/// Finds out whether the slots for which an account waits can become free.
pub async fn search(lookup: &impl Lookup, queues: &HubQueues, account: &Account) -> Finding {
    let mut graph = Graph::default();
    let Some(scope) = graph.explore(lookup, queues, account).await else {
        return Finding::Nothing;
    };
    let borrowers = graph.borrowers(queues);
    if !borrowers.is_empty() {
        return Finding::Borrowers(borrowers);
    }
    let queues = BTreeSet::from_iter(graph.waiting.into_values().map(|it| it.queue));
    Finding::Deadlock(Deadlock {
        scope,
        queues: Vec::from_iter(queues),
    })
}

/// The instances that a search has reached.
#[derive(Debug, Default)]
struct Graph {
    /// The scopes whose holders were listed, each with their number.
    listed: BTreeMap<Scope, usize>,
    holders: BTreeMap<Account, Vec<InstanceId>>,
    /// The limits that are reached, and whose holders are therefore followed.
    reached: BTreeSet<Scope>,
    seen: BTreeSet<InstanceId>,
    unread: Vec<InstanceId>,
    parents: BTreeMap<InstanceId, InstanceId>,
    /// The instances that wait for a slot.
    waiting: BTreeMap<InstanceId, Account>,
}

impl Graph {
    /// Reads all that an account waits for. Returns the limit that holds it back, or `None` unless that is a deadlock.
    async fn explore(
        &mut self,
        lookup: &impl Lookup,
        queues: &HubQueues,
        account: &Account,
    ) -> Option<Scope> {
        let scope = self.follow_holders(lookup, queues, account).await?;
        while !self.unread.is_empty() {
            let read = self.seen.len() - self.unread.len();
            if read > INSTANCES_MAX {
                return None;
            }
            let rest = self.unread.len().saturating_sub(read.clamp(1, READS_MAX));
            let ids = self.unread.split_off(rest);
            let reads = Vec::from_iter(ids.iter().map(|id| lookup.awaits(id)));
            let results = join_all(reads).await;
            for (id, awaits) in ids.into_iter().zip(results) {
                match awaits {
                    Awaits::Slot(account) => {
                        self.follow_holders(lookup, queues, &account).await?;
                        self.waiting.insert(id, account);
                    }
                    Awaits::Children(children) => {
                        for child in children.into_iter().take(CHILDREN_MAX) {
                            self.parents.insert(child.clone(), id.clone());
                            self.follow(child);
                        }
                    }
                    Awaits::Other => return None,
                }
            }
        }
        (!self.waiting.is_empty()).then_some(scope)
    }

    fn follow(&mut self, id: InstanceId) {
        if self.seen.insert(id.clone()) {
            self.unread.push(id);
        }
    }

    /// Follows the holders of the limit that holds an account back, and returns that limit; `None` if there is none. A tenant's
    /// limit goes first: the end of another tenant's instance would not help.
    async fn follow_holders(
        &mut self,
        lookup: &impl Lookup,
        queues: &HubQueues,
        account: &Account,
    ) -> Option<Scope> {
        let definition = &queues.get(&account.queue)?.definition;
        if queues.pause().is_some() || definition.pause.is_some() {
            return None;
        }
        let (of_all, of_tenant) = (Scope::of_queue(account), Scope::of_tenant(account));
        let limit = definition.limits.instances.map(|it| it as usize);
        let limit = limit.filter(|it| *it <= HOLDERS_MAX);
        let total = match limit {
            Some(_) => self.list(lookup, &of_all).await?,
            None => self.list(lookup, &of_tenant).await?,
        };
        let reached = if self.room(queues, account) == 0 {
            of_tenant
        } else {
            (total >= limit?).then_some(of_all)?
        };
        if self.reached.insert(reached.clone()) {
            let holders = self.holders.iter().filter(|(it, _)| reached.covers(it));
            for id in Vec::from_iter(holders.flat_map(|(_, ids)| ids).cloned()) {
                self.follow(id);
            }
        }
        Some(reached)
    }

    /// Lists the holders in a scope, unless they are known. Returns their number.
    async fn list(&mut self, lookup: &impl Lookup, scope: &Scope) -> Option<usize> {
        if let Some(count) = self.listed.get(scope) {
            return Some(*count);
        }
        let holders = lookup.holders(scope, HOLDERS_MAX + 1).await?;
        let count = holders.len();
        if count > HOLDERS_MAX || self.listed.len() >= LISTS_MAX {
            return None;
        }
        for (id, tenant) in holders {
            let queue = scope.queue.clone();
            self.holders
                .entry(Account { queue, tenant })
                .or_default()
                .push(id);
        }
        self.listed.insert(scope.clone(), count);
        Some(count)
    }

    /// Returns how many further instances the limit of a tenant allows.
    fn room(&self, queues: &HubQueues, account: &Account) -> usize {
        let queue = queues.get(&account.queue);
        let limit = queue.and_then(|it| it.definition.limits_of(&account.tenant).instances);
        let used = self.holders.get(account).map_or(0, Vec::len);
        limit.map_or(usize::MAX, |it| (it as usize).saturating_sub(used))
    }

    fn ancestors(&self, id: &InstanceId) -> impl Iterator<Item = &InstanceId> {
        std::iter::successors(self.parents.get(id), |it| self.parents.get(*it)).take(DEPTH_MAX)
    }

    /// Chooses at most one waiting descendant of each holder. One of another tenant needs room in that tenant's limit.
    fn borrowers(&self, queues: &HubQueues) -> Vec<InstanceId> {
        let holders = self.holders.iter();
        let holders = holders.flat_map(|(account, ids)| ids.iter().map(move |id| (id, account)));
        let all: BTreeMap<&InstanceId, &Account> = holders.collect();
        // A slot that a descendant uses already is not lent again.
        let mut lenders = all.clone();
        for (id, account) in &all {
            for ancestor in self.ancestors(id) {
                if all
                    .get(ancestor)
                    .is_some_and(|it| it.queue == account.queue)
                {
                    lenders.remove(ancestor);
                }
            }
        }
        let (mut borrowers, mut rooms) = (Vec::new(), BTreeMap::new());
        for (id, account) in &self.waiting {
            let room = rooms
                .entry(account)
                .or_insert_with(|| self.room(queues, account));
            let may_lend = |of: &Account| of == account || (of.queue == account.queue && *room > 0);
            let lender = self
                .ancestors(id)
                .find(|it| lenders.get(*it).is_some_and(|of| may_lend(of)));
            if let Some(lender) = lender {
                lenders.remove(lender);
                *room = room.saturating_sub(1);
                borrowers.push(id.clone());
            }
        }
        borrowers
    }
}

#[cfg(test)]
mod tests;
