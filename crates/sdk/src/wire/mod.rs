//! Converts between the messages of the protocol and the types of [`crate::history`].

pub(crate) mod from_proto;
pub(crate) mod to_proto;
