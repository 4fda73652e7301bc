//! The gRPC services for the SDKs and the Durable Task Framework: `TaskHubSidecarService` and `BackendService`.
//!
//! ```text
//!   client ─► task_hub_service ─► from_proto ─► Router, Partition ─► to_proto, status ─► response
//!   worker ◄─ work_item_stream ◄─ work_item  ◄─ WorkerStream (claims the items that this stream can take)
//! ```
//!
//! Only this crate uses both the protobuf messages of these services and the engine's types. It makes no decisions
//! about orchestrations and keeps no state of them. It passes payloads on as the bytes that were received.

mod admission;
mod backend_service;
mod caller;
mod calls;
mod classic;
mod config;
mod contract;
mod export;
mod fast_path;
mod from_proto;
#[cfg(feature = "testing")]
pub mod fuzzing;
mod heartbeat;
mod history_chunks;
mod hubs;
mod large_payloads;
mod limits;
mod lists;
mod memory;
mod metadata;
mod meters;
mod new_traces;
mod paging;
mod rpc;
mod spans;
mod status;
mod task_hub_service;
#[cfg(test)]
mod testing;
mod thread_pool;
mod to_proto;
mod transport_errors;
mod unserved;
mod user_agent;
mod validation;
mod work_item;
mod work_item_stream;
mod work_source;

pub use admission::{Admitted, AdmittedFuture, Message};
pub use config::{Config, ConfigError};
pub use contract::{Contract, SERVICES};
pub use history_chunks::HistoryChunks;
pub use hubs::{Existing, HubManagementError, Hubs, UnknownHub};
pub use limits::{Limits, PayloadLimits};
pub use memory::{BodyPermit, MessageMemory};
pub use metadata::{ClientConnection, ConnectionClosed, TASK_HUB_HEADER, parse_timeout};
pub use task_hub_service::{
    CommitInterceptor, CompletionContext, Dependencies, Server, TaskHubService, service,
    service_with,
};
pub use transport_errors::{MapTransportErrors, ResponseFuture};
pub use unserved::unserved;
pub use work_item::RemoteEncoder;
pub use work_item_stream::WorkItemStream;
pub use work_source::WorkSource;
