//! Runs seeds with faults that last for minutes, on one node and in clusters.

use longhaul_sim::Sabotage;
use longhaul_sim::cluster::run_long;

use crate::common::{chosen_seed, expect_kept, seeds};

/// A search of at least this many seeds must produce every expected kind of event.
const SEEDS: u64 = 200;

/// Seeds that have found a bug, and the bug. A seed may mean another run since, because the plans have changed.
const REMEMBERED: [u64; 14] = [
    34,   // A worker that had been slow with one turn got no more work from that node.
    16,   // Work was not relayed around a cut link, as calls are.
    9,    // After a split at a leader with a slow disk, activities ran twice.
    3, // An instance lost its slot when a task queue changed while its first turn was being committed.
    22, // An instance lost its slot when it was suspended during its first turn.
    20, // Instances whose first turn every worker gave back kept their slots.
    7, // Large items for a worker of another node got half of the rate.
    65, // With a slow disk, the new half of a split elected no leader. Then it took the results of activities for stale.
    190, // A permit expired before its lost notice was repeated.
    2510, // The same.
    3695, // The simulation took a cluster to be at rest whose last item had a permit.
    3801, // Transfers to a node with a slow disk failed without end, and each left the partition without a leader.
    8167, // An older first turn that no stream would take got the only slot again and again, and let its permit expire.
    8391, // The same.
];

/// Kinds of events. A run of all seeds in which one of them never happens proves too little.
const MUST_HAPPEN: [&str; 16] = [
    "cut",
    "cut one way",
    "disk slow",
    "disk stalled",
    "node down for minutes",
    "notice lost",
    "partition split",
    "worker frozen",
    "worker with filters",
    "item rejected for good",
    "item taken elsewhere",
    "large item",
    "completion stale",
    "first turn suspended",
    "limit changed",
    "task queue resumed",
];

#[test]
fn one_seed_gives_the_same_bytes_twice() {
    let echo = chosen_seed().is_some();
    for seed in chosen_seed().map_or(0..4, |seed| seed..seed + 1) {
        let run = || run_long(seed, Sabotage::None, echo);
        assert_eq!(run(), run(), "seed {seed}");
    }
}

#[test]
fn every_promise_is_kept() {
    expect_kept(run_long, &seeds(), SEEDS, &MUST_HAPPEN);
}

#[test]
fn seeds_that_have_found_a_bug_pass() {
    expect_kept(run_long, &REMEMBERED, SEEDS, &[]);
}
