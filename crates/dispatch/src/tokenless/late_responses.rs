//! Counts the responses without a token that may still arrive for turns whose leases have ended.
//!
//! Such a response only names its instance, so it cannot be told from the response to the present lease. But their number is known: if
//! `n` late responses may arrive, one of any `n + 1` responses is not late.

use std::sync::{Arc, Weak};
use std::time::Duration;

use foldhash::{HashMap, HashSet};
use longhaul_engine::InstanceKey;
use longhaul_types::Timestamp;
use tokio::time::Instant;

use crate::lease::Lease;
use crate::{Item, StreamState};

/// How long a response is expected after the end of its worker's stream, or of the leadership that gave its lease.
pub(crate) const LATE_MAX: Duration = Duration::from_secs(600);

/// How long a response is expected while its worker's stream is open.
pub(crate) const CONNECTED_MAX: Duration = Duration::from_secs(24 * 3_600);

/// Maximum number of instances that are remembered. Beyond it, one late response is expected for every instance.
pub(crate) const INSTANCES_MAX: usize = 4_096;

/// Maximum number of responses that are expected for one instance. Each of them lets its turns run once more.
pub(crate) const PER_INSTANCE_MAX: usize = 16;

/// The late responses that one leader expects.
#[derive(Debug, Default)]
pub(crate) struct LateResponses {
    expected: HashMap<InstanceKey, Vec<Expected>>,
    inherited: Option<Inherited>,
    /// Until when a response is expected for an instance that did not fit into `expected` or [`Inherited::reused`].
    overflow: Option<Instant>,
}

#[derive(Debug)]
struct Expected {
    /// The stream that got the turn.
    stream: Weak<StreamState>,
    since: Instant,
    until: Instant,
}

/// The instances whose turns an earlier leader may have leased. One late response is expected for each of them.
#[derive(Debug)]
struct Inherited {
    /// They were created no later than this.
    created_by: Timestamp,
    /// The ids that may have passed from such an instance to a new one.
    reused: HashSet<InstanceKey>,
    until: Instant,
}

impl LateResponses {
    /// Expects a response for each instance that existed when the partition's time was `clock`.
    pub(crate) fn inherit(&mut self, clock: Timestamp, now: Instant) {
        self.inherited = (clock > Timestamp::EPOCH).then(|| Inherited {
            created_by: clock,
            reused: HashSet::default(),
            until: now + LATE_MAX,
        });
    }

    /// Notes that an instance has ended or was deleted, so that a new one may get its id.
    pub(crate) fn note_free_id(&mut self, key: &InstanceKey) {
        let Some(Inherited { reused, until, .. }) = &mut self.inherited else {
            return;
        };
        if reused.len() < INSTANCES_MAX {
            reused.insert(key.clone());
        } else if !reused.contains(key) {
            self.overflow = self.overflow.max(Some(*until));
        }
    }

    /// Follows the end of a lease. If it is that of a turn whose worker has not responded, the response may arrive later.
    pub(crate) fn note_ended(&mut self, lease: &Lease) {
        if let Item::Turn(key) = &lease.item
            && lease.owes_response
            && !lease.is_with_token_worker()
        {
            self.expect(key, lease.stream(), Instant::now());
        }
    }

    /// Expects one more response for an instance. `stream` is `None` if it has ended, or is not known.
    pub(crate) fn expect(
        &mut self,
        key: &InstanceKey,
        stream: Option<&Arc<StreamState>>,
        now: Instant,
    ) {
        let until = now + LATE_MAX;
        if self.expected.len() >= INSTANCES_MAX && !self.expected.contains_key(key) {
            self.overflow = Some(until);
            return;
        }
        let expected = self.expected.entry(key.clone()).or_default();
        if expected.len() < PER_INSTANCE_MAX {
            expected.push(Expected {
                stream: stream.map(Arc::downgrade).unwrap_or_default(),
                since: now,
                until,
            });
        }
    }

    /// Notes that a late response has arrived. It may be any of them, so those remain that are expected for longest.
    pub(crate) fn note_arrival(&mut self, key: &InstanceKey) {
        let Some(expected) = self.expected.get_mut(key) else {
            return;
        };
        expected.sort_by_key(|it| (it.stream.strong_count() > 0, it.until));
        expected.remove(0);
        if expected.is_empty() {
            self.expected.remove(key);
        }
    }

    /// Returns how many late responses may arrive for the id of an instance that was created at this time.
    pub(crate) fn count(&self, key: &InstanceKey, created_at: Timestamp) -> usize {
        let is_inherited = |it: &Inherited| created_at <= it.created_by || it.reused.contains(key);
        let is_unrecorded =
            self.overflow.is_some() || self.inherited.as_ref().is_some_and(is_inherited);
        self.expected.get(key).map_or(0, Vec::len) + usize::from(is_unrecorded)
    }

    /// Forgets the responses that are overdue, and those of workers that have turned out to echo tokens. Must be called much more
    /// often than [`LATE_MAX`].
    pub(crate) fn expire(&mut self, now: Instant) {
        self.inherited.take_if(|it| it.until <= now);
        self.overflow.take_if(|until| *until <= now);
        self.expected.retain(|_, expected| {
            expected.retain_mut(|it| match it.stream.upgrade() {
                Some(stream) => {
                    it.until = now + LATE_MAX;
                    !stream.echoes_tokens() && now < it.since + CONNECTED_MAX
                }
                None => now < it.until,
            });
            !expected.is_empty()
        });
    }
}
