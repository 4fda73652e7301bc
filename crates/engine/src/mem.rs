//! Test support: [`Tables`] in memory, which are the model for the real tables, and [`outstanding()`], which is the model for the
//! work of a new leader.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use longhaul_types::{ExecutionId, PartitionId};

use crate::effects::Effect;
use crate::entity::Entity;
use crate::instance::Instance;
use crate::key::InstanceKey;
use crate::lists::{InlineLimit, List, ListRow};
use crate::message::Message;
use crate::now::Now;
use crate::outstanding::{outstanding_messages, outstanding_of, read_active};
use crate::tables::{PartitionState, TableFault, Tables};

/// Tables in ordered maps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemTables {
    /// The partition's own row.
    pub partition: PartitionState,
    /// Instances.
    pub instances: BTreeMap<InstanceKey, Instance>,
    /// Entities.
    pub entities: BTreeMap<InstanceKey, Entity>,
    /// Sealed runs of history.
    pub history: BTreeMap<(InstanceKey, ExecutionId, u32), Bytes>,
    /// Rows of lists.
    pub lists: BTreeMap<(InstanceKey, List, u64), ListRow>,
    /// How much of a list stays in its record.
    pub inline_limit: InlineLimit,
    /// Outbox.
    pub outbox: BTreeMap<(PartitionId, u64), Message>,
}

impl MemTables {
    /// Creates an empty partition.
    #[must_use]
    pub fn new(partition: PartitionState) -> Self {
        Self {
            partition,
            instances: BTreeMap::new(),
            entities: BTreeMap::new(),
            history: BTreeMap::new(),
            lists: BTreeMap::new(),
            inline_limit: InlineLimit::DEFAULT,
            outbox: BTreeMap::new(),
        }
    }
}

impl Tables for MemTables {
    fn partition(&self) -> &PartitionState {
        &self.partition
    }

    fn partition_mut(&mut self) -> &mut PartitionState {
        &mut self.partition
    }

    fn instance(&mut self, key: &InstanceKey) -> Result<Option<&Instance>, TableFault> {
        Ok(self.instances.get(key))
    }

    fn instance_mut(&mut self, key: &InstanceKey) -> Result<Option<&mut Instance>, TableFault> {
        Ok(self.instances.get_mut(key))
    }

    fn put_instance(&mut self, key: InstanceKey, instance: Instance) {
        self.instances.insert(key, instance);
    }

    fn remove_instance(&mut self, key: &InstanceKey) {
        self.instances.remove(key);
    }

    fn entity(&mut self, key: &InstanceKey) -> Result<Option<&Entity>, TableFault> {
        Ok(self.entities.get(key))
    }

    fn entity_mut(&mut self, key: &InstanceKey) -> Result<Option<&mut Entity>, TableFault> {
        Ok(self.entities.get_mut(key))
    }

    fn put_entity(&mut self, key: InstanceKey, entity: Entity) {
        self.entities.insert(key, entity);
    }

    fn remove_entity(&mut self, key: &InstanceKey) {
        self.entities.remove(key);
    }

    fn active(
        &mut self,
        after: Option<&InstanceKey>,
        limit: usize,
    ) -> Result<Vec<InstanceKey>, TableFault> {
        let range = (
            after.map_or(Bound::Unbounded, Bound::Excluded),
            Bound::Unbounded,
        );
        let instances = self
            .instances
            .range::<InstanceKey, _>(range)
            .filter(|(_, instance)| instance.is_active())
            .map(|(key, _)| key);
        let entities = self
            .entities
            .range::<InstanceKey, _>(range)
            .filter(|(_, entity)| entity.is_active())
            .map(|(key, _)| key);
        let mut keys: Vec<InstanceKey> = instances
            .take(limit)
            .chain(entities.take(limit))
            .cloned()
            .collect();
        keys.sort_unstable();
        keys.truncate(limit);
        Ok(keys)
    }

    fn read_bytes(&self) -> u64 {
        0
    }

    fn put_history(
        &mut self,
        key: &InstanceKey,
        execution: &ExecutionId,
        number: u32,
        framed: Bytes,
    ) {
        self.history
            .insert((key.clone(), execution.clone(), number), framed);
    }

    fn history(
        &mut self,
        key: &InstanceKey,
        execution: &ExecutionId,
        number: u32,
    ) -> Result<Bytes, TableFault> {
        self.history
            .get(&(key.clone(), execution.clone(), number))
            .cloned()
            .ok_or_else(|| TableFault {
                location: format!("history {key:?} {execution} {number}"),
                reason: "the row is missing".to_owned(),
            })
    }

    fn remove_history(&mut self, key: &InstanceKey, execution: &ExecutionId, count: u32) {
        for number in 0..count {
            self.history
                .remove(&(key.clone(), execution.clone(), number));
        }
    }

    fn inline_limit(&self) -> InlineLimit {
        self.inline_limit
    }

    fn list_row(
        &mut self,
        key: &InstanceKey,
        list: List,
        number: u64,
    ) -> Result<Option<ListRow>, TableFault> {
        Ok(self.lists.get(&(key.clone(), list, number)).cloned())
    }

    fn list_page(
        &mut self,
        key: &InstanceKey,
        list: List,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Vec<(u64, ListRow)>, TableFault> {
        let at = |number| (key.clone(), list, number);
        let from = after.map_or(Bound::Included(at(0)), |after| Bound::Excluded(at(after)));
        let rows = self.lists.range((from, Bound::Included(at(u64::MAX))));
        Ok(rows
            .map(|((.., number), row)| (*number, row.clone()))
            .take(limit)
            .collect())
    }

    fn list_add(&mut self, key: &InstanceKey, list: List, number: u64, row: ListRow) {
        let replaced = self.lists.insert((key.clone(), list, number), row);
        assert_eq!(replaced, None, "row {number} of {list:?} of {key:?} is new");
    }

    fn list_remove(&mut self, key: &InstanceKey, list: List, number: u64) {
        self.lists.remove(&(key.clone(), list, number));
    }

    fn list_clear(&mut self, key: &InstanceKey, list: List) {
        self.lists
            .retain(|(owner, of, _), _| (owner, *of) != (key, list));
    }

    fn put_outbox(&mut self, target: PartitionId, number: u64, message: Message) {
        self.outbox.insert((target, number), message);
    }

    fn outbox(
        &mut self,
        target: PartitionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<(u64, Message)>, TableFault> {
        let range = self.outbox.range((
            Bound::Excluded((target, after)),
            Bound::Included((target, u64::MAX)),
        ));
        Ok(range
            .map(|((_, number), message)| (*number, message.clone()))
            .take(limit)
            .collect())
    }

    fn remove_outbox(&mut self, target: PartitionId, through: u64) {
        self.outbox
            .retain(|(to, number), _| *to != target || *number > through);
    }
}

/// A page of outstanding work.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// Work to offer, timers to arm, outboxes to send.
    pub effects: Vec<Effect>,
    /// The instances and entities that it covers.
    pub keys: Vec<InstanceKey>,
    /// Where the next page begins; `None` after the last one.
    pub next: Option<InstanceKey>,
}

/// Derives the outstanding work of up to `limit` active instances and entities after `after`, and of fewer if they exceed a
/// [`ReadBudget`](crate::ReadBudget). The last page also has the outboxes.
///
/// This is a reference for tests. A leader reads only the records with unwritten changes, and gets the rest from the index of
/// waiting work.
///
/// # Errors
/// [`TableFault`] if the state cannot be read.
pub fn outstanding(
    tables: &mut dyn Tables,
    after: Option<&InstanceKey>,
    limit: usize,
    now: impl Into<Now>,
) -> Result<Page, TableFault> {
    let now = now.into();
    let mut effects = Vec::new();
    let (keys, next) = read_active(tables, after, limit, |tables, key| {
        outstanding_of(tables, key, now, &mut effects)
    })?;
    if next.is_none() {
        effects.extend(outstanding_messages(tables)?);
    }
    Ok(Page {
        effects,
        keys,
        next,
    })
}
