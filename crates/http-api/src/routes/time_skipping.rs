//! Routes that move the clock of a task hub, on a development server that skips time.

use std::time::Duration;

use axum::extract::{Path, State};
use longhaul_http_types::{ClockAdvance, ErrorCode, HubClock, Phrase, phrase};
use longhaul_partition::{AdvanceError, Obstacle, Pace, TimeSkipping, WaitFor};
use longhaul_types::duration;

use super::{Done, JsonResult, instance, ok_json};
use crate::api_error::ApiError;
use crate::json::Body;
use crate::render;
use crate::state::{ApiState, Hub};
use crate::why::clock::{describe, owner};

/// Default for [`ClockAdvance::timeout`].
const TIMEOUT: Duration = Duration::from_secs(30);

/// Moves a task hub's clock forward, and responds when it has reached the target. Requires `longhaul dev --ephemeral --skip-time`.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/advance", tag = "hubs", params(("hub" = String, Path)),
    request_body = ClockAdvance, responses((status = 200, body = HubClock)))]
pub(super) async fn advance(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Body(request): Body<ClockAdvance>,
) -> JsonResult<HubClock> {
    let hub = api.hub(&hub)?;
    let by = parse(&request.by, "by")?;
    let limit = request.timeout.as_deref().map(|it| parse(it, "timeout"));
    let limit = limit.transpose()?.unwrap_or(TIMEOUT);
    if limit.is_zero() {
        return Err(ApiError::invalid("the timeout must be longer than zero").about("timeout"));
    }
    let object = format!(
        "task hub {}: by {}",
        hub.name,
        humantime::format_duration(by)
    );
    crate::audit::notes().object("advance clock", object);
    let skipping = enabled(&api)?;
    let pace = match request.no_wait {
        true => Pace::Immediate,
        false => Pace::Stepwise,
    };
    let before = skipping.offset(hub.id);
    let advancing = tokio::time::timeout(limit, skipping.advance(hub.id, by, pace));
    match until_stopped(&api, advancing).await? {
        Ok(Ok(offset)) => ok_json(clock(&api, offset)),
        Ok(Err(error @ AdvanceError::TooFar)) => Err(ApiError::invalid(error.to_string())
            .about("by")
            .hint("use a shorter duration, or another task hub")),
        Ok(Err(error @ AdvanceError::WorkerClock)) => {
            let message = format!("cannot advance the clock: {error}");
            Err(ApiError::new(ErrorCode::FailedPrecondition, message)
                .hint("pass shorter durations to these orchestrations as input"))
        }
        Err(_) => {
            let moved = skipping.offset(hub.id).saturating_sub(before);
            Err(timed_out(&api, &hub, (moved, by), limit))
        }
    }
}

/// Skips time until an instance has finished, like the wait calls of the SDKs. Requires `longhaul dev --ephemeral --skip-time`.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/completion", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 204)))]
pub(super) async fn completion(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> Result<Done, ApiError> {
    let (hub, key) = instance::key(&api, &hub, &id)?;
    let skipping = enabled(&api)?;
    instance::view(&api, &hub, &key).await?;
    let _skipping = skipping.begin_wait(&key);
    let client = api.router().client(&key);
    until_stopped(&api, client.wait(&key, WaitFor::Ended)).await??;
    Ok(Done)
}

/// Describes a clock that is ahead of the real time by `offset`.
pub(super) fn clock(api: &ApiState, offset: Duration) -> HubClock {
    HubClock {
        now: render::time(api.timestamp() + offset),
        offset_ms: u64::try_from(offset.as_millis()).unwrap_or(u64::MAX),
    }
}

fn enabled(api: &ApiState) -> Result<&TimeSkipping, ApiError> {
    let skipping = api.router().partitions().time_skipping();
    skipping.ok_or_else(|| {
        ApiError::new(
            ErrorCode::FailedPrecondition,
            "this server does not skip time",
        )
        .hint("run your tests against `longhaul dev --ephemeral --skip-time`")
    })
}

fn parse(text: &str, field: &str) -> Result<Duration, ApiError> {
    duration::parse(text).map_err(|invalid| ApiError::invalid(invalid.to_string()).about(field))
}

async fn until_stopped<T>(api: &ApiState, waiting: impl Future<Output = T>) -> Result<T, ApiError> {
    let ended = api.stopping().run_until_cancelled(waiting).await;
    ended.ok_or_else(|| ApiError::new(ErrorCode::Unavailable, "the server is stopping"))
}

/// Explains an advance that has not ended in time.
fn timed_out(
    api: &ApiState,
    hub: &Hub,
    (moved, by): (Duration, Duration),
    limit: Duration,
) -> ApiError {
    let [moved, by, limit] =
        [Duration::from_secs(moved.as_secs()), by, limit].map(humantime::format_duration);
    let mut message = format!("the clock has advanced by {moved} of {by} within {limit}");
    let obstacle = api.router().partitions().clock_obstacle(hub.id);
    if let Some(obstacle) = &obstacle {
        message += &format!("; at the moment, {}", describe(obstacle).plain());
    }
    let hint = match obstacle.as_ref().and_then(owner) {
        Some(id) => phrase!(
            "if the clock is still moving, pass a longer --timeout; otherwise see {command}, or skip past unfinished work with --no-wait",
            command = match obstacle {
                Some(Obstacle::Operations(_)) => phrase!(
                    "`longhaul entity why {id} --hub {hub}`",
                    id = Phrase::name(id),
                    hub = Phrase::name(&hub.name)
                ),
                _ => phrase!(
                    "`longhaul instance why {id} --hub {hub}`",
                    id = Phrase::name(id),
                    hub = Phrase::name(&hub.name)
                ),
            }
        ),
        None => "advance the rest of the way with a longer --timeout".into(),
    };
    ApiError::new(ErrorCode::FailedPrecondition, message).hint(hint)
}
