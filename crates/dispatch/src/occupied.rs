//! Keeps a slot occupied while its worker still runs an activity whose lease has ended.
//!
//! No SDK can be told to stop an activity. After a timeout or a termination, a stream that got another item instead would only
//! queue it behind the old one.
//!
//! ```text
//!   leased ──the lease ends without a response──► occupied ──a response, or the end of the stream──► free
//! ```
//!
//! The node of the stream keeps these slots, so they outlast leaders. Each one lowers the stream's window for activities, and does not
//! count as leased, so that no shutdown waits for it. A lease [in doubt](crate::lease::doubt) occupies nothing, because its worker may
//! have dropped the result, and would then never free the slot.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_types::InstanceId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::lease::fingerprint;
use crate::{LeaseId, StreamLeases, StreamState};

/// Maximum number of a stream's occupied slots that are listed.
const LISTED_MAX: usize = 10;

/// Identifies the activity to which a worker has responded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Responded {
    /// The lease in its completion token.
    Lease(LeaseId),
    /// Its instance and the task ID or alias that the worker got, if there is no token.
    Task(InstanceKey, i32),
}

/// The occupied slots of a stream, for the dashboard, the CLI and health checks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OccupiedSlots {
    /// Their number.
    pub count: u32,
    /// The instances of the oldest ones, oldest first, each with the time since its lease has ended.
    pub oldest: Vec<(InstanceId, Duration)>,
    /// Whether an operator has released the stream's items.
    pub is_released: bool,
}

/// The activities that occupy slots of this node's streams. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Occupants(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// The length of `by_lease`, so that ordinary results need no lock.
    count: AtomicUsize,
    by_lease: Mutex<BTreeMap<u64, Occupant>>,
}

#[derive(Debug)]
struct Occupant {
    stream: Arc<StreamState>,
    key: InstanceKey,
    lease: LeaseId,
    since: Instant,
}

/// A stream's part in this.
#[derive(Debug, Default)]
pub(crate) struct Occupancy {
    /// Set if the stream is open on this node.
    occupants: OnceLock<Occupants>,
    /// These two change only under the lock of the occupants.
    slots: AtomicU32,
    has_ended: AtomicBool,
    is_released: AtomicBool,
}

impl Occupancy {
    pub(crate) fn slots(&self) -> u32 {
        self.slots.load(Ordering::SeqCst)
    }

    pub(crate) fn release(&self) {
        self.is_released.store(true, Ordering::SeqCst);
    }

    pub(crate) fn is_released(&self) -> bool {
        self.is_released.load(Ordering::SeqCst)
    }
}

impl Occupants {
    /// Adds a stream of this node.
    pub(crate) fn open(&self, stream: &StreamState) {
        stream.occupancy.occupants.get_or_init(|| self.clone());
    }

    /// Forgets a stream that has ended.
    pub(crate) fn close(&self, stream: &StreamState) {
        let mut by_lease = self.0.by_lease.lock();
        stream.occupancy.has_ended.store(true, Ordering::Relaxed);
        if stream.occupancy.slots.swap(0, Ordering::SeqCst) > 0 {
            by_lease.retain(|_, it| it.stream.id != stream.id);
            self.0.count.store(by_lease.len(), Ordering::SeqCst);
        }
    }

    /// Frees the slot of an activity whose worker has responded. Returns whether it has occupied one.
    pub(crate) fn vacate(&self, responded: &Responded) -> bool {
        self.vacate_among(responded, |_| true)
    }

    /// Does the same if only some streams can have sent a result without a token.
    pub(crate) fn vacate_among(
        &self,
        responded: &Responded,
        may_be_of: impl Fn(&StreamState) -> bool,
    ) -> bool {
        if self.0.count.load(Ordering::SeqCst) == 0 {
            return false;
        }
        let mut by_lease = self.0.by_lease.lock();
        let found = match responded {
            Responded::Lease(id) => by_lease.get(&id.number).filter(|it| it.lease == *id),
            Responded::Task(key, task_id) => {
                // Only an alias tells the activities of an instance apart here. Each result frees one slot in any case.
                let part = fingerprint::part_of_alias(*task_id);
                by_lease.values().find(|it| {
                    it.key == *key
                        && may_be_of(&it.stream)
                        && part.is_none_or(|part| part == fingerprint::alias_part(it.lease.nonce))
                })
            }
        };
        let number = found.map(|it| it.lease.number);
        let Some(Occupant { stream, .. }) = number.and_then(|it| by_lease.remove(&it)) else {
            return false;
        };
        self.0.count.store(by_lease.len(), Ordering::SeqCst);
        stream.occupancy.slots.fetch_sub(1, Ordering::SeqCst);
        stream.follow_occupancy();
        drop(by_lease);
        stream.waker.wake();
        true
    }
}

impl StreamState {
    /// Keeps the slot of an activity whose lease ends without a response. Must be called before that slot is freed. Does nothing for
    /// a stream of another node, which learns of it with the free slot.
    pub(crate) fn occupy(self: &Arc<Self>, key: &InstanceKey, lease: LeaseId) {
        let Some(Occupants(shared)) = self.occupancy.occupants.get() else {
            return;
        };
        let mut by_lease = shared.by_lease.lock();
        if self.occupancy.has_ended.load(Ordering::Relaxed) || by_lease.contains_key(&lease.number)
        {
            return;
        }
        let occupant = Occupant {
            stream: self.clone(),
            key: key.clone(),
            lease,
            since: Instant::now(),
        };
        by_lease.insert(lease.number, occupant);
        shared.count.store(by_lease.len(), Ordering::SeqCst);
        self.occupancy.slots.fetch_add(1, Ordering::SeqCst);
        self.follow_occupancy();
    }

    /// Does the same for leases that a leader on another node has ended. Must be called before they are removed from `held`.
    pub(crate) fn occupy_remote(self: &Arc<Self>, held: &StreamLeases, numbers: &[u64]) {
        let leases = numbers.iter().filter_map(|it| held.get(*it));
        for lease in leases.filter(|it| it.doubt_max.is_none()) {
            self.occupy(&lease.key, lease.id);
            // A response removes the lease first, and then looks for its slot. It may have done both in between.
            if let Some(occupants) = self.occupancy.occupants.get()
                && !held.has(lease.id.number)
            {
                occupants.vacate(&Responded::Lease(lease.id));
            }
        }
    }

    /// Frees slots in which probes have run. It is unknown which results the worker has dropped, so the oldest slots are freed. Must be
    /// called without the lock of the pace.
    pub(crate) fn vacate_oldest(&self, count: u32) {
        let Some(occupants) = self.occupancy.occupants.get() else {
            return;
        };
        let by_lease = occupants.0.by_lease.lock();
        let own = by_lease.values().filter(|it| it.stream.id == self.id);
        let mut own = Vec::from_iter(own.map(|it| (it.since, it.lease)));
        drop(by_lease);
        own.sort_by_key(|(since, _)| *since);
        for (_, lease) in own.into_iter().take(count as usize) {
            occupants.vacate(&Responded::Lease(lease));
        }
    }

    /// Returns whether its items were released, and its worker has since responded to all activities. The stream then ends, so that
    /// the worker opens another one.
    pub(crate) fn has_recovered(&self) -> bool {
        self.occupancy.is_released() && self.out() == 0 && self.occupancy.slots() == 0
    }

    pub(crate) fn occupied_slots(&self) -> OccupiedSlots {
        let mut oldest = Vec::new();
        if let Some(Occupants(shared)) = self.occupancy.occupants.get()
            && self.occupancy.slots() > 0
        {
            let by_lease = shared.by_lease.lock();
            let own = by_lease.values().filter(|it| it.stream.id == self.id);
            oldest.extend(own.map(|it| (it.since, it.key.id.clone())));
        }
        let count = u32::try_from(oldest.len()).unwrap_or(u32::MAX);
        oldest.sort_by_key(|(since, _)| *since);
        let listed = oldest.into_iter().take(LISTED_MAX);
        OccupiedSlots {
            count,
            oldest: listed.map(|(since, id)| (id, since.elapsed())).collect(),
            is_released: self.occupancy.is_released(),
        }
    }
}
