//! Runs the simulations of a node, of a cluster, of faults that last for minutes, of tenants, and of cron schedules.
//!
//! `cargo xtask test` selects these tests by their names:
//!
//! ```text
//! every_promise   searches the seeds that LONGHAUL_SIM_FIRST and LONGHAUL_SIM_SEEDS choose
//! sabotage::      planted bugs
//! the rest        fixed seeds: determinism, bugs that were found, and costs
//! ```

mod cancellations;
mod cluster;
mod common;
mod costs;
mod long;
mod node;
mod restarts;
mod sabotage;
mod schedules;
mod tenants;
