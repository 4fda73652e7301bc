//! The index as a leader sees it: the rows of the last checkpoint, and a report of each further one.

use std::fmt::Debug;

use longhaul_engine::TableFault;

use crate::alarm::Alarm;
use crate::class::{ClassId, RowClass};
use crate::position::{Group, Position};

/// Reads the index of one partition replica. A checkpoint can be read shortly before it is reported.
///
/// All functions fail with a [`TableFault`] if the store is broken.
#[allow(clippy::missing_errors_doc)]
pub trait Index: Debug + Send + Sync {
    /// Returns all classes, each with the number of its rows.
    fn classes(&self) -> Result<Vec<(RowClass, u64)>, TableFault>;

    /// Returns up to `limit` rows of a class, from a position on and in order. With `group`, only those of that group.
    fn rows(
        &self,
        class: ClassId,
        from: &Position,
        group: Option<&Group>,
        limit: usize,
    ) -> Result<Vec<Position>, TableFault>;

    /// Calls `visit` with each group of a class, or only with the given one, and the number of its rows. Walks these rows.
    fn count_groups(
        &self,
        class: ClassId,
        only: Option<&Group>,
        visit: &mut dyn FnMut(Group, u64),
    ) -> Result<(), TableFault>;

    /// Returns up to `limit` alarms of the kind of `from`, in order, from that one on and before `end`.
    fn alarms(
        &self,
        from: &Alarm,
        end: Option<&Alarm>,
        limit: usize,
    ) -> Result<Vec<Alarm>, TableFault>;
}

/// The state of an index as a whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndexState {
    /// Whether it has the entries of all records. Until then, checkpoints add and report those of further records.
    pub is_complete: bool,
    /// Number of its alarms.
    pub alarms: u64,
}

/// The changes that one checkpoint has made to the index.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The state afterwards.
    pub state: IndexState,
    /// The classes with rows of the changed records, in the order of their ids.
    pub classes: Vec<ClassChange>,
    /// The alarms of the changed records.
    pub alarms: Vec<AlarmChange>,
}

/// The changes of one class.
#[derive(Clone, Debug)]
pub struct ClassChange {
    /// The class.
    pub class: RowClass,
    /// Number of its rows afterwards.
    pub rows: u64,
    /// The rows that were removed.
    pub removed: Vec<Position>,
    /// The rows that were added, and those of changed records that have stayed. An effect may have queued the item of such a row again.
    pub present: Vec<Position>,
}

/// An alarm that is in the index after a checkpoint.
#[derive(Clone, Debug)]
pub struct AlarmChange {
    /// The alarm.
    pub alarm: Alarm,
    /// Whether it was not there before.
    pub is_added: bool,
}
