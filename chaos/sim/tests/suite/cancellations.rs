//! Runs seeds with canceled sagas.

use longhaul_sim::Sabotage;
use longhaul_sim::cluster::run_with_cancellations;

use crate::common::{chosen_seed, expect_caught, expect_kept, seeds};

/// A search of at least this many seeds must produce every expected kind of event.
const SEEDS: u64 = 20;

const MUST_HAPPEN: [&str; 7] = [
    "compensation begun",
    "canceled step awaited",
    "canceled step dropped",
    "child canceled",
    "partition split",
    "leadership transferred",
    "power lost",
];

#[test]
fn one_seed_gives_the_same_bytes_twice() {
    let seed = chosen_seed().unwrap_or(1);
    let run = || run_with_cancellations(seed, Sabotage::None, chosen_seed().is_some());
    assert_eq!(run(), run());
}

#[test]
fn every_promise_is_kept() {
    expect_kept(run_with_cancellations, &seeds(), SEEDS, &MUST_HAPPEN);
}

#[test]
fn a_step_that_outlives_its_lease_is_caught() {
    let promise = "no compensation starts before the steps that it undoes have returned";
    expect_caught(
        run_with_cancellations,
        0..5,
        Sabotage::ForgottenLease,
        &[promise],
    );
}
