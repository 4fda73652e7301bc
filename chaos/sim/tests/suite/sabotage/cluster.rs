//! Tests the simulation itself: a bug in the surroundings of a cluster's nodes breaks a promise within a few seeds.

use longhaul_sim::cluster::{Counted, Trouble};
use longhaul_sim::{Sabotage, cluster};

use crate::common::expect_caught;

/// Promises of which one is broken when something durable or acknowledged is lost.
const LOSS: [&str; 15] = [
    "a node recovers from every honest crash",
    "acknowledged starts are never lost",
    "committed histories only grow",
    "histories are well-formed",
    "a turn is taken once",
    "results of activities are those that workers sent",
    "events arrive once and in order",
    "states of entities change by committed batches",
    "operations of entities are applied once and in order",
    "calls get their results from the batch that was committed",
    "critical sections are their owner's alone, and end",
    "queries find what they should",
    "a term has one leader",
    "replicas are equal",
    "everything comes to rest",
];

/// Number of seeds within which a bug must be caught.
const SEEDS: u64 = 400;

/// Returns those seeds. For bugs that few of them catch, begins with the one that has last done so, which saves minutes.
fn seeds_for(sabotage: Sabotage) -> impl Iterator<Item = u64> {
    let first = match sabotage {
        Sabotage::ReusedNodeId => 17,
        Sabotage::NeverSent => 8,
        Sabotage::ExportIgnoresHorizons => 20,
        Sabotage::CutByTimeAlone | Sabotage::CutIgnoresSenders => 11,
        Sabotage::CutIgnoresReceivers => 39,
        Sabotage::SnapshotWithoutTimers => 66,
        _ => 0,
    };
    (first..SEEDS).chain(0..first)
}

/// Expects that the bug is caught, by one of these promises.
fn check(sabotage: Sabotage, promises: &[&str]) {
    expect_caught(cluster::run, seeds_for(sabotage), sabotage, promises);
}

/// Does the same for bugs in snapshots.
fn check_moves(sabotage: Sabotage, promises: &[&str]) {
    let seeds = seeds_for(sabotage)
        .filter(|seed| cluster::has_trouble(*seed, &[Trouble::Move, Trouble::Loss, Trouble::Wipe]));
    expect_caught(cluster::run, seeds, sabotage, promises);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_disk_that_only_says_it_syncs() {
    check(Sabotage::DeafDisk, &LOSS);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_response_before_the_commit() {
    check(Sabotage::EarlyResponse, &LOSS);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn an_activity_that_runs_before_the_turn_that_schedules_it_is_committed() {
    let promises = ["results of activities are those that workers sent"];
    check(Sabotage::EarlyActivity, &promises);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_completion_that_is_taken_for_another_delivery() {
    // A promise about leaders may be broken first, because the other lease may be that of a deposed leader.
    let promises = [
        "a completion counts only for its own work",
        "deposed leaders commit nothing",
    ];
    check(Sabotage::AnyToken, &promises);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_late_completion_without_a_token_that_counts_for_a_later_turn() {
    let promise = "a completion counts only for its own work";
    expect_caught(
        cluster::run_without_tokens,
        0..SEEDS,
        Sabotage::UnconfirmedCompletion,
        &[promise],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_code_mismatch_that_is_applied() {
    expect_caught(
        cluster::run_with_mismatches,
        0..SEEDS,
        Sabotage::AppliedMismatch,
        &["orchestrations end as they should"],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_turn_that_is_committed_in_part() {
    check(Sabotage::TornTurn, &LOSS);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_read_of_a_replica_that_does_not_lead() {
    check(Sabotage::LocalRead, &["acknowledged starts are never lost"]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_clock_that_is_ahead() {
    check(Sabotage::HastyClock, &["nothing happens before its time"]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn messages_that_are_delivered_twice() {
    check(Sabotage::SentAgain, &LOSS);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn messages_that_are_acknowledged_and_thrown_away() {
    check(Sabotage::NeverSent, &LOSS);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn messages_that_overtake_each_other() {
    check(Sabotage::SentInReverse, &LOSS);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_node_that_comes_back_without_what_it_had() {
    let forgotten = [&LOSS[..], &["nothing panics"]].concat();
    check(Sabotage::ReusedNodeId, &forgotten);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn replicas_that_do_not_know_of_each_other() {
    check(Sabotage::ClustersOfOne, &["a term has one leader"]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn half_a_snapshot_that_is_taken_for_a_whole() {
    check_moves(Sabotage::HalfSnapshot, &LOSS);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_snapshot_without_what_is_due_later() {
    // The assertions of the storage may notice the loss first.
    let promises = [&LOSS[..], &["nothing panics"]].concat();
    check_moves(Sabotage::SnapshotWithoutTimers, &promises);
}

/// Does the same for bugs in splits. The model in `longhaul-storage` has those that need a rarer order of messages.
fn check_splits(sabotage: Sabotage) {
    let seeds = (0..SEEDS).filter(|seed| cluster::has_trouble(*seed, &[Trouble::Split]));
    expect_caught(
        cluster::run,
        seeds,
        sabotage,
        &[&LOSS[..], &["nothing panics"]].concat(),
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_delivery_that_is_accepted_after_a_split() {
    check_splits(Sabotage::OutdatedDelivery);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_child_that_forgets_what_its_parent_has_received() {
    check_splits(Sabotage::ChildForgetsReceived);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_child_with_rows_that_were_removed() {
    check_splits(Sabotage::ChildKeepsRemovedRows);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_result_that_is_taken_and_thrown_away() {
    check(Sabotage::LostResult, &LOSS);
}

/// Expects that a bug of the controller is caught in a run with a fault that needs the controller.
fn check_controller(sabotage: Sabotage, trouble: Trouble) {
    let seeds = (0..SEEDS).filter(|seed| cluster::has_trouble(*seed, &[trouble]));
    let promise = "replicas and leaders are where the operator wants them";
    expect_caught(cluster::run, seeds, sabotage, &[promise]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_controller_that_ends_a_move_before_the_voters_have_changed() {
    check_controller(Sabotage::MoveEndsEarly, Trouble::Move);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_controller_that_never_replaces_a_lost_node() {
    check_controller(Sabotage::LostNodeIsKept, Trouble::Loss);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_controller_that_lets_a_draining_node_lead() {
    check_controller(Sabotage::DrainIsIgnored, Trouble::Drain);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_controller_that_never_lets_a_node_leave() {
    check_controller(Sabotage::NodeNeverLeaves, Trouble::Move);
}

/// Expects that a bug between the leaders and the limiter lets the workers count more than a limit.
fn check_limit(sabotage: Sabotage, counted: Counted, promise: &str) {
    let seeds = (0..SEEDS).filter(|seed| Counted::of(*seed) == counted);
    expect_caught(cluster::run_limited, seeds, sabotage, &[promise]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_leader_that_hides_its_activities_from_the_limiter() {
    let promise = "the concurrency of a task queue holds";
    check_limit(Sabotage::SessionOpensEmpty, Counted::Concurrency, promise);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_leader_that_hides_its_instances_from_the_limiter() {
    let promise = "the limit for the instances of a task queue holds";
    check_limit(Sabotage::SessionOpensEmpty, Counted::Instances, promise);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn permits_that_are_used_twice() {
    let promise = "the rate of a task queue holds";
    check_limit(Sabotage::PermitsTwice, Counted::Rate, promise);
}

/// Expects that a restore without one of its rules is caught.
fn check_cut(sabotage: Sabotage) {
    let seeds = seeds_for(sabotage).filter(|seed| cluster::sets_clocks_often(*seed));
    let promise = "a restored state is one that the cluster could have been in";
    expect_caught(cluster::run_with_backup, seeds, sabotage, &[promise]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_restore_that_cuts_by_time_alone() {
    check_cut(Sabotage::CutByTimeAlone);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_restore_that_delivers_messages_before_they_are_sent() {
    check_cut(Sabotage::CutIgnoresSenders);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_restore_that_acknowledges_messages_before_they_are_received() {
    check_cut(Sabotage::CutIgnoresReceivers);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_safe_time_that_is_not_checked() {
    let sabotage = Sabotage::SafeTimeFromUploads;
    let seeds = seeds_for(sabotage).filter(|seed| cluster::loses_objects(*seed));
    let promise = "every time that was reported as safe can be restored";
    expect_caught(cluster::run_with_backup, seeds, sabotage, &[promise]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn an_export_that_ignores_horizons() {
    let promises = ["an export misses no finished instance"];
    check(Sabotage::ExportIgnoresHorizons, &promises);
}
