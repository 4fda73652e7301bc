//! Evaluates what nodes report about waiting work and workers, and the state of schedules.
//!
//! The HTTP API, the health report and the scaler for KEDA must agree on these results, so each is computed here alone. All
//! functions are pure.

pub mod advice;
pub mod attention;
pub mod format;
mod load;
pub mod schedules;
pub mod streams;

pub use load::{InvalidVersion, load, selected_version};
