//! Evaluates what nodes report about waiting work and workers.
//!
//! The HTTP API, the health report and the scaler for KEDA must agree on these results, so each is computed here alone. All
//! functions are pure.

pub mod advice;
pub mod attention;
mod load;
pub mod streams;

pub use load::{InvalidVersion, load, selected_version};
