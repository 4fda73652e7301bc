//! Compares the whole engine with a small model of the server's behaviour.
//!
//! ```text
//!                     ┌─► reference/   one process, plain maps, no partitions
//! step (proptest) ────┤                                                          compare everything that is visible
//!                     └─► driver/      four partitions, outboxes, crashes, repetitions
//! ```
//!
//! Every step is taken in the model and in the engine. Then everything that is visible from outside is compared:
//! replies, instances and entities as clients see them, histories event by event, the work that a new leader finds,
//! each turn, activity and batch that is handed out, and the receivers of pending messages. At the end of a run, all
//! pending messages are delivered, and all due work is compared.
//!
//! The driver makes the choices that the server is free to make, the same for both sides: which worker responds next,
//! which timer fires, and when a message between two partitions arrives. In the model, each message arrives exactly
//! once: immediately within a partition, otherwise in the order of sending for each sender and receiver. In the engine,
//! messages are also repeated, held back, delivered after a gap, and sent again after a crash.
//!
//! Two things are checked but not predicted: the text of generated ids, which must always be the same for the same id,
//! and the start time of a turn, which must be in the allowed range. Some things are not compared: the times at which
//! messages arrived, rewinds from a step, and rewinds of instances that have activities or calls without a result, were in a
//! critical section, or started a child in the turn that failed. If a rewind includes children, no other step is taken before it is complete.
//!
//! [`reference`] is the place to read what the server does. [`reference::Slip`] lists deliberate mistakes of the model,
//! which prove that the comparison notices differences. `PROPTEST_CASES` sets the number of cases. Cases that have
//! failed before are in `regressions.txt`.

mod driver;
mod reference;
mod values;

use driver::play;
use longhaul_engine::FeatureLevel;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{FileFailurePersistence, TestRunner};
use reference::Slip;

use crate::steps::{Step, mixes};

/// The file in which proptest stores failed cases.
const REGRESSIONS: &str = "tests/suite/model/regressions.txt";

const LEVELS: [FeatureLevel; 5] = [
    FeatureLevel::CURRENT,
    FeatureLevel::V0_5,
    FeatureLevel::V0_4,
    FeatureLevel::V0_3,
    FeatureLevel::V0_2,
];

/// Maximum number of runs in which a slip must be noticed.
const RUNS: usize = 500;

/// Returns a configuration that runs `tenths` tenths of `PROPTEST_CASES`.
fn config(tenths: u32) -> ProptestConfig {
    let all = ProptestConfig::default().cases;
    ProptestConfig {
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct(REGRESSIONS))),
        cases: (all * tenths / 10).max(1),
        ..ProptestConfig::default()
    }
}

/// Compares a run by the rules of this release, and by those that hold during an upgrade.
fn agree(steps: &[Step]) {
    for level in LEVELS {
        if let Err(difference) = play(steps, level, None) {
            panic!("{level:?}, {difference}");
        }
    }
}

proptest! {
    #![proptest_config(config(6))]

    #[test]
    fn the_engine_behaves_like_the_model(
        steps in vec(mixes::anything(), 1..80)
    ) {
        agree(&steps);
    }
}

proptest! {
    #![proptest_config(config(3))]

    #[test]
    fn critical_sections_are_entered_and_left_as_the_model_says(
        steps in vec(mixes::sections(), 1..80)
    ) {
        agree(&steps);
    }

    #[test]
    fn generations_follow_each_other_as_the_model_says(
        steps in vec(mixes::generations(), 1..60)
    ) {
        agree(&steps);
    }

    #[test]
    fn failures_and_rewinds_go_as_the_model_says(
        steps in vec(mixes::failures(), 1..60)
    ) {
        agree(&steps);
    }

    #[test]
    fn events_outlast_terminations_as_the_model_says(
        steps in vec(mixes::terminations(), 1..60)
    ) {
        agree(&steps);
    }

    #[test]
    fn rewinds_after_retry_policies_go_as_the_model_says(steps in mixes::retries()) {
        agree(&steps);
    }
}

/// Returns the first run that notices the slip, and the difference that it finds.
fn noticed(slip: Slip) -> Option<(usize, String)> {
    let mut runner = TestRunner::deterministic();
    let many = |step| vec(step, 40..80).boxed();
    let strategies = match slip {
        // The other mixes rarely reopen an instance that has kept events.
        Slip::OnlyFailuresKeepEvents => vec![many(mixes::terminations())],
        _ => vec![
            many(mixes::anything()),
            many(mixes::failures()),
            many(mixes::sections()),
            many(mixes::generations()),
            mixes::retries().boxed(),
        ],
    };
    (0..RUNS).find_map(|run| {
        let steps = strategies[run % strategies.len()].new_tree(&mut runner);
        let steps = steps.expect("steps can be drawn");
        let difference = play(&steps.current(), FeatureLevel::CURRENT, Some(slip)).err()?;
        Some((run, difference))
    })
}

#[test]
fn every_deliberate_mistake_of_the_model_is_noticed() {
    for slip in Slip::ALL {
        let found = noticed(slip);
        assert!(found.is_some(), "{slip:?} is not noticed in {RUNS} runs");
    }
}
