//! Converts between the messages of a gRPC stream and the frames of a link.

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use longhaul_proto::peer::v1 as proto;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};

use crate::{
    link::{Broken, LinkReceiver},
    meters::{ClassMeters, Counted, Traffic},
};

/// Returns the messages to send: the hello, then every frame until the sender is dropped or the link ends.
pub(super) fn outgoing(
    hello: proto::Frame,
    frames: mpsc::Receiver<Bytes>,
    ended: CancellationToken,
    sent: Traffic,
) -> impl Stream<Item = proto::Frame> + Send + 'static {
    let frames = ReceiverStream::new(frames).map(move |frame| {
        sent.note(frame.len());
        proto::Frame {
            content: Some(proto::frame::Content::Payload(frame)),
        }
    });
    stream::once(async { hello })
        .chain(frames)
        .take_until(ended.cancelled_owned())
}

/// Observes the life of a link.
pub(super) trait LinkObserver: Send + 'static {
    /// The first frame has arrived.
    fn worked(&self) {}
    /// The link has failed, or ended before any frame arrived.
    fn broke(&self) {}
}

/// Ignores the life of a link.
impl LinkObserver for () {}

struct Receiving {
    messages: Streaming<proto::Frame>,
    /// Cancelled when this node ends the link.
    ended: CancellationToken,
    received: Traffic,
    observer: Box<dyn LinkObserver>,
    /// Whether a frame has arrived.
    used: bool,
    over: bool,
    _counted: Counted,
}

/// Returns the receiver of the frames after the hello.
pub(super) fn incoming(
    messages: Streaming<proto::Frame>,
    ended: CancellationToken,
    meters: &ClassMeters,
    observer: impl LinkObserver,
) -> LinkReceiver {
    let receiving = Receiving {
        messages,
        ended,
        received: meters.received.clone(),
        observer: Box::new(observer),
        used: false,
        over: false,
        _counted: meters.count(),
    };
    let frames = stream::unfold(receiving, |mut receiving| async {
        let next = receiving.next().await?;
        Some((next, receiving))
    });
    LinkReceiver::new(frames.boxed())
}

impl Receiving {
    async fn next(&mut self) -> Option<Result<Bytes, Broken>> {
        if self.over {
            return None;
        }
        let next = tokio::select! {
            biased;
            () = self.ended.cancelled() => Err(Broken("this node has ended the link".to_owned())),
            message = self.messages.message() => payload(message),
        };
        match &next {
            Ok(Some(frame)) => {
                if !std::mem::replace(&mut self.used, true) {
                    self.observer.worked();
                }
                self.received.note(frame.len());
            }
            Ok(None) | Err(_) => {
                self.over = true;
                if next.is_err() || !self.used {
                    self.observer.broke();
                }
            }
        }
        next.transpose()
    }
}

fn payload(message: Result<Option<proto::Frame>, Status>) -> Result<Option<Bytes>, Broken> {
    match message {
        Ok(None) => Ok(None),
        Ok(Some(frame)) => match frame.content {
            Some(proto::frame::Content::Payload(payload)) => Ok(Some(payload)),
            Some(proto::frame::Content::Hello(_)) | None => {
                Err(Broken("a frame without a payload".to_owned()))
            }
        },
        Err(status) => Err(Broken(status.message().to_owned())),
    }
}
