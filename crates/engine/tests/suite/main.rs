//! Tests of the engine through its interface: commands in; replies, effects and rows out.
//!
//! ```text
//! transcripts/  scripts with the changes that their commands cause, to be read in reviews
//! properties/   random commands and a random worker: invariants that must always hold
//! model/        random steps in the engine and in a small model of its rules: both behave alike
//! programs/     random orchestrations that fail, are repaired and rewound: their replays never diverge
//! the rest      tables of cases for one subject each
//! steps/        the generator of the steps of properties/ and model/
//! support/      partitions that tests control step by step, and a decoder of history events
//! ```
//!
//! A test named `trap_NN_…` pins behaviour that a stock SDK depends on: rule NN of `docs/internals/sdk-behaviour.md`.

mod backlogs;
mod batch_responses;
mod batching;
mod blobs;
mod callers;
mod cancellation;
mod computed;
mod creation;
mod decisions;
mod descendants;
mod early_timers;
mod entity_failures;
mod event_bytes;
mod event_reading;
mod forced_turns;
mod framing;
mod history_rules;
mod mismatches;
mod model;
mod opaque_values;
mod programs;
mod properties;
mod real_time;
mod removed_events;
mod rewinding;
mod steps;
mod structure;
mod support;
mod termination;
mod traces;
mod transcripts;
mod views;
mod violations;
