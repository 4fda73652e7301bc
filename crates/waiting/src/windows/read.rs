//! One read of a group's rows, for a line or a sweep.

use longhaul_engine::TableFault;

use super::Queues;
use crate::{ClassId, Index, Position};

/// A page of the rows of one group.
pub(super) struct Read {
    pub(super) from: Position,
    pub(super) rows: usize,
    /// Maximum number of items to queue.
    pub(super) room: usize,
}

impl Read {
    /// Calls `load` for up to `limit` rows, until it has taken up the room or spent the read budget. Returns how much of `limit` that
    /// has used, which is at least one, and the row at which the group continues.
    pub(super) fn walk(
        &self,
        (index, id): (&dyn Index, ClassId),
        limit: usize,
        queues: &mut dyn Queues,
        mut load: impl FnMut(&Position, &mut dyn Queues) -> Result<bool, TableFault>,
    ) -> Result<(usize, Option<Position>), TableFault> {
        let (count, mut room, mut read) = (self.rows.min(limit), self.room, 0);
        // The further row tells whether the group goes on, and where.
        let rows = index.rows(id, &self.from, Some(&self.from.group), count + 1)?;
        while read < rows.len().min(count) && room > 0 && (read == 0 || !queues.is_budget_spent()) {
            room -= usize::from(load(&rows[read], queues)?);
            read += 1;
        }
        Ok((read.max(1), rows.get(read).cloned()))
    }
}
