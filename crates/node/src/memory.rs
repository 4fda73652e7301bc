//! Determines how much memory this node uses, and divides it between its parts.
//!
//! ```text
//! limit    memory that the machine, the container and the process allow
//! plan     its parts: messages, instances, caches, write buffers
//! arenas   number of malloc's arenas in a limited address space
//! ```

pub mod arenas;
mod limit;
mod plan;

pub use plan::Plan;
pub(crate) use plan::ReplicaShare;
