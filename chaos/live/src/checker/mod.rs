//! Checks the record of a run against the promises that must hold. It has no side effects: it takes a record and
//! returns the broken promises.
//!
//! It uses none of the nodes' own rules. Each promise is a function, and `tests.rs` breaks each of them on purpose.

mod activities;
mod entities;
mod events;
mod histories;
mod instances;
#[cfg(test)]
mod tests;
mod turns;

use crate::{record::Record, workload::shapes::Shape};

/// Minimum number of orchestrations for each round.
const STARTS_EACH: usize = 2;
/// Number of rounds from which a run must have had every orchestration of the workload.
const ROUNDS_FOR_ALL_SHAPES: usize = 10;

/// A guarantee that must hold in spite of all faults of nodes, workers and the network.
#[derive(Debug, Clone, Copy)]
pub struct Promise {
    /// The promise as a sentence. It is printed when the promise is broken.
    pub says: &'static str,
    /// Returns every violation that a record shows.
    pub broken: fn(&Record) -> Vec<String>,
}

const fn promise(says: &'static str, broken: fn(&Record) -> Vec<String>) -> Promise {
    Promise { says, broken }
}

/// The promise that a loss of all data must break, see [`crate::faults::Expects::Broken`].
pub const NO_START_LOST: &str = "an acknowledged start is never lost";

/// Every promise.
pub const PROMISES: [Promise; 24] = [
    promise("all work that clients began ends in time", |record| {
        record.unfinished.clone()
    }),
    promise("no valid call is refused", |record| {
        record.rejections.clone()
    }),
    promise(
        "reads see every start that was acknowledged before",
        |record| record.stale_reads.clone(),
    ),
    promise(NO_START_LOST, instances::lost),
    promise("a start is applied once", instances::started_twice),
    promise("every orchestration completes", instances::incomplete),
    promise("every output is correct", instances::wrong_outputs),
    promise("every child belongs to its parent", instances::strayed),
    promise("an acknowledged event arrives", events::lost),
    promise(
        "no event arrives twice or without being raised",
        events::invented,
    ),
    promise("events keep their order", events::disordered),
    promise(
        "events between orchestrations arrive once and in order",
        events::badly_relayed,
    ),
    promise(
        "outputs match their histories",
        activities::baseless_outputs,
    ),
    promise(
        "every result comes from a run of its activity",
        activities::invented,
    ),
    promise(
        "no run of an activity is counted twice",
        activities::counted_twice,
    ),
    promise("histories begin and end once", histories::ends),
    promise(
        "every scheduled action has exactly one outcome",
        histories::outcomes,
    ),
    promise("no timer fires early", histories::early_timers),
    promise("histories only grow", histories::rewritten),
    promise(
        "a restart changes no history",
        histories::changed_by_restart,
    ),
    promise(
        "every turn is applied once and as a whole",
        turns::malformed,
    ),
    promise(
        "an orchestration's clock neither goes back nor lags behind its timers",
        turns::wrong_times,
    ),
    promise(
        "entities contain every addition exactly once",
        entities::totals,
    ),
    promise(
        "nothing else changes an entity in a critical section",
        entities::sections,
    ),
];

/// Returns the broken promises of a record, each with its violations.
pub fn broken(record: &Record) -> Vec<(Promise, Vec<String>)> {
    let judged = PROMISES.map(|promise| (promise, (promise.broken)(record)));
    judged
        .into_iter()
        .filter(|(_, violations)| !violations.is_empty())
        .collect()
}

/// Returns the activities that ran again although the worker of the first run was neither killed nor stopped. That may
/// happen when a node dies with its leases, but not during a planned change.
pub fn run_again(record: &Record) -> Vec<String> {
    activities::run_again(record)
}

/// Returns why the load of a run with this many rounds was too small to prove anything, if it was.
pub fn too_little_load(record: &Record, rounds: usize) -> Option<String> {
    let started = record.instances.len();
    if started < STARTS_EACH * rounds {
        return Some(format!("only {started} orchestrations in {rounds} rounds"));
    }
    let ran = |name: &&str| record.instances.iter().any(|it| it.shape.name() == *name);
    let missing = Shape::NAMES.into_iter().find(|name| !ran(name))?;
    (rounds >= ROUNDS_FOR_ALL_SHAPES)
        .then(|| format!("no orchestration {missing} in {rounds} rounds"))
}

/// Returns whether entities have their final state. Acknowledged signals may take a moment to be applied.
pub fn entities_are_done(record: &Record) -> bool {
    entities::totals(record).is_empty()
}
