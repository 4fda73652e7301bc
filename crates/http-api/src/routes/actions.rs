//! Routes that change an instance. Each one checks whether the action is allowed, and calls the gRPC service of the
//! SDKs. The change is durable when the response is sent.

use axum::extract::{Path, State};
use longhaul_dispatch::{Heartbeat, NextMismatch};
use longhaul_engine::history::event::event_raised;
use longhaul_engine::{InstanceKey, LateEvents};
use longhaul_http_types::{
    ActionPermit, Actions, CancelPlan, CancelRequest, ErrorCode, InstanceRef, PurgeRequest, Purged,
    RaiseEventRequest, ReasonRequest, RestartRequest, Retried, RetryRequest, Rewound, Status,
    TerminateRequest,
};
use longhaul_types::{ExecutionId, Feature};

use super::instance::{key, view};
use super::orchestrations::input;
use super::{JsonResult, ok_json};
use crate::actions::as_output;
use crate::allowed_actions;
use crate::api_error::ApiError;
use crate::audit;
use crate::caller_trace::CallerTrace;
use crate::cancellation;
use crate::json::Body;
use crate::permissions::Permitted;
use crate::render;
use crate::retry::{self, Timers};
use crate::rewinds::{self, Wanted};
use crate::state::{ApiState, Hub};

/// Returns the key of an instance if it currently allows the action that `of` selects.
async fn permitted(
    api: &ApiState,
    hub: &str,
    id: &str,
    verb: &str,
    of: impl FnOnce(Actions) -> ActionPermit,
) -> Result<(Hub, InstanceKey), ApiError> {
    let (hub, key) = key(api, hub, id)?;
    let view = view(api, &hub, &key).await?;
    let status = allowed_actions::read_status(api, &view).await?;
    check(
        &of(allowed_actions::of_instance(api, &view, status)),
        verb,
        id,
    )?;
    Ok((hub, key))
}

fn check(permit: &ActionPermit, verb: &str, id: &str) -> Result<(), ApiError> {
    allowed_actions::check(permit).map_err(|rejection| {
        let reason = rejection.message();
        ApiError::new(
            rejection.code(),
            format!("cannot {verb} instance {id:?}: {reason}"),
        )
    })
}

fn done(key: &InstanceKey) -> JsonResult<InstanceRef> {
    ok_json(InstanceRef {
        instance_id: key.id.as_str().to_owned(),
    })
}

fn only_reason(request: ReasonRequest) -> Result<Option<String>, ApiError> {
    Wanted::from(&request).forbid()?;
    match request.execution_id {
        Some(_) => Err(
            ApiError::invalid("executionId is only valid with the rewind action")
                .about("executionId"),
        ),
        None => Ok(request.reason),
    }
}

/// Sends an external event to an instance. The event `longhaul.heartbeat` reports the progress of an activity instead.
/// The event `longhaul.cancel` cancels the instance, and needs the `manage` permission.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/orchestrations/{id}/raise-event", tag = "steering",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = RaiseEventRequest,
    responses((status = 200, body = InstanceRef)))]
pub(super) async fn raise_event(
    State(api): State<ApiState>,
    caller: Permitted,
    Path((hub, id)): Path<(String, String)>,
    Body(event): Body<RaiseEventRequest>,
) -> JsonResult<InstanceRef> {
    caller.need_for_event(&event.name, &hub)?;
    let (hub, key) = key(&api, &hub, &id)?;
    if Heartbeat::is_event(&event.name) {
        let input = input(event.input, event.input_text)?;
        api.raise_event(&hub.name, id, event.name, input).await?;
        return done(&key);
    }
    let status = render::status(view(&api, &hub, &key).await?.status);
    let has_failed = status == Status::Failed;
    if longhaul_engine::cancel::is_event(&event.name) {
        // Rejects what the cancel route rejects.
        cancellation::plan(&api, (&hub, &key), false).await?;
    } else if has_failed && event.keep_for_rewind == Some(true) {
        check_room_during_upgrade(&api, &key, &event).await?;
    } else {
        let rejection = check(
            &allowed_actions::of(status).raise_event,
            "send an event to",
            &id,
        );
        rejection.map_err(|rejection| match has_failed {
            true => rejection.hint(
                "to deliver the event when the instance is rewound, add --keep-for-rewind, or \"keepForRewind\": true",
            ),
            false => rejection,
        })?;
    }
    let input = input(event.input, event.input_text)?;
    api.raise_event(&hub.name, id, event.name, input).await?;
    done(&key)
}

/// Rejects an event that a failed instance would drop, as long as the partitions do not reject it themselves.
async fn check_room_during_upgrade(
    api: &ApiState,
    key: &InstanceKey,
    event: &RaiseEventRequest,
) -> Result<(), ApiError> {
    let router = api.router();
    if router.has(Feature::AcknowledgedEvents) {
        return Ok(());
    }
    let data = input(event.input.clone(), event.input_text.clone())?;
    let data = data.as_deref().map(str::as_bytes);
    let bytes = event_raised(api.timestamp(), &event.name, data).len();
    let inspection = router.client(key).inspect(key).await?;
    if inspection.is_none_or(|it| it.late_events.dropped == 0 && it.late_events.has_room_for(bytes))
    {
        return Ok(());
    }
    let message = format!(
        "cannot keep the event for instance {:?}: a failed instance accepts at most {} events or {} MiB",
        key.id.as_str(),
        LateEvents::COUNT_MAX,
        LateEvents::BYTES_MAX >> 20
    );
    Err(ApiError::new(ErrorCode::FailedPrecondition, message)
        .hint("rewind the instance, and then send the event again"))
}

/// Suspends an instance until it is resumed.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/orchestrations/{id}/suspend", tag = "steering",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = ReasonRequest,
    responses((status = 200, body = InstanceRef)))]
pub(super) async fn suspend(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(why): Body<ReasonRequest>,
) -> JsonResult<InstanceRef> {
    let (hub, key) = permitted(&api, &hub, &id, "suspend", |it| it.suspend).await?;
    api.suspend_live(&hub.name, &key, only_reason(why)?).await?;
    done(&key)
}

/// Resumes a suspended instance, or withdraws a cancellation that is ignored or deferred.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/orchestrations/{id}/resume", tag = "steering",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = ReasonRequest,
    responses((status = 200, body = InstanceRef)))]
pub(super) async fn resume(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(why): Body<ReasonRequest>,
) -> JsonResult<InstanceRef> {
    let (hub, key) = permitted(&api, &hub, &id, "resume", |it| it.resume).await?;
    let id = key.id.as_str().to_owned();
    api.resume(&hub.name, id, only_reason(why)?).await?;
    done(&key)
}

/// Cancels an instance and its sub-orchestrations: the calls that it is waiting for fail once they have stopped running, and its code
/// can clean up. Responds as soon as the request is stored. Repeating it changes nothing, unless it adds `force`.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/orchestrations/{id}/cancel", tag = "steering",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = CancelRequest,
    responses((status = 200, body = CancelPlan)))]
pub(super) async fn cancel(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(how): Body<CancelRequest>,
) -> JsonResult<CancelPlan> {
    let (is_dry_run, force) = (how.dry_run == Some(true), how.force == Some(true));
    match (is_dry_run, force) {
        (true, _) => audit::notes().instance("plan a cancellation", &id),
        (false, true) => audit::notes().instance(cancellation::FORCE, &id),
        (false, false) => {}
    }
    let (hub, key) = key(&api, &hub, &id)?;
    // It only tells which activities are running, so an error is ignored.
    let inspection = api.router().client(&key).inspect(&key).await.ok().flatten();
    let plan = match is_dry_run {
        true => cancellation::plan(&api, (&hub, &key), force).await?,
        false => cancellation::request(&api, (&hub, &key), how.reason.as_deref(), force).await?,
    };
    ok_json(cancellation::shown_plan(
        &id,
        &plan,
        force,
        inspection.as_ref(),
    ))
}

/// Terminates an instance without letting its code clean up. For a finished instance, stops the activities and sub-orchestrations that it has left.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/orchestrations/{id}/terminate", tag = "steering",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = TerminateRequest,
    responses((status = 200, body = InstanceRef)))]
pub(super) async fn terminate(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(how): Body<TerminateRequest>,
) -> JsonResult<InstanceRef> {
    let (hub, key) = permitted(&api, &hub, &id, "terminate", |it| it.terminate).await?;
    let output = how.reason.map(|reason| as_output(&reason));
    let recursive = how.recursive.unwrap_or(true);
    api.end(&hub.name, &key, output, recursive).await?;
    done(&key)
}

/// Restarts an instance with the same input, under a new ID or, if it has finished, the same ID.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/orchestrations/{id}/restart", tag = "steering",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = RestartRequest,
    responses((status = 200, body = InstanceRef)))]
pub(super) async fn restart(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    trace: CallerTrace,
    Body(how): Body<RestartRequest>,
) -> JsonResult<InstanceRef> {
    let (hub, key) = permitted(&api, &hub, &id, "restart", |it| it.restart).await?;
    let id = key.id.as_str().to_owned();
    let is_scheduled = crate::schedule::lookup::is_scheduled_run(&api, &key).await?;
    let with_new_id = how.new_instance_id.unwrap_or(!is_scheduled);
    if with_new_id && is_scheduled {
        return Err(crate::schedule::lookup::loses_due_time().about("newInstanceId"));
    }
    let instance_id = api.restart(&hub.name, id, with_new_id, trace).await?;
    ok_json(InstanceRef { instance_id })
}

/// Rewinds a failed instance to just before the failure or a chosen step, and resumes from there. With `reopen`, also rewinds a
/// completed or terminated instance.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/orchestrations/{id}/rewind", tag = "steering",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = ReasonRequest,
    responses((status = 200, body = Rewound)))]
pub(super) async fn rewind(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(how): Body<ReasonRequest>,
) -> JsonResult<Rewound> {
    let wanted = Wanted::from(&how);
    wanted.check(&api)?;
    // With `reopen`, the rewind itself explains what is wrong with the status.
    let permit = |it: Actions| {
        if wanted.reopen {
            ActionPermit::yes()
        } else {
            it.rewind
        }
    };
    let (hub, key) = permitted(&api, &hub, &id, "rewind", permit).await?;
    let execution = how.execution_id.map(ExecutionId::new);
    let events = rewinds::rewind(&api, (&hub.name, &key), &wanted, execution, how.reason).await?;
    ok_json(Rewound {
        instance_id: key.id.as_str().to_owned(),
        delivered_events: events.delivered,
        dropped_events: events.dropped,
    })
}

/// Retries immediately: skips the delay of steps waiting for their next attempt, and offers parked
/// and held work to workers. Offers an ignored cancellation to the code again. On request, also has a worker
/// replay the instance, redelivers a running activity, or gives up on the held work.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/orchestrations/{id}/retry", tag = "steering",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = RetryRequest,
    responses((status = 200, body = Retried)))]
pub(super) async fn retry(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(how): Body<RetryRequest>,
) -> JsonResult<Retried> {
    let (found, key) = key(&api, &hub, &id)?;
    if how.task.is_some() && (how.force != Some(true) || how.replay == Some(true)) {
        let message = "task requires force, and cannot be combined with replay";
        return Err(ApiError::invalid(message).about("task"));
    }
    if how.no_hold == Some(true) {
        if how.force == Some(true) || how.replay == Some(true) {
            return Err(
                ApiError::invalid("noHold cannot be combined with force or replay")
                    .about("noHold")
                    .hint("send them in separate requests"),
            );
        }
        view(&api, &found, &key).await?;
        audit::notes().instance(retry::GIVE_UP, key.id.as_str());
        return ok_json(retry::held(&api, &key, NextMismatch::Fails).await?);
    }
    if let Err(rejection) = permitted(&api, &hub, &id, "retry", |it| it.retry).await {
        // A suspended or ended instance can still have held activities.
        let is_for_status =
            rejection.code() == ErrorCode::FailedPrecondition && how.replay != Some(true);
        if !is_for_status || !retry::may_have_held_work(&api, &key).await? {
            return Err(rejection);
        }
        audit::notes().instance("retry", key.id.as_str());
        return ok_json(retry::held(&api, &key, NextMismatch::Holds).await?);
    }
    audit::notes().instance("retry", key.id.as_str());
    let timers = if how.force == Some(true) {
        Timers::AfterAnyFailure(None)
    } else {
        Timers::OfPolicies(None)
    };
    ok_json(match how.replay {
        Some(true) => retry::with_replay(&api, &key, timers).await?,
        _ if how.force == Some(true) => retry::forced(&api, &key, how.task).await?,
        _ => retry::now(&api, &key, timers).await?,
    })
}

/// Deletes a finished instance.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/orchestrations/{id}/purge", tag = "steering",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = PurgeRequest,
    responses((status = 200, body = Purged)))]
pub(super) async fn purge(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(how): Body<PurgeRequest>,
) -> JsonResult<Purged> {
    let (hub, key) = permitted(&api, &hub, &id, "purge", |it| it.purge).await?;
    let instance_id = key.id.as_str().to_owned();
    let recursive = how.recursive.unwrap_or(false);
    let deleted = api.purge(&hub.name, instance_id.clone(), recursive).await?;
    ok_json(Purged {
        instance_id,
        deleted,
    })
}
