//! Buffers a completion that a worker sends in several parts.

use std::collections::BTreeMap;

use longhaul_engine::turn::TurnResponse;
use longhaul_types::limits;

/// The parts of one completion exceed [`limits::PARTIAL_COMPLETION_BYTES_MAX`] together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the parts of this completion exceed {} bytes together",
    limits::PARTIAL_COMPLETION_BYTES_MAX
)]
pub struct PartialTooLarge;

/// Parts of one completion, until the last one arrives.
#[derive(Debug, Default)]
pub struct Parts<T> {
    /// Each part with its size in bytes.
    by_index: BTreeMap<i32, (usize, T)>,
}

impl<T> Parts<T> {
    /// Adds a part. Index 0 removes all other parts first. Any other index replaces the part that has it.
    pub fn put(&mut self, index: i32, part: T, bytes: usize) -> Result<(), PartialTooLarge> {
        if index == 0 {
            self.by_index.clear();
        }
        self.by_index.insert(index, (bytes, part));
        let total: usize = self.by_index.values().map(|(bytes, _)| bytes).sum();
        if total > limits::PARTIAL_COMPLETION_BYTES_MAX {
            self.by_index.clear();
            return Err(PartialTooLarge);
        }
        Ok(())
    }

    /// Returns the parts in order. They stay until the completion is committed, because a repeated completion contains
    /// only its last part again.
    pub(crate) fn all(&self) -> impl Iterator<Item = &T> {
        self.by_index.values().map(|(_, part)| part)
    }

    pub(crate) fn clear(&mut self) {
        self.by_index.clear();
    }
}

impl Parts<TurnResponse> {
    /// Merges all parts into one response: the actions of all parts in order, and everything else from the first part.
    pub fn whole(&self) -> Option<TurnResponse> {
        let mut parts = self.all();
        let mut whole = parts.next()?.clone();
        whole
            .actions
            .extend(parts.flat_map(|part| part.actions.iter().cloned()));
        Some(whole)
    }
}
