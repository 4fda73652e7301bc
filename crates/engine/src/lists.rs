//! Lists that belong to a record and may become long, such as an inbox or the activities of a fan-out.
//!
//! A record is written whole after every change. So it holds only the beginning of each list, and the rest spills into
//! rows of their own, which are written once and stay on disk until they are needed:
//!
//! ```text
//!   record                                rows
//!   queue:  head │ range and counts  ──►  first … next − 1, in order
//!   map:    inline entries │ count   ──►  one for each further entry, by its number
//! ```
//!
//! Spilling changes no reply and no effect.

mod kinds;
pub mod map;
pub mod queue;

pub use map::Map;
pub use queue::Queue;

use crate::blobs::Tombstone;
use crate::entity::{Queued, Scheduled};
use crate::instance::{Activity, Child, InboxMessage, Instance, Timer};
use crate::key::InstanceKey;
use crate::legacy::Legacy;
use crate::lineage::Detached;
use crate::tables::{TableFault, Tables};

/// A list of a record. The numbers are part of the keys of rows, and are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum List {
    /// [`crate::Instance::inbox`].
    Inbox = 1,
    /// [`crate::Instance::activities`].
    Activities = 2,
    /// [`crate::Instance::timers`].
    Timers = 3,
    /// [`crate::Instance::children`].
    Children = 4,
    /// [`crate::Entity::queue`].
    Queue = 5,
    /// The rows of the queue that have a certain call or lock request.
    QueueIndex = 6,
    /// [`crate::Entity::owner_lane`].
    OwnerLane = 7,
    /// The rows of the owner's lane that have a certain call.
    OwnerLaneIndex = 8,
    /// [`crate::Entity::scheduled`].
    Scheduled = 9,
    /// Blobs that a worker is to delete, by the time at which they are due: see [`crate::blobs`].
    Tombstones = 10,
    /// Blobs that are never deleted, by the hash of their reference.
    KeptBlobs = 11,
    /// [`crate::lineage::Lineage::detached`].
    Detached = 12,
}

impl List {
    /// All lists, in the order of their numbers.
    pub const ALL: [Self; 12] = [
        Self::Inbox,
        Self::Activities,
        Self::Timers,
        Self::Children,
        Self::Queue,
        Self::QueueIndex,
        Self::OwnerLane,
        Self::OwnerLaneIndex,
        Self::Scheduled,
        Self::Tombstones,
        Self::KeptBlobs,
        Self::Detached,
    ];
}

/// A row of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListRow {
    /// Messages of an inbox.
    Messages(Vec<InboxMessage>),
    /// Entries of an entity's queue, or of its owner's lane.
    Queued(Vec<Queued>),
    /// An entry of an index: numbers of rows, ascending.
    Numbers(Vec<u64>),
    /// An activity.
    Activity(Activity),
    /// A timer.
    Timer(Timer),
    /// A child.
    Child(Child),
    /// A child that is not awaited.
    Detached(Detached),
    /// An operation that is not due.
    Scheduled(Scheduled),
    /// A blob to delete or to keep.
    Blob(Tombstone),
}

/// How much of a list stays in its record. The first entry always does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InlineLimit {
    /// Number of entries.
    pub entries: usize,
    /// Bytes of their payloads.
    pub bytes: usize,
}

impl InlineLimit {
    /// The limit of all replicas. It is large enough that most instances never have a row in a list.
    pub const DEFAULT: Self = Self {
        entries: 128,
        bytes: 64 << 10,
    };

    /// Returns the limit of a partition; `None` while it does not spill.
    fn of(tables: &dyn Tables) -> Option<Self> {
        if Legacy::of(tables).keeps_lists_in_records() {
            return None;
        }
        Some(tables.inline_limit())
    }

    /// Returns how many of the first entries stay in the record, given the sizes of all.
    fn fitting(self, sizes: impl Iterator<Item = usize>) -> usize {
        let mut bytes = 0;
        let fitting = sizes.take(self.entries).take_while(|size| {
            bytes += size;
            bytes <= self.bytes
        });
        fitting.count().max(1)
    }
}

/// Removes the rows of all lists of a record that is about to be removed.
pub(crate) fn remove_all(tables: &mut dyn Tables, key: &InstanceKey) -> Result<(), TableFault> {
    if key.id.is_entity() {
        queue::clear::<Queued>(tables, key)?;
        queue::clear::<crate::entity::Operation>(tables, key)?;
        return map::clear::<Scheduled>(tables, key);
    }
    queue::clear::<InboxMessage>(tables, key)?;
    map::clear::<Activity>(tables, key)?;
    map::clear::<Timer>(tables, key)?;
    map::clear::<Detached>(tables, key)?;
    map::clear::<Child>(tables, key)
}

/// Returns whether any list of an instance has spilled into rows.
pub(crate) fn has_rows(instance: &Instance) -> bool {
    let maps = [
        instance.activities.spilled,
        instance.timers.spilled,
        instance.children.spilled,
        instance
            .lineage
            .as_ref()
            .map_or(0, |it| it.detached.spilled),
    ];
    instance.inbox.spilled.is_some() || maps != [0; 4]
}

/// Moves what an instance's activities, timers and children have beyond the limit into rows.
pub(crate) fn spill_awaited(tables: &mut dyn Tables, key: &InstanceKey) -> Result<(), TableFault> {
    // Most instances await one thing, and the first entry of a map always fits.
    let inline = |it: &Instance| {
        it.activities.inline.len() + it.timers.inline.len() + it.children.inline.len()
    };
    if tables.instance(key)?.is_none_or(|it| inline(it) <= 1) {
        return Ok(());
    }
    map::spill::<Activity>(tables, key)?;
    map::spill::<Timer>(tables, key)?;
    map::spill::<Child>(tables, key)
}

/// Returns the fault for a row that is missing or has the content of another list.
pub(crate) fn damaged(key: &InstanceKey, list: List, number: u64) -> TableFault {
    TableFault {
        location: format!("{list:?} {key:?} {number}"),
        reason: "the row is missing, or of another kind".to_owned(),
    }
}
