//! Limits how much is read from storage while a partition is locked.
//!
//! A record has a few hundred bytes, or megabytes. So work that passes many records needs a limit in bytes beside its limit in
//! number: 512 large records would keep commands and heartbeats waiting for seconds.

use crate::key::InstanceKey;
use crate::tables::{TableFault, Tables};

/// The bytes that one step of such work may still read. Records in memory cost nothing.
///
/// Replicas have different records in memory, so [`crate::apply()`] must not use it.
#[derive(Clone, Copy, Debug)]
pub struct ReadBudget {
    /// The value of [`Tables::read_bytes`] at which it is spent.
    end: u64,
}

impl ReadBudget {
    /// Bytes after which a step ends. Reading them takes a few milliseconds.
    pub const BYTES: u64 = 2 << 20;

    /// Begins a step.
    #[must_use]
    pub fn begin(tables: &dyn Tables) -> Self {
        Self {
            end: tables.read_bytes() + Self::BYTES,
        }
    }

    /// Returns whether the step has to end. That is never so before its first read, so every step makes progress.
    #[must_use]
    pub fn is_spent(self, tables: &dyn Tables) -> bool {
        tables.read_bytes() >= self.end
    }

    /// Calls `read` for keys in their order, until the budget of a step is spent. Returns for how many it was called.
    ///
    /// # Errors
    /// The first one of `read`.
    pub fn read_some(
        tables: &mut dyn Tables,
        keys: &[InstanceKey],
        mut read: impl FnMut(&mut dyn Tables, &InstanceKey) -> Result<(), TableFault>,
    ) -> Result<usize, TableFault> {
        let budget = Self::begin(tables);
        for (count, key) in keys.iter().enumerate() {
            if budget.is_spent(tables) {
                return Ok(count);
            }
            read(tables, key)?;
        }
        Ok(keys.len())
    }
}

/// Reads the record of an instance or entity into memory, so that a [`ReadBudget`] counts it before a command changes it.
///
/// # Errors
/// [`TableFault`] if the record cannot be read.
pub fn load_record(tables: &mut dyn Tables, key: &InstanceKey) -> Result<(), TableFault> {
    match key.id.is_entity() {
        true => tables.entity(key).map(drop),
        false => tables.instance(key).map(drop),
    }
}
