//! Finds the instances that wait for an entity which no worker accepts, or whose work is held.
//!
//! The entity may be in another partition. So the leader of the instance decides this from the instance's history, from the
//! workers, all of which it knows, and from the names of the held entities.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_engine::attention::{Flag, Reason};
use longhaul_types::{HubId, Timestamp};

use crate::hold_policy::HeldEntities;

/// A name of entities in a task hub.
pub(super) type EntityName = (HubId, Arc<str>);

/// The instances with a call or a lock request that no entity has responded to.
#[derive(Debug, Default)]
pub(super) struct EntityWaits {
    /// The names that each instance waits for, and since when.
    by_instance: BTreeMap<InstanceKey, BTreeMap<Arc<str>, Timestamp>>,
    by_name: BTreeMap<EntityName, BTreeSet<InstanceKey>>,
}

/// The awaited names that are held, or that no worker has accepted for long.
#[derive(Debug)]
pub(super) struct UnacceptedEntities {
    /// When the last worker of each has left.
    since: BTreeMap<EntityName, Timestamp>,
    /// Since when each of the held names has been held.
    held: HeldEntities,
    /// A wait is long if it has begun by this time.
    long_if_by: Timestamp,
}

impl EntityWaits {
    pub(super) fn len(&self) -> usize {
        self.by_instance.len()
    }

    pub(super) fn contains(&self, key: &InstanceKey) -> bool {
        self.by_instance.contains_key(key)
    }

    /// Replaces the names that an instance waits for.
    pub(super) fn set(&mut self, key: &InstanceKey, names: BTreeMap<Arc<str>, Timestamp>) {
        for name in self.by_instance.remove(key).unwrap_or_default().into_keys() {
            let name = (key.hub, name);
            if let Some(waiting) = self.by_name.get_mut(&name)
                && waiting.remove(key)
                && waiting.is_empty()
            {
                self.by_name.remove(&name);
            }
        }
        for name in names.keys() {
            let waiting = self.by_name.entry((key.hub, name.clone())).or_default();
            waiting.insert(key.clone());
        }
        if !names.is_empty() {
            self.by_instance.insert(key.clone(), names);
        }
    }

    /// Returns the instances after a key that wait for a name, in order.
    pub(super) fn after(
        &self,
        name: &EntityName,
        key: Option<&InstanceKey>,
    ) -> impl Iterator<Item = &InstanceKey> {
        let range = (key.map_or(Unbounded, Excluded), Unbounded);
        let waiting = self.by_name.get(name);
        let waiting = waiting.map(|it| it.range::<InstanceKey, _>(range));
        waiting.into_iter().flatten()
    }

    /// Finds the names for which `lacks_workers_for` returns at least `waiting`, and those that are `held`.
    pub(super) fn unaccepted(
        &self,
        held: &HeldEntities,
        now: Timestamp,
        waiting: Duration,
        lacks_workers_for: impl Fn(&EntityName) -> Option<Duration>,
    ) -> UnacceptedEntities {
        let since = self.by_name.keys().filter_map(|name| {
            let time = lacks_workers_for(name).filter(|it| *it >= waiting)?;
            Some((name.clone(), now - time))
        });
        let mut held = held.clone();
        held.retain(|name, _| self.by_name.contains_key(name));
        UnacceptedEntities {
            held,
            since: since.collect(),
            long_if_by: now - waiting,
        }
    }

    /// Returns the flag of an instance that waits for a held name, or has long waited for one of the others.
    pub(super) fn flag_of(
        &self,
        unaccepted: &UnacceptedEntities,
        key: &InstanceKey,
    ) -> Option<Flag> {
        let flags = self
            .by_instance
            .get(key)?
            .iter()
            .filter_map(|(name, asked_at)| {
                if let Some(held_at) = unaccepted.held.get(&(key.hub, name.clone())) {
                    return Some(Flag {
                        reason: Reason::Held,
                        since: *held_at.max(asked_at),
                        name: name.clone(),
                    });
                }
                let since = *unaccepted
                    .since
                    .get(&(key.hub, name.clone()))?
                    .max(asked_at);
                (since <= unaccepted.long_if_by).then(|| Flag {
                    reason: Reason::NoWorker,
                    since,
                    name: name.clone(),
                })
            });
        flags.min()
    }
}

impl UnacceptedEntities {
    /// Returns the names, each with the reason for which its callers need attention.
    pub(super) fn names(&self) -> impl Iterator<Item = (&EntityName, Reason)> {
        let unaccepted = self.since.keys().map(|it| (it, Reason::NoWorker));
        unaccepted.chain(self.held.keys().map(|it| (it, Reason::Held)))
    }
}
