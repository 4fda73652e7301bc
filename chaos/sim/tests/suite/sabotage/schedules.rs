//! Tests the simulation itself: runs that overlap or get lost break a promise within a few seeds.

use longhaul_sim::Sabotage;
use longhaul_sim::cluster::run_with_schedules;

use crate::common::expect_caught;

fn expect_broken(sabotage: Sabotage, promise: &str) {
    expect_caught(run_with_schedules, 0..20, sabotage, &[promise]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn runs_that_overlap() {
    expect_broken(
        Sabotage::IgnoredOverlapPolicy,
        "scheduled runs follow their overlap policy",
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn runs_that_are_not_queued() {
    expect_broken(Sabotage::SkippedInsteadOfQueued, "a schedule loses no run");
}
