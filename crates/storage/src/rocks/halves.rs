//! The halves of a partition that is split: two column families without a pointer, which get theirs in one write.

use std::sync::Arc;

use longhaul_engine::TableFault;
use longhaul_types::PartitionId;

use super::{Database, Incarnation, RocksRows};
use crate::rows::{Halves, Rows};

pub(super) struct RocksHalves {
    database: Arc<Database>,
    halves: [Incarnation; 2],
    /// The column families to drop.
    unused: Vec<Incarnation>,
}

impl RocksHalves {
    pub(super) fn create(
        database: Arc<Database>,
        [parent, child]: [PartitionId; 2],
    ) -> Result<Self, TableFault> {
        let mut numbers = database.families.lock();
        let mut create = |partition| {
            let copy = database.next(&mut numbers, partition, database.current(partition)?);
            database.create_copy(copy).map(|()| copy)
        };
        let halves = [create(parent)?, create(child)?];
        drop(numbers);
        Ok(Self {
            database,
            halves,
            unused: halves.into(),
        })
    }
}

impl Halves for RocksHalves {
    fn rows(&self) -> [Arc<dyn Rows>; 2] {
        self.halves.map(|copy| {
            let rows = RocksRows::new(Arc::clone(&self.database), copy);
            super::CHUNKING.wrap(Arc::new(rows))
        })
    }

    fn install(&mut self, with_child: bool) -> Result<(), TableFault> {
        let _numbers = self.database.families.lock();
        let [parent, child] = self.halves;
        let replaced = self.database.current(parent.partition)?;
        let with_child = with_child && self.database.current(child.partition)?.is_none();
        let (used, unused) = self.halves.split_at(1 + usize::from(with_child));
        // If the write fails, it is unknown which are in use. The next start drops the others.
        self.unused.clear();
        self.database.make_current(used)?;
        self.unused = unused.iter().copied().chain(replaced).collect();
        Ok(())
    }
}

impl Drop for RocksHalves {
    fn drop(&mut self) {
        for copy in &self.unused {
            // Errors are ignored, because opening the database drops all column families without a pointer.
            drop(self.database.drop_copy(*copy));
        }
    }
}
