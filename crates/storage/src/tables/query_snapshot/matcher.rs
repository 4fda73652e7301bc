//! Checks instances against a search, and reads their payloads only if the search or its results need them.

use bytes::Bytes;
use longhaul_engine::history::retries::{self, RUNS_MAX};
use longhaul_engine::search::{Condition, InstanceSearch};
use longhaul_engine::{Instance, InstanceKey, InstanceView, TableFault};

use super::{QuerySnapshot, Record};
use crate::fault::fault;

/// The cost of reading a record, in index entries.
pub(super) const RECORD_EFFORT: usize = 8;

/// Number of bytes of a record that cost as much as one index entry, if conditions may scan its payloads.
pub(super) const SCANNED_BYTES_PER_EFFORT: usize = 1 << 10;

/// The reader of one search's records.
pub(super) struct Matcher<'a> {
    snapshot: &'a QuerySnapshot,
    wanted: &'a InstanceSearch,
    /// The search without its conditions on payloads.
    relaxed: InstanceSearch,
    /// Whether the search has such conditions.
    scans_payloads: bool,
    /// Whether the last instance needed its payloads. The next one is then read whole, to avoid reading it twice.
    expects_payloads: bool,
}

impl<'a> Matcher<'a> {
    pub(super) fn new(snapshot: &'a QuerySnapshot, wanted: &'a InstanceSearch) -> Self {
        let mut relaxed = wanted.clone();
        relaxed.errors.clear();
        relaxed.conditions.retain(|it| !needs_payloads(it));
        Self {
            snapshot,
            wanted,
            scans_payloads: relaxed != *wanted,
            relaxed,
            expects_payloads: false,
        }
    }

    /// Returns whether a record matches, apart from its payloads.
    pub(super) fn may_match(&self, key: &InstanceKey, outline: &Record) -> bool {
        outline
            .as_instance()
            .is_some_and(|it| self.relaxed.admits(&key.id, it))
    }

    /// Returns the view of a record if it matches. The record must have the payloads that the search needs.
    pub(super) fn view(
        &self,
        key: &InstanceKey,
        record: &Record,
        effort: &mut usize,
    ) -> Result<Option<InstanceView>, TableFault> {
        let Some(instance) = record.as_instance() else {
            return Ok(None);
        };
        let (mut errors, mut bytes) = (Vec::new(), 0);
        if self.wanted.needs_history() && self.may_match(key, record) {
            errors = self
                .snapshot
                .errors_of(key, instance, RUNS_MAX, &mut bytes)?;
            *effort += bytes / SCANNED_BYTES_PER_EFFORT;
        }
        let is_wanted = self.wanted.admits_with(&key.id, instance, &errors);
        Ok(is_wanted.then(|| InstanceView::of(key, instance).in_short()))
    }

    /// Reads an instance that must exist, and returns its view if it matches.
    pub(super) fn read(
        &mut self,
        key: &InstanceKey,
        effort: &mut usize,
    ) -> Result<Option<InstanceView>, TableFault> {
        *effort += RECORD_EFFORT;
        let is_whole = std::mem::take(&mut self.expects_payloads);
        let record = self.read_record(key, is_whole, effort)?;
        let Some(instance) = record
            .as_instance()
            .filter(|_| self.may_match(key, &record))
        else {
            return Ok(None);
        };
        self.expects_payloads = self.scans_payloads || instance.failure.is_some();
        if !is_whole && self.lacks_payloads(instance) {
            let whole = self.read_record(key, true, effort)?;
            return self.view(key, &whole, effort);
        }
        self.view(key, &record, effort)
    }

    /// Returns whether a payload that the search needs may have been emptied. Results include the failure and the custom status.
    fn lacks_payloads(&self, outline: &Instance) -> bool {
        let is_emptied = |payload: &Option<Bytes>| payload.as_ref().is_some_and(Bytes::is_empty);
        is_emptied(&outline.failure)
            || is_emptied(&outline.custom_status)
            || (self.scans_payloads && is_emptied(&outline.input))
            || (self.wanted.needs_history() && retries::is_possible(outline))
    }

    fn read_record(
        &self,
        key: &InstanceKey,
        reads_payloads: bool,
        effort: &mut usize,
    ) -> Result<Record, TableFault> {
        let missing = || fault(format!("index entry of {key:?}"), "the record is missing");
        let (record, bytes) = self
            .snapshot
            .record(key, reads_payloads)?
            .ok_or_else(missing)?;
        if !self.wanted.conditions.is_empty() {
            *effort += bytes as usize / SCANNED_BYTES_PER_EFFORT;
        }
        Ok(record)
    }
}

fn needs_payloads(condition: &Condition) -> bool {
    match condition {
        Condition::Cause(_)
        | Condition::Custom(_)
        | Condition::Input(_)
        | Condition::Error(_)
        | Condition::LastError(_) => true,
        Condition::Any(conditions) => conditions.iter().any(needs_payloads),
        Condition::Not(condition) => needs_payloads(condition),
        Condition::LongerThan { .. }
        | Condition::Id(_)
        | Condition::Name(_)
        | Condition::Version(_)
        | Condition::Tag(_)
        | Condition::Parent(_)
        | Condition::Created(_)
        | Condition::Canceled
        | Condition::Ended(_) => false,
    }
}
