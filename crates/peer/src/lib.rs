//! Links: streams of frames between the nodes of a cluster.
//!
//! ```text
//!   the node that sends requests             the node that handles them
//!          │ open(node, class)                      ▲ accept(class)
//!   ┌──────▼──────┐   hello ─►  ◄─ hello     ┌──────┴──────┐
//!   │    Links    ├──────────────────────────┤    Links    │
//!   └─────────────┘   frames ─► ◄─ frames    └─────────────┘
//! ```
//!
//! A [`Link`] is one bidirectional stream. It keeps frames in order and buffers only a few of them, so a sender that is
//! too fast waits. There are two kinds of [`Links`]: [`GrpcLinks`] between processes and [`MemoryLinks`] within one
//! process. [`RelayedLinks`] adds paths through a third node to either kind. This crate does not interpret frames.
//!
//! An [`RpcEndpoint`] sends requests and responses over the links of one class.
//!
//! A broken link is not repaired. Its user opens another one, and may do so at once, because [`Links::open`] waits by
//! itself after a failed attempt.

mod addresses;
mod backoff;
mod coalesced_writes;
mod grpc;
mod handshake;
mod identity;
mod link;
mod memory;
mod meters;
mod relay;
mod rpc;
mod sockets;
mod tls;
mod watched_files;

pub use addresses::{AddressBook, Addresses};
pub use backoff::BackoffConfig;
pub use coalesced_writes::CoalescingWriter;
pub use grpc::{
    CallError, Calls, GrpcConfig, GrpcLinks, GrpcSetup, Port, PortSetup, Security, StartError,
};
pub use handshake::Rejection;
pub use identity::{ClusterId, Identity, Versions};
pub use link::{
    Broken, Class, FRAME_BYTES_MAX, Incoming, Link, LinkReceiver, LinkSender, Links, OpenError,
    Room,
};
pub use memory::MemoryLinks;
pub use relay::RelayedLinks;
pub use rpc::{
    ConnectionEvents, Contact, RpcCaller, RpcCallerId, RpcChannel, RpcEndpoint, RpcError,
    RpcHandler, RpcSetup, WeakRpcEndpoint,
};
pub use sockets::{Dial, Io, Listen, Socket, Tcp};
pub use tls::{TlsError, TlsFiles, authorities, certificates, private_key};
pub use watched_files::{Reload, UnreadableFile, WatchedFiles};
