//! Tests the simulation itself: a tenant that waits in vain or begins out of order breaks a promise within a few seeds.

use longhaul_sim::Sabotage;
use longhaul_sim::cluster::{run_with_tenants, run_with_unordered_tenants};

use crate::common::expect_caught;

/// Number of seeds within which a bug must be caught.
const SEEDS: u64 = 40;

fn expect_broken(sabotage: Sabotage, promise: &str) {
    expect_caught(run_with_tenants, 0..SEEDS, sabotage, &[promise]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn vacancies_that_are_lost() {
    expect_broken(Sabotage::LostVacancies, "a tenant with a free slot gets it");
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn starts_that_are_granted_before_all_partitions_have_resumed() {
    expect_broken(
        Sabotage::HiddenRevisions,
        "the instances of a tenant begin oldest first",
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn starts_that_are_not_compared_across_partitions() {
    expect_broken(
        Sabotage::UnrelatedStarts,
        "the instances of a tenant begin oldest first",
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn permits_that_exceed_the_limit_of_a_tenant() {
    // With a limit of one, a surplus permit can break the start order first, and a run ends at its first violation.
    expect_caught(
        run_with_unordered_tenants,
        0..SEEDS,
        Sabotage::PermitsTwice,
        &["the limit for the instances of a tenant holds"],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_capability_that_is_not_announced() {
    expect_broken(
        Sabotage::HiddenCapability,
        "work goes to a worker with the capability that it needs",
    );
}
