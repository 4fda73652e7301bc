//! Merges ranges of rows and of unwritten changes into one walk.

use std::ops::Range;

use longhaul_engine::key::InstanceKey;
use longhaul_engine::search::Direction;
use longhaul_engine::tables::TableFault;
use longhaul_types::HubId;

use super::layer::Layer;
use super::order::{ById, ByTime, next};
use super::{QuerySnapshot, Record};
use crate::keys::{Kind, index, instance, search, text};
use crate::rows::{Cursor, RowsView};

/// The cost of opening a cursor, in rows. A skip steps over this many rows before it opens a new cursor instead.
const SEEK_EFFORT: usize = 8;

/// A walk over several ranges, merged by their *position*: the part of a key after its first bytes.
///
/// Each position ends with an id. If a layer has a record with this id, it hides the rows and lower layers for it.
pub(super) struct Merge<'a> {
    ranges: Vec<Source<'a>>,
    rows: &'a dyn RowsView,
    layers: &'a [Layer],
    ids: Ids,
    /// Offset of the position in a key.
    position_at: usize,
    /// Offset of the id in a key.
    id_at: usize,
    /// Prefix of the ids that are searched for.
    id_prefix: Vec<u8>,
    /// The range whose row was returned last.
    taken: Option<usize>,
    /// How many rows may be passed before the walk pauses.
    allowance: usize,
    /// The order in which positions are returned.
    direction: Direction,
}

/// A range of the rows, or of a layer over them.
struct Source<'a> {
    cursor: Box<dyn Cursor + 'a>,
    keys: Range<Vec<u8>>,
    /// Level of the range: 0 for rows, then 1 and 2 for the layers. Layers of higher levels hide it.
    level: usize,
}

/// How to derive the key of a record's row from a walked key.
enum Ids {
    /// It is the walked key itself.
    Keys,
    /// It is this prefix, followed by the id.
    Behind([u8; instance::HUB_LEN]),
}

/// The next step of a walk.
pub(super) enum Next<'m> {
    Row {
        key: &'m [u8],
        value: &'m [u8],
    },
    Unwritten {
        key: &'m InstanceKey,
        record: &'m Record,
    },
    /// The allowance is used up.
    Paused,
    End,
}

impl<'a> Merge<'a> {
    fn over_times(look: &'a QuerySnapshot, order: &ByTime<'_>, direction: Direction) -> Self {
        let mut merge = Self {
            ranges: Vec::new(),
            rows: &*look.rows,
            layers: look.layers(),
            ids: Ids::Behind(instance::hub(Kind::Instance, order.hub)),
            position_at: index::LANE_LEN,
            id_at: index::LANE_LEN + index::TIME_LEN,
            id_prefix: Vec::new(),
            taken: None,
            allowance: usize::MAX,
            direction,
        };
        text::put_prefix(order.id_prefix, &mut merge.id_prefix);
        merge
    }

    /// Creates a walk in descending order, which begins below `order.after`.
    pub(super) fn by_time_back(
        look: &'a QuerySnapshot,
        order: &ByTime<'_>,
    ) -> Result<Self, TableFault> {
        let ranges = order.statuses.iter().map(|status| order.range_back(status));
        let mut merge = Self::over_times(look, order, Direction::Backwards);
        for range in ranges.filter(|range| !range.is_empty()) {
            merge.add(0, &range, look.rows.walk_back(range.clone())?);
            for (layer, level) in merge.layers.iter().zip(1..) {
                merge.add(
                    level,
                    &range,
                    Box::new(layer.entries.walk_back(range.clone())),
                );
            }
        }
        Ok(merge)
    }

    pub(super) fn by_time(look: &'a QuerySnapshot, order: &ByTime<'_>) -> Result<Self, TableFault> {
        let ranges = order.statuses.iter().map(|status| order.range(status));
        let mut merge = Self::over_times(look, order, Direction::Forwards);
        for range in ranges.filter(|range| !range.is_empty()) {
            merge.add(0, &range, look.rows.walk(range.clone())?);
            for (layer, level) in merge.layers.iter().zip(1..) {
                merge.add(level, &range, Box::new(layer.entries.walk(range.clone())));
            }
        }
        Ok(merge)
    }

    pub(super) fn by_id(look: &'a QuerySnapshot, order: &ById<'_>) -> Result<Self, TableFault> {
        let ranges = order.kinds.iter().map(|kind| order.range(*kind));
        let mut merge = Self {
            ranges: Vec::new(),
            rows: &*look.rows,
            layers: look.layers(),
            ids: Ids::Keys,
            position_at: instance::HUB_LEN,
            id_at: instance::HUB_LEN,
            id_prefix: Vec::new(),
            taken: None,
            allowance: usize::MAX,
            direction: Direction::Forwards,
        };
        for range in ranges.filter(|range| !range.is_empty()) {
            merge.add(0, &range, look.rows.walk(range.clone())?);
            for (layer, level) in merge.layers.iter().zip(1..) {
                merge.add(level, &range, Box::new(layer.records.walk(range.clone())));
            }
        }
        Ok(merge)
    }

    /// Creates a walk over the records of the instances with an ID prefix.
    pub(super) fn by_id_prefix(
        look: &'a QuerySnapshot,
        hub: HubId,
        id_prefix: &str,
    ) -> Result<Self, TableFault> {
        let order = ById {
            kinds: &[Kind::Instance],
            hub,
            id_prefix,
            after: None,
        };
        Self::by_id(look, &order)
    }

    /// Creates a walk from `position` over ranges of the search index, each within one lane. It ignores unwritten changes.
    pub(super) fn by_term(
        look: &'a QuerySnapshot,
        ranges: &[Range<Vec<u8>>],
        position: &[u8],
        direction: Direction,
    ) -> Result<Self, TableFault> {
        let mut merge = Self {
            ranges: Vec::new(),
            rows: &*look.rows,
            layers: &[],
            ids: Ids::Keys,
            position_at: search::LANE_LEN,
            id_at: search::LANE_LEN + index::TIME_LEN,
            id_prefix: Vec::new(),
            taken: None,
            allowance: usize::MAX,
            direction,
        };
        for range in ranges {
            merge.add_rows_from(range.clone(), position)?;
        }
        Ok(merge)
    }

    fn add(&mut self, level: usize, keys: &Range<Vec<u8>>, cursor: Box<dyn Cursor + 'a>) {
        if cursor.row().is_some() {
            self.ranges.push(Source {
                cursor,
                keys: keys.clone(),
                level,
            });
        }
    }

    /// Adds the rows of a range that are at or beyond `position`.
    fn add_rows_from(&mut self, keys: Range<Vec<u8>>, position: &[u8]) -> Result<(), TableFault> {
        let key = [&keys.start[..self.position_at], position].concat();
        let keys = match self.direction {
            Direction::Forwards => key.max(keys.start)..keys.end,
            Direction::Backwards => keys.start..next(key).min(keys.end),
        };
        if keys.start < keys.end {
            let rows = self.rows;
            let cursor = match self.direction {
                Direction::Forwards => rows.walk(keys.clone())?,
                Direction::Backwards => rows.walk_back(keys.clone())?,
            };
            self.add(0, &keys, cursor);
        }
        Ok(())
    }

    /// Returns the first position that the walk has not passed, or `None` at the end.
    pub(super) fn next_position(&mut self) -> Result<Option<Vec<u8>>, TableFault> {
        self.pass_taken()?;
        let key = self.first().map(|first| self.ranges[first].key());
        Ok(key.map(|key| behind(key, self.position_at).to_vec()))
    }

    /// Skips the rows before `position`, but no unwritten changes. Returns the effort, in rows.
    pub(super) fn skip_rows_to(&mut self, position: &[u8]) -> Result<usize, TableFault> {
        self.pass_taken()?;
        let mut effort = 0;
        for mut source in std::mem::take(&mut self.ranges) {
            let mut steps = 0;
            while steps < SEEK_EFFORT && self.has_row_before(&source, position) {
                source.cursor.advance()?;
                steps += 1;
            }
            effort += steps;
            if self.has_row_before(&source, position) {
                effort += SEEK_EFFORT;
                self.add_rows_from(source.keys, position)?;
            } else if source.cursor.row().is_some() {
                self.ranges.push(source);
            }
        }
        Ok(effort)
    }

    /// Skips all remaining rows, but no unwritten changes.
    pub(super) fn skip_all_rows(&mut self) -> Result<(), TableFault> {
        self.pass_taken()?;
        self.ranges.retain(|source| source.level > 0);
        Ok(())
    }

    fn has_row_before(&self, source: &Source<'a>, position: &[u8]) -> bool {
        let row = source.cursor.row().filter(|_| source.level == 0);
        row.is_some_and(|(key, _)| match self.direction {
            Direction::Forwards => behind(key, self.position_at) < position,
            Direction::Backwards => behind(key, self.position_at) > position,
        })
    }

    /// Sets the number of rows that the walk may pass before it pauses, including those that it returns. It is
    /// unlimited at first.
    pub(super) fn allow(&mut self, rows: usize) {
        self.allowance = rows;
    }

    /// Returns the next step. A returned row is valid until the next call.
    pub(super) fn next(&mut self) -> Result<Next<'_>, TableFault> {
        self.pass_taken()?;
        while let Some(first) = self.first() {
            if self.allowance == 0 {
                return Ok(Next::Paused);
            }
            self.allowance -= 1;
            if self.is_match(first) {
                self.taken = Some(first);
                return Ok(self.current(first));
            }
            self.pass(first)?;
        }
        Ok(Next::End)
    }

    /// Returns the range whose row comes first.
    fn first(&self) -> Option<usize> {
        let sources = self.ranges.iter().enumerate();
        let order = |a: &Source<'a>, b: &Source<'a>| {
            behind(a.key(), self.position_at).cmp(behind(b.key(), self.position_at))
        };
        let first = match self.direction {
            Direction::Forwards => sources.min_by(|(_, a), (_, b)| order(a, b)),
            Direction::Backwards => sources.max_by(|(_, a), (_, b)| order(a, b)),
        };
        first.map(|(range, _)| range)
    }

    fn pass_taken(&mut self) -> Result<(), TableFault> {
        self.taken.take().map_or(Ok(()), |taken| self.pass(taken))
    }

    fn pass(&mut self, range: usize) -> Result<(), TableFault> {
        let cursor = &mut self.ranges[range].cursor;
        cursor.advance()?;
        if cursor.row().is_none() {
            self.ranges.swap_remove(range);
        }
        Ok(())
    }

    /// Returns whether the row of this range matches the prefix and is the current state of its id.
    fn is_match(&self, range: usize) -> bool {
        let source = &self.ranges[range];
        let key = source.key();
        if !behind(key, self.id_at).starts_with(&self.id_prefix) {
            return false;
        }
        let record = self.record_key(key);
        let mut above = self.layers[source.level..].iter();
        let is_covered = above.any(|layer| layer.records.get(&record).is_some());
        let is_removed = || matches!(self.unwritten(source), Some((_, None)));
        !is_covered && !is_removed()
    }

    fn current(&self, range: usize) -> Next<'_> {
        let source = &self.ranges[range];
        if let Some((key, Some(record))) = self.unwritten(source) {
            return Next::Unwritten { key, record };
        }
        let (key, value) = source
            .cursor
            .row()
            .expect("ranges without one are left out");
        Next::Row { key, value }
    }

    /// Returns the change in the source's layer for the current id; `None` if the source is a range of rows.
    fn unwritten(&self, source: &Source<'a>) -> Option<&'a (InstanceKey, Option<Record>)> {
        let layer = &self.layers[source.level.checked_sub(1)?];
        layer.records.get(&self.record_key(source.key()))
    }

    fn record_key(&self, key: &[u8]) -> Vec<u8> {
        match self.ids {
            Ids::Keys => key.to_vec(),
            Ids::Behind(begin) => [&begin, behind(key, self.id_at)].concat(),
        }
    }
}

impl Source<'_> {
    fn key(&self) -> &[u8] {
        self.cursor.row().map_or(&[], |(key, _)| key)
    }
}

/// Returns the bytes of a key from `at` on; none if the key is malformed.
fn behind(key: &[u8], at: usize) -> &[u8] {
    key.get(at..).unwrap_or_default()
}
