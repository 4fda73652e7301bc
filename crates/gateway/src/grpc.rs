//! The gRPC port: its own accept loop over hyper.
//!
//! ```text
//! socket ─► connection (limits, pings, GOAWAY) ─┬─► /TaskHubSidecarService/…   the service for SDKs; ends long calls
//!                                               └─► all other paths            health, reflection, probes
//! ```
//!
//! tonic's own server would put a router and five layers before each call, and would neither bound connections nor
//! end those that outlive a graceful stop.

mod connections;
mod graceful_end;
mod liveness;
mod services;
#[cfg(test)]
mod tests;

pub use connections::{CallService, GrpcServer, Link, Peer, Serving};
pub use graceful_end::{EndLongCalls, EndableFuture, EndedBy, Ending, Endings, OnEnd, Parts};
pub use liveness::{OnResponsiveness, Responsiveness};
pub use services::{ResponseFuture, Services, side_routes};
