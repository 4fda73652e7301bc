//! The orchestrators of the scenarios, as pure functions from history to actions, and the entity that some of them
//! call.
//!
//! All of them run `count` steps, one after the other or all at once, and complete with the number of steps as output.
//! They read the [`Plan`] from the instance's input, so that a worker in any process can run them.
//! The exception is `CHAIN`, whose input and output are each a `Document`.

mod chain;
pub(super) mod counter;
mod document;
mod plan;
mod relay;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub(super) use document::Document;
use longhaul_client::{
    request_id,
    worker::{ActivityCall, Progress, Registry, Turn, actions},
};
use longhaul_proto::sidecar::{OrchestratorAction, TaskFailureDetails};
pub use plan::Plan;
use prost_types::Timestamp;

/// `count` activities, one after the other.
pub const SEQUENCE: &str = "bench-sequence";
/// `count` activities at once.
pub(super) const FANOUT: &str = "bench-fanout";
/// `count` sub-orchestrations at once, each with one activity.
pub(super) const CHILDREN: &str = "bench-children";
/// `count` timers, one after the other.
pub(super) const TIMERS: &str = "bench-timers";
/// Waits for `count` external events.
pub const EVENTS: &str = "bench-events";
/// `count` calls of one entity, one after the other.
pub(super) const ENTITY_CALLS: &str = "bench-entity-calls";
/// `count` activities, one after the other, by an orchestrator that does not need the history.
pub const RELAY: &str = "bench-relay";
/// Activities in sequence, each of which receives the previous result.
pub(super) const CHAIN: &str = "bench-chain";
/// The activity of [`CHAIN`], which verifies a document and returns the next one.
const TRANSFORM: &str = "bench-transform";
/// The name of the entity.
const COUNTER: &str = "bench-counter";
/// The name of the activity, which returns its input.
pub const ECHO: &str = "bench-echo";

/// Returns the orchestrators, the activity and the entity of all scenarios.
pub fn registry() -> Registry {
    Registry::default()
        .orchestrator(SEQUENCE, |turn: &Turn<'_>| {
            following(turn, |plan, progress| {
                let steps = Steps::activities(progress);
                steps.one_by_one(plan.count, || {
                    let id = progress.next_action_id();
                    actions::schedule_activity(id, ECHO, Some(plan.greeting(steps.begun + 1)))
                })
            })
        })
        .orchestrator(FANOUT, |turn: &Turn<'_>| {
            following(turn, |plan, progress| {
                Steps::activities(progress).all_at_once(plan.count, |nth| {
                    let id = progress.last_action_id + nth;
                    actions::schedule_activity(id, ECHO, Some(plan.greeting(nth as usize)))
                })
            })
        })
        .orchestrator(CHILDREN, |turn: &Turn<'_>| {
            following(turn, |plan, progress| {
                let steps = Steps {
                    begun: progress.children_created,
                    done: progress.children_completed,
                };
                steps.all_at_once(plan.count, |nth| {
                    let id = progress.last_action_id + nth;
                    let input = Plan {
                        count: 1,
                        ..plan.clone()
                    }
                    .to_json();
                    actions::create_child(
                        id,
                        SEQUENCE,
                        format!("{}:{id}", turn.instance_id),
                        Some(input),
                    )
                })
            })
        })
        .orchestrator(TIMERS, |turn: &Turn<'_>| {
            following(turn, |plan, progress| {
                let steps = Steps {
                    begun: progress.timers_created,
                    done: progress.timers_fired,
                };
                steps.one_by_one(plan.count, || {
                    let now = turn.now().unwrap_or_default();
                    actions::create_timer(progress.next_action_id(), later(now, plan.delay_ms))
                })
            })
        })
        .orchestrator(EVENTS, |turn: &Turn<'_>| {
            following(turn, |plan, progress| {
                match progress.events_raised < plan.count {
                    true => Decision::Wait,
                    false => Decision::Finish,
                }
            })
        })
        .orchestrator(ENTITY_CALLS, |turn: &Turn<'_>| {
            following(turn, |plan, progress| {
                let steps = Steps {
                    begun: progress.entity_calls_made,
                    done: progress.entity_calls_completed,
                };
                steps.one_by_one(plan.count, || {
                    let id = progress.next_action_id();
                    let request_id = request_id(turn.instance_id, steps.begun as u64);
                    let input = Some(counter::ONE.to_owned());
                    actions::call_entity(id, &plan.entity, request_id, counter::ADD, input)
                })
            })
        })
        .entity(COUNTER, counter::operate)
        .activity(ECHO, echo)
}

/// Replaces [`ECHO`] with an activity that waits for `delay` before it returns its input.
pub(super) fn with_slow_echo(registry: Registry, delay: Duration) -> Registry {
    registry.activity(ECHO, move |call: ActivityCall| async move {
        wait(delay).await;
        echo(call).await
    })
}

/// Adds [`CHAIN`] and its activity, which waits for `delay` before it returns.
pub(super) fn with_chain(registry: Registry, delay: Duration) -> Registry {
    registry
        .orchestrator(CHAIN, chain::decide)
        .activity(TRANSFORM, move |call: ActivityCall| transform(call, delay))
}

/// Returns the registry for [`RELAY`], which also runs work items that have no history.
pub fn relay_registry() -> Registry {
    Registry::default()
        .orchestrator(RELAY, relay::decide)
        .activity(ECHO, echo)
}

/// Returns the id of the counter entity with `key`.
pub(super) fn counter_id(key: &str) -> String {
    format!("@{COUNTER}@{key}")
}

async fn echo(call: ActivityCall) -> Result<Option<String>, TaskFailureDetails> {
    Ok(call.input)
}

async fn transform(
    call: ActivityCall,
    delay: Duration,
) -> Result<Option<String>, TaskFailureDetails> {
    wait(delay).await;
    let result = call.input.as_deref().and_then(chain::transform);
    result.map(Some).ok_or_else(chain::bad_document)
}

async fn wait(delay: Duration) {
    // Even a timer of zero length can take a millisecond.
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
}

/// The next step of an orchestrator.
enum Decision {
    Wait,
    Begin(Vec<OrchestratorAction>),
    Finish,
}

/// The numbers of started and of completed steps.
#[derive(Clone, Copy)]
struct Steps {
    begun: usize,
    done: usize,
}

impl Steps {
    fn activities(progress: &Progress<'_>) -> Self {
        Self {
            begun: progress.activities_scheduled,
            done: progress.activities_completed,
        }
    }

    fn one_by_one(self, count: usize, begin: impl FnOnce() -> OrchestratorAction) -> Decision {
        match self {
            Self { done, .. } if done >= count => Decision::Finish,
            Self { begun, done } if begun == done => Decision::Begin(vec![begin()]),
            _ => Decision::Wait,
        }
    }

    /// Starts all steps in the first turn. `begin` receives the number of each step, from 1.
    fn all_at_once(self, count: usize, begin: impl FnMut(i32) -> OrchestratorAction) -> Decision {
        match self {
            Self { done, .. } if done >= count => Decision::Finish,
            Self { begun: 0, .. } => Decision::Begin(
                (1..=i32::try_from(count).unwrap_or(i32::MAX))
                    .map(begin)
                    .collect(),
            ),
            _ => Decision::Wait,
        }
    }
}

/// Runs one turn: reads the plan, fails if a step has failed, else follows `decide`. The output of a completed
/// orchestration is the number of steps.
fn following(
    turn: &Turn<'_>,
    decide: impl FnOnce(&Plan<'_>, &Progress<'_>) -> Decision,
) -> Vec<OrchestratorAction> {
    let progress = Progress::of(turn);
    let id = progress.next_action_id();
    let plan = match Plan::from_json(turn.input().unwrap_or_default()) {
        Ok(plan) => plan,
        Err(fault) => {
            return vec![actions::fail(id, bad_input(fault))];
        }
    };
    if let Some(failure) = progress.first_failure {
        return vec![actions::fail(id, failure.clone())];
    }
    match decide(&plan, &progress) {
        Decision::Wait => Vec::new(),
        Decision::Begin(actions) => actions,
        Decision::Finish => vec![actions::complete(id, Some(plan.count.to_string()))],
    }
}

fn bad_input(fault: serde_json::Error) -> TaskFailureDetails {
    actions::failure("BadInput", fault.to_string())
}

fn later(from: Timestamp, delay_ms: u32) -> Timestamp {
    const NANOS_PER_SECOND: i64 = 1_000_000_000;
    let nanos = i64::from(from.nanos) + i64::from(delay_ms % 1000) * 1_000_000;
    Timestamp {
        seconds: from.seconds + i64::from(delay_ms / 1000) + nanos / NANOS_PER_SECOND,
        nanos: (nanos % NANOS_PER_SECOND) as i32,
    }
}
