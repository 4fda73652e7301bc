//! Finds the last errors of the steps that an instance is retrying. They are read from its history on request, so they need no
//! storage, and are the same on every replica.

use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::Timestamp;

use super::progress::{Progress, may_need_attention};
use crate::instance::Instance;

/// Number of sealed runs at the end of a history that are examined. Each has 32 KiB or more.
pub const RUNS_MAX: u32 = 16;

/// The last failure of an activity or sub-orchestration whose next attempt is scheduled, or seems to wait for a timer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastError {
    /// Name of the activity or sub-orchestration.
    pub step: Arc<str>,
    /// Number of its failed attempts.
    pub failures: u32,
    /// When the last attempt failed.
    pub at: Timestamp,
    /// Encoded `TaskFailureDetails` of that attempt; empty if the worker sent none.
    pub failure: Bytes,
}

/// Returns false if an instance cannot be retrying a step, because it has ended or waits only for external events and entities.
#[must_use]
pub fn is_possible(instance: &Instance) -> bool {
    let is_idle = instance.timers.is_empty()
        && instance.activities.is_empty()
        && instance.children.is_empty()
        && instance.inbox.is_empty();
    !instance.status.is_terminal() && !is_idle
}

/// Returns the last error of each step that is being retried, the most recent first, from runs of framed events.
#[must_use]
pub fn last_errors(runs: Vec<Bytes>) -> Vec<LastError> {
    if !may_need_attention(&runs) {
        return Vec::new();
    }
    let retries = Progress::of(runs).retries.into_iter();
    let mut errors = Vec::from_iter(retries.filter_map(|(step, _)| {
        Some(LastError {
            failures: u32::try_from(step.failures.len()).unwrap_or(u32::MAX),
            at: *step.failures.last()?,
            failure: step.error.unwrap_or_default(),
            step: step.call.name,
        })
    }));
    errors.sort_by_key(|it| std::cmp::Reverse(it.at));
    errors
}
