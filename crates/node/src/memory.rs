//! Determines how much memory this node uses, and divides it between its parts.
//!
//! ```text
//! limit    memory that the machine, the container and the process allow
//! plan     its parts: messages, waiting work, instances, caches, write buffers
//! health   the finding about waiting work that fills its part
//! arenas   number of malloc's arenas in a limited address space
//! ```

pub mod arenas;
mod health;
mod limit;
mod plan;

pub use health::waiting_finding;
pub use plan::Plan;
pub(crate) use plan::ReplicaShare;
