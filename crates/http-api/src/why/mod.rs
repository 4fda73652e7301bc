//! Explains why an instance or entity is waiting, for the dashboard, the command line and other clients of the API.
//!
//! ```text
//!   leader of the partition ─► Inspection ─┐
//!   all nodes ─► worker streams ───────────┼─► explain ─► Why        pure function
//!   history, if these do not suffice ──────┘
//! ```
//!
//! [`gather`] collects the facts, and [`explain`] interprets them.

mod format;
mod gather;
mod limits;
mod steps;
mod work;

use std::collections::BTreeMap;

use longhaul_engine::Status;
use longhaul_engine::attention::Flag;
use longhaul_engine::history::progress::Progress;
use longhaul_http_types::{Concern, Reason, ReasonKind, Time, Why, WorkKind};
use longhaul_limiter::Account;
use longhaul_partition::{Awaited, Inspection, TenantFigures};
use longhaul_proto::admin::v1::WorkerStream;
use longhaul_types::{InstanceId, Timestamp};

use crate::queues::QueueFacts;
use crate::render;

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
    /// Why it needs attention, as far as its leader has said.
    pub(crate) flag: Option<Flag>,
    /// The retries and the ignored event in its history, as far as that was read.
    pub(crate) progress: Progress,
    /// Encoded `TaskFailureDetails` with which it has failed.
    pub(crate) failure: Option<bytes::Bytes>,
    /// Calls of entities without a result.
    pub(crate) calls: Vec<Call>,
    /// Holders of locks, by entity, as far as they were looked up.
    pub(crate) holders: BTreeMap<InstanceId, InstanceId>,
    /// The task queues of the hub.
    pub(crate) queues: QueueFacts<'a>,
    /// The numbers of the tenants whose items wait for a permit, as far as they were looked up.
    pub(crate) tenants: BTreeMap<Account, TenantFigures>,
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
        None => facts.of_entity(),
    };
    if facts.inspection.is_sealed
        && !facts
            .inspection
            .record
            .status
            .is_some_and(Status::is_terminal)
    {
        let text = "The cluster is sealed for a change of sites, so it hands out no work.";
        let advice = "it goes on at the new site, or here after `longhaul cluster unseal`";
        let sealed = Reason {
            severity: Concern::Attention,
            advice: Some(advice.to_owned()),
            ..reason(ReasonKind::Sealed, text.to_owned())
        };
        reasons.insert(0, sealed);
    }
    // Reasons that need attention come first. The sort is stable, so the rest keep their order.
    reasons.sort_by_key(|reason| std::cmp::Reverse(reason.severity));
    let more = reasons.len().saturating_sub(REASONS_MAX) as u64 + facts.inspection.more;
    reasons.truncate(REASONS_MAX);
    let first = reasons.first();
    // A retry is explained by two reasons, and the second one says where its attempt is.
    let state = reasons
        .iter()
        .find(|it| it.kind != ReasonKind::Failing || it.until.is_some());
    let rests = matches!(
        state.or(first).map(|reason| reason.kind),
        None | Some(ReasonKind::Ended | ReasonKind::AtWorker | ReasonKind::NothingPending)
    );
    Why {
        as_of: facts.now(),
        summary: summary(&reasons),
        waiting: !rests,
        severity: first.map_or(Concern::Ok, |reason| reason.severity),
        reasons,
        more: (more > 0).then_some(more),
        chain: None,
    }
}

/// Returns the most important reason as text.
fn summary(reasons: &[Reason]) -> String {
    match reasons {
        // A timer and an external event that form one wait with a timeout.
        [timer, event, ..]
            if (timer.kind, event.kind) == (ReasonKind::Timer, ReasonKind::ExternalEvent) =>
        {
            format!("{} {}", timer.text, event.text)
        }
        [first, ..] => first.text.clone(),
        [] => String::new(),
    }
}

impl Facts<'_> {
    fn now(&self) -> Time {
        render::time(self.inspection.at)
    }

    fn of_orchestration(&self, status: Status) -> Vec<Reason> {
        let record = &self.inspection.record;
        if status == Status::Failed {
            return vec![self.failed()];
        }
        if status.is_terminal() {
            let name = render::status(status).name().to_lowercase();
            let text = format!("It has ended: {name}.");
            return vec![reason(ReasonKind::Ended, text)];
        }
        let mut reasons = Vec::new();
        // A pending instance has this status until its first turn, even if it is suspended.
        if status == Status::Suspended || record.suspension.is_some() {
            reasons.push(self.suspended());
        }
        let begins = record.scheduled_start;
        if let Some(start) = begins.filter(|start| *start > self.inspection.at)
            && status == Status::Pending
        {
            reasons.push(Reason {
                until: Some(render::time(start)),
                ..reason(
                    ReasonKind::ScheduledStart,
                    format!("It is scheduled to start {}.", self.when(start)),
                )
            });
            return reasons;
        }
        reasons.extend(self.retries());
        let crew = WorkerPool::of(self);
        if let Some(item_status) = &self.inspection.work {
            let name = (&*record.name, record.version.as_deref());
            reasons.push(crew.explain(WorkKind::Orchestration, name, item_status));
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
            reasons.insert(1, reason(ReasonKind::ExternalEvent, text.to_owned()));
        }
        if reasons.is_empty() {
            reasons.push(match status {
                Status::Running => Reason {
                    since: Some(render::time(record.changed_at)),
                    ..reason(
                        ReasonKind::ExternalEvent,
                        format!(
                            "It has waited {} for an external event: nothing else is pending.",
                            self.ago(record.changed_at)
                        ),
                    )
                },
                _ => reason(
                    ReasonKind::NothingPending,
                    "Its first turn is being prepared.".to_owned(),
                ),
            });
        }
        self.apply_flag(&mut reasons);
        reasons
    }

    fn suspended(&self) -> Reason {
        let because = self.suspended_because.as_deref();
        let because = because.filter(|reason| !reason.is_empty());
        let text = match because {
            Some(because) => format!("It is suspended: {because}"),
            None => "It is suspended.".to_owned(),
        };
        Reason {
            severity: Concern::Attention,
            advice: Some("resume it to continue".to_owned()),
            ..reason(ReasonKind::Suspended, text)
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
                    format!("It waits for a timer that is due {}.", self.when(*fire_at)),
                )
            }],
            Awaited::Child { instance, .. } => vec![Reason {
                instance_id: Some(instance.as_str().to_owned()),
                ..reason(
                    ReasonKind::Child,
                    format!("It waits for the sub-orchestration {instance}."),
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
        let text = match holder {
            Some(holder) => {
                format!("It waits for the lock of {entity}, held by {holder}.")
            }
            None => format!("It waits for the lock of {entity}."),
        };
        Reason {
            instance_id: Some(holder.unwrap_or(entity).as_str().to_owned()),
            ..reason(ReasonKind::EntityLock, text)
        }
    }

    fn called(&self, call: &Call) -> Reason {
        let waits = call.since.map_or_else(
            || "waits".to_owned(),
            |since| format!("has waited {}", self.ago(since)),
        );
        Reason {
            instance_id: Some(call.entity.clone()),
            since: call.since.map(render::time),
            ..reason(
                ReasonKind::EntityCall,
                format!(
                    "It {waits} for {} to return from `{}`.",
                    call.entity, call.operation
                ),
            )
        }
    }

    fn of_entity(&self) -> Vec<Reason> {
        let record = &self.inspection.record;
        let operations = format::count(record.pending, "operation waits", "operations wait");
        let locks = format::count(
            record.lock_requests,
            "orchestration waits",
            "orchestrations wait",
        );
        let pending = match (record.pending, record.lock_requests) {
            (_, 0) => operations,
            (0, _) => format!("{locks} for the lock"),
            _ => format!("{operations} and {locks} for the lock"),
        };
        if let Some(item_status) = &self.inspection.work {
            let crew = WorkerPool::of(self);
            return vec![crew.explain(WorkKind::Entity, (&record.name, None), item_status)];
        }
        if let Some(owner) = record
            .locked_by
            .as_ref()
            .filter(|_| record.pending + record.lock_requests > 0)
        {
            return vec![Reason {
                instance_id: Some(owner.as_str().to_owned()),
                advice: Some(format!(
                    "find out why {owner} does not continue; it releases the lock when its critical section ends"
                )),
                ..reason(
                    ReasonKind::LockHeld,
                    format!("{pending}, because {owner} holds the lock of the entity."),
                )
            }];
        }
        if let Some(due) = record.scheduled_start {
            return vec![Reason {
                until: Some(render::time(due)),
                ..reason(
                    ReasonKind::Timer,
                    format!("Its next operation is due {}.", self.when(due)),
                )
            }];
        }
        let text = match &record.locked_by {
            Some(owner) => {
                format!("No operation is pending. {owner} holds the lock of the entity.")
            }
            None => "No operation is pending.".to_owned(),
        };
        vec![reason(ReasonKind::NothingPending, text)]
    }

    fn ago(&self, then: Timestamp) -> String {
        format::duration(self.inspection.at.since(then))
    }

    fn when(&self, then: Timestamp) -> String {
        match then > self.inspection.at {
            true => format!("in {}", format::duration(then.since(self.inspection.at))),
            false => "now".to_owned(),
        }
    }
}

/// Creates a reason that needs no attention.
fn reason(kind: ReasonKind, text: String) -> Reason {
    Reason {
        kind,
        severity: Concern::Ok,
        text,
        advice: None,
        work: None,
        name: None,
        version: None,
        since: None,
        until: None,
        attempt: None,
        worker: None,
        instance_id: None,
        workers: None,
        error: None,
        queue: None,
    }
}

#[cfg(test)]
mod tests;
