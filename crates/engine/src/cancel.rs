//! The state of a cancellation, which fails the calls that an orchestration waits for once they have stopped running.
//!
//! ```text
//!   Requested ─► Stopping ─► Delivered ─► CleaningUp
//!     │  ▲          │            └──────► Ignored
//!     │  └─ Postponed ◄──┘
//!     │        ▼
//!     └───► Deferred ◄── continue-as-new after the delivery
//! ```
//!
//! The request only stops the instance's turns. The leader, which alone knows leases and task queues, then finds the [`next`] commands.
//! So the guesses about the orchestrator's code are not part of [`crate::apply()`], and can change with any release.

mod calls;
pub(crate) mod events;
mod plan;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::{ExecutionId, Timestamp};

pub(crate) use self::calls::{count_retries, has_failed_cleanup, old_timers, retried_children};
pub use self::events::reason_in;
pub use self::plan::{Delivery, LeaderFacts, Next, Outlook, Plan, PlannedCall, next, plan};
use crate::dispatch::will_be_suspended;
use crate::instance::Instance;
use crate::key::InstanceKey;

/// The name of the external event that requests a cancellation, and tells the orchestrator about it.
pub const EVENT: &str = "longhaul.cancel";

/// The type of the failure of a canceled call.
pub const FAILURE: &str = "Longhaul.Canceled";

/// The tag, and its value, with which an activity always runs and keeps its result.
pub const NEVER_TAG: (&str, &str) = ("longhaul.cancel", "never");

/// The time after which a canceled instance that has not finished needs attention.
pub const OVERDUE: Duration = Duration::from_secs(600);

/// Returns whether an external event requests a cancellation. Letter case does not matter, because some SDKs ignore it.
#[must_use]
pub fn is_event(name: &str) -> bool {
    name.eq_ignore_ascii_case(EVENT)
}

/// A request to cancel an instance and its descendants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// The data of the event, and the output of an instance that the cancellation terminates.
    pub reason: Option<Bytes>,
    /// Whether calls fail even if they may be compensating for an earlier failure.
    pub force: bool,
}

/// The progress of a cancellation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The leader has yet to decide. The instance has no turn, and none of its activities is handed out.
    Requested,
    /// The instance has no call that could fail yet, so the leader decides again after its next turn.
    Postponed,
    /// The instance has no turn until its calls and descendants have ended.
    Stopping,
    /// The event and the failures wait for a worker.
    Delivered,
    /// The orchestrator has reacted.
    CleaningUp,
    /// The orchestrator has not reacted, and has no further turns.
    Ignored,
    /// The orchestrator may be compensating, so it keeps running. It gets the event once it has no open call.
    Deferred,
    /// The instance has finished. Only views have this phase.
    Finished,
}

/// Whether the leader looks for retries of canceled calls. Source: the Go SDK retries failures that are marked as not retriable.
///
/// While a deferred cancellation holds back its event, the leader looks after every turn, for open calls and their retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryWatch {
    /// It does not.
    Off,
    /// It looks after the next turn that starts something.
    On,
    /// It has yet to look at the last turn. The instance has no turn, and none of its activities is handed out.
    Due,
}

/// A cancellation as recorded in its instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cancellation {
    /// When it was requested.
    pub requested_at: Timestamp,
    /// The request.
    pub request: Request,
    /// Name of the person or key that has requested it.
    pub caller: Option<Arc<str>>,
    /// Its progress.
    pub phase: Phase,
    /// The instance's last number when its calls were stopped, or when a deferral then restored its timers; `None` before that.
    pub stopped_through: Option<u64>,
    /// The numbers of the open activities up to that one that are uncancelable.
    pub spared: BTreeSet<u64>,
    /// Number of messages at the front of the inbox that the orchestrator has to see before any other.
    pub unread: u32,
    /// Whether any call has got the failure [`FAILURE`].
    pub has_failed_calls: bool,
    /// Whether the leader looks for retries of these calls.
    pub retry_watch: RetryWatch,
}

/// A cancellation as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CancellationView {
    /// When it was requested.
    pub requested_at: Timestamp,
    /// See [`Request::reason`].
    pub reason: Option<Bytes>,
    /// Name of the person or key that has requested it.
    pub caller: Option<Arc<str>>,
    /// Its progress.
    pub phase: Phase,
}

/// A decision of the leader about a cancellation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advance {
    /// The instance.
    pub key: InstanceKey,
    /// Its execution when the leader decided.
    pub execution: ExecutionId,
    /// [`Instance::turns`] at that time: the fence against stale decisions.
    pub turn: u64,
    /// The decision.
    pub step: Step,
}

/// The way in which a cancellation advances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Cancels the instance's activities and children.
    Stop {
        /// The numbers of the activities that are uncancelable.
        spared: Vec<u64>,
    },
    /// Lets the instance take one more turn.
    Postpone {
        /// The action IDs of backoff timers. They fire now, and the turn has no other message.
        timers: Vec<i32>,
    },
    /// Lets the instance keep running, and holds back the event.
    Defer,
    /// Sends the event, and replaces the results in the inbox by failures.
    Deliver {
        /// The action IDs of the activities that keep their results.
        kept: Vec<i32>,
        /// The request IDs of the open entity calls, whose results may be external events.
        replies: Vec<Arc<str>>,
    },
    /// Lets the cleanup continue.
    Proceed {
        /// The action IDs of the backoff timers that fire now.
        timers: Vec<i32>,
        /// Whether the leader looks again after a later turn. If not, a deferred cancellation sends its event.
        watches: bool,
    },
}

impl Cancellation {
    pub(crate) fn new(requested_at: Timestamp, request: Request, caller: Option<Arc<str>>) -> Self {
        Self {
            requested_at,
            request,
            caller,
            phase: Phase::Requested,
            stopped_through: None,
            spared: BTreeSet::new(),
            unread: 0,
            has_failed_calls: false,
            retry_watch: RetryWatch::Off,
        }
    }

    /// Returns whether the leader has yet to decide which of the instance's activities may run.
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.phase == Phase::Requested || self.retry_watch == RetryWatch::Due
    }

    /// Returns whether the instance gets no turn.
    #[must_use]
    pub fn withholds_turns(&self) -> bool {
        self.is_undecided() || matches!(self.phase, Phase::Stopping | Phase::Ignored)
    }
}

impl Instance {
    /// Returns whether the open activity with this number has been canceled.
    #[must_use]
    pub fn cancels_activity(&self, seq: u64) -> bool {
        self.cancellation.as_ref().is_some_and(|it| {
            it.stopped_through.is_some_and(|last| seq <= last) && !it.spared.contains(&seq)
        })
    }

    /// Returns whether its cancellation may need a command from the leader: see [`next`].
    #[must_use]
    pub fn needs_cancellation_step(&self) -> bool {
        let Some(cancellation) = &self.cancellation else {
            return false;
        };
        let is_live = !self.status.is_terminal();
        let is_idle = is_live && self.activities.is_empty() && self.children.is_empty();
        match cancellation.phase {
            Phase::Requested => self.is_active(),
            Phase::Stopping => {
                self.activities.len() > cancellation.spared.len()
                    || (is_idle && self.open_detached() == 0 && !will_be_suspended(self))
            }
            Phase::CleaningUp => {
                let has_only_timers = is_idle && self.inbox.is_empty() && !self.timers.is_empty();
                cancellation.is_undecided() || (cancellation.has_failed_calls && has_only_timers)
            }
            Phase::Deferred => is_live && cancellation.is_undecided(),
            Phase::Postponed | Phase::Delivered | Phase::Ignored | Phase::Finished => false,
        }
    }

    /// Returns whether it has activities or descendants that are open.
    pub(crate) fn has_open_work(&self) -> bool {
        !self.activities.is_empty() || !self.children.is_empty() || self.open_detached() > 0
    }

    /// Returns whether a request would start a cancellation, or force one that has not stopped the instance's work.
    pub(crate) fn accepts_cancellation(&self, force: bool) -> bool {
        let is_finished = self.status.is_terminal();
        if self.is_terminating() || (is_finished && !self.has_open_work()) {
            return false;
        }
        self.cancellation.as_ref().is_none_or(|it| {
            let is_undecided = matches!(it.phase, Phase::Requested | Phase::Postponed);
            force
                && (is_finished
                    || it.phase == Phase::Deferred
                    || (is_undecided && !it.request.force))
        })
    }
}

impl CancellationView {
    /// Returns the view of an instance's cancellation, if it has one.
    #[must_use]
    pub fn of(instance: &Instance) -> Option<Self> {
        let cancellation = instance.cancellation.as_deref()?;
        let is_stopping = matches!(cancellation.phase, Phase::Requested | Phase::Stopping);
        let phase = match instance.status.is_terminal() {
            true if is_stopping && instance.has_open_work() => Phase::Stopping,
            true => Phase::Finished,
            false => cancellation.phase,
        };
        Some(Self {
            requested_at: cancellation.requested_at,
            reason: cancellation.request.reason.clone(),
            caller: cancellation.caller.clone(),
            phase,
        })
    }
}
