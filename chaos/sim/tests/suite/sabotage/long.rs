//! Tests the simulation itself: work that waits beside an idle worker breaks a promise within a few seeds.

use longhaul_sim::Sabotage;
use longhaul_sim::cluster::{is_single_node, run_long};

use crate::common::expect_caught;

const IDLE_STREAM: &str = "an idle stream gets the work that it accepts";
const UNUSED_LIMIT: &str = "a limit that has room is used";

/// Number of seeds within which a bug must be caught.
const SEEDS: u64 = 40;

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn notices_of_work_that_are_lost() {
    let seeds = (0..SEEDS).filter(|seed| !is_single_node(*seed));
    let promises = [IDLE_STREAM, UNUSED_LIMIT];
    expect_caught(run_long, seeds, Sabotage::LostNotices, &promises);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_stream_of_a_single_node_that_ignores_its_wake_ups() {
    let seeds = (0..SEEDS).filter(|seed| is_single_node(*seed));
    expect_caught(run_long, seeds, Sabotage::SleepyStream, &[IDLE_STREAM]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn permits_that_are_lost() {
    expect_caught(run_long, 0..SEEDS, Sabotage::LostPermits, &[UNUSED_LIMIT]);
}
