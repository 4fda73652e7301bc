//! Follows the [index of waiting work](longhaul_waiting), so that the leader's memory does not depend on how much waits.

use std::time::Duration;

use longhaul_dispatch::Pager;
use longhaul_engine::{InstanceKey, Now, ReadBudget, TableFault, Tables};
use longhaul_storage::PartitionTables;
use longhaul_waiting::{ClassKind, Position, Report};
use tokio::time::Instant;

use super::index_state::{TICK_INTERVAL, WaitingLimits};
use super::{Leader, Notifications};
use crate::attention::{LeaderView, pause_after};

/// Maximum number of rows that the windows read while the partition is locked once.
const PAGE_ROWS: usize = 256;

/// Number of [instances that were read out of turn](Leader::read_early) above which a checkpoint forgets them, so that a long build of
/// the index does not fill the memory. Reading one again has no effect.
const READ_EARLY_MAX: usize = 4_096;

impl Leader {
    /// Follows a completed checkpoint.
    pub(crate) fn follow_checkpoint(
        &mut self,
        tables: &mut PartitionTables,
        (report, limits): (&Report, WaitingLimits),
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        self.time_is(tables, now, notifications)?;
        Pager::new(&mut self.dispatcher, tables, now).follow_checkpoint(report, limits.items);
        self.follow_written_alarms(tables, &report.alarms, now, notifications)?;
        self.symptoms.limit(limits.spare_bytes);
        self.indexed.written_bytes = self.memory_bytes();
        (self.indexed.state, self.indexed.limits) = (report.state, limits);
        if let Some(read_early) = self
            .read_early
            .as_mut()
            .filter(|it| it.len() > READ_EARLY_MAX)
        {
            read_early.clear();
        }
        self.follow_state()?;
        self.end_access(tables, || now, notifications)?;
        self.count_memory();
        notifications.reading |=
            self.has_marks_to_read() || self.dispatcher.paging().has_unread(None);
        Ok(())
    }

    /// Begins to read the marked instances once the index has all of them, and again if symptoms have had no room.
    pub(super) fn follow_state(&mut self) -> Result<(), TableFault> {
        let indexed = &mut self.indexed;
        if !indexed.state.is_complete {
            return Ok(());
        }
        let has_lacked_work = self.read_early.take().is_some();
        if has_lacked_work || (indexed.marks.is_empty() && self.symptoms.take_skipped()) {
            let classes = indexed.index.classes()?.into_iter();
            let marked = classes.filter(|(it, _)| it.kind == ClassKind::Marked);
            indexed.marks = marked.map(|(it, _)| (it.id(), Position::first())).collect();
        }
        Ok(())
    }

    /// Returns the number of alarms, in memory or on disk, and of delayed items.
    pub(crate) fn timer_count(&self) -> u64 {
        self.timers.len() as u64 + self.indexed.state.alarms
    }

    /// Returns whether some instances may lack their symptoms.
    fn lacks_symptoms(&self) -> bool {
        self.symptoms.has_skipped() || !self.indexed.marks.is_empty()
    }

    /// Returns the parts of its state that attention scans use.
    pub(crate) fn attention_view(&mut self) -> LeaderView<'_> {
        LeaderView {
            term: self.term,
            is_reading_work: self.unread.is_some() || self.read_early.is_some(),
            is_withholding: self.is_withholding(),
            has_unread_marks: !self.indexed.marks.is_empty(),
            dispatcher: &self.dispatcher,
            definitions: &self.definitions,
            symptoms: &mut self.symptoms,
            attention_scans: &mut self.attention_scans,
        }
    }

    pub(super) fn has_marks_to_read(&self) -> bool {
        self.symptoms.has_spare_room() && !self.indexed.marks.is_empty()
    }

    /// Reads up to `limit` marked instances, if their symptoms have room.
    pub(super) fn read_marks(
        &mut self,
        tables: &mut dyn Tables,
        limit: usize,
    ) -> Result<(), TableFault> {
        let indexed = &mut self.indexed;
        let Some((class, from)) = indexed.marks.pop_if(|_| self.symptoms.has_spare_room()) else {
            return Ok(());
        };
        let began = Instant::now();
        let rows = indexed.index.rows(class, &from, None, limit + 1)?;
        let keys = rows.iter().take(limit);
        let keys = Vec::from_iter(keys.map(|it| InstanceKey::new(class.hub, it.id.clone())));
        let read = ReadBudget::read_some(tables, &keys, |tables, key| {
            self.symptoms.follow(key, tables.instance(key)?);
            Ok(())
        })?;
        indexed
            .marks
            .extend(rows.into_iter().nth(read).map(|next| (class, next)));
        indexed.marks_due = Instant::now() + pause_after(began.elapsed());
        Ok(())
    }

    /// Returns the time until the next page is due. Pages of work are due at once, and only those of marked instances wait.
    fn until_next_page(&self) -> Duration {
        match self.unread {
            None => self
                .indexed
                .marks_due
                .saturating_duration_since(Instant::now()),
            Some(_) => Duration::ZERO,
        }
    }

    fn wants_rows(&self) -> bool {
        self.dispatcher
            .paging()
            .wants_rows(self.dispatcher.tracker())
    }

    /// Reads a page of the rows for which the windows have room.
    pub(super) fn fill_windows(
        &mut self,
        tables: &mut dyn Tables,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        if self.wants_rows() {
            let (now, activities) = (self.now(), self.activities());
            Pager::new(&mut self.dispatcher, tables, now).read(PAGE_ROWS, activities)?;
            self.reconsider_released(tables, || now, notifications)?;
            notifications.reading |= self.wants_rows();
        }
        // Setting an item aside writes nothing, so no checkpoint would wake the job.
        notifications.reading |= !self.indexed.is_ticking && self.dispatcher.paging().needs_ticks();
        Ok(())
    }

    /// Does the next step of reading that no command and no claim causes. Returns after which time the next one is due.
    pub(crate) fn read_on(
        &mut self,
        tables: &mut PartitionTables,
        (page, now): (usize, Now),
        notifications: &mut Notifications,
    ) -> Result<Option<Duration>, TableFault> {
        self.time_is(tables, now, notifications)?;
        if self.indexed.next_tick <= Instant::now() {
            self.indexed.next_tick = Instant::now() + TICK_INTERVAL;
            Pager::new(&mut self.dispatcher, tables, now).tick();
        }
        let until_tick = self
            .indexed
            .next_tick
            .saturating_duration_since(Instant::now());
        self.follow_state()?;
        if self.until_next_page().is_zero() {
            self.read_next_page(tables, page, now, notifications)?;
        }
        let paging = self.dispatcher.paging();
        let is_ticking = paging.has_unread(None) || paging.needs_ticks() || self.lacks_symptoms();
        self.indexed.is_ticking = is_ticking;
        Ok(if self.wants_rows() {
            Some(Duration::ZERO)
        } else if self.has_next_page() {
            Some(self.until_next_page())
        } else {
            is_ticking.then_some(until_tick)
        })
    }

    /// Lets task queues find the holders of their slots without reading all active instances.
    pub(crate) fn find_holders(&mut self, tables: &mut PartitionTables) -> Result<(), TableFault> {
        if self.indexed.state.is_complete {
            self.dispatcher
                .find_holders_in_index(&*self.indexed.index, || tables.unwritten_keys())?;
        }
        Ok(())
    }
}
