//! Reads single instances without blocking changes of the partition.

use std::sync::Arc;

use longhaul_engine::key::InstanceKey;
use longhaul_engine::tables::TableFault;
use longhaul_engine::view::InstanceView;

use super::PartitionTables;
use super::cache::CachedRecord;
use super::record::Record;
use crate::keys;
use crate::rows::Rows;

/// A pending read of one instance. It returns the instance as of some moment between the creation of this value and
/// [`Reading::view`].
#[must_use = "nothing is read until `view` is called"]
pub struct Reading {
    key: InstanceKey,
    source: Source,
}

enum Source {
    Memory(Option<CachedRecord>),
    Rows(Arc<dyn Rows>),
}

impl PartitionTables {
    /// Prepares the read of an instance, which can then take place on any thread. Copies one pointer if the instance is
    /// in memory, and otherwise does not load it.
    ///
    /// The read includes all entries applied before this call, because a record that is not in memory has been written.
    pub fn read(&self, key: &InstanceKey) -> Reading {
        let source = match self.record_cache.find(key) {
            Some(slot_id) => Source::Memory(self.record_cache.peek(slot_id)),
            None if self.record_cache.has_all() => Source::Memory(None),
            None => Source::Rows(Arc::clone(&self.rows)),
        };
        Reading {
            key: key.clone(),
            source,
        }
    }
}

impl Reading {
    /// Returns the instance as clients see it; `None` if it does not exist. May read from disk.
    ///
    /// # Errors
    /// [`TableFault`] if its row cannot be read.
    pub fn view(self) -> Result<Option<InstanceView>, TableFault> {
        let record = match self.source {
            Source::Memory(cached) => {
                let record = cached.map(|it| it.into_record(&self.key));
                record.transpose()?
            }
            Source::Rows(rows) => {
                let row = rows.get(&keys::instance::record(&self.key))?;
                row.map(|row| Record::decode(&self.key, row)).transpose()?
            }
        };
        let instance = record.as_ref().and_then(Record::as_instance);
        Ok(instance.map(|instance| InstanceView::of(&self.key, instance)))
    }
}
