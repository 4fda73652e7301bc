//! Tests of gates, limiters and definitions through the crate's interface.

mod common;
mod definitions;
mod limits;
mod model;
