//! Cancels instances for the routes and batch jobs, and converts plans and cancellations to the types of the API.

use std::collections::BTreeMap;

use bytes::Bytes;
use longhaul_auth::CallerName;
use longhaul_dispatch::ItemLocation;
use longhaul_engine::cancel::{self, CancellationView, Outlook, Phase, Plan, Request};
use longhaul_engine::rewind::WorkKind;
use longhaul_engine::{Command, InstanceKey, InstanceView, Reply};
use longhaul_http_types::{
    CallOutcome, CancelEffect, CancelPlan, Cancellation, CancellationState, ErrorCode, OpenCall,
    Phrase, Retried, StepKind, phrase,
};
use longhaul_partition::{Awaited, Inspection};
use longhaul_routing::CancelError;
use longhaul_types::excerpt;
use longhaul_work_reports::format;

use crate::actions::as_output;
use crate::api_error::ApiError;
use crate::state::{ApiState, Hub};
use crate::{audit, render};

/// The action in the audit log when a caller forces a cancellation.
pub(crate) const FORCE: &str = "cancel with force";

/// Maximum length of a reason in a response, in characters.
const REASON_CHARS_MAX: usize = 500;

/// Cancels an instance on behalf of the current caller, and returns the plan as of just before.
///
/// # Errors
/// `failed_precondition` if the instance has finished without open work, or the cluster cannot cancel yet.
pub(crate) async fn request(
    api: &ApiState,
    (hub, key): (&Hub, &InstanceKey),
    reason: Option<&str>,
    force: bool,
) -> Result<Plan, ApiError> {
    let reason = reason.map(|it| Bytes::from(as_output(it)));
    let limit = api.payload_limit(hub);
    if reason.as_ref().is_some_and(|it| it.len() as u64 > limit) {
        let message = format!("the reason exceeds the payload limit of {limit} bytes");
        return Err(ApiError::invalid(message).about("reason"));
    }
    let caller = audit::caller();
    let name_caller = |command| match caller {
        Some(CallerName(name)) => Command::By {
            caller: excerpt::of(&name).into(),
            command: Box::new(command),
        },
        None => command,
    };
    let canceled = api
        .router()
        .cancel(key, Request { reason, force }, name_caller);
    accepted(api, (hub, key), canceled.await)
}

/// Returns the plan of a cancellation, with the errors of [`request`].
pub(crate) async fn plan(
    api: &ApiState,
    (hub, key): (&Hub, &InstanceKey),
    force: bool,
) -> Result<Plan, ApiError> {
    let plan = api.router().plan_cancellation(key, force).await;
    accepted(api, (hub, key), plan)
}

fn accepted(
    api: &ApiState,
    (hub, key): (&Hub, &InstanceKey),
    plan: Result<Plan, CancelError>,
) -> Result<Plan, ApiError> {
    match plan {
        Ok(plan) if plan.outlook == Outlook::AlreadyFinished => Err(ApiError::new(
            ErrorCode::FailedPrecondition,
            format!(
                "cannot cancel instance {:?}: it has already finished, or is being terminated",
                key.id.as_str()
            ),
        )),
        Ok(plan) => Ok(plan),
        Err(CancelError::NotFound) => Err(api.no_instance(hub, &key.id)),
        Err(CancelError::NeedsUpgrade(error)) => Err(error.into()),
        Err(CancelError::Read(error)) => Err(error.into()),
        Err(CancelError::Propose(error)) => Err(error.into()),
    }
}

/// Offers a cancellation to the deployed code again. Returns `None` unless the instance has ignored one.
pub(crate) async fn offer_again(
    api: &ApiState,
    key: &InstanceKey,
) -> Result<Option<Retried>, ApiError> {
    if key.id.is_entity()
        || api.look_up(key).await?.as_ref().and_then(phase) != Some(Phase::Ignored)
    {
        return Ok(None);
    }
    let force = Command::ForceTurn { key: key.clone() };
    let reply = api.router().client(key).propose(force).await?;
    Ok((reply == Reply::Done).then(|| Retried {
        instance_id: key.id.as_str().to_owned(),
        steps: 0,
        parked: 0,
        mismatched: None,
        no_hold: None,
        replay: Some(true),
        redelivered: None,
    }))
}

/// Returns the phase of an instance's cancellation, if it has one.
pub(crate) fn phase(view: &InstanceView) -> Option<Phase> {
    view.cancellation.as_ref().map(|it| it.phase)
}

/// Converts the cancellation of an instance.
pub(crate) fn shown(cancellation: &CancellationView) -> Cancellation {
    let reason = cancellation.reason.as_deref().map(String::from_utf8_lossy);
    let reason = reason.map(|it| render::unquoted(&it));
    let reason = reason.filter(|it| !it.is_empty() && it != "null");
    Cancellation {
        state: match cancellation.phase {
            Phase::Requested | Phase::Postponed | Phase::Stopping => CancellationState::Stopping,
            Phase::Delivered | Phase::CleaningUp => CancellationState::CleaningUp,
            Phase::Deferred => CancellationState::Deferred,
            Phase::Ignored => CancellationState::Ignored,
            Phase::Finished => CancellationState::Finished,
        },
        at: render::time(cancellation.requested_at),
        by: cancellation.caller.as_deref().map(str::to_owned),
        reason: reason.map(|it| excerpt::beginning(&it, REASON_CHARS_MAX).into_owned()),
    }
}

/// Converts a plan. The inspection tells which activities are running.
pub(crate) fn shown_plan(
    id: &str,
    plan: &Plan,
    force: bool,
    inspection: Option<&Inspection>,
) -> CancelPlan {
    let (effect, summary) = effect(plan, force);
    let mut activities = Activities::of(inspection);
    let calls = plan.calls.iter().map(|call| {
        let is_kept = call.is_uncancelable || effect == CancelEffect::Deferred;
        let (kind, outcome) = match call.kind {
            WorkKind::Activity => (StepKind::Activity, activities.take(&call.name)),
            WorkKind::Child => (StepKind::SubOrchestration, CallOutcome::Canceled),
            WorkKind::EntityCall | WorkKind::Signal | WorkKind::SentEvent => {
                (StepKind::Entity, CallOutcome::Awaited)
            }
        };
        OpenCall {
            kind,
            name: call.name.to_string(),
            instance_id: call.target.clone(),
            outcome: if is_kept { CallOutcome::Kept } else { outcome },
        }
    });
    let calls = Vec::from_iter(calls);
    let more = (plan.failing + plan.uncancelable).saturating_sub(calls.len() as u64);
    CancelPlan {
        instance_id: id.to_owned(),
        effect,
        summary: summary.plain(),
        summary_parts: summary,
        calls,
        more: (more > 0).then_some(more),
    }
}

fn effect(plan: &Plan, force: bool) -> (CancelEffect, Phrase) {
    let (effect, summary): (_, Phrase) = match &plan.outlook {
        Outlook::EndsAtOnce => (CancelEffect::Ends, "It has not started, so it ends immediately.".into()),
        Outlook::FailsCalls => (
            CancelEffect::FailsCalls,
            phrase!(
                "{calls} no longer running, and then its code can clean up.",
                calls = format::count(plan.failing, "call fails once it is", "calls fail once they are")
            ),
        ),
        Outlook::Postponed => (
            CancelEffect::Later,
            "It is waiting for a lock, an uncancelable activity or a turn, so the cancellation takes effect at its next wait.".into(),
        ),
        Outlook::OnlyEvent => (
            CancelEffect::NeedsListener,
            phrase!(
                "It is waiting only for timers and events, which cannot fail. Unless its code listens for the event {event}, it \
                 stops without cleaning up, and needs attention.",
                event = cancel::EVENT
            ),
        ),
        Outlook::Deferred { failed } => (
            CancelEffect::Deferred,
            phrase!(
                "Its code caught a failure of {failed} and may be compensating for it, so it keeps running. It receives the \
                 event {event} once it is waiting only for timers and events. Forcing the cancellation fails its calls anyway.",
                failed = Phrase::name(failed),
                event = cancel::EVENT
            ),
        ),
        Outlook::StopsLeftWork => (
            CancelEffect::StopsLeftWork,
            "It has finished, so only the activities and sub-orchestrations that it has left are canceled.".into(),
        ),
        Outlook::AlreadyCanceled if force => (
            CancelEffect::Unchanged,
            "It has already been canceled, so forcing affects only sub-orchestrations that it is waiting for.".into(),
        ),
        Outlook::AlreadyCanceled => (CancelEffect::Unchanged, "It has already been canceled.".into()),
        Outlook::AlreadyFinished => (CancelEffect::Unchanged, "It has already finished.".into()),
    };
    let has_detached = plan.detached_children > 0
        && !matches!(
            effect,
            CancelEffect::Deferred | CancelEffect::Unchanged | CancelEffect::StopsLeftWork
        );
    let detached = has_detached.then(|| {
        let children = format::count(
            plan.detached_children,
            "sub-orchestration",
            "sub-orchestrations",
        );
        phrase!(
            " The cancellation also reaches {children} that it no longer waits for.",
            children
        )
    });
    (effect, summary + detached)
}

/// The numbers of an instance's activities by name, and by whether a worker has them.
struct Activities<'a> {
    counts: BTreeMap<(&'a str, bool), usize>,
    is_complete: bool,
}

impl<'a> Activities<'a> {
    fn of(inspection: Option<&'a Inspection>) -> Self {
        let mut counts = BTreeMap::new();
        for awaited in inspection.iter().flat_map(|it| &it.awaited) {
            if let Awaited::Activity { name, standing, .. } = awaited {
                let location = standing.as_ref().map(|it| &it.location);
                let is_running = matches!(location, Some(ItemLocation::Leased(_)));
                *counts.entry((&**name, is_running)).or_default() += 1;
            }
        }
        let is_complete = inspection.is_some_and(|it| it.more == 0);
        Self {
            counts,
            is_complete,
        }
    }

    /// Returns the outcome of the next call with this name. A call that the inspection has left out may be running.
    fn take(&mut self, name: &'a str) -> CallOutcome {
        let mut take = |is_running| {
            let count = self
                .counts
                .get_mut(&(name, is_running))
                .filter(|it| **it > 0);
            count.map(|it| *it -= 1).is_some()
        };
        match !take(true) && (take(false) || self.is_complete) {
            true => CallOutcome::Dropped,
            false => CallOutcome::Awaited,
        }
    }
}
