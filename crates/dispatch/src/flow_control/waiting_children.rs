//! Tracks the sub-orchestrations that wait for a slot, and decides when to [search](crate::deadlocks) for a deadlock.
//!
//! Every deadlock on slots includes such a sub-orchestration. Without any, no search runs and no timer is set.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::{Duration, Instant};

use longhaul_limiter::Account;
use longhaul_types::{HubId, InstanceId, Timestamp};

use super::{FlowControl, instant};
use crate::Class;
use crate::deadlocks::{Deadlock, Finding};

/// How long the first sub-orchestration of an account waits before the first search.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// Bounds of the pause between two searches. It is half of the time since the wait began, or since slots were last lent.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The sub-orchestrations of a hub that wait for a slot.
#[derive(Debug, Default)]
pub(crate) struct WaitingChildren {
    children: BTreeMap<InstanceId, (Account, Class)>,
    by_account: BTreeSet<(Account, InstanceId)>,
    schedules: BTreeMap<Account, Schedule>,
    due: BTreeSet<(Instant, Account)>,
    /// The results of the last searches, each with the time at which it was first found.
    deadlocks: BTreeMap<Account, (Deadlock, Timestamp)>,
}

#[derive(Clone, Copy, Debug)]
struct Schedule {
    /// When the wait began, or slots were last lent.
    since: Instant,
    due: Instant,
}

impl Schedule {
    fn first(now: Instant) -> Self {
        Self {
            since: now,
            due: now + FIRST_PAUSE,
        }
    }

    fn next(since: Instant, now: Instant) -> Self {
        let pause = (now.saturating_duration_since(since) / 2).clamp(PAUSE_MIN, PAUSE_MAX);
        Self {
            since,
            due: now + pause,
        }
    }
}

impl WaitingChildren {
    pub(super) fn insert(&mut self, id: &InstanceId, account: Account, class: Class) {
        if self.children.get(id).is_some_and(|(it, _)| *it != account) {
            self.remove(id);
        }
        if !self.schedules.contains_key(&account) {
            self.schedule(&account, Some(Schedule::first(instant())));
        }
        self.by_account.insert((account.clone(), id.clone()));
        self.children.insert(id.clone(), (account, class));
    }

    pub(super) fn remove(&mut self, id: &InstanceId) {
        let Some((account, _)) = self.children.remove(id) else {
            return;
        };
        self.by_account.remove(&(account.clone(), id.clone()));
        if self.of(&account, None).next().is_none() {
            self.schedule(&account, None);
            self.deadlocks.remove(&account);
        }
    }

    pub(super) fn class_of(&self, id: &InstanceId) -> Option<&Class> {
        self.children.get(id).map(|(_, class)| class)
    }

    /// Returns those of an account after an id, in order.
    pub(crate) fn of(
        &self,
        account: &Account,
        after: Option<&InstanceId>,
    ) -> impl Iterator<Item = &InstanceId> {
        let after = after.cloned().unwrap_or_else(|| InstanceId::trusted(""));
        let rest = self
            .by_account
            .range((Excluded((account.clone(), after)), Unbounded));
        rest.map_while(move |(of, id)| (of == account).then_some(id))
    }

    fn schedule(&mut self, account: &Account, new: Option<Schedule>) {
        if let Some(old) = self.schedules.remove(account) {
            self.due.remove(&(old.due, account.clone()));
        }
        if let Some(new) = new {
            self.due.insert((new.due, account.clone()));
            self.schedules.insert(account.clone(), new);
        }
    }

    pub(super) fn next_search(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Returns an account whose search is due, and schedules the one after it.
    fn take_due(&mut self, now: Instant) -> Option<Account> {
        let (_, account) = self.due.first().filter(|(at, _)| *at <= now)?.clone();
        let since = self.schedules.get(&account)?.since;
        self.schedule(&account, Some(Schedule::next(since, now)));
        Some(account)
    }

    /// Forgets the deadlocks, because a change of the limits may have ended them.
    pub(super) fn forget_deadlocks(&mut self) {
        for account in std::mem::take(&mut self.deadlocks).into_keys() {
            self.schedule(&account, Some(Schedule::first(instant())));
        }
    }

    /// Returns each deadlock with one of the sub-orchestrations that wait in it.
    pub(crate) fn deadlocks(&self) -> impl Iterator<Item = (&Deadlock, &InstanceId)> {
        let all = self.deadlocks.iter();
        all.filter_map(|(account, (deadlock, _))| Some((deadlock, self.of(account, None).next()?)))
    }

    /// Returns the accounts whose sub-orchestrations wait in a deadlock.
    pub(crate) fn deadlocked_accounts(&self) -> impl Iterator<Item = &Account> {
        self.deadlocks.keys()
    }

    /// Returns when the deadlock was found in which a sub-orchestration waits, and its class.
    pub(crate) fn deadlock_of(&self, id: &InstanceId) -> Option<(Timestamp, &Class)> {
        let (account, class) = self.children.get(id)?;
        Some((self.deadlocks.get(account)?.1, class))
    }
}

impl FlowControl {
    /// Returns up to `limit` accounts of each hub that have to be searched for a deadlock now.
    pub fn take_due_searches(&mut self, limit: usize) -> Vec<(HubId, Account)> {
        let (now, mut due) = (instant(), Vec::new());
        for (hub, limited) in &mut self.hubs {
            let accounts = std::iter::from_fn(|| limited.instance_slots.waiting.take_due(now));
            due.extend(accounts.take(limit).map(|it| (*hub, it)));
        }
        due
    }

    /// Follows the result of a search, which any partition of this node may have asked for.
    pub fn note_search(&mut self, hub: HubId, account: &Account, finding: &Finding, at: Timestamp) {
        let Some(limited) = self.hub_mut(hub) else {
            return;
        };
        let (waiting, now) = (&mut limited.instance_slots.waiting, instant());
        let Some(Schedule { mut since, .. }) = waiting.schedules.get(account).copied() else {
            return;
        };
        let before = waiting.deadlocks.remove(account);
        match finding {
            Finding::Nothing => {}
            Finding::Borrowers(_) => since = now,
            Finding::Deadlock(deadlock) => {
                let found = (deadlock.clone(), before.map_or(at, |(_, at)| at));
                waiting.deadlocks.insert(account.clone(), found);
            }
        }
        waiting.schedule(account, Some(Schedule::next(since, now)));
    }
}
