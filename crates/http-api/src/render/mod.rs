//! Converts stored records and internal messages to types of the API.

mod failure;
pub(crate) mod heartbeats;
mod payload;
mod rows;

use std::collections::BTreeMap;

use longhaul_dispatch::WorkKind as Kind;
use longhaul_engine::Status as Stored;
use longhaul_http_types::{LateEvents, Status, Time, WorkKind};
use longhaul_types::Timestamp;

pub(crate) use failure::{cause, decoded, failure, in_short};
pub(crate) use payload::{Cut, is_external, payload, unquoted};
pub(crate) use rows::{error_type, row};

pub(crate) fn time(at: Timestamp) -> Time {
    Time::new(at.seconds, at.nanos)
}

/// Returns the late events of an instance; `None` if there are none.
pub(crate) fn late_events(kept: u64, names: &BTreeMap<String, u64>) -> Option<LateEvents> {
    (kept > 0).then(|| LateEvents {
        kept,
        names: names.clone(),
    })
}

pub(crate) fn timestamp(time: Time) -> Timestamp {
    let (seconds, nanos) = time.parts();
    Timestamp { seconds, nanos }
}

/// Converts a time of the SDK protocol.
pub(crate) fn from_wire(at: prost_types::Timestamp) -> Timestamp {
    Timestamp {
        seconds: at.seconds,
        nanos: u32::try_from(at.nanos).unwrap_or(0),
    }
}

/// Converts a time to the SDK protocol.
pub(crate) fn to_wire(time: Time) -> prost_types::Timestamp {
    let (seconds, nanos) = time.parts();
    prost_types::Timestamp {
        seconds,
        nanos: i32::try_from(nanos).expect("below one second"),
    }
}

/// Converts milliseconds since 1970. Returns `None` for 0, which means "no time" in internal messages.
pub(crate) fn from_milliseconds(milliseconds: u64) -> Option<Time> {
    let seconds = i64::try_from(milliseconds / 1_000).unwrap_or(i64::MAX);
    let nanos = u32::try_from(milliseconds % 1_000).expect("below 1000") * 1_000_000;
    (milliseconds > 0).then(|| Time::new(seconds, nanos))
}

pub(crate) fn status(status: Stored) -> Status {
    match status {
        Stored::Pending => Status::Pending,
        Stored::Running => Status::Running,
        Stored::Suspended => Status::Suspended,
        Stored::Completed => Status::Completed,
        Stored::Failed => Status::Failed,
        Stored::Terminated => Status::Terminated,
        Stored::Canceled => Status::Canceled,
    }
}

pub(crate) fn status_to_engine(status: Status) -> Stored {
    match status {
        Status::Pending => Stored::Pending,
        Status::Running => Stored::Running,
        Status::Suspended => Stored::Suspended,
        Status::Completed => Stored::Completed,
        Status::Failed => Stored::Failed,
        Status::Terminated => Stored::Terminated,
        Status::Canceled => Stored::Canceled,
    }
}

pub(crate) fn kind_to_engine(kind: WorkKind) -> Kind {
    match kind {
        WorkKind::Orchestration => Kind::Orchestration,
        WorkKind::Activity => Kind::Activity,
        WorkKind::Entity => Kind::Entity,
    }
}

/// Converts the number of a work kind in internal messages. Unknown numbers count as orchestrations.
pub(crate) fn kind(number: u32) -> WorkKind {
    match number {
        1 => WorkKind::Activity,
        2 => WorkKind::Entity,
        _ => WorkKind::Orchestration,
    }
}
