//! Reads the steps of an orchestration from its history, and follows a failure to the step in which it began.
//!
//! ```text
//!   events ─► calls      one for each attempt, timer or event; comparisons use these
//!          ─► attempts   joins the calls that retry each other, and their timers, to steps
//!          ─► origin     finds the step whose error has ended the instance, and descends into sub-orchestrations
//!          ─► other_failures   finds the steps that failed beside that one
//! ```

mod attempts;
pub(crate) mod calls;
pub(crate) mod origin;
pub(crate) mod other_failures;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::history::progress::{NextAttempt, Progress};
use longhaul_http_types::{RunStep, Time};

use crate::history;

/// The steps of one execution.
#[derive(Debug)]
pub(crate) struct Run {
    /// In the order of their first attempts.
    pub(crate) steps: Vec<RunStep>,
    /// Position in `steps` of the one whose error has ended the instance.
    pub(crate) failed_step: Option<usize>,
    /// The running timers that follow a failure: the action id of each, and the name of the failed step.
    pub(crate) after_failures: BTreeMap<i32, Arc<str>>,
    /// The running timers that continue the pauses of a retry policy: the action id of each, and the time of its creation.
    pub(crate) policy_timers: Vec<(i32, Time)>,
}

impl Run {
    /// Reads runs of framed events.
    pub(crate) fn of(runs: Vec<Bytes>) -> Self {
        let calls = calls::read(history::timed_events(runs.clone()));
        // The same judgement as that of `why`.
        let mut after_failures = BTreeMap::new();
        if !calls.has_ended && calls.all.iter().any(|it| it.error().is_some()) {
            for (step, next) in Progress::of(runs).retries {
                if let NextAttempt::AfterTimer(id) = next {
                    after_failures.insert(id, step.call.name);
                }
            }
        }
        let pauses = after_failures.keys().copied().collect();
        let groups = attempts::group(&calls.all, &pauses);
        let policy_timers = groups.iter().filter_map(|it| it.policy_timer(&calls));
        Self {
            after_failures,
            policy_timers: Vec::from_iter(
                policy_timers.filter_map(|it| Some((it.id?, it.begin.at))),
            ),
            failed_step: origin::failed_step(&calls, &groups),
            steps: groups.iter().map(|it| it.to_step(&calls)).collect(),
        }
    }
}

#[cfg(test)]
mod tests;
