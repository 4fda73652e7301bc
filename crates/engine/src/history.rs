//! The committed history of one generation: encoded events, framed, in order.
//!
//! A framed event is `0x1A, length as varint, encoded HistoryEvent`: exactly how `OrchestratorRequest.pastEvents`
//! (field 3) carries it, so that a work item takes the whole history by copying bytes.
//!
//! ```text
//!   rows 0..sealed, each about limits::HISTORY_SEAL_BYTES │ tail (in the instance record), one run per turn
//! ```

pub mod classic;
pub mod entity_event;
pub mod event;
pub mod failure;
pub mod fields;
mod framing;
pub mod outline;
pub mod progress;
pub mod read;
pub mod retries;
pub(crate) mod steps;
pub mod wire;

use bytes::{Bytes, BytesMut};
pub use framing::{Frames, MalformedFrame, frame, framed_len};
use longhaul_types::ExecutionId;
use read::{Stored, read};

/// Returns an ExecutionStarted event as clients of the SDKs are shown it, with id 0 instead of [`event::INBOUND`];
/// `None` for any other event.
///
/// Source: Azure's service numbers it so, and JavaScript's tests of exported histories look for it. Histories are
/// stored with the -1 that the Durable Task Framework writes, and which its clients get back.
#[must_use]
pub fn numbered_start(event: &Bytes) -> Option<Bytes> {
    /// The field of the id, first in every event that is stored.
    const INBOUND_ID: [u8; 11] = [
        0x08, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01,
    ];
    let is_start = event.starts_with(&INBOUND_ID) && matches!(read(event), Stored::Started { .. });
    // An id that is left out is 0.
    is_start.then(|| event.slice(INBOUND_ID.len()..))
}

/// Location and size of the current generation's history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Number of sealed runs, each in a row of its own.
    pub sealed: u32,
    /// Number of events.
    pub events: u64,
    /// Number of framed bytes.
    pub bytes: u64,
    /// Framed events after the sealed runs, a run per turn.
    pub tail: Vec<Bytes>,
    /// The earlier execution under whose id the sealed runs are stored, if a rewind has left them there. Readers use
    /// [`crate::Instance::history_rows`].
    pub rows: Option<ExecutionId>,
}

impl History {
    /// Appends framed events. If the tail has reached `seal_bytes` then, returns it as a run to be stored as row number
    /// `self.sealed - 1`.
    #[must_use = "a sealed run must be stored"]
    pub fn append(&mut self, framed: Bytes, events: u64, seal_bytes: usize) -> Option<Bytes> {
        self.events += events;
        self.bytes += framed.len() as u64;
        self.tail.push(framed);
        let tail_bytes: usize = self.tail.iter().map(Bytes::len).sum();
        if tail_bytes < seal_bytes {
            return None;
        }
        let mut run = BytesMut::with_capacity(tail_bytes);
        for part in self.tail.drain(..) {
            run.extend_from_slice(&part);
        }
        self.sealed += 1;
        Some(run.freeze())
    }
}
