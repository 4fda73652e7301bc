//! Plans of rewinds, with their warnings and advice.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{LateEvents, Phrase, Time};

/// The changes that a rewind would make.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RewindPlan {
    /// Time at which the data was read.
    pub as_of: Time,
    /// Activities that will run again, including those in sub-orchestrations at any depth.
    pub activities: Vec<RewoundActivity>,
    /// Sub-orchestrations that will be rewound or restarted, plus their descendants at any depth
    /// that will restart. Those that restart are listed first.
    pub sub_orchestrations: Vec<RewoundChild>,
    /// Entity calls, signals and events that will be sent again, including those of sub-orchestrations.
    #[serde(default)]
    pub messages: Vec<RewoundMessage>,
    /// Number of activity and sub-orchestration results that are kept, including those in rewound
    /// sub-orchestrations.
    pub kept: u64,
    /// Names of the steps that the instance can be rewound from, in the order they were first
    /// called.
    #[serde(default)]
    pub steps: Vec<String>,
    /// Number of calls for each name in `steps` that was called more than once.
    #[serde(default)]
    pub calls: BTreeMap<String, u32>,
    /// Number of additional activities and sub-orchestrations that are not listed.
    pub more: Option<u64>,
    /// Number of additional messages that are not listed.
    pub more_messages: Option<u64>,
    /// Number of sub-orchestrations that were not checked because there are too many. They may
    /// restart.
    pub unchecked: Option<u64>,
    /// ID of the topmost orchestration that failed along with this one. Rewinding that ancestor
    /// also rewinds this instance; otherwise, the ancestor remains failed.
    pub failed_ancestor: Option<String>,
    /// External events that the instance and its rewound sub-orchestrations have not processed, and that the rewind
    /// delivers. Absent if there are none.
    pub late_events: Option<LateEvents>,
    /// The execution that the plan is for. Send it as the rewind's `executionId` to make sure that the plan still applies.
    pub execution_id: Option<String>,
    /// Why this rewind would give a wrong result, and the alternatives. If present, the rewind is rejected.
    pub rejection: Option<String>,
    /// Consequences to consider before you confirm the rewind, most important first.
    #[serde(default)]
    pub warnings: Vec<RewindWarning>,
    /// How to repair the instance, as in its explanation. Absent if it has not failed, or if a plain rewind is enough.
    pub advice: Option<String>,
    /// `advice`, split into parts.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub advice_parts: Phrase,
    /// The rewinds that `advice` offers. Choices for the same instance are alternatives. If there are several instances, follow `advice`.
    #[serde(default)]
    pub choices: Vec<RewindChoice>,
}

/// An activity that runs again after a rewind.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RewoundActivity {
    /// `eventId` of the history event that scheduled it.
    pub task_id: i32,
    /// Name of the activity.
    pub name: String,
    /// Its number among the calls with this name, starting at 1. The attempts of a retry policy are one call.
    pub call: Option<u32>,
    /// Outcome before the rewind.
    pub outcome: Option<RewoundOutcome>,
    /// Condition under which it runs again.
    pub condition: Option<RewindCondition>,
    /// Version of the activity.
    pub version: Option<String>,
    /// Beginning of the error message, if it failed.
    pub failure: Option<String>,
    /// ID of the sub-orchestration that scheduled the activity; absent if the instance being
    /// rewound scheduled it.
    pub instance_id: Option<String>,
}

/// A sub-orchestration that is rewound together with its parent.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RewoundChild {
    /// `eventId` of the history event that created it.
    pub task_id: i32,
    /// Name of the orchestration.
    pub name: String,
    /// ID of the sub-orchestration.
    pub instance_id: String,
    /// ID of the parent; absent if the parent is the instance being rewound.
    pub parent_id: Option<String>,
    /// Beginning of the error message, if it failed.
    pub failure: Option<String>,
    /// Condition under which it runs again.
    pub condition: Option<RewindCondition>,
    /// Why the sub-orchestration restarts from the beginning, such as `it was purged`. In that
    /// case, its successful steps also run again. Absent if it resumes where it stopped.
    pub starts_again: Option<String>,
}

/// An entity call, a signal or an event that is sent again after a rewind.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RewoundMessage {
    /// Kind of message.
    pub kind: RewoundKind,
    /// `eventId` of the history event that sent it.
    pub task_id: i32,
    /// Name of the operation or event.
    pub name: String,
    /// ID of the entity or instance that receives it.
    pub target: Option<String>,
    /// For an entity call: its number among the calls with this name, starting at 1.
    pub call: Option<u32>,
    /// Outcome before the rewind. Signals and events count as `succeeded`.
    pub outcome: RewoundOutcome,
    /// Condition under which it is sent again.
    pub condition: RewindCondition,
    /// Beginning of the error message, if it failed.
    pub failure: Option<String>,
    /// ID of the sub-orchestration that sent it; absent if the instance being rewound did.
    pub instance_id: Option<String>,
}

/// Kind of work that a rewind repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RewoundKind {
    /// An activity.
    Activity,
    /// A sub-orchestration.
    SubOrchestration,
    /// A call to an entity.
    EntityCall,
    /// A signal to an entity.
    Signal,
    /// An event that is sent to another orchestration.
    Event,
}

impl RewoundKind {
    /// Returns the name used in text.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Activity => "activity",
            Self::SubOrchestration => "sub-orchestration",
            Self::EntityCall => "entity call",
            Self::Signal => "signal",
            Self::Event => "event",
        }
    }
}

/// Outcome of a step before the rewind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RewoundOutcome {
    /// It failed.
    Failed,
    /// It succeeded, so its effects happen twice.
    Succeeded,
    /// No result was recorded. It may have run, or may still be running.
    Unknown,
}

/// Condition under which a step runs again after a rewind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RewindCondition {
    /// It always does.
    Always,
    /// Only if the code reaches it again. Error handling is not reached if the failed step now succeeds.
    IfReached,
    /// It was started just as the instance ended, and the rewind keeps its effect. It runs again only if the code calls it once more
    /// after the failed step, as a `finally` block would.
    IfCalledAgain,
    /// Only if the entity has neither run it successfully nor still has it queued.
    IfUnsuccessful,
}

/// A consequence of a rewind that you should know about before you confirm it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RewindWarning {
    /// Kind of warning: `parent`, `runs-nothing`, `handled`, `compensated`, `blocked`, `repeats`, `restarts`, `reopens`, `may-repeat`,
    /// `last-turn`, `overdue-timers` or `dropped-events`. Later releases may add others.
    pub kind: String,
    /// The warning as text.
    pub text: String,
    /// `text`, split into parts.
    pub text_parts: Phrase,
}

impl RewindWarning {
    /// The kind that says that sub-orchestrations start over. The CLI and the dashboard ask for a confirmation.
    pub const RESTARTS: &str = "restarts";
}

/// One way to repair a failed instance with a rewind.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RewindChoice {
    /// ID of the instance to rewind.
    pub instance_id: String,
    /// Value for the request's `from`.
    pub from: Option<String>,
    /// Value for the request's `call`.
    pub call: Option<u32>,
    /// `true` if that call is the one that failed. For a batch job, send `failedCall` instead of `call`.
    pub failed_call: Option<bool>,
    /// Value for the request's `onlyFailed`.
    pub only_failed: Option<bool>,
    /// Value for the request's `reopen`.
    pub reopen: Option<bool>,
    /// When to choose it, and what it does.
    pub text: String,
    /// `text`, split into parts.
    pub text_parts: Phrase,
}

/// The combined plans of some of the instances that a batch job would rewind.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchRewinds {
    /// Number of eligible instances that were checked: up to 100, spread over their orchestration names.
    pub checked: u64,
    /// The steps that run again in those instances, by name. At most 50.
    pub steps: Vec<BatchRewoundStep>,
    /// The warnings for those instances, one per kind. The kind `skipped` stands for instances that cannot be rewound this way.
    pub warnings: Vec<BatchRewindWarning>,
    /// Other ways to rewind, taken from the first instance for which a plain rewind is not enough or not safe.
    pub choices: Vec<RewindChoice>,
    /// The late events that are delivered to those instances. Absent if there are none.
    pub late_events: Option<LateEvents>,
}

/// The result of a rewind.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rewound {
    /// Instance ID.
    pub instance_id: String,
    /// The late events that the rewind delivers to the instance and its rewound sub-orchestrations. Do not send them again. Absent if
    /// there are none.
    pub delivered_events: Option<LateEvents>,
    /// The late events that `dropEvents` has dropped. Absent if there are none.
    pub dropped_events: Option<LateEvents>,
}

/// The steps with one name that run again in a batch rewind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BatchRewoundStep {
    /// Kind of step.
    pub kind: RewoundKind,
    /// Name of the activity, sub-orchestration, operation or event.
    pub name: String,
    /// Number of such steps.
    pub count: u64,
    /// Number of them that had succeeded.
    pub succeeded: u64,
}

/// A warning that applies to some of the instances of a batch rewind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchRewindWarning {
    /// Number of checked instances with a warning of this kind.
    pub count: u64,
    /// ID of the first one.
    pub instance_id: String,
    /// The warning for that instance.
    pub warning: RewindWarning,
}
