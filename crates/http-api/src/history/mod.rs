//! Decodes stored histories and converts their events to types of the API.

mod event;
mod summary;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use longhaul_engine::history::Frames;
use longhaul_engine::history::read::{
    execution_time, is_redelivered, task_queue_of, time_of, worker_of,
};
use longhaul_http_types::Time;
use longhaul_proto::sidecar::HistoryEvent;
use longhaul_routing::{HistoryStream, ReadError};
use prost::Message;

use crate::render;

pub(crate) use event::Context;
pub(crate) use summary::Summary;

/// Decodes the events of stored segments, in order. Damaged events are skipped, because the storage layer detects and
/// reports corruption itself.
pub(crate) fn events(runs: Vec<Bytes>) -> impl Iterator<Item = HistoryEvent> {
    encoded(runs).filter_map(|event| HistoryEvent::decode(event).ok())
}

/// Decodes the events as [`events`] does, each with the delivery of the activity that it ends.
pub(crate) fn timed_events(runs: Vec<Bytes>) -> impl Iterator<Item = (HistoryEvent, Delivery)> {
    encoded(runs).filter_map(|event| {
        Some((
            HistoryEvent::decode(event.clone()).ok()?,
            Delivery::of(&event),
        ))
    })
}

/// Converts an encoded event to the type of the API. Returns `None` if it is damaged.
pub(crate) fn render(
    index: u64,
    event: &Bytes,
    context: Context<'_>,
) -> Option<longhaul_http_types::HistoryEvent> {
    let decoded = HistoryEvent::decode(event.clone()).ok()?;
    let Delivery {
        started_at,
        redelivered,
        worker,
        queue,
    } = Delivery::of(event);
    Some(longhaul_http_types::HistoryEvent {
        started_at,
        redelivered,
        worker,
        queue,
        ..event::render(index, decoded, context)
    })
}

/// Returns the whole payload of an encoded event: its input, result or reason.
pub(crate) fn payload_in(event: Bytes) -> Option<String> {
    event::payload_of(HistoryEvent::decode(event).ok()?)
}

/// Which worker received an activity and when, and whether one may have had it before.
#[derive(Clone, Debug, Default)]
pub(crate) struct Delivery {
    pub(crate) started_at: Option<Time>,
    pub(crate) redelivered: Option<bool>,
    pub(crate) worker: Option<String>,
    pub(crate) queue: Option<String>,
}

impl Delivery {
    /// Reads it from the event with the activity's result.
    fn of(event: &[u8]) -> Self {
        let started_at = execution_time(event).and_then(|took| Some(time_of(event)? - took));
        Self {
            started_at: started_at.map(render::time),
            redelivered: is_redelivered(event).then_some(true),
            worker: worker_of(event).map(str::to_owned),
            queue: task_queue_of(event).map(str::to_owned),
        }
    }
}

/// Returns the text that `write` makes of each encoded event and its index, for a response that is sent while the history is read.
pub(crate) fn written(
    history: HistoryStream,
    write: impl Fn(u64, Bytes) -> String + Send + 'static,
) -> BoxStream<'static, Result<String, ReadError>> {
    let events = history.pages.map_ok(|runs| {
        let events = Vec::from_iter(encoded(runs).map(Ok::<Bytes, ReadError>));
        stream::iter(events)
    });
    let events = events.try_flatten().enumerate();
    events
        .map(move |(index, event)| event.map(|event| write(index as u64, event)))
        .boxed()
}

/// Returns the encoded events of stored segments, in order, without decoding them.
pub(crate) fn encoded(runs: Vec<Bytes>) -> impl Iterator<Item = Bytes> {
    let events = runs.into_iter().flat_map(Frames::new);
    events.filter_map(Result::ok)
}
