//! Keeps the [index of waiting work](longhaul_waiting) in the rows.
//!
//! ```text
//!   checkpoint ─┬─ changed records and list rows ─────────────────┐
//!               └─ a slice of upkeep: build, regroup, due starts ─┴─► update ─► rows of the same batch, and a report
//! ```
//!
//! The index is derived, and not part of the replicated state: replicas build and regroup it at their own pace. It exists from
//! [`Indexer::LEVEL_MIN`] on.

mod reader;
#[cfg(test)]
mod tests;
mod update;
mod upkeep;
mod verify;

use std::sync::Arc;

use longhaul_engine::tables::TableFault;
use longhaul_types::{FeatureLevel, Timestamp};
use longhaul_waiting::{
    Alarm, AlarmKind, ClassId, Definitions, IndexState, Position, Report, VERSION,
};

pub(crate) use self::reader::{StoredIndex, classes, classes_of_hub, find_row};
use self::update::Update;
pub(crate) use self::update::{Changes, LISTS, read_list_row, read_record, visit_list};
pub(crate) use self::upkeep::Slice;
pub(crate) use self::verify::verify;
use crate::fault::fault;
use crate::keys::{self, Kind};
use crate::records::{self, IndexRow};
use crate::rows::{RowBatch, Rows};

/// Default number of the rows that each kind of upkeep handles in one checkpoint.
pub const SLICE_ROWS: usize = 2_048;

/// The state of a partition's index between checkpoints.
#[derive(Clone)]
pub(crate) struct Indexer {
    /// `None` while the rows have no index.
    row: Option<IndexRow>,
    /// No scheduled start is before it; `None` if there is none.
    next_start: Option<Alarm>,
    /// Where the search for rows with an outdated grouping continues.
    regroup_from: Option<(ClassId, Position)>,
    /// The real time, by which scheduled starts are due.
    now: Timestamp,
    /// `None` while they are unknown. Classes keep their grouping meanwhile.
    definitions: Option<Arc<Definitions>>,
}

impl Indexer {
    /// The level from which checkpoints maintain the index. Rows below it must have none: they can reach a node of the previous
    /// release, which would leave the index stale until the level rises, and then trust it.
    pub(crate) const LEVEL_MIN: FeatureLevel = FeatureLevel::V0_4;

    /// Reads the state of the index. Removes an index of another version.
    pub(crate) fn open(rows: &dyn Rows) -> Result<Self, TableFault> {
        let mut row = read_state(rows.get(keys::waiting::STATE)?)?;
        if row.take_if(|it| it.version != VERSION).is_some() {
            let mut batch = RowBatch::default();
            for range in Kind::OF_WAITING_WORK.map(Kind::range) {
                batch.delete_range(&range.start, &range.end);
            }
            rows.write(batch)?;
        }
        let next_start = match row {
            Some(_) => {
                reader::alarms(&*rows.view()?, &Alarm::first(AlarmKind::Start), None, 1)?.pop()
            }
            None => None,
        };
        Ok(Self {
            row,
            next_start,
            regroup_from: None,
            now: Timestamp::MIN,
            definitions: None,
        })
    }

    /// Returns the state of the index; `None` if there is none.
    pub(crate) fn state(&self) -> Option<IndexState> {
        self.row.as_ref().map(|row| IndexState {
            is_complete: row.unbuilt_from.is_none(),
            alarms: row.alarms,
        })
    }

    /// Sets the real time and the definitions for the next checkpoint.
    pub(crate) fn prepare(&mut self, now: Timestamp, definitions: Option<Arc<Definitions>>) {
        self.now = now;
        let address = |it: &Option<Arc<Definitions>>| it.as_ref().map(Arc::as_ptr);
        if address(&definitions) != address(&self.definitions) {
            self.definitions = definitions;
            self.regroup_from = Some((ClassId::FIRST, Position::first()));
        }
    }

    /// Returns whether a checkpoint would have something to do even without changed records.
    pub(crate) fn has_upkeep(&self, level: FeatureLevel) -> bool {
        level >= Self::LEVEL_MIN
            && (self.state().is_none_or(|it| !it.is_complete)
                || self.regroup_from.is_some()
                || self.next_start.as_ref().is_some_and(|it| it.at <= self.now))
    }

    /// Adds the changes of the index to the batch of a checkpoint, which is not written yet: those of its `changes`, and those of
    /// a `slice` of upkeep. Returns them.
    pub(crate) fn update(
        &mut self,
        rows: &dyn Rows,
        (mut changes, slice): (Changes<'_>, Slice),
        batch: &mut RowBatch,
    ) -> Result<Report, TableFault> {
        let view = rows.view()?;
        let before = self.row.clone();
        let mut row = before.clone().unwrap_or_else(|| IndexRow {
            version: VERSION,
            unbuilt_from: Some(Kind::Active.prefix().to_vec()),
            alarms: 0,
        });
        self.add_upkeep(&*view, &mut row, slice, &mut changes)?;
        let mut update = Update::new(&*view, self.now, self.definitions.as_deref());
        for (key, changed) in &changes {
            update.follow(key, changed)?;
        }
        let mut report = update.finish(&mut row.alarms, batch);
        let starts = report
            .alarms
            .iter()
            .filter(|it| it.alarm.kind == AlarmKind::Start);
        starts.for_each(|it| it.alarm.rewind(&mut self.next_start));
        if before.as_ref() != Some(&row) {
            batch.put_with(keys::waiting::STATE, |out| {
                records::put_index_row(&row, out)
            });
        }
        self.row = Some(row);
        report.state = self.state().unwrap_or_default();
        Ok(report)
    }
}

/// Decodes the row with the state of the index, if there is one.
pub(crate) fn read_state(record: Option<bytes::Bytes>) -> Result<Option<IndexRow>, TableFault> {
    record
        .map(records::decode_index_row)
        .transpose()
        .map_err(damaged)
}

/// Returns the fault for a row of the index that cannot be decoded.
pub(crate) fn damaged(corrupt: records::Corrupt) -> TableFault {
    fault("index of waiting work", corrupt)
}
