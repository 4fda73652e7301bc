//! Errors on decoding stored bytes.

/// The reason why stored bytes cannot be decoded. They are damaged, or a newer version wrote them. This is a fault: the
/// replica that reads them must stop.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Corrupt {
    /// The value has no format version.
    #[error("the value is empty")]
    Empty,
    /// The value was written by a newer version.
    #[error("unknown format version {0}")]
    UnknownVersion(u8),
    /// Not a protobuf message.
    #[error("malformed message: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// A field that must be present is not.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A text is not UTF-8.
    #[error("{0} is not UTF-8")]
    NotText(&'static str),
    /// A number has a value that is not allowed.
    #[error("{field} cannot be {value}")]
    OutOfRange {
        /// The field.
        field: &'static str,
        /// The value.
        value: i64,
    },
    /// Two entries of a map have the same key.
    #[error("{0} has two entries with the same key")]
    Repeated(&'static str),
    /// A key has the wrong form.
    #[error("malformed {0} key")]
    MalformedKey(&'static str),
}
