//! Reads the last errors of the steps that instances are retrying, from the ends of their histories.

use bytes::Bytes;
use longhaul_engine::history::failure;
use longhaul_engine::history::retries::{self, LastError, RUNS_MAX};
use longhaul_engine::{Instance, InstanceKey, TableFault};

use super::QuerySnapshot;
use crate::keys::history::RunKey;

/// Bytes after which one call examines only the last sealed run of each further history.
const THOROUGH_BYTES_MAX: usize = 8 << 20;

impl QuerySnapshot {
    /// Returns the most recent error of each of these instances that is retrying a step. Long errors are shortened.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn last_errors(
        &self,
        keys: Vec<InstanceKey>,
    ) -> Result<Vec<(InstanceKey, LastError)>, TableFault> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for key in keys {
            let Some((record, _)) = self.record(&key, true)? else {
                continue;
            };
            let Some(instance) = record.as_instance() else {
                continue;
            };
            let runs_max = if bytes < THOROUGH_BYTES_MAX {
                RUNS_MAX
            } else {
                1
            };
            let errors = self.errors_of(&key, instance, runs_max, &mut bytes)?;
            if let Some(error) = errors.into_iter().next() {
                let failure = failure::shortened(&error.failure);
                found.push((key, LastError { failure, ..error }));
            }
        }
        Ok(found)
    }

    /// Returns the last errors of an instance, and adds the size of the sealed runs that it has read to `bytes`.
    pub(super) fn errors_of(
        &self,
        key: &InstanceKey,
        instance: &Instance,
        runs_max: u32,
        bytes: &mut usize,
    ) -> Result<Vec<LastError>, TableFault> {
        if !retries::is_possible(instance) {
            return Ok(Vec::new());
        }
        let history = &instance.history;
        let mut runs = Vec::new();
        for number in history.sealed.saturating_sub(runs_max)..history.sealed {
            let run = RunKey::new(key, instance.history_rows(), number);
            runs.push(self.runs.get(&*self.rows, &run)?);
        }
        *bytes += runs.iter().map(Bytes::len).sum::<usize>();
        runs.extend(history.tail.iter().cloned());
        Ok(retries::last_errors(runs))
    }
}
