//! Counts the instances by task hub and status, so that a count reads no records.
//!
//! The counters change together with the records, whether these are in memory or in rows. Each checkpoint writes the
//! counters as of its log entry into the partition's row. If that row lacks them, as old ones do, they are
//! computed from the index when the tables are opened.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_engine::Status;
use longhaul_engine::key::InstanceKey;
use longhaul_engine::tables::TableFault;
use longhaul_types::HubId;

use super::PartitionTables;
use super::cache::{CacheSlot, RecordCache};
use super::running::RunningNames;
use crate::fault::fault;
use crate::keys::{self, Kind};
use crate::records::InstanceCounts;
use crate::rows::Rows;

/// The number of instances by task hub and status.
pub(super) struct Counters {
    counts: InstanceCounts,
    pub(super) names: RunningNames,
    /// The instance that the engine changes at the moment, and the status and name as which it is counted. The new ones are
    /// known at the next access to the tables, because the engine cannot hold the reference to the instance any longer.
    changing: Option<(CacheSlot, Status, Option<Arc<str>>)>,
}

impl Counters {
    /// Creates the counters of rows, in which an earlier checkpoint may have `stored` them.
    pub(super) fn open(
        rows: &dyn Rows,
        stored: Option<InstanceCounts>,
    ) -> Result<Self, TableFault> {
        let counts = match stored {
            Some(counts) => counts,
            None => count_indexed(rows, |_| true)?,
        };
        Ok(Self {
            counts,
            names: RunningNames::default(),
            changing: None,
        })
    }

    /// Counts an instance with another status than before; `None` if it did not exist, or does not exist any longer.
    pub(super) fn replace(&mut self, hub: HubId, before: Option<Status>, after: Option<Status>) {
        if before != after {
            before.inspect(|status| self.counts.remove(hub, *status));
            after.inspect(|status| self.counts.add(hub, *status, 1));
        }
    }

    /// Must be called before the engine gets a record for changing it.
    pub(super) fn begin_change(&mut self, slot_id: CacheSlot, record_cache: &mut RecordCache) {
        if matches!(self.changing, Some((changing, ..)) if changing == slot_id) {
            return;
        }
        self.end_change(record_cache);
        let name = self.name_at(slot_id, record_cache);
        self.changing = record_cache
            .status(slot_id)
            .map(|status| (slot_id, status, name));
    }

    /// Returns the name under which a record in memory is counted as running.
    pub(super) fn name_at(
        &self,
        slot_id: CacheSlot,
        record_cache: &mut RecordCache,
    ) -> Option<Arc<str>> {
        if record_cache.status(slot_id)?.is_terminal() || !self.names.is_counting() {
            return None;
        }
        Some(record_cache.get(slot_id)?.as_instance()?.name.clone())
    }

    /// Counts the instance that the engine has changed last. Must be called before the counts are read, and before the
    /// record is replaced, removed or moved to another slot.
    pub(super) fn end_change(&mut self, record_cache: &RecordCache) {
        if let Some((slot_id, before, name)) = self.changing.take() {
            let key = record_cache.key(slot_id);
            self.replace(key.hub, Some(before), record_cache.status(slot_id));
            let after = self.names.name_of(record_cache.decoded(slot_id));
            self.names.replace(key.hub, name, after);
        }
    }
}

impl PartitionTables {
    /// Returns the number of instances of a hub by status, without statuses that no instance has. Reads no records.
    ///
    /// # Errors
    /// [`TableFault`] if the store is broken.
    pub fn count(&mut self, hub: HubId) -> Result<BTreeMap<Status, u64>, TableFault> {
        match &self.unread {
            Some(fault) => Err(fault.clone()),
            None => Ok(self.counts().of_hub(hub)),
        }
    }

    /// Returns the current counts of all hubs.
    pub(super) fn counts(&mut self) -> &InstanceCounts {
        self.counters.end_change(&self.record_cache);
        &self.counters.counts
    }

    /// Compares the counters with the records in memory and in the rows. Walks the whole index.
    pub(super) fn verify_counts(&mut self) -> Result<(), TableFault> {
        let record_cache = &self.record_cache;
        let mut found = count_indexed(&*self.rows, |key| record_cache.find(key).is_none())?;
        for (key, cached) in record_cache.iter() {
            let record = cached.map(|it| it.into_record(key)).transpose()?;
            if let Some(status) = record.and_then(|record| record.status()) {
                found.add(key.hub, status, 1);
            }
        }
        let counts = self.counts();
        if *counts != found {
            let reason = format!("{counts:?} were counted, but there are {found:?}");
            return Err(fault("instance counts", reason));
        }
        Ok(())
    }
}

/// Counts the instances in the index by creation whose key `is_counted` accepts.
fn count_indexed(
    rows: &dyn Rows,
    is_counted: impl Fn(&InstanceKey) -> bool,
) -> Result<InstanceCounts, TableFault> {
    let mut counts = InstanceCounts::default();
    let view = rows.view()?;
    let mut entries = view.walk(Kind::Created.range())?;
    while let Some((entry, _)) = entries.row() {
        let entry = keys::index::decode(Kind::Created, entry)
            .map_err(|corrupt| fault("index entry", corrupt))?;
        if is_counted(&InstanceKey::new(entry.hub, entry.id)) {
            counts.add(entry.hub, entry.status, 1);
        }
        entries.advance()?;
    }
    Ok(counts)
}
