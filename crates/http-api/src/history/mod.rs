//! Decodes stored histories and converts their events to types of the API.

mod event;

use bytes::Bytes;
use longhaul_api::Time;
use longhaul_engine::history::Frames;
use longhaul_engine::history::read::{execution_time, time_of};
use longhaul_proto::sidecar::HistoryEvent;
use prost::Message;

use crate::render;

pub(crate) use event::{Context, payload_of, trace_id};

/// Decodes the events of stored segments, in order. Damaged events are skipped, because the storage layer detects and
/// reports corruption itself.
pub(crate) fn events(runs: Vec<Bytes>) -> impl Iterator<Item = HistoryEvent> {
    encoded(runs).filter_map(|event| HistoryEvent::decode(event).ok())
}

/// Decodes the events as [`events`] does, each with the time at which a worker received the activity that it ends.
pub(crate) fn timed_events(runs: Vec<Bytes>) -> impl Iterator<Item = (HistoryEvent, Option<Time>)> {
    encoded(runs).filter_map(|event| {
        Some((
            HistoryEvent::decode(event.clone()).ok()?,
            started_at(&event),
        ))
    })
}

/// Converts an encoded event to the type of the API. Returns `None` if it is damaged.
pub(crate) fn render(
    index: u64,
    event: &Bytes,
    context: Context<'_>,
) -> Option<longhaul_api::HistoryEvent> {
    let decoded = HistoryEvent::decode(event.clone()).ok()?;
    Some(longhaul_api::HistoryEvent {
        started_at: started_at(event),
        ..event::render(index, decoded, context)
    })
}

/// Returns when a worker received the activity that an event ends.
fn started_at(event: &[u8]) -> Option<Time> {
    let ended_at = time_of(event)?;
    Some(render::time(ended_at - execution_time(event)?))
}

/// Returns the encoded events of stored segments, in order, without decoding them.
pub(crate) fn encoded(runs: Vec<Bytes>) -> impl Iterator<Item = Bytes> {
    let events = runs.into_iter().flat_map(Frames::new);
    events.filter_map(Result::ok)
}
