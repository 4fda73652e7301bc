//! Leases that worker streams of this node hold, and that no leader on this node knows. They were given by leaders on
//! other nodes, or by one on this node that no longer leads. The next leader of their partition takes them over instead
//! of offering the work again.
//!
//! Every node also keeps the leases of workers whose node has stopped, because such a worker may reconnect to any of them.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_types::HashRange;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::lease::{Holder, Lease, fingerprint};
use super::{EncodedItem, LeaseId, WorkKind, WorkerIdentity};
use crate::lease::token::Tokens;

/// Maximum number of leases that are remembered because they ended before they were added. If there are more, all of
/// them are forgotten.
const ENDED_MAX: usize = 4_096;

/// A lease of an activity or a batch, as nodes report it to a leader. A new leader offers turns again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamLease {
    /// The instance that scheduled the activity, or the entity of the batch.
    pub key: InstanceKey,
    /// The lease.
    pub id: LeaseId,
    /// The worker that has the item.
    pub holder: LeaseHolder,
    /// How long the lease may still last, if its worker may have dropped the item or its result.
    pub doubt_max: Option<Duration>,
}

/// The worker that holds a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseHolder {
    /// It is connected by the stream with this number.
    Stream(u64),
    /// Its node has stopped. It may complete the item through another node until then.
    Reconnecting {
        /// When the item is offered to other workers.
        until: Instant,
        /// The worker whose next stream gets the lease; `None` if no stream does.
        worker: Option<WorkerIdentity>,
    },
}

impl LeaseHolder {
    /// Combines two reports of one lease. Reports of a stop arrive late and from several nodes, and only some know the worker.
    fn updated(self, report: Self) -> Self {
        match (self, report) {
            (_, Self::Stream(_)) => report,
            (Self::Stream(_), Self::Reconnecting { .. }) => self,
            (
                Self::Reconnecting { until, worker },
                Self::Reconnecting {
                    until: reported,
                    worker: named,
                },
            ) => Self::Reconnecting {
                until: until.max(reported),
                worker: named.or(worker),
            },
        }
    }
}

/// The leases of one node, by number. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct StreamLeases(Arc<Mutex<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    held: HashMap<u64, StreamLease>,
    /// Leases that ended before their work item arrived.
    ended: HashSet<u64>,
    /// The held leases, ordered for results without a token.
    by_alias: BTreeSet<AliasEntry>,
}

/// The instance of a lease, the [known part](fingerprint::alias_part) of its activity's alias, and its number.
type AliasEntry = (InstanceKey, u32, u64);

impl StreamLease {
    /// Returns a leader's lease if it has effects, and no other node knows it.
    pub(crate) fn of(lease: &Lease) -> Option<Self> {
        let holder = match lease.holder {
            Holder::Connected(ref it) if it.origin.is_none() => LeaseHolder::Stream(it.id),
            Holder::Reconnecting { until, .. } => LeaseHolder::Reconnecting {
                until,
                worker: None,
            },
            Holder::Connected(_) | Holder::Lost => return None,
        };
        lease.has_effects().then(|| Self {
            key: lease.item.key().clone(),
            id: lease.id,
            holder,
            doubt_max: lease.doubt.as_ref().map(|it| it.max),
        })
    }

    /// Returns the kind of its work.
    pub(crate) fn kind(&self) -> WorkKind {
        match self.key.id.is_entity() {
            true => WorkKind::Entity,
            false => WorkKind::Activity,
        }
    }

    /// Returns the worker that gets it back when it reconnects.
    pub(crate) fn awaited(&self) -> Option<WorkerIdentity> {
        match self.holder {
            LeaseHolder::Reconnecting { worker, .. } => worker,
            LeaseHolder::Stream(_) => None,
        }
    }

    fn has_expired(&self, now: Instant) -> bool {
        matches!(self.holder, LeaseHolder::Reconnecting { until, .. } if until <= now)
    }

    fn alias_entry(&self) -> AliasEntry {
        (
            self.key.clone(),
            fingerprint::alias_part(self.id.nonce),
            self.id.number,
        )
    }
}

impl Entries {
    fn insert(&mut self, lease: StreamLease) {
        match self.held.entry(lease.id.number) {
            Entry::Occupied(mut known) => {
                let known = known.get_mut();
                known.holder = known.holder.updated(lease.holder);
                known.doubt_max = lease.doubt_max.or(known.doubt_max);
            }
            Entry::Vacant(place) => {
                self.by_alias.insert(lease.alias_entry());
                place.insert(lease);
            }
        }
    }

    /// Returns whether the lease was held.
    fn remove(&mut self, number: u64) -> bool {
        let lease = self.held.remove(&number);
        lease.is_some_and(|it| self.by_alias.remove(&it.alias_entry()))
    }

    fn remove_all(&mut self, matches: impl Fn(&StreamLease) -> bool) {
        for (_, lease) in self.held.extract_if(|_, it| matches(it)) {
            self.by_alias.remove(&lease.alias_entry());
        }
    }
}

impl StreamLeases {
    /// Adds the leases of the activities and batches among the items that a leader on another node has leased to a stream.
    pub(crate) fn add_items(&self, stream: u64, items: &[EncodedItem]) {
        let with_effects = items
            .iter()
            .filter(|item| item.kind != WorkKind::Orchestration);
        let leases = with_effects.filter_map(|item| {
            Some(StreamLease {
                key: item.key.clone(),
                id: Tokens::named_lease(&item.token)?,
                holder: LeaseHolder::Stream(stream),
                doubt_max: None,
            })
        });
        self.add(leases);
    }

    /// Adds leases, except those that have ended already.
    pub fn add(&self, leases: impl IntoIterator<Item = StreamLease>) {
        let mut entries = self.0.lock();
        for lease in leases {
            if !entries.ended.remove(&lease.id.number) {
                entries.insert(lease);
            }
        }
    }

    /// Removes leases that have ended, by number.
    pub fn end(&self, numbers: impl IntoIterator<Item = u64>) {
        let mut entries = self.0.lock();
        for number in numbers {
            if !entries.remove(number) {
                if entries.ended.len() >= ENDED_MAX {
                    entries.ended.clear();
                }
                entries.ended.insert(number);
            }
        }
    }

    /// Removes a lease whose worker has sent a completion.
    pub fn note_response(&self, lease: LeaseId) {
        self.0.lock().remove(lease.number);
    }

    /// Removes the leases that a result without a token may belong to. Otherwise a later leader could take one over after an earlier
    /// leader has dropped the result. If another lease goes with them, a later leader at worst delivers its activity again.
    pub fn note_response_without_token(&self, key: &InstanceKey, task_id: i32) {
        let Some(part) = fingerprint::part_of_alias(task_id) else {
            return;
        };
        let mut entries = self.0.lock();
        let completed = entries
            .by_alias
            .range((key.clone(), part, 0)..=(key.clone(), part, u64::MAX));
        for number in Vec::from_iter(completed.map(|(.., number)| *number)) {
            entries.remove(number);
        }
    }

    /// Keeps the leases of a stream that ends with its node for another holder.
    pub(crate) fn reconnect_stream(&self, stream: u64, holder: LeaseHolder) {
        let of_stream = LeaseHolder::Stream(stream);
        let mut entries = self.0.lock();
        let leases = entries.held.values_mut();
        for lease in leases.filter(|lease| lease.holder == of_stream) {
            lease.holder = holder;
        }
    }

    /// Gives a stream the leases that wait for its worker. Returns all its leases that are in doubt, oldest first.
    pub(crate) fn resume(
        &self,
        worker: WorkerIdentity,
        stream: u64,
        doubt_max: Duration,
    ) -> Vec<StreamLease> {
        let (now, of_stream) = (Instant::now(), LeaseHolder::Stream(stream));
        let mut entries = self.0.lock();
        entries.remove_all(|lease| lease.has_expired(now));
        let leases = entries.held.values_mut();
        for lease in leases.filter(|it| it.awaited() == Some(worker)) {
            (lease.holder, lease.doubt_max) = (of_stream, Some(doubt_max));
        }
        drop(entries);
        self.matching(|it| it.holder == of_stream && it.doubt_max.is_some())
    }

    /// Returns the leases that have returned to streams of this node, oldest first.
    pub(crate) fn returned(&self) -> Vec<StreamLease> {
        self.matching(|it| matches!(it.holder, LeaseHolder::Stream(_)) && it.doubt_max.is_some())
    }

    /// Returns until when a lease waits for its worker.
    pub(crate) fn awaited_until(&self, number: u64) -> Option<Instant> {
        match self.0.lock().held.get(&number)?.holder {
            LeaseHolder::Reconnecting { until, .. } => Some(until),
            LeaseHolder::Stream(_) => None,
        }
    }

    /// Removes the leases of a stream that has ended.
    pub(crate) fn end_stream(&self, stream: u64) {
        let of_stream = LeaseHolder::Stream(stream);
        self.0.lock().remove_all(|lease| lease.holder == of_stream);
    }

    /// Returns whether the lease with this number has not ended.
    pub(crate) fn has(&self, number: u64) -> bool {
        self.0.lock().held.contains_key(&number)
    }

    /// Returns whether a stream holds any of them.
    pub(crate) fn has_of_stream(&self, stream: u64) -> bool {
        let of_stream = LeaseHolder::Stream(stream);
        self.0.lock().held.values().any(|it| it.holder == of_stream)
    }

    /// Returns those that a stream holds, oldest first.
    pub(crate) fn of_stream(&self, stream: u64) -> Vec<StreamLease> {
        self.matching(|it| it.holder == LeaseHolder::Stream(stream))
    }

    /// Returns the lease with this number, unless it has ended.
    pub(crate) fn get(&self, number: u64) -> Option<StreamLease> {
        self.0.lock().held.get(&number).cloned()
    }

    /// Returns all leases.
    pub(crate) fn all(&self) -> Vec<StreamLease> {
        self.0.lock().held.values().cloned().collect()
    }

    /// Returns the leases of the instances in a range, oldest first.
    #[must_use]
    pub fn in_range(&self, range: HashRange) -> Vec<StreamLease> {
        let now = Instant::now();
        self.0.lock().remove_all(|lease| lease.has_expired(now));
        self.matching(|it| range.covers(it.key.hashed()))
    }

    fn matching(&self, matches: impl Fn(&StreamLease) -> bool) -> Vec<StreamLease> {
        let entries = self.0.lock();
        let mut leases = Vec::from_iter(entries.held.values().filter(|it| matches(it)).cloned());
        leases.sort_unstable_by_key(|lease| lease.id.number);
        leases
    }

    /// Returns whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.lock().held.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use longhaul_types::{ExecutionId, HubId, InstanceId};

    use super::*;

    fn key(id: &str) -> InstanceKey {
        InstanceKey::new(HubId(1), InstanceId::trusted(id))
    }

    #[test]
    fn a_result_without_a_token_removes_only_the_leases_that_it_may_complete() {
        let (leases, execution) = (StreamLeases::default(), ExecutionId::new("e"));
        let held = [
            (1, "a", 7),
            (2, "a", 8),
            (3, "b", 7),
            (4, "a", 7),
            (5, "c", 1),
        ];
        leases.add(held.map(|(number, id, seq)| StreamLease {
            key: key(id),
            id: LeaseId::from_parts(number, fingerprint::of_activity(&execution, seq)),
            holder: LeaseHolder::Stream(number),
            doubt_max: None,
        }));
        let numbers = || BTreeSet::from_iter(leases.all().iter().map(|it| it.id.number));
        leases.note_response_without_token(&key("a"), 7);
        assert_eq!(numbers().len(), 5, "a task id is no alias");
        leases.note_response_without_token(&key("a"), fingerprint::task_alias(&execution, 7));
        assert_eq!(numbers(), [2, 3, 5].into());

        leases.end([2]);
        leases.end_stream(3);
        leases.note_response(LeaseId::from_parts(5, 0));
        assert!(leases.is_empty() && leases.0.lock().by_alias.is_empty());
    }
}
