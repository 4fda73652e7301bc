//! The form of all objects except the JSON records: 8 bytes of XXH3 over the rest, big-endian, and one frame of zstd.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

/// Size before compression at which an object is closed. With the entry or row that exceeds it, an object has at most 16 MiB
/// unless limits for payloads were raised.
pub const OBJECT_BYTES: usize = 8 << 20;

/// Compresses the log to about an eighth, at a small part of the cost of serving it.
const LEVEL: i32 = 1;

/// Returns the object with this content. Takes some milliseconds for each megabyte.
#[must_use]
pub fn pack(content: &[u8]) -> Bytes {
    let frame = zstd::bulk::compress(content, LEVEL).expect("the buffer has room for any input");
    [&xxh3_64(&frame).to_be_bytes()[..], &frame].concat().into()
}

/// Returns the content of an object.
///
/// # Errors
/// It has changed since it was written.
pub fn unpack(object: &[u8]) -> Result<Bytes, String> {
    match object.split_first_chunk() {
        Some((sum, frame)) if u64::from_be_bytes(*sum) == xxh3_64(frame) => {
            let content = zstd::stream::decode_all(frame);
            content.map(Bytes::from).map_err(|error| error.to_string())
        }
        _ => Err("its checksum differs".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cut_and_every_changed_byte_is_noticed() {
        let object = pack(b"content");
        assert_eq!(unpack(&object), Ok(Bytes::from("content")));
        for at in 0..object.len() {
            let mut changed = object.to_vec();
            changed[at] ^= 1;
            assert!(unpack(&changed).is_err() && unpack(&object[..at]).is_err());
        }
    }
}
