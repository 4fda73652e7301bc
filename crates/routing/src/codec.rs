//! Encodes calls between nodes, and their results. Decoded payloads are slices of the message.

pub(crate) mod attention;
mod failure;
pub(crate) mod inspection;
pub(crate) mod limiter;
pub(crate) mod lineage;
pub(crate) mod search;
#[cfg(test)]
mod tests;
pub(crate) mod values;

use bytes::{BufMut, Bytes, BytesMut};
use longhaul_proto::routing::v1 as wire;
use longhaul_types::PartitionId;
use prost::Message;

use self::values::required;
use crate::calls::{self, Call, Received, Request, Response, Target};
use crate::errors::Failure;

/// The reason why a message from another node cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Malformed {
    /// The bytes are no protobuf message of this type.
    #[error(transparent)]
    Message(#[from] prost::DecodeError),
    /// The message contains an invalid command.
    #[error(transparent)]
    Command(#[from] longhaul_storage::records::Corrupt),
    /// A required field is missing.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A field has an invalid value.
    #[error("{0} has an invalid value")]
    Value(&'static str),
}

/// Encodes a call, after a byte with the kind of the request.
pub(crate) fn encode_request(kind: u8, target: Target, call: Request) -> Bytes {
    let request = wire::Request {
        partition: target.id.0.into(),
        halvings: target.halvings.unwrap_or(0).into(),
        any_range: target.halvings.is_none(),
        operation: Some(call),
    };
    let mut out = BytesMut::with_capacity(1 + request.encoded_len());
    out.put_u8(kind);
    request.encode_raw(&mut out);
    out.freeze()
}

/// Decodes a call, without the byte before it.
pub(crate) fn decode_request(bytes: Bytes) -> Result<(Target, Box<dyn Received>), Malformed> {
    let request = wire::Request::decode(bytes)?;
    let partition = u16::try_from(request.partition).map_err(|_| Malformed::Value("partition"))?;
    let call = calls::decode(required(request.operation, "operation")?)?;
    let halvings = u8::try_from(request.halvings).map_err(|_| Malformed::Value("halvings"))?;
    let target = Target {
        id: PartitionId(partition),
        halvings: (!request.any_range).then_some(halvings),
    };
    Ok((target, call))
}

/// Encodes the result of a call.
pub(crate) fn encode_response(result: Result<Response, Failure>) -> Bytes {
    let outcome = Some(result.unwrap_or_else(|it| Response::Failure(failure::to_wire(it))));
    wire::Response { outcome }.encode_to_vec().into()
}

/// Decodes the result of a call.
pub(crate) fn decode_response<C: Call>(
    bytes: Bytes,
) -> Result<Result<C::Reply, Failure>, Malformed> {
    match required(wire::Response::decode(bytes)?.outcome, "outcome")? {
        Response::Failure(failure) => failure::from_wire(failure).map(Err),
        response => C::decode_reply(response).map(Ok),
    }
}
