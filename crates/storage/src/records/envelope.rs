//! The envelope of every stored value: one byte with the format of the rest.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

use super::Corrupt;

/// A protobuf message.
const PROTOBUF: u8 = 1;

/// The same, for the row of a partition that follows the rules of release 0.3. Earlier releases reject this format. They
/// would ignore the new fields of its records, and lose what is in the rows of lists.
const PROTOBUF_SINCE_0_3: u8 = 2;

/// Appends the encoding of `message`.
pub(super) fn put(message: &impl Message, out: &mut impl BufMut) {
    out.put_u8(PROTOBUF);
    message.encode_raw(out);
}

/// Appends the encoding of `message`, so that releases before 0.3 cannot read it.
pub(super) fn put_since_0_3(message: &impl Message, out: &mut impl BufMut) {
    out.put_u8(PROTOBUF_SINCE_0_3);
    message.encode_raw(out);
}

/// Returns the encoding of `message`, in a buffer of exactly its size.
pub(super) fn seal(message: &impl Message) -> Bytes {
    let mut out = BytesMut::with_capacity(1 + message.encoded_len());
    put(message, &mut out);
    out.freeze()
}

/// Returns the encoded message in `value`, without a check of its format.
pub(super) fn content(value: &[u8]) -> &[u8] {
    value.get(1..).unwrap_or_default()
}

/// Decodes the message in `value`.
pub(super) fn open<M: Message + Default>(value: Bytes) -> Result<M, Corrupt> {
    open_into(value, M::default())
}

/// Does the same into an empty message, whose lists may have room already.
pub(super) fn open_into<M: Message>(mut value: Bytes, mut message: M) -> Result<M, Corrupt> {
    if value.is_empty() {
        return Err(Corrupt::Empty);
    }
    match value.get_u8() {
        PROTOBUF | PROTOBUF_SINCE_0_3 => message.merge(value)?,
        version => return Err(Corrupt::UnknownVersion(version)),
    }
    Ok(message)
}

#[cfg(test)]
mod tests {
    use longhaul_proto::storage::v1 as wire;

    use super::*;

    fn open_position(value: &'static [u8]) -> Result<wire::Position, Corrupt> {
        open(Bytes::from_static(value))
    }

    #[test]
    fn a_value_without_a_known_version_is_rejected() {
        assert_eq!(open_position(&[]), Err(Corrupt::Empty));
        assert_eq!(open_position(&[3, 8, 1]), Err(Corrupt::UnknownVersion(3)));
        assert!(matches!(open_position(&[1, 8]), Err(Corrupt::Malformed(_))));
    }

    #[test]
    fn a_message_of_defaults_is_its_version_alone() {
        assert_eq!(seal(&wire::Position::default()), &[1][..]);
        assert_eq!(open_position(&[1]), Ok(wire::Position::default()));
    }
}
