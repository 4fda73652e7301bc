//! Converts between the messages of the protocol and the types of [`crate::history`].

pub(crate) mod from_export;
pub(crate) mod from_proto;
pub(crate) mod tags;
pub(crate) mod to_proto;

/// The external event that cancels an instance. Its data is the reason.
pub(crate) const CANCEL_EVENT: &str = "longhaul.cancel";
/// The external event with which an activity reports its progress.
pub(crate) const HEARTBEAT_EVENT: &str = "longhaul.heartbeat";

/// The property of a failure that has the path of its Rust type.
const RUST_TYPE: &str = "rustType";
/// The property of a failure that has the JSON of its data. It is a text, because protobuf's values round large integers.
const DATA: &str = "rustData";
