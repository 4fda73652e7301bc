//! Runs seeds of a cluster, in each of which all promises must be kept.

use longhaul_sim::{Sabotage, cluster};

use crate::common::{chosen_seed, expect_kept, seeds};

/// A search of at least this many seeds must produce every expected kind of event.
const SEEDS: u64 = 200;

/// One seed in this many also runs with a task queue. It is odd, because a seed's remainder of 4 selects the kind of limit.
const LIMITED_SHARE: u64 = 3;

/// One seed in this many also runs with a backup.
const BACKUP_SHARE: u64 = 5;

/// One seed in this many also runs with workers that echo no tokens.
const TOKENLESS_SHARE: u64 = 5;

/// One in this many seeds also runs with code mismatches. It shares no factor with the variants of a plan.
const MISMATCH_SHARE: u64 = 7;

/// One in this many seeds also runs on the data of an old release. It shares no factor with the variants of a plan.
const UPGRADE_SHARE: u64 = 7;

/// Seeds that upgrade each old level, and together cause everything in [`MUST_HAPPEN_IN_UPGRADES`].
const UPGRADES: std::ops::Range<u64> = 0..6;

/// Seeds that have found a bug, and the bug. A seed may mean another run since, because the plans have changed.
const REMEMBERED: [u64; 6] = [
    57, // A lost replica was never replaced, because another replica of its partition was to move first.
    449, // A removed node kept running, because it asked only a leader of the meta group that was lost.
    59, // A started instance was not handed out after the clock was set back to before its planned start.
    699, // A partition elected no leader, because only the old one had the entry that removed it from the voters.
    200_121, // The log was purged up to an index that was not durable in storage.
    301_505, // A delayed start was not handed out after the clock was set back.
];

/// The same for runs with a backup.
const REMEMBERED_WITH_BACKUP: [u64; 4] = [
    996, // A safe time needed the log of a child, because a clock that was behind had dated its split too early.
    2_736, // A time was called safe although the first entries of a child were never uploaded.
    3_286, // The gap of a child expired before the base from which it is split off.
    4_591, // A base from a clock that was behind had the effect of an entry in another partition's gap.
];

/// Kinds of events. A run of all seeds in which one of them never happens proves too little.
const MUST_HAPPEN: [&str; 45] = [
    "stopped",
    "killed",
    "power lost",
    "blackout",
    "zone failed",
    "disk failed",
    "paused",
    "resumed",
    "isolated",
    "cut",
    "cut one way",
    "links broken",
    "node slow",
    "clock of a node set",
    "leadership transferred",
    "elected",
    "replica moved",
    "move dropped",
    "partition split",
    "node added",
    "node drained",
    "node decommissioned",
    "node left",
    "node lost",
    "node wiped",
    "snapshot installed",
    "client moved",
    "item taken elsewhere",
    "item handed out late",
    "stream lost",
    "completion repeated",
    "completion stale",
    "completion without outcome",
    "batch stale",
    "call rejected",
    "call without outcome",
    "operation waits for a lock",
    "signal repeated",
    "end forced",
    "purged",
    "restarted",
    "rewound",
    "query ended",
    "page exported",
    "survived",
];

/// The same for runs on old data.
const MUST_HAPPEN_IN_UPGRADES: [&str; 16] = [
    "upgraded from 0.2",
    "upgraded from 0.3",
    "upgraded from 0.4",
    "upgraded while idle",
    "old turn waits",
    "old activity waits",
    "old timer waits",
    "old event waits",
    "old operation waits",
    "old operation is scheduled",
    "old entries to apply",
    "old entries to replicate",
    "leader crashed during the raise",
    "leader isolated during the raise",
    "crashed while indexing",
    "isolated while indexing",
];

#[test]
fn one_seed_gives_the_same_bytes_twice() {
    let echo = chosen_seed().is_some();
    let seeds = chosen_seed().map_or(0..6, |seed| seed..seed + 1);
    for seed in seeds {
        let (once, again) = (
            cluster::run(seed, Sabotage::None, echo),
            cluster::run(seed, Sabotage::None, echo),
        );
        assert_eq!(once, again, "seed {seed}");
        assert!(once.moments > 100, "seed {seed} does nothing");
    }
}

#[test]
fn an_upgrade_gives_the_same_bytes_twice() {
    let run = || cluster::run_with_old_data(0, Sabotage::None, false);
    assert_eq!(run(), run());
}

#[test]
fn every_promise_is_kept() {
    let mut seeds = seeds();
    if std::env::var_os("LONGHAUL_SIM_SPLITS").is_some() {
        seeds.retain(|seed| cluster::has_trouble(*seed, &[cluster::Trouble::Split]));
    }
    expect_kept(cluster::run, &seeds, SEEDS, &MUST_HAPPEN);
}

#[test]
fn every_promise_is_kept_in_a_task_queue() {
    let must_happen = [
        "leadership transferred",
        "partition split",
        "killed",
        "isolated",
    ];
    let mut seeds = seeds();
    seeds.retain(|seed| seed % LIMITED_SHARE == 0 || chosen_seed().is_some());
    expect_kept(
        cluster::run_limited,
        &seeds,
        SEEDS / LIMITED_SHARE,
        &must_happen,
    );
}

#[test]
fn every_promise_is_kept_with_a_backup() {
    let must_happen = [
        "restored state compared",
        "restored after a split",
        "gap in the backup",
        "safe time restored",
        "object lost",
        "node with a wrong backup.url",
        "killed",
        "clock of a node set",
    ];
    let mut seeds = seeds();
    seeds.retain(|seed| seed % BACKUP_SHARE == 1 || chosen_seed().is_some());
    expect_kept(
        cluster::run_with_backup,
        &seeds,
        SEEDS / BACKUP_SHARE,
        &must_happen,
    );
}

#[test]
fn every_promise_is_kept_without_tokens() {
    let must_happen = [
        "completion unconfirmed",
        "item taken elsewhere",
        "leadership transferred",
        "partition split",
        "links broken",
    ];
    let mut seeds = seeds();
    seeds.retain(|seed| seed % TOKENLESS_SHARE == 2 || chosen_seed().is_some());
    expect_kept(
        cluster::run_without_tokens,
        &seeds,
        SEEDS / TOKENLESS_SHARE,
        &must_happen,
    );
}

#[test]
fn every_promise_is_kept_with_code_mismatches() {
    let must_happen = ["code mismatch", "leadership transferred", "partition split"];
    let mut seeds = seeds();
    seeds.retain(|seed| seed % MISMATCH_SHARE == 1 || chosen_seed().is_some());
    expect_kept(
        cluster::run_with_mismatches,
        &seeds,
        SEEDS / MISMATCH_SHARE,
        &must_happen,
    );
}

#[test]
fn every_promise_is_kept_on_old_data() {
    let mut seeds = seeds();
    seeds.retain(|seed| seed % UPGRADE_SHARE == 6 || chosen_seed().is_some());
    expect_kept(
        cluster::run_with_old_data,
        &seeds,
        SEEDS / UPGRADE_SHARE,
        &MUST_HAPPEN_IN_UPGRADES,
    );
}

#[test]
fn data_of_each_old_release_is_upgraded_despite_faults() {
    expect_kept(
        cluster::run_with_old_data,
        &Vec::from_iter(UPGRADES),
        0,
        &MUST_HAPPEN_IN_UPGRADES,
    );
}

#[test]
fn seeds_that_have_found_a_bug_pass() {
    expect_kept(cluster::run, &REMEMBERED, SEEDS, &[]);
    expect_kept(
        cluster::run_with_backup,
        &REMEMBERED_WITH_BACKUP,
        SEEDS,
        &[],
    );
}
