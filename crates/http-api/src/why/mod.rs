//! Explains why an instance or entity is waiting, for the dashboard, the command line and other clients of the API.
//!
//! ```text
//!   leader of the partition ─► Inspection ─┐
//!   all nodes ─► worker streams ───────────┼─► explain ─► Why        pure function
//!   history, if these do not suffice ──────┘
//! ```
//!
//! [`gather`] collects the facts, and [`explain`] interprets them.

mod cancellation;
pub(crate) mod clock;
mod code_mismatch;
mod entity_failures;
mod free_slots;
mod gather;
mod left_work;
mod limits;
mod non_determinism;
mod rejected_workers;
mod steps;
mod uncertain_leases;
mod work;

use std::collections::BTreeMap;

use longhaul_dispatch::TenantStats;
use longhaul_engine::Status;
use longhaul_engine::attention::{Flag, Reason as Flagged};
use longhaul_engine::history::progress::Progress;
use longhaul_http_types::{
    Concern, FailedStep, Phrase, Reason, ReasonKind, Time, Why, WorkKind, phrase,
};
use longhaul_limiter::Account;
use longhaul_partition::{Awaited, Inspection};
use longhaul_proto::admin::v1::WorkerStream;
use longhaul_types::{InstanceId, Timestamp};
use longhaul_work_reports::format;

use crate::queues::QueueFacts;
use crate::render;
use crate::rewinds::advice::Situation;
use crate::steps::origin::Origin;

pub(crate) use gather::instance;
use work::WorkerPool;
pub(crate) use work::worker_ref;

/// Maximum number of reasons in an explanation.
const REASONS_MAX: usize = 50;

/// The facts for an explanation.
pub(crate) struct Facts<'a> {
    /// Name of the task hub.
    pub(crate) hub: &'a str,
    /// The instance or entity.
    pub(crate) id: &'a InstanceId,
    /// State of the instance on the leader of its partition.
    pub(crate) inspection: &'a Inspection,
    /// The worker streams of the hub, on every node.
    pub(crate) streams: &'a [WorkerStream],
    /// Nodes that did not respond, so their worker streams are missing.
    pub(crate) silent_nodes: &'a [u64],
    /// The reason that the client gave when it suspended the instance.
    pub(crate) suspended_because: Option<String>,
    /// The output of a terminated instance, which is the client's reason.
    pub(crate) terminated_because: Option<String>,
    /// Why it needs attention, as far as its leader has said.
    pub(crate) flag: Option<Flag>,
    /// The retries and the ignored event in its history, as far as that was read.
    pub(crate) progress: Progress,
    /// Encoded `TaskFailureDetails` with which it has failed.
    pub(crate) failure: Option<bytes::Bytes>,
    /// The step in which its failure began.
    pub(crate) origin: Option<Origin>,
    /// The steps in parallel branches that failed with other errors.
    pub(crate) other_failures: Vec<FailedStep>,
    /// The facts that decide which rewinds repair it.
    pub(crate) situation: Situation,
    /// Calls of entities without a result.
    pub(crate) calls: Vec<Call>,
    /// Holders of locks, by entity, as far as they were looked up.
    pub(crate) holders: BTreeMap<InstanceId, InstanceId>,
    /// The task queues of the hub.
    pub(crate) queues: QueueFacts<'a>,
    /// The numbers of the tenants whose items wait for a permit, as far as they were looked up.
    pub(crate) tenants: BTreeMap<Account, TenantStats>,
    /// Some holders of the limits for which its items wait, as far as they were looked up.
    pub(crate) limit_holders: limits::holders::KnownHolders,
    /// Those holders of slots that need attention, each with the reason.
    pub(crate) flagged_holders: BTreeMap<InstanceId, Flagged>,
    /// The limit for the state of an entity in bytes. `None` leaves out the entity's size and failures, which are not the reason why
    /// others wait for it.
    pub(crate) state_limit: Option<u64>,
    /// Whether the task hub holds work on a code mismatch.
    pub(crate) holds_mismatches: bool,
}

/// A call of an entity without a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) entity: String,
    pub(crate) operation: String,
    pub(crate) since: Option<Timestamp>,
}

/// Interprets the facts.
pub(crate) fn explain(facts: &Facts<'_>) -> Why {
    let mut reasons = match facts.inspection.record.status {
        Some(status) => facts.of_orchestration(status),
        None => [facts.of_entity(), facts.entity_failures()].concat(),
    };
    if facts.inspection.is_sealed
        && !facts
            .inspection
            .record
            .status
            .is_some_and(Status::is_terminal)
    {
        let text = "The cluster is sealed for failover, so it dispatches no work.";
        let advice =
            "the instance continues at the new site, or here after `longhaul cluster unseal`";
        let sealed = Reason {
            severity: Concern::Attention,
            ..reason(ReasonKind::Sealed, text).with_advice(advice)
        };
        reasons.insert(0, sealed);
    }
    // Reasons that need attention come first. The sort is stable, so the rest keep their order.
    reasons.sort_by_key(|reason| std::cmp::Reverse(reason.severity));
    let more = reasons.len().saturating_sub(REASONS_MAX) as u64 + facts.inspection.more;
    reasons.truncate(REASONS_MAX);
    debug_assert!(reasons.iter().all(agrees_with_its_parts), "{reasons:?}");
    let first = reasons.first();
    // A retry is explained by two reasons, and the second one says where its attempt is.
    let state = reasons
        .iter()
        .filter(|it| it.kind != ReasonKind::Canceled)
        .find(|it| it.kind != ReasonKind::Failing || it.until.is_some());
    let rests = matches!(
        state.or(first).map(|reason| reason.kind),
        None | Some(ReasonKind::Ended | ReasonKind::AtWorker | ReasonKind::NothingPending)
    );
    let summary = summary(&reasons);
    Why {
        as_of: facts.now(),
        summary: summary.plain(),
        summary_parts: summary,
        waiting: !rests,
        severity: first.map_or(Concern::Ok, |reason| reason.severity),
        reasons,
        more: (more > 0).then_some(more),
        chain: facts.chain_of_failures(),
        failed_step: facts.origin.as_ref().map(|it| it.step.clone()),
        other_failed_steps: Some(facts.other_failures.clone()).filter(|it| !it.is_empty()),
    }
}

fn agrees_with_its_parts(reason: &Reason) -> bool {
    let advice = reason.advice.as_deref().unwrap_or_default();
    reason.text == reason.text_parts.plain() && advice == reason.advice_parts.plain()
}

/// Returns the most important reason as text.
fn summary(reasons: &[Reason]) -> Phrase {
    match reasons {
        // A timer and an external event that form one wait with a timeout.
        [timer, event, ..]
            if (timer.kind, event.kind) == (ReasonKind::Timer, ReasonKind::ExternalEvent) =>
        {
            Phrase::join([&timer.text_parts, &event.text_parts], " ")
        }
        [canceled, wait, ..] if canceled.kind == ReasonKind::Canceled => {
            Phrase::join([&canceled.text_parts, &wait.text_parts], " ")
        }
        [first, ..] => first.text_parts.clone(),
        [] => Phrase::default(),
    }
}

impl Facts<'_> {
    fn now(&self) -> Time {
        render::time(self.inspection.at)
    }

    fn of_orchestration(&self, status: Status) -> Vec<Reason> {
        let record = &self.inspection.record;
        if status == Status::Failed {
            return self.with_held_activities(self.with_cancellation(self.failed()));
        }
        if status.is_terminal() {
            let name = Phrase::value(render::status(status).name().to_lowercase());
            let mut text = phrase!("Finished: {name}.", name);
            if let Some(because) = self
                .terminated_because
                .as_deref()
                .filter(|it| !it.is_empty())
            {
                text += phrase!(
                    " The reason is {because}",
                    because = steps::sentence(because)
                );
            }
            let ending = self.with_cancellation(reason(ReasonKind::Ended, text));
            return self.with_held_activities(ending);
        }
        let mut reasons = Vec::new();
        // A pending instance has this status until its first turn, even if it is suspended.
        if status == Status::Suspended || record.suspension.is_some() {
            reasons.push(self.suspended());
        }
        let crew = WorkerPool::of(self);
        let begins = record.scheduled_start;
        if let Some(start) = begins.filter(|start| *start > self.inspection.at)
            && status == Status::Pending
        {
            reasons.push(Reason {
                until: Some(render::time(start)),
                ..reason(
                    ReasonKind::ScheduledStart,
                    phrase!("Scheduled to start {when}.", when = self.when(start)),
                )
            });
            reasons.extend(crew.missing_version());
            return reasons;
        }
        reasons.extend(self.retries());
        if let Some(item_status) = &self.inspection.work {
            let name = (&*record.name, record.version.as_deref());
            reasons.extend(crew.explain(WorkKind::Orchestration, name, item_status));
        }
        reasons.extend(crew.explain_all(&self.inspection.awaited));
        reasons.extend(self.awaited().flatten());
        reasons.extend(self.calls.iter().map(|call| self.called(call)));
        // A wait for an event with a timeout looks like a wait for a timer, because SDKs do not report which events
        // they wait for.
        let all_timers = reasons.iter().all(|it| it.kind == ReasonKind::Timer);
        if status == Status::Running
            && all_timers
            && let Some(ignored) = self.ignored_event()
        {
            reasons.insert(0, ignored);
        } else if status == Status::Running && all_timers && !reasons.is_empty() {
            let text = "If its code also waits for an external event, it continues when that event arrives.";
            reasons.insert(1, reason(ReasonKind::ExternalEvent, text));
        }
        if reasons.is_empty() {
            reasons.push(match status {
                Status::Running => Reason {
                    since: Some(render::time(record.changed_at)),
                    ..reason(
                        ReasonKind::ExternalEvent,
                        phrase!(
                            "It has waited {ago} for an external event: nothing else is pending.",
                            ago = self.ago(record.changed_at)
                        ),
                    )
                },
                _ => reason(
                    ReasonKind::NothingPending,
                    "Its first turn is being prepared.",
                ),
            });
        }
        self.add_cancellation(&mut reasons);
        self.apply_flag(&mut reasons);
        if self.inspection.work.is_none() {
            reasons.extend(crew.missing_version());
        }
        reasons
    }

    fn suspended(&self) -> Reason {
        let because = self.suspended_because.as_deref();
        let because = because.filter(|it| !it.is_empty()).map(Phrase::quote);
        let text = match because {
            Some(because) => phrase!("It is suspended: {because}", because),
            None => "It is suspended.".into(),
        };
        Reason {
            severity: Concern::Attention,
            ..reason(ReasonKind::Suspended, text).with_advice("resume it to continue")
        }
    }

    /// Returns the reasons for everything that is awaited except activities.
    fn awaited(&self) -> impl Iterator<Item = Vec<Reason>> {
        self.inspection.awaited.iter().map(|awaited| match awaited {
            Awaited::Activity { .. } => Vec::new(),
            Awaited::Timer { timer_id, .. } if self.delays_retry(*timer_id) => Vec::new(),
            Awaited::Timer { fire_at, .. } => vec![Reason {
                until: Some(render::time(*fire_at)),
                ..reason(
                    ReasonKind::Timer,
                    phrase!(
                        "Waiting for a timer that is due {when}.",
                        when = self.when(*fire_at)
                    ),
                )
            }],
            Awaited::Child { instance, .. } => vec![Reason {
                instance_id: Some(instance.as_str().to_owned()),
                ..reason(
                    ReasonKind::Child,
                    phrase!(
                        "Waiting for the sub-orchestration {id}.",
                        id = Phrase::name(instance)
                    ),
                )
            }],
            Awaited::Locks { entities } => self.locks(entities),
        })
    }

    /// Returns the locks of a critical section that keep the instance waiting. It may have some of them already, and
    /// requests others only when it has those before them.
    fn locks(&self, entities: &[InstanceId]) -> Vec<Reason> {
        let is_missing = |entity: &&InstanceId| self.holders.get(*entity) != Some(self.id);
        let is_held = |entity: &&InstanceId| self.holders.contains_key(*entity);
        let missing: Vec<&InstanceId> = entities.iter().filter(is_missing).collect();
        let mut held: Vec<&InstanceId> = missing.iter().copied().filter(is_held).collect();
        if held.is_empty() {
            held.extend(missing.first());
        }
        held.into_iter().map(|entity| self.locked(entity)).collect()
    }

    fn locked(&self, entity: &InstanceId) -> Reason {
        let holder = self.holders.get(entity);
        let name = Phrase::name(entity);
        let text = match holder.map(Phrase::name) {
            Some(holder) => {
                phrase!(
                    "Waiting for the lock on {name}, held by {holder}.",
                    name,
                    holder
                )
            }
            None => phrase!("Waiting for the lock on {name}.", name),
        };
        Reason {
            instance_id: Some(holder.unwrap_or(entity).as_str().to_owned()),
            ..reason(ReasonKind::EntityLock, text)
        }
    }

    fn called(&self, call: &Call) -> Reason {
        let waits = call.since.map_or_else(
            || "waits".into(),
            |since| phrase!("has waited {ago}", ago = self.ago(since)),
        );
        Reason {
            instance_id: Some(call.entity.clone()),
            since: call.since.map(render::time),
            ..reason(
                ReasonKind::EntityCall,
                phrase!(
                    "It {waits} for {entity} to return from {operation}.",
                    waits,
                    entity = Phrase::name(&call.entity),
                    operation = Phrase::name(&call.operation)
                ),
            )
        }
    }

    fn of_entity(&self) -> Vec<Reason> {
        let record = &self.inspection.record;
        let operations = format::count(
            record.pending,
            "operation is waiting",
            "operations are waiting",
        );
        let locks = format::count(
            record.lock_requests,
            "orchestration is waiting",
            "orchestrations are waiting",
        );
        let pending = match (record.pending, record.lock_requests) {
            (_, 0) => operations,
            (0, _) => phrase!("{locks} for the lock", locks),
            _ => phrase!("{operations} and {locks} for the lock", operations, locks),
        };
        if let Some(item_status) = &self.inspection.work {
            let crew = WorkerPool::of(self);
            return crew.explain(WorkKind::Entity, (&record.name, None), item_status);
        }
        if let Some(owner) = record
            .locked_by
            .as_ref()
            .filter(|_| record.pending + record.lock_requests > 0)
        {
            let name = Phrase::name(owner);
            let text = phrase!(
                "{pending}, because {name} holds the entity lock.",
                pending,
                name
            );
            let advice = phrase!(
                "find out why {name} is not making progress; it releases the lock when its critical section ends",
                name
            );
            return vec![Reason {
                instance_id: Some(owner.as_str().to_owned()),
                ..reason(ReasonKind::LockHeld, text).with_advice(advice)
            }];
        }
        if let Some(due) = record.scheduled_start {
            return vec![Reason {
                until: Some(render::time(due)),
                ..reason(
                    ReasonKind::Timer,
                    phrase!("Its next operation is due {when}.", when = self.when(due)),
                )
            }];
        }
        let text = match record.locked_by.as_ref().map(Phrase::name) {
            Some(owner) => {
                phrase!(
                    "No operation is pending. {owner} holds the entity lock.",
                    owner
                )
            }
            None => "No operation is pending.".into(),
        };
        vec![reason(ReasonKind::NothingPending, text)]
    }

    fn ago(&self, then: Timestamp) -> Phrase {
        format::duration(self.inspection.at.since(then))
    }

    fn when(&self, then: Timestamp) -> Phrase {
        match then > self.inspection.at {
            true => Phrase::from("in ") + format::remaining(then.since(self.inspection.at)),
            false => "now".into(),
        }
    }
}

/// Creates a reason that needs no attention.
fn reason(kind: ReasonKind, text: impl Into<Phrase>) -> Reason {
    let text_parts = text.into();
    Reason {
        kind,
        severity: Concern::Ok,
        text: text_parts.plain(),
        text_parts,
        advice: None,
        advice_parts: Phrase::default(),
        work: None,
        name: None,
        version: None,
        since: None,
        until: None,
        attempt: None,
        worker: None,
        heartbeat: None,
        instance_id: None,
        workers: None,
        error: None,
        non_deterministic: None,
        mismatch: None,
        queue: None,
    }
}

#[cfg(test)]
mod tests;
