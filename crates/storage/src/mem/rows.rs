//! Rows of one partition replica in memory.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::tables::TableFault;
use parking_lot::{MappedRwLockReadGuard, MappedRwLockWriteGuard};
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::fault::fault;
use crate::rows::{Cursor, Operation, Row, RowBatch, Rows, RowsView};

/// Rows of one partition replica in memory.
pub struct MemRows {
    /// `None` after the rows were replaced or removed. Copied before a change if there are views of them.
    layers: RwLock<Option<Arc<Layers>>>,
}

/// A snapshot of the rows.
struct MemView(Arc<Layers>);

struct MemCursor<'a> {
    row: Option<Row>,
    rest: Box<dyn Iterator<Item = Row> + 'a>,
}

/// The durable rows, and the changes since the last flush.
#[derive(Clone, Default)]
struct Layers {
    durable: BTreeMap<Vec<u8>, Bytes>,
    /// `None` if the row was removed.
    fresh: BTreeMap<Vec<u8>, Option<Bytes>>,
}

impl MemRows {
    /// Creates rows that are durable.
    pub(super) fn of(durable: BTreeMap<Vec<u8>, Bytes>) -> Self {
        let layers = Layers {
            durable,
            fresh: BTreeMap::new(),
        };
        Self {
            layers: RwLock::new(Some(Arc::new(layers))),
        }
    }

    /// Removes everything that was not flushed.
    pub(super) fn crash(&self) {
        if let Some(layers) = &mut *self.layers.write() {
            Arc::make_mut(layers).fresh.clear();
        }
    }

    /// Makes all later operations fail, because the rows were replaced or removed.
    pub(super) fn retire(&self) {
        *self.layers.write() = None;
    }

    fn read(&self) -> Result<MappedRwLockReadGuard<'_, Arc<Layers>>, TableFault> {
        RwLockReadGuard::try_map(self.layers.read(), Option::as_ref).map_err(|_| self.retired())
    }

    fn change(&self) -> Result<MappedRwLockWriteGuard<'_, Layers>, TableFault> {
        let layers = RwLockWriteGuard::try_map(self.layers.write(), |layers| {
            layers.as_mut().map(Arc::make_mut)
        });
        layers.map_err(|_| self.retired())
    }

    fn retired(&self) -> TableFault {
        fault("memory", "these rows were replaced or removed")
    }
}

impl Rows for MemRows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        Ok(self.read()?.get(key))
    }

    fn get_durable(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        Ok(self.read()?.durable.get(key).cloned())
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Row>, TableFault> {
        let from = match after {
            Some(after) if after >= prefix => Bound::Excluded(after),
            _ => Bound::Included(prefix),
        };
        Ok(self
            .read()?
            .range((from, Bound::Unbounded))
            .take_while(|(key, _)| key.starts_with(prefix))
            .take(limit)
            .collect())
    }

    fn view(&self) -> Result<Box<dyn RowsView>, TableFault> {
        Ok(Box::new(MemView(Arc::clone(&*self.read()?))))
    }

    fn write(&self, batch: RowBatch) -> Result<(), TableFault> {
        let mut layers = self.change()?;
        for operation in batch.operations() {
            layers.perform(operation);
        }
        Ok(())
    }

    fn flush(&self) -> Result<(), TableFault> {
        let mut layers = self.change()?;
        let Layers { durable, fresh } = &mut *layers;
        for (key, value) in std::mem::take(fresh) {
            match value {
                Some(value) => drop(durable.insert(key, value)),
                None => drop(durable.remove(&key)),
            }
        }
        Ok(())
    }
}

impl RowsView for MemView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableFault> {
        Ok(self.0.get(key))
    }

    fn walk(&self, range: Range<Vec<u8>>) -> Result<Box<dyn Cursor + '_>, TableFault> {
        Ok(Box::new(MemCursor::over(self.rows(&range))))
    }

    fn walk_back(&self, range: Range<Vec<u8>>) -> Result<Box<dyn Cursor + '_>, TableFault> {
        let rows: Vec<Row> = self.rows(&range).collect();
        Ok(Box::new(MemCursor::over(rows.into_iter().rev())))
    }
}

impl MemView {
    fn rows<'a>(&'a self, range: &Range<Vec<u8>>) -> impl Iterator<Item = Row> + use<'a> {
        let rows = (!range.is_empty()).then(|| {
            let from = Bound::Included(&range.start[..]);
            self.0.range((from, Bound::Excluded(&range.end[..])))
        });
        rows.into_iter().flatten()
    }
}

impl<'a> MemCursor<'a> {
    fn over(mut rows: impl Iterator<Item = Row> + 'a) -> Self {
        Self {
            row: rows.next(),
            rest: Box::new(rows),
        }
    }
}

impl Cursor for MemCursor<'_> {
    fn row(&self) -> Option<(&[u8], &[u8])> {
        self.row.as_ref().map(|(key, value)| (&key[..], &value[..]))
    }

    fn advance(&mut self) -> Result<(), TableFault> {
        self.row = self.rest.next();
        Ok(())
    }
}

impl Layers {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        match self.fresh.get(key) {
            Some(fresh) => fresh.clone(),
            None => self.durable.get(key).cloned(),
        }
    }

    fn perform(&mut self, operation: Operation<'_>) {
        match operation {
            Operation::Put { key, value } => {
                self.fresh
                    .insert(key.to_vec(), Some(Bytes::copy_from_slice(value)));
            }
            Operation::Delete { key } => {
                self.fresh.insert(key.to_vec(), None);
            }
            Operation::DeleteRange { from, to } => {
                let range = (Bound::Included(from), Bound::Excluded(to));
                let stored: Vec<Vec<u8>> = self
                    .durable
                    .range::<[u8], _>(range)
                    .map(|(key, _)| key.clone())
                    .collect();
                self.fresh.extend(stored.into_iter().map(|key| (key, None)));
                self.fresh
                    .range_mut::<[u8], _>(range)
                    .for_each(|(_, value)| *value = None);
            }
        }
    }

    /// Returns the rows of a range in order. The end of the range must not be before its start.
    fn range<'a>(
        &'a self,
        range: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> impl Iterator<Item = Row> + use<'a> {
        let mut durable = self.durable.range::<[u8], _>(range).peekable();
        let mut fresh = self.fresh.range::<[u8], _>(range).peekable();
        std::iter::from_fn(move || {
            loop {
                let key = match (durable.peek(), fresh.peek()) {
                    (None, None) => return None,
                    (Some((key, _)), None) | (None, Some((key, _))) => *key,
                    (Some((durable, _)), Some((fresh, _))) => (*durable).min(*fresh),
                };
                let below = durable
                    .next_if(|(durable, _)| *durable == key)
                    .map(|(_, value)| value);
                let value = match fresh.next_if(|(fresh, _)| *fresh == key) {
                    Some((_, fresh)) => fresh.as_ref(),
                    None => below,
                };
                if let Some(value) = value {
                    return Some((Bytes::copy_from_slice(key), value.clone()));
                }
            }
        })
    }
}
