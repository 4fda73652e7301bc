//! The context of an orchestration, and the futures of its steps.
//!
//! An orchestration is replayed from its history for each turn, so it must decide the same each time. It awaits only the
//! steps of its [`Ctx`], and leaves I/O, clocks and random numbers to activities.
//!
//! A step begins where it is called, whether or not it is awaited. Dropping its future discards the result and ends its
//! retries, but does not cancel the work.
//!
//! When a client [cancels](crate::client::Instance::cancel) the instance, its open steps fail with an error that
//! [`is_canceled`](crate::Error::is_canceled). Later steps run normally, so that the orchestration can clean up.

mod combinators;
mod ctx;
mod entities;
mod step;

pub use combinators::{Either, join, join_all, select};
pub use ctx::Ctx;
pub use entities::{Entity, LockGuard};
pub use step::{Call, Child, Sleep, Step};
