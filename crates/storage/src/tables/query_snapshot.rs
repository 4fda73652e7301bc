//! Snapshots of a partition for queries, which do not block changes.
//!
//! ```text
//!   under the partition's lock   take a view of the rows, and pointers to records changed since the last snapshot
//!   without the lock             turn unwritten changes into layers over the rows, which are searched like rows
//! ```
//!
//! | search | walks | reads |
//! |---|---|---|
//! | instances | index by creation, one range per status; with an id prefix also rows by id | records it returns |
//! | instances by other properties | the same index, in either direction, with limited effort | records it passes |
//! | instances by name or tag | the same, and the search index | mostly records it returns |
//! | instances by last error | the index by creation, with limited effort | records it passes, and the ends of their histories |
//! | ended instances | index by completion, one range per status | nothing else |
//! | open instances and activities by name and version | classes of the index of waiting work | old rows of changed records |
//! | entities | rows of entities | the rows it walks |
//! | keys | rows of instances and of entities | nothing else |

mod activities;
mod layer;
mod matcher;
mod merge;
mod open;
mod order;
pub(super) mod page;
mod retries;
mod search;
mod sorted;
mod terms;

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use longhaul_engine::ReadBudget;
use longhaul_engine::key::InstanceKey;
use longhaul_engine::query::{EndedFilter, EntityQuery, EntityView, InstanceFilter, TimePosition};
use longhaul_engine::tables::TableFault;
use longhaul_engine::view::InstanceView;
use longhaul_types::{HubId, InstanceId, limits};

use super::history_segments::UnwrittenRuns;
use super::record::{Derived, Record};
use super::{PartitionTables, reindexing};
use crate::fault::fault;
use crate::keys::{self, Kind};
use crate::rows::RowsView;
pub use activities::{ActivityGap, OpenActivities, SpilledChanges};
use layer::Layer;
pub(super) use layer::{Change, Version};
use merge::{Merge, Next};
pub use open::{OpenGroup, OpenInstances};
use order::{ById, ByTime};

/// A snapshot of a partition for queries. Drop it soon, because it keeps old rows and old records in memory.
pub struct QuerySnapshot {
    rows: Box<dyn RowsView>,
    /// The changes that are not in the rows yet.
    unwritten: Unwritten,
    runs: UnwrittenRuns,
    layers: OnceLock<[Layer; 2]>,
}

/// The changes that were not written when a snapshot was taken.
#[derive(Clone, Default)]
pub(super) struct Unwritten {
    /// The changes of the generation that is being written.
    pub(super) frozen: Option<Arc<Version>>,
    /// The changes of the generation after it.
    pub(super) current: Option<Arc<Version>>,
}

impl PartitionTables {
    /// Takes a snapshot of the partition, which can be searched on any thread. Copies one pointer per record that has
    /// changed since the last snapshot.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn query_snapshot(&mut self) -> Result<QuerySnapshot, TableFault> {
        Ok(QuerySnapshot {
            rows: self.rows.view()?,
            unwritten: self.record_cache.look(),
            runs: self.runs.unwritten(),
            layers: OnceLock::new(),
        })
    }
}

impl QuerySnapshot {
    /// Returns the unwritten changes as two layers, the older one first. The newer one hides the older one.
    fn layers(&self) -> &[Layer] {
        let Unwritten { frozen, current } = &self.unwritten;
        self.layers.get_or_init(|| {
            [frozen, current]
                .map(|version| version.as_ref().map(|it| it.layer()).unwrap_or_default())
        })
    }

    /// Returns up to `limit` matching instances after a position, by creation time and id. Returns fewer only if there
    /// are no more, or if their payloads have [`limits::SEARCH_BYTES_MAX`] bytes.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn instances(
        &self,
        filter: &InstanceFilter,
        after: Option<&TimePosition>,
        limit: usize,
    ) -> Result<Vec<InstanceView>, TableFault> {
        let order = ByTime {
            kind: Kind::Created,
            hub: filter.hub,
            statuses: filter.statuses,
            span: filter.created,
            id_prefix: &filter.id_prefix,
            after,
        };
        page::first(self, &order, limit)
    }

    /// Returns up to `limit` matching ended instances after a position, by completion time and id.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn ended(
        &self,
        filter: &EndedFilter,
        after: Option<&TimePosition>,
        limit: usize,
    ) -> Result<Vec<TimePosition>, TableFault> {
        let order = ByTime {
            kind: Kind::Finished,
            hub: filter.hub,
            statuses: filter.statuses.terminal(),
            span: filter.completed,
            id_prefix: "",
            after,
        };
        let mut merge = Merge::by_time(self, &order)?;
        let mut found = Vec::new();
        while found.len() < limit {
            match merge.next()? {
                Next::Row { key, .. } => {
                    let entry = decode_entry(Kind::Finished, key)?;
                    found.push(TimePosition {
                        at: entry.at,
                        id: entry.id,
                    });
                }
                Next::Unwritten { key, record } => found.extend(order.position(key, record)),
                Next::Paused => {}
                Next::End => break,
            }
        }
        Ok(found)
    }

    /// Returns up to `limit` matching entities after an id, by id. Returns fewer only if there are no more, or if their
    /// states have [`limits::SEARCH_BYTES_MAX`] bytes.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn entities(
        &self,
        query: &EntityQuery,
        after: Option<&InstanceId>,
        limit: usize,
    ) -> Result<Vec<EntityView>, TableFault> {
        let after = after.map(|after| InstanceKey::new(query.hub, after.clone()));
        let order = ById {
            kinds: &[Kind::Entity],
            hub: query.hub,
            id_prefix: &query.id_prefix,
            after: after.as_ref(),
        };
        let mut merge = Merge::by_id(self, &order)?;
        let (mut found, mut bytes) = (Vec::new(), 0);
        while found.len() < limit && bytes < limits::SEARCH_BYTES_MAX {
            let view = match merge.next()? {
                Next::Row { key, value } => {
                    let key = decode_key(Kind::Entity, key)?;
                    let record = Record::decode(&key, Bytes::copy_from_slice(value))?;
                    view_entity(&key, &record, query)
                }
                Next::Unwritten { key, record } => view_entity(key, record, query),
                Next::Paused => None,
                Next::End => break,
            };
            bytes += view.as_ref().map_or(0, EntityView::payload_bytes);
            found.extend(view);
        }
        Ok(found)
    }

    /// Returns up to `limit` keys of instances and entities of a hub after a key, in order.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn keys(
        &self,
        hub: HubId,
        after: Option<&InstanceKey>,
        limit: usize,
    ) -> Result<Vec<InstanceKey>, TableFault> {
        let order = ById {
            kinds: &[Kind::Entity, Kind::Instance],
            hub,
            id_prefix: "",
            after,
        };
        let mut merge = Merge::by_id(self, &order)?;
        let mut found = Vec::new();
        while found.len() < limit {
            match merge.next()? {
                Next::Row { key, .. } => {
                    let kind = Kind::of(key).unwrap_or(Kind::Instance);
                    found.push(decode_key(kind, key)?);
                }
                Next::Unwritten { key, .. } => found.push(key.clone()),
                Next::Paused => {}
                Next::End => break,
            }
        }
        Ok(found)
    }

    /// Returns how many of the first records one command should delete, which is at least one. Deleting reads each record and
    /// removes its spilled rows from the index, so both count against [`ReadBudget::BYTES`]. Payloads that are stored separately
    /// and sealed history count only if the command `reads_payloads`.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn deletion_batch_len(
        &self,
        keys: impl IntoIterator<Item = InstanceKey>,
        reads_payloads: bool,
    ) -> Result<usize, TableFault> {
        let (mut count, mut bytes) = (0, 0);
        for key in keys {
            if bytes >= ReadBudget::BYTES {
                break;
            }
            if let Some((record, read_bytes)) = self.record(&key, reads_payloads)? {
                bytes += read_bytes + record.indexed_rows() * reindexing::ROW_BYTES;
                if reads_payloads {
                    let history = record.as_instance().map(|it| &it.history);
                    bytes += history.filter(|it| it.sealed > 0).map_or(0, |it| it.bytes);
                    bytes += record.removed_bytes();
                }
            }
            count += 1;
        }
        Ok(count)
    }

    /// Returns the instances with these keys. Their payloads may be missing.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn outlines(
        &self,
        keys: impl IntoIterator<Item = InstanceKey>,
    ) -> Result<Vec<InstanceView>, TableFault> {
        let mut views = Vec::new();
        for key in keys {
            let record = self.record(&key, false)?;
            let instance = record.as_ref().and_then(|(it, _)| it.as_instance());
            views.extend(instance.map(|it| InstanceView::of(&key, it).in_short()));
        }
        Ok(views)
    }

    /// Returns a record or its outline, and the number of bytes that were read from the rows for it.
    fn record(
        &self,
        key: &InstanceKey,
        reads_payloads: bool,
    ) -> Result<Option<(Record, u64)>, TableFault> {
        let row = keys::instance::record(key);
        let mut newest_first = self.layers().iter().rev();
        if let Some((_, unwritten)) = newest_first.find_map(|layer| layer.records.get(&row)) {
            return Ok(unwritten.clone().map(|record| (record, 0)));
        }
        let encoded = if reads_payloads {
            self.rows.get(&row)?
        } else {
            self.rows.get_outline(&row)?
        };
        let Some(encoded) = encoded else {
            return Ok(None);
        };
        let bytes = encoded.len() as u64;
        Ok(Some((Record::decode(key, encoded)?, bytes)))
    }

    /// Reads the instance of an entry of the index by creation.
    fn read_indexed(&self, entry: &[u8]) -> Result<InstanceView, TableFault> {
        let named = decode_entry(Kind::Created, entry)?;
        let key = InstanceKey::new(named.hub, named.id);
        let wrong = |reason| fault(format!("index entry of {key:?}"), reason);
        let record = self.rows.get(&keys::instance::record(&key))?;
        let record = record.ok_or_else(|| wrong("the record is missing"))?;
        let record = Record::decode(&key, record)?;
        let mut entries = Derived::of(&record).index_entries(&key);
        match record.as_instance() {
            Some(instance) if entries.any(|right| right == entry) => {
                Ok(InstanceView::of(&key, instance))
            }
            _ => Err(wrong("the record does not match the entry")),
        }
    }
}

fn view_entity(key: &InstanceKey, record: &Record, query: &EntityQuery) -> Option<EntityView> {
    let view = record.as_entity()?.view(key, query.transient)?;
    query.modified.contains(view.modified_at).then_some(view)
}

fn decode_entry(kind: Kind, key: &[u8]) -> Result<keys::index::Entry, TableFault> {
    keys::index::decode(kind, key).map_err(|corrupt| fault("index entry", corrupt))
}

fn decode_key(kind: Kind, key: &[u8]) -> Result<InstanceKey, TableFault> {
    keys::instance::decode(kind, key).map_err(|corrupt| fault("instance", corrupt))
}
