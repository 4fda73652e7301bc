//! The messages between the node of a worker stream and the leader of a partition.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_limiter::Priority;
use longhaul_types::{HubId, PartitionId};

use crate::{EncodedItem, Profile, StreamLease, WorkKind};

/// Something for each [`WorkKind`].
pub type ByKind<T> = [T; 3];

/// Numbers the polls and notices of one subscription. If a poll and a notice disagree about whether there is work, the one with
/// the larger number is right.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PollSeq(pub u64);

/// A request for a leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ask {
    /// Asks for work.
    Claim(Claim),
    /// Ends streams and subscriptions.
    Gone(Gone),
    /// Reports leases to a new leader.
    Leased(Leased),
    /// The calling node stops. Contains the leases that no other node may know.
    Stopping(Vec<StreamLease>),
    /// Returns pushed items.
    Returned(Returned),
}

/// The response to an [`Ask`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// For a claim.
    Given(Given),
    /// For a report of leases: the numbers of those that have ended.
    Ended(Vec<u64>),
    /// For all other requests, and for a claim with an unknown profile.
    Empty,
}

/// A request for work for one stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    /// Number of the stream's profile on its node.
    pub profile: u64,
    /// The profile itself, unless the leader knows it.
    pub introduction: Option<Profile>,
    /// Number of the stream on its node.
    pub stream: u64,
    /// Maximum number of items.
    pub slots: ByKind<u32>,
    /// Number of the profile's streams that have a free slot.
    pub streams: ByKind<u32>,
    /// Whether the leader may push items for slots that stay empty.
    pub gives_credit: bool,
}

/// Streams and profiles that have ended.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Gone {
    /// Numbers of the streams. Their leases end.
    pub streams: Vec<u64>,
    /// Numbers of the profiles. Their subscriptions end.
    pub profiles: Vec<u64>,
}

/// The response to a claim.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Given {
    /// The leased items.
    pub items: Vec<EncodedItem>,
    /// For each kind that was requested.
    pub kinds: ByKind<Option<Polled>>,
    /// Whether the leader reports the leases that have ended.
    pub tells_ended: bool,
}

/// The result of a claim for one kind of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Polled {
    /// Orders the result among the notices.
    pub poll: PollSeq,
    /// Whether there may be more items now.
    pub more: bool,
    /// Number of items that were taken but cannot be sent.
    pub unsent: u32,
    /// Whether only other streams may take the items that are left now, for example because this one has given them back.
    pub rejected: bool,
    /// For how long the items have waited for their turn.
    pub waited: Duration,
    /// The first priority of the items that are left.
    pub priority: Priority,
    /// Whether it is rejected because it has its share of a long fan-out. That ends after a pause, without a notice.
    pub has_left_fan_out: bool,
}

impl Given {
    /// Returns the number of items that were taken for the stream, including those that cannot be sent.
    pub fn taken(&self) -> ByKind<u64> {
        let unsent = |polled: Option<Polled>| polled.map_or(0, |polled| u64::from(polled.unsent));
        let mut taken = self.kinds.map(unsent);
        for item in &self.items {
            taken[item.kind as usize] += 1;
        }
        taken
    }
}

/// A message that a leader sends without a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// There is work for a profile.
    Ready {
        /// Number of the profile.
        profile: u64,
        /// The kind of work.
        kind: WorkKind,
        /// Orders the notice among the responses.
        poll: PollSeq,
        /// The first priority of the work.
        priority: Priority,
        /// Whether the work is of a small tenant, and goes before other work of its priority.
        passes: bool,
    },
    /// Slots that are free again, by stream.
    Freed(BTreeMap<u64, Freed>),
    /// Items for a stream that has given credit.
    Pushed(Pushed),
}

/// The free slots of a stream, and the leases that have ended.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Freed {
    /// Number of slots.
    pub slots: ByKind<u32>,
    /// Numbers of the leases that have ended.
    pub ended: Vec<u64>,
    /// Number of the slots for activities whose worker has not responded, so that it may still run them.
    pub without_response: u32,
    /// Those of the ended leases whose workers have not responded. Their slots stay occupied.
    pub occupying: Vec<u64>,
}

/// Items of one kind that were leased to a stream on its credit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pushed {
    /// Number of the stream on its node.
    pub stream: u64,
    /// The task hub.
    pub hub: HubId,
    /// The kind of work.
    pub kind: WorkKind,
    /// The items.
    pub items: Vec<EncodedItem>,
    /// Number of items that were leased but cannot be sent.
    pub unsent: u32,
}

/// Items that a stream has not taken: pushed ones, or suspects for which it has no room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Returned {
    /// Number of the stream on its node.
    pub stream: u64,
    /// The kind of work.
    pub kind: WorkKind,
    /// Completion tokens of the items.
    pub tokens: Vec<String>,
}

/// Leases of one partition that an earlier leader gave to workers of the calling node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leased {
    /// The partition.
    pub partition: PartitionId,
    /// Leases of open streams.
    pub streams: Vec<LeasedByStream>,
    /// Leases of workers whose node has stopped.
    pub reconnecting: Vec<StreamLease>,
}

impl Leased {
    /// Stands for all partitions that the receiver leads. The leases are in doubt, and their leaders are not known.
    pub const ANY_PARTITION: PartitionId = PartitionId(u16::MAX);
}

/// The leases of one stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeasedByStream {
    /// Number of the stream on its node.
    pub stream: u64,
    /// Its profile.
    pub profile: Profile,
    /// Its leases.
    pub leases: Vec<StreamLease>,
}
