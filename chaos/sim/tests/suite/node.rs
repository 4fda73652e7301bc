//! Runs seeds of a single node, in each of which all promises must be kept.

use longhaul_sim::{Sabotage, run, run_without_tokens};

use crate::common::{chosen_seed, expect_kept, seeds};

/// A search of at least this many seeds must produce every expected kind of event.
const SEEDS: u64 = 300;

/// One seed in this many also runs with workers that echo no tokens.
const TOKENLESS_SHARE: u64 = 3;

/// Seeds that have found a bug, and the bug. A seed may mean another run since, because the plans have changed.
const REMEMBERED: [u64; 2] = [
    // The last part of a completion was treated as the whole after the worker's stream had been lost.
    37,
    // A repeated start was treated as another one after its instance had continued as new.
    1936,
];

/// Kinds of events. A run of all seeds in which one of them never happens proves too little.
const MUST_HAPPEN: [&str; 34] = [
    "stopped",
    "killed",
    "power lost",
    "disk failed",
    "clock set back",
    "clock set forward",
    "stream lost",
    "item abandoned",
    "item forgotten",
    "completion repeated",
    "completion stale",
    "early turn dropped",
    "completion without outcome",
    "call without outcome",
    "call rejected",
    "start rejected",
    "turn taken",
    "activity taken",
    "batch taken",
    "batch partly done",
    "batch lost",
    "batch not run",
    "batch stale",
    "signal delayed",
    "signal repeated",
    "operation waits for a lock",
    "end forced",
    "purged",
    "restarted",
    "rewound",
    "query ended",
    "page exported",
    "instance aged",
    "survived",
];

#[test]
fn one_seed_gives_the_same_bytes_twice() {
    for seed in 0..10 {
        let (once, again) = (
            run(seed, Sabotage::None, false),
            run(seed, Sabotage::None, false),
        );
        assert_eq!(once, again, "seed {seed}");
        assert!(once.moments > 100, "seed {seed} does nothing");
    }
}

#[test]
fn every_promise_is_kept() {
    expect_kept(run, &seeds(), SEEDS, &MUST_HAPPEN);
}

#[test]
fn every_promise_is_kept_without_tokens() {
    let must_happen = [
        "completion unconfirmed",
        "completion stale",
        "stream lost",
        "restarted",
        "rewound",
    ];
    let mut seeds = seeds();
    seeds.retain(|seed| seed % TOKENLESS_SHARE == 0 || chosen_seed().is_some());
    expect_kept(
        run_without_tokens,
        &seeds,
        SEEDS / TOKENLESS_SHARE,
        &must_happen,
    );
}

#[test]
fn seeds_that_have_found_a_bug_pass() {
    expect_kept(run, &REMEMBERED, SEEDS, &[]);
}
