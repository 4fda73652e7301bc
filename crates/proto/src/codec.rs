//! The codec of the servers that SDKs call.

use std::cell::RefCell;
use std::marker::PhantomData;

use bytes::Buf;
use prost::Message;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::ProstEncoder;

/// Initial size of a call's buffers. They grow to the size of its messages.
const BUFFER_BYTES: usize = 512;

/// Size at which the waiting messages of a stream are written, as in tonic's default.
const WRITE_BYTES: usize = 32 << 10;

/// prost's codec with small buffers. The default allocates twice 8 KiB for each call, and most have a few hundred bytes.
#[derive(Debug)]
pub struct SmallBuffers<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for SmallBuffers<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for SmallBuffers<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = TrimmingDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::new(BufferSettings::new(BUFFER_BYTES, WRITE_BYTES))
    }

    fn decoder(&mut self) -> Self::Decoder {
        TrimmingDecoder(PhantomData)
    }
}

/// A function that gets an encoded request. It returns the bytes to decode instead, if any, or rejects the request.
pub type Trim = Box<dyn Fn(&[u8]) -> Result<Option<Vec<u8>>, Status> + Send>;

thread_local! {
    /// The function of the call that is being polled. Generated servers create their codecs without arguments.
    static TRIM: RefCell<Option<Trim>> = const { RefCell::new(None) };
}

/// Runs the call of a generated server, and passes its request through `trim` after decompression and before decoding.
pub fn trimming<F: Future + Unpin>(trim: Trim, mut call: F) -> impl Future<Output = F::Output> {
    let mut trim = Some(trim);
    std::future::poll_fn(move |cx| {
        let outer = TRIM.replace(trim.take());
        let polled = std::pin::Pin::new(&mut call).poll(cx);
        trim = TRIM.replace(outer);
        polled
    })
}

/// prost's decoder, preceded by the function that was given to [`trimming`].
#[derive(Debug)]
pub struct TrimmingDecoder<U>(PhantomData<U>);

impl<U: Message + Default> Decoder for TrimmingDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, encoded: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // The buffer is contiguous, so its first chunk is the whole message.
        let trimmed = TRIM.with_borrow(|trim| match trim {
            Some(trim) => trim(encoded.chunk()),
            None => Ok(None),
        })?;
        let decoded = match trimmed {
            Some(trimmed) => {
                encoded.advance(encoded.remaining());
                U::decode(&trimmed[..])
            }
            None => U::decode(encoded),
        };
        decoded
            .map(Some)
            .map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, WRITE_BYTES)
    }
}
