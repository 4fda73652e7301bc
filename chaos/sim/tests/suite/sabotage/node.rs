//! Tests the simulation itself: a bug in the node's surroundings breaks a promise within a few seeds.

use longhaul_sim::{Sabotage, run, run_without_tokens};

use crate::common::expect_caught;

/// Promises of which one is broken when something durable is lost.
const LOSS: [&str; 11] = [
    "a node recovers from every honest crash",
    "acknowledged starts are never lost",
    "committed histories only grow",
    "a turn is taken once",
    "results of activities are those that workers sent",
    "events arrive once and in order",
    "states of entities change by committed batches",
    "operations of entities are applied once and in order",
    "calls get their results from the batch that was committed",
    "critical sections are their owner's alone, and end",
    "queries find what they should",
];

/// Number of seeds within which a bug must be caught.
const SEEDS: u64 = 40;

/// Expects that the bug is caught, by one of these promises.
fn check(sabotage: Sabotage, promises: &[&str]) {
    expect_caught(run, 0..SEEDS, sabotage, promises);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_disk_that_only_says_it_syncs() {
    check(Sabotage::DeafDisk, &LOSS);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_store_that_loses_rows() {
    // The engine's own assertions may notice the loss first.
    check(
        Sabotage::LeakyStore,
        &[&LOSS[..], &["nothing panics"]].concat(),
    );
}

/// Promises of which one is broken when an index differs from the records.
const WRONG_INDEX: [&str; 3] = [
    "ready work is handed out at once",
    "a node recovers from every honest crash",
    "everything comes to rest",
];

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn an_index_that_lacks_alarms() {
    check(Sabotage::LostAlarms, &WRONG_INDEX);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn an_index_that_lacks_ready_work() {
    check(Sabotage::LostReadyRows, &WRONG_INDEX);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn an_index_that_keeps_ended_work() {
    check(Sabotage::KeptReadyRows, &WRONG_INDEX);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn an_index_with_stale_counts() {
    check(Sabotage::StaleClassCounts, &WRONG_INDEX);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_search_index_that_lacks_entries() {
    check(Sabotage::LostSearchEntries, &WRONG_INDEX);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_store_that_is_durable_in_word_only() {
    check(Sabotage::LazyStore, &LOSS);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_clock_that_is_ahead() {
    check(Sabotage::HastyClock, &["nothing happens before its time"]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn randomness_that_repeats_itself() {
    check(
        Sabotage::StuckRandomness,
        &["committed histories only grow"],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_response_before_the_commit() {
    check(
        Sabotage::EarlyResponse,
        &[
            "acknowledged starts are never lost",
            "events arrive once and in order",
        ],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_result_that_is_taken_and_thrown_away() {
    check(
        Sabotage::LostResult,
        &[
            "results of activities are those that workers sent",
            "everything comes to rest",
        ],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_late_completion_without_a_token_that_counts_for_a_later_turn() {
    let promise = "a completion counts only for its own work";
    expect_caught(
        run_without_tokens,
        0..SEEDS,
        Sabotage::UnconfirmedCompletion,
        &[promise],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_late_result_without_a_token_that_counts_for_a_later_activity() {
    let promise = "a completion counts only for its own work";
    // Few seeds have a result that is late enough.
    expect_caught(
        run_without_tokens,
        0..10 * SEEDS,
        Sabotage::NoTaskAliases,
        &[promise],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_batch_that_is_taken_and_thrown_away() {
    check(
        Sabotage::LostBatch,
        &["states of entities change by committed batches"],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_result_that_no_worker_gave() {
    check(
        Sabotage::WrongResult,
        &["calls get their results from the batch that was committed"],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn an_entity_whose_record_is_an_older_one() {
    // Skip every seed in which recovery fails, regardless of the cause, because it says nothing about the entity checks. The expected
    // cause is that the node notices that its index disagrees with the stale record.
    let node_starts = |seed: &u64| {
        let violation = run(*seed, Sabotage::StaleEntities, false).violation;
        violation.is_none_or(|it| it.invariant != "a node recovers from every honest crash")
    };
    expect_caught(
        run,
        (0..SEEDS).filter(node_starts),
        Sabotage::StaleEntities,
        &[
            "everything comes to rest",
            "states of entities change by committed batches",
            "operations of entities are applied once and in order",
            "critical sections are their owner's alone, and end",
        ],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn an_acknowledged_signal_that_is_lost() {
    check(
        Sabotage::LostSignal,
        &["operations of entities are applied once and in order"],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_signal_that_is_done_again_when_it_is_sent_again() {
    check(
        Sabotage::ForgottenRequest,
        &["operations of entities are applied once and in order"],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_signal_that_does_not_wait_for_its_time() {
    check(Sabotage::HastySignal, &["nothing happens before its time"]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_critical_section_that_is_open_to_others() {
    check(
        Sabotage::LooseLock,
        &["critical sections are their owner's alone, and end"],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn a_row_that_a_query_leaves_out() {
    check(Sabotage::SkippedRow, &["queries find what they should"]);
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn retention_that_does_not_wait() {
    check(
        Sabotage::HastyRetention,
        &["retention deletes what is old enough"],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn an_early_turn_that_is_applied_to_another_message() {
    // Only one seed in twenty has a stale early turn.
    expect_caught(
        run,
        0..10 * SEEDS,
        Sabotage::UncheckedEarlyTurn,
        &["a turn consumes the message that its worker got"],
    );
}

#[test]
#[ignore = "slow; run `cargo xtask test planted-bugs`"]
fn an_export_that_ignores_horizons() {
    let promises = ["an export misses no finished instance"];
    check(Sabotage::ExportIgnoresHorizons, &promises);
}
