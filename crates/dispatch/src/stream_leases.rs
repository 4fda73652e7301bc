//! Leases that worker streams of this node hold, and that no leader on this node knows. They were given by leaders on
//! other nodes, or by one on this node that no longer leads. The next leader of their partition takes them over instead
//! of offering the work again.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use longhaul_engine::InstanceKey;
use longhaul_types::HashRange;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::token::Tokens;
use super::{EncodedItem, LeaseId, RECONNECT_MAX, WorkKind, fingerprint};

/// Maximum number of leases that are remembered because they ended before they were added. If there are more, all of
/// them are forgotten.
const ENDED_MAX: usize = 4_096;

/// A lease of an activity that an earlier leader gave. A new leader offers all other work again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamLease {
    /// The instance that scheduled the activity.
    pub key: InstanceKey,
    /// The lease.
    pub id: LeaseId,
    /// The worker that has the activity.
    pub holder: LeaseHolder,
}

/// The worker that holds a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseHolder {
    /// It is connected by the stream with this number.
    Stream(u64),
    /// Its node has stopped. It may complete the activity through another node until then.
    Reconnecting {
        /// When the item is offered to other workers.
        until: Instant,
    },
}

impl LeaseHolder {
    /// Returns the holder of the lease after the node of its stream has stopped.
    pub(crate) fn without_stream(self) -> Self {
        match self {
            Self::Stream(_) => Self::Reconnecting {
                until: Instant::now() + RECONNECT_MAX,
            },
            Self::Reconnecting { .. } => self,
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
}

impl StreamLeases {
    /// Adds the leases of the activities among the items that a leader on another node has leased to a stream.
    pub(crate) fn add_items(&self, stream: u64, items: &[EncodedItem]) {
        let activities = items.iter().filter(|item| item.kind == WorkKind::Activity);
        let leases = activities.filter_map(|item| {
            Some(StreamLease {
                key: item.key.clone(),
                id: Tokens::named_lease(&item.token)?,
                holder: LeaseHolder::Stream(stream),
            })
        });
        self.add(leases);
    }

    /// Adds leases, except those that have ended already.
    pub fn add(&self, leases: impl IntoIterator<Item = StreamLease>) {
        let mut entries = self.0.lock();
        for lease in leases {
            if !entries.ended.remove(&lease.id.number) {
                entries.held.insert(lease.id.number, lease);
            }
        }
    }

    /// Removes leases that have ended, by number.
    pub fn end(&self, numbers: impl IntoIterator<Item = u64>) {
        let mut entries = self.0.lock();
        for number in numbers {
            if entries.held.remove(&number).is_none() {
                if entries.ended.len() >= ENDED_MAX {
                    entries.ended.clear();
                }
                entries.ended.insert(number);
            }
        }
    }

    /// Removes a lease whose worker has sent a completion.
    pub fn answered(&self, lease: LeaseId) {
        self.0.lock().held.remove(&lease.number);
    }

    /// Removes the leases that a result without a token may answer. Otherwise a later leader could take one over after an earlier
    /// leader has dropped the result. If another lease goes with them, a later leader at worst delivers its activity again.
    pub fn answered_without_token(&self, key: &InstanceKey, task_id: i32) {
        let is_answered = |lease: &StreamLease| {
            fingerprint::may_have_alias(lease.id.nonce, task_id) && lease.key == *key
        };
        self.0.lock().held.retain(|_, lease| !is_answered(lease));
    }

    /// Keeps the leases of a stream that ends with its node for the worker's next stream, on another node.
    pub(crate) fn reconnect_stream(&self, stream: u64) {
        let of_stream = LeaseHolder::Stream(stream);
        let mut entries = self.0.lock();
        let leases = entries.held.values_mut();
        for lease in leases.filter(|lease| lease.holder == of_stream) {
            lease.holder = of_stream.without_stream();
        }
    }

    /// Removes the leases of a stream that has ended.
    pub(crate) fn end_stream(&self, stream: u64) {
        let of_stream = LeaseHolder::Stream(stream);
        self.0
            .lock()
            .held
            .retain(|_, lease| lease.holder != of_stream);
    }

    /// Returns all leases.
    pub(crate) fn all(&self) -> Vec<StreamLease> {
        self.0.lock().held.values().cloned().collect()
    }

    /// Returns the leases of the instances in a range, oldest first.
    #[must_use]
    pub fn in_range(&self, range: HashRange) -> Vec<StreamLease> {
        let now = Instant::now();
        let mut entries = self.0.lock();
        entries.held.retain(|_, lease| match lease.holder {
            LeaseHolder::Stream(_) => true,
            LeaseHolder::Reconnecting { until } => until > now,
        });
        let leases = entries.held.values();
        let of_it = leases.filter(|it| range.covers(it.key.hashed()));
        let mut leases: Vec<StreamLease> = of_it.cloned().collect();
        leases.sort_unstable_by_key(|lease| lease.id.number);
        leases
    }

    /// Returns whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.lock().held.is_empty()
    }
}
