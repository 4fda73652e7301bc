//! Durable orchestrations as plain async functions.
//!
#![doc = include_str!("../README.md")]

mod activity;
pub mod client;
mod data;
mod entity;
mod error;
mod executor;
mod fault;
mod function;
mod history;
pub mod orchestration;
mod program;
mod retry;
pub mod testing;
mod wire;
mod worker;

pub use activity::Task;
pub use client::Client;
pub use data::{Argument, Data, Event};
pub use entity::{EntityCtx, EntityId};
pub use error::{Error, Failure, Result};
pub use fault::Fault;
pub use function::{Activity, Method, Operation, Orchestration, Remote};
pub use history::History;
pub use longhaul_client::Endpoint;
pub use orchestration::{Ctx, Either, join, join_all, select};
pub use program::Program;
pub use retry::Retry;
pub use worker::{OnFault, RunningWorker, Worker};
