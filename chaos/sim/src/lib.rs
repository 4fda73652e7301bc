//! Deterministic simulation of Longhaul: the node that a server runs, on
//! one thread, over simulated disks, clocks, randomness and links, through kills, losses of power and failing disks.
//!
//! One node:
//!
//! ```text
//!   seed ─► plan ─► simulation ─┬─ node      the real one              ┐
//!                               ├─ clients   follow scripts            ├─► events ──► trace, invariants
//!                               └─ workers   run orchestrations, entities ┘
//! ```
//!
//! Several nodes: see [`cluster`]. Clients, workers, events and invariants are the same.
//!
//! The seed determines everything: settings, work, faults and the order in which tasks run. Two runs of one seed leave
//! the same trace and the same bytes on disk. Clients and workers call the node's gRPC service.

mod clients;
pub mod clock;
pub mod cluster;
pub mod disk;
pub mod entities;
mod frontend;
pub mod history;
mod idleness;
pub mod invariants;
mod node;
pub mod orchestrations;
mod panics;
pub mod plan;
pub mod randomness;
mod replay;
pub mod rng;
pub mod sabotage;
mod script_progress;
pub mod simulation;
pub mod trace_event;
mod windows;
mod workers;
pub mod world;

pub use sabotage::Sabotage;
pub use simulation::{Outcome, run, run_without_tokens};
