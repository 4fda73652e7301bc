//! The record of an instance or entity, and the rows derived from it.
//!
//! ```text
//!             record   marker (while active)   index by creation   index by completion (after it ended)
//! instance      i              l                    s                    f
//! entity        e              l
//! ```
//!
//! A checkpoint writes the record and updates the derived rows. The old derived rows are known for each record in
//! memory, and a record is read before it is replaced or removed.

use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::key::InstanceKey;
use longhaul_engine::tables::TableFault;
use longhaul_engine::{Entity, Instance, Status};
use longhaul_waiting::Owner;

use crate::fault::fault;
use crate::keys::index::SortableTime;
use crate::keys::{self, Kind};
use crate::records;

/// An instance or an entity; cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    Instance(Arc<Instance>),
    Entity(Arc<Entity>),
}

/// The values that determine the rows derived from a record. Small, because every record in memory has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Derived {
    active: bool,
    indexed: Option<Indexed>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Indexed {
    status: Status,
    created_at: SortableTime,
    /// `None` if it has not ended.
    completed_at: Option<SortableTime>,
}

impl Record {
    /// Decodes the record in the row of `key`.
    pub(crate) fn decode(key: &InstanceKey, record: Bytes) -> Result<Self, TableFault> {
        let (what, decoded) = match keys::instance::kind(key) {
            Kind::Entity => (
                "entity",
                records::decode_entity(record).map(|entity| Self::Entity(Arc::new(entity))),
            ),
            _ => (
                "instance",
                records::decode_instance(record).map(|instance| Self::Instance(Arc::new(instance))),
            ),
        };
        decoded.map_err(|corrupt| fault(format!("{what} {key:?}"), corrupt))
    }

    /// Returns the encoded record.
    pub(super) fn encode(&self) -> Bytes {
        match self {
            Self::Instance(instance) => records::encode_instance(instance),
            Self::Entity(entity) => records::encode_entity(entity),
        }
    }

    /// Returns whether the leader has work for it.
    pub(super) fn is_active(&self) -> bool {
        match self {
            Self::Instance(instance) => instance.is_active(),
            Self::Entity(entity) => entity.is_active(),
        }
    }

    /// Returns the status that clients see; `None` for an entity.
    pub(super) fn status(&self) -> Option<Status> {
        self.as_instance().map(Instance::effective_status)
    }

    pub(crate) fn as_owner(&self) -> Owner<'_> {
        match self {
            Self::Instance(instance) => Owner::Instance(instance),
            Self::Entity(entity) => Owner::Entity(entity),
        }
    }

    pub(super) fn as_instance(&self) -> Option<&Instance> {
        match self {
            Self::Instance(instance) => Some(instance),
            Self::Entity(_) => None,
        }
    }

    /// Returns the instance for changing it. If the record is shared, it is copied first.
    pub(super) fn as_instance_mut(&mut self) -> Option<&mut Instance> {
        match self {
            Self::Instance(instance) => Some(Arc::make_mut(instance)),
            Self::Entity(_) => None,
        }
    }

    pub(super) fn as_entity(&self) -> Option<&Entity> {
        match self {
            Self::Entity(entity) => Some(entity),
            Self::Instance(_) => None,
        }
    }

    /// Returns the entity for changing it. If the record is shared, it is copied first.
    pub(super) fn as_entity_mut(&mut self) -> Option<&mut Entity> {
        match self {
            Self::Entity(entity) => Some(Arc::make_mut(entity)),
            Self::Instance(_) => None,
        }
    }

    /// Returns about how many bytes it takes in rows, with its history.
    pub(super) fn stored_bytes(&self) -> u64 {
        /// The keys and the small fields of a record, and its entries in indexes.
        const REST: u64 = 400;
        let bytes = |payload: &Option<Bytes>| payload.as_ref().map_or(0, Bytes::len) as u64;
        REST + self.removed_bytes()
            + match self {
                Self::Instance(it) => it.history.bytes + bytes(&it.input) + bytes(&it.output),
                Self::Entity(it) => bytes(&it.state),
            }
    }

    /// Returns the size of the events that rewinds have removed, and that are kept.
    pub(super) fn removed_bytes(&self) -> u64 {
        let rewinds = self.as_instance().and_then(|it| it.rewinds.as_ref());
        rewinds.map_or(0, |it| it.bytes())
    }

    /// Returns the number of its spilled list rows that have entries in the index of waiting work.
    pub(super) fn indexed_rows(&self) -> u64 {
        match self {
            Self::Instance(it) => it.activities.spilled + it.timers.spilled,
            Self::Entity(it) => it.scheduled.spilled,
        }
    }

    /// Returns the size of the structure itself in memory, without payloads.
    pub(super) fn structure_bytes(&self) -> usize {
        match self {
            Self::Instance(_) => size_of::<Instance>(),
            Self::Entity(_) => size_of::<Entity>(),
        }
    }
}

impl Derived {
    pub(super) fn of(record: &Record) -> Self {
        Self {
            active: record.is_active(),
            indexed: record.as_instance().map(Indexed::of),
        }
    }

    /// Returns whether the leader has work for the record.
    pub(super) fn is_active(self) -> bool {
        self.active
    }

    /// Returns the status that clients see; `None` for an entity.
    pub(super) fn status(self) -> Option<Status> {
        self.indexed.map(|indexed| indexed.status)
    }

    /// Returns the keys of the rows derived from the record of `key`.
    pub(super) fn rows(self, key: &InstanceKey) -> impl Iterator<Item = Vec<u8>> {
        let marker = self
            .active
            .then(|| keys::instance::encode(Kind::Active, key));
        marker.into_iter().chain(self.index_entries(key))
    }

    /// Returns the keys of the index entries among them.
    pub(super) fn index_entries(self, key: &InstanceKey) -> impl Iterator<Item = Vec<u8>> {
        let indexed = self.indexed.into_iter();
        indexed.flat_map(|indexed| indexed.entries(key))
    }
}

impl Indexed {
    fn of(instance: &Instance) -> Self {
        let status = instance.effective_status();
        let ended = instance.completed_at.filter(|_| status.is_terminal());
        Self {
            status,
            created_at: instance.created_at.into(),
            completed_at: ended.map(SortableTime::from),
        }
    }

    fn entries(self, key: &InstanceKey) -> impl Iterator<Item = Vec<u8>> {
        let entry = move |kind, at| keys::index::encode(kind, key.hub, self.status, at, &key.id);
        let finished = self.completed_at.map(|at| entry(Kind::Finished, at));
        finished
            .into_iter()
            .chain([entry(Kind::Created, self.created_at)])
    }
}
