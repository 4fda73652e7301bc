//! Encodes the reasons why calls fail.

use longhaul_proto::routing::v1 as wire;
use longhaul_storage::records;
use longhaul_types::NodeId;
use wire::failure::{self as f, Failure as Body};

use super::Malformed;
use super::values::required;
use crate::errors::{BEING_SPLIT, Failure};

pub(super) fn to_wire(failure: Failure) -> wire::Failure {
    let memory_full = matches!(failure, Failure::NoRoom(_));
    let disk_full = memory_full || matches!(failure, Failure::DiskFull { .. });
    let failure = match failure {
        Failure::NotLeader { leader } => Body::NotLeader(f::NotLeader {
            leader: leader.map_or(0, |leader| leader.0),
        }),
        Failure::Unavailable(why) | Failure::NoRoom(why) => Body::NotNow(why.into_owned()),
        Failure::Moved(Some(map)) => Body::Moved(records::map_to_wire(&map)),
        Failure::Moved(None) => Body::NotNow(BEING_SPLIT.to_owned()),
        Failure::Overloaded => Body::Overloaded(f::Overloaded {}),
        Failure::Full { pending, max } => Body::Full(f::Full {
            pending: pending as u64,
            max: max as u64,
        }),
        Failure::DiskFull { disk, waits: false } => Body::NotNow(disk.into_owned()),
        Failure::DiskFull { disk, waits: true } => Body::Unknown(disk.into_owned()),
        Failure::Outdated => Body::Outdated(f::Outdated {}),
        Failure::Unknown(why) => Body::Unknown(why.into_owned()),
        Failure::Fault(why) => Body::Fault(why.into_owned()),
        // The calling node learns from its own catalog that the partition is lost.
        Failure::Lost => Body::NotNow("the partition is lost".to_owned()),
    };
    wire::Failure {
        failure: Some(failure),
        disk_full,
        memory_full,
    }
}

pub(super) fn from_wire(failure: wire::Failure) -> Result<Failure, Malformed> {
    let full = |disk: String, waits| Failure::DiskFull {
        disk: disk.into(),
        waits,
    };
    Ok(match required(failure.failure, "failure")? {
        Body::NotNow(why) if failure.memory_full => Failure::NoRoom(why.into()),
        Body::NotNow(why) if failure.disk_full => full(why, false),
        Body::Unknown(why) if failure.disk_full => full(why, true),
        Body::NotLeader(it) => Failure::NotLeader {
            leader: (it.leader != 0).then_some(NodeId(it.leader)),
        },
        Body::NotNow(why) => Failure::Unavailable(why.into()),
        Body::Moved(map) => Failure::Moved(Some(records::map_from_wire(map)?)),
        Body::Overloaded(_) => Failure::Overloaded,
        Body::Full(full) => Failure::Full {
            pending: number(full.pending),
            max: number(full.max),
        },
        Body::Unknown(why) => Failure::Unknown(why.into()),
        Body::Outdated(_) => Failure::Outdated,
        Body::Fault(why) => Failure::Fault(why.into()),
    })
}

fn number(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}
