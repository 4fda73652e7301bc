//! Sealed runs of history, which only rewinds change, and which are rarely read. Only runs that are not rows yet are kept in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::key::InstanceKey;
use longhaul_engine::tables::TableFault;
use longhaul_types::ExecutionId;

use crate::fault::fault;
use crate::keys::history::RunKey;
use crate::records;
use crate::rows::{RowBatch, Rows, RowsView};

/// Runs put and removed (`None`) in one generation.
pub(super) type RunChanges = BTreeMap<RunKey, Option<Bytes>>;

/// Up to this many consecutive runs are removed one by one, because a range removal slows down later scans.
const SINGLE_REMOVALS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Runs {
    current: RunChanges,
    frozen: Arc<RunChanges>,
    /// Rows that were read ahead for the next log entry.
    pub(super) prefetched: BTreeMap<RunKey, Bytes>,
    /// The bytes that were read from rows.
    pub(super) read_bytes: u64,
}

/// The runs that were not rows yet when a snapshot was taken.
pub(super) struct UnwrittenRuns {
    current: RunChanges,
    frozen: Arc<RunChanges>,
}

impl UnwrittenRuns {
    /// Returns a run of a record in the same snapshot.
    pub(super) fn get(&self, rows: &dyn RowsView, key: &RunKey) -> Result<Bytes, TableFault> {
        let run = match self.current.get(key).or_else(|| self.frozen.get(key)) {
            Some(run) => run.clone(),
            None => decode(key, rows.get(&key.encode())?)?,
        };
        run.ok_or_else(|| fault(location(key), "the row is missing"))
    }
}

fn decode(key: &RunKey, row: Option<Bytes>) -> Result<Option<Bytes>, TableFault> {
    let run = row.map(records::decode_history_run).transpose();
    run.map_err(|corrupt| fault(location(key), corrupt))
}

fn location(key: &RunKey) -> String {
    format!(
        "history {:?} {} {}",
        key.instance, key.execution, key.number
    )
}

impl Runs {
    pub(super) fn put(
        &mut self,
        key: &InstanceKey,
        execution: &ExecutionId,
        number: u32,
        framed: Bytes,
    ) {
        self.current
            .insert(RunKey::new(key, execution, number), Some(framed));
    }

    pub(super) fn remove(&mut self, key: &InstanceKey, execution: &ExecutionId, count: u32) {
        for number in 0..count {
            self.current
                .insert(RunKey::new(key, execution, number), None);
        }
    }

    pub(super) fn get(
        &mut self,
        rows: &dyn Rows,
        key: &InstanceKey,
        execution: &ExecutionId,
        number: u32,
    ) -> Result<Bytes, TableFault> {
        let key = RunKey::new(key, execution, number);
        let in_memory = self.current.get(&key).or_else(|| self.frozen.get(&key));
        let run = match in_memory {
            Some(run) => run.clone(),
            None => {
                let mut record = self.prefetched.remove(&key);
                if record.is_none() {
                    record = rows.get(&key.encode())?;
                    self.read_bytes += record.as_ref().map_or(0, Bytes::len) as u64;
                }
                decode(&key, record)?
            }
        };
        run.ok_or_else(|| fault(location(&key), "the row is missing"))
    }

    /// Returns the runs that a snapshot cannot read from rows. No record refers to a removed run, so removals are not copied.
    pub(super) fn unwritten(&self) -> UnwrittenRuns {
        let added = self.current.iter().filter(|(_, run)| run.is_some());
        UnwrittenRuns {
            current: added.map(|(key, run)| (key.clone(), run.clone())).collect(),
            frozen: Arc::clone(&self.frozen),
        }
    }

    /// Returns whether a run has a change that is not written yet.
    pub(super) fn is_changed(&self, key: &RunKey) -> bool {
        self.current.contains_key(key) || self.frozen.contains_key(key)
    }

    pub(super) fn freeze(&mut self) -> Arc<RunChanges> {
        self.frozen = Arc::new(std::mem::take(&mut self.current));
        Arc::clone(&self.frozen)
    }

    /// Removes the frozen changes, which are written, and returns them.
    pub(super) fn complete(&mut self) -> Arc<RunChanges> {
        std::mem::take(&mut self.frozen)
    }

    /// Returns the changes that are not written yet.
    pub(super) fn in_memory(&self) -> RunChanges {
        let mut all = RunChanges::clone(&self.frozen);
        all.extend(
            self.current
                .iter()
                .map(|(key, run)| (key.clone(), run.clone())),
        );
        all
    }
}

/// Adds the changes to a batch.
pub(super) fn put_changes(changes: &RunChanges, batch: &mut RowBatch) {
    let mut removed = Vec::new();
    for (key, run) in changes {
        match run {
            None => {
                if removed
                    .last()
                    .is_some_and(|last| !are_neighbours(last, key))
                {
                    put_removals(&removed, batch);
                    removed.clear();
                }
                removed.push(key.clone());
            }
            Some(framed) => {
                batch.put_shared(&key.encode(), records::encode_history_run(framed.clone()));
            }
        }
    }
    put_removals(&removed, batch);
}

/// Removes consecutive runs.
fn put_removals(removed: &[RunKey], batch: &mut RowBatch) {
    match removed {
        [first, .., last] if removed.len() > SINGLE_REMOVALS_MAX => {
            // The first key after `last` is `last` and a zero byte.
            let mut end = last.encode();
            end.push(0);
            batch.delete_range(&first.encode(), &end);
        }
        _ => removed.iter().for_each(|key| batch.delete(&key.encode())),
    }
}

fn are_neighbours(a: &RunKey, b: &RunKey) -> bool {
    a.number.checked_add(1) == Some(b.number)
        && a.execution == b.execution
        && a.instance == b.instance
}
