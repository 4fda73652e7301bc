//! How far a leader has read the index of waiting work, and how much of it may be in memory.

use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::report::memory::WINDOW_ITEM_BYTES;
use longhaul_engine::Now;
use longhaul_storage::{INDEX_SLICE_ROWS, PartitionTables};
use longhaul_waiting::{Alarm as Row, AlarmKind, ClassId, Index, IndexState, Position};
use tokio::time::Instant;

use crate::config::Config;

/// If a clock is set back by more than this, it was wrong before.
pub(super) const SET_BACK_MIN: Duration = Duration::from_secs(1);

/// Number of scheduled starts that are read between two checkpoints. Each checkpoint turns more than that into ready work, which
/// can leave memory again.
pub(super) const STARTS_MAX: usize = INDEX_SLICE_ROWS / 2;

/// The positions from which on alarms are not read; `None` after the last row.
#[derive(Debug)]
pub(super) struct AlarmCursors {
    pub(super) by_kind: [Option<Row>; AlarmKind::ALL.len()],
    /// For the timers that use the partition's time.
    pub(super) ahead: Option<Row>,
    pub(super) starts_left: usize,
}

/// One of the [`AlarmCursors`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cursor {
    Of(AlarmKind),
    Ahead,
}

impl AlarmCursors {
    /// Creates cursors before all rows, for a partition whose time is ahead by this much.
    pub(super) fn new(ahead: Duration) -> Self {
        Self {
            by_kind: AlarmKind::ALL.map(|kind| Some(Row::first(kind))),
            ahead: (ahead > SET_BACK_MIN).then(|| Row::first(AlarmKind::Fire)),
            starts_left: STARTS_MAX,
        }
    }

    /// Looks at all timers again, because a clock has been set back.
    pub(super) fn note_set_back(&mut self) {
        self.ahead
            .clone_from(&self.by_kind[AlarmKind::Fire as usize]);
    }

    pub(super) fn get_mut(&mut self, cursor: Cursor) -> &mut Option<Row> {
        match cursor {
            Cursor::Of(kind) => &mut self.by_kind[kind as usize],
            Cursor::Ahead => &mut self.ahead,
        }
    }
}

/// See [`longhaul_dispatch::Pager::tick`].
pub(super) const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// How much of its waiting work a leader keeps in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WaitingLimits {
    /// Number of ready items.
    pub(crate) items: usize,
    /// See [`Config::given_back_items_min`].
    pub(crate) given_back_items_min: usize,
    /// Bytes for the items that are held because of a code mismatch.
    pub(crate) hold_bytes: usize,
    /// Bytes for the symptoms of instances that need attention, and as many for timers that cannot wait on disk.
    pub(crate) spare_bytes: usize,
}

impl WaitingLimits {
    /// Divides a replica's part of [`crate::Memory::waiting`]. Windows take a quarter, and items with failed deliveries and held items each at
    /// most as much. The rest is for that which cannot leave memory: classes, leases and slots.
    pub(crate) fn new(bytes: usize, config: &Config) -> Self {
        Self {
            items: (bytes / 4 / WINDOW_ITEM_BYTES)
                .min(config.window_items_max)
                .max(1),
            given_back_items_min: config.given_back_items_min,
            hold_bytes: bytes / 4,
            spare_bytes: bytes / 8,
        }
    }
}

/// A leader's view of the index.
#[derive(Debug)]
pub(super) struct Indexed {
    pub(super) index: Arc<dyn Index>,
    pub(super) state: IndexState,
    pub(super) limits: WaitingLimits,
    pub(super) alarms: AlarmCursors,
    /// The classes of marked instances that are left to read, the last one first, and where that continues.
    pub(super) marks: Vec<(ClassId, Position)>,
    /// When the next page of them may be read.
    pub(super) marks_due: Instant,
    /// The leader's memory after the last checkpoint.
    pub(super) written_bytes: usize,
    pub(super) next_tick: Instant,
    /// Whether the job that reads will wake up for it.
    pub(super) is_ticking: bool,
}

impl Indexed {
    /// Opens the index of a [prepared](crate::preparation) partition, which may still be incomplete.
    pub(super) fn open(tables: &PartitionTables, limits: WaitingLimits, now: Now) -> Self {
        let (index, state) = tables.index().expect("a prepared partition has an index");
        Self {
            index,
            state,
            limits,
            alarms: AlarmCursors::new(now.ahead),
            marks: Vec::new(),
            marks_due: Instant::now(),
            written_bytes: usize::MAX,
            next_tick: Instant::now() + TICK_INTERVAL,
            is_ticking: false,
        }
    }
}
