//! Task queues in a partition: see [`longhaul_limiter`] for the rules, and [`longhaul_dispatch`] for the items.
//!
//! ```text
//!   job.rs            follows the definitions, lets time pass, and fails activities
//!   session.rs        a leader's session with the limiter of a task hub
//!   limiter_calls.rs  the calls that other leaders make to the limiters of this one
//!   deadlocks.rs      the searches for deadlocks
//!   revisions.rs      confirms that a leader follows a change
//! ```
//!
//! The definitions are in [`crate::known_queues`], and the limiters that a leader runs are in [`crate::limiters`].

mod deadlocks;
pub(crate) mod job;
mod limiter_calls;
mod revisions;
mod session;
