//! Encodes the leases and results that a node keeps from its stop until its next start.

use std::time::Duration;

use longhaul_dispatch::{Runs, WorkerStreams};
use longhaul_proto::routing::v1 as proto;
use longhaul_types::{HashRange, HubId};
use prost::Message;

use super::leased::{reconnecting_from_wire, reconnecting_to_wire};
use super::{Malformed, kind_of};
use crate::calls::{Call, Request};
use crate::{ForwardedCompletion, PendingResult, Router};

/// Returns the leases that wait for workers after this node has stopped, the recorded runs and the pending results; `None` if there are
/// none.
#[must_use]
pub fn encode_stored_leases(router: &Router) -> Option<Vec<u8>> {
    let streams = router.worker_streams();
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
    let results = router.0.pending_results.all();
    let stored = proto::StoredLeases {
        leases,
        runs: runs.collect(),
        results: results.iter().map(result_to_wire).collect(),
    };
    Some(stored.encode_to_vec()).filter(|it| !it.is_empty())
}

fn result_to_wire(result: &PendingResult) -> proto::stored_leases::PendingResult {
    let Request::Answer(answer) = Call::encode(&result.completion) else {
        unreachable!("a completion is encoded as an answer")
    };
    proto::stored_leases::PendingResult {
        hash: result.range.first(),
        answer: Some(answer),
    }
}

fn result_from_wire(
    stored: proto::stored_leases::PendingResult,
) -> Result<PendingResult, Malformed> {
    let decode = |it| <ForwardedCompletion as Call>::decode(it).ok();
    let completion = stored.answer.and_then(decode);
    Ok(PendingResult {
        range: HashRange::around(stored.hash, 64),
        completion: completion.ok_or(Malformed::Missing("a result"))?,
    })
}

/// Keeps stored leases for their workers. The time during which the node was down does not count. Returns the results for
/// [`Router::send_again`].
///
/// # Errors
/// The reason why they cannot be decoded.
pub fn restore_leases(
    streams: &WorkerStreams,
    stored: &[u8],
) -> Result<Vec<PendingResult>, String> {
    restore(streams, stored).map_err(|malformed| malformed.to_string())
}

fn restore(streams: &WorkerStreams, stored: &[u8]) -> Result<Vec<PendingResult>, Malformed> {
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
    stored.results.into_iter().map(result_from_wire).collect()
}
