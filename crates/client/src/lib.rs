//! Rust client of the Durable Task protocol: [`Client`] makes calls, [`Worker`] runs orchestrations, activities and
//! entities.
//!
//! ```text
//! Endpoint ──► ChannelPool ──► Client ─────────► Worker
//!  where        connections  │  RPCs              GetWorkItems loop over a Registry
//!                            └► BackendClient ──► Dispatcher
//!                               RPCs of hosts      the same loop, but it writes the histories itself
//! ```
//!
//! The crate uses only the public protocol, so it works with any server that implements the protocol and does not
//! depend on Longhaul's internals. [`Worker`] and [`Dispatcher`] are no general SDK: an orchestrator is a deterministic
//! function from the history to the next actions, not a coroutine (see [`worker`]). Applications use the crate
//! `longhaul`, which is built on this one.

mod backend;
mod call_error;
mod channel_pool;
mod client;
mod connection_string;
pub mod dispatcher;
mod endpoint;
mod identity;
mod request_id;
#[cfg(test)]
mod testing;
pub mod worker;

pub use backend::{BackendClient, Session};
pub use call_error::{CallError, ConnectError};
pub use client::{Client, Detail, InstancePage, Reach, WorkItemStream};
pub use dispatcher::Dispatcher;
pub use endpoint::{Endpoint, InvalidEndpoint};
pub use request_id::request_id;
pub use tonic::Code;
pub use worker::Worker;
pub use worker::retry::retried;
