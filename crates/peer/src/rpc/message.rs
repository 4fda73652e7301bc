//! The messages of an RPC link and their frames.

use bytes::Bytes;
use longhaul_proto::peer::v1 as proto;
pub(super) use longhaul_proto::peer::v1::message::Content;
use prost::Message;

use crate::link::FRAME_BYTES_MAX;

/// No further message is added to a frame that has reached this size, in bytes.
pub(super) const FRAME_BYTES: usize = 256 << 10;

/// Largest body of a message that fits into a frame, in bytes.
pub(super) const BODY_BYTES_MAX: usize = FRAME_BYTES_MAX - 64;

/// Approximate size of a message besides its body, in bytes.
const OVERHEAD: usize = 512;

/// Returns the size that a message with a body of this length counts for in windows and limits, in bytes.
pub(super) fn weight(body: usize) -> usize {
    body + OVERHEAD
}

/// Returns a frame with the next messages, up to the size limit; `None` if there is no message.
pub(super) fn frame(mut next: impl FnMut() -> Option<Content>) -> Option<Bytes> {
    let mut messages = Vec::new();
    let mut bytes = 0;
    while bytes < FRAME_BYTES
        && let Some(content) = next()
    {
        bytes += body_of(&content) + 16;
        let content = Some(content);
        messages.push(proto::Message { content });
    }
    (!messages.is_empty()).then(|| proto::Messages { messages }.encode_to_vec().into())
}

fn body_of(content: &Content) -> usize {
    match content {
        Content::Request(request) => request.body.len(),
        Content::Answer(response) => response.body.len(),
        Content::Unanswered(failure) => failure.reason.len(),
        Content::Notice(notice) => notice.len(),
        Content::Cancelled(_) => 0,
    }
}

/// Returns the messages of a frame.
///
/// # Errors
/// The frame is invalid. The link must be closed, because later frames cannot be trusted.
pub(super) fn messages(frame: Bytes) -> Result<Vec<Content>, String> {
    let messages = proto::Messages::decode(frame)
        .map_err(|error| format!("a frame cannot be decoded: {error}"))?;
    let contents = messages.messages.into_iter();
    contents
        .map(|message| {
            message
                .content
                .ok_or_else(|| "a message has no content".to_owned())
        })
        .collect()
}

/// Returns the reason for closing a link after a message in the wrong direction.
pub(super) fn misplaced(content: &Content) -> String {
    let kind = match content {
        Content::Request(_) => "a request",
        Content::Cancelled(_) => "a cancellation",
        Content::Answer(_) => "an answer",
        Content::Unanswered(_) => "a refusal",
        Content::Notice(_) => "a notice",
    };
    format!("{kind} in the wrong direction")
}
