//! Encoding of the recorded rewinds of an instance.

use std::sync::Arc;

use longhaul_engine::removed::{RewindRecord, Rewinds};
use longhaul_proto::storage::v1 as wire;

use super::Corrupt;
use super::values::{execution, execution_to_wire, status, timestamp, timestamp_to_wire};

/// Encodes the recorded rewinds of an instance.
#[must_use]
pub fn rewinds_to_wire(rewinds: &Rewinds) -> wire::Rewinds {
    let record = |it: &RewindRecord| wire::RewindRecord {
        number: it.number,
        at: Some(timestamp_to_wire(it.at)),
        execution_id: execution_to_wire(&it.execution),
        status: it.status.to_wire(),
        runs: it.runs,
        events: it.events,
        bytes: it.bytes,
        dropped_events: it.dropped_events,
    };
    wire::Rewinds {
        count: rewinds.count,
        kept: rewinds.kept.iter().map(record).collect(),
    }
}

/// Decodes the recorded rewinds of an instance.
///
/// # Errors
/// [`Corrupt`] says what is wrong with them.
pub fn rewinds_from_wire(rewinds: wire::Rewinds) -> Result<Arc<Rewinds>, Corrupt> {
    let kept = rewinds.kept.into_iter().map(record);
    Ok(Arc::new(Rewinds {
        count: rewinds.count,
        kept: kept.collect::<Result<_, _>>()?,
    }))
}

fn record(record: wire::RewindRecord) -> Result<RewindRecord, Corrupt> {
    Ok(RewindRecord {
        number: record.number,
        at: timestamp(record.at, "time of a rewind")?,
        execution: execution(&record.execution_id)?,
        status: status(record.status)?,
        runs: record.runs,
        events: record.events,
        bytes: record.bytes,
        dropped_events: record.dropped_events,
    })
}
