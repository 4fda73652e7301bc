//! Reads committed entries for a backup, and keeps them until it has them.

use std::io;
use std::ops::RangeInclusive;

use bytes::Bytes;
use longhaul_wal::GroupLog;

use super::Group;
use crate::codec;
use crate::types::{Content, EntryPayload};

/// Reads the first entries of `range`: about `bytes_max`, and at least one. Each has its commands, or nothing if it is an entry
/// of Raft itself. Returns none if the first one is not in the log. Blocks.
///
/// # Errors
/// The log is damaged, or was purged meanwhile.
pub fn read_commands(
    log: &GroupLog,
    range: RangeInclusive<u64>,
    bytes_max: u64,
) -> io::Result<Vec<Bytes>> {
    let entries = log.read_first(range.clone(), bytes_max)?;
    let consecutive = range
        .zip(entries)
        .take_while(|(index, it)| it.index == *index);
    consecutive
        .map(|(_, entry)| match codec::decode_payload(entry.payload)? {
            EntryPayload::Normal(Content::Commands(commands)) => Ok(commands),
            _ => Ok(Bytes::new()),
        })
        .collect()
}

impl Group {
    /// Keeps all entries after `index` from now on, unless a snapshot replaces the log. With `u64::MAX`, a
    /// backup needs none.
    pub fn keep_for_backup(&self, index: u64) {
        *self.0.kept_after.lock() = index;
    }

    /// Returns the index after which entries are kept for a backup.
    #[must_use]
    pub fn kept_after(&self) -> u64 {
        *self.0.kept_after.lock()
    }

    /// Returns the index up to which entries are needed by nothing but a backup or another replica.
    #[must_use]
    pub fn purgeable(&self) -> Option<u64> {
        *self.0.purgeable.lock()
    }
}
