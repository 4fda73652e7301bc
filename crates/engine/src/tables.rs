//! The state of a partition as the engine sees it: typed rows, never bytes.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use longhaul_types::{ExecutionId, HashRange, HubId, PartitionId, PartitionMap, Timestamp};

use crate::FeatureLevel;
use crate::entity::Entity;
use crate::horizon::Horizon;
use crate::instance::Instance;
use crate::key::InstanceKey;
use crate::lists::{InlineLimit, List, ListRow};
use crate::message::Message;
use crate::outbox::Inherited;
use crate::requests::RecentRequests;
use crate::seal::Seal;
use crate::upload::UploadMark;

/// The storage under a partition is broken; the replica must stop.
#[derive(Debug, Clone, thiserror::Error)]
#[error("partition storage is broken at {location}: {reason}")]
pub struct TableFault {
    /// The row or operation.
    pub location: String,
    /// Description of the problem.
    pub reason: String,
}

/// The partition's own state, stored in one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionState {
    /// This partition.
    pub id: PartitionId,
    /// The partitions of the cluster. Splits of other partitions are missing until [`crate::Command::Route`] adds them.
    pub map: PartitionMap,
    /// Time of the last batch; never goes back.
    pub clock: Timestamp,
    /// Number of the last message put into the outbox, by target.
    pub sent: BTreeMap<PartitionId, u64>,
    /// The messages that were in the outbox when this partition or its ancestors were split off, by target, oldest first.
    pub inherited: BTreeMap<PartitionId, Vec<Inherited>>,
    /// Number of the last message received, by source.
    pub received: BTreeMap<PartitionId, u64>,
    /// Requests of [`crate::Command::Once`] that took effect.
    pub requests: RecentRequests,
    /// The rules by which commands are applied.
    pub level: FeatureLevel,
    /// Task hubs in which deletions leave tombstones for blobs: see [`crate::blobs`].
    pub purges_blobs: BTreeSet<HubId>,
    /// Counts tombstones, to give each a number of its own.
    pub tombstones: u64,
    /// Whether the partition accepts changes.
    pub seal: Seal,
    /// The progress of the continuous backup, if there ever was one.
    pub upload: Option<UploadMark>,
    /// The time before which no further instance ends.
    pub horizon: Horizon,
}

impl PartitionState {
    /// Creates the empty state, to which the first entry of a log is applied.
    #[must_use]
    pub fn new(id: PartitionId, map: impl Into<PartitionMap>) -> Self {
        Self {
            id,
            map: map.into(),
            inherited: BTreeMap::new(),
            clock: Timestamp::EPOCH,
            sent: BTreeMap::new(),
            received: BTreeMap::new(),
            requests: RecentRequests::default(),
            // A log that is replayed from its first entry assumes the oldest rules, until an entry raises the level. In a new
            // partition, the leader's first entry does that.
            level: FeatureLevel::V0_2,
            purges_blobs: BTreeSet::new(),
            tombstones: 0,
            seal: Seal::Open,
            upload: None,
            horizon: Horizon::default(),
        }
    }

    /// Returns the hashes that the partition owns.
    ///
    /// # Panics
    /// If it is not in its own map.
    #[must_use]
    pub fn range(&self) -> HashRange {
        self.map
            .range(self.id)
            .expect("a partition is in its own map")
    }
}

/// Rows of one partition. Synchronous; a read may go to disk.
///
/// A mutable borrow marks the row as changed. Range reads take a limit and are ordered.
pub trait Tables {
    /// Returns the partition's own row.
    fn partition(&self) -> &PartitionState;

    /// Returns the partition's own row to change it.
    fn partition_mut(&mut self) -> &mut PartitionState;

    /// Returns an instance; `None` for the key of an entity.
    ///
    /// # Errors
    /// [`TableFault`] if the row cannot be read.
    fn instance(&mut self, key: &InstanceKey) -> Result<Option<&Instance>, TableFault>;

    /// Returns an instance that is about to be deleted. If it is inactive, its payloads and history events may be empty.
    ///
    /// # Errors
    /// [`TableFault`] if the row cannot be read.
    fn instance_outline(&mut self, key: &InstanceKey) -> Result<Option<&Instance>, TableFault> {
        self.instance(key)
    }

    /// Returns an instance to change it.
    ///
    /// # Errors
    /// [`TableFault`] if the row cannot be read.
    fn instance_mut(&mut self, key: &InstanceKey) -> Result<Option<&mut Instance>, TableFault>;

    /// Stores an instance, in place of an earlier one with the same key.
    fn put_instance(&mut self, key: InstanceKey, instance: Instance);

    /// Removes an instance; its history rows are removed by [`Tables::remove_history`].
    fn remove_instance(&mut self, key: &InstanceKey);

    /// Returns an entity.
    ///
    /// # Errors
    /// [`TableFault`] if the row cannot be read.
    fn entity(&mut self, key: &InstanceKey) -> Result<Option<&Entity>, TableFault>;

    /// Returns an entity to change it.
    ///
    /// # Errors
    /// [`TableFault`] if the row cannot be read.
    fn entity_mut(&mut self, key: &InstanceKey) -> Result<Option<&mut Entity>, TableFault>;

    /// Stores an entity, in place of an earlier one with the same key.
    fn put_entity(&mut self, key: InstanceKey, entity: Entity);

    /// Removes an entity.
    fn remove_entity(&mut self, key: &InstanceKey);

    /// Returns up to `limit` keys after `after`, in order, of the instances and entities for which
    /// [`Instance::is_active`] or [`Entity::is_active`] is true.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    fn active(
        &mut self,
        after: Option<&InstanceKey>,
        limit: usize,
    ) -> Result<Vec<InstanceKey>, TableFault>;

    /// Returns how many bytes of records, lists and histories were read from storage so far: see [`crate::ReadBudget`].
    fn read_bytes(&self) -> u64;

    /// Lets a leader that is looking for work pass over an instance or entity whose history or lists have failed with `fault`. Its
    /// record then looks absent to such searches.
    ///
    /// # Errors
    /// `fault`, unless the search may continue.
    fn pass_over(&mut self, _key: &InstanceKey, fault: TableFault) -> Result<(), TableFault> {
        Err(fault)
    }

    /// Stores a sealed run of history; `number` counts from 0 within the execution.
    fn put_history(
        &mut self,
        key: &InstanceKey,
        execution: &ExecutionId,
        number: u32,
        framed: Bytes,
    );

    /// Returns a sealed run of history.
    ///
    /// # Errors
    /// [`TableFault`] if the row cannot be read or is missing.
    fn history(
        &mut self,
        key: &InstanceKey,
        execution: &ExecutionId,
        number: u32,
    ) -> Result<Bytes, TableFault>;

    /// Removes the sealed runs 0 to `count` (exclusive) of an execution.
    fn remove_history(&mut self, key: &InstanceKey, execution: &ExecutionId, count: u32);

    /// Returns how much of a list stays in its record. It must be the same on all replicas.
    fn inline_limit(&self) -> InlineLimit {
        InlineLimit::DEFAULT
    }

    /// Returns a row of a list.
    ///
    /// # Errors
    /// [`TableFault`] if the row cannot be read.
    fn list_row(
        &mut self,
        key: &InstanceKey,
        list: List,
        number: u64,
    ) -> Result<Option<ListRow>, TableFault>;

    /// Returns up to `limit` rows of a list with numbers above `after`, in order.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    fn list_page(
        &mut self,
        key: &InstanceKey,
        list: List,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Vec<(u64, ListRow)>, TableFault>;

    /// Adds a row to a list, which must not have one with this number.
    fn list_add(&mut self, key: &InstanceKey, list: List, number: u64, row: ListRow);

    /// Removes a row from a list.
    fn list_remove(&mut self, key: &InstanceKey, list: List, number: u64);

    /// Removes all rows of a list.
    fn list_clear(&mut self, key: &InstanceKey, list: List);

    /// Puts a message into the outbox.
    fn put_outbox(&mut self, target: PartitionId, number: u64, message: Message);

    /// Returns up to `limit` messages for `target` with numbers above `after`, in order.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    fn outbox(
        &mut self,
        target: PartitionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<(u64, Message)>, TableFault>;

    /// Removes messages for `target` numbered up to and including `through`.
    fn remove_outbox(&mut self, target: PartitionId, through: u64);
}
