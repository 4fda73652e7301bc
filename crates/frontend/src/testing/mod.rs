//! Support for tests: a node in memory, clients and a worker for it, and a connection for any HTTP/2 request.
//! `bad_input` uses them to test how the service handles bad input.

mod bad_input;
mod client;
pub(crate) mod connection;
mod node;
pub(crate) mod wire;
mod worker;

pub(crate) use client::{BackendClient, Client};
pub(crate) use connection::{CallResponse, Connection};
pub(crate) use node::{HUB, Node, OTHER_HUB, PENDING_EVENTS_MAX};
pub(crate) use worker::{Worker, completes, fails, schedules, starts_child, terminates};
