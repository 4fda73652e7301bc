//! Runs the simulations of a node and of a cluster.
//!
//! `cargo xtask test` selects these tests by their names:
//!
//! ```text
//! every_promise   searches the seeds that LONGHAUL_SIM_FIRST and LONGHAUL_SIM_SEEDS choose
//! sabotage::      planted bugs
//! the rest        fixed seeds: determinism, bugs that were found, and costs
//! ```

mod cluster;
mod common;
mod costs;
mod node;
mod sabotage;
