//! Counts of the instances that match a filter.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{FailedStep, Status, Term, Time};

/// The instances that match a filter, counted by status, and by cause if they failed.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Breakdown {
    /// Time of the count.
    pub as_of: Time,
    /// Number of counted instances.
    pub total: u64,
    /// Whether all matching instances were counted. If `false`, only the newest were counted.
    pub complete: bool,
    /// Time up to which instances were counted, in list order; present only if the count is
    /// incomplete.
    pub searched_to: Option<Time>,
    /// Number of instances by status. Statuses without instances are omitted.
    pub by_status: BTreeMap<Status, u64>,
    /// Up to 50 failure causes, most frequent first.
    pub causes: Vec<Cause>,
    /// The parsed filter, term by term.
    pub terms: Vec<Term>,
}

/// Failed instances with the same cause.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Cause {
    /// Innermost error. `…` replaces IDs and numbers, which differ between instances.
    pub cause: String,
    /// Type of that error, if the SDK has passed it on. Without the `read` permission, `cause` contains only this.
    pub error_type: Option<String>,
    /// Task hub; absent if the request names one.
    pub hub: Option<String>,
    /// Number of instances.
    pub count: u64,
    /// Names of the orchestrations, at most 10.
    pub orchestrations: Vec<String>,
    /// Time at which the first of these instances ended.
    pub first: Time,
    /// Time at which the last of these instances ended.
    pub last: Time,
    /// ID of the instance that ended last.
    pub instance_id: String,
    /// Name of the step where that instance's failure originated, at any depth.
    pub step: Option<String>,
    /// ID of the sub-orchestration that contains that step; absent if the step belongs to the
    /// instance itself.
    pub step_instance_id: Option<String>,
    /// Steps in parallel branches of that instance that failed with other errors. They do not affect
    /// the counts. Absent if there are none, and in the overview.
    pub other_failed_steps: Option<Vec<FailedStep>>,
    /// Filter that selects exactly these instances from those that the request covers. It starts
    /// with a `cause` term. In the overview, or if not all matches were counted, additional terms
    /// specify the counted period. Without the `read` permission, the term has an alias of the cause,
    /// which batch jobs do not accept.
    pub q: String,
}
