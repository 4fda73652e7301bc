//! Generated prost and tonic code for the public wire contract and for our own messages.
//!
//! ```text
//! sidecar ─┬─ backend::v1        messages, clients and servers in plain prost types
//!          └─ preencoded ─ raw   servers that send work items and history in encoded form
//! sandbox                        not served, so every call gets UNIMPLEMENTED
//! large_payloads                 the service by which workers delete the blobs of purged instances
//! keda                           the service that KEDA calls to scale workers
//! storage::v1, raft::v1, …       our own records and messages
//! ```
//!
//! This crate has no conversions to the types of other crates. They are in the crates that use the messages.

pub mod codec;
pub mod raw;

pub use longhaul_contract::{backend, sidecar};

/// The contract of on-demand sandboxes: messages, and client and server of `SandboxActivities`.
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod sandbox {
    include!(concat!(
        env!("OUT_DIR"),
        "/sandbox/microsoft.durabletask.sandboxes.rs"
    ));
}

/// The contract for deleting blobs: messages, and client and server of `LargePayloadPurge`.
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod large_payloads {
    include!(concat!(
        env!("OUT_DIR"),
        "/large_payloads/microsoft.durabletask.largepayloads.rs"
    ));
}

/// The contract with KEDA: messages, and client and server of `ExternalScaler`.
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod keda {
    include!(concat!(env!("OUT_DIR"), "/keda/externalscaler.rs"));
}

/// Servers of both public services, as this project uses them.
///
/// They share all message types with [`sidecar`] and [`backend`], except that `WorkItem` and
/// `HistoryChunk` are [`raw::EncodedWorkItem`] and [`raw::EncodedHistoryChunk`].
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod preencoded {
    include!(concat!(env!("OUT_DIR"), "/preencoded/_.rs"));
    include!(concat!(
        env!("OUT_DIR"),
        "/preencoded/durabletask.protos.backend.v1.rs"
    ));
}

include!(concat!(env!("OUT_DIR"), "/longhaul/modules.rs"));

/// Returns the kind and the text of a part.
impl<'a> From<&'a admin::v1::PhrasePart> for (&'a str, &'a str) {
    fn from(part: &'a admin::v1::PhrasePart) -> Self {
        (&part.kind, &part.text)
    }
}

/// Encoded `FileDescriptorSet` of the public contract and its imports, for gRPC reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] =
    include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.binpb"));

/// Metadata of `RewindInstance` with the name of the step to rewind from. Only Longhaul knows it.
pub const REWIND_FROM_HEADER: &str = "longhaul-rewind-from-bin";

/// Metadata of `TerminateInstance` that ends the instance without a last turn of its orchestrator. Only Longhaul knows it.
pub const TERMINATE_AT_ONCE_HEADER: &str = "longhaul-terminate-at-once";

pub use longhaul_contract::ABANDON_REASON_HEADER;
