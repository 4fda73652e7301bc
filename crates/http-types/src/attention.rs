//! Instances that have not ended and need attention, because they will probably not finish by themselves.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{Phrase, Time, phrase};

/// The instances that need attention, in groups. Sub-orchestrations are included, and each instance is in one group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Attention {
    /// Time at which the data was read.
    pub as_of: Time,
    /// Number of instances, including those in groups that are not listed. Use the filter
    /// `attention:any` to find them.
    pub total: u64,
    /// Whether all instances were examined. It is `false` while a partition has no leader, or the
    /// leader is still loading or counting.
    pub complete: bool,
    /// Up to 100 groups, sorted by reason and then largest first.
    pub groups: Vec<AttentionGroup>,
}

/// Instances that need attention for the same reason.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AttentionGroup {
    /// Task hub; absent if the request names one.
    pub hub: Option<String>,
    /// Machine-readable reason.
    pub reason: AttentionReason,
    /// Name of the orchestration, activity or event that the reason refers to.
    pub name: String,
    /// The reason as text, such as `no worker accepts Charge`.
    pub text: String,
    /// `text`, split into parts. Display these instead, because the text can contain user-supplied
    /// values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub text_parts: Phrase,
    /// How to unblock these instances.
    pub remedy: String,
    /// `remedy`, split into parts. Display these instead, because the text can contain
    /// user-supplied values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub remedy_parts: Phrase,
    /// Number of instances.
    pub count: u64,
    /// Time at which the first of these instances ran into the problem.
    pub since: Time,
    /// ID of the first affected instance.
    pub instance_id: String,
    /// Filter term that finds these instances.
    pub q: String,
}

/// Why an instance in a list needs attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RowAttention {
    /// Machine-readable reason.
    pub reason: AttentionReason,
    /// Name of the orchestration, activity or event that the reason refers to.
    pub name: String,
    /// The reason as text, such as `no worker accepts Charge`.
    pub text: String,
    /// Time at which the instance ran into the problem.
    pub since: Time,
}

/// The last failure of an activity or sub-orchestration that an instance is retrying.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LastError {
    /// Name of the activity or sub-orchestration.
    pub step: String,
    /// Number of its failed attempts.
    pub failures: u32,
    /// Time at which the last attempt failed.
    pub at: Time,
    /// Beginning of the innermost error of that attempt. Without the `read` permission, only its type.
    pub cause: String,
    /// Type of that error. The server keeps it to redact `cause`, and does not send it.
    #[serde(skip)]
    pub error_type: Option<String>,
}

/// Why an instance needs attention. If several reasons apply, the first one is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AttentionReason {
    /// It is suspended, or will be before its first step.
    Suspended,
    /// The deployed code cannot run one of its work items, or an entity that it waits for, and its task hub holds such work.
    Held,
    /// A work item came back from workers so often that it is offered only rarely.
    Parked,
    /// Workers give a work item back, as some do if the code has changed, or are lost with it.
    Refused,
    /// An activity or sub-orchestration fails again and again.
    Retrying,
    /// A worker has had a work item for a long time.
    Hanging,
    /// Its last external event led to no step, and it waits for nothing else than events and timers.
    IgnoredEvent,
    /// No connected worker accepts one of its work items.
    NoWorker,
    /// It waits for a place in a task queue, and all holders of these places wait for sub-orchestrations that cannot begin.
    Deadlocked,
    /// It was canceled, but its code did not react, so it gets no further turns.
    CancelIgnored,
    /// It was canceled while its code may have been compensating for an earlier failure, so it keeps running.
    CancelDeferred,
    /// It was canceled a long time ago, and has not finished.
    CancelOverdue,
}

impl AttentionReason {
    /// All reasons, in the order in which they were introduced.
    pub const ALL: [Self; 12] = [
        Self::Suspended,
        Self::Parked,
        Self::Refused,
        Self::Retrying,
        Self::Hanging,
        Self::IgnoredEvent,
        Self::NoWorker,
        Self::Deadlocked,
        Self::Held,
        Self::CancelIgnored,
        Self::CancelDeferred,
        Self::CancelOverdue,
    ];

    /// Returns the name in JSON and in filters.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Suspended => "suspended",
            Self::Held => "held",
            Self::Parked => "parked",
            Self::Refused => "refused",
            Self::Retrying => "retrying",
            Self::Hanging => "hanging",
            Self::IgnoredEvent => "ignored-event",
            Self::NoWorker => "no-worker",
            Self::Deadlocked => "deadlocked",
            Self::CancelIgnored => "cancel-ignored",
            Self::CancelDeferred => "cancel-deferred",
            Self::CancelOverdue => "cancel-overdue",
        }
    }

    /// Returns the reason as text. `name` is the orchestration, activity or event that it refers to.
    #[must_use]
    pub fn text(self, name: &str) -> Phrase {
        let name = Phrase::name(name);
        match self {
            Self::Suspended => phrase!("{name} is suspended", name),
            Self::Held => phrase!("{name} is held", name),
            Self::Parked => phrase!("{name} is parked", name),
            Self::Refused => phrase!("workers abandon or lose {name}", name),
            Self::Retrying => phrase!("{name} keeps failing", name),
            Self::Hanging => phrase!("{name} has not returned", name),
            Self::IgnoredEvent => phrase!("event {name} did not trigger a step", name),
            Self::NoWorker => phrase!("no worker accepts {name}", name),
            Self::Deadlocked => phrase!("{name} is deadlocked waiting for an instance slot", name),
            Self::CancelIgnored => phrase!("{name} ignored its cancellation", name),
            Self::CancelDeferred => phrase!("the cancellation of {name} is deferred", name),
            Self::CancelOverdue => phrase!("{name} is still running after its cancellation", name),
        }
    }

    /// Returns how to make such instances continue.
    #[must_use]
    pub fn remedy(self, name: &str) -> Phrase {
        let name = Phrase::name(name);
        match self {
            Self::Suspended => "resume them".into(),
            Self::Held => phrase!(
                "roll back the deployment or start a worker whose code matches {name}, and the instances continue; if it \
                 is an entity, `longhaul instance why` shows the cause",
                name,
            ),
            Self::Parked => phrase!(
                "fix {name}, and the instances continue within work_items.park_retry; if a history is too long, start \
                 a worker that streams it; or terminate them",
                name,
            ),
            Self::Refused => "deploy corrected code or the previous version, and the instances continue; or terminate them".into(),
            Self::Retrying => phrase!(
                "fix the error so that the next attempt of {name} succeeds, or terminate the instances",
                name,
            ),
            Self::Hanging => phrase!(
                "restart the worker to run {name} again; if it normally takes this long, send heartbeats or raise attention.hanging_after",
                name,
            ),
            Self::IgnoredEvent => "if the name is misspelled, raise the event again with the name that the code waits for".into(),
            Self::NoWorker => phrase!(
                "start a worker that has registered {name}; if the name is misspelled, terminate them",
                name,
            ),
            Self::Deadlocked => "remove the instance limit from their task queue; `why` shows the command".into(),
            Self::CancelIgnored => "deploy code that listens for the event longhaul.cancel and retry them, or terminate them; to \
                 withdraw a cancellation, resume that instance"
                .into(),
            Self::CancelDeferred => "let them finish if they are compensating for a failure; otherwise, cancel them again with --force".into(),
            Self::CancelOverdue => "`longhaul instance why` shows what they are waiting for; terminate them if their code ignores the error".into(),
        }
    }
}
