//! Reads the alarms of the index when they are due. A written alarm is not in memory before that.
//!
//! Each kind has a cursor, before which all rows have been read. No alarm in memory goes before a row that is due and not read, so
//! timers and operations keep their order.
//!
//! While the partition's time is far ahead of the real time, the timers of some instances [use it](Now::of_instance). Which ones depends
//! on when that is asked. So a further cursor looks for them at once, and they stay in memory while there is room.

use std::time::Duration;

use longhaul_engine::entity::Scheduled;
use longhaul_engine::instance::Timer;
use longhaul_engine::lists::map;
use longhaul_engine::outstanding::{cancellation_effect, termination_effect};
use longhaul_engine::{Effect, Entity, InstanceKey, Now, ReadBudget, TableFault, Tables, dispatch};
use longhaul_types::Timestamp;
use longhaul_waiting::{Alarm as Row, AlarmChange, AlarmKind};

use super::index_state::{Cursor, SET_BACK_MIN, STARTS_MAX};
use super::timer_clock::uses_partition_time;
use super::{Leader, Notifications};
use crate::timers::{Alarm, By};

/// Maximum number of rows in one read.
const PAGE_ROWS: usize = 64;

/// How far a read looks beyond the alarms that are due.
const LOOKAHEAD: Duration = Duration::from_secs(60);

impl Leader {
    /// Returns each cursor that has rows left, with its position and the time up to which it reads.
    fn cursors(&self, now: Now) -> impl Iterator<Item = (Cursor, &Row, Timestamp)> {
        let has_room = self.has_room_for_timers_ahead();
        let cursors = &self.indexed.alarms;
        let of_kinds = cursors.by_kind.iter().flatten().filter_map(move |row| {
            let until = match row.kind {
                AlarmKind::Start if cursors.starts_left == 0 => return None,
                AlarmKind::Terminate => Timestamp::MAX,
                _ => now.real(),
            };
            Some((Cursor::Of(row.kind), row, until))
        });
        let until = if has_room { Timestamp::MAX } else { now.at };
        of_kinds.chain(
            cursors
                .ahead
                .iter()
                .map(move |row| (Cursor::Ahead, row, until)),
        )
    }

    fn has_room_for_timers_ahead(&self) -> bool {
        self.timers.memory_bytes() < self.indexed.limits.spare_bytes
    }

    /// Returns the time until the next alarm or the end of the next delay; `None` if there is neither.
    pub(crate) fn idle(&self, now: Now) -> Option<Duration> {
        if self.is_reading_unwritten() {
            return None;
        }
        let rows = self.cursors(now).map(|(_, row, until)| row.at.since(until));
        rows.chain(self.timers.idle(now)).min()
    }

    /// Takes the next alarm that is due by a time. Reads the due rows that go before it, while `reads_left` and the budget last.
    pub(super) fn take_next_due(
        &mut self,
        tables: &mut dyn Tables,
        (by, now): (By, Now),
        (reads_left, budget): (&mut usize, ReadBudget),
        notifications: &mut Notifications,
    ) -> Result<Option<Alarm>, TableFault> {
        while !budget.is_spent(tables) {
            let next = self.timers.next_due(by, now);
            let is_ahead = now.ahead > SET_BACK_MIN;
            let goes_first = |(cursor, row, until): &(Cursor, &Row, Timestamp)| {
                let arms_by_it = match cursor {
                    Cursor::Ahead => by == By::PartitionTime,
                    Cursor::Of(AlarmKind::Fire) if !is_ahead => true,
                    Cursor::Of(_) => by == By::RealTime,
                };
                arms_by_it && row.at <= *until && next.is_none_or(|next| *row <= next)
            };
            let first = self
                .cursors(now)
                .filter(goes_first)
                .min_by_key(|(_, row, _)| *row);
            match first.map(|(cursor, row, until)| (cursor, row.clone(), until)) {
                None => return Ok(self.timers.take_next_due(by, now)),
                Some(_) if *reads_left == 0 => break,
                Some(first) => {
                    let read = self.read_alarms(tables, first, (now, budget), notifications)?;
                    *reads_left = reads_left.saturating_sub(read.max(1));
                }
            }
        }
        Ok(None)
    }

    /// Arms a page of the alarms at a cursor, up to a time. Returns the number of rows that it has read.
    fn read_alarms(
        &mut self,
        tables: &mut dyn Tables,
        (cursor, from, until): (Cursor, Row, Timestamp),
        (now, budget): (Now, ReadBudget),
        notifications: &mut Notifications,
    ) -> Result<usize, TableFault> {
        let end = end_of_read(&from, until);
        let rows = self
            .indexed
            .index
            .alarms(&from, end.as_ref(), PAGE_ROWS + 1)?;
        let mut read = 0;
        while let Some(row) = rows.get(read).filter(|it| it.at <= until)
            && read < PAGE_ROWS
            && !budget.is_spent(tables)
        {
            read += 1;
            if cursor == Cursor::Ahead && !uses_partition_time(tables, &row.key, now)? {
                continue;
            }
            if let Some(effect) = stored_alarm(tables, &row.key, (row.kind, row.number), now)?
                && !(row.kind == AlarmKind::Terminate && self.timers.has(&row.key, row.kind))
                && !self.read_early(tables, &effect, now, notifications)?
            {
                self.run_alarm(tables, effect, notifications)?;
            }
        }
        let cursors = &mut self.indexed.alarms;
        *cursors.get_mut(cursor) = rows.into_iter().nth(read).or(end);
        if from.kind == AlarmKind::Start {
            cursors.starts_left = cursors.starts_left.saturating_sub(read);
        }
        Ok(read)
    }

    /// Drops the alarms from memory that a checkpoint has written, and moves the cursors back to them.
    pub(super) fn follow_written_alarms(
        &mut self,
        tables: &mut dyn Tables,
        written: &[AlarmChange],
        now: Now,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        let (is_ahead, has_room) = (now.ahead > SET_BACK_MIN, self.has_room_for_timers_ahead());
        let cursors = &mut self.indexed.alarms;
        notifications.timers |= std::mem::replace(&mut cursors.starts_left, STARTS_MAX) == 0;
        for AlarmChange { alarm, is_added } in written {
            let armed_by = self.timers.armed_by(alarm);
            let stays = !now.ahead.is_zero() && has_room && armed_by == Some(By::PartitionTime);
            if !stays {
                self.timers.remove(alarm);
            }
            if *is_added || armed_by.is_some() {
                alarm.rewind(cursors.get_mut(Cursor::Of(alarm.kind)));
                notifications.timers = true;
                if is_ahead
                    && !stays
                    && alarm.kind == AlarmKind::Fire
                    && uses_partition_time(tables, &alarm.key, now)?
                {
                    alarm.rewind(&mut cursors.ahead);
                }
            }
        }
        Ok(())
    }
}

/// Returns where a read stops looking for the next alarm, so that it does not scan the tombstones of all canceled timeouts each time.
///
/// A read that starts at such a bound has no end. This happens only after a quiet period, and lets an idle partition stop reading.
fn end_of_read(from: &Row, until: Timestamp) -> Option<Row> {
    let starts_at_bound = *from == Row::bound(from.kind, from.at);
    (!starts_at_bound && until < Timestamp::MAX).then(|| Row::bound(from.kind, until + LOOKAHEAD))
}

/// Returns the effect that arms an alarm of an instance or entity, if its record has that alarm.
pub(super) fn stored_alarm(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    (kind, seq): (AlarmKind, u64),
    now: Now,
) -> Result<Option<Effect>, TableFault> {
    let open = tables.instance(key)?.filter(|it| !it.status.is_terminal());
    let key = key.clone();
    Ok(match kind {
        AlarmKind::Start => open.and_then(|it| dispatch::start_effect(&key, it, Timestamp::MIN)),
        AlarmKind::Terminate => open.and_then(|it| termination_effect(&key, it, now.real())),
        AlarmKind::Cancel => tables
            .instance(&key)?
            .and_then(|it| cancellation_effect(&key, it)),
        AlarmKind::Fire => {
            let execution = open.map(|it| it.execution.clone());
            let timer = map::get::<Timer>(tables, &key, seq)?;
            execution
                .zip(timer)
                .map(|(execution, timer)| Effect::TimerArmed {
                    key,
                    execution,
                    seq,
                    fire_at: timer.fire_at,
                })
        }
        AlarmKind::Release => {
            let due = map::get::<Scheduled>(tables, &key, seq)?.map(|it| it.due);
            due.map(|due| Effect::OperationArmed { key, seq, due })
        }
        AlarmKind::Run => {
            let is_ready = tables.entity(&key)?.is_some_and(Entity::batch_ready);
            is_ready.then_some(Effect::BatchReady { key })
        }
        AlarmKind::Expire => {
            let entity = tables.entity(&key)?.filter(|it| it.is_empty());
            let at = entity.and_then(|it| it.expires_at());
            at.map(|at| Effect::ExpiryArmed { key, at })
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::key;

    #[test]
    fn only_a_read_after_a_quiet_period_looks_far_ahead() {
        let now = Timestamp::EPOCH;
        let due = Row {
            key: key("a"),
            ..Row::bound(AlarmKind::Fire, now)
        };
        let end = end_of_read(&due, now).expect("bounded");
        assert_eq!(end.at, now + LOOKAHEAD);
        assert_eq!(end_of_read(&end, end.at), None);
        assert_eq!(end_of_read(&due, Timestamp::MAX), None);
    }
}
