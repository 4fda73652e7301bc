//! Reads ranges of the index of waiting work.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::tables::TableFault;
use longhaul_types::HubId;
use longhaul_waiting::{Alarm, ClassId, Group, Index, Position, RowClass};

use super::damaged;
use crate::keys::{self, Kind, waiting};
use crate::records::{self, Corrupt};
use crate::rows::{Rows, RowsView};

/// The index in the rows of a partition replica.
pub(crate) struct StoredIndex(pub(crate) Arc<dyn Rows>);

impl fmt::Debug for StoredIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StoredIndex")
    }
}

impl Index for StoredIndex {
    fn classes(&self) -> Result<Vec<(RowClass, u64)>, TableFault> {
        classes(&*self.0.view()?, ClassId::FIRST, usize::MAX)
    }

    fn rows(
        &self,
        class: ClassId,
        from: &Position,
        group: Option<&Group>,
        limit: usize,
    ) -> Result<Vec<Position>, TableFault> {
        rows(&*self.0.view()?, class, from, group, limit)
    }

    fn count_groups(
        &self,
        class: ClassId,
        only: Option<&Group>,
        visit: &mut dyn FnMut(Group, u64),
    ) -> Result<(), TableFault> {
        let view = self.0.view()?;
        let from = Position::before(only.cloned().unwrap_or_default());
        let mut cursor = view.walk(range_of_rows(class, &from, only))?;
        while let Some((first, _)) = cursor.row() {
            let group = waiting::decode_row(first).map_err(damaged)?.1.group;
            let end = waiting::row(class, &Position::after(group.clone()));
            let mut count = 0;
            while cursor
                .row()
                .is_some_and(|(key, _)| count == 0 || key < &end[..])
            {
                count += 1;
                cursor.advance()?;
            }
            visit(group, count);
        }
        Ok(())
    }

    fn alarms(
        &self,
        from: &Alarm,
        end: Option<&Alarm>,
        limit: usize,
    ) -> Result<Vec<Alarm>, TableFault> {
        alarms(&*self.0.view()?, from, end, limit)
    }
}

/// Returns up to `limit` classes from an id on, each with the number of its rows.
pub(crate) fn classes(
    view: &dyn RowsView,
    from: ClassId,
    limit: usize,
) -> Result<Vec<(RowClass, u64)>, TableFault> {
    let range = waiting::class(Kind::Class, from)..Kind::Class.range().end;
    read(view, range, limit, decode_class)
}

/// Returns the classes of a task hub, each with the number of its rows.
pub(crate) fn classes_of_hub(
    view: &dyn RowsView,
    hub: HubId,
) -> Result<Vec<(RowClass, u64)>, TableFault> {
    let [first, last] = [0, u64::MAX].map(|hash| {
        waiting::groupings(ClassId {
            hub,
            hash,
            grouping: 0,
        })
    });
    read(view, first..end_of(&last), usize::MAX, decode_class)
}

/// Returns the first row of a class that is wanted.
pub(crate) fn find_row(
    view: &dyn RowsView,
    class: ClassId,
    is_wanted: impl Fn(&Position) -> bool,
) -> Result<Option<Position>, TableFault> {
    let mut cursor = view.walk(range_of_rows(class, &Position::first(), None))?;
    while let Some((key, _)) = cursor.row() {
        let (_, position) = waiting::decode_row(key).map_err(damaged)?;
        if is_wanted(&position) {
            return Ok(Some(position));
        }
        cursor.advance()?;
    }
    Ok(None)
}

/// Returns the classes that differ from this one at most in their grouping, each with the number of its rows.
pub(super) fn groupings(
    view: &dyn RowsView,
    of: ClassId,
) -> Result<Vec<(RowClass, u64)>, TableFault> {
    let prefix = waiting::groupings(of);
    let end = end_of(&prefix);
    read(view, prefix..end, usize::MAX, decode_class)
}

/// As [`Index::rows`].
pub(super) fn rows(
    view: &dyn RowsView,
    class: ClassId,
    from: &Position,
    group: Option<&Group>,
    limit: usize,
) -> Result<Vec<Position>, TableFault> {
    let range = range_of_rows(class, from, group);
    read(view, range, limit, |key, _| Ok(waiting::decode_row(key)?.1))
}

/// As [`Index::alarms`].
pub(super) fn alarms(
    view: &dyn RowsView,
    from: &Alarm,
    end: Option<&Alarm>,
    limit: usize,
) -> Result<Vec<Alarm>, TableFault> {
    let end = end.map_or_else(|| end_of(&waiting::alarms(from.kind)), waiting::alarm);
    let range = waiting::alarm(from)..end;
    read(view, range, limit, |key, _| waiting::decode_alarm(key))
}

fn range_of_rows(class: ClassId, from: &Position, group: Option<&Group>) -> Range<Vec<u8>> {
    let end = match group {
        Some(group) => waiting::row(class, &Position::after(group.clone())),
        None => end_of(&waiting::class(Kind::Waiting, class)),
    };
    waiting::row(class, from)..end
}

fn decode_class(key: &[u8], value: &[u8]) -> Result<(RowClass, u64), Corrupt> {
    let (id, _) = waiting::decode_class(Kind::Class, key)?;
    records::decode_class(id.hub, Bytes::copy_from_slice(value))
}

fn end_of(prefix: &[u8]) -> Vec<u8> {
    keys::end_of(prefix).expect("the prefix begins with a letter")
}

/// Decodes up to `limit` rows of a range. Does not move beyond the last of them, because that may pass many removed rows.
fn read<T>(
    view: &dyn RowsView,
    range: Range<Vec<u8>>,
    limit: usize,
    decode: impl Fn(&[u8], &[u8]) -> Result<T, Corrupt>,
) -> Result<Vec<T>, TableFault> {
    let (mut cursor, mut found) = (view.walk(range)?, Vec::new());
    while let Some((key, value)) = cursor.row().filter(|_| found.len() < limit) {
        found.push(decode(key, value).map_err(damaged)?);
        if found.len() < limit {
            cursor.advance()?;
        }
    }
    Ok(found)
}

/// Calls `visit` for all rows whose keys begin with a prefix. Returns their number.
pub(super) fn visit_all(
    view: &dyn RowsView,
    prefix: &[u8],
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), TableFault>,
) -> Result<u64, TableFault> {
    let (mut cursor, mut count) = (view.walk(prefix.to_vec()..end_of(prefix))?, 0);
    while let Some((key, value)) = cursor.row() {
        visit(key, value)?;
        count += 1;
        cursor.advance()?;
    }
    Ok(count)
}
