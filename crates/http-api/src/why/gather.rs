//! Collects the facts for an explanation. The history shows what the leader does not keep: retries, calls of
//! entities, and the reason of a suspension.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use longhaul_dispatch::TenantStats;
use longhaul_dispatch::deadlocks::Scope;
use longhaul_engine::attention::Reason as Flagged;
use longhaul_engine::history::progress::Progress;
use longhaul_engine::{InstanceKey, Status};
use longhaul_http_types::{
    ChainLink, Concern, FailedStep, Phrase, Reason, ReasonKind, Why, WorkKind, phrase,
};
use longhaul_limiter::{Account, Hold, HubQueues, Need};
use longhaul_partition::{Awaited, Inspection};
use longhaul_proto::sidecar::HistoryEvent;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_routing::ReadError;
use longhaul_types::{HubId, InstanceId, excerpt};
use prost::Message;

use super::limits::holders::{KnownHolders, instances_in, wanted};
use super::{Call, Facts, clock, explain, left_work, reason};
use crate::api_error::ApiError;
use crate::history;
use crate::queues::{self, QueueFacts};
use crate::render;
use crate::rewinds::advice::Situation;
use crate::state::{ApiState, Hub};
use crate::steps::origin::{self, Origin};
use crate::steps::other_failures;

/// Maximum length of a history that is read for an explanation.
const EVENTS_MAX: u64 = 20_000;
/// Maximum length of the reason of a termination, in characters.
const REASON_CHARS_MAX: usize = 200;
/// Maximum number of instances and entities in a chain of causes.
const CHAIN_MAX: usize = 10;
/// Maximum number of entities that are read to find the holders of their locks.
const LOCKS_MAX: usize = 10;
/// Maximum number of tenants whose numbers are read.
const TENANTS_MAX: usize = 3;
/// Maximum number of limits whose holders are read, and of the holders of each.
const LIMITS_MAX: usize = 4;
const HOLDERS_MAX: usize = 3;

/// Explains why an instance or entity is waiting. If it waits for another one, the explanation follows them to the last
/// cause.
pub(crate) async fn instance(api: &ApiState, hub: &Hub, id: InstanceId) -> Result<Why, ApiError> {
    let mut why = with_causes(api, hub, id.clone()).await?;
    super::rejected_workers::add(&mut why, api, &hub.name).await;
    let key = InstanceKey::new(hub.id, id);
    if !key.id.is_entity() {
        left_work::add(&mut why, api, &hub.name, &key).await;
    }
    let partitions = api.router().partitions();
    if partitions.time_skipping().is_some()
        && let Ok(Some(view)) = api.look_up(&key).await
        && !view.status.is_terminal()
        && let Some(status) = partitions.clock_status(&key)
    {
        let owner = status.obstacle.as_ref().and_then(clock::owner);
        let of_owner = match owner.filter(|it| **it != key.id && !status.is_exhausted) {
            Some(owner) => one(api, hub, owner.clone(), None).await.ok(),
            None => None,
        };
        let of_owner = of_owner.as_ref().map(|(why, _)| why);
        clock::add(&mut why, &hub.name, &status, of_owner);
    }
    Ok(why)
}

async fn with_causes(api: &ApiState, hub: &Hub, id: InstanceId) -> Result<Why, ApiError> {
    let state_limit = Some(api.payload_limit(hub));
    let (mut why, name) = one(api, hub, id.clone(), state_limit).await?;
    let mut next = awaited(&why);
    if next.is_none() {
        return Ok(why);
    }
    let mut chain = vec![link(&id, name, &why, false)];
    while let Some(id) = next.take().filter(|_| chain.len() < CHAIN_MAX) {
        // Without the rest, the explanation is only less precise, so an error is ignored.
        let Ok((cause, name)) = one(api, hub, id.clone(), None).await else {
            break;
        };
        let is_circle = chain.iter().any(|link| link.instance_id == id.as_str());
        next = awaited(&cause);
        chain.push(link(&id, name, &cause, next.is_none()));
        if is_circle {
            break;
        }
        why.severity = why.severity.max(cause.severity);
    }
    why.chain = (chain.len() > 1).then_some(chain);
    Ok(why)
}

fn link(id: &InstanceId, name: Option<String>, why: &Why, is_cause: bool) -> ChainLink {
    let lacks_worker = |it: &&Reason| {
        matches!(
            it.kind,
            ReasonKind::NoWorker | ReasonKind::NotTaken | ReasonKind::WorkersBusy
        )
    };
    // An orderly cancellation is not the cause of a wait.
    let is_orderly = |it: &&Reason| (it.kind, it.severity) == (ReasonKind::Canceled, Concern::Ok);
    let first = why
        .reasons
        .iter()
        .find(|it| !is_orderly(it))
        .or(why.reasons.first());
    let cause = first.filter(|_| is_cause);
    ChainLink {
        instance_id: id.as_str().to_owned(),
        kind: if id.is_entity() {
            WorkKind::Entity
        } else {
            WorkKind::Orchestration
        },
        name,
        reason: cause.cloned(),
        text: why.summary.clone(),
        text_parts: why.summary_parts.clone(),
        advice: cause.and_then(|it| it.advice.clone()),
        advice_parts: cause.map(|it| it.advice_parts.clone()).unwrap_or_default(),
        work: first.filter(lacks_worker).and_then(|it| it.work),
    }
}

/// Returns the instance or entity that an explanation names as the cause; `None` if it has found the cause itself.
fn awaited(why: &Why) -> Option<InstanceId> {
    let is_found = why
        .reasons
        .iter()
        .filter(|it| it.kind != ReasonKind::Canceled)
        // The failures of an entity do not explain why it waits.
        .filter(|it| (it.kind, it.work) != (ReasonKind::Failing, Some(WorkKind::Entity)))
        .any(|it| it.severity == Concern::Attention || it.kind == ReasonKind::AtWorker);
    let mut reasons = why.reasons.iter().filter(|_| !is_found);
    let another = reasons.find(|reason| {
        matches!(
            reason.kind,
            ReasonKind::Child
                | ReasonKind::EntityCall
                | ReasonKind::EntityLock
                | ReasonKind::LockHeld
        )
    });
    InstanceId::parse_any(another?.instance_id.as_ref()?).ok()
}

/// Explains why an instance or entity is waiting, without the causes that other ones have. Returns its name, too.
async fn one(
    api: &ApiState,
    hub: &Hub,
    id: InstanceId,
    state_limit: Option<u64>,
) -> Result<(Why, Option<String>), ApiError> {
    let key = InstanceKey::new(hub.id, id);
    let inspected = api.router().client(&key).inspect(&key).await;
    let inspection = match inspected {
        Ok(Some(inspection)) => inspection,
        Ok(None) => return Err(api.no_instance(hub, &key.id)),
        Err(ReadError::Unavailable(why)) => return Ok((no_leader(api, &why), None)),
        Err(ReadError::Lost) => {
            return Ok((no_leader(api, &ReadError::Lost.to_string()), None));
        }
        Err(error @ (ReadError::Outdated | ReadError::Fault(_))) => return Err(error.into()),
    };
    let queues = api.queues(hub.id);
    let (tenants, limit_holders, work, past, holders, mut flags, ending) = tokio::join!(
        tenants(api, (hub.id, &queues), &inspection),
        limit_holders(api, (hub.id, &queues), &inspection),
        api.work(Some(hub.id)),
        past(api, &key, &inspection),
        holders(api, &key, &inspection),
        api.router().flags(std::slice::from_ref(&key)),
        ending(api, &key, &inspection),
    );
    let work = work?;
    let queues = QueueFacts {
        hub: hub.id,
        queues: &queues,
        work: &work,
    };
    let flagged_holders = flagged_holders(api, &queues, &inspection, &limit_holders).await;
    let facts = Facts {
        hub: &hub.name,
        id: &key.id,
        inspection: &inspection,
        streams: &work.streams,
        silent_nodes: &work.silent_nodes,
        suspended_because: past.suspended_because,
        flag: flags.remove(&key),
        progress: past.progress,
        terminated_because: ending.terminated_because,
        failure: ending.failure,
        origin: ending.origin,
        other_failures: ending.other_failures,
        situation: ending.situation,
        calls: past.calls,
        holders,
        queues,
        tenants,
        limit_holders,
        flagged_holders,
        state_limit,
        holds_mismatches: api.router().partitions().hold_policy().holds(hub.id),
    };
    Ok((explain(&facts), Some(inspection.record.name.to_string())))
}

/// Creates the explanation for an instance whose partition leader cannot be reached.
pub(crate) fn no_leader(api: &ApiState, why: &str) -> Why {
    let text = phrase!(
        "The leader of its partition cannot be reached: {why}.",
        why = Phrase::quote(why)
    );
    let advice = "run `longhaul cluster health` to see which nodes are down";
    let reason = Reason {
        severity: Concern::Attention,
        ..reason(ReasonKind::NoLeader, text).with_advice(advice)
    };
    Why {
        as_of: api.now(),
        summary: reason.text.clone(),
        summary_parts: reason.text_parts.clone(),
        waiting: true,
        severity: Concern::Attention,
        reasons: vec![reason],
        more: None,
        chain: None,
        failed_step: None,
        other_failed_steps: None,
    }
}

/// Facts that only the history contains.
#[derive(Debug, Default)]
struct Past {
    suspended_because: Option<String>,
    calls: Vec<Call>,
    progress: Progress,
}

/// Facts about an instance that has failed or was terminated.
#[derive(Debug, Default)]
struct Ending {
    terminated_because: Option<String>,
    failure: Option<bytes::Bytes>,
    origin: Option<Origin>,
    other_failures: Vec<FailedStep>,
    situation: Situation,
}

/// Reads how an instance has ended. Without these facts, the explanation is only less precise, so errors are ignored.
async fn ending(api: &ApiState, key: &InstanceKey, inspection: &Inspection) -> Ending {
    let view = || async { api.look_up(key).await.ok().flatten() };
    match inspection.record.status {
        Some(Status::Failed) => {
            let router = api.router();
            let (view, origin, situation) = tokio::join!(
                view(),
                origin::find(router, key),
                Situation::read(router, key)
            );
            let origin = origin.ok().flatten();
            let others = match &origin {
                Some(origin) => other_failures::find(router, key, origin).await.ok(),
                None => None,
            };
            Ending {
                terminated_because: None,
                failure: view.and_then(|it| it.failure),
                origin,
                other_failures: others.unwrap_or_default(),
                situation: situation.unwrap_or_default(),
            }
        }
        Some(Status::Terminated) => {
            let output = view().await.and_then(|it| it.output);
            let reason = output.map(|it| render::unquoted(&String::from_utf8_lossy(&it)));
            Ending {
                terminated_because: reason
                    .map(|it| excerpt::beginning(&it, REASON_CHARS_MAX).into_owned()),
                ..Ending::default()
            }
        }
        _ => Ending::default(),
    }
}

async fn past(api: &ApiState, key: &InstanceKey, inspection: &Inspection) -> Past {
    let record = &inspection.record;
    let queued = record.suspension.as_ref();
    let queued = queued.and_then(|event| HistoryEvent::decode(event.as_ref()).ok());
    let has_steps = matches!(
        record.status,
        Some(Status::Running | Status::Suspended | Status::Failed)
    );
    let mut past = Past::default();
    // Without the history, the explanation is only less precise, so an error is ignored.
    if has_steps
        && record.history_events <= EVENTS_MAX
        && let Ok(Some(history)) = api.router().client(key).outline(key).await
    {
        past = read(history::events(history.runs.clone()));
        past.progress = Progress::of(history.runs);
    }
    if let Some(event) = queued {
        past.suspended_because = suspension(&event);
    }
    past
}

fn suspension(event: &HistoryEvent) -> Option<String> {
    match &event.event_type {
        Some(EventType::ExecutionSuspended(suspended)) => {
            suspended.input.as_deref().map(render::unquoted)
        }
        _ => None,
    }
}

fn read(events: impl Iterator<Item = HistoryEvent>) -> Past {
    let mut past = Past::default();
    let mut open: BTreeMap<String, Call> = BTreeMap::new();
    for event in events {
        if let Some(because) = suspension(&event) {
            past.suspended_because = Some(because);
        }
        let since = event.timestamp.map(render::from_wire);
        match event.event_type {
            Some(EventType::ExecutionResumed(_)) => past.suspended_because = None,
            Some(EventType::EntityOperationCalled(called)) => {
                let call = Call {
                    entity: called.target_instance_id.unwrap_or_default(),
                    operation: called.operation,
                    since,
                };
                open.insert(called.request_id, call);
            }
            Some(EventType::EntityOperationCompleted(reply)) => {
                open.remove(&reply.request_id);
            }
            Some(EventType::EntityOperationFailed(reply)) => {
                open.remove(&reply.request_id);
            }
            _ => {}
        }
    }
    past.calls = open.into_values().collect();
    past
}

/// Returns where the items of an instance wait for permits.
fn holds(inspection: &Inspection) -> Vec<&Hold> {
    let activities = inspection
        .awaited
        .iter()
        .filter_map(|awaited| match awaited {
            Awaited::Activity { standing, .. } => standing.as_ref(),
            _ => None,
        });
    let items = inspection.work.iter().chain(activities);
    items.filter_map(|it| it.hold.as_ref()).collect()
}

/// Reads some holders of the limits for which the items wait. Without them, the explanation is only less precise.
async fn limit_holders(
    api: &ApiState,
    (hub, queues): (HubId, &HubQueues),
    inspection: &Inspection,
) -> KnownHolders {
    let mut limits = BTreeSet::new();
    for hold in holds(inspection) {
        if let Some(queue) = queues.get(&hold.account.queue) {
            limits.extend(wanted(&queue.definition, hold));
        }
    }
    let asked = limits
        .into_iter()
        .take(LIMITS_MAX)
        .map(|(scope, need)| async move {
            let holders = api
                .router()
                .holders((hub, &scope, need), HOLDERS_MAX)
                .await?;
            Some(((scope, need), holders))
        });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Returns the flags of the known holders, if the instance waits for a slot.
async fn flagged_holders(
    api: &ApiState,
    queues: &QueueFacts<'_>,
    inspection: &Inspection,
    limit_holders: &KnownHolders,
) -> BTreeMap<InstanceId, Flagged> {
    let hold = inspection.work.as_ref().and_then(|it| it.hold.as_ref());
    let Some(Hold { account, .. }) = hold.filter(|it| it.need == Need::Start) else {
        return BTreeMap::new();
    };
    let scopes = [Scope::of_queue(account), Scope::of_tenant(account)];
    let holders = scopes
        .into_iter()
        .flat_map(|scope| instances_in(queues, limit_holders, scope));
    let keys = Vec::from_iter(holders.map(|id| InstanceKey::new(queues.hub, id)));
    let flags = api.router().flags(&keys).await.into_iter();
    flags.map(|(key, flag)| (key.id, flag.reason)).collect()
}

/// Reads the numbers of the tenants whose items wait for a permit.
async fn tenants(
    api: &ApiState,
    (hub, queues): (HubId, &HubQueues),
    inspection: &Inspection,
) -> BTreeMap<Account, TenantStats> {
    let accounts = holds(inspection).into_iter().map(|it| &it.account);
    let accounts: BTreeSet<&Account> = accounts
        .filter(|it| {
            queues
                .get(&it.queue)
                .is_some_and(|it| it.definition.tenant.is_some())
        })
        .collect();
    let asked = accounts
        .into_iter()
        .take(TENANTS_MAX)
        .map(|account| async move {
            // Without them, the explanation is only less precise, so an error is ignored.
            let (_, stats) = queues::tenants(api, hub, &account.queue, Some(&account.tenant))
                .await
                .ok()?
                .pop()?;
            Some((account.clone(), stats))
        });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Finds the holders of the locks that the instance needs. It may have some of them already.
async fn holders(
    api: &ApiState,
    key: &InstanceKey,
    inspection: &Inspection,
) -> BTreeMap<InstanceId, InstanceId> {
    let wanted = inspection
        .awaited
        .iter()
        .filter_map(|awaited| match awaited {
            Awaited::Locks { entities } => Some(entities),
            _ => None,
        });
    let wanted: BTreeSet<&InstanceId> = wanted.flatten().take(LOCKS_MAX).collect();
    let asked = wanted.into_iter().map(|entity| async move {
        let entity = InstanceKey::new(key.hub, entity.clone());
        let client = api.router().client(&entity);
        let view = client.entity(&entity, true).await.ok()??;
        Some((entity.id, view.locked_by?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use longhaul_proto::sidecar::{
        EntityOperationCalledEvent, EntityOperationCompletedEvent, ExecutionResumedEvent,
        ExecutionSuspendedEvent,
    };

    use super::*;

    fn event(kind: EventType) -> HistoryEvent {
        HistoryEvent {
            event_type: Some(kind),
            ..HistoryEvent::default()
        }
    }

    fn called(request: &str) -> HistoryEvent {
        event(EventType::EntityOperationCalled(
            EntityOperationCalledEvent {
                request_id: request.to_owned(),
                operation: "add".to_owned(),
                target_instance_id: Some(format!("@counter@{request}")),
                ..EntityOperationCalledEvent::default()
            },
        ))
    }

    #[test]
    fn open_calls_and_the_current_suspension_are_found() {
        let suspended = |reason: &str| {
            event(EventType::ExecutionSuspended(ExecutionSuspendedEvent {
                input: Some(reason.to_owned()),
            }))
        };
        let replied = event(EventType::EntityOperationCompleted(
            EntityOperationCompletedEvent {
                request_id: "a".to_owned(),
                output: None,
            },
        ));
        let resumed = || event(EventType::ExecutionResumed(ExecutionResumedEvent::default()));
        let events = [
            called("a"),
            suspended("first"),
            resumed(),
            called("b"),
            replied,
            suspended("\"second\""),
        ];
        let past = read(events.clone().into_iter());
        assert_eq!(past.suspended_because.as_deref(), Some("second"));
        let entities: Vec<&str> = past.calls.iter().map(|call| &*call.entity).collect();
        assert_eq!(entities, ["@counter@b"]);
        let past = read(events.into_iter().chain([resumed()]));
        assert_eq!(past.suspended_because, None);
    }
}
