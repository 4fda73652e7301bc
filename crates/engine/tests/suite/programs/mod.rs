//! Orchestrations that handle some failures and fail because of others. After these are repaired and the orchestration
//! is rewound, it continues, and replaying the remaining history leads to the same decisions.
//!
//! ```text
//! program.rs         the steps of an orchestration, as drawn by proptest
//! advice.rs          follows the advice for failed instances, and reopens others: exactly the plan's steps run again
//! orchestrator.rs    replays a history event by event, as SDKs do, and checks that each decision is at its position
//! trees.rs           trees of instances that are rewound in any order: no step succeeds twice
//! world.rs           workers that complete work in any order until everything has ended
//! ```

mod advice;
mod orchestrator;
mod program;
mod trees;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

use longhaul_engine::Status;
use longhaul_engine::command::Undo;
use program::{Manner, Step};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use world::World;

fn config() -> ProptestConfig {
    ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

/// Each rewind must make progress: at least the task that the end names is run again.
fn fail_mend_and_finish(
    program: Step,
    manner: Manner,
    picks: Vec<u8>,
    mut rewind: impl FnMut(&mut World),
) {
    let mut tasks = 0;
    program.visit("", &mut |_, _, copies| tasks += copies);
    let mut world = World::new(program, manner, picks);
    let mut status = world.run();
    world.mend();
    for _ in 0..tasks {
        if status != Status::Failed {
            break;
        }
        rewind(&mut world);
        status = world.run();
    }
    assert_eq!(status, Status::Completed, "{:#?}", world.history());
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn failed_tasks_run_again_and_handled_failures_are_replayed(
        program in program::of_one_thing_at_a_time(),
        picks in vec(any::<u8>(), 0..60),
    ) {
        fail_mend_and_finish(program, Manner::FirstFailure, picks, |it| it.rewind(Undo::UnhandledFailures));
    }

    #[test]
    fn an_orchestration_continues_from_any_of_its_steps(
        (program, manner) in prop_oneof![
            (program::of_one_thing_at_a_time(), Just(Manner::FirstFailure)),
            (program::of_branches(), Just(Manner::WaitForAll)),
        ],
        picks in vec(any::<u8>(), 0..60),
        step in 0..20_usize,
    ) {
        let mut step = Some(step);
        fail_mend_and_finish(program, manner, picks, |world| match step.take() {
            Some(step) => world.rewind_from(step),
            None => world.rewind(Undo::UnhandledFailures),
        });
    }

    #[test]
    fn branches_that_continued_beside_a_failure_are_replayed(
        program in program::of_branches(),
        picks in vec(any::<u8>(), 0..60),
    ) {
        fail_mend_and_finish(program, Manner::WaitForAll, picks, |it| it.rewind(Undo::UnhandledFailures));
    }
}

/// Earlier builds removed handled failures, too.
#[test]
fn a_rewind_that_undoes_too_much_is_noticed() {
    let mut runner = TestRunner::deterministic();
    let programs = (program::of_one_thing_at_a_time(), vec(any::<u8>(), 0..60));
    let diverges = (0..200).any(|_| {
        let drawn = programs
            .new_tree(&mut runner)
            .expect("programs can be drawn");
        let (program, picks) = drawn.current();
        let run = || {
            fail_mend_and_finish(program, Manner::FirstFailure, picks, |it| {
                it.rewind(Undo::EveryFailure)
            })
        };
        catch_unwind(AssertUnwindSafe(run)).is_err()
    });
    assert!(diverges);
}
