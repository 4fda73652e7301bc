//! The ends of a relayed link. The link begins on a path through a relay, and can move once, to a direct path.
//!
//! ```text
//!   opener                                          target
//!     ── Resume, on the direct path ──────────────────►
//!     ◄────────────────── Accepted, on the direct path ──
//!     ── Moved, the last message on the relayed path ─►     reads the direct path from now on
//!     ◄─ Moved, the last message on the relayed path ──
//! ```
//!
//! Each end reads the relayed path up to `Moved`, so no frame is lost or overtaken, and the users of the link notice nothing.

use bytes::Bytes;
use futures::{StreamExt, stream};
use longhaul_proto::peer::v1 as proto;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::message::{self, Content};
use crate::link::{Broken, FRAMES_WAITING, LinkReceiver, LinkSender};

/// Returns the sender for the link's user, and the job that sends its frames: on `relayed` until `direct` resolves.
pub(super) fn sender(
    relayed: LinkSender,
    direct: impl Future<Output = LinkSender> + Send + 'static,
) -> (LinkSender, impl Future<Output = ()> + Send + 'static) {
    let (sender, mut frames) = mpsc::channel(FRAMES_WAITING);
    let sending = async move {
        let direct = tokio::select! {
            biased;
            direct = direct => direct,
            () = send_all(&mut frames, &relayed) => return,
        };
        let moved = message::frame(Content::Moved(proto::Moved {}));
        if relayed.send(moved).await.is_ok() {
            drop(relayed);
            send_all(&mut frames, &direct).await;
        }
    };
    (LinkSender::new(sender), sending)
}

/// Sends frames until their sender is dropped or the path breaks. If the future is dropped, no frame is lost.
async fn send_all(frames: &mut mpsc::Receiver<Bytes>, path: &LinkSender) {
    while let Ok(room) = path.room().await
        && let Some(frame) = frames.recv().await
    {
        if room.send(message::frame(Content::Payload(frame))).is_err() {
            return;
        }
    }
}

/// Returns the receiver for the link's user. `direct` is called when the other end has moved, and returns the path to read from
/// then on. The link breaks when `ended` is cancelled.
pub(super) fn receiver(
    relayed: LinkReceiver,
    ended: CancellationToken,
    direct: impl FnOnce() -> Option<LinkReceiver> + Send + 'static,
) -> LinkReceiver {
    let receiving = Receiving {
        path: relayed,
        direct: Some(direct),
        ended,
    };
    let frames = stream::unfold(Some(receiving), |receiving| async {
        let mut receiving = receiving?;
        let next = receiving.next().await.transpose()?;
        let rest = next.is_ok().then_some(receiving);
        Some((next, rest))
    });
    LinkReceiver::new(frames.boxed())
}

struct Receiving<F> {
    path: LinkReceiver,
    /// `None` after the move.
    direct: Option<F>,
    ended: CancellationToken,
}

impl<F: FnOnce() -> Option<LinkReceiver>> Receiving<F> {
    async fn next(&mut self) -> Result<Option<Bytes>, Broken> {
        let broken = |reason: &str| Broken(reason.to_owned());
        loop {
            let next = tokio::select! {
                biased;
                () = self.ended.cancelled() => return Err(broken("this node has ended the link")),
                next = message::next(&mut self.path) => next?,
            };
            match next {
                None => return Ok(None),
                Some(Content::Payload(frame)) => return Ok(Some(frame)),
                Some(Content::Moved(_)) => {
                    let direct = self.direct.take().and_then(|direct| direct());
                    self.path = direct.ok_or_else(|| broken("it has moved to an unknown path"))?;
                }
                Some(_) => return Err(broken("a frame without a payload")),
            }
        }
    }
}
