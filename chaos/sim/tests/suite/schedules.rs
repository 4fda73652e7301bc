//! Runs seeds with cron schedules.

use longhaul_sim::Sabotage;
use longhaul_sim::cluster::run_with_schedules;

use crate::common::{chosen_seed, expect_kept, seeds};

/// A search of at least this many seeds must produce every expected kind of event.
const SEEDS: u64 = 40;

const MUST_HAPPEN: [&str; 5] = [
    "scheduled run queued",
    "scheduled run skipped",
    "partition split",
    "power lost",
    "clock of a node set",
];

#[test]
fn one_seed_gives_the_same_bytes_twice() {
    let seed = chosen_seed().unwrap_or(1);
    let run = || run_with_schedules(seed, Sabotage::None, chosen_seed().is_some());
    assert_eq!(run(), run());
}

#[test]
fn every_promise_is_kept() {
    expect_kept(run_with_schedules, &seeds(), SEEDS, &MUST_HAPPEN);
}
