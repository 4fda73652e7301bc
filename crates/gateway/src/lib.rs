//! The ports of a node for clients: listeners, TLS, sign-in, audit, and the end of long calls.
//!
//! ```text
//! ports ─► tls ─► auth ─┬─► grpc ─► sdk_service, long_calls     the SDKs; other services are added as routes
//!                       └─► http                                the dashboard and its API, probes, metrics
//! ```

pub mod auth;
pub mod certificate_watch;
mod gateway;
pub mod grpc;
pub mod http;
pub mod keda_calls;
pub mod listen;
mod long_calls;
mod open_waits;
pub mod ports;
mod proxy_timeouts;
pub mod sdk_service;
pub mod standby_ports;
pub mod tls;
mod wrong_port;

pub use gateway::{BoundGateway, GOAWAY_TIMEOUT, Gateway, GrpcPort};
pub use longhaul_dispatch::STOP_WAIT_MIN;
