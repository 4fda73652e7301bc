//! Reads histories page by page, because a whole one may be larger than the memory of the node.
//!
//! Sealed runs never change, and a history only grows within an execution. So a reader keeps its position between pages, also
//! across a change of leaders, and the partition's lock is released after each run.

use bytes::Bytes;
use longhaul_engine::history::outline;
use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_types::{ExecutionId, limits};

use crate::errors::ReadError;
use crate::partition::Partition;

/// A history whose payloads are shortened: see [`outline`].
#[derive(Clone, Debug)]
pub struct HistoryOutline {
    /// Its execution.
    pub execution: ExecutionId,
    /// Framed events, in order.
    pub runs: Vec<Bytes>,
}

/// The place in a history at which a reader continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryPosition {
    /// The execution that it has read.
    pub execution: ExecutionId,
    /// The number of bytes that it has read.
    pub bytes: u64,
    /// A run that starts at or before this place. Earlier runs need not be read again.
    pub run: RunStart,
}

/// The start of a run. The default is that of the first one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunStart {
    /// Number of the run.
    pub number: u32,
    /// Its offset in the history, in bytes.
    pub offset: u64,
}

/// A part of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryPage {
    /// The execution of the history.
    pub execution: ExecutionId,
    /// Offset of this part in the history, in bytes. It is 0 again if the reader's execution has been replaced.
    pub offset: u64,
    /// Framed events, in order.
    pub runs: Vec<Bytes>,
    /// Whether the history continues.
    pub has_more: bool,
    /// A run that starts at or before the end of this part.
    pub next_run: RunStart,
    /// Size of the whole history in bytes; 0 from a node of release 0.5.
    pub history_bytes: u64,
}

impl HistoryPage {
    /// Returns the position of the next page; `None` if this is the last one.
    #[must_use]
    pub fn next(&self) -> Option<HistoryPosition> {
        let bytes: u64 = self.runs.iter().map(|run| run.len() as u64).sum();
        self.has_more.then(|| HistoryPosition {
            execution: self.execution.clone(),
            bytes: self.offset + bytes,
            run: self.next_run,
        })
    }
}

impl Partition {
    /// Returns the page of an instance's committed history at a position, including everything acknowledged before the call. With
    /// `rewind`, reads the events that this rewind has removed instead. Returns `None` if there is no such instance or rewind.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn history_page(
        &self,
        key: &InstanceKey,
        rewind: Option<u32>,
        position: Option<&HistoryPosition>,
    ) -> Result<Option<HistoryPage>, ReadError> {
        self.barrier().await?;
        Ok(self.read_page(key, rewind, position)?)
    }

    /// Returns the outline of a history as far as this replica has applied it.
    pub(crate) fn read_outline(
        &self,
        key: &InstanceKey,
        rewind: Option<u32>,
    ) -> Result<Option<HistoryOutline>, ReadError> {
        let (mut runs, mut position) = (Vec::new(), None);
        while let Some(page) = self.read_page(key, rewind, position.as_ref())? {
            position = page.next();
            if page.offset == 0 {
                runs.clear();
            }
            runs.extend(page.runs.into_iter().map(outline::of));
            if position.is_none() {
                let execution = page.execution;
                return Ok(Some(HistoryOutline { execution, runs }));
            }
        }
        Ok(None)
    }

    fn read_page(
        &self,
        key: &InstanceKey,
        rewind: Option<u32>,
        position: Option<&HistoryPosition>,
    ) -> Result<Option<HistoryPage>, TableFault> {
        // Repeated if the history is replaced meanwhile.
        loop {
            let found = Layout::find(&mut *self.shared.tables(), key, rewind)?;
            let Some(layout) = found else {
                return Ok(None);
            };
            let page = layout.page(position, limits::HISTORY_PAGE_BYTES, |number| {
                let tables = &mut *self.shared.tables();
                let now = Layout::find(tables, key, rewind)?;
                match now.is_some_and(|it| it.execution == layout.execution && number < it.sealed) {
                    true => tables.history(key, &layout.rows, number).map(Some),
                    false => Ok(None),
                }
            })?;
            if page.is_some() {
                return Ok(page);
            }
        }
    }
}

/// Where the events of a history are stored.
struct Layout {
    execution: ExecutionId,
    /// The execution id under which its sealed runs are stored.
    rows: ExecutionId,
    sealed: u32,
    tail: Vec<Bytes>,
    bytes: u64,
}

impl Layout {
    fn find(
        tables: &mut dyn Tables,
        key: &InstanceKey,
        rewind: Option<u32>,
    ) -> Result<Option<Self>, TableFault> {
        let Some(instance) = tables.instance(key)? else {
            return Ok(None);
        };
        let Some(rewind) = rewind else {
            return Ok(Some(Self {
                execution: instance.execution.clone(),
                rows: instance.history_rows().clone(),
                sealed: instance.history.sealed,
                tail: instance.history.tail.clone(),
                bytes: instance.history.bytes,
            }));
        };
        let record = instance.rewinds.as_ref().and_then(|it| it.get(rewind));
        Ok(record.map(|record| Self {
            execution: record.execution.clone(),
            rows: record.rows(),
            sealed: record.runs,
            tail: Vec::new(),
            bytes: record.bytes,
        }))
    }

    /// Returns the page at a position, which ends with the run that fills `page_bytes`. The tail may have been sealed since the
    /// last page, so the page can begin within a run. Returns `None` if `read` does so for a sealed run.
    fn page(
        &self,
        position: Option<&HistoryPosition>,
        page_bytes: u64,
        read: impl Fn(u32) -> Result<Option<Bytes>, TableFault>,
    ) -> Result<Option<HistoryPage>, TableFault> {
        let position = position.filter(|it| {
            it.execution == self.execution
                && (it.run.offset..=self.bytes).contains(&it.bytes)
                && it.run.number <= self.sealed
        });
        let (offset, mut next_run) = position.map(|it| (it.bytes, it.run)).unwrap_or_default();
        let (mut runs, mut end) = (Vec::new(), next_run.offset);
        // Returns the offset of the run's end.
        let mut add = |run: Bytes| {
            let known = usize::try_from(offset.saturating_sub(end)).unwrap_or(usize::MAX);
            if known < run.len() {
                runs.push(run.slice(known..));
            }
            end += run.len() as u64;
            end
        };
        while next_run.number < self.sealed && next_run.offset < offset + page_bytes {
            let Some(run) = read(next_run.number)? else {
                return Ok(None);
            };
            next_run.number += 1;
            next_run.offset = add(run);
        }
        let has_more = next_run.number < self.sealed;
        if !has_more {
            for run in &self.tail {
                add(run.clone());
            }
        }
        Ok(Some(HistoryPage {
            execution: self.execution.clone(),
            offset,
            runs,
            has_more,
            next_run,
            history_bytes: self.bytes,
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// Returns a page of at least 6 bytes, and the numbers of the runs that were read for it.
    fn page(
        sealed: &[&'static str],
        tail: &[&'static str],
        position: Option<HistoryPosition>,
    ) -> (HistoryPage, Vec<u32>) {
        let layout = Layout {
            execution: ExecutionId::new("e"),
            rows: ExecutionId::new("e"),
            sealed: sealed.len() as u32,
            tail: tail.iter().map(|it| Bytes::from(*it)).collect(),
            bytes: (sealed.concat().len() + tail.concat().len()) as u64,
        };
        let read = RefCell::new(Vec::new());
        let page = layout.page(position.as_ref(), 6, |number| {
            read.borrow_mut().push(number);
            Ok(Some(Bytes::from(sealed[number as usize])))
        });
        (page.expect("readable").expect("there"), read.into_inner())
    }

    fn after(execution: &str, bytes: u64) -> Option<HistoryPosition> {
        Some(HistoryPosition {
            execution: ExecutionId::new(execution),
            bytes,
            run: RunStart::default(),
        })
    }

    #[test]
    fn pages_follow_each_other_and_read_each_run_once() {
        let (sealed, tail) = (["aaaa", "bb", "ccccccccc", "dd"], ["e", "f"]);
        let (first, read) = page(&sealed, &tail, None);
        assert_eq!(first.runs, ["aaaa", "bb"]);
        assert_eq!(read, [0, 1]);
        let (second, read) = page(&sealed, &tail, first.next());
        assert_eq!(second.runs, ["ccccccccc"]);
        assert_eq!(read, [2]);
        let (third, read) = page(&sealed, &tail, second.next());
        assert_eq!(third.runs, ["dd", "e", "f"]);
        assert_eq!((read, third.offset, third.next()), (vec![3], 15, None));
    }

    #[test]
    fn a_reader_that_knows_only_its_offset_continues_within_a_run() {
        let (page, _) = page(&["aaaaaaaa", "bbcc", "ddddd", "e"], &[], after("e", 10));
        assert_eq!(page.runs, ["cc", "ddddd"]);
        assert_eq!(page.next().map(|it| it.bytes), Some(17));
    }

    #[test]
    fn another_execution_is_read_from_its_beginning() {
        for position in [after("other", 4), after("e", 9)] {
            let (page, _) = page(&["aaaa"], &["bb"], position);
            assert_eq!(page.runs, ["aaaa", "bb"]);
            assert_eq!(page.offset, 0);
        }
    }
}
