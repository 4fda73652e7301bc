//! Snapshots of the rows of one partition replica.
//!
//! A RocksDB snapshot borrows its database. A view may exist longer than the handle that created it, so it owns the
//! snapshot and a reference to the database.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::search::Direction;
use longhaul_engine::tables::TableFault;
use rocksdb::{
    BoundColumnFamily, DBRawIteratorWithThreadMode, DBWithThreadMode, MultiThreaded, ReadOptions,
    SnapshotWithThreadMode,
};
use self_cell::self_cell;

use super::{Database, RocksRows};
use crate::rows::{Cursor, RowsView};

type Db = DBWithThreadMode<MultiThreaded>;
/// The handle keeps a column family readable after it was dropped.
type Snapshot<'a> = (SnapshotWithThreadMode<'a, Db>, Arc<BoundColumnFamily<'a>>);

self_cell! {
    /// A reference to a database, and a snapshot of it.
    struct Moment {
        owner: Arc<Database>,
        #[covariant]
        dependent: Snapshot,
    }
}

/// A snapshot of the rows of one incarnation of a partition.
pub(super) struct RocksView {
    moment: Moment,
    family: String,
}

struct RocksCursor<'a> {
    rows: DBRawIteratorWithThreadMode<'a, Db>,
    view: &'a RocksView,
    direction: Direction,
}

impl RocksView {
    pub(super) fn open(rows: &RocksRows) -> Result<Self, TableFault> {
        Ok(Self {
            moment: Moment::try_new(Arc::clone(&rows.database), |database| {
                database
                    .family(&rows.family)
                    .map(|family| (database.db.snapshot(), family))
            })?,
            family: rows.family.clone(),
        })
    }
}

impl RowsView for RocksView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        let (snapshot, family) = self.moment.borrow_dependent();
        let found = snapshot.get_cf(family, key);
        let found = found.map_err(|error| self.broken(&error))?;
        Ok(found.map(Bytes::from))
    }

    fn walk(&self, range: Range<Vec<u8>>) -> Result<Box<dyn Cursor + '_>, TableFault> {
        self.open_cursor(range, Direction::Forwards)
    }

    fn walk_back(&self, range: Range<Vec<u8>>) -> Result<Box<dyn Cursor + '_>, TableFault> {
        self.open_cursor(range, Direction::Backwards)
    }
}

impl RocksView {
    fn broken(&self, error: &rocksdb::Error) -> TableFault {
        self.moment.borrow_owner().read_failed(&self.family, error)
    }

    fn open_cursor(
        &self,
        range: Range<Vec<u8>>,
        direction: Direction,
    ) -> Result<Box<dyn Cursor + '_>, TableFault> {
        let is_empty = range.is_empty();
        let Range { start, end } = range;
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(start.clone());
        options.set_iterate_upper_bound(end);
        let (snapshot, family) = self.moment.borrow_dependent();
        let mut cursor = RocksCursor {
            rows: snapshot.raw_iterator_cf_opt(family, options),
            view: self,
            direction,
        };
        // For an empty range, the iterator is not positioned, which is equivalent to its end.
        match direction {
            _ if is_empty => {}
            Direction::Forwards => cursor.rows.seek(&start),
            Direction::Backwards => cursor.rows.seek_to_last(),
        }
        cursor.check()?;
        Ok(Box::new(cursor))
    }
}

impl RocksCursor<'_> {
    /// Returns the error of the iterator, if there is one. After an error, the iterator looks as if it were at its end.
    fn check(&self) -> Result<(), TableFault> {
        match self.rows.valid() {
            true => Ok(()),
            false => self.rows.status().map_err(|error| self.view.broken(&error)),
        }
    }
}

impl Cursor for RocksCursor<'_> {
    fn row(&self) -> Option<(&[u8], &[u8])> {
        self.rows.item()
    }

    fn advance(&mut self) -> Result<(), TableFault> {
        if self.rows.valid() {
            match self.direction {
                Direction::Forwards => self.rows.next(),
                Direction::Backwards => self.rows.prev(),
            }
        }
        self.check()
    }
}
