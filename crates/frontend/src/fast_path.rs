//! Reads a unary call and writes its empty response without tonic's streams and buffers.
//!
//! Most calls complete a turn or an activity, and have one valid, uncompressed message in one HTTP/2 frame. A call of any other
//! form is put together again for tonic, which therefore reports all errors of the transport.

use std::convert::Infallible;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Response};
use http_body::{Body as HttpBody, Frame};
use http_body_util::{BodyStream, StreamBody};
use prost::Message;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::StdError;
use tonic::metadata::GRPC_CONTENT_TYPE;

static ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");

/// The flag for compression, and a length of 0.
const EMPTY_MESSAGE: [u8; 5] = [0; 5];

/// Returns whether a call announces no compression.
pub(crate) fn is_uncompressed(headers: &HeaderMap) -> bool {
    headers.get(&ENCODING).is_none_or(|it| it == "identity")
}

/// Reads the only message of a call. If the call has another form, returns an equal body instead.
pub(crate) async fn read<M, B>(body: B, bytes_max: usize) -> Result<Box<M>, Body>
where
    M: Message + Default,
    B: HttpBody<Data = Bytes, Error = StdError> + Unpin + Send + 'static,
{
    let mut frames = BodyStream::new(body).fuse();
    let first = frames.next().await;
    let Some(encoded) = data(&first).and_then(|it| whole_message(it, bytes_max)) else {
        return Err(joined([first, None], frames));
    };
    let mut next = frames.next().await;
    // Some clients end the request with an empty frame.
    while data(&next).is_some_and(Bytes::is_empty) {
        next = frames.next().await;
    }
    let mut message = Box::<M>::default();
    if next.is_some() || message.merge(encoded).is_err() {
        return Err(joined([first, next], frames));
    }
    Ok(message)
}

type Received = Result<Frame<Bytes>, StdError>;

fn data(frame: &Option<Received>) -> Option<&Bytes> {
    frame.as_ref()?.as_ref().ok()?.data_ref()
}

fn whole_message(data: &[u8], bytes_max: usize) -> Option<&[u8]> {
    let (length, message) = data.strip_prefix(&[0])?.split_first_chunk()?;
    let length = u32::from_be_bytes(*length) as usize;
    (length == message.len() && length <= bytes_max).then_some(message)
}

fn joined(
    read: [Option<Received>; 2],
    rest: impl Stream<Item = Received> + Send + 'static,
) -> Body {
    let read = stream::iter(read.into_iter().flatten());
    Body::new(StreamBody::new(read.chain(rest)))
}

/// Returns the response of a successful call whose message has no fields.
pub(crate) fn empty_response() -> Response<Body> {
    let mut trailers = HeaderMap::with_capacity(1);
    trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"));
    let frames = [
        Frame::data(Bytes::from_static(&EMPTY_MESSAGE)),
        Frame::trailers(trailers),
    ];
    let body = StreamBody::new(stream::iter(frames).map(Ok::<_, Infallible>));
    let mut response = Response::new(Body::new(body));
    response
        .headers_mut()
        .insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    /// The text "hi" in field 1.
    const CALL: &[u8] = b"\0\0\0\0\x04\x0a\x02hi";

    fn frame(data: &'static [u8]) -> Received {
        Ok(Frame::data(Bytes::from_static(data)))
    }

    async fn read_text(frames: Vec<Received>) -> Result<Box<String>, Body> {
        read(StreamBody::new(stream::iter(frames)), 4).await
    }

    #[tokio::test]
    async fn reads_a_message_that_fills_one_frame() {
        for frames in [vec![frame(CALL)], vec![frame(CALL), frame(b""), frame(b"")]] {
            assert_eq!(*read_text(frames).await.unwrap(), "hi");
        }
    }

    #[tokio::test]
    async fn gives_back_all_bytes_of_other_calls() {
        let calls: [(&str, &[&'static [u8]]); 8] = [
            ("no message", &[]),
            ("in parts", &[&CALL[..3], &CALL[3..7], &CALL[7..]]),
            ("cut off", &[&CALL[..5]]),
            ("several messages", &[CALL, b"", CALL, CALL]),
            ("longer than it says", &[b"\0\0\0\0\0\x0a\x02hi"]),
            ("compressed", &[b"\x01\0\0\0\x04\x0a\x02hi"]),
            ("over the limit", &[b"\0\0\0\0\x05\x0a\x03his"]),
            ("no text", &[b"\0\0\0\0\x04\x0a\x02h\xff"]),
        ];
        for (name, parts) in calls {
            let frames = parts.iter().copied().map(frame).collect();
            let body = read_text(frames).await.expect_err(name);
            assert_eq!(
                body.collect().await.unwrap().to_bytes(),
                parts.concat(),
                "{name}"
            );
        }
    }

    #[tokio::test]
    async fn gives_back_an_error_before_or_after_the_message() {
        let error = || Err(Status::cancelled("reset").into());
        for frames in [vec![error()], vec![frame(CALL), error()]] {
            let body = read_text(frames).await.unwrap_err();
            assert_eq!(
                body.collect().await.unwrap_err().code(),
                tonic::Code::Cancelled
            );
        }
    }
}
