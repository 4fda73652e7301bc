//! The events that rewinds have removed from the history of an instance. They are kept for users to read, and never reach a worker.
//!
//! The events of each rewind are stored like the sealed runs of a history, under an execution id of their own. The instance lists
//! them until it is deleted, across continue-as-new.

use bytes::Bytes;
use longhaul_types::{ExecutionId, Timestamp};

use crate::history::Frames;
use crate::instance::Status;
use crate::key::InstanceKey;
use crate::tables::{TableFault, Tables};

const ROWS_PREFIX: &str = "rewind ";

/// The recorded rewinds of an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rewinds {
    /// Number of all recorded rewinds, including those that were dropped because of the limits.
    pub count: u32,
    /// The rewinds that are kept, oldest first.
    pub kept: Vec<RewindRecord>,
}

impl Rewinds {
    /// Returns the size of the events that are kept.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.kept.iter().map(|it| it.bytes).sum()
    }

    /// Returns the rewind with this number, if it is kept.
    #[must_use]
    pub fn get(&self, number: u32) -> Option<&RewindRecord> {
        self.kept.iter().find(|it| it.number == number)
    }
}

/// One rewind, and the location of the events that it removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewindRecord {
    /// Position among the rewinds of the instance, from 1.
    pub number: u32,
    /// Time of the rewind.
    pub at: Timestamp,
    /// The execution that it replaced.
    pub execution: ExecutionId,
    /// The status in which that execution had ended.
    pub status: Status,
    /// Number of rows that hold the events.
    pub runs: u32,
    /// Number of events that are kept.
    pub events: u64,
    /// Their framed size.
    pub bytes: u64,
    /// Number of events that were dropped because of the size limit.
    pub dropped_events: u64,
}

impl RewindRecord {
    /// Returns the execution id under which the events are stored.
    #[must_use]
    pub fn rows(&self) -> ExecutionId {
        ExecutionId::new(format!("{ROWS_PREFIX}{}", self.number))
    }

    /// Returns whether a rewind may store its events under this id. Clients can choose such an id for an execution.
    pub(crate) fn may_use(rows: &ExecutionId) -> bool {
        rows.as_str().starts_with(ROWS_PREFIX)
    }

    /// Reads the events, in their original order.
    pub(crate) fn read(
        &self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Vec<Bytes>, TableFault> {
        let (rows, mut events) = (self.rows(), Vec::new());
        for number in 0..self.runs {
            let run = tables.history(key, &rows, number)?;
            events.extend(Frames::new(run).map_while(Result::ok));
        }
        Ok(events)
    }
}
