//! Assembles encoded work items from parts that are stored in encoded form.
//!
//! ```text
//! WorkItem ┬ 1 orchestratorRequest ┬ 1 instanceId, 2 executionId
//!          │                       ├ 3 pastEvents   framed history, copied as it is
//!          │                       ├ 4 newEvents    OrchestratorStarted, then the inbox messages
//!          │                       └ 5 entityParameters, 6 requiresHistoryStreaming, 8 trace context
//!          ├ 2 activityRequest       fields of the stored TaskScheduled event, renumbered
//!          ├ 4 healthPing
//!          ├ 5 entityRequestV2       instance, state, and the operations' events as they are stored
//!          └ 10 completionToken
//! ```
//!
//! Sizes are computed first, so that each item needs one allocation, and each payload is copied once. The tests compare
//! the results with the output of the protobuf library.

mod activity;
mod batch;
mod encoding;
mod fields;
mod probe;
mod turn;

#[cfg(test)]
mod tests;

use bytes::{BufMut, Bytes, BytesMut};
use longhaul_engine::history::wire::{put_bytes, put_varint};
use longhaul_proto::raw::EncodedWorkItem;

pub(crate) use activity::MalformedEvent;
pub use encoding::RemoteEncoder;
pub(crate) use encoding::encode;
pub(crate) use probe::{completed_probe, encode_probe};
pub(crate) use turn::told;

/// Field of the completion token in `WorkItem`.
const TOKEN: u32 = 10;

/// Returns a message without a token, which shows an idle worker that its stream is alive.
pub(crate) fn health_ping() -> EncodedWorkItem {
    const HEALTH_PING: &[u8] = &[4 << 3 | 2, 0];
    EncodedWorkItem(Bytes::from_static(HEALTH_PING))
}

/// Returns a `WorkItem`. Its request is field `number`, has `len` bytes, and is written by `body`.
fn work_item(
    number: u32,
    len: usize,
    token: &str,
    body: impl FnOnce(&mut BytesMut),
) -> EncodedWorkItem {
    let total = fields::len_of(len) + fields::len_of(token.len());
    let mut out = BytesMut::with_capacity(total);
    put_head(&mut out, number, len);
    body(&mut out);
    put_bytes(&mut out, TOKEN, token.as_bytes());
    debug_assert_eq!(out.len(), total, "the size was computed right");
    EncodedWorkItem(out.freeze())
}

/// Writes the tag and length of a length-delimited field with a number below 16.
fn put_head(out: &mut BytesMut, number: u32, len: usize) {
    out.put_u8((number << 3 | 2) as u8);
    put_varint(out, len as u64);
}
