//! The partition state machine: pure, synchronous and deterministic.
//!
//! ```text
//!   worker's response ──► turn::decide ──► Command ──► (replicated log) ──► apply ──► Reply    to the caller
//!   client's call     ──────────────────►     │                              │   └──► Effect   hints for the leader
//!                                             └── contains time and new ids  └──► Tables       the state
//! ```
//!
//! This crate has no clock, randomness, I/O, async code, logging or storage format. Payloads and history events are
//! opaque encoded bytes; [`history`] encodes events, and decodes the few fields that the engine needs.

pub mod apply;
pub mod attention;
pub mod batch;
pub mod blobs;
pub mod cancel;
pub mod cause;
pub mod client_messages;
pub mod code_mismatch;
pub mod command;
mod commands;
pub mod dispatch;
pub mod early;
pub mod effects;
pub mod entity;
pub mod footprint;
pub mod history;
pub mod horizon;
pub mod instance;
pub mod invariants;
pub mod key;
mod legacy;
pub mod lineage;
pub mod lists;
pub mod mem;
pub mod message;
mod now;
pub mod outbox;
pub mod outstanding;
pub mod query;
pub mod read_budget;
pub mod removed;
pub mod requests;
pub mod rewind;
pub mod seal;
pub mod search;
pub mod split;
pub mod tables;
pub mod trace;
pub mod turn;
pub mod upload;
pub mod view;

pub use apply::apply;
pub use command::Command;
pub use effects::{Effect, EventObstacle, Outcome, Reply};
pub use entity::Entity;
pub use instance::{Dialect, Instance, LateEvents, Status};
pub use key::InstanceKey;
pub use longhaul_types::FeatureLevel;
pub use mem::outstanding;
pub use now::Now;
pub use outstanding::{outstanding_messages, outstanding_of};
pub use read_budget::ReadBudget;
pub use requests::RequestId;
pub use tables::{TableFault, Tables};
pub use view::InstanceView;
