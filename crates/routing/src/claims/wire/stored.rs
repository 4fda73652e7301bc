//! Encodes the leases that a node keeps from its stop until its next start.

use std::time::Duration;

use longhaul_dispatch::{Runs, WorkerStreams};
use longhaul_proto::routing::v1 as proto;
use longhaul_types::HubId;
use prost::Message;

use super::leased::{reconnecting_from_wire, reconnecting_to_wire};
use super::{Malformed, kind_of};

/// Returns the leases that wait for workers after this node has stopped, and the recorded runs; `None` if there are neither.
#[must_use]
pub fn encode_stored_leases(streams: &WorkerStreams) -> Option<Vec<u8>> {
    let leases = reconnecting_to_wire(&streams.leases_at_stop());
    let runs = streams.run_times().all().into_iter();
    let runs = runs.map(|((hub, kind, name), runs)| proto::stored_leases::Runs {
        hub_id: hub.0,
        kind: kind as u32,
        name: name.to_string(),
        count: runs.count,
        long_count: runs.long_count,
        longest_millis: u64::try_from(runs.longest.as_millis()).unwrap_or(u64::MAX),
    });
    let runs = runs.collect();
    Some(proto::StoredLeases { leases, runs }.encode_to_vec()).filter(|it| !it.is_empty())
}

/// Keeps stored leases for their workers. The time during which the node was down does not count.
///
/// # Errors
/// The reason why they cannot be decoded.
pub fn restore_leases(streams: &WorkerStreams, stored: &[u8]) -> Result<(), String> {
    restore(streams, stored).map_err(|malformed| malformed.to_string())
}

fn restore(streams: &WorkerStreams, stored: &[u8]) -> Result<(), Malformed> {
    let stored = proto::StoredLeases::decode(stored)?;
    streams.leases().add(reconnecting_from_wire(stored.leases)?);
    for it in stored.runs {
        let name = (HubId(it.hub_id), kind_of(it.kind)?, it.name.into());
        let runs = Runs {
            count: it.count,
            long_count: it.long_count,
            longest: Duration::from_millis(it.longest_millis),
        };
        streams.run_times().add(name, runs);
    }
    Ok(())
}
