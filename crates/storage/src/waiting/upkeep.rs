//! Chooses the unchanged records and list rows whose entries a checkpoint derives again.
//!
//! | upkeep | finds them in | resumes after a crash |
//! |---|---|---|
//! | building the index of data from an earlier release | the active markers, then the rows of lists | from a key in the state of the index |
//! | regrouping a class whose task queue has got other tenants | the rows with the old grouping | with those that are left |
//! | turning due starts into ready work | their alarms | likewise |

use longhaul_engine::lists::List;
use longhaul_engine::tables::TableFault;
use longhaul_waiting::Position;

use super::update::{Changes, LISTS};
use super::{Indexer, damaged, reader};
use crate::keys::{self, Kind};
use crate::records::IndexRow;
use crate::rows::RowsView;

/// Building and regrouping pause while a split has the rows of this many slices to copy.
const UNCOPIED_SLICES_MAX: usize = 8;

/// The upkeep that one checkpoint may do.
#[derive(Clone, Copy)]
pub(crate) struct Slice {
    /// Number of rows for each kind of upkeep.
    pub(crate) rows: usize,
    /// Number of changed rows that a split has yet to copy. Their keys are in memory, and the split may pause the partition for them.
    pub(crate) uncopied_rows: usize,
}

impl Indexer {
    /// Adds a slice of each kind of upkeep to the changes of a checkpoint, and moves on to the next slices.
    pub(super) fn add_upkeep(
        &mut self,
        view: &dyn RowsView,
        row: &mut IndexRow,
        slice: Slice,
        changes: &mut Changes<'_>,
    ) -> Result<(), TableFault> {
        if slice.uncopied_rows / UNCOPIED_SLICES_MAX < slice.rows {
            if let Some(from) = row.unbuilt_from.take() {
                row.unbuilt_from = build(view, from, slice.rows, changes)?;
            }
            self.regroup(view, slice.rows, changes)?;
        }
        self.release_starts(view, slice.rows, changes)
    }

    fn regroup(
        &mut self,
        view: &dyn RowsView,
        slice: usize,
        changes: &mut Changes<'_>,
    ) -> Result<(), TableFault> {
        let Some(((first, from), definitions)) =
            self.regroup_from.take().zip(self.definitions.as_deref())
        else {
            return Ok(());
        };
        let mut left = slice;
        // One more than it can pass, so that it knows where to continue.
        for (class, _) in reader::classes(view, first, slice + 1)? {
            let id = class.id();
            let from = if id == first {
                from.clone()
            } else {
                Position::first()
            };
            if left == 0 {
                self.regroup_from = Some((id, from));
                break;
            }
            if class.tenant_key == class.wanted_tenant_key(definitions) {
                left -= 1;
                continue;
            }
            let mut rows = reader::rows(view, id, &from, None, left + 1)?;
            let next = rows.get(left).cloned();
            rows.truncate(left);
            left -= rows.len().max(1);
            for row in rows {
                let (key, number) = row.item(id.hub);
                let changed = changes.entry(key).or_default();
                changed.is_refreshed = true;
                changed
                    .refreshed_rows
                    .extend((number > 0).then_some((List::Activities, number)));
            }
            if let Some(next) = next {
                self.regroup_from = Some((id, next));
                break;
            }
        }
        Ok(())
    }

    fn release_starts(
        &mut self,
        view: &dyn RowsView,
        slice: usize,
        changes: &mut Changes<'_>,
    ) -> Result<(), TableFault> {
        let Some(from) = self.next_start.take_if(|it| it.at <= self.now) else {
            return Ok(());
        };
        for (count, start) in reader::alarms(view, &from, None, slice + 1)?
            .into_iter()
            .enumerate()
        {
            if count == slice || start.at > self.now {
                self.next_start = Some(start);
                break;
            }
            changes.entry(start.key).or_default().is_refreshed = true;
        }
        Ok(())
    }
}

/// Adds the owners of up to `limit` active markers and list rows from a key on. Returns the key of the next one.
fn build(
    view: &dyn RowsView,
    from: Vec<u8>,
    mut limit: usize,
    changes: &mut Changes<'_>,
) -> Result<Option<Vec<u8>>, TableFault> {
    for kind in [Kind::Active, Kind::List] {
        let range = kind.range();
        if from >= range.end {
            continue;
        }
        let mut cursor = view.walk(range.start.max(from.clone())..range.end)?;
        while let Some((key, _)) = cursor.row() {
            if limit == 0 {
                return Ok(Some(key.to_vec()));
            }
            limit -= 1;
            if kind == Kind::Active {
                let owner = keys::instance::decode(kind, key).map_err(damaged)?;
                changes.entry(owner).or_default().is_refreshed = true;
            } else {
                let (owner, list, number) = keys::list::decode(key).map_err(damaged)?;
                if LISTS.contains(&list) {
                    changes
                        .entry(owner)
                        .or_default()
                        .refreshed_rows
                        .insert((list, number));
                }
            }
            cursor.advance()?;
        }
    }
    Ok(None)
}
