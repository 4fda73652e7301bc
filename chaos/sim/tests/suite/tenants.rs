//! Runs seeds with tenant limits, mixed workers and seals.

use longhaul_sim::Sabotage;
use longhaul_sim::cluster::run_with_tenants;

use crate::common::{chosen_seed, expect_kept, seeds};

/// A search of at least this many seeds must produce every expected kind of event.
const SEEDS: u64 = 40;

const MUST_HAPPEN: [&str; 7] = [
    "task queue resumed",
    "sealed",
    "item rejected for good",
    "worker stopped",
    "schedule run",
    "partition split",
    "item taken elsewhere",
];

#[test]
fn one_seed_gives_the_same_bytes_twice() {
    let seed = chosen_seed().unwrap_or(2);
    let run = || run_with_tenants(seed, Sabotage::None, chosen_seed().is_some());
    assert_eq!(run(), run());
}

#[test]
fn every_promise_is_kept() {
    expect_kept(run_with_tenants, &seeds(), SEEDS, &MUST_HAPPEN);
}
