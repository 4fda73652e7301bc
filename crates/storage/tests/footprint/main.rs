//! Measures the memory of commands at the documented limits, from their encoding to their checkpoint, and compares it with
//! [`footprint::estimate`]. This is a program of its own, because it counts allocations.

mod commands;
mod stage;

use longhaul_engine::rewind::{FromStep, RewindOptions};
use longhaul_engine::{Command, footprint};
use longhaul_types::limits;

use crate::stage::{Shape, Stage, key};

/// Memory that no estimate includes: the earlier content of one record, and the fixed cost of a checkpoint.
const ALLOWANCE: usize = 4 << 20;

/// Prepares a partition, and returns the command to measure.
type Generator = fn(&mut Stage) -> Command;

/// Lists the generators of each kind of command. A kind that is missing does not compile, and a generator must produce its kind.
macro_rules! kinds {
    ($($kind:ident: $($generator:ident),+;)*) => {
        const GENERATORS: &[(&str, &str, Generator)] = &[$($((stringify!($kind), stringify!($generator), commands::$generator),)+)*];

        fn kind(command: &Command) -> &'static str {
            match command {
                $(Command::$kind { .. } => stringify!($kind),)*
            }
        }
    };
}

kinds! {
    CreateInstance: create;
    RaiseEvent: raise;
    Suspend: suspend;
    Resume: resume;
    Terminate: terminate;
    Cancel: cancel;
    AdvanceCancellation: advance_cancellation;
    CompleteTurn: activities, children, children_with_inherited_tags, mixed_turn, continue_as_new;
    CompleteActivity: complete_activity;
    Rewind: rewind_with_open_work;
    RewindWith: rewind_from_first_step;
    Restart: restart;
    ForceTerminate: force_terminate;
    Purge: purge;
    Remove: remove;
    SignalEntity: signal;
    CompleteBatch: complete_batch;
    ReleaseOperations: release_operations;
    ExpireEntities: expire_entities;
    Send: send;
    FireTimers: fire_timers;
    FireEarly: fire_early;
    ForceTurn: force_turn;
    Deliver: deliver;
    Once: once;
    By: by;
    AckOutbox: ack_outbox;
    AckOutboxes: ack_outboxes;
    RaiseFeatureLevel: raise_level;
    EndTerminating: end_terminating;
    Blobs: blobs;
    Route: route;
    Split: split;
    AdvanceHorizon: advance_horizon;
    NoteUpload: note_upload;
    Seal: seal;
}

/// Returns the estimate for a command, and the memory that it has needed.
fn estimate_and_measure(stage: &mut Stage, command: Command) -> (usize, usize) {
    let estimate = footprint::estimate(&mut stage.tables, &command).expect("storage works");
    (estimate, stage.measure(command))
}

fn check_all(shape: Shape) {
    let mut excesses = Vec::new();
    for (seed, (expected, name, generate)) in (0..).zip(GENERATORS) {
        let mut stage = Stage::new(shape, seed);
        let command = generate(&mut stage);
        assert_eq!(kind(&command), *expected, "{name}");
        let (estimate, needed) = estimate_and_measure(&mut stage, command);
        if needed > estimate + ALLOWANCE {
            excesses.push(format!(
                "{name} needs {needed} bytes, but its estimate is {estimate}"
            ));
        }
    }
    assert!(excesses.is_empty(), "{excesses:#?}");
}

#[test]
fn commands_with_the_most_items_stay_within_their_estimates() {
    check_all(Shape {
        items: limits::ACTIONS_DEFAULT,
        payload_bytes: 100,
        tags: 1,
        tags_bytes: 100,
    });
}

#[test]
fn commands_with_the_largest_tags_stay_within_their_estimates() {
    check_all(Shape {
        items: 100,
        payload_bytes: 10_000,
        tags: limits::TAGS_DEFAULT,
        tags_bytes: limits::TAGS_BYTES_DEFAULT,
    });
}

#[test]
fn commands_with_the_largest_payloads_stay_within_their_estimates() {
    check_all(Shape::LARGEST_PAYLOADS);
}

#[test]
fn the_end_of_the_largest_history_is_rewound_with_little_memory() {
    let mut stage = Stage::new(Shape::LARGEST_PAYLOADS, 0);
    let steps = limits::HISTORY_BYTES_DEFAULT as usize / limits::PAYLOAD_BYTES_DEFAULT;
    commands::fail_after_steps(&mut stage, steps);
    let from = FromStep {
        call: std::num::NonZeroU32::new(steps as u32 - 1),
        ..FromStep::first("Step")
    };
    let command = Command::RewindWith {
        key: key("a"),
        execution: stage.fresh(),
        reason: None,
        options: Box::new(RewindOptions::from(from)),
    };
    let (estimate, needed) = estimate_and_measure(&mut stage, command);
    assert!(needed <= estimate + ALLOWANCE, "{needed} > {estimate}");
    assert!(estimate < 32 << 20, "{estimate}");
}
