//! The messages on links of class `relay`. Each has a frame of its own.

use bytes::Bytes;
use longhaul_proto::peer::v1 as proto;
pub(super) use longhaul_proto::peer::v1::relay_message::Content;
use prost::Message;

use crate::link::{Broken, Link, LinkReceiver};

/// Returns the frame of a message.
pub(super) fn frame(content: Content) -> Bytes {
    let content = Some(content);
    proto::RelayMessage { content }.encode_to_vec().into()
}

/// Returns the next message; `None` at the end of the stream.
///
/// # Errors
/// The link is broken, or the frame is invalid.
pub(super) async fn next(receiver: &mut LinkReceiver) -> Result<Option<Content>, Broken> {
    let Some(frame) = receiver.next().await? else {
        return Ok(None);
    };
    let message = proto::RelayMessage::decode(frame);
    let content = message.ok().and_then(|message| message.content);
    let invalid = || Broken("a frame cannot be decoded".to_owned());
    content.map(Some).ok_or_else(invalid)
}

/// Sends the request with which a link begins, and waits for the response.
///
/// # Errors
/// The reason why the request was not accepted.
pub(super) async fn request(link: &mut Link, request: Content) -> Result<proto::Accepted, String> {
    let sent = link.sender.send(frame(request)).await;
    sent.map_err(|broken| broken.to_string())?;
    match next(&mut link.receiver).await {
        Ok(Some(Content::Accepted(accepted))) => Ok(accepted),
        Ok(Some(Content::Rejected(reason))) => Err(reason),
        Ok(Some(_) | None) => Err(format!("node {} has not answered", link.peer)),
        Err(broken) => Err(broken.to_string()),
    }
}
