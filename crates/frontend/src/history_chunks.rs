//! Splits committed history into `HistoryChunk` messages.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, Fuse};
use longhaul_engine::history::wire::put_bytes;
use longhaul_engine::history::{Frames, MalformedFrame, framed_len, numbered_start};
use longhaul_proto::raw::EncodedHistoryChunk;
use longhaul_types::limits;
use tokio_stream::Stream;
use tonic::Status;

use crate::status;

/// Maximum number of events in a chunk.
const EVENTS_MAX: usize = 500;

/// The runs of framed events on each page of a history.
pub(crate) type Pages = BoxStream<'static, Result<Vec<Bytes>, Status>>;

/// The response stream of StreamInstanceHistory. It reads framed history and yields chunks of at most
/// [`limits::HISTORY_CHUNK_BYTES_MAX`] and `EVENTS_MAX` events; a larger event has a chunk of its own. A chunk is
/// built, and the next page of the history is read, when the transport asks for it.
pub struct HistoryChunks {
    runs: std::vec::IntoIter<Bytes>,
    frames: Frames,
    /// The pages that follow `runs`.
    pages: Fuse<Pages>,
    /// An event that did not fit into the last chunk.
    carried: Option<Bytes>,
    /// Whether ExecutionStarted is still to come and must be numbered.
    numbers_start: bool,
    /// Runs after the last chunk was taken, and before the stream ends.
    at_end: Option<BoxFuture<'static, ()>>,
}

impl HistoryChunks {
    /// Creates the stream. `runs` are consecutive pieces of framed history.
    pub(crate) fn new(runs: Vec<Bytes>) -> Self {
        Self {
            runs: runs.into_iter(),
            frames: Frames::new(Bytes::new()),
            pages: stream::empty().boxed().fuse(),
            carried: None,
            numbers_start: false,
            at_end: None,
        }
    }

    /// Creates the stream of a history that is read page by page.
    pub(crate) fn of_pages(pages: Pages) -> Self {
        Self {
            pages: pages.fuse(),
            ..Self::new(Vec::new())
        }
    }

    /// Runs `at_end` after the transport has taken the last chunk, and before the stream ends.
    pub(crate) fn followed_by(self, at_end: impl Future<Output = ()> + Send + 'static) -> Self {
        Self {
            at_end: Some(Box::pin(at_end)),
            ..self
        }
    }

    /// Numbers ExecutionStarted, as clients that use an SDK expect: see [`numbered_start`].
    pub(crate) fn with_numbered_start(self) -> Self {
        Self {
            numbers_start: true,
            ..self
        }
    }

    fn next_event(&mut self) -> Result<Option<Bytes>, MalformedFrame> {
        if let Some(event) = self.carried.take() {
            return Ok(Some(event));
        }
        loop {
            if let Some(event) = self.frames.next() {
                let event = event?;
                if self.numbers_start
                    && let Some(numbered) = numbered_start(&event)
                {
                    self.numbers_start = false;
                    return Ok(Some(numbered));
                }
                return Ok(Some(event));
            }
            match self.runs.next() {
                Some(run) => self.frames = Frames::new(run),
                None => return Ok(None),
            }
        }
    }

    pub(crate) fn next_chunk(&mut self) -> Result<Option<EncodedHistoryChunk>, MalformedFrame> {
        let mut events = Vec::new();
        let mut bytes = 0;
        while events.len() < EVENTS_MAX {
            let Some(event) = self.next_event()? else {
                break;
            };
            let len = framed_len(event.len());
            if !events.is_empty() && bytes + len > limits::HISTORY_CHUNK_BYTES_MAX {
                self.carried = Some(event);
                break;
            }
            bytes += len;
            events.push(event);
        }
        Ok((!events.is_empty()).then(|| encode(&events, bytes)))
    }
}

/// Encodes a `HistoryChunk`. Its `events` are field 1.
fn encode(events: &[Bytes], len: usize) -> EncodedHistoryChunk {
    let mut out = BytesMut::with_capacity(len);
    for event in events {
        put_bytes(&mut out, 1, event);
    }
    debug_assert_eq!(
        out.len(),
        len,
        "a frame's size does not depend on its field"
    );
    EncodedHistoryChunk(out.freeze())
}

impl Stream for HistoryChunks {
    type Item = Result<EncodedHistoryChunk, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(chunk) = self.next_chunk().map_err(status::fault).transpose() {
                return Poll::Ready(Some(chunk));
            }
            match ready!(self.pages.poll_next_unpin(cx)) {
                Some(Ok(runs)) => self.runs = runs.into_iter(),
                Some(Err(status)) => {
                    self.at_end = None;
                    return Poll::Ready(Some(Err(status)));
                }
                None => break,
            }
        }
        if let Some(at_end) = &mut self.at_end {
            ready!(at_end.as_mut().poll(cx));
            self.at_end = None;
        }
        Poll::Ready(None)
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::history::frame;
    use longhaul_proto::sidecar::{EventRaisedEvent, HistoryChunk, HistoryEvent, history_event};
    use proptest::prelude::*;
    use prost::Message;

    use super::*;

    fn event(id: i32, bytes: usize) -> HistoryEvent {
        let raised = EventRaisedEvent {
            name: "n".repeat(bytes),
            input: None,
        };
        HistoryEvent {
            event_id: id,
            timestamp: None,
            event_type: Some(history_event::EventType::EventRaised(raised)),
        }
    }

    fn framed(events: &[HistoryEvent]) -> Bytes {
        let mut run = BytesMut::new();
        for event in events {
            frame(&mut run, &event.encode_to_vec());
        }
        run.freeze()
    }

    /// Returns the events and the size of each chunk.
    fn chunks(runs: Vec<Bytes>) -> Vec<(Vec<HistoryEvent>, usize)> {
        let mut chunks = HistoryChunks::new(runs);
        let next = || chunks.next_chunk().expect("well-formed");
        std::iter::from_fn(next)
            .map(|chunk| {
                let size = chunk.0.len();
                (HistoryChunk::decode(chunk.0).expect("decodes").events, size)
            })
            .collect()
    }

    #[test]
    fn an_empty_history_has_no_chunks() {
        assert!(chunks(vec![]).is_empty());
        assert!(chunks(vec![Bytes::new(), Bytes::new()]).is_empty());
    }

    #[test]
    fn a_chunk_is_full_by_bytes_or_by_events() {
        let half = limits::HISTORY_CHUNK_BYTES_MAX / 2;
        let events = [event(1, half - 100), event(2, half - 100), event(3, 10)];
        let sizes = |runs| {
            chunks(runs)
                .iter()
                .map(|(events, _)| events.len())
                .collect::<Vec<_>>()
        };
        assert_eq!(sizes(vec![framed(&events)]), [3]);
        let events = [event(1, half), event(2, half), event(3, 10)];
        assert_eq!(sizes(vec![framed(&events)]), [1, 2]);
        let events = [event(1, 5), event(2, 3 * half), event(3, 5)];
        assert_eq!(sizes(vec![framed(&events)]), [1, 1, 1]);
        let many: Vec<_> = (0..EVENTS_MAX as i32 + 1).map(|id| event(id, 1)).collect();
        assert_eq!(sizes(vec![framed(&many)]), [EVENTS_MAX, 1]);
    }

    #[test]
    fn damage_ends_the_stream_with_a_fault() {
        let mut chunks = HistoryChunks::new(vec![Bytes::from_static(&[0x1A, 9, 0])]);
        let mut context = Context::from_waker(std::task::Waker::noop());
        match Pin::new(&mut chunks).poll_next(&mut context) {
            Poll::Ready(Some(Err(status))) => assert_eq!(status.code(), tonic::Code::Internal),
            other => panic!("{other:?}"),
        }
    }

    #[tokio::test]
    async fn a_history_whose_later_page_is_lost_does_not_count_as_sent() {
        let pages = [
            Ok(vec![framed(&[event(1, 5)])]),
            Ok(Vec::new()),
            Ok(vec![framed(&[event(2, 5)])]),
            Err(Status::unavailable("no leader")),
        ];
        let chunks = HistoryChunks::of_pages(stream::iter(pages).boxed());
        let chunks = chunks.followed_by(async { panic!("reported as sent") });
        let outcomes: Vec<bool> = chunks.map(|it| it.is_ok()).collect().await;
        assert_eq!(outcomes, [true, true, false]);
    }

    proptest! {
        #[test]
        fn chunks_joined_are_the_history(
            runs in proptest::collection::vec(proptest::collection::vec(0usize..100_000, 0..6), 0..6)
        ) {
            let mut id = 0;
            let runs: Vec<Vec<HistoryEvent>> = runs
                .into_iter()
                .map(|run| run.into_iter().map(|bytes| { id += 1; event(id, bytes) }).collect())
                .collect();
            let got = chunks(runs.iter().map(|run| framed(run)).collect());
            for (events, size) in &got {
                prop_assert!(*size <= limits::HISTORY_CHUNK_BYTES_MAX || events.len() == 1);
            }
            let joined: Vec<HistoryEvent> = got.into_iter().flat_map(|(events, _)| events).collect();
            prop_assert_eq!(joined, runs.concat());
        }
    }
}
