//! Reads instances without their payloads, so that purging them is cheap.
//!
//! An outline stays outside the cache, where commands would mistake it for the whole record. It cannot go stale, because a record
//! must be loaded before it can change, and loading it discards the outline.

use bytes::Bytes;
use longhaul_engine::{InstanceKey, TableFault};

use super::PartitionTables;
use super::record::Record;
use crate::keys;

/// A record that is not in the cache, and whose payloads may be missing.
pub(super) struct Outline {
    key: InstanceKey,
    encoded: Bytes,
    record: Record,
}

impl PartitionTables {
    /// Returns the whole record if it is in memory, and otherwise its outline.
    pub(super) fn record_outline(
        &mut self,
        key: &InstanceKey,
    ) -> Result<Option<&Record>, TableFault> {
        if self.record_cache.has_all()
            || self.record_cache.find_again(key).is_some()
            || self.prefetched.contains_key(key)
        {
            return self.record(key);
        }
        if self.outline.as_ref().is_none_or(|it| it.key != *key) {
            self.outline = self.read_outline(key)?;
        }
        Ok(self.outline.as_ref().map(|it| &it.record))
    }

    fn read_outline(&mut self, key: &InstanceKey) -> Result<Option<Outline>, TableFault> {
        let encoded = if let Some(encoded) = self.prefetched_outlines.remove(key) {
            encoded
        } else if let Some(encoded) = self.rows.get_outline(&keys::instance::record(key))? {
            self.read_bytes += encoded.len() as u64;
            encoded
        } else {
            return Ok(None);
        };
        Ok(Some(Outline {
            key: key.clone(),
            record: Record::decode(key, encoded.clone())?,
            encoded,
        }))
    }

    /// Discards the outline of a record that is being loaded.
    pub(super) fn discard_outline(&mut self, key: &InstanceKey) {
        self.outline.take_if(|it| it.key == *key);
        self.prefetched_outlines.remove(key);
    }

    /// Moves a record's outline into the cache, if it has been read. The caller must remove the record immediately.
    pub(super) fn load_outline_for_removal(&mut self, key: &InstanceKey) {
        if let Some(outline) = self.outline.take_if(|it| it.key == *key) {
            self.record_cache
                .load_outline(outline.key, outline.encoded, outline.record);
        }
    }
}
