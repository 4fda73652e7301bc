//! Limits the batches of entities whose last batch has not been committed.
//!
//! ```text
//!   lost, abandoned, or older than this leader:   1, 2, 4 … operations, until the queue is empty
//!   outcome rejected:                              its operations and the next one singly, then 2, 4 …
//! ```
//!
//! A batch is committed as a whole. So a worker that never lives long enough for one would otherwise make no progress, and one
//! operation that cannot be committed would fail all others.

use foldhash::HashMap;
use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_types::limits::ENTITY_BATCH_OPERATIONS_MAX;

/// The limits of entities that have operations ready. Most entities have none.
#[derive(Debug, Default)]
pub(crate) struct BatchLimits(HashMap<InstanceKey, Limit>);

#[derive(Clone, Copy, Debug)]
enum Limit {
    /// This number of batches have one operation each.
    Singly(usize),
    /// The next batch has at most this number of operations.
    Growing(usize),
}

impl BatchLimits {
    /// Returns the maximum number of operations in the entity's next batch.
    pub(crate) fn of(&self, key: &InstanceKey) -> usize {
        match self.0.get(key) {
            Some(Limit::Singly(_)) => 1,
            Some(Limit::Growing(operations)) => *operations,
            None => ENTITY_BATCH_OPERATIONS_MAX,
        }
    }

    /// Returns how many operations the entity's next batch would have at most if it were taken now; at least one.
    pub(crate) fn next_size(
        &self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<u16, TableFault> {
        let due = tables.entity(key)?.map_or(0, |it| {
            if it.lock.is_some() {
                it.owner_lane.len()
            } else {
                it.backlog()
            }
        });
        Ok(u16::try_from(due.clamp(1, self.of(key))).unwrap_or(u16::MAX))
    }

    /// Begins again with one operation, because a batch has come back or may have been lost.
    pub(crate) fn shrink(&mut self, key: &InstanceKey) {
        self.run_singly(key, 1);
    }

    /// Hands out the operations of a rejected batch singly, to find those that are at fault. The next operation is included, because
    /// it is likely to fail, too, and would run twice in a larger batch.
    pub(crate) fn isolate(&mut self, key: &InstanceKey, operations: usize) {
        self.run_singly(key, operations + 1);
    }

    fn run_singly(&mut self, key: &InstanceKey, operations: usize) {
        let left = match self.0.get(key) {
            Some(Limit::Singly(left)) => operations.max(*left),
            Some(Limit::Growing(_)) | None => operations,
        };
        self.0.insert(key.clone(), Limit::Singly(left));
    }

    /// Follows the commit of a batch after which more operations are ready.
    pub(crate) fn grow(&mut self, key: &InstanceKey) {
        let Some(limit) = self.0.get_mut(key) else {
            return;
        };
        *limit = match *limit {
            Limit::Singly(1) => Limit::Growing(2),
            Limit::Singly(left) => Limit::Singly(left - 1),
            Limit::Growing(operations) if 2 * operations < ENTITY_BATCH_OPERATIONS_MAX => {
                Limit::Growing(2 * operations)
            }
            Limit::Growing(_) => return self.remove(key),
        };
    }

    /// Removes the limit of an entity that has no operation ready.
    pub(crate) fn remove(&mut self, key: &InstanceKey) {
        self.0.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use longhaul_types::{HubId, InstanceId};

    use super::*;

    fn key(id: &str) -> InstanceKey {
        InstanceKey::new(HubId(1), InstanceId::trusted(id))
    }

    /// Returns the sizes of the next batches, if all of them are committed.
    fn sizes<const N: usize>(limits: &mut BatchLimits) -> [usize; N] {
        std::array::from_fn(|_| {
            let size = limits.of(&key("@a@1"));
            limits.grow(&key("@a@1"));
            size
        })
    }

    #[test]
    fn batches_double_from_one_operation_until_the_limit_is_forgotten() {
        let mut limits = BatchLimits::default();
        limits.shrink(&key("@a@1"));
        assert_eq!(limits.of(&key("@a@2")), 1_000);
        assert_eq!(sizes(&mut limits), [1, 2, 4]);
        limits.shrink(&key("@a@1"));
        assert_eq!(
            sizes(&mut limits),
            [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_000]
        );
        assert!(limits.0.is_empty());
    }

    #[test]
    fn neither_a_loss_nor_a_further_rejection_shortens_an_isolation() {
        let mut limits = BatchLimits::default();
        limits.isolate(&key("@a@1"), 3);
        limits.shrink(&key("@a@1"));
        limits.isolate(&key("@a@1"), 1);
        assert_eq!(sizes(&mut limits), [1, 1, 1, 1, 2, 4]);
    }
}
